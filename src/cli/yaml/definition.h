/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.h: the validated fields of one mapping of zkq-yaml(5), such as a stage, with those that it inherits.
 *
 * A definition is a JSON object with an array of entries for each field, one for each time that the option would be
 * given on a command line. An entry has a "value", its "location" for messages, and the absolute "directory" to which a
 * path in it is relative. The field "" has one entry, for the mapping itself.
 */
#pragma once

#include "cli/yaml/document.h"

/* The fields that a kind of mapping has in addition to the options of a task and of a job. */
struct definition_kind {
	const struct option_row *starts; /* the options that decide when it runs */
	const char *fields;              /* fields that are no options, separated by spaces */
};

/* Returns path, which is absolute or relative to directory, as a new string. */
char *definition_join_path(const char *directory, const char *path);
/* Returns the new absolute path of the directory of a file. For a pipe, that is the current directory. */
char *definition_directory_of(const char *path);
/* Calls local_confine() for a file that the command line names, and permits its directory. */
void definition_confine(const char *path);
/*
 * Validates a mapping whose paths are relative to directory, and adds its fields to definition, in which they override
 * or extend the inherited ones. Returns 0, or the exit code after printing an error.
 */
int definition_read(json_t *definition, json_t *mapping, const char *location, const char *directory,
    const struct definition_kind *kind);
/* Returns a member of the last entry of a field, such as its "value", or NULL. */
json_t *definition_get(const json_t *definition, const char *field, const char *member);
/* Like definition_get(), for a string. */
const char *definition_text(const json_t *definition, const char *field, const char *member);
/* Prints an error about a field, or about the mapping if it lacks that field. Returns the exit code. */
int definition_fail(const json_t *definition, const char *field, const char *problem);
