/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pin_set.h: the ACLs that a tree with access keys keeps pinned. Pure. See "ACL pins" in PROTOCOL.md.
 *
 * Some versions of ZooKeeper cannot load a snapshot if a znode was created, while the snapshot was being written, with
 * an ACL that no other znode had (ZOOKEEPER-4846). A pin is an empty, permanent znode that holds such an ACL.
 */
#pragma once

#include "zk/acl.h"

/* Below the root. Earlier releases leave this name alone, and never find it inside a queue that they are to remove. */
#define PIN_GRANDPARENT "stats"
#define PIN_PARENT PIN_GRANDPARENT "/pins"

struct pinned_acl {
	const struct raw_acl *entries;
	int count;
	const char *text;   /* the entries in their order, which ZooKeeper distinguishes */
	const char *suffix; /* the end of the names of its pins */
	bool admits_us; /* false during a replacement of the admin key, for the inbox ACLs of the key that we lack */
};

struct pin_set {
	struct pinned_acl *list; /* distinct, and sorted by text; empty if the tree has no access keys */
	int count, room;
	struct pinned_acl admin_only; /* the ACL of both parents of the pins */
	struct arena arena;
};

/*
 * Computes every ACL with which zkq, or a client that follows zkq-znodes(7), creates a znode in a tree with these keys.
 * The set does not refer to keys afterwards. Call pin_set_free().
 */
void pin_set_init(struct pin_set *set, const struct keys *keys);
void pin_set_free(struct pin_set *set);
/* Returns the index of an ACL in set->list, or -1 if it is not to be pinned. */
int pin_set_find(const struct pin_set *set, const struct raw_acl *entries, int count);
/*
 * Returns the index of the ACL that the pin at path holds, or -1 if it holds none of the set. reply is the answer to
 * REQ_ACL. If that is a denial, the name of the pin decides.
 */
int pin_set_identify(const struct pin_set *set, const char *path, const struct raw_reply *reply);
/* Returns whether a path relative to the root, without a leading slash, is PIN_PARENT or lies below it. */
bool pin_set_owns_path(const char *path);
