/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/cron/compare.h"

#include <stdio.h>
#include <string.h>

#include "base/conf.h"
#include "base/jsonout.h"
#include "base/options.h"

#define KEY_SIZE 256

/* JSON text. libzkq writes equal values in the same way, so they can be compared as text. len 0 = absent. */
struct value {
	const char *text;
	size_t len;
};

struct comparison {
	bool lost;    /* the existing schedule has a setting that the wanted one lacks or contradicts */
	bool missing; /* the reverse */
	char *differences;
};

static struct value
member(struct value object, const char *key)
{
	struct value value = { 0 };

	value.text = object.len ? jsontext_member(object.text, object.len, key, &value.len) : NULL;
	return value.text ? value : (struct value){ "", 0 };
}

static bool
is_equal(struct value a, struct value b)
{
	return a.len == b.len && memcmp(a.text, b.text, a.len) == 0;
}

static bool
is_same_member(struct value a, struct value b, const char *key)
{
	return is_equal(member(a, key), member(b, key));
}

/* Advances *rest, which starts as an object, past its next member. False at the end. */
static bool
next_key(struct value *rest, char key[KEY_SIZE])
{
	const char *start = memchr(rest->text, '"', rest->len), *end = rest->text + rest->len;
	const size_t len = start ? jsontext_value(start, (size_t)(end - start)) : 0;
	const char *colon = len ? memchr(start + len, ':', (size_t)(end - start) - len) : NULL;

	if (!colon)
		return false;
	snprintf(key, KEY_SIZE, "%.*s", (int)len - 2, start + 1);
	rest->text = colon + 1 + jsontext_value(colon + 1, (size_t)(end - colon - 1));
	rest->len = (size_t)(end - rest->text);
	return true;
}

/* Whether the value is absent, or one that is stored even if the user has not asked for it. */
static bool
is_default(const char *key, struct value value)
{
	static const char *const defaults[][2] = { { "overlap", "\"skip\"" }, { "catch_up", "\"last\"" },
		{ "priority", "5" }, { "kill_grace", "30.0" }, { "SHELL", "\"/bin/sh\"" } };

	for (size_t i = 0; i < sizeof defaults / sizeof *defaults; i++)
		if (strcmp(key, defaults[i][0]) == 0 &&
		    is_equal(value, (struct value){ defaults[i][1], strlen(defaults[i][1]) }))
			return true;
	return value.len == 0;
}

static bool
is_option_given(const char *key)
{
	char option[KEY_SIZE];

	snprintf(option, sizeof option, "%s", key);
	for (char *underscore; (underscore = strchr(option, '_'));)
		*underscore = '-';
	return options_given(option);
}

static void
compare_member(struct comparison *result, const char *key, struct value existing, struct value wanted)
{
	const size_t used = strlen(result->differences);

	if (is_equal(existing, wanted) || (is_default(key, existing) && is_default(key, wanted)))
		return;
	result->lost |= !is_default(key, existing);
	result->missing |= !is_default(key, wanted) || is_option_given(key);
	snprintf(result->differences + used, COMPARE_TEXT - used, "%s%s", used ? ", " : "", key);
}

/* ignored: keys, separated by spaces. */
static void
compare_objects(struct comparison *result, struct value existing, struct value wanted, const char *ignored)
{
	char key[KEY_SIZE];

	for (struct value rest = existing; next_key(&rest, key);)
		if (!has_word(ignored, key))
			compare_member(result, key, member(existing, key), member(wanted, key));
	for (struct value rest = wanted; next_key(&rest, key);)
		if (!has_word(ignored, key) && !member(existing, key).len)
			compare_member(result, key, member(existing, key), member(wanted, key));
}

/* The last element of argv: the shell before it does not make a line another job. */
static struct value
command_of(struct value task)
{
	struct value argv = member(task, "argv"), word = { "", 0 };

	if (!argv.len)
		argv = member(task, "argv_base64");
	for (size_t at = 1, len; at < argv.len && (len = jsontext_value(argv.text + at, argv.len - at)); at += len + 1)
		word = (struct value){ argv.text + at, len };
	return word;
}

enum schedule_match
compare_records(const char *existing_json, const char *wanted_json, char differences[COMPARE_TEXT])
{
	const struct value existing = { existing_json, strlen(existing_json) };
	const struct value wanted = { wanted_json, strlen(wanted_json) };
	const struct value old_task = member(existing, "task"), new_task = member(wanted, "task");
	struct comparison options = { .differences = differences }, variables = options;

	*differences = '\0';
	if (!is_equal(command_of(old_task), command_of(new_task)) || !is_same_member(old_task, new_task, "stdin") ||
	    !is_same_member(old_task, new_task, "stdin_base64"))
		return MATCH_NONE;
	compare_objects(&options, existing, wanted, "v by at task rule exceptions");
	compare_objects(&options, old_task, new_task, options_given("name") ? "v env" : "v env name");
	compare_objects(&variables, member(old_task, "env"), member(new_task, "env"), "");
	if (member(old_task, "where").len && member(new_task, "where").len &&
	    !is_same_member(old_task, new_task, "where"))
		return MATCH_OTHER_WORKERS;
	if (!is_same_member(existing, wanted, "times") || !is_same_member(existing, wanted, "zone"))
		return MATCH_OTHER_TIMES;
	if (variables.lost || variables.missing || (options.lost && options.missing))
		return MATCH_CONFLICT;
	return options.lost ? MATCH_HAS_MORE : options.missing ? MATCH_HAS_LESS : MATCH_IDENTICAL;
}
