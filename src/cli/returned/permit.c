/* SPDX-License-Identifier: Apache-2.0 */
/*
 * permit.c: the named patterns, and the notes. A note is an object with the patterns by the hash of each directory.
 */
#include "config.h"

#include "cli/returned/permit.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/last_id.h"
#include "base/sha256.h"
#include "core/util/alloc.h"

static const char *const note_files[] = { [PERMIT_TASK] = "notes", [PERMIT_SCHEDULE] = "schedules" };
static json_t *notes[PERMIT_SCHEDULE + 1]; /* of each file that has been read */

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

/* Adds the patterns of a task, or of a job in any form, to a set. Returns the set. */
static json_t *
collect_patterns(const json_t *definition, json_t *set)
{
	static const char *const parts[] = { "task", "job", "options", "defaults", "tasks", "stages", "definition",
		"directives" };

	EACH_ITEM (pattern, json_object_get(definition, "return"))
		if (json_is_string(pattern))
			put_bool(set, json_string_value(pattern), true);
	EACH_ITEM (element, definition)
		collect_patterns(element, set);
	for (size_t i = 0; json_is_object(definition) && i < sizeof parts / sizeof *parts; i++)
		collect_patterns(json_object_get(definition, parts[i]), set);
	return set;
}

bool
permit_is_needed(const json_t *definition)
{
	json_auto_t *patterns = collect_patterns(definition, json_object());

	return json_object_size(patterns) > 0;
}

bool
permit_is_within(const json_t *definition, const json_t *other)
{
	json_auto_t *patterns = collect_patterns(other, json_object());
	const size_t count = json_object_size(patterns);

	return json_object_size(collect_patterns(definition, patterns)) == count;
}

const json_t *
permit_get_named(void)
{
	return named;
}

/* ---- notes ---- */

/* Takes ownership of data. */
static const char *
hash_text(char *data, char text[PERMIT_HASH_SIZE])
{
	char hex[SHA256_TEXT_SIZE];

	sha256_hex(data, strlen(data), hex);
	memcpy(text, hex, PERMIT_HASH_SIZE - 1);
	text[PERMIT_HASH_SIZE - 1] = '\0';
	free(data);
	return text;
}

const char *
permit_hash(const json_t *value, char text[PERMIT_HASH_SIZE])
{
	char *data = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY);

	return hash_text(data ? data : xstrdup(""), text);
}

/* Returns false if the current directory has been removed. */
static bool
hash_directory(char text[PERMIT_HASH_SIZE])
{
	char *directory = getcwd(NULL, 0);

	return directory && hash_text(directory, text);
}

static void
on_note(void *all, const char *key, const char *text)
{
	json_object_set_new(all, key, json_string(text));
}

/* Returns a new object, which is empty if there is no note. */
static json_t *
read_note(enum permit_kind kind, const json_t *key)
{
	char hash[PERMIT_HASH_SIZE];
	json_t *note = json_object();

	if (!notes[kind]) {
		notes[kind] = json_object();
		last_id_read_notes(note_files[kind], on_note, notes[kind]);
	}
	json_object_update_new(note, parse_json(get_string_or(notes[kind], permit_hash(key, hash), "{}"), 0, NULL));
	return note;
}

static void
write_note(enum permit_kind kind, const json_t *key, const json_t *note)
{
	char hash[PERMIT_HASH_SIZE];
	char *text = xcheck(json_dumps(note, JSON_COMPACT));

	if (!has_string(notes[kind], permit_hash(key, hash), text))
		last_id_add_note(note_files[kind], hash, text);
	if (notes[kind])
		put_string(notes[kind], hash, text);
	free(text);
}

void
permit_save(enum permit_kind kind, const json_t *key)
{
	/* Only a schedule can come from several directories, so a submission need not read the notes. */
	json_auto_t *note = kind == PERMIT_SCHEDULE ? read_note(kind, key) : json_object();
	char directory[PERMIT_HASH_SIZE];

	if (!hash_directory(directory))
		return;
	json_array_extend(put_value(note, directory, json_array()), named);
	write_note(kind, key, note);
}

bool
permit_load(enum permit_kind kind, const json_t *key)
{
	json_auto_t *note = read_note(kind, key);
	char directory[PERMIT_HASH_SIZE];
	const json_t *saved = hash_directory(directory) ? json_object_get(note, directory) : NULL;

	json_decref(named);
	named = json_array();
	json_array_extend(named, given);
	EACH_ITEM (pattern, saved)
		if (json_is_string(pattern) && !contains_string(named, json_string_value(pattern)))
			json_array_append(named, pattern);
	return saved != NULL;
}

void
permit_inherit(enum permit_kind kind, const json_t *key, const json_t *earlier)
{
	json_auto_t *note = read_note(kind, earlier);

	if (json_object_size(note))
		write_note(kind, key, note);
}

json_t *
permit_identify_schedule(const json_t *item)
{
	json_t *key = copy_members(json_object(), item, "queue name");

	return copy_members(key, json_object_get(item, "schedule"), "task job");
}

bool
permit_load_schedule(const json_t *item)
{
	json_auto_t *key = permit_identify_schedule(item);

	return permit_load(PERMIT_SCHEDULE, key);
}
