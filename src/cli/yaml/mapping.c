/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mapping.c: finds the option of each field of a mapping, and adds its arguments to a layer.
 */
#include "config.h"

#include "cli/yaml/mapping.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/conf.h"
#include "base/task_text.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"

#define SHELL_CHARACTERS "|&;<>`*#\n"
#define RESTRICTED_FIELDS \
	"queue file here schedules stages label final items paused pause-reason" /* see mapping_kind.fields */
#define NESTED_FIELDS "schedules stages items"                                   /* their readers validate them */
#define COMMAND_FIELDS "command argv args"

/* The fields that the command line expresses in other ways, or not at all. */
static const struct option_row file_fields[] = {
	{ .name = "command", .kind = OPTION_LIST },
	{ .name = "argv", .kind = OPTION_LIST },
	{ .name = "args", .kind = OPTION_LIST },
	{ .name = "stdin-text", .kind = OPTION_TEXT },
	{ .name = "local-dir", .kind = OPTION_TEXT },
	{ .name = "ignore-directives", .kind = OPTION_LIST },
	{ .name = "json", .kind = OPTION_TEXT },
	{ .name = "label", .kind = OPTION_TEXT },
	{ .name = "final", .kind = OPTION_FLAG },
	{ .name = "hold", .kind = OPTION_FLAG },
	{ .name = "paused", .kind = OPTION_FLAG },
	{ .name = "pause-reason", .kind = OPTION_TEXT },
	{ .name = "items", .kind = OPTION_LIST },
	{ .name = "stages", .kind = OPTION_LIST },
	{ .name = "schedules", .kind = OPTION_LIST },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "schedules at every tz overlap catch-up start-within follows", "it belongs in a file for 'zkq cron apply'" },
	{ "schedule cron times", "did you mean 'at'?" },
	{ "when if only rules",
	    "a stage has no conditions, so test in its command; the times of a schedule are in 'at'" },
	{ "zone timezone", "did you mean 'tz'?" },
	{ "steps tasks jobs", "did you mean 'stages'?" },
	{ "run cmd", "did you mean 'command' or 'shell'?" },
	{ "needs depends-on depends_on", "did you mean 'after'?" },
	{ "in start_in delay", "did you mean 'start-at'?" },
	{ "timeout", "did you mean 'time-limit'?" },
	{ "environment variables", "did you mean 'env'?" },
	{ "files", "did you mean 'send'?" },
	{ "pipeline", "did you mean 'file' or 'stages'?" },
	{ "mode", "write 'at-most-once: true' or 'non-exclusive: true', or neither for an exclusive task" },
	{ "defaults", "write the defaults at the top level" },
	{ "queue", "a file has one queue, which is named at its top level" },
	{ "here", "write 'chdir: .', or give --here on the command line" },
	{ "paused pause-reason", "it belongs to one schedule in a file for 'zkq cron apply'" },
	{ 0 },
};

/* The field that is being read. */
struct field {
	struct layer *layer;
	const struct option_row *row;
};

static int
reject(const struct field *field, const char *problem)
{
	return layer_fail(field->layer, field->row->name, "%s", problem);
}

/* ---- values ---- */

/* Gives a valid argument its place in the layer. */
static int
set_value(const struct field *field, const char *text)
{
	const char *name = field->row->name;
	json_t *fields = field->layer->fields;

	if (field->row->kind == OPTION_FLAG && !options_convert(field->row, text))
		task_options_clear(field->layer, field->row);
	else if (has_word("final hold", name))
		put_bool(fields, name, true);
	else if (strcmp(name, "label") == 0)
		put_format(fields, name, "%s", text);
	else
		return task_options_set(field->layer, field->row, text);
	return 0;
}

/* Variables in the command are converted once it is known which task runs it. */
static int
read_text(const struct field *field, const char *written)
{
	const struct option_row *row = field->row;
	const bool is_literal = has_word(LITERAL_FIELDS " " COMMAND_FIELDS, row->name);
	const char *why = NULL;

	if (!is_literal && !task_options_expands(row) && task_text_has_variable(written))
		return layer_fail(field->layer, row->name,
		    "'%s': variables are expanded only in arguments, env, return, stdout and stderr; write $$ for a "
		    "dollar sign",
		    written);
	if (!has_word(LITERAL_FIELDS, row->name) && task_text_has_substitution(written))
		return layer_fail(field->layer, row->name,
		    "'%s': no shell runs this $(...); compute the value in 'shell' or in a script, or write $$ for a "
		    "dollar sign",
		    written);
	char *text = is_literal ? xstrdup(written) : task_text_from_yaml(field->layer->fields, written, &why);
	for (char *at = text; at && *at && row->kind == OPTION_FLAG; at++)
		*at = (char)tolower((unsigned char)*at);
	if (text)
		why = options_validate(row, text);
	const int code = why ? layer_fail(field->layer, row->name, "'%s': %s", written, why) : set_value(field, text);
	free(text);
	return code;
}

static bool
is_text(const json_t *value)
{
	return json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value);
}

static int
check_scalar(const struct field *field, const json_t *value)
{
	if (json_is_null(value))
		return reject(field, "the value is missing or null; write [] to remove a default, or quote the text");
	if (!json_is_string(value))
		return reject(field, "expected a single value; quote text that begins with [ or {, or contains ': '");
	return is_text(value) || strcmp(field->row->name, "stdin-text") == 0 ? 0 : reject(field, "contains a NUL byte");
}

static int
read_scalar(const struct field *field, const json_t *value)
{
	const int code = check_scalar(field, value);

	if (code || strcmp(field->row->name, "stdin-text") != 0)
		return code ? code : read_text(field, json_string_value(value));
	task_set_input(field->layer->fields, json_string_value(value), json_string_length(value));
	layer_add_local(field->layer, field->row->name, "", false);
	return 0;
}

static int
read_command(const struct field *field, const char *text)
{
	const size_t len = strcspn(text, SHELL_CHARACTERS);
	char *line = xstrndup(text, len);
	struct option_list words = { 0 };
	bool needs_shell = text[len + strspn(text + len, "\n")];
	int code = 0;

	for (const char *at = text; (at = strchr(at, '$')); at += at[1] == '$' ? 2 : 1)
		needs_shell |= at[1] && strchr("(?@!0123456789", at[1]);
	if (needs_shell)
		code = reject(field, "no shell interprets this text; use 'shell', or write the arguments as a list");
	else if (!script_split_words(line, &words))
		code = reject(field, "a quote is not closed");
	else if (words.count == 0)
		task_options_clear(field->layer, field->row);
	for (int i = 0; code == 0 && i < words.count; i++)
		code = read_text(field, words.items[i]);
	option_list_free(&words);
	free(line);
	return code;
}

/* Reads {A: b} as the argument A=b, or A:b. */
static int
read_pairs(const struct field *field, json_t *mapping, char separator)
{
	const char *name;
	json_t *value;
	int code = 0;

	json_object_foreach (mapping, name, value) {
		if (!is_text(value) || strchr(name, separator))
			return document_fail(document_locate(mapping, name), field->row->name,
			    "%s: expected a name with a single value; write '' for an empty one, and quote 'null'",
			    name);
		char *pair = xasprintf("%s%c%s", name, separator, json_string_value(value));
		code = code ? code : read_text(field, pair);
		free(pair);
	}
	return code;
}

static int
read_commands(const struct field *field, const json_t *commands)
{
	int code = 0;

	EACH_ITEM (command, commands)
		if ((code = check_scalar(field, command)))
			return code;
	char *text = task_text_join_commands(commands);
	code = read_text(field, text);
	free(text);
	return code;
}

static int
read_field(const struct field *field, json_t *value)
{
	const struct option_row *row = field->row;
	const char *separator = row->argument ? strpbrk(row->argument, "=:") : NULL;
	int code = 0;

	if (has_word(NESTED_FIELDS, row->name))
		put_value(field->layer->local, row->name, json_pack("[O]", value));
	else if (json_is_array(value) && json_array_size(value) == 0)
		task_options_clear(field->layer,
		    strcmp(row->name, "stdin-text") ? row : task_options_find_field("stdin"));
	else if (has_word(COMMAND_FIELDS, row->name) && is_text(value))
		code = read_command(field, json_string_value(value));
	else if (separator && json_is_object(value) && (row->kind == OPTION_LIST || json_object_size(value) == 1))
		code = read_pairs(field, value, *separator);
	else if (json_is_array(value) && strcmp(row->name, "shell") == 0)
		code = read_commands(field, value);
	else if (!json_is_array(value) || row->kind != OPTION_LIST)
		code = read_scalar(field, value);
	else
		EACH_ITEM (item, value)
			code = code ? code : read_scalar(field, item);
	return code;
}

/* ---- mappings ---- */

/* Sets field->row, or prints the error for an unknown key. */
static int
find_row(struct field *field, const char *key, const char *location, const struct mapping_kind *kind)
{
	const struct options options = { .tables = { file_fields, kind->starts, task_options, job_options },
		.hints = hints,
		.more_hints = task_hints };
	struct nearest nearest = { .wanted = key };

	field->row = options_find(&options, key);
	if (field->row && (!has_word(RESTRICTED_FIELDS, key) || has_word(kind->fields, key)))
		return 0;
	const char *hint = options_find_hint(&options, key);
	if (field->row || options_find(&(struct options){ .tables = { task_starts } }, key))
		return document_fail(location, key, "not allowed here; %s", hint ? hint : "see zkq-yaml(5)");
	for (int table = 0; options.tables[table]; table++)
		for (const struct option_row *row = options.tables[table]; row->name; row++)
			nearest_consider(&nearest, row->name);
	const struct option_row *same = task_options_find_field(key);
	if (same || (!hint && nearest.name[0]))
		return document_fail(location, key, "unknown field; did you mean '%s'?",
		    same ? same->name : nearest.name);
	return document_fail(location, key, "unknown field; %s", hint ? hint : "see zkq-yaml(5)");
}

static int
check_alternatives(const struct field *field)
{
	const char *name = field->row->name, *other;
	json_t *values;

	json_object_foreach (layer_values(field->layer, name) ? field->layer->local : NULL, other, values)
		if (strcmp(other, name) != 0 && has_word(local_option_group(name), other))
			return layer_fail(field->layer, name, "cannot be combined with '%s'", other);
	return 0;
}

/* Unlike on the command line, an absolute path is never sent, because a file must mean the same on every machine. */
static void
find_script(struct layer *layer)
{
	const char *program = layer_text(layer, "command");
	json_t *local = layer->local;
	char found[PATH_MAX];
	struct stat file;

	if (!program || program[0] == '/')
		return;
	char *path = layer_path(layer, program);
	if (stat(path, &file) == 0 && S_ISREG(file.st_mode) && (strchr(program, '/') || !cli_in_path(program, found))) {
		json_object_set(local, "script", layer_values(layer, "command"));
		json_object_del(local, "command");
	}
	free(path);
}

/* A schedule may store the directory, so its path must not depend on how it was named. */
static void
set_directory(struct layer *layer, const char *path)
{
	char *real = realpath(path, NULL);

	free(layer->directory);
	layer->directory = real ? real : xstrdup(path);
}

static int
enter_local_directory(struct layer *layer)
{
	const char *text = layer_text(layer, "local-dir");
	const int code = text ? layer_check_path(layer, "local-dir", text) : 0;

	if (code || !text)
		return code;
	char *path = layer_path(layer, text);
	set_directory(layer, path);
	put_bool(layer->cleared, "send", true);
	put_bool(layer->cleared, "share", true);
	free(path);
	return 0;
}

static int
read_key(struct layer *layer, json_t *mapping, const char *key, const struct mapping_kind *kind)
{
	struct field field = { .layer = layer };
	int code = find_row(&field, key, document_locate(mapping, key), kind);

	layer_locate(layer, key, document_locate(mapping, key));
	if (code == 0)
		code = read_field(&field, json_object_get(mapping, key));
	return code ? code : check_alternatives(&field);
}

int
mapping_read(json_t *mapping, const char *location, const struct layer *parent, const struct mapping_kind *kind,
    struct layer **layer)
{
	const char *key;
	json_t *value;
	int code = 0;

	*layer = layer_new(parent->directory);
	(*layer)->file = parent->file;
	put_string((*layer)->fields, "origin", parent->file);
	(*layer)->labels = json_incref(kind->labels);
	layer_locate(*layer, "", location);
	const char *previous = cli_set_location(location);
	if (!json_is_object(mapping))
		code = cli_usage("expected indented fields, such as 'command: ./report.sh'");
	if (json_object_get(mapping, "local-dir") && (code = read_key(*layer, mapping, "local-dir", kind)) == 0)
		code = enter_local_directory(*layer);
	/* As in Docker Compose, a field x-NAME holds values for aliases. */
	json_object_foreach (mapping, key, value)
		if (code == 0 && !has_prefix(key, "x-") && strcmp(key, "local-dir") != 0)
			code = read_key(*layer, mapping, key, kind);
	find_script(*layer);
	if (code == 0)
		code = job_options_set_limits(*layer);
	cli_set_location(previous);
	return code;
}

/* Returns the new path of the directory of a file. For a pipe, that is the current directory. */
static char *
find_directory(const char *path)
{
	const bool is_pipe = has_prefix(path, "/dev/fd/") || has_prefix(path, "/proc/") || has_word("/dev/stdin", path);

	return is_pipe ? xstrdup(".") : xasprintf("%.*s.", (int)(basename(path) - path), path);
}

void
mapping_permit_directory(const char *path)
{
	char *directory = find_directory(path);

	local_permit(directory);
	free(directory);
}

int
mapping_read_top(json_t *root, const char *path, const char *file, const struct mapping_kind *kind,
    struct layer **layer)
{
	struct layer *parent = layer_new(NULL);
	char *directory = find_directory(path);

	parent->file = file;
	set_directory(parent, directory);
	free(directory);
	const int code = mapping_read(root, document_locate(root, ""), parent, kind, layer);
	return code ? code : task_options_read_files(*layer);
}

int
mapping_read_pipeline(json_t *root, const char *path, const struct option_row *starts, struct layer **layer)
{
	return mapping_read_top(root, path, "pipeline", &(struct mapping_kind){ starts, "queue stages", NULL }, layer);
}
