/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_change.h: computes the list of access keys that the root's record has after a call of admin.secure. Pure.
 */
#pragma once

#include "zk/trust.h"

struct key_change {
	const char *name;     /* the limited key to change; NULL = the admin keys */
	const char *admin;    /* admin keys, one "digest:NAME:SECRET" per line; without name, they replace the tree's */
	const char *limited;  /* limited keys in the same form; with name, at most the one to add */
	const char *queue;    /* with name: all keys of this queue that have another name are removed; or NULL */
	int keep;             /* with name: how many of the newest keys with that name remain */
	bool placeholder;     /* with name: the keys that remain are replaced by a placeholder */
	bool replace_limited; /* without name: the tree's limited keys are not trusted, and are replaced too */
};

/* Sorts the lines of keys into change->admin and change->limited, which are allocated in arena. */
void key_change_split(struct key_change *change, const char *keys, struct arena *arena);
/*
 * Removes from the change the keys that may have been revoked, because a key file on another machine keeps them. These
 * are the admin keys that root does not list although it lists a newer one. After an import, they also include the
 * limited keys that the export did not list, unless it listed no key of the change at all. Returns the removed keys,
 * one per line. New strings are allocated in arena.
 */
const char *key_change_drop_revoked(struct key_change *change, const struct rec_root *root, struct arena *arena);
/*
 * Applies the change to the record of the root that has this stat. Applying it again changes nothing. Returns NULL, or
 * the reason why the keys are invalid. New strings are allocated in arena.
 */
const char *key_change_apply(const struct key_change *change, struct rec_root *root, const struct znode_stat *stat,
    struct arena *arena);
