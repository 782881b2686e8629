/* SPDX-License-Identifier: Apache-2.0 */
/*
 * assembly.c: turns the local options of a task into fields.
 *
 * Stages share their weaker layers, so the results go only to the task's own layer, to its directives, or to a layer
 * that is stronger than its own.
 */
#include "config.h"

#include "cli/define/assembly.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cli/define/job_options.h"
#include "cli/define/sbatch.h"
#include "cli/define/task_options.h"
#include "cli/files/files_unsent.h"
#include "core/util/alloc.h"
#include "definition/text/task_text.h"

/* ---- the script ---- */

/* An edit of the directives that a file ignores would have no effect. */
static void
check_ignored_directives(const struct layer *layer, const struct script *script)
{
	json_auto_t *present = script_list_directives(script->path);
	const json_t *ignored = layer_values(layer, "ignore-directives");

	if (contains_string(ignored, "true") || json_equal(ignored, present))
		return;
	layer_fatal(layer, "ignore-directives",
	    "the #ZKQ lines of %s differ from this list, and would have no effect; to use them, remove this field and "
	    "the fields that they set; otherwise undo the edit and change the fields",
	    script->path);
}

void
assembly_load_script(struct assembly *assembly, size_t position)
{
	const struct layer *layer = stack_find(&assembly->stack, LAYER_COMMANDS);
	const struct layer *ignoring = stack_find(&assembly->stack, "ignore-directives");
	const char *path = layer_text(layer, "script");

	assert(!assembly->directives);
	assembly->directives = layer_new(layer_directory(layer, NULL));
	assembly->directives->labels = json_incref(assembly->own->labels);
	assembly->directives->is_confined = true;
	stack_insert(&assembly->stack, position, assembly->directives);
	if (!path)
		return;

	/* In YAML, the field "command" can name the script. */
	layer_check_path(layer, get_string(layer->locations, "command") ? "command" : "script", path);
	assembly->script = script_load(layer, path);

	if (ignoring) {
		check_ignored_directives(ignoring, assembly->script);
	} else {
		script_read_directives(assembly->script, assembly->directives);
		job_options_set_limits(assembly->directives);
		sbatch_check_resources(assembly->script->path, assembly->script->data, &assembly->stack);
	}
}

/* ---- the command ---- */

/* Appends new strings to words, with the references to variables that YAML can have. */
static void
add_words(const struct layer *layer, const char *name, size_t first, json_t *fields, struct option_list *words)
{
	EACH_ITEM (item, layer_values(layer, name)) {
		const char *text = json_string_value(item);
		const char *why = NULL;

		if (item_index < first)
			continue;
		char *word = layer->file ? task_text_from_yaml(fields, text, &why) : xstrdup(text);
		if (!word)
			layer_fatal(layer, name, "'%s': %s", text, why);
		option_list_add(words, word);
	}
}

/* Refuses the field "command" with a relative path that is no local file, unless the task may find it elsewhere. */
static void
check_program(const struct layer *layer, const json_t *merged)
{
	const char *program = layer_text(layer, "command");

	if (!program)
		return;

	const bool is_relative_path = program[0] != '/' && strchr(program, '/');
	const bool is_expanded = strpbrk(program, "{$") != NULL;
	const bool may_be_received = files_are_received(merged);

	if (is_relative_path && !is_expanded && !may_be_received && !get_string(merged, "cwd"))
		layer_fatal(layer, "command",
		    "there is no script %s in %s; for a program on the worker, use its absolute path or 'argv'",
		    program, layer_directory(layer, NULL));
}

static void
set_shell(json_t *fields, const char *text, const char *const *arguments)
{
	put_bytes(fields, "shell", text, strlen(text));
	for (; *arguments; arguments++) {
		json_t *argument = json_string(*arguments);

		if (!argument)
			cli_fatal_usage("an argument of the shell text is not UTF-8");
		add_value(ensure_array(fields, "shell_args"), argument);
	}
}

static void
set_command(const struct assembly *assembly, const struct layer *layer, json_t *fields)
{
	const char *shell = layer_text(layer, "shell");
	struct option_list words = { 0 };

	if (assembly->script) {
		option_list_add(&words, xasprintf("./%s", assembly->script->name));
		put_bool(fields, "script", true);
		add_words(layer, "script", 1, fields, &words);
	} else {
		add_words(layer, layer_text(layer, "argv") ? "argv" : "command", 0, fields, &words);
	}
	add_words(stack_find(&assembly->stack, "args"), "args", 0, fields, &words);
	option_list_add(&words, NULL);

	if (shell)
		set_shell(fields, shell, words.items);
	else if (words.items[0] && words.items[0][0])
		task_set_command(fields, words.items);
	else
		cli_fatal_usage("the command is empty");

	for (const char **word = words.items; *word; word++)
		free((char *)*word);
	option_list_free(&words);
}

/* Without a working directory, a relative output file can only mean one in the directory of its layer. */
static void
resolve_output(const struct assembly *assembly, const json_t *merged, const char *key)
{
	struct layer *source = NULL;
	struct layer *target = assembly->own;
	bool is_above_own = false;

	if (get_string(merged, "cwd"))
		return;

	/* The resolved path must override the relative one. */
	EACH_LAYER (layer, &assembly->stack) {
		if (get_string(layer->fields, key)) {
			source = layer;
			if (is_above_own)
				target = layer;
		}
		if (layer == assembly->own)
			is_above_own = true;
	}
	cli_exit_on_error(task_resolve_output(source, key, get_string(merged, key), target->fields));
}

static void
check_retry_rules(const json_t *merged)
{
	EACH_ITEM (retried, json_object_get(merged, "retry_on"))
		if (contains_string(json_object_get(merged, "no_retry_on"), json_string_value(retried)))
			cli_fatal_usage("--retry-on and --no-retry-on both list '%s'; remove it from one of them",
			    json_string_value(retried));
}

void
assembly_complete(struct assembly *assembly, bool needs_command)
{
	const struct layer *layer = stack_find(&assembly->stack, LAYER_COMMANDS);

	assert(assembly->directives);
	task_options_read_files(assembly->directives);
	if (layer)
		set_command(assembly, layer, assembly->own->fields);
	else if (needs_command && !stack_find(&assembly->stack, "json"))
		cli_fatal_usage("a command is missing");

	json_auto_t *merged = stack_merge(&assembly->stack, 0);

	if (!stack_find(&assembly->stack, "send share"))
		check_program(layer, merged);
	cli_exit_on_error(script_check_command(merged, get_string(merged, "cwd"), &assembly->stack));
	resolve_output(assembly, merged, "stdout");
	resolve_output(assembly, merged, "stderr");
	check_retry_rules(merged);
}

/* ---- files ---- */

static void
add_paths(json_t *files, const struct layer *layer, const char *option)
{
	const bool is_shared = strcmp(option, "share") == 0;

	EACH_ITEM (path, layer_values(layer, option)) {
		const char *text = json_string_value(path);
		const bool depends_on_item = strchr(text, '{') != NULL;

		if (!depends_on_item)
			layer_check_path(layer, option, text);

		json_t *file = add_value(files, json_pack("{sO sb}", "path", path, "share", is_shared));
		if (layer->directory)
			put_value(file, "directory", json_string_nocheck(layer->directory));
		if (layer->is_confined)
			put_bool(file, "confined", true);
	}
}

static void
add_patterns(json_t *excluded, const struct layer *layer)
{
	EACH_ITEM (pattern, layer_values(layer, "exclude")) {
		const char *text = json_string_value(pattern);

		if (!path_is_exclude_pattern(text))
			layer_fatal(layer, "exclude",
			    "'%s' is not supported; give a name or a relative path with *, ? or [...], and "
			    "repeat the option for each pattern",
			    text);
		add_string(excluded, text);
	}
}

json_t *
assembly_list_sent(const struct assembly *assembly)
{
	json_t *sent = json_object();
	json_t *files = ensure_array(sent, "files");
	json_t *excluded = ensure_array(sent, "exclude");

	EACH_LAYER (layer, &assembly->stack) {
		add_paths(files, layer, "send");
		add_paths(files, layer, "share");
		add_patterns(excluded, layer);
	}
	return sent;
}

void
assembly_add_files(struct layer *layer, json_t *files)
{
	const char *key;
	json_t *value;

	json_object_foreach (files, key, value) {
		json_t *present = json_object_get(layer->fields, key);

		if (json_is_array(present) && json_is_array(value))
			json_array_extend(present, value);
		else
			put_value(layer->fields, key, json_copy(value));
	}
}

void
assembly_warn_if_unsent(const struct assembly *assembly, json_t *files, const json_t *items)
{
	const struct layer *layer = stack_find(&assembly->stack, LAYER_COMMANDS);
	json_auto_t *merged = stack_merge(&assembly->stack, 0);
	struct option_list words = { 0 };

	json_object_update(merged, files);
	EACH_ITEM (word, json_object_get(merged, "argv"))
		if (word_index > 0)
			option_list_add(&words, json_string_value(word));
	option_list_add(&words, json_string_value(json_array_get(items, 0)));
	option_list_add(&words, NULL);
	files_warn_if_unsent(merged, layer_directory(layer, NULL), (char *const *)words.items);
	files_warn_of_shell(merged, layer_directory(layer, NULL), layer_text(layer, "shell"));
	option_list_free(&words);
}

void
assembly_add_json(const struct layer *layer, json_t *object)
{
	const char *text = layer_text(layer, "json");

	if (!text)
		return;

	json_auto_t *members = parse_json(text, JSON_REJECT_DUPLICATES, NULL);
	if (!json_is_object(members))
		layer_fatal(layer, "json", "must be a JSON object, in quotes");
	json_object_update(object, members);
}

void
assembly_free(struct assembly *assembly)
{
	script_free_list(assembly->script);
}
