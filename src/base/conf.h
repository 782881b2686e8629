/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf.h: configuration files: sections of "key = value", comments after ; or # (see zkq.conf(5)). What keys mean is in
 * the tables of options.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct conf_value {
	char *section, *key, *text;
	char *file;
	int line;
};

struct conf {
	struct conf_value *values; /* in the order of reading */
	int count;
};

#define CONF_NO_FILE "/dev/null" /* as the name of a file: nothing is read */

/*
 * Adds the values of file. A missing one adds none when it may be missing. Never blocks on what is no file. Returns
 * true, or false with one line "file:line: what is wrong" in why. A key that stands twice in a file is wrong; a later
 * file may repeat one of an earlier.
 */
bool conf_read(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size);
/* Like conf_read(), but root refuses a file that another user can change or replace; see trusted_path.h. */
bool conf_read_trusted(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size);

#define CONF_SYSTEM_DIRECTORY SYSCONFDIR "/zkq"
#define CONF_SYSTEM_FILE CONF_SYSTEM_DIRECTORY "/zkq.conf"

/* The configuration files of a program. */
struct conf_location {
	const char *file;     /* the only one, borrowed; NULL = the system's and the user's */
	bool service;         /* as root, ignore the home directory and refuse files that other users can change */
	char *directories[3]; /* of the files, the user's first; ends with NULL */
};

/* file may be NULL or empty. Release the location with conf_location_free(). */
void conf_locate(struct conf_location *location, const char *file, bool service);
void conf_location_free(struct conf_location *location);
/* Reads the files of the location, with the result of conf_read(). The user's file overrides the system's. */
bool conf_read_all(struct conf *conf, const struct conf_location *location, char *why, size_t why_size);

void conf_free(struct conf *conf);
/* The last value of the key, or NULL. */
const struct conf_value *conf_find(const struct conf *conf, const char *section, const char *key);
/* The name in a section of that kind: "render" of "queue render" for "queue"; NULL = it is another section. */
const char *conf_name(const char *section, const char *kind);
/* Whether any of our programs has that section; [queue NAME] has a name of its own. */
bool conf_section_known(const char *section);

/* Returns whether word is in a list of words that are separated by spaces. */
bool has_word(const char *words, const char *word);
/*
 * How many letters must be changed, put in or left out, or swapped with their neighbour, to make a from b; for hints.
 * Looks at 63 of each.
 */
int conf_distance(const char *a, const char *b);
/*
 * Of the names that nearest_consider() was told, the one that wanted may be a slip for, or the beginning of; "" = none.
 */
struct nearest {
	const char *wanted;
	int cost;
	char name[72];
};
void nearest_consider(struct nearest *nearest, const char *name);
