/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: the checker of the transaction logs of ZooKeeper servers; see tests/audit/README. It shares only src/base and
 * the path encoding with the programs of zkq. If it used their rules, it would share their bugs.
 */
#include "config.h"

#include <errno.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "base/options.h"
#include "base/output.h"
#include "base/terminal.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/report.h"

static const char *since, *until, *task;
static struct timeline timeline;
static struct audit_options audit_settings;
static struct server *servers;
static int server_count;

static const struct option_row own_options[] = {
	{ .name = "root",
	    .argument = "PATH",
	    .kind = OPTION_TEXT,
	    .into = &settings.root,
	    .preset = "/zkq",
	    .env = "ZKQ_ROOT",
	    .help = "root znode of the tree, including any chroot of the connect string" },
	{ .name = "since",
	    .argument = "TIME",
	    .kind = OPTION_TEXT,
	    .into = &since,
	    .help = "report only events after TIME: a date or time, an age such as 2h, or a zxid" },
	{ .name = "until",
	    .argument = "TIME",
	    .kind = OPTION_TEXT,
	    .into = &until,
	    .help = "report only events up to TIME" },
	{ .name = "task",
	    .argument = "ID",
	    .kind = OPTION_TEXT,
	    .into = &task,
	    .help = "show the timeline of one task: its id or a prefix of the id" },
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
	{ .name = "strict",
	    .kind = OPTION_FLAG,
	    .into = &audit_settings.strict,
	    .help = "treat manual changes as violations" },
	{ .name = "drained",
	    .kind = OPTION_FLAG,
	    .into = &audit_settings.drained,
	    .help = "require that every task has ended" },
	{ 0 },
};

static const struct option_row common_options[] = {
	{ .name = "json", .kind = OPTION_FLAG, .into = &settings.json, .help = "print JSON" },
	{ .name = "utc",
	    .kind = OPTION_FLAG,
	    .into = &settings.utc,
	    .help = "show times in UTC instead of local time" },
	{ .letter = 'q',
	    .name = "quiet",
	    .kind = OPTION_FLAG,
	    .into = &settings.quiet,
	    .help = "print only the verdict" },
	{ .letter = 'v',
	    .name = "verbose",
	    .kind = OPTION_FLAG,
	    .into = &settings.verbose,
	    .help = "show all sessions and findings" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "print the everyday options and exit" },
	{ .name = "help-all", .kind = OPTION_HELP_ALL, .help = "print all options and exit" },
	{ .letter = 'V', .name = "version", .kind = OPTION_VERSION, .help = "print the version and exit" },
	{ 0 },
};

/* Prints an error as a zkq.error/1 object. id may be NULL or empty. */
static void
print_json_error(int code, const char *word, const char *id, bool retry_safe, const char *text)
{
	json_t *reply = json_object();

	put_string(reply, "schema", "zkq.error/1");
	json_t *error = put_value(reply, "error", json_object());
	put_string(error, "code", word);
	put_int(error, "exit", code);
	put_format(error, "message", "%s", text);
	put_string(error, "id", id && *id ? id : NULL);
	put_bool(error, "retry_safe", retry_safe);
	output_json(stdout, reply);
	putchar('\n');
	json_decref(reply);
}

static void
usage_error(const char *message)
{
	if (settings.json)
		print_json_error(EXIT_USAGE, "Usage", NULL, true, message);
}

static const struct options options = {
	.program = "audit",
	.call = "audit",
	.usage = "audit [OPTIONS] LOGDIR...",
	.manual = "tests/audit/README",
	.about = "check ZooKeeper's transaction log for lost or duplicated tasks",
	.examples = "audit --since 2h /var/lib/zookeeper",
	.version = PACKAGE_VERSION,
	.anywhere = true,
	.titles = { "Options:", "Common:" },
	.tables = { own_options, common_options },
	.on_usage_error = usage_error,
};

/* Prints an error that prevents the audit, and returns code. word is the JSON error code; id may be NULL. */
static int __attribute__((format(printf, 4, 5)))
audit_fail(int code, const char *word, const char *id, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	fprintf(stderr, "audit: %s\n", text);
	if (settings.json)
		print_json_error(code, word, id, code != EXIT_DATA, text);
	free(text);
	return code;
}

/* ---- command line ---- */

/* Parses --since or --until, which is a zxid or a time. Returns 0, or OPTIONS_USAGE_ERROR after printing an error. */
static int
read_bound(const char *name, const char *text, int64_t *zxid, int64_t *wall_ms)
{
	const char *wrong = text ? finding_bound(text, settings.utc, (int64_t)time(NULL) * 1000, zxid, wall_ms) : NULL;

	return wrong ? options_error(&options, "option '--%s': '%s': %s", name, text, wrong) : 0;
}

static int
read_settings(void)
{
	const char *root = settings.root;

	if (read_bound("since", since, &audit_settings.since_zxid, &audit_settings.since_ms) ||
	    read_bound("until", until, &audit_settings.until_zxid, &audit_settings.until_ms))
		return OPTIONS_USAGE_ERROR;
	/* A zxid and a time cannot be compared before the log is read. */
	if ((audit_settings.until_zxid && audit_settings.until_zxid < audit_settings.since_zxid) ||
	    (audit_settings.until_ms && audit_settings.until_ms < audit_settings.since_ms))
		return options_error(&options, "option '--until': '%s' is before '%s' of --since", until, since);
	if (root[0] != '/' || !root[1] || root[strlen(root) - 1] == '/')
		return options_error(&options, "option '--root': '%s': must be a path such as /zkq", root);
	return 0;
}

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
		if (!settings.quiet) {
			fputs("audit: ", stderr);
			terminal_write(stderr, servers[i].folders[0], strlen(servers[i].folders[0]), false);
			fputs(": no files log.<zxid>; skipping this server\n", stderr);
		}
		memmove(&servers[i], &servers[i + 1], (size_t)(--server_count - i) * sizeof *servers);
	}
}

/* Returns true if text can be a task id, a prefix of one, or a prefix of its token. */
static bool
audit_looks_like_id(const char *text)
{
	int end = 0;

	if (strchr(text, '.'))
		sscanf(text, "%*32[a-z0-9_-].%*10[0-9].%*16[a-z0-9]%n", &end);
	else
		sscanf(text, "%*16[a-z0-9]%n", &end);
	return end >= 4 && !text[end];
}

/* ---- verdict ---- */

static int
report_read_error(struct failure *failure)
{
	int code;

	if (failure->number == SERVER_MALFORMED)
		code = audit_fail(EXIT_DATA, "Invalid", NULL, "%s", failure->why);
	else if (failure->number == EACCES || failure->number == EPERM)
		code = audit_fail(EXIT_NOT_ALLOWED, "NotAllowed", NULL, "%s", failure->why);
	else
		code = audit_fail(EXIT_NO_INPUT, "NoInput", NULL, "%s", failure->why);
	free(failure->why);
	return code;
}

/* Selects the task that --task refers to. Returns 0, or the exit code. */
static int
choose_timeline(void)
{
	char names[TIMELINE_NAMES_MAX];
	const int total = timeline_choose(&timeline, names);

	if (total > 1)
		return audit_fail(EXIT_DATA, "Ambiguous", task,
		    "%s: ambiguous prefix matches %d ids: %s; specify more characters", task, total, names);
	return total ? 0 : audit_fail(EXIT_NO, "NotFound", task, "%s: task not found in the log", task);
}

static int
check_servers(void)
{
	struct comparison agreement = { 0 };
	struct failure failure = { 0 };
	int code = 0;
	bool good = server_count < 2 || compare_servers(servers, server_count, &agreement, &failure);

	for (int i = 0; i < server_count && good; i++) {
		timeline.server = i;
		good = server_check(&servers[i], &audit_settings, &failure);
	}
	if (!good || (task && (code = choose_timeline()) != 0))
		return good ? code : report_read_error(&failure);
	compare_check(servers, server_count, &agreement);
	if (settings.json)
		report_json(servers, server_count, &agreement, task ? &timeline : NULL);
	else
		report_print(servers, server_count, &agreement, task ? &timeline : NULL);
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
	if (first < 0 || read_settings() || read_servers(argv + first, argc - first))
		return EXIT_USAGE;
	if (task && !audit_looks_like_id(task))
		return audit_fail(EXIT_DATA, "Invalid", NULL,
		    "invalid task id '%s' (ids look like default.4.k3v9q7xa2m4t)", task);
	audit_settings.root = settings.root;
	audit_settings.every_session = settings.verbose;
	audit_settings.timeline = task ? &timeline : NULL;
	timeline.wanted = task;
	drop_empty();
	code = check_servers();
	for (int i = 0; i < server_count; i++)
		server_free(&servers[i]);
	timeline_free(&timeline);
	return code;
}

int
main(int argc, char **argv)
{
	/* Abort when out of memory, so that a failed parse is never reported as a violation. */
	json_set_alloc_funcs(xmalloc, free);
	output_open();
	if (!setlocale(LC_CTYPE, "C.UTF-8"))
		setlocale(LC_CTYPE, "");
	return output_close("audit", audit_run(argc, argv), EXIT_IO);
}
