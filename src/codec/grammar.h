/* SPDX-License-Identifier: Apache-2.0 */
/*
 * grammar.h: checks of names that need not end with a NUL. Most callers use the checks of path.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Kinds of bytes; a set is some of them. Listings of many tasks are checked byte for byte, so this must be quick. */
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
#define SEQUENCE_DIGITS 10 /* that ZooKeeper appends */

/* Whether all bytes are of set, at least one and at most max. */
bool all_of(const char *name, size_t len, int set, size_t max);
bool queue_ok(const char *name, size_t len);
bool worker_ok(const char *name, size_t len);
bool inc_ok(const char *inc, size_t len);
bool token_ok(const char *token, size_t len); /* <12>, <12>x<index> or <12>_<number> */
/* <uuid>-n_<seq>; digits false: <uuid>-n_, as given to a sequential create. */
bool candidate_ok(const char *name, size_t len, bool digits);
/* Whether ZooKeeper takes it as the name of a znode, and it has at most max bytes. */
bool znode_name_ok(const char *name, size_t len, size_t max);
