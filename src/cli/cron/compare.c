/* SPDX-License-Identifier: Apache-2.0 */
/*
 * compare.c: compares an existing schedule with the one that a crontab line describes.
 */
#include "config.h"

#include "cli/cron/compare.h"

#include <stdio.h>
#include <string.h>

#include "base/conf.h"
#include "base/options.h"
#include "base/words.h"
#include "cli/cron/shell_line.h"

#define KEY_SIZE 256

struct comparison {
	bool lost;    /* the existing schedule has a setting that the wanted one lacks or contradicts */
	bool missing; /* the wanted schedule has a setting that the existing one lacks or contradicts */
	char *differences;
};

static bool
is_equal(const json_t *a, const json_t *b)
{
	return a == b || json_equal(a, b);
}

static bool
is_same_member(const json_t *a, const json_t *b, const char *key)
{
	return is_equal(json_object_get(a, key), json_object_get(b, key));
}

/* Returns whether the member is absent, or has a value that is stored even if the user has not asked for it. */
static bool
is_default(const json_t *object, const char *key)
{
	if (strcmp(key, "overlap") == 0 && has_string(object, key, "skip"))
		return true;
	if (strcmp(key, "catch_up") == 0 && has_string(object, key, "last"))
		return true;
	if (strcmp(key, "SHELL") == 0 && has_string(object, key, "/bin/sh"))
		return true;
	if (strcmp(key, "priority") == 0)
		return get_int(object, key, 5) == 5;
	if (strcmp(key, "kill_grace") == 0)
		return get_ms(object, key, 30000) == 30000;
	return !json_object_get(object, key);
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
compare_member(struct comparison *result, const char *key, const json_t *existing, const json_t *wanted)
{
	if (is_same_member(existing, wanted, key) || (is_default(existing, key) && is_default(wanted, key)))
		return;
	result->lost |= !is_default(existing, key);
	result->missing |= !is_default(wanted, key) || is_option_given(key);
	append_format(result->differences, COMPARE_TEXT, ", ", "%s", key);
}

/* Compares the members of two objects, except those in 'ignored', a space-separated list of names. */
static void
compare_objects(struct comparison *result, json_t *existing, json_t *wanted, const char *ignored)
{
	const char *key;
	const json_t *value;

	json_object_foreach (existing, key, value)
		if (!has_word(ignored, key))
			compare_member(result, key, existing, wanted);
	json_object_foreach (wanted, key, value)
		if (!has_word(ignored, key) && !json_object_get(existing, key))
			compare_member(result, key, existing, wanted);
}

static const char *
get_argument(const json_t *argv, size_t index)
{
	const char *text = json_string_value(json_array_get(argv, index));

	return text ? text : "";
}

static bool
is_shell(const json_t *task, const char *program)
{
	const char *slash = strrchr(program, '/');

	return has_word("sh bash dash ksh zsh", slash ? slash + 1 : program) ||
	    has_string(json_object_get(task, "env"), "SHELL", program);
}

/*
 * Returns TEXT for "SHELL -c TEXT", because another shell does not make a line another job, and the program if it has
 * no arguments. Any other command is identified by its whole argv.
 */
static const json_t *
command_of(const json_t *task)
{
	const json_t *argv = json_object_get(task, "argv");
	const size_t count = json_array_size(argv);
	const size_t shell = strcmp(get_argument(argv, 2), WAIT_FOR_DESCENDANTS) == 0 ? 3 : 0;
	const bool is_script = count == shell + 3 && is_shell(task, get_argument(argv, shell)) &&
	    strcmp(get_argument(argv, shell + 1), "-c") == 0;

	if (is_script || count == 1)
		return json_array_get(argv, count - 1);
	return argv ? argv : json_object_get(task, "argv_base64");
}

enum schedule_match
compare_records(json_t *existing, json_t *wanted, char differences[COMPARE_TEXT])
{
	json_t *old_task = json_object_get(existing, "task"), *new_task = json_object_get(wanted, "task");
	struct comparison options = { .differences = differences }, variables = options;
	char ignored[KEY_SIZE];

	*differences = '\0';
	if (!is_equal(command_of(old_task), command_of(new_task)) || !is_same_member(old_task, new_task, "stdin") ||
	    !is_same_member(old_task, new_task, "stdin_base64"))
		return MATCH_NONE;
	compare_objects(&options, existing, wanted, "v by at task rule exceptions");
	/* With a digest, the archives need not be compared, and they contain modification times. */
	snprintf(ignored, sizeof ignored, "v env%s%s", options_given("name") ? "" : " name",
	    get_string(new_task, "files_digest") ? " files_base64 inputs" : "");
	compare_objects(&options, old_task, new_task, ignored);
	compare_objects(&variables, json_object_get(old_task, "env"), json_object_get(new_task, "env"), "");
	if (json_object_get(old_task, "where") && json_object_get(new_task, "where") &&
	    !is_same_member(old_task, new_task, "where"))
		return MATCH_OTHER_WORKERS;
	if (!is_same_member(existing, wanted, "times") || !is_same_member(existing, wanted, "zone"))
		return MATCH_OTHER_TIMES;
	if (variables.lost || variables.missing || (options.lost && options.missing))
		return MATCH_CONFLICT;
	if (options.lost)
		return MATCH_HAS_MORE;
	return options.missing ? MATCH_HAS_LESS : MATCH_IDENTICAL;
}
