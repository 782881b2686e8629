/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cron import: creates a schedule for each line of a crontab. */
#include "config.h"

#include <limits.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/line_reader.h"
#include "cli/cron/compare.h"
#include "cli/cron/cron.h"
#include "cli/cron/crontab.h"
#include "cli/cron/shell_line.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"

#define CRONTAB_LINE (64 * 1024)
#define USER_SIZE 64

static const char *queue, *zone, *overlap, *catch_up;
static bool dry, replace, keep_both;
static json_t *common_task; /* from the task options */
static json_t *schedules;   /* the existing ones, as schedule.list returns them */
static json_t *results;     /* the items of the output */
static bool has_leader = true;
static bool workers_checked; /* one check is enough, because the same task options apply to all lines */
static struct crontab crontab;

static const struct option_row options[] = {
	{ .name = "system",
	    .kind = OPTION_FLAG,
	    .into = &crontab.system,
	    .help = "the crontab has a user column, like /etc/crontab" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry, .help = "show the schedules, and change nothing" },
	{ .name = "replace",
	    .kind = OPTION_FLAG,
	    .into = &replace,
	    .help = "overwrite a schedule that runs the same command at other times or with other settings" },
	{ .name = "keep-both",
	    .kind = OPTION_FLAG,
	    .into = &keep_both,
	    .help = "add a schedule even if one with other settings runs the same command at the same times" },
	{ .name = "tz",
	    .argument = "ZONE",
	    .kind = OPTION_TEXT,
	    .into = &zone,
	    .help = "time zone of lines without CRON_TZ (default: local)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .words = OVERLAP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &overlap,
	    .help = "see 'zkq cron set' (default: skip; cron(8) behaves like allow)" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .words = CATCH_UP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &catch_up,
	    .help = "see 'zkq cron set' (default: last; cron(8) behaves like none)" },
	{ 0 },
};

static const struct table_column columns[] = {
	{ .title = "LINE", .field = "line", .right = true },
	{ .title = "SCHEDULE", .field = "name" },
	{ .title = "CHANGE", .field = "change" },
	{ .title = "TIMES", .field = "times" },
	{ .title = "ZONE", .field = "zone", .drop = 1 },
	{ .title = "COMMAND", .field = "command" },
};

#define COLUMNS ((int)(sizeof columns / sizeof columns[0]))

static int rejected_lines;
static bool has_user_fields; /* a line was rejected because its command begins with a user */

/* A line that can be imported. */
struct cron_line {
	int number;
	struct crontab_entry entry;
	json_t *request;           /* for schedule.check and schedule.set */
	json_t *record;            /* as it would be stored */
	char name[CRONTAB_NAME];   /* the name of its schedule; "" = not chosen yet */
	json_t *existing;          /* the record of that schedule; NULL = it is new */
	enum schedule_match match; /* how closely 'existing' matches this line */
	bool written;
};

static struct cron_line *lines;
static int line_count;

static void __attribute__((format(printf, 3, 4))) report_line(int number, bool rejected, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list);
	va_end(list);
	rejected_lines += rejected;
	if (rejected || !settings.quiet)
		cli_message("line %d: %s%s", number, rejected ? "not imported: " : "", text);
	free(text);
}

/* ---- reading the crontab ---- */

/* The task options take precedence over the variables of the crontab. */
static json_t *
make_task(const struct crontab_entry *entry)
{
	const char *shell = crontab.shell ? crontab.shell : "/bin/sh";
	const char *argv[] = { "/bin/sh", "-c", WAIT_FOR_DESCENDANTS, shell, "-c", entry->command, NULL };
	json_t *task = json_deep_copy(common_task), *env = json_object();

	task_set_command(task, entry->background ? argv : argv + 3);
	if (entry->input)
		task_set_input(task, entry->input, strlen(entry->input));
	if (!json_object_get(task, "cwd"))
		put_string(task, "cwd", crontab.home);
	if (!json_object_get(task, "notify") && crontab.recipients.count) {
		json_t *targets = put_value(task, "notify", json_array());

		for (int i = 0; i < crontab.recipients.count; i++)
			add_string(targets, crontab.recipients.items[i]);
	}
	if (!crontab.shell)
		put_string(env, "SHELL", shell);
	for (int i = 0; i < crontab.env.count; i++) {
		const char *pair = crontab.env.items[i], *equals = strchr(pair, '=');
		json_t *value = json_string(equals + 1);

		/*
		 * A value that is not UTF-8 becomes null. The library rejects that, so the line fails instead of losing
		 * the variable.
		 */
		json_object_setn_new_nocheck(env, pair, (size_t)(equals - pair), value ? value : json_null());
	}
	json_object_update(env, json_object_get(task, "env"));
	put_value(task, "env", env);
	return task;
}

/* Runs a method for the line. The methods name the task after the schedule, so each gets its own copy. */
static int
call_for_line(const char *method, struct cron_line *line, const char *name, json_t **reply)
{
	json_t *request = json_deep_copy(line->request);

	put_string(request, "name", name);
	const int error = cli_try(method, request, NULL, NULL, reply);
	if (error == ZKQ_OK) {
		json_decref(line->record);
		line->record = json_incref(json_object_get(*reply, "schedule"));
	}
	return error;
}

/* Validates a line and keeps it until all are read. Returns 0, or the exit code of an error that ends the import. */
static int
keep_line(int number, const struct crontab_entry *entry)
{
	struct cron_line line = { .number = number, .entry = *entry, .request = json_object() };
	json_t *reply;

	put_string(line.request, "times", entry->times);
	put_string(line.request, "zone", crontab.zone ? crontab.zone : zone);
	put_string(line.request, "overlap", overlap);
	put_string(line.request, "catch_up", catch_up);
	const json_t *task = put_value(line.request, "task", make_task(entry));
	const int code = script_check_command(task, get_string(task, "cwd"));
	if (code) {
		json_decref(line.request);
		return code;
	}
	const int error = call_for_line("schedule.check", &line, entry->name, &reply);
	if (error == ZKQ_OK) {
		if ((line_count & (line_count - 1)) == 0)
			lines = xreallocarray(lines, line_count ? (size_t)line_count * 2 : 1, sizeof *lines);
		lines[line_count++] = line;
		return 0;
	}
	json_decref(line.request);
	const char *message = get_string(json_object_get(reply, "error"), "message");
	if (error != ZKQ_EINVAL && error != ZKQ_ESIZE && error != ZKQ_EREQUEST)
		return cli_report(reply);
	/* Scheduling a line for 31 February is the usual way to disable it. */
	if (has_string(json_object_get(reply, "error"), "code", "NoSuchDate"))
		report_line(number, false, "'%s' never matches a date, so the line needs no schedule", entry->times);
	else
		report_line(number, true, "%s", message);
	return 0;
}

/*
 * Whether the first word of a command may be the user field of a system crontab, as in "root apt update": it is no
 * program on this machine. Copies it to user and returns the rest of the command, or returns NULL.
 */
static const char *
split_possible_user(const struct crontab_entry *entry, char user[USER_SIZE])
{
	const char *command = entry->command;
	const size_t len = strspn(command, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
	const char *rest = command + len + strspn(command + len, " \t");
	char path[PATH_MAX];

	if (entry->user || len >= USER_SIZE || rest == command + len || !*rest || *rest == '-')
		return NULL;
	snprintf(user, USER_SIZE, "%.*s", (int)len, command);
	return shell_line_is_builtin(user) || cli_in_path(user, path) ? NULL : rest;
}

/* HOME stays the working directory even if it is missing here, because it may exist on the workers. */
static void
report_missing_home(int number)
{
	struct stat info;

	if (!json_object_get(common_task, "cwd") && (stat(crontab.home, &info) != 0 || !S_ISDIR(info.st_mode)))
		report_line(number, false,
		    "HOME '%s' is not a directory on this machine; cron runs the following jobs anyway, but they "
		    "fail on a worker without it; create it there, or import with --chdir",
		    crontab.home);
}

/* Returns 0, or the exit code of an error that ends the import. */
static int
read_crontab(FILE *in, const char *name)
{
	static char text[CRONTAB_LINE];
	struct line_input line = { .in = in, .name = name, .text = text, .size = sizeof text };
	struct crontab_entry entry;
	char user[USER_SIZE];
	int code = 0;

	while (code == 0 && line_reader_next(&line, &code) > 0) {
		const char *previous_home = crontab.home;
		const enum crontab_kind kind = crontab_parse_line(&crontab, text, &entry);

		for (int i = 0; i < crontab.notes.count; i++)
			report_line(line.number, kind == CRONTAB_INVALID, "%s", crontab.notes.items[i]);
		if (crontab.home != previous_home)
			report_missing_home(line.number);
		if (kind != CRONTAB_ENTRY)
			continue;
		if (split_possible_user(&entry, user) && getpwnam(user)) {
			has_user_fields = true;
			report_line(line.number, true,
			    "'%s' is a user; use --system for a crontab with users, or give the command's full path",
			    user);
		} else {
			code = keep_line(line.number, &entry);
		}
	}
	return code;
}

static void
report_users(void)
{
	const char *previous = "";
	char user[USER_SIZE];

	for (const struct cron_line *line = lines; line < lines + line_count; line++) {
		const char *rest = split_possible_user(&line->entry, user);

		if (rest && (has_user_fields || *rest == '/'))
			report_line(line->number, false,
			    "'%s' is not a command on this machine; if it is a user, import with --system", user);
		if (!line->entry.user || strcmp(line->entry.user, previous) == 0)
			continue;
		previous = line->entry.user;
		report_line(line->number, false,
		    "runs as the user of the queue %s, not as %s: see USERS in zkq-worker(8)", queue, previous);
	}
}

/* ---- matching lines with schedules ---- */

/* Returns whether name is 'wanted' with an optional numeric suffix: "backup", "backup-2" and so on. */
static bool
is_name_variant(const char *name, const char *wanted)
{
	const size_t len = strlen(wanted);

	return strncmp(name, wanted, len) == 0 &&
	    (!name[len] ||
		(name[len] == '-' && name[len + 1] && !name[len + 1 + strspn(name + len + 1, "0123456789")]));
}

static bool
is_claimed(const char *name)
{
	for (int i = 0; i < line_count; i++)
		if (strcmp(lines[i].name, name) == 0)
			return true;
	return false;
}

static bool
schedule_exists(const char *name)
{
	EACH_ITEM (schedule, schedules)
		if (has_string(schedule, "name", name))
			return !get_bool(schedule, "removed");
	return false;
}

/* Finds the closest schedule that belongs to no other line. Returns NULL if none runs the same command. */
static const json_t *
find_closest(const struct cron_line *line, enum schedule_match *best)
{
	const json_t *closest = NULL;
	char differences[COMPARE_TEXT];

	*best = MATCH_NONE;
	EACH_ITEM (schedule, schedules) {
		const char *name = get_string(schedule, "name");

		if (get_bool(schedule, "removed") || (line->entry.named && !is_name_variant(name, line->entry.name)))
			continue;
		const enum schedule_match match =
		    compare_records(json_object_get(schedule, "schedule"), line->record, differences);
		if (match < *best && !is_claimed(name)) {
			*best = match;
			closest = schedule;
		}
	}
	return closest;
}

static void
choose_new_name(struct cron_line *line)
{
	const char *wanted = line->entry.name;
	char name[CRONTAB_NAME + 12], differences[COMPARE_TEXT];
	enum schedule_match match;
	const json_t *similar = find_closest(line, &match);

	snprintf(name, sizeof name, "%s", wanted);
	for (int n = 2; schedule_exists(name) || is_claimed(name); n++)
		snprintf(name, sizeof name, "%s-%d", wanted, n);
	if (similar) {
		compare_records(json_object_get(similar, "schedule"), line->record, differences);
		report_line(line->number, false,
		    "schedule %s runs the same command but differs in %s; it is kept, and this line becomes %s; "
		    "if the line supersedes it, run 'zkq cron remove %s'",
		    get_string(similar, "name"), differences, name, get_string(similar, "name"));
	} else if (schedule_exists(wanted) && !is_claimed(wanted)) {
		report_line(line->number, false,
		    "schedule %s runs another command; it is kept, and this line becomes %s", wanted, name);
	}
	snprintf(line->name, sizeof line->name, "%.*s", CRONTAB_NAME - 1, name);
}

/* Assigns the closest matches first, so that a line keeps its schedule when other lines are added or removed. */
static void
match_lines(void)
{
	const enum schedule_match without_replace = keep_both ? MATCH_HAS_MORE : MATCH_CONFLICT;
	const enum schedule_match weakest = replace ? MATCH_OTHER_WORKERS : without_replace;

	for (enum schedule_match level = MATCH_IDENTICAL; level <= weakest; level++)
		for (struct cron_line *line = lines; line < lines + line_count; line++) {
			/*
			 * line->match is the best match found earlier. It can only get worse, because other lines only
			 * take schedules away.
			 */
			if (line->existing || line->match > level)
				continue;
			const json_t *closest = find_closest(line, &line->match);
			if (line->match != level)
				continue;
			line->existing = json_object_get(closest, "schedule");
			snprintf(line->name, sizeof line->name, "%s", get_string(closest, "name"));
		}
	for (struct cron_line *line = lines; line < lines + line_count; line++)
		if (!line->existing)
			choose_new_name(line);
}

/* ---- writing ---- */

static void
add_result(const struct cron_line *line)
{
	json_t *record = line->written || !line->existing ? line->record : line->existing;
	json_t *item = add_value(results, json_object());

	put_int(item, "line", line->number);
	put_string(item, "name", line->name);
	if (line->written)
		put_string(item, "change", line->existing ? "changed" : "new");
	else
		put_string(item, "change", "unchanged");
	put_format(item, "times", "%s", line->entry.times);
	put_string(item, "zone", get_string_or(record, "zone", "UTC"));
	put_format(item, "command", "%s", line->entry.command);
	put_value(item, "schedule", json_incref(record));
}

/* Returns 0, or the exit code of an error that ends the import. */
static int
store_schedule(struct cron_line *line)
{
	char differences[COMPARE_TEXT];
	json_t *reply;

	if (line->existing)
		compare_records(line->existing, line->record, differences);
	if (line->existing && line->match == MATCH_CONFLICT && !replace) {
		report_line(line->number, true,
		    "schedule %s runs the same command at the same times but differs in %s; "
		    "use --replace or --keep-both",
		    line->name, differences);
		return 0;
	}
	if (line->existing && line->match <= MATCH_HAS_MORE) {
		if (line->match == MATCH_HAS_MORE)
			report_line(line->number, false, "schedule %s keeps its own %s", line->name, differences);
		add_result(line);
		return 0;
	}
	put_string(line->request, "queue", queue);
	put_bool(line->request, "dry_run", dry);
	put_bool(line->request, "check_workers", !workers_checked);
	workers_checked = true;
	if (call_for_line("schedule.set", line, line->name, &reply) != ZKQ_OK) {
		json_t *error = json_object_get(reply, "error");

		put_format(error, "message", "line %d: %s", line->number, get_string(error, "message"));
		return cli_report(reply);
	}
	if (get_string(reply, "no_worker"))
		cli_message("warning: no worker can run the imported jobs now: %s", get_string(reply, "no_worker"));
	has_leader = get_bool(reply, "has_leader");
	line->written = get_bool(reply, "changed");
	if (line->written && line->existing)
		report_line(line->number, false, "%s schedule %s: %s", dry ? "would change" : "changed", line->name,
		    differences);
	add_result(line);
	return 0;
}

/* Reports how all new schedules differ from cron jobs. */
static void
report_general_differences(void)
{
	bool any_new = false;

	for (int i = 0; i < line_count; i++)
		any_new |= lines[i].written && !lines[i].existing;
	if (!any_new || settings.quiet)
		return;
	if (!json_object_get(common_task, "where"))
		cli_message("these jobs may run on any worker of the queue %s, not only on the crontab's machine; "
			    "to choose one, import with --where=worker==NAME",
		    queue);
	cli_message("they run as the queue's user, by default with the worker's PATH; "
		    "remove them from the crontab, or they run twice");
	if (!crontab.mail_reported && !json_object_get(common_task, "notify"))
		cli_message("unlike cron, they send no mail without MAILTO (see --notify)");
	if (!overlap)
		cli_message("unlike cron, a run is skipped while the previous one is unfinished (see --overlap)");
	if (!catch_up)
		cli_message("unlike cron, the last run missed in an outage starts late (see --catch-up)");
	if (!json_object_get(common_task, "mode"))
		cli_message("unlike cron, a run starts again if its worker is lost (see --at-most-once)");
}

static int
import_crontab(FILE *in, const char *name)
{
	json_t *request = cron_request(NULL), *reply;

	put_int(request, "history", 0);
	int code = cli_call("schedule.list", request, &reply);
	schedules = json_incref(json_object_get(reply, "items"));
	if (code == 0)
		code = read_crontab(in, name);
	if (code)
		return code;
	if (line_count == 0 && !rejected_lines && !settings.quiet)
		cli_message("%s contains no job to import", name);
	report_users();
	match_lines();
	for (int i = 0; code == 0 && i < line_count; i++)
		code = store_schedule(&lines[i]);
	report_general_differences();
	return code;
}

/* Sets common_task. Returns 0, or the exit code after printing an error. */
static int
read_options(void)
{
	static const char *const per_line[] = { "shell", "script", "stdin", "idempotency-key" };
	static char placeholder[] = "true", *command[] = { placeholder, NULL };

	if (replace && keep_both)
		return cli_usage("--replace and --keep-both exclude each other");
	for (size_t i = 0; i < sizeof per_line / sizeof *per_line; i++)
		if (options_given(per_line[i]))
			return cli_usage("option '--%s' describes a single task and cannot apply to a crontab",
			    per_line[i]);
	cron_queue = queue = task_options_queue();
	common_task = json_object();
	const int code = task_options_make(command, common_task);
	return code ? code : task_options_check(common_task);
}

/* Even after an error, the table shows what was imported before it. */
static void
print_results(struct table *table, bool succeeded)
{
	static const struct item_table layout = { columns, COLUMNS, NULL, NULL };
	json_auto_t *reply = json_pack("{ss sO}", "schema", "zkq.cron.import/1", "items", results);

	put_time(reply, "time", cli_wall());
	if (settings.json && succeeded)
		cli_print_json(reply);
	for (size_t i = 0; !settings.json && i < json_array_size(results); i++)
		cli_table_add(table, &layout, json_array_get(results, i));
	cli_table_print(table);
}

static int
cmd_cron_import(int argc, char **argv)
{
	const bool own = argc == 0 || strcmp(argv[0], "-") == 0;
	struct table *table;

	if (argc > 1)
		return cli_usage("only one crontab can be imported at a time");
	if (argc == 0 && isatty(STDIN_FILENO))
		return cli_usage("give a file name, or use: crontab -l | zkq cron import");
	int code = read_options();
	if (code == 0)
		code = cli_table_new(columns, COLUMNS, &table);
	if (code)
		return code;
	FILE *in = own ? stdin : fopen(argv[0], "re");
	results = json_array();
	if (in)
		code = import_crontab(in, own ? "standard input" : argv[0]);
	else
		code = cli_fail_file(EXIT_NO_INPUT, "open", argv[0]);
	if (in && !own)
		fclose(in);
	print_results(table, code == 0);
	if (!has_leader && !settings.quiet)
		cli_message("no dispatcher is the leader; tasks will be created once there is one");
	if (code)
		return code;
	return rejected_lines ? EXIT_NO : EXIT_OK;
}

const struct command command_cron_import = {
	.name = "cron import",
	.about = "create schedules from a crontab",
	.usage = "zkq cron import [OPTIONS] [FILE]",
	.everyday = "Options: dry-run system tz replace\n"
		    "Task: queue where notify",
	.examples = "crontab -l | zkq cron import --where=worker==node01 --dry-run",
	.notes = "Without FILE, or with '-', the crontab is read from standard input. The task options apply to "
		 "every line; --shell, --stdin and --idempotency-key cannot be used. An existing schedule is changed "
		 "only with --replace.",
	.options = options,
	.task_options = task_options,
	.hints = task_hints + TASK_START_HINTS, /* skips the hints about the start time of a single task */
	.more_hints = cron_hints,
	.columns = columns,
	.column_count = sizeof columns / sizeof *columns,
	.run = cmd_cron_import,
};
