/* SPDX-License-Identifier: Apache-2.0 */
/*
 * secrets.h: variables whose values the worker reads from files, and keeps out of ZooKeeper.
 *
 * The configuration of a queue lists "NAME=FILE,...". A task only selects names from that list, so it cannot name a
 * file.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#include "core/model/limits.h"

/*
 * secrets_mask() hides any part of a secret that is at least this many bytes long. Shorter parts would often match
 * ordinary text.
 */
#define SECRET_RUN 8

struct secrets;

struct secret_file {
	char name[SECRET_NAME_MAX + 2], path[PATH_MAX]; /* name has a spare byte, so truncation cannot make it valid */
};

/*
 * Parses the first entry of *list, and advances *list. Returns false if *list is NULL, as it is after the last entry.
 */
bool secrets_next(const char **list, struct secret_file *entry);
/* For option tables: returns NULL, or a static phrase that describes what is wrong with the list. */
const char *secrets_check(const char *list);

/*
 * Selects the named secrets from a list that secrets_check() has accepted, or from none if list is NULL. names ends
 * with NULL. Returns NULL if a name is not in the list. Reads no file. The result may be handed to another thread.
 */
struct secrets *secrets_select(const char *list, const char *const *names);
/*
 * Reads the files, which may block. Returns NULL, or an error message that contains no value and lives as long as
 * secrets.
 */
const char *secrets_read(struct secrets *secrets);
/* After secrets_read() has succeeded: returns the "NAME=VALUE" entries, ending with NULL. */
const char *const *secrets_variables(const struct secrets *secrets);
/*
 * Overwrites each secret value in text, and each part of one that has at least SECRET_RUN bytes, with asterisks.
 * Quotes, backslashes and white space are ignored in both text and values, so that a value is also found in shell
 * traces and JSON. Returns whether anything was found. secrets may be NULL.
 */
bool secrets_mask(const struct secrets *secrets, char *text, size_t len);
/* Frees the result of secrets_select(). secrets may be NULL. */
void secrets_free(struct secrets *secrets);
