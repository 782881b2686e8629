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

static void
add_source(struct definition *definition, const char *path)
{
	char *name = confine_resolve(NULL, path);

	if (!name && !has_prefix(path, "/dev/") && utf8_ok(path, strlen(path))) {
		name = xstrdup(path);
		definition->has_outside_source = true;
	}
	if (name && !contains_string(definition->sources, name))
		add_string(definition->sources, name);
	free(name);
}

/* Adds the local scripts that the lines of a file run to the list of the assembly. */
static int
load_line_scripts(const struct definition *definition, struct assembly *assembly, json_t *tasks)
{
	json_auto_t *defaults = stack_merge(assembly->stack, 0);
	const bool had_files = assembly->script || stack_find(assembly->stack, "send share");
	struct script **scripts = assembly->script ? &assembly->script->next : &assembly->script;
	int code = 0;

	if (definition->input.kind == INPUT_TASKS || definition->stored)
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
add_files(struct definition *definition, const struct assembly *assembly, const json_t *member)
{
	int code = 0;
	json_auto_t *files = json_object(), *sent = assembly_list_sent(assembly, &code);

	if (code || (code = files_send(files, assembly->script, sent, member)))
		return code;
	assembly_warn_if_unsent(assembly, files, json_object_get(member, "items"));
	assembly_add_files(assembly->own, files);
	for (const struct script *script = assembly->script; script; script = script->next)
		add_source(definition, script->path);
	return 0;
}

/* tasks has the lines of --file, if there are any, and receives the other members of a job. */
static int
assemble(struct definition *definition, struct assembly *assembly, size_t weak_count, json_t *tasks)
{
	int code = assembly_load_script(assembly, weak_count);
	const bool has_lines = stack_find(assembly->stack, "file") || stack_text(assembly->stack, "commands");

	if (assembly->script)
		definition->script = xstrdup(assembly->script->path);
	if (code == 0)
		code = job_options_check(assembly->stack, definition->partial || definition->job);
	if (code == 0)
		code = assembly_complete(assembly, !definition->partial && !has_lines);
	if (code == 0)
		code = job_options_add_members(assembly->stack, definition->items, &definition->input,
		    layer_fields(assembly->own), tasks);
	if (code == 0 && has_lines)
		code = load_line_scripts(definition, assembly, tasks);
	if (code == 0)
		code = add_files(definition, assembly, has_lines ? NULL : json_array_get(tasks, 0));
	return code ? code : assembly_add_json(stack_find(assembly->stack, "json"), layer_fields(assembly->own));
}

/* Makes the definition unless it has stages. own is a layer of the stack, just below the options. */
static int
make_task(struct definition *definition, json_t *own, size_t weak_count)
{
	struct assembly assembly = { .stack = json_incref(definition->stack), .own = own };
	json_auto_t *tasks = definition->job ? json_incref(json_object_get(definition->job, "tasks")) : json_array();
	const int code = assemble(definition, &assembly, weak_count, tasks);
	const bool has_members = stack_find(assembly.stack, "file " LAYER_MEMBERS);

	if (definition->job && !has_members)
		add_value(tasks, json_object());
	if (!definition->job && has_members)
		definition->job = json_pack("{sO}", "tasks", tasks);
	assembly_free(&assembly);
	return code;
}

/* Does nothing if a layer gives the input. */
static int
pass_stdin(struct definition *definition, json_t *own)
{
	EACH_ITEM (layer, definition->stack)
		if (json_object_get(json_object_get(layer, "locations"), "stdin") ||
		    json_object_get(json_object_get(layer, "locations"), "stdin-text"))
			return 0;
	json_auto_t *input = json_object(), *merged = stack_merge(definition->stack, 0);
	const int code = task_options_pass_stdin(input);

	definition->has_piped_stdin = json_object_size(input) > 0;
	assembly_add_files(own, input);
	json_object_update(merged, input);
	return code ? code : script_check_command(merged, get_string(merged, "cwd"), definition->stack);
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
definition_from_stack(struct definition *definition, json_t *stack, size_t weak_count)
{
	const size_t last = json_array_size(stack) - 1;
	const json_t *options = json_array_get(stack, last);
	const char *location = layer_location(options, "");
	json_t *own = layer_new(NULL);
	int code;

	definition->options = json_incref(layer_fields(options));
	definition->sources = json_array();
	definition->stack = json_copy(stack);
	json_array_insert_new(definition->stack, last, own);
	const char *previous = cli_set_location(location ? location : layer_location(json_array_get(stack, 0), ""));
	if (stack_find(stack, "stages")) {
		json_auto_t *scripts = json_array();

		json_decref(definition->job);
		code = pipeline_make(definition->stack, own, definition->job = json_object(),
		    definition->stages = json_array(), scripts);
		EACH_ITEM (path, scripts)
			add_source(definition, json_string_value(path));
	} else {
		code = make_task(definition, own, weak_count);
	}
	cli_set_location(previous);
	if (code == 0 && definition->pass_stdin)
		code = pass_stdin(definition, own);
	json_auto_t *weaker = stack_list_fields(definition->stack);
	json_array_remove(weaker, json_array_size(weaker) - 1);
	if (definition->job)
		json_object_set(definition->job, "defaults", weaker);
	else
		definition->task = merge_below_options(definition, weaker);
	definition->merged = stack_merge(definition->stack, definition->partial ? ZKQ_MERGE_PARTIAL : 0);
	files_warn_of_hooks(definition->merged);
	return code;
}

/* ---- the command line ---- */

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

static int
add_operands(json_t *layer, char **operands)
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
		code = script_find(operands[0], get_string(layer_fields(layer), "cwd"), &script);
		layer_add_local(layer, script ? "script" : "argv", script ? script : operands[0], false);
		operands++;
	}
	for (; *operands; operands++)
		layer_add_local(layer, "args", *operands, true);
	free(script);
	return code;
}

static int
read_command_line(json_t *layer, char **operands)
{
	const char *reader = NULL; /* of standard input */
	int code = task_options_from_command_line(layer);

	if (code || (code = job_options_set_limits(layer)) || (code = add_operands(layer, operands)))
		return code;
	for (const char *const *name = origin_path_options; *name; name++) {
		if (!job_input_is_stdin(layer_text(layer, *name)))
			continue;
		if (reader)
			return cli_usage("--%s and --%s cannot both come from standard input", reader, *name);
		reader = *name;
	}
	EACH_ITEM (path, layer_values(layer, "send"))
		local_permit(json_string_value(path));
	EACH_ITEM (path, layer_values(layer, "share"))
		local_permit(json_string_value(path));
	permit_name(json_object_get(layer_fields(layer), "return"));
	return 0;
}

/* Reads --file, which becomes a job with its lines, or else input.document. */
static int
read_file(struct definition *definition, const json_t *options)
{
	const char *path = layer_text(options, "file");
	json_auto_t *alone = json_pack("[O]", options), *tasks = json_array();

	definition->file = json_incref(layer_values(options, "file"));
	definition->input = (struct job_input){ .kind = INPUT_TASKS, .path = path };
	int code = path ? job_options_check(alone, true) : 0;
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
make_from_document(struct definition *definition, json_t *options, bool is_named)
{
	json_auto_t *top = NULL;

	if (is_named)
		mapping_permit_directory(definition->input.path);
	local_confine();
	json_object_del(json_object_get(options, "local"), "file");
	const int code = mapping_read_pipeline(definition->input.document, definition->input.path, task_starts, &top);
	json_auto_t *stack = json_pack("[O*O]", top, options);
	return code ? code : definition_from_stack(definition, stack, 0);
}

/* The files of the command line are read before the confinement begins, but after a YAML file has chosen the queue. */
int
definition_build(struct definition *definition, char **operands)
{
	json_auto_t *given = layer_new(NULL), *stored = layer_new(NULL), *origin = NULL;
	int code = read_command_line(given, operands);

	if (code || (code = read_file(definition, given)))
		return code;
	if (!definition->queue && (code = task_options_default_queue(get_string(definition->input.document, "queue"))))
		return code;
	if (definition->on_queue && (code = definition->on_queue(definition, given)))
		return code;
	if (definition->stored && (code = origin_read(definition->stored, given, definition->items != NULL, stored)))
		return code;
	origin = origin_combine(stored, given);
	if (!layer_text(given, "file") && (code = read_file(definition, origin)))
		return code;
	files_set_queue(definition->queue ? definition->queue : task_options_queue(), definition->dry_run);
	if ((code = task_options_read_files(given)) || (code = task_options_read_files(stored)))
		return code;
	json_auto_t *options = origin_combine(stored, given), *stack = json_pack("[O]", options);
	definition->changes = json_incref(layer_fields(given));
	definition->origin = origin_describe(origin, options);
	if (definition->input.document)
		code = make_from_document(definition, options, layer_text(given, "file"));
	else
		code = definition_from_stack(definition, stack, 0);
	const char *path = layer_text(origin, layer_text(origin, "file") ? "file" : "commands");
	if (code == 0 && path && !job_input_is_stdin(path))
		add_source(definition, path);
	if (code == 0 && path && !definition->is_schedule)
		name_after_file(definition, path);
	return code;
}

/* ---- the result ---- */

json_t *
definition_view_job(const struct definition *definition)
{
	json_t *job = json_copy(definition->job);
	json_t *tasks = put_value(job, "tasks", json_copy(json_object_get(job, "tasks")));

	json_object_set(job, "defaults", definition->merged);
	EACH_ITEM (stack, definition->stages)
		json_array_set_new(tasks, stack_index, stack_merge(stack, 0));
	return job;
}

int
definition_report(const struct definition *definition, json_t *reply)
{
	json_t *error = json_object_get(reply, "error");
	const size_t index = (size_t)get_int(error, "index", -1);
	const char *message = get_string(error, "message"), *field = get_string_or(error, "field", ""), *name = NULL;
	const char *problem = field[0] && has_prefix(message, field) ? message + strlen(field) : message;
	const json_t *stack = json_array_get(definition->stages, index), *source = NULL, *mapping = NULL;
	const json_t *line =
	    json_array_get(definition->input.kind == INPUT_ITEMS ? NULL : definition->input.lines, index);

	problem += strspn(problem, ": ");
	EACH_ITEM (layer, stack ? stack : definition->stack) {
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
		definition->merged, definition->origin, definition->sources, definition->stack, definition->stages,
		definition->file, definition->input.lines };

	for (size_t i = 0; i < sizeof values / sizeof *values; i++)
		json_decref(values[i]);
	free(definition->script);
}
