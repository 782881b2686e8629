/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.c: collects the layers of a task or job in the order of LAYERS in zkq-task(5).
 */
#include "config.h"

#include "cli/submit/definition.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/returned/permit.h"
#include "cli/submit/assembly.h"
#include "cli/submit/files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/origin.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/mapping.h"
#include "cli/yaml/pipeline.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

#define NAME_BYTES_MAX 128

/* ---- a task, an array, or lines ---- */

/* Adds the local scripts that the lines of a file run to the list of the assembly. */
static int
load_line_scripts(const struct definition *definition, struct assembly *assembly, json_t *tasks)
{
	json_auto_t *defaults = stack_merge(&assembly->stack, 0);
	const bool had_files = assembly->script || stack_find(&assembly->stack, "send share");
	struct script **scripts = assembly->script ? &assembly->script->next : &assembly->script;
	int code = 0;

	if (definition->input.kind == INPUT_TASKS || definition->stored.local)
		local_confine();
	EACH_ITEM (task, tasks)
		if (code == 0 && (code = task_resolve_line_output(task, defaults)) == 0)
			code = script_load_line(task, get_string(defaults, "cwd"), scripts);
	/* Files would change the working directory of the other lines to a scratch directory. */
	EACH_ITEM (task, had_files || !*scripts ? NULL : tasks)
		if (!get_bool(task, "script") && !files_are_sent(task))
			put_value(task, "files_base64", json_null());
	return code;
}

static int
add_files(const struct assembly *assembly, const json_t *member)
{
	int code = 0;
	json_auto_t *files = json_object(), *sent = assembly_list_sent(assembly, &code);

	if (code || (code = files_send(files, assembly->script, sent, member)))
		return code;
	assembly_warn_if_unsent(assembly, files, json_object_get(member, "items"));
	assembly_add_files(assembly->own, files);
	return 0;
}

/* tasks has the lines of --file, if there are any, and receives the other members of a job. */
static int
assemble(struct definition *definition, struct assembly *assembly, size_t weak_count, json_t *tasks)
{
	int code = assembly_load_script(assembly, weak_count);
	const bool has_lines = stack_find(&assembly->stack, "file") || stack_text(&assembly->stack, "commands");

	if (assembly->script)
		definition->script = xstrdup(assembly->script->path);
	if (code == 0)
		code = job_options_check(&assembly->stack, definition->partial || definition->job);
	if (code == 0)
		code = assembly_complete(assembly, !definition->partial && !has_lines);
	if (code == 0)
		code = job_options_add_members(&assembly->stack, definition->stored.items, &definition->input,
		    assembly->own->fields, tasks);
	if (code == 0 && has_lines)
		code = load_line_scripts(definition, assembly, tasks);
	/* A job with an empty list has no items for its paths, and is not submitted. */
	const bool is_empty = stack_text(&assembly->stack, "each") && json_array_size(tasks) == 0;

	if (code == 0 && !is_empty)
		code = add_files(assembly, has_lines ? NULL : json_array_get(tasks, 0));
	return code ? code : assembly_add_json(stack_find(&assembly->stack, "json"), assembly->own->fields);
}

/* Makes the definition unless it has stages. own is a layer of the stack, just below the options. */
static int
make_task(struct definition *definition, struct layer *own, size_t weak_count)
{
	struct assembly assembly = { .stack = definition->stack, .own = own };
	json_auto_t *tasks = definition->job ? json_incref(json_object_get(definition->job, "tasks")) : json_array();
	const int code = assemble(definition, &assembly, weak_count, tasks);
	const bool has_members = stack_find(&assembly.stack, "file " LAYER_MEMBERS);

	definition->stack = assembly.stack; /* with the directives */
	if (definition->job && !has_members)
		add_value(tasks, json_object());
	if (!definition->job && has_members)
		definition->job = json_pack("{sO}", "tasks", tasks);
	assembly_free(&assembly);
	return code;
}

/* Does nothing if a layer gives the input. */
static int
pass_stdin(struct definition *definition, struct layer *own)
{
	EACH_LAYER (layer, &definition->stack)
		if (json_object_get(layer->locations, "stdin") || json_object_get(layer->locations, "stdin-text"))
			return 0;
	json_auto_t *input = json_object(), *merged = stack_merge(&definition->stack, 0);
	const int code = task_options_pass_stdin(input);

	definition->has_piped_stdin = json_object_size(input) > 0;
	assembly_add_files(own, input);
	json_object_update(merged, input);
	return code ? code : script_check_command(merged, get_string(merged, "cwd"), &definition->stack);
}

/*
 * Returns the layers below the options as one new layer. The removals among the options move into it, because they may
 * apply only to what one file has set, and a merged layer does not record that.
 */
static json_t *
merge_below_options(struct definition *definition, json_t *weaker)
{
	json_auto_t *options = definition->options;
	json_t *removals = add_value(weaker, copy_members(json_object(), options, "origin")), *value;
	const char *key;

	definition->options = json_copy(options);
	json_object_foreach (options, key, value)
		if (json_is_null(value)) {
			json_object_set(removals, key, value);
			json_object_del(definition->options, key);
		}
	if (json_object_size(definition->options) == json_object_size(options))
		json_array_remove(weaker, json_array_size(weaker) - 1);
	return zkq_merge(weaker, ZKQ_MERGE_PARTIAL);
}

int
definition_from_stack(struct definition *definition, const struct stack *stack, size_t weak_count)
{
	const size_t last = stack_count(stack) - 1;
	const struct layer *options = stack->layers[last];
	const char *location = layer_location(options, "");
	struct layer *own = layer_new(NULL);
	int code;

	definition->options = json_incref(options->fields);
	definition->stack = *stack;
	stack_insert(&definition->stack, last, own);
	const char *previous = cli_set_location(location ? location : layer_location(stack->layers[0], ""));
	if (stack_find(stack, "stages")) {
		json_decref(definition->job);
		code = pipeline_make(&definition->stack, own, definition->job = json_object(), &definition->stages,
		    &definition->stage_count);
	} else {
		code = make_task(definition, own, weak_count);
	}
	cli_set_location(previous);
	if (code == 0 && definition->pass_stdin)
		code = pass_stdin(definition, own);
	json_auto_t *weaker = stack_list_fields(&definition->stack);
	json_array_remove(weaker, json_array_size(weaker) - 1);
	if (definition->job)
		json_object_set(definition->job, "defaults", weaker);
	else
		definition->task = merge_below_options(definition, weaker);
	definition->merged = stack_merge(&definition->stack, definition->partial ? ZKQ_MERGE_PARTIAL : 0);
	files_warn_of_hooks(definition->merged);
	return code;
}

/* ---- the command line ---- */

/* A retry can build many definitions, but a pipe can be read only once. */
static struct {
	struct layer *given;
	struct layer *contents; /* the fields from its --env-file and --stdin */
} command_line;

/* Returns whether the operands begin with a pipeline file instead of a command. */
static bool
names_pipeline(char **operands)
{
	return operands[0] && job_input_has_yaml_name(operands[0]) && !options_given("script") &&
	    !script_has_interpreter(operands[0]);
}

/*
 * Warns if an argument of the command seems to be meant for zkq. Options that many other programs also have, such as
 * --name, --gpus and --timeout, are not reported.
 */
static void
warn_about_late_option(char **operands)
{
	static const char distinctive[] = "--notify --retries --retry-on --time-limit --where --not-on --queue "
					  "--on-fail --on-done --on-end --on-lost --start-at --start-by --start-within "
					  "--catch-up --kill-grace --warn-signal --mutex --idempotency-key "
					  "--at-most-once --non-exclusive --all-workers";

	for (char **word = operands; *word; word++)
		if (has_word("::: :::: :::+ ::::+", *word))
			cli_message_once(
			    "warning: %s is passed to the command, unlike in GNU parallel; --each reads the "
			    "items from a file or a pipe",
			    *word);
	if (settings.quiet || !operands[0] || cli_has_separator(operands))
		return;
	bool found = false;
	for (char **word = operands + 1; *word && !found; word++) {
		char *name = xasprintf("%.*s", (int)strcspn(*word, "= "), *word);

		found = name[0] == '-' && (*word)[strlen(name)] != ' ' && has_word(distinctive, name);
		if (found)
			cli_message("warning: %s is passed to the command, because zkq's options go before the "
				    "command; if that is intended, write -- before the command to silence this warning",
			    name);
		free(name);
	}
}

/* Returns whether the program reaches the task in a sent directory, as a link to one that is installed. */
static bool
is_sent_link(const struct layer *layer, const char *program)
{
	if (!strchr(program, '/') || !path_is_below(program) || get_string(layer->fields, "cwd") ||
	    !script_is_link_to_installed(program))
		return false;
	char *name = path_in_manifest(program);
	bool is_sent = false;

	EACH_ITEM (path, layer_values(layer, "send")) {
		char *top = confine_resolve(NULL, json_string_value(path));

		if (top && path_is_below(json_string_value(path)) && (!top[0] || path_is_within(name, top)))
			is_sent = !path_is_excluded(layer_values(layer, "exclude"), name);
		free(top);
	}
	free(name);
	return is_sent;
}

static int
add_operands(struct layer *layer, char **operands)
{
	const char *file = layer_text(layer, "file") ? "file" : "commands";
	char *script = NULL;
	int code = 0;

	if (layer_text(layer, "script") && layer_text(layer, "shell"))
		return cli_usage("--script and --shell both give the command: use one of them");
	if (operands[0] && layer_text(layer, "shell"))
		return cli_usage("--shell takes the whole command; unexpected argument '%s'", operands[0]);
	if (operands[0] && layer_text(layer, file) && !layer_text(layer, "script"))
		return cli_usage("--%s reads the commands from the file; unexpected argument '%s'", file, operands[0]);
	if (names_pipeline(operands)) {
		layer_add_local(layer, "file", operands[0], false);
		return operands[1]
		    ? cli_usage("a pipeline takes no arguments, such as '%s'; put options before %s, and "
				"pass a value with -e NAME=VALUE",
			  operands[1], operands[0])
		    : 0;
	}
	warn_about_late_option(operands);
	if (operands[0] && !layer_text(layer, "script")) {
		if (!is_sent_link(layer, operands[0]))
			code = script_find(operands[0], get_string(layer->fields, "cwd"), &script);
		layer_add_local(layer, script ? "script" : "argv", script ? script : operands[0], false);
		operands++;
	}
	for (; *operands; operands++)
		layer_add_local(layer, "args", *operands, true);
	free(script);
	return code;
}

static int
read_command_line(struct layer *layer, char **operands)
{
	const char *reader = NULL; /* of standard input */
	int code = task_options_from_command_line(layer);

	if (code || (code = job_options_set_limits(layer)) || (code = add_operands(layer, operands)))
		return code;
	EACH_LOCAL_OPTION (option) {
		if (option->reads == READS_TREE)
			EACH_ITEM (path, layer_values(layer, option->name))
				local_permit(json_string_value(path));
		if (!(option->reads & READS_PATH) || !job_input_is_stdin(layer_text(layer, option->name)))
			continue;
		if (reader)
			return cli_usage("--%s and --%s cannot both come from standard input", reader, option->name);
		reader = option->name;
	}
	permit_name(json_object_get(layer->fields, "return"));
	return 0;
}

/* Reads --file, which becomes a job with its lines, or else input.document. */
static int
read_file(struct definition *definition, struct layer *options)
{
	const char *path = layer_text(options, "file");
	json_auto_t *tasks = json_array();

	definition->file = json_incref(layer_values(options, "file"));
	definition->input = (struct job_input){ .kind = INPUT_TASKS, .path = path };
	int code = path ? job_options_check(STACK(options), true) : 0;
	if (code || !path || (code = job_input_read(&definition->input, tasks)))
		return code;
	if (definition->input.document && layer_text(options, "script"))
		return cli_usage("--script cannot be combined with a YAML file; name the script in the file");
	if (!definition->input.document || !definition->is_schedule)
		definition->job = json_pack("{sO}", "tasks", tasks);
	return 0;
}

static void
name_after_file(const struct definition *definition, const char *path)
{
	const char *base = basename(path);

	if (!get_string(definition->merged, "name") && !job_input_is_stdin(path) && !has_prefix(path, "/dev/") &&
	    strlen(base) <= NAME_BYTES_MAX && utf8_printable(base))
		put_string(definition->job, "name", base);
}

/* is_named: the command line names the file, whose directory may then be read. */
static int
make_from_document(struct definition *definition, struct layer *options, bool is_named)
{
	struct layer *top = NULL;

	if (is_named)
		mapping_permit_directory(definition->input.path);
	local_confine();
	json_object_del(options->local, "file");
	const int code = mapping_read_pipeline(definition->input.document, definition->input.path, task_starts, &top);
	return code ? code : definition_from_stack(definition, STACK(top, options), 0);
}

static int
read_given_contents(void)
{
	if (command_line.contents)
		return 0;
	command_line.contents = layer_new(NULL);
	json_object_update_new(command_line.contents->local, json_deep_copy(command_line.given->local));
	return task_options_read_files(command_line.contents);
}

/* Sets the fields of an empty layer from the --env-file and --stdin of the options, whether given or stored. */
static int
read_contents(const struct layer *options, struct layer *contents)
{
	int code = read_given_contents();

	EACH_LOCAL_OPTION (option) {
		const char *path = layer_text(options, option->name);

		if (option->reads == READS_FIELD && path && !options_given(option->name) && !job_input_is_stdin(path))
			layer_add_local(contents, option->name, path, false);
	}
	/* A name without a value would read the environment. */
	EACH_ITEM (line, layer_values(options, PIPED_VARIABLES))
		if (code == 0 && strchr(json_string_value(line), '='))
			code = task_options_set(contents, task_options_find_field("env"), json_string_value(line));
	if (code == 0)
		code = task_options_read_files(contents);
	json_object_update(contents->fields, command_line.contents->fields);
	return code;
}

/* An --env-file replaces the variables of an earlier --env, and yields to those of the same or a later command. */
static void
add_file_variables(json_t *variables, json_t *fields)
{
	const json_t *given = json_object_get(command_line.given->fields, "env");
	json_t *named = json_object_get(fields, "env"), *value;
	json_t *from_file = put_value(fields, "override_env", json_object());
	const char *name;

	json_object_foreach (variables, name, value) {
		if (options_given("env-file") && !json_object_get(given, name))
			json_object_del(named, name);
		if (!json_object_get(named, name))
			json_object_set(from_file, name, value);
	}
}

/* Replaces --env-file and --stdin in the options by fields, and sets the origin, which has their paths instead. */
static int
load_options(struct definition *definition, struct layer *options)
{
	struct layer *contents = layer_new(NULL);
	const int code = read_contents(options, contents);

	if (code)
		return code;
	json_t *variables = json_object_get(contents->fields, "env");
	json_auto_t *input = copy_members(json_object(), contents->fields, STDIN_FIELDS);

	definition->variables = json_incref(variables);
	if (layer_text(options, "env-file"))
		add_file_variables(variables, options->fields);
	if (json_object_size(input)) {
		delete_members(options->fields, STDIN_FIELDS);
		json_object_update(options->fields, input);
	}
	json_auto_t *origin = json_pack("{so so}", "fields", json_deep_copy(options->fields), "local",
	    origin_describe(options, variables));

	delete_members(json_object_get(origin, "fields"), "override_env " STDIN_FIELDS);
	if (json_dumpb(origin, NULL, 0, 0))
		definition->origin = json_incref(origin);
	delete_members(options->local, "env-file stdin");
	return 0;
}

static void
complete_origin(const struct definition *definition)
{
	/* The output files have been resolved, and stay where they are if a later command runs elsewhere. */
	copy_members(json_object_get(definition->origin, "fields"), definition->options, "stdout stderr");
	if (json_object_get(definition->merged, "send_each"))
		origin_bind_items(json_object_get(definition->origin, "local"),
		    json_object_get(get_element(definition->job, "tasks", 0), "items"));
}

/* The files of the command line are read before the confinement begins, but after a YAML file has chosen the queue. */
int
definition_build(struct definition *definition, char **operands)
{
	struct layer *options = NULL;
	int code = 0;

	if (!command_line.given) {
		command_line.given = layer_new(NULL);
		code = read_command_line(command_line.given, operands);
	}
	struct layer *given = command_line.given;

	if (code == 0)
		code = read_file(definition, given);
	if (code == 0 && !definition->queue)
		code = task_options_default_queue(get_string(definition->input.document, "queue"));
	if (code == 0 && definition->on_queue)
		code = definition->on_queue(definition, given);
	if (code == 0)
		code = origin_replay(&definition->stored, given, &options, &definition->uses_stored_paths);
	if (code == 0 && !layer_text(given, "file"))
		code = read_file(definition, options);
	if (code)
		return code;
	const char *path = definition->input.path ? definition->input.path : layer_text(options, "commands");

	files_set_queue(definition->queue ? definition->queue : task_options_queue(), definition->dry_run);
	definition->changes = json_copy(given->fields);
	code = load_options(definition, options);
	if (code == 0 && definition->input.document)
		code = make_from_document(definition, options, layer_text(given, "file"));
	else if (code == 0)
		code = definition_from_stack(definition, STACK(options), 0);
	if (code == 0 && path && !definition->is_schedule)
		name_after_file(definition, path);
	if (code == 0 && definition->origin)
		complete_origin(definition);
	return code;
}

/* ---- the result ---- */

json_t *
definition_omit_stored(const struct definition *definition, json_t *fields)
{
	json_t *copy = json_copy(fields), *value;
	const char *key;

	json_object_foreach (definition->stored.fields, key, value) {
		json_object_del(copy, key);
		copy_members(copy, definition->changes, key);
	}
	return copy;
}

/* Returns whether the contents for an option have come from the cluster. */
static bool
is_kept_pipe(const struct definition *definition, const char *name)
{
	return !options_given(name) &&
	    job_input_is_stdin(origin_text(json_object_get(definition->origin, "local"), name));
}

json_t *
definition_list_own(const struct definition *definition)
{
	json_t *own = json_pack("[O* O* O*]", definition->changes, definition->task,
	    json_object_get(definition->job, "defaults"));

	add_value(own, json_pack("{sO*}", "given_env", json_object_get(definition->changes, "env")));
	if (!is_kept_pipe(definition, "each"))
		json_array_append(own, json_object_get(definition->job, "tasks"));
	if (!is_kept_pipe(definition, "env-file"))
		add_value(own, json_pack("{sO*}", "env", definition->variables));
	return own;
}

json_t *
definition_view_job(const struct definition *definition)
{
	json_t *job = json_copy(definition->job);
	json_t *tasks = put_value(job, "tasks", json_copy(json_object_get(job, "tasks")));

	json_object_set(job, "defaults", definition->merged);
	for (size_t i = 0; i < definition->stage_count; i++)
		json_array_set_new(tasks, i, stack_merge(&definition->stages[i], 0));
	return job;
}

int
definition_report(const struct definition *definition, json_t *reply)
{
	json_t *error = json_object_get(reply, "error");
	const size_t index = (size_t)get_int(error, "index", -1);
	const char *message = get_string(error, "message"), *field = get_string_or(error, "field", ""), *name = NULL;
	const char *problem = field[0] && has_prefix(message, field) ? message + strlen(field) : message;
	const struct stack *stack = index < definition->stage_count ? &definition->stages[index] : &definition->stack;
	const struct layer *source = NULL, *mapping = NULL;
	const json_t *line =
	    json_array_get(definition->input.kind == INPUT_ITEMS ? NULL : definition->input.lines, index);

	problem += strspn(problem, ": ");
	EACH_LAYER (layer, stack) {
		if (field[0] && task_options_find_given(layer, field))
			name = task_options_find_given(source = layer, field);
		if (layer_location(layer, ""))
			mapping = layer;
	}
	const bool is_invalid = has_any(error, "code", "Invalid NoSuchDate TooLarge Usage");
	if (is_invalid && source && !(line && json_object_get(get_element(definition->job, "tasks", index), field)))
		return layer_fail(source, name, "%s", problem);
	if (is_invalid && mapping)
		return layer_fail(mapping, "", "%s", message);
	if (line && strcmp(field, "queue") == 0)
		message = "queue: all members of a job are in one queue; name it with --queue";
	if (line)
		put_format(error, "message", "%s, line %lld: %s", definition->input.name,
		    (long long)json_integer_value(line), message);
	else if (json_object_get(error, "index") && !has_string(error, "code", "NotFound"))
		put_format(error, "message", "invalid task: %s", message);
	return cli_report(reply);
}

void
definition_free(struct definition *definition)
{
	json_t *const values[] = { definition->task, definition->job, definition->options, definition->changes,
		definition->variables, definition->merged, definition->origin, definition->file,
		definition->input.lines };

	for (size_t i = 0; i < sizeof values / sizeof *values; i++)
		json_decref(values[i]);
	free(definition->stages);
	free(definition->script);
}
