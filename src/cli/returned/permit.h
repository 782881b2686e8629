/* SPDX-License-Identifier: Apache-2.0 */
/*
 * permit.h: which stored definitions are the user's own, and what the command line permits a result to do.
 *
 * The patterns of a task may come from a file or from the cluster. Only the arguments of --return on the command line,
 * the named patterns, permit protected files (confine_is_protected()) and writing through a link.
 *
 * A stored definition reads, replaces and deletes local files only if the user has submitted it from the current
 * directory. Notes beside the file of "last" record that, together with the named patterns. The key of a note is the id
 * of a task or job, the result of permit_identify_schedule(), or an origin (submit/origin.h).
 */
#pragma once

#include "base/members.h"

#define PERMIT_HASH_SIZE 33 /* 128 bits in hexadecimal, and a NUL */

/* Each kind has its own file, so that many submissions do not displace the notes about schedules. */
enum permit_kind {
	PERMIT_TASK,
	PERMIT_SCHEDULE,
};

/* Sets the named patterns to an array, which may be NULL, of the arguments of --return on the command line. */
void permit_name(const json_t *patterns);
/* Returns whether a task, or a job in any form, has patterns of files to return. */
bool permit_is_needed(const json_t *definition);
/* Returns whether all such patterns of a definition are also those of another one. */
bool permit_is_within(const json_t *definition, const json_t *other);
/* Returns the named patterns as a borrowed array, which may be NULL. */
const json_t *permit_get_named(void);

/* Writes a collision-resistant hash of a value to text, and returns text. */
const char *permit_hash(const json_t *value, char text[PERMIT_HASH_SIZE]);
/* Records a key and the named patterns for this directory. Errors are ignored: a later command then refuses more. */
void permit_save(enum permit_kind kind, const json_t *key);
/* Returns whether the key was recorded in this directory. Its patterns replace those of an earlier call. */
bool permit_load(enum permit_kind kind, const json_t *key);
/* Records a key for the directories of an earlier key, which need not include the current one. */
void permit_inherit(enum permit_kind kind, const json_t *key, const json_t *earlier);
/* Returns the new key for the task or job of an item of schedule.list, which may be NULL. */
json_t *permit_identify_schedule(const json_t *item);
/* Calls permit_load() with that key. */
bool permit_load_schedule(const json_t *item);
