/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_options.c: converts the job options and their input to the JSON of job.submit.
 */
#include "config.h"

#include "cli/submit/job_options.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/foreign.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/submit/files.h"
#include "cli/submit/job_input.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

#define DIGITS "0123456789"
#define MEMBERS_MAX 9999999
#define COUNT_DIGITS_MAX 7 /* the number of digits in MEMBERS_MAX */
#define NAME_BYTES_MAX 128

static const char *array, *each, *commands, *file, *max_fails;
static int max_running, rolling;
static bool all_workers, drained;
static struct job_input input;

static bool
is_count(const char *text, const char *suffix)
{
	const size_t len = strspn(text, DIGITS);

	return len > 0 && len <= COUNT_DIGITS_MAX && strcmp(text + len, suffix) == 0;
}

static const char *
check_array(const char *text)
{
	const char *rest = text + strspn(text, DIGITS ",-:");

	if (rest > text && (!*rest || (*rest == '%' && is_count(rest + 1, ""))))
		return NULL;
	return "must be numbers and ranges, such as 0-999, 1,5-9, 0-100:5 or 0-999%8";
}

static const char *
check_max_fails(const char *text)
{
	return is_count(text, "") || (is_count(text, "%") && atoi(text) <= 100)
	    ? NULL
	    : "must be a number or a percentage, such as 3 or 10%";
}

/* clang-format off */
const struct option_row job_options[] = {
	{ .name = "array", .directive = DIRECTIVE_ALLOWED, .argument = "RANGES", .kind = OPTION_TEXT, .into = &array,
	    .check = check_array,
	    .help = "run once for each index, which replaces {}: 0-999, 1,5-9 or 0-100:5" },
	{ .name = "each", .directive = DIRECTIVE_READS, .argument = "FILE", .kind = OPTION_TEXT, .into = &each,
	    .once = true,
	    .help = "run once for each line, which replaces {} or is appended; '-' is standard input" },
	{ .letter = '0', .name = "null", .directive = DIRECTIVE_ALLOWED, .kind = OPTION_FLAG, .into = &input.null,
	    .help = "the items of --each end with NUL, not with a newline" },
	{ .name = "colsep", .directive = DIRECTIVE_ALLOWED, .argument = "REGEX", .kind = OPTION_TEXT,
	    .into = &input.colsep,
	    .help = "split the items of --each into {1}, {2} ..." },
	{ .name = "commands", .argument = "FILE", .kind = OPTION_TEXT, .into = &commands, .once = true,
	    .help = "run each line of FILE as a shell command" },
	{ .name = "file", .argument = "FILE", .kind = OPTION_TEXT, .into = &file, .once = true,
	    .help = "run a pipeline in YAML, or one task in JSON for each line; other options are defaults" },
	{ .name = "all-workers", .directive = DIRECTIVE_ALLOWED, .kind = OPTION_FLAG, .into = &all_workers,
	    .help = "run once on each worker that matches --where" },
	{ .name = "rolling", .directive = DIRECTIVE_ALLOWED, .argument = "N", .kind = OPTION_NUMBER, .into = &rolling,
	    .min = 1, .max = MEMBERS_MAX,
	    .help = "with --all-workers: N workers at a time, and stop at the first failure" },
	{ .name = "drained", .kind = OPTION_FLAG, .into = &drained,
	    .help = "with --all-workers: drain each worker first, and resume it only if the command succeeds" },
	{ .letter = 'j', .name = "max-running", .directive = DIRECTIVE_ALLOWED, .argument = "N",
	    .kind = OPTION_NUMBER, .into = &max_running,
	    .max = MEMBERS_MAX, .help = "run at most N tasks of the job at once" },
	{ .name = "max-fails", .directive = DIRECTIVE_ALLOWED, .argument = "N|P%", .kind = OPTION_TEXT,
	    .into = &max_fails, .check = check_max_fails,
	    .help = "start no more members when more than this many have failed" },
	{ 0 },
};
/* clang-format on */

const char *
job_options_used(void)
{
	for (const struct option_row *row = job_options; row->name; row++)
		if (options_given(row->name))
			return row->name;
	return NULL;
}

bool
job_options_have_source(void)
{
	for (const struct option_row *row = job_options; row->name; row++)
		if (options_given(row->name) && row->into != &max_running && row->into != &max_fails)
			return true;
	return false;
}

static int
check_combinations(char **operands)
{
	const int sources = !!array + !!each + !!commands + !!file + all_workers;

	if ((rolling || drained) && !all_workers)
		return cli_usage("--%s requires --all-workers", rolling ? "rolling" : "drained");
	if (rolling && options_given("max-running"))
		return cli_usage("--rolling already limits the running members: leave out --max-running");
	if (sources == 0)
		return cli_usage("--%s requires a job: add --array, --each, --commands or --file", job_options_used());
	if (sources > 1)
		return cli_usage(
		    "--array, --each, --commands, --file and --all-workers exclude each other: use one of them%s",
		    task_options_script_has_options() ? " (the #ZKQ lines of the script count, too)" : "");
	if (!each && (input.null || input.colsep))
		return cli_usage("--%s requires --each", input.null ? "null" : "colsep");
	if ((commands || file) && operands[0] && !options_given("script"))
		return cli_usage("--%s reads the commands from the file; unexpected argument '%s'",
		    file ? "file" : "commands", operands[0]);
	if (commands && (options_given("shell") || options_given("script")))
		return cli_usage("--commands cannot be combined with --shell or --script; use --send for a script");
	if (each && !operands[0] && !options_given("shell") && !options_given("script"))
		return cli_usage("a command is missing; to run the lines themselves as commands, use --commands");
	if (job_input_is_stdin(input.path) && task_options_reads_stdin())
		return cli_usage("--%s and the input of the job cannot both come from standard input",
		    task_options_reads_stdin());
	return 0;
}

int
job_options_from_command(char **operands, json_t *job)
{
	json_t *defaults = ensure_object(job, "defaults");
	const int code = task_options_make(operands, defaults);

	copy_members(job, defaults, JOB_LEVEL_MEMBERS);
	delete_members(defaults, JOB_LEVEL_MEMBERS);
	put_string(job, "name", get_string(defaults, "name"));
	if (options_given("max-running"))
		put_int(job, "max_running", max_running);
	if (max_fails)
		put_value(job, "max_fails",
		    strchr(max_fails, '%') ? json_string(max_fails) : json_integer(atoi(max_fails)));
	return code;
}

static void
add_array(json_t *job, json_t *tasks)
{
	const size_t len = strcspn(array, "%");

	add_value(tasks, json_pack("{ss#}", "array", array, (int)len));
	if (array[len] && !options_given("max-running"))
		put_int(job, "max_running", atoi(array + len + 1));
}

/* A command cannot distinguish a file name that starts with a dash from an option. */
static void
warn_about_dashes(const json_t *items, const json_t *argv)
{
	bool guarded = false;
	json_t *item, *value;
	size_t i;

	json_array_foreach (argv, i, value) {
		const char *word = json_string_value(value);

		guarded |=
		    strcmp(word, "--") == 0 || strstr(word, " -- ") || strstr(word, "./{}") || strstr(word, "={}");
	}
	json_array_foreach (guarded || settings.quiet ? NULL : items, i, item) {
		const char *text = json_string_value(item);

		if (!text || text[0] != '-')
			continue;
		cli_message("warning: the command may take the item '%s' for an option; if it is a file name, write "
			    "'-- {}' or './{}'",
		    text);
		return;
	}
}

/* job.submit has the same check, but a schedule does not use that method, and --quiet hides its warnings. */
static void
warn_about_unreplaced(const json_t *defaults)
{
	json_t *warnings = json_array(), *value;
	size_t i;

	foreign_check_template(warnings, defaults);
	json_array_foreach (each && !input.colsep ? json_object_get(defaults, "argv") : NULL, i, value) {
		const char *word = json_string_value(value), *column = strstr(word, "{2}");

		if (column && (column == word || !strchr("$])", column[-1])))
			foreign_warn(warnings, "{2} is not replaced without --colsep");
	}
	cli_print_warnings(warnings);
	json_decref(warnings);
}

static int
add_items(const json_t *defaults, json_t *tasks)
{
	json_auto_t *items = json_array();
	const int code = job_input_read(&input, items);

	if (code == 0 && json_array_size(items)) {
		add_value(tasks, json_pack("{sO}", "items", items));
		files_warn_if_unsent(defaults, (char *[]){ (char *)json_string_value(json_array_get(items, 0)), NULL });
		warn_about_dashes(items, json_object_get(defaults, "argv"));
	}
	return code;
}

static void
add_all_workers(json_t *job, json_t *tasks)
{
	add_value(tasks, json_object());
	put_bool(job, "all_workers", true);
	put_bool(job, "drained", drained);
	if (rolling)
		put_int(job, "max_running", rolling);
	if (rolling && !max_fails)
		put_int(job, "max_fails", 0);
}

static void
name_after_file(json_t *job, const char *path)
{
	const char *base = basename(path);

	if (!get_string(job, "name") && !job_input_is_stdin(path) && !has_prefix(path, "/dev/") &&
	    strlen(base) <= NAME_BYTES_MAX && utf8_printable(base))
		put_string(job, "name", base);
}

static int
add_lines(json_t *job, json_t *tasks)
{
	/* An invalid option must not be reported as an error in the first line. */
	json_t *probe = json_copy(json_object_get(job, "defaults"));
	if (!json_object_get(probe, "argv") && !json_object_get(probe, "argv_base64"))
		task_set_command(probe, (const char *[]){ "true", NULL });
	/* These can be checked only with the queue and the lines. */
	json_object_del(probe, "receive");
	json_object_del(probe, "receive_each");
	int code = task_options_check(probe);
	json_decref(probe);
	if (code == 0 && !file)
		code = job_input_read(&input, tasks);
	if (code || (file && input.document))
		return code;
	if (file)
		local_confine();
	for (size_t i = 0; code == 0 && i < json_array_size(tasks); i++)
		code = task_resolve_line_output(json_array_get(tasks, i), json_object_get(job, "defaults"));
	if (code == 0 && file)
		task_options_add_software(json_object_get(job, "defaults"), tasks);
	if (code == 0)
		code = task_options_send_line_scripts(json_object_get(job, "defaults"), tasks);
	return code;
}

int
job_options_make(char **operands, json_t *job)
{
	if (each) {
		input.kind = INPUT_ITEMS;
		input.path = each;
	} else {
		input.kind = commands ? INPUT_COMMANDS : INPUT_TASKS;
		input.path = commands ? commands : file;
	}
	json_t *tasks = put_value(job, "tasks", json_array());
	int code = check_combinations(operands);

	/* A YAML file may name the queue to which the files of the command line are uploaded. */
	if (code == 0 && file)
		code = job_input_read(&input, tasks);
	if (code == 0 && file && input.document)
		code = task_options_default_queue(get_string(input.document, "queue"));
	if (code == 0)
		code = job_options_from_command(operands, job);
	json_t *defaults = json_object_get(job, "defaults");
	if (code)
		return code;
	if (array || each)
		warn_about_unreplaced(defaults);
	if (array)
		add_array(job, tasks);
	else if (all_workers)
		add_all_workers(job, tasks);
	else
		code = each ? add_items(defaults, tasks) : add_lines(job, tasks);
	if (file || commands)
		name_after_file(job, file ? file : commands);
	return code;
}

const struct job_input *
job_options_input(void)
{
	return &input;
}

int
job_options_report(json_t *reply)
{
	json_t *error = json_object_get(reply, "error");
	const char *message = get_string(error, "message");
	const json_t *line = each ? NULL : json_array_get(input.lines, (size_t)get_int(error, "index", -1));

	if (array && has_string(error, "field", "array"))
		return cli_usage("option '--array'%s", strchrnul(message, ':'));
	if (!line)
		return task_options_report(reply);
	if (has_string(error, "field", "queue"))
		message = "queue: all members of a job are in one queue; name it with --queue";
	put_format(error, "message", "%s, line %lld: %s", input.name, (long long)json_integer_value(line), message);
	return cli_report(reply);
}

void
job_options_warn_left_out(const json_t *reply)
{
	json_t *groups = json_object(), *names;
	const char *reason;

	EACH_ITEM (worker, json_object_get(reply, "left_out")) {
		reason = get_string(worker, "reason");
		const char *before = get_string(groups, reason);

		put_format(groups, reason, "%s%s%s", before ? before : "", before ? " " : "",
		    get_string(worker, "name"));
	}
	json_object_foreach (groups, reason, names)
		cli_message("warning: skipping workers that are %s: %s", reason, json_string_value(names));
	json_decref(groups);
}

void
job_options_set_file(const char *path)
{
	file = path;
}

void
job_options_add_source(json_t *job)
{
	char *path = file && !job_input_is_stdin(file) ? realpath(file, NULL) : NULL;

	if (path && utf8_printable(path))
		put_string(job, "source", path);
	free(path);
}
