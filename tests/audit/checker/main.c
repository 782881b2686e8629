/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: the checker of the transaction logs of ZooKeeper servers; see tests/audit/README. It shares only src/base and
 * the path encoding with the programs of zkq. If it used their rules, it would share their bugs.
 */
#include "config.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/options.h"
#include "base/output.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/report.h"

static struct audit_options audit_settings;
static struct server *servers;
static int server_count;

static const struct option_row own_options[] = {
	{ .name = "root",
	    .argument = "PATH",
	    .kind = OPTION_TEXT,
	    .into = &audit_settings.root,
	    .preset = "/zkq",
	    .help = "root znode of the tree, including any chroot of the connect string" },
	{ .name = "ledger",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &audit_settings.ledger,
	    .help = "compare the log with a ledger written by the tasks" },
	{ .name = "history",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &audit_settings.history,
	    .help = "compare the log with a history of client requests and replies" },
	{ .name = "drained",
	    .kind = OPTION_FLAG,
	    .into = &audit_settings.drained,
	    .help = "require that every task has ended" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "print this help and exit" },
	{ 0 },
};

static const struct options options = {
	.program = "audit",
	.call = "audit",
	.usage = "audit [OPTIONS] LOGDIR...",
	.manual = "tests/audit/README",
	.about = "check ZooKeeper's transaction log for lost or duplicated tasks",
	.examples = "audit /var/lib/zookeeper",
	.anywhere = true,
	.titles = { "Options:" },
	.tables = { own_options },
};

/* Parses the operands. Each names one server, as a colon-separated list of directories. */
static int
read_servers(char **operands, int count)
{
	if (count == 0)
		return options_error(&options,
		    "missing LOGDIR: specify a server's dataLogDir, or its dataDir if dataLogDir is not set");
	servers = xcalloc((size_t)count, sizeof *servers);
	for (; server_count < count; server_count++) {
		struct server *server = &servers[server_count];
		char *text = operands[server_count], *save = NULL;
		const char **folders = xcalloc((strlen(text) / 2 + 1), sizeof *folders);

		for (char *directory = strtok_r(text, ":", &save); directory; directory = strtok_r(NULL, ":", &save))
			folders[server->count++] = directory;
		server->folders = folders;
		if (!server->count)
			return options_error(&options, "'%s': must be the path of a directory", text);
	}
	return 0;
}

/* Drops servers without log files (newly joined or purged), unless that would leave none. */
static void
drop_empty(void)
{
	int kept = 0;

	for (int i = 0; i < server_count; i++)
		kept += !server_is_empty(&servers[i]);
	for (int i = server_count; kept && i-- > 0;) {
		if (!server_is_empty(&servers[i]))
			continue;
		fprintf(stderr, "audit: %s: no files log.<zxid>; skipping this server\n", servers[i].folders[0]);
		memmove(&servers[i], &servers[i + 1], (size_t)(--server_count - i) * sizeof *servers);
	}
}

static int
check_servers(void)
{
	struct comparison agreement = { 0 };
	struct failure failure = { 0 };
	bool good = server_count < 2 || compare_servers(servers, server_count, &agreement, &failure);

	for (int i = 0; i < server_count && good; i++)
		good = server_check(&servers[i], &audit_settings, &failure);
	if (!good) {
		fprintf(stderr, "audit: %s\n", failure.why);
		free(failure.why);
		return failure.number == SERVER_MALFORMED ? EXIT_DATA : EXIT_NO_INPUT;
	}
	compare_check(servers, server_count, &agreement);
	report_print(servers, server_count, &agreement);
	if (agreement.verdict == VERDICT_VALID)
		return EXIT_OK;
	return agreement.verdict == VERDICT_UNKNOWN ? EXIT_TEMPORARY : EXIT_NO;
}

static int
audit_run(int argc, char **argv)
{
	const int first = options_parse(&options, argc, argv);
	int code;

	if (first == OPTIONS_DONE)
		return EXIT_OK;
	if (first < 0 || read_servers(argv + first, argc - first))
		return EXIT_USAGE;
	drop_empty();
	code = check_servers();
	for (int i = 0; i < server_count; i++)
		server_free(&servers[i]);
	return code;
}

int
main(int argc, char **argv)
{
	/* Abort when out of memory, so that a failed parse is never reported as a violation. */
	json_set_alloc_funcs(xmalloc, free);
	output_open();
	return output_close("audit", audit_run(argc, argv), EXIT_IO);
}
