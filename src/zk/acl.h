/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.h: access key ids, and the ACL of each znode that zkq creates. ZooKeeper ACLs are not inherited, so every create
 * operation gets its ACL from acl_for().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "codec/raw.h"
#include "core/limits.h"

/* The access keys of a tree, as listed in the record of its root znode. */
struct keys {
	int format; /* tree format version; 0 = no tree, or one that is being imported */
	int count;  /* number of ids; 0 = the root lists no access keys */
	bool open;  /* if count is 0: the root grants all permissions to world:anyone, and new znodes do too */
	char ids[KEYS_MAX][KEY_ID_MAX + 1]; /* "NAME:HASH", in the format of ZooKeeper's digest scheme */
	bool closing; /* "zkq admin secure" is in progress, so the tree still counts as unprotected */
	int64_t root_czxid;
	int32_t root_acl_version;
};

#define ACL_MAX (2 * KEYS_MAX + 1) /* the access keys, their seals (trust.h), and one entry for world read access */

/* Fills keys from the len bytes of a root znode's data. Data that is not a valid root record yields no access keys. */
void acl_read_keys(struct keys *keys, const char *data, size_t len);
/*
 * Computes the ZooKeeper digest id of an access key, which is len bytes of the form "digest:NAME:SECRET". Returns false
 * if the key is malformed or its name is too long.
 */
bool acl_key_id(const char *key, size_t len, char id[KEY_ID_MAX + 1]);
/* Writes the fingerprint of an access key: a prefix of its id, for display. Returns the length as snprintf() does. */
int acl_key_fingerprint(const char *id, char *mark, size_t size);
/* Writes the fingerprints of keys (one access key per line), separated by spaces. Omits those that do not fit. */
void acl_key_fingerprints(const char *keys, char *marks, size_t size);
/* Returns true if keys (one access key per line) contains the access key with the given id. */
bool acl_keys_contain(const char *keys, const char *id);
/* Returns true if the ACL grants all permissions to every client. */
bool acl_is_open(const struct raw_acl *acl, int count);
/*
 * Fills acl for a new znode of the given kind and returns the number of entries. The entries point into keys. If the
 * tree lists no access keys, an authenticated session restricts the znode to its own credentials, unless the root is
 * open; otherwise the znode is open to every client.
 */
int acl_for(enum node_kind kind, const struct keys *keys, bool authenticated, struct raw_acl acl[ACL_MAX]);
