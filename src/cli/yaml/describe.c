/* SPDX-License-Identifier: Apache-2.0 */
/*
 * describe.c: finds the options that yield the members of a task.
 */
#include "config.h"

#include "cli/yaml/describe.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/words.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"

/* The members that zkq derives from others, or that describe_task() handles before the rest. */
#define DERIVED_MEMBERS \
	"v by at sig schedule job_files job_size argv argv_base64 script script_returns " \
	"stdin stdin_base64 warn_before " FILE_MEMBERS

/* Returns a copy in which numbers are strings, and an array of one element is that element. */
static json_t *
format_value(json_t *value)
{
	const char *key;
	json_t *member;

	if (json_is_number(value))
		return json_sprintf("%.15g", json_number_value(value));
	if (json_array_size(value) == 1)
		return format_value(json_array_get(value, 0));
	json_t *copy = json_copy(value);
	json_object_foreach (value, key, member)
		put_value(copy, key, format_value(member));
	return copy;
}

static json_t *
format_size(const json_t *value)
{
	static const char *const units[] = { "", "K", "M", "G", "T" };
	long long amount = (long long)json_number_value(value);
	size_t unit = 0;

	for (; amount % 1024 == 0 && unit + 1 < sizeof units / sizeof *units; unit++)
		amount /= 1024;
	return json_sprintf("%lld%s", amount, units[unit]);
}

/* Returns KEY or the decoded KEY_base64 as a new string, or NULL. */
static json_t *
decode_member(const json_t *object, const char *key)
{
	size_t len = 0;
	char *data = get_bytes(object, key, &len);
	json_t *text = json_stringn_nocheck(data, len);

	free(data);
	return text;
}

static void
describe_command(const json_t *task, json_t *mapping)
{
	json_auto_t *argv = json_array();
	const char *program, *option;
	json_t *text;

	json_array_extend(argv, json_object_get(task, "argv"));
	EACH_ITEM (word, json_object_get(task, "argv_base64")) {
		json_auto_t *encoded = json_pack("{sO}", "word_base64", word);

		json_array_append_new(argv, decode_member(encoded, "word"));
	}
	if (json_unpack(argv, "[s]", &program) != 0)
		return;
	if (get_bool(task, "script") && !has_prefix(program, "./"))
		json_array_set_new(argv, 0, json_sprintf("./%s", program));
	if (json_unpack(argv, "[sso!]", &program, &option, &text) == 0 && strcmp(program, "/bin/sh") == 0 &&
	    strcmp(option, "-c") == 0)
		json_object_set(mapping, "shell", text);
	else if (get_bool(task, "script") || program[0] == '/' || !strpbrk(program, "/."))
		json_object_set(mapping, "command", argv);
	else
		json_object_set(mapping, "argv", argv);
}

/* Returns false if no option yields the member. */
static bool
describe_member(const json_t *task, const char *key, json_t *value, json_t *mapping)
{
	const struct option_row *row = task_options_find_field(key);
	char time[DURATION_SIZE];

	if (strcmp(key, "mode") == 0 && has_any(task, key, "non-exclusive at-most-once")) {
		put_bool(mapping, json_string_value(value), true);
		return true;
	}
	/* The options would resolve these against the clock or the current directory. */
	if (!row || has_word("start_at start_by", key) ||
	    (has_word("stdout stderr", key) && get_string_or(task, key, "")[0] != '/' && !get_string(task, "cwd")))
		return false;
	if (row->kind == OPTION_TIME)
		put_string(mapping, row->name, duration_exact(get_ms(task, key, 0), time));
	else if (strcmp(key, "warn_signal") == 0 && json_object_get(task, "warn_before"))
		put_format(mapping, row->name, "%s@%s", json_string_value(value),
		    duration_exact(get_ms(task, "warn_before", 0), time));
	else
		put_value(mapping, row->name, format_value(value));
	if (strcmp(key, "resources") == 0 && json_object_del(json_object_get(mapping, row->name), "mem") == 0)
		put_value(mapping, "mem", format_size(json_object_get(value, "mem")));
	if (json_is_object(value) && json_object_size(json_object_get(mapping, row->name)) == 0)
		json_object_del(mapping, row->name);
	return true;
}

void
describe_task(const json_t *task, json_t *mapping)
{
	json_auto_t *rest = json_object(), *files = copy_members(json_object(), task, FILE_MEMBERS);
	const char *key;
	json_t *value;

	describe_command(task, mapping);
	json_object_set_new(mapping, "stdin-text", decode_member(task, "stdin"));
	json_object_foreach ((json_t *)task, key, value)
		if (!has_word(DERIVED_MEMBERS, key) && !json_is_null(value) && !json_is_false(value) &&
		    !describe_member(task, key, value, mapping))
			json_object_set(rest, key, value);
	if (json_object_size(files))
		json_object_set(mapping, "files", files);
	char *text = xcheck(json_dumps(rest, JSON_SORT_KEYS));
	put_string(mapping, "json", json_object_size(rest) ? text : NULL);
	free(text);
}
