/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_name.c: formats and recognizes the names of runs with values.
 */
#include "config.h"

#include "lib/reader/run_name.h"

#include <string.h>

#include "base/words.h"

#define NAME_BYTES_MAX 128 /* of the field "name" of a task */
#define SHORTEST_VALUE 8   /* a value is not shortened to less than this, including ELLIPSIS */
#define ELLIPSIS "..."

static bool
is_continuation_byte(char byte)
{
	return ((unsigned char)byte & 0xc0) == 0x80;
}

/* Writes at most limit bytes and a NUL to word. */
static void
format_value(const char *value, size_t limit, char word[NAME_BYTES_MAX + 1])
{
	size_t len = 0;

	for (; *value; value++) {
		if (is_continuation_byte(*value))
			continue;
		if (len == limit) {
			strcpy(word + limit - strlen(ELLIPSIS), ELLIPSIS);
			return;
		}
		word[len++] = strchr(PLAIN_WORD_CHARACTERS, *value) ? *value : '_';
	}
	word[len] = '\0';
}

/* Writes the name with values of at most limit bytes each. Returns false if it had to be cut. */
static bool
format_name(const char *schedule, json_t *values, size_t limit, char name[NAME_BYTES_MAX + 2])
{
	char word[NAME_BYTES_MAX + 1];
	const char *parameter;
	json_t *value;

	name[0] = '\0';
	append_format(name, NAME_BYTES_MAX + 2, "", "%s", schedule);
	json_object_foreach (values, parameter, value) {
		format_value(json_string_value(value), limit, word);
		append_format(name, NAME_BYTES_MAX + 2, " ", "%s=%s", parameter, word);
	}
	return strlen(name) <= NAME_BYTES_MAX;
}

const char *
run_name_format(struct arena *arena, const char *schedule, json_t *values)
{
	char name[NAME_BYTES_MAX + 2];

	for (size_t limit = NAME_BYTES_MAX; limit >= SHORTEST_VALUE; limit--)
		if (format_name(schedule, values, limit, name))
			return arena_string(arena, name);

	/* There are too many values, so the last ones are left out. */
	name[NAME_BYTES_MAX - strlen(ELLIPSIS)] = '\0';
	return arena_printf(arena, "%.*s " ELLIPSIS, (int)(strrchr(name, ' ') - name), name);
}

const char *
run_name_without_values(const char *name, const char *schedule)
{
	if (!name || !schedule || !has_prefix(name, schedule) || name[strlen(schedule)] != ' ')
		return name;

	const char *parameter = name + strlen(schedule) + 1;
	return parameter[strcspn(parameter, " =")] == '=' ? schedule : name;
}
