/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf.h: finds and reads configuration files: sections of "key = value" lines, with comments after ; or # (see
 * zkq.conf(5)). The option tables of options.h define the meaning of the settings.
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
	struct conf_value *values; /* in the order in which they were read */
	int count;
	char **sections; /* the distinct sections in that order, including those without settings */
	int section_count;
};

#define CONF_NO_FILE "/dev/null" /* a configuration file name that means "read no file" */

/*
 * Appends the settings of file to conf. With may_be_missing, a missing file is not an error. Never blocks on a FIFO or
 * device. A setting may not appear twice in one file, but may override an earlier file. Returns false on error, with
 * "file:line: problem" in why.
 */
bool conf_read(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size);
/* Like conf_read(), but when running as root, rejects a file that another user can change; see trusted_path.h. */
bool conf_read_trusted(struct conf *conf, const char *file, bool may_be_missing, char *why, size_t why_size);

#define CONF_SYSTEM_DIRECTORY SYSCONFDIR "/zkq"
#define CONF_SYSTEM_FILE CONF_SYSTEM_DIRECTORY "/zkq.conf"

/* The configuration files of a program. */
struct conf_location {
	const char *file; /* the only file to read (borrowed); NULL = the system file and the user's file */
	bool service; /* when running as root, ignore the home directory and reject files that other users can change */
	char *directories[3]; /* the directories of the files, the user's first; NULL-terminated */
};

/* Determines which files to read. file may be NULL or empty for the defaults. Release with conf_location_free(). */
void conf_locate(struct conf_location *location, const char *file, bool service);
void conf_location_free(struct conf_location *location);
/* Reads all files of the location, with errors as in conf_read(). The user's file overrides the system file. */
bool conf_read_all(struct conf *conf, const struct conf_location *location, char *why, size_t why_size);

void conf_free(struct conf *conf);
/* Returns the last value read for key in section, or NULL if there is none. */
const struct conf_value *conf_find(const struct conf *conf, const char *section, const char *key);
/* Returns NAME if section has the form "KIND NAME", such as "render" in "queue render"; otherwise NULL. */
const char *conf_name(const char *section, const char *kind);
/* Returns true if any zkq program uses this section. Every [queue NAME] section is known. */
bool conf_section_known(const char *section);
/* Returns whether the value of a setting is a shell command, which no comment may follow on its line. */
bool conf_is_command(const char *key);

/*
 * Returns the edit distance of a and b: the number of insertions, deletions, substitutions and swaps of adjacent
 * characters (optimal string alignment). Only the first 63 characters of each are compared.
 */
int conf_distance(const char *a, const char *b);
/*
 * Finds a "did you mean" suggestion. Set wanted in a zeroed structure and pass each valid name to nearest_consider().
 * name is then the closest one of which wanted is a misspelling or a prefix, or "" if there is none.
 */
struct nearest {
	const char *wanted;
	int cost;
	char name[72];
};
void nearest_consider(struct nearest *nearest, const char *name);
