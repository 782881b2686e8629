/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.c: validates the fields of a mapping against the option tables.
 */
#include "config.h"

#include "cli/yaml/definition.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"

#define SHELL_CHARACTERS "|&;<>$`*#\n"
#define RESTRICTED_FIELDS "queue file here schedules stages label final items" /* see definition_kind.fields */
#define NESTED_FIELDS "schedules stages items"                                 /* their readers validate them */
#define CUMULATIVE_FIELDS "env secret send res limit mutex"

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
	{ .name = "items", .kind = OPTION_LIST },
	{ .name = "stages", .kind = OPTION_LIST },
	{ .name = "schedules", .kind = OPTION_LIST },
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "schedules at every tz overlap catch-up start-within", "it belongs in a file for 'zkq cron apply'" },
	{ "schedule cron times when", "did you mean 'at'?" },
	{ "zone timezone", "did you mean 'tz'?" },
	{ "steps tasks jobs", "did you mean 'stages'?" },
	{ "run cmd", "did you mean 'command' or 'shell'?" },
	{ "needs depends-on depends_on", "did you mean 'after'?" },
	{ "in start_in delay", "did you mean 'start-at'?" },
	{ "timeout", "did you mean 'time-limit'?" },
	{ "environment variables", "did you mean 'env'?" },
	{ "files", "did you mean 'send'?" },
	{ "pipeline", "did you mean 'file' or 'stages'?" },
	{ "defaults", "write the defaults at the top level" },
	{ "queue", "a file has one queue, which is named at its top level" },
	{ "here", "write 'chdir: .', or give --here on the command line" },
	{ "paused", "use 'zkq cron pause'" },
	{ 0 },
};

/* Only one field of each group can apply. */
static const char *const alternatives[] = { "command argv shell script", "at every", "stdin stdin-text",
	"array each items", "at-most-once non-exclusive" };

json_t *
definition_get(const json_t *definition, const char *field, const char *member)
{
	const json_t *entries = json_object_get(definition, field);

	return json_object_get(json_array_get(entries, json_array_size(entries) - 1), member);
}

const char *
definition_text(const json_t *definition, const char *field, const char *member)
{
	return json_string_value(definition_get(definition, field, member));
}

int
definition_fail(const json_t *definition, const char *field, const char *problem)
{
	const char *location = definition_text(definition, field, "location");

	return document_fail(location ? location : definition_text(definition, "", "location"), field, "%s", problem);
}

char *
definition_join_path(const char *directory, const char *path)
{
	return path[0] == '/' ? xstrdup(path) : xasprintf("%s/%s", directory, path);
}

char *
definition_directory_of(const char *path)
{
	const bool is_pipe = has_prefix(path, "/dev/fd/") || has_prefix(path, "/proc/") || has_word("/dev/stdin", path);
	char *directory = is_pipe ? xstrdup(".") : xasprintf("%.*s.", (int)(basename(path) - path), path);
	/* A schedule may store this path, so it must not depend on how the file was named. */
	char *real = realpath(directory, NULL);

	if (!real)
		return directory;
	free(directory);
	return real;
}

void
definition_confine(const char *path)
{
	char *directory = definition_directory_of(path);

	local_permit(directory);
	local_confine();
	free(directory);
}

/* The field that is being read. */
struct field {
	const struct option_row *row;
	const char *location, *directory;
	json_t *entries;
};

static int
reject(const struct field *field, const char *problem)
{
	return document_fail(field->location, field->row->name, "%s", problem);
}

static void
add_entry(const struct field *field, json_t *value)
{
	add_value(field->entries,
	    json_pack("{sO so so}", "value", value, "location", json_string_nocheck(field->location), "directory",
		json_string_nocheck(field->directory)));
}

static int
read_scalar(const struct field *field, json_t *value)
{
	const struct option_row *row = field->row;
	const char *text = json_is_true(value) ? "true" : json_string_value(value);

	if (json_is_null(value))
		return reject(field, "the value is missing");
	if (!text)
		return reject(field, "expected a single value; quote text that begins with [ or {, or contains ': '");
	if (strlen(text) < json_string_length(value) && strcmp(row->name, "stdin-text") != 0)
		return reject(field, "contains a NUL byte");
	const char *why = options_validate(row, text);
	if (row->directive == DIRECTIVE_READS || has_word("script commands file local-dir", row->name)) {
		char *path = definition_join_path(field->directory, text);
		const int fd = local_open(text[0] ? path : "", O_PATH);

		why = fd >= 0 && access(path, R_OK) == 0 ? NULL : local_strerror();
		if (fd >= 0)
			close(fd);
		free(path);
	}
	if (why)
		return document_fail(field->location, row->name, "'%s': %s", text, why);
	if (row->kind != OPTION_FLAG || has_word("true yes on", text))
		add_entry(field, value);
	return 0;
}

/* Like read_scalar(), and frees the text. */
static int
read_text(const struct field *field, char *text)
{
	json_auto_t *value = json_string_nocheck(text);

	free(text);
	return read_scalar(field, value);
}

static int
read_command(const struct field *field, const char *text)
{
	const size_t len = strcspn(text, SHELL_CHARACTERS);
	char *line = xstrndup(text, len);
	struct option_list words = { 0 };
	int code = 0;

	if (text[len + strspn(text + len, "\n")])
		code = reject(field, "no shell interprets this text; use 'shell', or write the arguments as a list");
	else if (!script_split_words(line, &words))
		code = reject(field, "a quote is not closed");
	for (int i = 0; code == 0 && i < words.count; i++)
		code = read_text(field, xstrdup(words.items[i]));
	option_list_free(&words);
	free(line);
	return code;
}

static bool
is_text(const json_t *value)
{
	return json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value);
}

/* Reads {A: b} as the argument A=b, or A:b. */
static int
read_pairs(const struct field *field, json_t *mapping, char separator)
{
	const char *name;
	json_t *value;

	json_object_foreach (mapping, name, value) {
		if (!is_text(value) || strchr(name, separator))
			return document_fail(document_locate(mapping, name), field->row->name,
			    "%s: expected a name with a single value; write '' for an empty one", name);
		const int code = read_text(field, xasprintf("%s%c%s", name, separator, json_string_value(value)));
		if (code)
			return code;
	}
	return 0;
}

static int
read_field(const struct field *field, json_t *value)
{
	const struct option_row *row = field->row;
	const char *separator = row->argument ? strpbrk(row->argument, "=:") : NULL;
	int code = 0;

	if (has_word(NESTED_FIELDS, row->name)) {
		add_entry(field, value);
		return 0;
	}
	if (has_word("command argv args", row->name) && is_text(value))
		return read_command(field, json_string_value(value));
	if (separator && json_is_object(value) && (row->kind == OPTION_LIST || json_object_size(value) == 1))
		return read_pairs(field, value, *separator);
	if (!json_is_array(value) || (row->kind != OPTION_LIST && json_array_size(value) > 0))
		return read_scalar(field, value);
	for (size_t i = 0; code == 0 && i < json_array_size(value); i++)
		code = read_scalar(field, json_array_get(value, i));
	return code;
}

/* Sets field->row, or prints the error for an unknown key. */
static int
find_row(struct field *field, const char *key, const struct definition_kind *kind)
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
		return document_fail(field->location, key, "not allowed here; %s", hint ? hint : "see zkq-yaml(5)");
	for (int table = 0; options.tables[table]; table++)
		for (const struct option_row *row = options.tables[table]; row->name; row++)
			nearest_consider(&nearest, row->name);
	const struct option_row *same = task_options_find_field(key);
	if (same || (!hint && nearest.name[0]))
		return document_fail(field->location, key, "unknown field; did you mean '%s'?",
		    same ? same->name : nearest.name);
	return document_fail(field->location, key, "unknown field; %s", hint ? hint : "see zkq-yaml(5)");
}

/* Removes the inherited alternatives to a field. own has the earlier fields of the same mapping. */
static int
drop_alternatives(json_t *definition, const json_t *own, const struct field *field)
{
	const char *name = field->row->name, *other;
	json_t *entries;
	void *next;

	for (size_t i = 0; i < sizeof alternatives / sizeof *alternatives; i++)
		json_object_foreach_safe(has_word(alternatives[i], name) ? definition : NULL, next, other, entries)
		{
			if (!other[0] || !has_word(alternatives[i], other))
				continue;
			if (json_object_get(own, other))
				return document_fail(field->location, name, "cannot be combined with '%s'", other);
			json_object_del(definition, other);
		}
	return 0;
}

static int
read_fields(json_t *definition, json_t *mapping, const char *directory, const struct definition_kind *kind)
{
	json_auto_t *own = json_object();
	const char *key;
	json_t *value;

	json_object_foreach (mapping, key, value) {
		json_auto_t *entries = json_array();
		struct field field = { .location = document_locate(mapping, key), .entries = entries };

		/* As in Docker Compose, such a field holds values for aliases. */
		if (has_prefix(key, "x-"))
			continue;
		field.directory =
		    strcmp(key, "local-dir") == 0 ? directory : definition_text(definition, "", "directory");
		int code = find_row(&field, key, kind);
		if (code == 0)
			code = read_field(&field, value);
		if (code == 0 && json_array_size(entries))
			code = drop_alternatives(definition, own, &field);
		if (code)
			return code;
		json_t *inherited = has_word(CUMULATIVE_FIELDS, key) ? json_object_get(definition, key) : NULL;
		if (json_array_size(entries))
			json_array_extend(put_value(definition, key, inherited ? json_copy(inherited) : json_array()),
			    entries);
		else
			json_object_del(definition, key);
		put_bool(own, key, true);
	}
	return 0;
}

int
definition_read(json_t *definition, json_t *mapping, const char *location, const char *directory,
    const struct definition_kind *kind)
{
	const char *local = get_string(mapping, "local-dir");

	if (!json_is_object(mapping))
		return document_fail(location, NULL, "expected indented fields, such as 'command: ./report.sh'");
	char *own_directory = local ? definition_join_path(directory, local) : xstrdup(directory);
	const struct field self = { .location = location, .directory = own_directory, .entries = json_array() };
	add_entry(&self, mapping);
	put_value(definition, "", self.entries);
	free(own_directory);
	if (local)
		json_object_del(definition, "send");
	return read_fields(definition, mapping, directory, kind);
}
