/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_root.h: reads and changes the access keys of the root znode.
 *
 * The functions run on the thread of the call. Unless noted, an int result is ZKQ_OK or an error.
 */
#pragma once

#include "lib/methods/admin/acl_sweep.h"

/* Reads the root's record into the arena of the call, and its stat into sweep->reply. */
int key_root_read(struct sweep *sweep, struct record *record);
/* Returns how many of the keys are also among the others. */
int key_root_count_common(const struct keys *keys, const struct keys *others);
/*
 * Writes the keys into the record of the root, even if they are there, because the write makes all programs check the
 * root again. The leader writes there, too, so this may take several tries.
 */
int key_root_write(struct sweep *sweep, bool closing);
/*
 * Reads the root after the change has been written, and makes its keys the goal of the sweep. Sets *changed if another
 * administrator has changed them. Returns ZKQ_EBUSY if that conflicts with the change of this sweep.
 */
int key_root_refresh(struct sweep *sweep, bool *changed);
/* Fails if the caller lacks the newest admin key of the tree, and would revoke it by mistake. */
int key_root_compare_keys(struct sweep *sweep);
/* Restricts the ACL of the root to sweep->keys, and seals it. */
int key_root_seal(struct sweep *sweep);
/* Sets the goal of the sweep to the admin keys of the change alone. */
int key_root_load_admin_keys(struct sweep *sweep);
/* Reads the root, and determines the keys that the tree has and is to have. */
int key_root_examine(struct sweep *sweep);
/* Seals the root and writes the new keys into its record. A dry run changes nothing. */
int key_root_close(struct sweep *sweep);
/* Creates the tree in one transaction, so that no client sees it incomplete. */
int key_root_make_tree(struct sweep *sweep);
