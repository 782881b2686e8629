/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq-audit: judges the transaction logs of ZooKeeper servers. It shares only base and the spelling of paths with the
 * other programs: if it used their rules, it would share their mistakes, and could not find them.
 */
#include "config.h"

#include <errno.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/members.h"
#include "base/options.h"
#include "base/output.h"
#include "base/terminal.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "tools/audit/finding.h"
#include "tools/audit/report.h"

static const char *since, *until, *task;
static struct timeline story;
static struct audit_options judging;
static struct server *servers;
static int server_count;

static const struct option_row own_options[] = {
	{ .name = "root",
	    .argument = "PATH",
	    .kind = OPTION_TEXT,
	    .into = &settings.root,
	    .preset = "/zkq",
	    .env = "ZKQ_ROOT",
	    .help = "root of the tree, with the chroot of the connect string before it" },
	{ .name = "since",
	    .argument = "TIME",
	    .kind = OPTION_TEXT,
	    .into = &since,
	    .help = "tell what happened from then on: a time, how long ago, or a zxid" },
	{ .name = "until", .argument = "TIME", .kind = OPTION_TEXT, .into = &until, .help = "and until then" },
	{ .name = "task",
	    .argument = "ID",
	    .kind = OPTION_TEXT,
	    .into = &task,
	    .help = "the whole story of one task: its id, the beginning of it, or last" },
	{ .name = "ledger",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &judging.ledger,
	    .help = "what tasks wrote of their runs" },
	{ .name = "history",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &judging.history,
	    .help = "what clients asked for and were told" },
	{ .name = "strict",
	    .kind = OPTION_FLAG,
	    .into = &judging.strict,
	    .help = "what was changed by hand is a fault" },
	{ .name = "drained", .kind = OPTION_FLAG, .into = &judging.drained, .help = "every task must have ended" },
	{ 0 },
};

static const struct option_row common_options[] = {
	{ .name = "json", .kind = OPTION_FLAG, .into = &settings.json, .help = "print JSON" },
	{ .name = "utc", .kind = OPTION_FLAG, .into = &settings.utc, .help = "times in UTC instead of local time" },
	{ .letter = 'q', .name = "quiet", .kind = OPTION_FLAG, .into = &settings.quiet, .help = "only the verdict" },
	{ .letter = 'v',
	    .name = "verbose",
	    .kind = OPTION_FLAG,
	    .into = &settings.verbose,
	    .help = "all sessions and findings" },
	{ .letter = 'h', .name = "help", .kind = OPTION_HELP, .help = "print the everyday options and exit" },
	{ .name = "help-all", .kind = OPTION_HELP_ALL, .help = "print all options and exit" },
	{ .letter = 'V', .name = "version", .kind = OPTION_VERSION, .help = "print the version and exit" },
	{ 0 },
};

/* id may be NULL or empty. */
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
	.program = "zkq-audit",
	.call = "zkq-audit",
	.usage = "zkq-audit [OPTIONS] LOGDIR...",
	.manual = "zkq-audit(1)",
	.about = "check ZooKeeper's transaction log for lost or duplicated tasks",
	.examples = "zkq-audit --since 2h /var/lib/zookeeper",
	.version = PACKAGE_VERSION,
	.anywhere = true,
	.titles = { "Options:", "Common:" },
	.tables = { own_options, common_options },
	.wrong = usage_error,
};

/* Says why nothing can be told; returns code. id may be NULL. */
static int __attribute__((format(printf, 4, 5)))
audit_fail(int code, const char *word, const char *id, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	fprintf(stderr, "zkq-audit: %s\n", text);
	if (settings.json)
		print_json_error(code, word, id, code != EXIT_DATA, text);
	free(text);
	return code;
}

/* ---- the command line ---- */

/*
 * Reads --since or --until: a zxid, or a time. Returns 0, or OPTIONS_WRONG after having said what is wrong; so do the
 * next ones.
 */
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

	if (read_bound("since", since, &judging.since_zxid, &judging.since_ms) ||
	    read_bound("until", until, &judging.until_zxid, &judging.until_ms))
		return OPTIONS_WRONG;
	/* A zxid and a time cannot be compared before the log is read. */
	if ((judging.until_zxid && judging.until_zxid < judging.since_zxid) ||
	    (judging.until_ms && judging.until_ms < judging.since_ms))
		return options_error(&options, "option '--until': '%s' is before '%s' of --since", until, since);
	if (root[0] != '/' || !root[1] || root[strlen(root) - 1] == '/')
		return options_error(&options, "option '--root': '%s': must be a path such as /zkq", root);
	return 0;
}

/* An operand is a server: one folder, or several with ':' between them. */
static int
read_servers(char **operands, int count)
{
	if (count == 0)
		return options_error(&options,
		    "the folder of a server's transaction log is missing: its dataLogDir, or dataDir where there is "
		    "none");
	servers = xcalloc((size_t)count, sizeof *servers);
	for (; server_count < count; server_count++) {
		struct server *server = &servers[server_count];
		char *text = operands[server_count], *save = NULL;
		const char **folders = xcalloc((strlen(text) / 2 + 1), sizeof *folders);

		for (char *folder = strtok_r(text, ":", &save); folder; folder = strtok_r(NULL, ":", &save))
			folders[server->count++] = folder;
		server->folders = folders;
		if (!server->count)
			return options_error(&options, "'%s': must be the path of a folder", text);
	}
	return 0;
}

/* A server that has just joined, or whose files were purged, says nothing. It is left out, unless there is no other. */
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
			fputs("zkq-audit: ", stderr);
			terminal_write(stderr, servers[i].folders[0], strlen(servers[i].folders[0]), false);
			fputs(": no files log.<zxid>: it is left out\n", stderr);
		}
		memmove(&servers[i], &servers[i + 1], (size_t)(--server_count - i) * sizeof *servers);
	}
}

/* Whether it may be the id of a task, its beginning, or that of its last part. */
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

/* Which task --task names. Returns 0, or the exit code. */
static int
audit_read_task(void)
{
	static char last[ID_MAX + 1];

	if (strcmp(task, "last") == 0) {
		if (!last_id_read(NULL, settings.root, last, sizeof last))
			return audit_fail(EXIT_NO, "NotFound", NULL,
			    "last: nothing was submitted to a tree with root %s by this user on this host: name the "
			    "task",
			    settings.root);
		task = last;
	}
	return audit_looks_like_id(task)
	    ? 0
	    : audit_fail(EXIT_DATA, "Invalid", NULL, "no task id: '%s' (ids look like default.4.k3v9q7xa2m4t)", task);
}

/* ---- the verdict ---- */

static int
report_read_error(struct failure *failure)
{
	const bool malformed = failure->number == SERVER_MALFORMED,
		   refused = failure->number == EACCES || failure->number == EPERM;

	audit_fail(malformed ? EXIT_DATA
		: refused    ? EXIT_NOT_ALLOWED
			     : EXIT_NO_INPUT,
	    malformed     ? "Invalid"
		: refused ? "NotAllowed"
			  : "NoInput",
	    NULL, "%s", failure->why);
	free(failure->why);
	return malformed ? EXIT_DATA : refused ? EXIT_NOT_ALLOWED : EXIT_NO_INPUT;
}

/* Finds the task that is meant. Returns 0, or the exit code. */
static int
choose_timeline(void)
{
	char names[TIMELINE_NAMES_MAX];
	const int total = timeline_choose(&story, names);

	if (total > 1)
		return audit_fail(EXIT_DATA, "Ambiguous", task, "%s: %d ids begin like this: %s; type more of it", task,
		    total, names);
	return total ? 0 : audit_fail(EXIT_NO, "NotFound", task, "%s: the log says nothing of this task", task);
}

static int
check_servers(void)
{
	struct comparison agreement = { 0 };
	struct failure failure = { 0 };
	int code = 0;
	bool good = server_count < 2 || compare_servers(servers, server_count, &agreement, &failure);

	for (int i = 0; i < server_count && good; i++) {
		story.server = i;
		good = server_check(&servers[i], &judging, &failure);
	}
	if (!good || (task && (code = choose_timeline()) != 0))
		return good ? code : report_read_error(&failure);
	compare_check(servers, server_count, &agreement);
	if (settings.json)
		report_json(servers, server_count, &agreement, task ? &story : NULL);
	else
		report_print(servers, server_count, &agreement, task ? &story : NULL);
	return agreement.verdict == VERDICT_VALID  ? EXIT_OK
	    : agreement.verdict == VERDICT_UNKNOWN ? EXIT_TEMPORARY
						   : EXIT_NO;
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
	if (task && (code = audit_read_task()) != 0)
		return code;
	judging.root = settings.root;
	judging.every_session = settings.verbose;
	judging.story = task ? &story : NULL;
	story.wanted = task;
	drop_empty();
	code = check_servers();
	for (int i = 0; i < server_count; i++)
		server_free(&servers[i]);
	timeline_free(&story);
	return code;
}

int
main(int argc, char **argv)
{
	/* A record that cannot be parsed for lack of memory must not become a finding. */
	json_set_alloc_funcs(xmalloc, free);
	output_open();
	if (!setlocale(LC_CTYPE, "C.UTF-8"))
		setlocale(LC_CTYPE, "");
	return output_close("zkq-audit", audit_run(argc, argv), EXIT_IO);
}
