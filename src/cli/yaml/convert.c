/* SPDX-License-Identifier: Apache-2.0 */
/*
 * convert.c: turns each definition into a command line, and passes it to the code of "zkq submit" in the directory of
 * its file. A field therefore means the same as its option, except for SHELL_BLOCK_PREFIX.
 */
#include "config.h"

#include "cli/yaml/convert.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/submit/files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/describe.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* Each stage and schedule gets a copy of the inherited fields, so a small file could otherwise fill the memory. */
#define COPIED_BYTES_MAX (512 << 20)
#define ITEM_LEVELS 2 /* the list of items, and the columns of each */

static json_t *last_definition, *last_stages; /* for convert_report() */
static json_t *given_files;                   /* the FILE_MEMBERS from the command line, or NULL */

struct conversion {
	json_t *definition;
	const struct option_row *starts;
	int (*add_starts)(json_t *request);
	struct task_source source;
	struct script **shared_scripts; /* the list for all stages of the pipeline; NULL = there are no stages */
	json_t *request;
	struct option_list words, operands;
};

/* ---- the command line of a definition ---- */

static bool
is_local(const struct conversion *conversion, const json_t *entry)
{
	return has_string(entry, "directory", definition_text(conversion->definition, "", "directory"));
}

static void
add_option(struct conversion *conversion, const struct option_row *row, const json_t *entry)
{
	const char *value = get_string(entry, "value");
	const bool is_on_worker =
	    has_word("stdout stderr", row->name) && json_object_get(conversion->definition, "chdir");
	char *word;

	if (!row->argument)
		word = xasprintf("--%s", row->name);
	else if (strcmp(row->name, "shell") == 0 && describe_is_shell_block(value))
		word = xasprintf("--shell=" SHELL_BLOCK_PREFIX "%s", value);
	else if (has_word("FILE DIR", row->argument) && value[0] != '/' && !is_on_worker &&
	    !is_local(conversion, entry))
		word = xasprintf("--%s=%s/%s", row->name, get_string(entry, "directory"), value);
	else
		word = xasprintf("--%s=%s", row->name, value);
	option_list_add(&conversion->words, word);
}

/* Whether the task may find a program that is not a local file. */
static bool
has_other_files(const json_t *definition)
{
	json_auto_t *fields = copy_members(json_object(), definition, "chdir receive receive-each");

	return json_object_size(fields) || json_object_size(given_files);
}

/* Unlike on the command line, an absolute path is never sent, because a file must mean the same on every machine. */
static int
add_program(struct conversion *conversion, const json_t *entry)
{
	const char *program = get_string(entry, "value");
	char found[PATH_MAX], *path = xasprintf("%s/%s", get_string(entry, "directory"), program);
	const bool is_relative = program[0] != '/' && strchr(program, '/');
	struct stat file;
	const bool exists = program[0] != '/' && stat(path, &file) == 0 && S_ISREG(file.st_mode);

	free(path);
	if (exists && (is_relative || !cli_in_path(program, found)))
		add_option(conversion, options_find(&(struct options){ .tables = { task_options } }, "script"), entry);
	else if (is_relative && !strchr(program, '{') && !has_other_files(conversion->definition))
		return document_fail(get_string(entry, "location"), "command",
		    "there is no script %s in %s; for a program on the worker, use its absolute path or 'argv'",
		    program, get_string(entry, "directory"));
	else
		option_list_add(&conversion->operands, program);
	return 0;
}

static int
make_command_line(struct conversion *conversion, const struct options *options, json_t *locations)
{
	static const char *const operand_fields[] = { "command", "argv", "args" };
	const char *field;
	json_t *entries;
	int code = 0;

	json_object_foreach (conversion->definition, field, entries) {
		const struct option_row *row = has_word("queue file send", field) ? NULL : options_find(options, field);

		json_object_set(locations, field, definition_get(conversion->definition, field, "location"));
		EACH_ITEM (entry, row ? entries : NULL)
			add_option(conversion, row, entry);
	}
	for (size_t i = 0; i < sizeof operand_fields / sizeof *operand_fields; i++)
		EACH_ITEM (entry, json_object_get(conversion->definition, operand_fields[i])) {
			if (i == 0 && entry_index == 0)
				code = add_program(conversion, entry);
			else
				option_list_add(&conversion->operands, get_string(entry, "value"));
		}
	option_list_add(&conversion->operands, NULL);
	return code;
}

static int
enter_directory(const char *path)
{
	return chdir(path) == 0 ? 0 : cli_fail_file(EXIT_NO_INPUT, "enter", path);
}

/* Calls make while the options have the values of the definition, and its directory is the current one. */
static int
run_with_options(struct conversion *conversion, int make(struct conversion *conversion))
{
	static size_t copied_bytes;
	const struct options options = { .tables = { conversion->starts, task_options, job_options } };
	json_auto_t *locations = json_object();

	copied_bytes += estimate_memory(conversion->definition);
	if (copied_bytes > COPIED_BYTES_MAX)
		return definition_fail(conversion->definition, NULL,
		    "too large with the inherited fields; split the file");
	const int previous_fd = open(".", O_PATH | O_CLOEXEC);
	int code = make_command_line(conversion, &options, locations);
	if (code == 0)
		code = enter_directory(definition_text(conversion->definition, "", "directory"));
	if (code == 0) {
		/* A schedule may store the directory, so its path must not depend on where the user is. */
		char *logical = xstrdup(getenv("PWD"));

		unsetenv("PWD");
		task_options_set_source(&conversion->source);
		code = cli_enter_definition(&options, &conversion->words, locations);
		if (code == 0 && conversion->add_starts)
			code = conversion->add_starts(conversion->request);
		if (code == 0)
			code = make(conversion);
		cli_leave_definition();
		task_options_set_source(NULL);
		if (logical)
			setenv("PWD", logical, true);
		free(logical);
	}
	if (fchdir(previous_fd) != 0 && code == 0)
		code = cli_fail_file(EXIT_NO_INPUT, "return to", "the current directory");
	close(previous_fd);
	for (int i = 0; i < conversion->words.count; i++)
		free((char *)conversion->words.items[i]);
	option_list_free(&conversion->words);
	option_list_free(&conversion->operands);
	return code;
}

/* ---- tasks ---- */

/* Packs the scripts and the field "send". The option --send has the paths from the directives of the script. */
static int
send_files(const struct conversion *conversion, json_t *task, const struct script *scripts)
{
	struct option_list *paths = options_find(cli_options(), "send")->into;
	int code = 0;

	EACH_ITEM (entry, json_object_get(conversion->definition, "send")) {
		const char *path = get_string(entry, "value");

		if (is_local(conversion, entry))
			option_list_add(paths, path);
		else if (code == 0 && (code = enter_directory(get_string(entry, "directory"))) == 0)
			code = files_send(task, NULL, &(struct option_list){ &path, 1 });
	}
	if (code == 0)
		code = enter_directory(definition_text(conversion->definition, "", "directory"));
	return code ? code : files_send(task, scripts, paths);
}

/* Moves the script of a stage to the files that its job stores once, unless the stage needs files of its own. */
static bool
share_files(const struct conversion *conversion, struct script *script)
{
	const json_t *mapping = definition_get(conversion->definition, "", "value");
	struct script **shared = conversion->shared_scripts;

	if (!shared || json_object_get(mapping, "send") || json_object_get(mapping, "local-dir") ||
	    options_given("send") || options_given("stdin"))
		return false;
	while (script && *shared && strcmp((*shared)->name, script->name) != 0)
		shared = &(*shared)->next;
	if (script && *shared && script->source && (*shared)->source)
		return strcmp((*shared)->source, script->source) == 0;
	if (script && *shared)
		return (*shared)->len == script->len && memcmp((*shared)->data, script->data, script->len) == 0;
	if (script) {
		*shared = memcpy(xmalloc(sizeof *script), script, sizeof *script);
		*script = (struct script){ 0 };
	}
	return true;
}

static int
add_json(const json_t *definition, json_t *object)
{
	const char *text = definition_text(definition, "json", "value");

	if (text && json_object_update_new(object, parse_json(text, JSON_REJECT_DUPLICATES, NULL)) != 0)
		return cli_option_error("json", "must be a JSON object, in quotes");
	return 0;
}

/* An edit of the directives that a definition ignores would have no effect. */
static int
check_ignored_directives(const json_t *definition, const struct script *script)
{
	json_auto_t *listed = json_array(), *present = script_list_directives(script->path);

	EACH_ITEM (entry, json_object_get(definition, "ignore-directives"))
		json_array_append(listed, json_object_get(entry, "value"));
	if (json_equal(listed, present))
		return 0;
	return document_fail(definition_text(definition, "ignore-directives", "location"), "ignore-directives",
	    "the #ZKQ lines of %s differ from this list, and would have no effect; to use them, remove this field and "
	    "the fields that they set; otherwise undo the edit and change the fields",
	    script->path);
}

/* Sets "task" in the request, or "job" if there is an option such as --array. */
static int
make_task(struct conversion *conversion)
{
	const json_t *definition = conversion->definition, *input = definition_get(definition, "stdin-text", "value");
	char **operands = (char **)conversion->operands.items;

	conversion->source.ignore_directives = json_object_get(definition, "ignore-directives");
	conversion->source.needs_no_command = json_object_get(definition, "json");
	int code = task_options_load_script((char *[]){ NULL });
	if (code == 0 && conversion->source.ignore_directives && conversion->source.script)
		code = check_ignored_directives(definition, conversion->source.script);
	if (code)
		return code;
	const bool is_job = job_options_used();
	json_t *result = put_value(conversion->request, is_job ? "job" : "task", json_object());
	json_t *task = is_job ? ensure_object(result, "defaults") : result;
	json_object_update(task, given_files);
	code = (is_job ? job_options_make : task_options_make)(operands, result);
	if (code)
		return code;
	if (input)
		task_set_input(task, json_string_value(input), json_string_length(input));
	if (!json_object_get(definition, "send") && !options_given("send") && !has_other_files(definition)) {
		files_warn_if_unsent(task, operands);
		files_warn_of_shell(task, definition_text(definition, "shell", "value"));
	}
	if (share_files(conversion, conversion->source.script))
		delete_members(task, FILE_MEMBERS);
	else
		code = send_files(conversion, task, conversion->source.script);
	return code ? code : add_json(definition, task);
}

/* ---- pipelines ---- */

static bool
has_only_text(json_t *value, int levels)
{
	const char *text = json_string_value(json_object_size(value) == 1 ? json_object_get(value, "base64") : value);

	EACH_ITEM (element, value)
		if (levels == 0 || !has_only_text(element, levels - 1))
			return false;
	return json_is_array(value) || (text && utf8_ok(text, strlen(text)));
}

/* Like make_task(), but always sets "task", to an element of the "tasks" of a job. */
static int
make_stage(struct conversion *conversion)
{
	const json_t *definition = conversion->definition;
	json_t *items = definition_get(definition, "items", "value");
	const int code = make_task(conversion);
	json_t *job = json_object_get(conversion->request, "job"), *task = ensure_object(conversion->request, "task");

	if (code)
		return code;
	if (options_given("commands") || options_given("all-workers"))
		return cli_option_error(options_given("commands") ? "commands" : "all-workers",
		    "not possible for a stage");
	if (json_object_get(job, "max_running") || json_object_get(job, "max_fails"))
		return cli_option_error(json_object_get(job, "max_fails") ? "max-fails" : "max-running",
		    "applies to the whole job; move it next to 'stages', or give the stage a 'limit'");
	if (job && !get_element(job, "tasks", 0))
		return cli_option_error("each", "the file has no items");
	json_object_update(task, json_object_get(job, "defaults"));
	json_object_update(task, get_element(job, "tasks", 0));
	copy_members(task, job, JOB_LEVEL_MEMBERS);
	if (items && !has_only_text(items, ITEM_LEVELS))
		return cli_option_error("items", "must be a list of texts, or of lists with their columns");
	json_object_set(task, "items", items);
	if (json_object_get(definition, "final"))
		put_bool(task, "final", true);
	return 0;
}

static int
make_job(struct conversion *conversion)
{
	json_t *job = ensure_object(conversion->request, "job");
	int code = job_options_from_command((char *[]){ NULL }, job);
	json_t *defaults = put_value(job, "defaults", json_object());

	json_object_update(defaults, given_files);
	if (code == 0)
		code = send_files(conversion, defaults, *conversion->shared_scripts);
	return code ? code : add_json(conversion->definition, job);
}

/* Moves the fields that apply to the job as a whole out of defaults, and returns them as a new definition. */
static json_t *
split_job_fields(json_t *defaults, const struct option_row *starts)
{
	json_t *job = copy_members(json_object(), defaults, "send"), *entries;
	const struct options own = { .tables = { starts == task_starts ? NULL : starts } };
	const char *field;
	void *next;

	json_object_foreach_safe(defaults, next, field, entries)
	{
		const char *member = task_options_field_of(field);

		if (!field[0] || has_word("name max-running max-fails json stages", field) ||
		    (member && has_word(JOB_LEVEL_MEMBERS, member)) || options_find(&own, field)) {
			json_object_set(job, field, entries);
			json_object_del(defaults, field);
		}
	}
	return job;
}

/* Appends a definition for each stage to last_stages, and its label, or null, to labels. */
static int
read_stages(const json_t *job, json_t *defaults, json_t *labels)
{
	json_t *stages = definition_get(job, "stages", "value"), *mapping;
	const struct definition_kind kind = { task_starts,
		json_is_array(stages) ? "label final items" : "final items" };
	const char *directory = definition_text(job, "stages", "directory"), *label;
	int code = 0;

	json_object_foreach (stages, label, mapping) {
		add_string(labels, label);
		if (code == 0)
			code = definition_read(add_value(last_stages, json_copy(defaults)), mapping,
			    document_locate(stages, label), directory, &kind);
	}
	EACH_ITEM (item, stages) {
		const char *location =
		    json_is_object(item) ? document_locate(item, "") : definition_text(job, "stages", "location");

		json_array_append(labels, get_string(item, "label") ? json_object_get(item, "label") : json_null());
		if (code == 0)
			code = definition_read(add_value(last_stages, json_copy(defaults)), item, location, directory,
			    &kind);
	}
	return json_array_size(labels) ? code : definition_fail(job, "stages", "expected labels with their fields");
}

int
convert_definition(json_t *definition, const struct option_row *starts, int add_starts(json_t *request),
    json_t *request)
{
	struct conversion whole = {
		.definition = definition, .starts = starts, .add_starts = add_starts, .request = request
	};
	struct script *scripts = NULL;

	json_decref(last_definition);
	json_decref(last_stages);
	last_definition = json_incref(definition);
	last_stages = json_array();
	if (!json_object_get(definition, "stages"))
		return run_with_options(&whole, make_task);
	json_auto_t *defaults = json_copy(definition), *job = split_job_fields(defaults, starts),
		    *labels = json_array();
	json_t *tasks = ensure_array(ensure_object(request, "job"), "tasks");
	int code = read_stages(job, defaults, labels);
	for (size_t i = 0; code == 0 && i < json_array_size(last_stages); i++) {
		json_auto_t *result = json_object();
		struct conversion stage = { .definition = json_array_get(last_stages, i),
			.starts = task_starts,
			.source.labels = labels,
			.shared_scripts = &scripts,
			.request = result };

		code = run_with_options(&stage, make_stage);
		put_string(add_value(tasks, json_incref(ensure_object(result, "task"))), "label",
		    json_string_value(json_array_get(labels, i)));
	}
	whole.definition = job;
	whole.source.needs_no_command = true;
	whole.shared_scripts = &scripts;
	if (code == 0)
		code = run_with_options(&whole, make_job);
	script_free_list(scripts);
	return code;
}

int
convert_read_pipeline(json_t *definition, json_t *root, const char *path, const struct option_row *starts)
{
	const struct definition_kind kind = { starts, "queue stages" };
	char *directory = definition_directory_of(path);
	const int code = definition_read(definition, root, document_locate(root, ""), directory, &kind);

	free(directory);
	return code;
}

/* The options of the command line replace the fields at the top level of the file. */
static int
read_command_line(json_t *definition, const json_t *given)
{
	json_auto_t *mapping = json_object(), *self = json_incref(json_object_get(definition, ""));

	describe_task(given, mapping);
	delete_members(mapping, "files json"); /* these stay in the defaults of the job */
	const int code = definition_read(definition, mapping, "", "/", &(struct definition_kind){ task_starts, "" });
	json_object_set(definition, "", self);
	return code;
}

/* Completes job, which has the options of the command line. */
static int
convert_pipeline(json_t *root, const char *path, json_t *job)
{
	json_auto_t *definition = json_object(), *request = json_object();
	json_t *defaults = json_object_get(job, "defaults");
	int code = convert_read_pipeline(definition, root, path, task_starts);

	if (code == 0)
		code = task_options_default_queue(definition_text(definition, "queue", "value"));
	if (code == 0)
		code = read_command_line(definition, defaults);
	given_files = copy_members(json_object(), defaults, FILE_MEMBERS);
	if (code == 0)
		code = convert_definition(definition, task_starts, NULL, request);
	if (code)
		return code;
	json_t *made = ensure_object(request, "job"), *task = json_object_get(request, "task");
	if (task) {
		copy_members(made, task, "name " JOB_LEVEL_MEMBERS);
		delete_members(task, JOB_LEVEL_MEMBERS);
		put_value(made, "tasks", json_pack("[O]", task));
	}
	delete_members(defaults, FILE_MEMBERS);
	json_object_update(defaults, json_object_get(made, "defaults"));
	copy_members(job, made, options_given("name") ? "tasks" : "name tasks");
	json_object_update_missing(job, made);
	return 0;
}

int
convert_job_options(char **operands, json_t *job)
{
	const struct job_input *input = job_options_input();
	const int code = job_options_make(operands, job);

	if (code || !input->document)
		return code;
	if (options_given("script"))
		return cli_usage("--script cannot be combined with a YAML file; name the script in the file");
	definition_confine(input->path);
	return convert_pipeline(input->document, input->path, job);
}

int
convert_report(json_t *reply)
{
	const json_t *error = json_object_get(reply, "error");
	const json_t *stage = json_array_get(last_stages, (size_t)get_int(error, "index", -1));
	const char *message = get_string(error, "message"), *field = get_string(error, "field");
	const struct option_row *row = field ? task_options_find_field(field) : NULL;

	if (!last_definition)
		return job_options_report(reply);
	if (!has_any(error, "code", "Invalid NoSuchDate TooLarge Usage"))
		return cli_report(reply);
	if (field && has_prefix(message, field))
		message += strlen(field) + strspn(message + strlen(field), ": ");
	if (row)
		field = row->name;
	else if (has_any(error, "field", "times zone"))
		field = has_string(error, "field", "zone") ? "tz" : "at";
	return definition_fail(stage ? stage : last_definition, field, message);
}
