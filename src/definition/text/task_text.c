/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_text.c: converts shell text and variables between YAML and JSON; see task_text.h.
 */
#include "config.h"

#include "definition/text/task_text.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "codec/task_fields.h"
#include "core/util/alloc.h"

/* "sh -e" ignores the failure of "a" in "a && b", and that of "! a". */
#define EXIT_IF_FAILED "case $? in 0) ;; *) exit $? ;; esac"

/* Returns the length of the name in the $NAME or ${NAME at the start of text, or 0. */
static int
measure_name(const char *text)
{
	if (*text != '$')
		return 0;
	const char *name = text + (text[1] == '{' ? 2 : 1);
	return isdigit((unsigned char)*name) ? 0 : (int)strspn(name, TASK_VARIABLE_LETTERS);
}

bool
task_text_has_variable(const char *text)
{
	for (; *text; text += has_prefix(text, "$$") ? 2 : 1)
		if (measure_name(text))
			return true;
	return false;
}

bool
task_text_has_substitution(const char *text)
{
	for (; *text; text += has_prefix(text, "$$") ? 2 : 1)
		if (has_prefix(text, "$("))
			return true;
	return false;
}

char *
task_text_from_yaml(json_t *task, const char *text, const char **why)
{
	char *result = xmalloc((strlen(text) + 1) * sizeof TASK_REFERENCE), *end = result;

	while (*text) {
		const int len = measure_name(text), braces = text[1] == '{';

		if (len && braces && text[2 + len] != '}') {
			*why =
			    "only $NAME and ${NAME} are expanded; set a default in env, or write $$ for a dollar sign";
			free(result);
			return NULL;
		}
		if (len) {
			end += sprintf(end, TASK_REFERENCE "%.*s}", len, text + 1 + braces);
			text += 1 + len + 2 * braces;
		} else if (has_prefix(text, "$" TASK_REFERENCE)) {
			end = stpcpy(end, TASK_DOLLAR);
			text += 2;
		} else {
			*end++ = *text;
			text += has_prefix(text, "$$") ? 2 : 1;
		}
	}
	*end = '\0';
	if (strstr(result, TASK_REFERENCE))
		put_bool(task, "expand_variables", true);
	return result;
}

static char *
text_to_yaml(const json_t *task, const char *text)
{
	const bool has_references = get_bool(task, "expand_variables");
	char *result = xmalloc(2 * strlen(text) + 1), *end = result;

	while (*text) {
		if (has_references && has_prefix(text, TASK_DOLLAR)) {
			end = stpcpy(end, "$$");
			text += strlen(TASK_DOLLAR);
		} else if (has_references && has_prefix(text, TASK_REFERENCE)) {
			end = stpcpy(end, "${");
			text += strlen(TASK_REFERENCE);
		} else {
			if (measure_name(text) || has_prefix(text, "$$") || has_prefix(text, "$("))
				*end++ = '$';
			*end++ = *text++;
		}
	}
	*end = '\0';
	return result;
}

json_t *
task_value_to_yaml(const json_t *task, json_t *value)
{
	json_t *copy = json_copy(value), *member;
	const char *key;

	if (json_is_string(value)) {
		char *text = text_to_yaml(task, json_string_value(value));

		json_string_set_nocheck(copy, text);
		free(text);
	}
	EACH_ITEM (element, value)
		json_array_set_new(copy, element_index, task_value_to_yaml(task, element));
	json_object_foreach (value, key, member)
		put_value(copy, key, task_value_to_yaml(task, member));
	return copy;
}

char *
task_text_join_commands(const json_t *commands)
{
	size_t size = 1;
	bool needs_check = false;

	EACH_ITEM (item, commands)
		size += json_string_length(item) + sizeof "\n" EXIT_IF_FAILED;
	char *text = xcalloc(size, 1), *end = text;
	EACH_ITEM (item, commands) {
		const char *command = json_string_value(item);

		if (item_index > 0)
			end = stpcpy(end, needs_check ? "\n" EXIT_IF_FAILED "\n" : "\n");
		end = stpcpy(end, command);
		needs_check = strstr(command, "&&") || strstr(command, "! ");
	}
	return text;
}
