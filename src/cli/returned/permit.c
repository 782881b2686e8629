/* SPDX-License-Identifier: Apache-2.0 */
/*
 * permit.c: the named patterns, and the per-user file with a line "HASH PATTERNS" for each submission.
 */
#include "config.h"

#include "cli/returned/permit.h"

#include <nettle/base16.h>
#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/last_id.h"
#include "core/util/alloc.h"

#define HASH_LEN BASE16_ENCODE_LENGTH(SHA256_DIGEST_SIZE)

static json_t *given; /* on the command line */
static json_t *named; /* these, and those of permit_load() */

void
permit_name(const json_t *patterns)
{
	json_decref(given);
	json_decref(named);
	given = json_array();
	EACH_ITEM (item, patterns) {
		char *pattern = xstrdup(json_string_value(item));

		/* Each member of a job has its own value for a replacement string such as {}. */
		for (char *start = pattern, *end; (start = strchr(start, '{')) && (end = strchr(start, '}'));) {
			*end = '*';
			memmove(start, end, strlen(end) + 1);
		}
		add_string(given, pattern);
		free(pattern);
	}
	named = json_incref(given);
}

bool
permit_is_needed(const json_t *definition)
{
	static const char *const parts[] = { "task", "job", "options", "defaults", "tasks", "stages", "definition" };
	bool found = json_object_get(definition, "return") != NULL;

	EACH_ITEM (element, definition)
		found = found || permit_is_needed(element);
	for (size_t i = 0; json_is_object(definition) && i < sizeof parts / sizeof *parts; i++)
		found = found || permit_is_needed(json_object_get(definition, parts[i]));
	return found;
}

const json_t *
permit_get_named(void)
{
	return named;
}

/* Identifies a key together with the current directory. Returns false if that has been removed. */
static bool
hash_key(const char *key, char text[HASH_LEN + 1])
{
	char *directory = getcwd(NULL, 0);
	uint8_t digest[SHA256_DIGEST_SIZE];
	struct sha256_ctx context;

	if (!directory)
		return false;
	sha256_init(&context);
	sha256_update(&context, strlen(directory) + 1, (const uint8_t *)directory);
	sha256_update(&context, strlen(key), (const uint8_t *)key);
	sha256_digest(&context, sizeof digest, digest);
	base16_encode_update(text, sizeof digest, digest);
	text[HASH_LEN] = '\0';
	free(directory);
	return true;
}

void
permit_save(const char *key)
{
	char hash[HASH_LEN + 1];
	char *patterns = json_dumps(named, JSON_COMPACT);

	if (hash_key(key, hash))
		last_id_add_note(hash, patterns ? patterns : "[]");
	free(patterns);
}

bool
permit_load(const char *key)
{
	char hash[HASH_LEN + 1];
	char *text = hash_key(key, hash) ? last_id_find_note(hash) : NULL;
	json_auto_t *saved = text ? parse_json(text, 0, NULL) : NULL;

	json_decref(named);
	named = json_array();
	json_array_extend(named, given);
	EACH_ITEM (pattern, saved)
		if (json_is_string(pattern) && !contains_string(named, json_string_value(pattern)))
			json_array_append(named, pattern);
	free(text);
	return saved != NULL;
}

static char *
format_definition(const json_t *schedule)
{
	json_auto_t *definition = copy_members(json_object(), schedule, "task job");

	return xcheck(json_dumps(definition, JSON_COMPACT | JSON_SORT_KEYS));
}

void
permit_save_schedule(const json_t *schedule)
{
	char *key = format_definition(schedule);

	permit_save(key);
	free(key);
}

bool
permit_load_schedule(const json_t *schedule)
{
	char *key = format_definition(schedule);
	const bool found = permit_load(key);

	free(key);
	return found;
}
