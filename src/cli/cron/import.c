/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron import: converts a crontab to YAML.
 *
 * It changes nothing in the cluster. A line that cannot be converted is reported and left out; the others are still
 * printed, and the exit code is then 1.
 */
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
#include "cli/cron/cron.h"
#include "cli/cron/crontab.h"
#include "cli/cron/shell_line.h"
#include "cli/define/mistakes.h"
#include "cli/define/script.h"
#include "cli/define/task_options.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"
#include "definition/text/describe.h"
#include "definition/text/yaml_text.h"

#define CRONTAB_LINE (64 * 1024)
#define CRONTAB_LINES_MAX 10000 /* ten times the schedules of a queue */
#define CRONTAB_MIB_MAX 16
#define USER_SIZE 64

static const char *queue, *zone, *overlap, *catch_up;
static json_t *common_task; /* from the task options */
static struct crontab crontab;

static const struct option_row options[] = {
	{ .name = "system",
	    .kind = OPTION_FLAG,
	    .into = &crontab.system,
	    .help = "the crontab has a user column, like /etc/crontab" },
	{ .name = "tz",
	    .argument = "ZONE",
	    .kind = OPTION_TEXT,
	    .into = &zone,
	    .last_wins = true,
	    .help = "time zone of lines without CRON_TZ (default: local)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .words = OVERLAP_CHOICES,
	    .kind = OPTION_TEXT,
	    .into = &overlap,
	    .last_wins = true,
	    .help = "see 'zkq cron set' (default: report; cron(8) behaves like allow)" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .words = CATCH_UP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &catch_up,
	    .last_wins = true,
	    .help = "see 'zkq cron set' (default: last; cron(8) behaves like none)" },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "dry-run replace prune", "this command only prints YAML; pass that to 'zkq cron apply'" },
	{ 0 },
};

static int rejected_lines;
static bool has_user_fields; /* a line was rejected because its command begins with a user */

/* A line that can be imported. */
struct cron_line {
	int number;
	struct crontab_entry entry;
	json_t *mapping; /* see describe.h */
};

static struct cron_line *lines;
static int line_count, line_capacity;

static void __attribute__((format(printf, 3, 4))) report_line(int number, bool rejected, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = print_compose(format, list);
	va_end(list);

	if (rejected)
		rejected_lines++;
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
	const char *plain[] = { shell, "-c", entry->command, NULL };
	const char *waiting[] = { "/bin/sh", "-c", WAIT_FOR_DESCENDANTS, shell, "-c", entry->command, NULL };
	json_t *task = json_deep_copy(common_task);
	json_t *env = json_object();

	task_set_command(task, entry->background ? waiting : plain);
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
		const char *pair = crontab.env.items[i];
		const char *equals = strchr(pair, '=');
		json_t *value = json_string(equals + 1);

		/*
		 * A value that is not UTF-8 becomes null. The library rejects that, so the line fails instead of losing
		 * the variable.
		 */
		json_object_setn_new_nocheck(env, pair, (size_t)(equals - pair), value ? value : json_null());
	}

	if (json_object_get(task, "env"))
		json_object_update(env, json_object_get(task, "env"));
	put_value(task, "env", env);
	return task;
}

static void
append_line(struct cron_line line)
{
	if (line_count == line_capacity) {
		line_capacity = line_capacity ? 2 * line_capacity : 1;
		lines = xreallocarray(lines, (size_t)line_capacity, sizeof *lines);
	}

	lines[line_count++] = line;
}

/* Validates a line and keeps it until all are read. Returns 0, or the exit code of an error that ends the import. */
static int
keep_line(int number, const struct crontab_entry *entry)
{
	struct cron_line line = { .number = number, .entry = *entry };
	json_auto_t *request = cli_request("name", entry->name);
	json_t *reply;

	put_string(request, "times", entry->times);
	put_string(request, "zone", crontab.zone ? crontab.zone : zone);
	put_string(request, "overlap", overlap);
	put_string(request, "catch_up", catch_up);
	const json_t *task = put_value(request, "task", make_task(entry));
	const int code = script_check_command(task, get_string(task, "cwd"), NULL);
	if (code)
		return code;

	const int error = cli_try("schedule.check", json_incref(request), NULL, NULL, &reply);
	if (error == ZKQ_OK) {
		line.mapping = describe_schedule(entry->name, json_object_get(reply, "schedule"));
		append_line(line);
		return 0;
	}

	const char *message = get_string(json_object_get(reply, "error"), "message");
	if (error != ZKQ_EINVAL && error != ZKQ_ESIZE && error != ZKQ_EREQUEST)
		return cli_report(reply);

	/* Scheduling a line for 31 February is the usual way to disable it. */
	if (has_string(json_object_get(reply, "error"), "code", "NoSuchDate"))
		report_line(number, false, "'%s' never matches a date, so the line needs no schedule", entry->times);
	else
		report_line(number, true, "%s", print_advice(message));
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
	const bool is_whole_word = rest > command + len;
	const bool precedes_command = *rest && *rest != '-';
	char path[PATH_MAX];

	if (entry->user || len >= USER_SIZE || !is_whole_word || !precedes_command)
		return NULL;

	snprintf(user, USER_SIZE, "%.*s", (int)len, command);
	if (shell_line_is_builtin(user) || cli_in_path(user, path))
		return NULL;
	return rest;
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
	struct line_input line = { .in = in,
		.name = name,
		.text = text,
		.size = sizeof text,
		.lines_max = CRONTAB_LINES_MAX,
		.mib_max = CRONTAB_MIB_MAX };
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

/* ---- writing ---- */

/* Adds the schedule of a line, with a number after its name if that is taken. */
static void
add_schedule(json_t *schedules, const struct cron_line *line)
{
	char name[CRONTAB_NAME];

	strcpy(name, line->entry.name);
	for (int n = 2; json_object_get(schedules, name); n++)
		snprintf(name, sizeof name, "%.52s-%d", line->entry.name, n);
	json_object_set(schedules, name, line->mapping);
}

/* Names from comments are assigned first, so that adding another line never takes one away. */
static void
print_schedules(void)
{
	json_auto_t *root = cli_request("queue", queue);
	json_t *schedules = ensure_object(root, "schedules");

	for (int i = 0; i < line_count; i++)
		if (lines[i].entry.named)
			add_schedule(schedules, &lines[i]);

	for (int i = 0; i < line_count; i++)
		if (!lines[i].entry.named)
			add_schedule(schedules, &lines[i]);

	char *text = format_yaml(root);
	cron_print_yaml(text);
	free(text);
}

/* Reports how the schedules differ from cron jobs. */
static void
report_general_differences(void)
{
	if (line_count == 0 || settings.quiet)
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
		cli_message("unlike cron, a run is missed while the previous one is unfinished (see --overlap)");
	if (!catch_up)
		cli_message("unlike cron, the last run missed in an outage starts late (see --catch-up)");
	if (!json_object_get(common_task, "mode"))
		cli_message("unlike cron, a run starts again if its worker is lost (see --at-most-once)");
	cli_message("nothing is scheduled until you pass this output to 'zkq cron apply'");
}

static int
import_crontab(FILE *in, const char *name)
{
	const int code = read_crontab(in, name);

	if (code)
		return code;
	if (line_count == 0 && !rejected_lines && !settings.quiet)
		cli_message("%s contains no job to import", name);
	report_users();
	print_schedules();
	report_general_differences();
	return rejected_lines ? EXIT_NO : EXIT_OK;
}

/* Sets common_task. Returns 0, or the exit code after printing an error. */
static int
read_options(void)
{
	static const char *const per_line[] = { "shell", "script", "send", "share", "stdin", "idempotency-key" };
	static char placeholder[] = "true";
	static char *command[] = { placeholder, NULL };

	for (size_t i = 0; i < sizeof per_line / sizeof *per_line; i++)
		if (options_given(per_line[i]))
			return cli_usage("option '--%s' describes a single task and cannot apply to a crontab",
			    per_line[i]);

	struct definition definition = { .dry_run = true };
	json_t *reply;
	int code = 0;

	definition_build(&definition, command);
	queue = task_options_queue();
	common_task = json_incref(definition.merged);

	json_t *request = json_pack("{s[O] sb}", "tasks", common_task, "dry_run", true);
	if (cli_try("task.submit", request, NULL, NULL, &reply) != ZKQ_OK)
		code = definition_report(&definition, reply);

	definition_free(&definition);
	return code;
}

static int
cmd_cron_import(int argc, char **argv)
{
	if (argc > 1)
		return cli_usage("only one crontab can be imported at a time");
	if (argc == 0 && isatty(STDIN_FILENO))
		return cli_usage("give a file name, or use: crontab -l | zkq cron import");

	int code = read_options();
	if (code)
		return code;
	mistakes_check_timeout(NULL);
	if (argc == 0 || strcmp(argv[0], "-") == 0)
		return import_crontab(stdin, "standard input");

	FILE *in = fopen(argv[0], "re");
	if (!in)
		return cli_fail_file(EXIT_NO_INPUT, "open", argv[0]);
	code = import_crontab(in, argv[0]);
	fclose(in);
	return code;
}

const struct command command_cron_import = {
	.name = "cron import",
	.about = "convert a crontab to YAML",
	.usage = "zkq cron import [OPTIONS] [FILE]",
	.everyday = "Options: system tz\n"
		    "Task: queue where notify",
	.examples = "crontab -l | zkq cron import --where=worker==node01 >schedules.yaml",
	.notes =
	    "Prints YAML for 'zkq cron apply', and changes nothing. Without FILE, or with '-', the crontab is read "
	    "from standard input. The task options apply to every line, except for those that send files.",
	.options = options,
	.task_options = task_options,
	.hints = hints,
	.more_hints = task_hints + TASK_START_HINTS, /* skips the hints about the start time of a single task */
	.run = cmd_cron_import,
};
