/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cron import: creates a schedule for each line of a crontab. */
#include "config.h"

#include <limits.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/memory.h"
#include "cli/common/line_reader.h"
#include "cli/cron/compare.h"
#include "cli/cron/cron.h"
#include "cli/cron/crontab.h"
#include "cli/cron/shell_line.h"
#include "cli/submit/task_options.h"

#define CRONTAB_LINE (64 * 1024)
#define USER_SIZE 64
/*
 * Runs "$0" "$@" and exits with its exit code once all its descendants have ended: they inherit the pipe of the command
 * substitution as descriptor 7. Unlike "wait", this covers subshells and disowned jobs, and works with any $SHELL.
 */
#define WAIT_FOR_DESCENDANTS "exec 6>&1; exit $(\"$0\" \"$@\" 7>&1 >&6 6>&-; echo $?)"

static struct zkq_schedule schedule = { .size = sizeof schedule };
static const char *queue;
static bool dry, replace, keep_both;
static json_t *common_task; /* from the task options */
static struct crontab crontab;

static const struct option_row options[] = {
	{ .name = "system",
	    .kind = OPTION_FLAG,
	    .into = &crontab.system,
	    .help = "a table such as /etc/crontab, with users" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry, .help = "show what would be made, and write nothing" },
	{ .name = "replace",
	    .kind = OPTION_FLAG,
	    .into = &replace,
	    .help = "overwrite a schedule that runs the same command\nat other times or with other settings" },
	{ .name = "keep-both",
	    .kind = OPTION_FLAG,
	    .into = &keep_both,
	    .help = "add a schedule even if one with other settings runs\nthe same command at the same times" },
	{ .name = "tz",
	    .argument = "ZONE",
	    .kind = OPTION_TEXT,
	    .into = &schedule.zone,
	    .help = "time zone of lines without CRON_TZ\n(that of this machine)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .kind = OPTION_TEXT,
	    .into = &schedule.overlap,
	    .help = "as in zkq cron set; cron(8) does: allow (skip)" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .kind = OPTION_TEXT,
	    .into = &schedule.catch_up,
	    .help = "as in zkq cron set; cron(8) does: none (last)" },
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

static struct listing listing;
static int rejected_lines;
static bool has_user_fields; /* a line was rejected because its command begins with a user */

/* A line that can be imported. */
struct cron_line {
	int number;
	struct crontab_entry entry;
	const char *shell, *home, *zone; /* in effect at this line */
	struct option_list env;          /* NULL-terminated */
	char *record;
	char name[CRONTAB_NAME];                  /* of its schedule; "" = not chosen yet */
	const struct zkq_schedule_info *existing; /* that schedule; NULL = it is new */
	enum schedule_match match;                /* of existing */
	bool written;
};

static struct cron_line *lines;
static int line_count;

static void __attribute__((format(printf, 3, 4))) report_line(int number, bool rejected, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = memory_vprint(format, list);
	va_end(list);
	rejected_lines += rejected;
	if (rejected || !settings.quiet)
		cli_message("line %d: %s%s", number, rejected ? "not imported: " : "", text);
	free(text);
}

/* ---- reading the crontab ---- */

/* Sets line->record. Returns an error of enum zkq_error; then the record may be the reason. */
static int
encode_schedule(struct zkq *handle, struct cron_line *line, const char *name)
{
	const char *argv[] = { "/bin/sh", "-c", WAIT_FOR_DESCENDANTS, line->shell, "-c", line->entry.command, NULL };
	struct zkq_schedule one = schedule;
	json_t *own = json_deep_copy(common_task), *env = json_object();

	task_set_command(own, line->entry.background ? argv : argv + 3);
	if (!get_string(own, "cwd"))
		put_string(own, "cwd", line->home);
	if (line->entry.input)
		task_set_input(own, line->entry.input, strlen(line->entry.input));
	for (const char *const *item = line->env.items; *item; item++)
		json_object_setn_new(env, *item, strcspn(*item, "="), json_string(strchr(*item, '=') + 1));
	json_object_update(env, json_object_get(own, "env"));
	put_value(own, "env", env);
	if (!get_string(own, "name"))
		put_string(own, "name", name);
	char *text = json_dumps(own, JSON_COMPACT | JSON_REAL_PRECISION(15));
	const struct zkq_task task = { .size = sizeof task, .json = text, .priority = -1 };
	json_decref(own);
	one.times = line->entry.times;
	one.zone = line->zone;
	one.task = &task;
	zkq_free(line->record);
	line->record = NULL;
	const int error = zkq_schedule_json(handle, name, &one, &line->record);
	free(text);
	return error;
}

/* Of two variables with the same name the later one counts, so --env overrides the crontab. */
static void
collect_variables(struct option_list *env)
{
	if (!crontab.shell)
		option_list_add(env, "SHELL=/bin/sh");
	for (int i = 0; i < crontab.env.count; i++)
		option_list_add(env, crontab.env.items[i]);
	option_list_add(env, NULL);
}

/* Validates a line and keeps it until all are read. Returns 0, or the exit code of an error that ends the import. */
static int
keep_line(struct zkq *handle, int number, const struct crontab_entry *entry)
{
	if ((line_count & (line_count - 1)) == 0)
		lines = memory_resize(lines, line_count ? (size_t)line_count * 2 : 1, sizeof *lines);
	struct cron_line *line = &lines[line_count];

	*line = (struct cron_line){ .number = number,
		.entry = *entry,
		.shell = crontab.shell ? crontab.shell : "/bin/sh",
		.home = crontab.home,
		.zone = crontab.zone ? crontab.zone : schedule.zone };
	collect_variables(&line->env);
	const int error = encode_schedule(handle, line, entry->name);
	if (error == ZKQ_OK) {
		line_count++;
		return 0;
	}
	if (error != ZKQ_EINVAL && error != ZKQ_ESIZE)
		return cron_fail(handle, error, queue, entry->name);
	/* 31 February is the usual way to disable a line. */
	if (line->record && strstr(line->record, "there is no such day"))
		report_line(number, false, "'%s' never matches a date, so the line needs no schedule", entry->times);
	else
		report_line(number, true, "%s", line->record ? line->record : zkq_strerror(error));
	zkq_free(line->record);
	option_list_free(&line->env);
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

/* Returns 0, or the exit code of an error that ends the import. */
static int
read_crontab(struct zkq *handle, FILE *in, const char *name)
{
	static char text[CRONTAB_LINE];
	struct line_input line = { .in = in, .name = name, .text = text, .size = sizeof text };
	struct crontab_entry entry;
	char user[USER_SIZE];
	int code = 0;

	while (code == 0 && line_reader_next(&line, &code) > 0) {
		const enum crontab_kind kind = crontab_parse_line(&crontab, text, &entry);

		for (int i = 0; i < crontab.notes.count; i++)
			report_line(line.number, kind == CRONTAB_INVALID, "%s", crontab.notes.items[i]);
		if (kind != CRONTAB_ENTRY)
			continue;
		if (split_possible_user(&entry, user) && getpwnam(user)) {
			has_user_fields = true;
			report_line(line.number, true,
			    "'%s' is a user; use --system for a crontab with users, or give the command's full path",
			    user);
		} else {
			code = keep_line(handle, line.number, &entry);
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

/* "backup", "backup-2", ... */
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
	for (int i = 0; i < crons.count; i++)
		if (!crons.items[i].removed && strcmp(crons.items[i].name, name) == 0)
			return true;
	return false;
}

/* Finds the closest schedule that belongs to no other line. Returns NULL if none runs the same command. */
static const struct zkq_schedule_info *
find_closest(const struct cron_line *line, enum schedule_match *best)
{
	const struct zkq_schedule_info *closest = NULL;
	char differences[COMPARE_TEXT];

	*best = MATCH_NONE;
	for (const struct zkq_schedule_info *info = crons.items; info < crons.items + crons.count; info++) {
		if (info->removed || (line->entry.named && !is_name_variant(info->name, line->entry.name)))
			continue;
		const enum schedule_match match = compare_records(info->json, line->record, differences);
		if (match < *best && !is_claimed(info->name)) {
			*best = match;
			closest = info;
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
	const struct zkq_schedule_info *similar = find_closest(line, &match);

	snprintf(name, sizeof name, "%s", wanted);
	for (int n = 2; schedule_exists(name) || is_claimed(name); n++)
		snprintf(name, sizeof name, "%s-%d", wanted, n);
	if (similar) {
		compare_records(similar->json, line->record, differences);
		report_line(line->number, false,
		    "schedule %s runs the same command but differs in %s; it is kept, and this line becomes %s; "
		    "if the line supersedes it, run 'zkq cron remove %s'",
		    similar->name, differences, name, similar->name);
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
	const enum schedule_match weakest = replace ? MATCH_OTHER_WORKERS : keep_both ? MATCH_HAS_MORE : MATCH_CONFLICT;

	for (enum schedule_match level = MATCH_IDENTICAL; level <= weakest; level++)
		for (struct cron_line *line = lines; line < lines + line_count; line++) {
			/* line->match is a lower bound: other lines only take schedules away. */
			if (line->existing || line->match > level)
				continue;
			const struct zkq_schedule_info *closest = find_closest(line, &line->match);
			if (line->match != level)
				continue;
			line->existing = closest;
			snprintf(line->name, sizeof line->name, "%s", closest->name);
		}
	for (struct cron_line *line = lines; line < lines + line_count; line++)
		if (!line->existing)
			choose_new_name(line);
}

/* ---- writing ---- */

static void
print_result(const struct cron_line *line)
{
	const char *change = !line->written ? "unchanged" : line->existing ? "changed" : "new";
	const char *record = line->written || !line->existing ? line->record : line->existing->json;
	char number[16], zone[CRON_ZONE];

	snprintf(number, sizeof number, "%d", line->number);
	cron_zone(record, zone);
	if (!settings.json) {
		table_row(listing.table,
		    (const char *[COLUMNS]){
			number, line->name, change, line->entry.times, zone, line->entry.command });
		return;
	}
	jsonout_object(&listing.json, NULL);
	jsonout_number(&listing.json, "line", line->number);
	jsonout_string(&listing.json, "name", line->name);
	jsonout_string(&listing.json, "change", change);
	jsonout_text(&listing.json, "schedule", record, strlen(record));
	jsonout_end(&listing.json);
}

/* Returns 0, or the exit code of an error that ends the import. */
static int
store_schedule(struct zkq *handle, struct cron_line *line)
{
	char differences[COMPARE_TEXT];

	if (line->existing)
		compare_records(line->existing->json, line->record, differences);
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
		print_result(line);
		return 0;
	}
	int error = encode_schedule(handle, line, line->name);
	if (error == ZKQ_OK)
		error = zkq_schedule_set_sync(handle, queue, line->name, line->record, dry, cli_reply_timeout());
	if (error == ZKQ_EFULL)
		return cli_fail(EXIT_DATA, "TooMany", NULL, true, "line %d: " CRON_FULL, line->number, queue);
	if (error == ZKQ_EINVAL || error == ZKQ_ESIZE) {
		report_line(line->number, true, "%s", zkq_strerror(error));
		return 0;
	}
	if (error != ZKQ_OK && error != ZKQ_EEXIST)
		return cron_fail(handle, error, queue, line->name);
	line->written = error == ZKQ_OK;
	if (line->written && line->existing)
		report_line(line->number, false, "%s schedule %s: %s", dry ? "would change" : "changed", line->name,
		    differences);
	print_result(line);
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
	if (!get_string(common_task, "where"))
		cli_message("these jobs may run on any worker of the queue %s, not only on the crontab's machine; "
			    "to choose one, import with --where=worker==NAME",
		    queue);
	cli_message("they run as the queue's user, by default with the worker's PATH, and send no mail; "
		    "remove them from the crontab, or they run twice");
	if (!schedule.overlap)
		cli_message("unlike cron, a run is skipped while the previous one is unfinished (see --overlap)");
	if (!schedule.catch_up)
		cli_message("unlike cron, the last run missed in an outage starts late (see --catch-up)");
}

static int
import_crontab(struct zkq *handle, FILE *in, const char *name)
{
	int code = read_crontab(handle, in, name);

	if (code)
		return code;
	report_users();
	match_lines();
	for (int i = 0; code == 0 && i < line_count; i++)
		code = store_schedule(handle, &lines[i]);
	report_general_differences();
	return code;
}

/* Sets common_task. Returns 0, or the exit code after printing an error. */
static int
read_options(void)
{
	static const char *const per_line[] = { "shell", "stdin", "idempotency-key" };
	static char placeholder[] = "true", *command[] = { placeholder, NULL };

	if (replace && keep_both)
		return cli_usage("--replace and --keep-both exclude each other");
	for (size_t i = 0; i < sizeof per_line / sizeof *per_line; i++)
		if (options_given(per_line[i]))
			return cli_usage("option '--%s' describes a single task and cannot apply to a crontab",
			    per_line[i]);
	cron_queue = queue = task_options_queue();
	common_task = json_object();
	return task_options_make(command, common_task);
}

static int
cmd_cron_import(int argc, char **argv)
{
	const bool own = argc == 0 || strcmp(argv[0], "-") == 0;
	struct zkq *handle = NULL;

	if (argc > 1)
		return cli_usage("one table at a time");
	if (argc == 0 && isatty(STDIN_FILENO))
		return cli_usage("name a file, or: crontab -l | zkq cron import");
	int code = read_options();
	if (code == 0)
		code = listing_begin(&listing, "zkq.cron.import/1", columns, COLUMNS);
	if (code)
		return code;
	FILE *in = own ? stdin : fopen(argv[0], "re");
	if (!in)
		code = cli_fail_file(EXIT_NO_INPUT, "open", argv[0]);
	if (code == 0)
		code = cli_open(&handle, true);
	if (code == 0)
		code = task_options_check(common_task);
	int error = code ? ZKQ_OK : cron_read(handle, NULL);
	if (error != ZKQ_OK)
		code = cron_fail(handle, error, queue, NULL);
	if (code == 0)
		code = import_crontab(handle, in, own ? "standard input" : argv[0]);
	if (in && !own)
		fclose(in);
	listing_rows(&listing, true);
	listing_end(&listing, code == 0);
	if (code == 0 && !settings.quiet && !cron_has_leader(handle))
		cli_message("no dispatcher leads: tasks are made when one does");
	zkq_close(handle);
	return code ? code : rejected_lines ? EXIT_NO : EXIT_OK;
}

const struct command command_cron_import = {
	.name = "cron import",
	.about = "create schedules from a crontab",
	.usage = "zkq cron import [OPTIONS] [FILE]",
	.notes =
	    "Example:\n"
	    "  crontab -l | zkq cron import --where=worker==node01 --dry-run\n"
	    "\n"
	    "Without FILE, or with '-', it reads standard input. The task options apply to every line;\n"
	    "--shell, --stdin and --idempotency-key cannot be used. Only --replace overwrites settings of a schedule.",
	.options = options,
	.task_options = task_options,
	.hints = task_hints + TASK_START_HINTS,
	.more_hints = cron_hints,
	.lists = true,
	.run = cmd_cron_import,
};
