/* SPDX-License-Identifier: Apache-2.0 */
/*
 * assembly.c: turns the local options of a task into fields.
 */
#include "config.h"

#include "cli/submit/assembly.h"

#include <stdlib.h>
#include <string.h>

#include "base/task_text.h"
#include "cli/submit/files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"

/* ---- the script ---- */

/* An edit of the directives that a file ignores would have no effect. */
static int
check_ignored_directives(const struct layer *layer, const struct script *script)
{
	json_auto_t *present = script_list_directives(script->path);

	if (contains_string(layer_values(layer, "ignore-directives"), "true") ||
	    json_equal(layer_values(layer, "ignore-directives"), present))
		return 0;
	return layer_fail(layer, "ignore-directives",
	    "the #ZKQ lines of %s differ from this list, and would have no effect; to use them, remove this field and "
	    "the fields that they set; otherwise undo the edit and change the fields",
	    script->path);
}

int
assembly_load_script(struct assembly *assembly, size_t position)
{
	const struct layer *layer = stack_find(&assembly->stack, LAYER_COMMANDS);
	const struct layer *ignoring = stack_find(&assembly->stack, "ignore-directives");
	const char *path = layer_text(layer, "script");
	const char *name = layer && get_string(layer->locations, "command") ? "command" : "script";
	int code = path ? layer_check_path(layer, name, path) : 0;

	assembly->directives = layer_new(layer_directory(layer, NULL));
	assembly->directives->labels = json_incref(assembly->own->labels);
	assembly->directives->is_confined = true;
	stack_insert(&assembly->stack, position, assembly->directives);
	if (code || !path)
		return code;
	assembly->script = xcalloc(1, sizeof *assembly->script);
	if ((code = script_load(layer, path, assembly->script)))
		return code;
	if (ignoring)
		return check_ignored_directives(ignoring, assembly->script);
	code = script_read_directives(assembly->script, assembly->directives);
	return code ? code : job_options_set_limits(assembly->directives);
}

/* ---- the command ---- */

/* Appends new strings to words, with the references to variables that YAML can have. */
static int
add_words(const struct layer *layer, const char *name, size_t first, json_t *fields, struct option_list *words)
{
	EACH_ITEM (item, layer_values(layer, name)) {
		const char *text = json_string_value(item), *why = NULL;

		if (item_index < first)
			continue;
		char *word = layer->file ? task_text_from_yaml(fields, text, &why) : xstrdup(text);
		if (!word)
			return layer_fail(layer, name, "'%s': %s", text, why);
		option_list_add(words, word);
	}
	return 0;
}

/* Refuses the field "command" with a relative path that is no local file, unless the task may find it elsewhere. */
static int
check_program(const struct layer *layer, const json_t *merged)
{
	const char *program = layer_text(layer, "command");

	if (!program || program[0] == '/' || !strchr(program, '/') || strpbrk(program, "{$") ||
	    get_string(merged, "cwd") || json_object_get(merged, "receive") || json_object_get(merged, "receive_each"))
		return 0;
	return layer_fail(layer, "command",
	    "there is no script %s in %s; for a program on the worker, use its absolute path or 'argv'", program,
	    layer_directory(layer, NULL));
}

static int
set_command(const struct assembly *assembly, const struct layer *layer, json_t *fields)
{
	const char *shell = layer_text(layer, "shell");
	const char *name = layer_text(layer, "argv") ? "argv" : "command";
	struct option_list words = { 0 };

	if (assembly->script) {
		option_list_add(&words, xasprintf("./%s", assembly->script->name));
		put_bool(fields, "script", true);
	}
	int code = add_words(layer, assembly->script ? "script" : name, (size_t)words.count, fields, &words);
	if (code == 0)
		code = add_words(stack_find(&assembly->stack, "args"), "args", 0, fields, &words);
	option_list_add(&words, NULL);
	if (shell)
		put_bytes(fields, "shell", shell, strlen(shell));
	else if (code == 0 && (!words.items[0] || !words.items[0][0]))
		code = cli_usage("the command is empty");
	else if (code == 0)
		task_set_command(fields, words.items);
	for (const char **word = words.items; *word; word++) {
		if (shell && json_array_append_new(ensure_array(fields, "shell_args"), json_string(*word)) != 0)
			code = cli_usage("an argument of the shell text is not UTF-8");
		free((char *)*word);
	}
	option_list_free(&words);
	return code;
}

/* Without a working directory, a relative output file can only mean one in the directory of its layer. */
static int
resolve_output(const struct assembly *assembly, const json_t *merged, const char *key)
{
	struct layer *source = NULL, *target = assembly->own;
	bool is_stronger = false; /* than the own layer */

	EACH_LAYER (layer, &assembly->stack) {
		if (get_string(layer->fields, key)) {
			source = layer;
			target = is_stronger ? layer : assembly->own;
		}
		is_stronger |= layer == assembly->own;
	}
	if (get_string(merged, "cwd"))
		return 0;
	return task_resolve_output(source, key, get_string(merged, key), target->fields);
}

static int
check_retry_rules(const json_t *merged)
{
	EACH_ITEM (retried, json_object_get(merged, "retry_on"))
		if (contains_string(json_object_get(merged, "no_retry_on"), json_string_value(retried)))
			return cli_usage("--retry-on and --no-retry-on both list '%s'; remove it from one of them",
			    json_string_value(retried));
	return 0;
}

int
assembly_complete(struct assembly *assembly, bool needs_command)
{
	const struct layer *layer = stack_find(&assembly->stack, LAYER_COMMANDS);
	int code = task_options_read_files(assembly->directives);

	if (code == 0 && layer)
		code = set_command(assembly, layer, assembly->own->fields);
	else if (code == 0 && needs_command && !stack_find(&assembly->stack, "json"))
		code = cli_usage("a command is missing");
	json_auto_t *merged = stack_merge(&assembly->stack, 0);
	if (code == 0 && !stack_find(&assembly->stack, "send share"))
		code = check_program(layer, merged);
	if (code == 0)
		code = script_check_command(merged, get_string(merged, "cwd"), &assembly->stack);
	if (code == 0)
		code = resolve_output(assembly, merged, "stdout");
	if (code == 0)
		code = resolve_output(assembly, merged, "stderr");
	return code ? code : check_retry_rules(merged);
}

/* ---- files ---- */

static int
add_paths(json_t *files, const struct layer *layer, const char *option)
{
	EACH_ITEM (path, layer_values(layer, option)) {
		const char *text = json_string_value(path);
		const int code = strchr(text, '{') ? 0 : layer_check_path(layer, option, text);

		if (code)
			return code;
		json_t *file =
		    add_value(files, json_pack("{sO sb}", "path", path, "share", strcmp(option, "share") == 0));
		if (layer->directory)
			put_value(file, "directory", json_string_nocheck(layer->directory));
		if (layer->is_confined)
			put_bool(file, "confined", true);
	}
	return 0;
}

json_t *
assembly_list_sent(const struct assembly *assembly, int *code)
{
	json_auto_t *sent = json_object();
	json_t *files = ensure_array(sent, "files"), *excluded = ensure_array(sent, "exclude");

	EACH_LAYER (layer, &assembly->stack) {
		if ((*code = add_paths(files, layer, "send")) || (*code = add_paths(files, layer, "share")))
			return NULL;
		EACH_ITEM (pattern, layer_values(layer, "exclude")) {
			const char *text = json_string_value(pattern);

			/* Such a pattern would silently send what the user wants to keep back. */
			if (!utf8_ok(text, strlen(text)) || !text[strspn(text, "./")] || strstr(text, "**") ||
			    text[0] == '!' || (strchr(text, '{') && strchr(text, '}')) ||
			    !path_is_below(text + strspn(text, "/"))) {
				*code = layer_fail(layer, "exclude",
				    "'%s' is not supported; give a name or a relative path with *, ? or [...], and "
				    "repeat the option for each pattern",
				    text);
				return NULL;
			}
			add_string(excluded, text);
		}
	}
	return json_incref(sent);
}

void
assembly_add_files(struct layer *layer, json_t *files)
{
	json_t *fields = layer->fields, *value;
	const char *key;

	json_object_foreach (files, key, value)
		if (json_array_extend(json_object_get(fields, key), value) != 0)
			put_value(fields, key, json_copy(value));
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

int
assembly_add_json(const struct layer *layer, json_t *object)
{
	const char *text = layer_text(layer, "json");

	if (text && json_object_update_new(object, parse_json(text, JSON_REJECT_DUPLICATES, NULL)) != 0)
		return layer_fail(layer, "json", "must be a JSON object, in quotes");
	return 0;
}

void
assembly_free(struct assembly *assembly)
{
	script_free_list(assembly->script);
}
