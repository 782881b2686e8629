/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.h: the access keys of a tree, and the ACL of each znode that zkq creates. ZooKeeper ACLs are not inherited, so
 * every create operation gets its ACL from acl_for(). Pure. See "Keys" in PROTOCOL.md.
 *
 * An admin key has all rights. Every other key is "limited", and its name determines its rights: QUEUE, read,
 * QUEUE.read, worker, QUEUE.worker or store.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "codec/raw.h"
#include "core/model/key_role.h"
#include "core/model/limits.h"
#include "core/util/arena.h"

struct access_key {
	const char *id;   /* "NAME:HASH", in the format of ZooKeeper's digest scheme */
	const char *seal; /* of a limited key: proves to its holder that the tree is genuine (trust.h) */
	enum key_role role;
	char queue[QUEUE_NAME_MAX + 1]; /* the only queue for which the key is valid; "" = all */
	bool ours;                      /* this process has the secret */
};

/* The access keys of a tree, as listed in the record of its root znode. */
struct keys {
	int format;      /* tree format version; 0 = no tree, or one that is being imported */
	bool is_foreign; /* the root exists, but its data is no record of zkq */
	int count;       /* 0 = the root lists no access keys */
	bool open;       /* if count is 0: the root grants all permissions to world:anyone, and new znodes do too */
	struct access_key *list; /* the admin keys come first; keys with the same name are sorted newest first */
	bool closing;            /* "zkq admin secure" is in progress, so the tree still counts as unprotected */
	int64_t restored_ms;     /* as in struct rec_root */
	int64_t root_czxid;
	int32_t root_acl_version;
	struct arena arena;
};

#define PERM_ALL (PERM_READ | PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN)
/* The end of the id of a placeholder; see acl_is_placeholder(). */
#define PLACEHOLDER_HASH ":removed"
/* All access keys, the seals of the admin keys (trust.h), and one entry for world read access. */
#define ACL_MAX (2 * KEYS_MAX + LIMITED_KEYS_MAX + 1)

/*
 * Replaces keys, which must be initialized or zero, with those that root lists. auth contains the access keys of this
 * process, one "digest:NAME:SECRET" per line.
 */
void acl_load_keys(struct keys *keys, const struct rec_root *root, const char *auth);
/*
 * Like acl_load_keys(), from the len bytes of a root znode's data. An invalid record yields no access keys. Also sets
 * is_foreign.
 */
void acl_read_keys(struct keys *keys, const char *data, size_t len, const char *auth);
/* Frees the memory of keys, and sets it to zero. */
void acl_free_keys(struct keys *keys);
/* Returns whether the tree has a worker key that is valid for only one queue. */
bool acl_has_queue_workers(const struct keys *keys);

/* Sets the role and queue of key from the name of a limited key or from its id. Returns false if it is invalid. */
bool acl_parse_name(const char *name, struct access_key *key);
/*
 * Returns whether the id is the placeholder of a removed QUEUE.worker key. No secret has this id. It takes the place of
 * the key in the ACLs of assignment znodes, so that trust_worker_queue() still limits them to that queue.
 */
bool acl_is_placeholder(const char *id);
/* Returns whether two names or ids of access keys have the same name. */
bool acl_same_name(const char *a, const char *b);
/*
 * Computes the ZooKeeper digest id of an access key, which is len bytes of the form "digest:NAME:SECRET". Returns false
 * if the key is malformed or its name is too long.
 */
bool acl_key_id(const char *key, size_t len, char id[KEY_ID_MAX + 1]);
/* Writes the fingerprint of an access key: a prefix of its id, for display. Returns the length as snprintf() does. */
int acl_key_fingerprint(const char *id, char *mark, size_t size);
/* Writes the fingerprints of keys (one access key per line), separated by spaces. Omits those that do not fit. */
void acl_key_fingerprints(const char *keys, char *marks, size_t size);
/* Returns the line of keys (one access key per line) whose access key has the given id, or NULL. */
const char *acl_find_key(const char *keys, const char *id);

/* Returns whether this process has limited keys of the tree, but no admin key. */
bool acl_is_limited(const struct keys *keys);
/* Returns whether this process has the key QUEUE.worker of this queue. */
bool acl_has_worker_key(const struct keys *keys, const char *queue);
/* Returns false if this process has only limited keys, and none of them is valid for the queue. */
bool acl_sees_queue(const struct keys *keys, const char *queue);
/* Returns the name of the access key that this process lacks if it was denied access to a znode. */
const char *acl_missing_key(const struct keys *keys, enum node_kind kind, const char *queue, bool write);

/* Returns true if the ACL grants all permissions to every client. */
bool acl_is_open(const struct raw_acl *acl, int count);
/*
 * Returns the permissions (PERM_*) of an access key on a znode. queue is the queue that the znode belongs to, and is
 * ignored for kinds that belong to none. For NODE_ASSIGNMENT, it is the queue of its worker's key, or "".
 */
int acl_rights(const struct access_key *key, enum node_kind kind, const char *queue);
/*
 * Fills acl for a new znode and returns the number of entries, which point into keys. If the tree lists no access keys,
 * an authenticated session restricts the znode to its own credentials, unless the root is open; otherwise the znode is
 * open to every client.
 */
int acl_for(enum node_kind kind, const char *queue, const struct keys *keys, bool authenticated,
    struct raw_acl acl[ACL_MAX]);
