/* SPDX-License-Identifier: Apache-2.0 */
/*
 * grammar.h: validates names given as a pointer and a length. path.h has the variants for NUL-terminated strings.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Character classes, combined into sets as bit masks. Validation must be fast, because it runs on every task listing.
 */
enum {
	DIGITS = 1,
	A_TO_F = 2,
	G_TO_Z = 4,
	CAPITALS = 8,
	UNDERSCORE = 16,
	HYPHEN = 32
};
#define HEX (DIGITS | A_TO_F)
#define LOWER_ALNUM (HEX | G_TO_Z)
#define SEQUENCE_DIGITS 10 /* length of the suffix that ZooKeeper appends to a sequential znode */

/* Returns true if name has 1 to max bytes and all of them belong to the character classes in set. */
bool all_of(const char *name, size_t len, int set, size_t max);
/* Validate a queue name, a worker name, and an incarnation (the random id of one run of a worker). */
bool queue_ok(const char *name, size_t len);
bool worker_ok(const char *name, size_t len);
bool inc_ok(const char *inc, size_t len);
/*
 * Validates a token, the unique part of a task id: 12 characters, optionally followed by x<index> for a task in a
 * batch, or _<number> for a member of a job.
 */
bool token_ok(const char *token, size_t len);
/*
 * Validates the name of a dispatcher's znode in the leader election, <uuid>-n_<sequence>. If digits is false, expects
 * the name without the sequence number, as it is passed to a sequential create.
 */
bool candidate_ok(const char *name, size_t len, bool digits);
/* Returns true if ZooKeeper accepts name as one component of a path, and it has at most max bytes. */
bool znode_name_ok(const char *name, size_t len, size_t max);
