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
bool queue_ok(const char *name, size_t len);
bool worker_ok(const char *name, size_t len);
bool inc_ok(const char *inc, size_t len);
bool token_ok(const char *token, size_t len); /* 12 characters, optionally followed by x<index> or _<number> */
/* Validates a candidate name, <uuid>-n_<sequence>. If digits is false, expects the prefix of a sequential create. */
bool candidate_ok(const char *name, size_t len, bool digits);
/* Returns true if ZooKeeper accepts name as one component of a path, and it has at most max bytes. */
bool znode_name_ok(const char *name, size_t len, size_t max);
