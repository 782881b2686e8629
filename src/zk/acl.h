/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.h: who may do what with a znode that we create. ZooKeeper's ACLs are not inherited: every create
 * asks here.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "codec/raw.h"
#include "core/limits.h"

/* What the record of the tree's root says: who may open the tree. */
struct keys {
	int format; /* 0 = no tree, or one that is being imported */
	int count;  /* 0 = none */
	bool open;  /* then: everybody may do everything with the root itself, and so with what is created */
	char ids[KEYS_MAX][KEY_ID_MAX + 1]; /* "NAME:HASH", as ZooKeeper's digest scheme has it */
	bool closing;                       /* as in struct rec_root */
	int64_t root_czxid;
	int32_t root_acl_version;
};

#define ACL_MAX (2 * KEYS_MAX + 1) /* the access keys, their seals (trust.h), and read access for everybody */

/* Takes the keys of a root's record; none when it is no such record. */
void acl_read_keys(struct keys *keys, const char *data, size_t len);
/* Writes the id of a key, len bytes "digest:NAME:SECRET". False when it is none, or too long. */
bool acl_key_id(const char *key, size_t len, char id[KEY_ID_MAX + 1]);
/* The beginning of an id, by which people can tell keys apart. Returns the length that it needs, as snprintf() does. */
int acl_key_mark(const char *id, char *mark, size_t size);
/* The same for several keys, a line each: their marks with spaces between. What does not fit is left out. */
void acl_key_marks(const char *keys, char *marks, size_t size);
/* Whether one of the keys, a line each, has that id. */
bool acl_key_presented(const char *keys, const char *id);
bool acl_is_open(const struct raw_acl *acl, int count);
/*
 * The ACL of a znode of that kind, in acl, which borrows from keys; returns its length. Without keys it belongs to all
 * that the session presents (authenticated), or to everybody.
 */
int acl_for(enum node_kind kind, const struct keys *keys, bool authenticated, struct raw_acl acl[ACL_MAX]);
