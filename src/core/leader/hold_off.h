/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hold_off.h: records a restore of ZooKeeper in the root, and keeps the leader from assigning tasks until the attempts
 * that the tree has forgotten are dead.
 */
#pragma once

#include "core/leader/rule.h"

struct hold_off_rule {
	int64_t restored_ms, hold_off_ms; /* the values in the root from which end_ms was computed */
	int64_t end_ms;                   /* 0 = this leader is not waiting */
	bool ending;                      /* the end is being written */
	int64_t
	    witness_ms; /* when the candidate znode is to be set; 0 = it is newer than all that the leader has seen */
};

/* Sets d->longest_lease_ms from the workers in the tree, if they have been read. */
void hold_off_note_leases(struct dispatcher *d);
/* Returns whether the tree is, or may be, in the hold-off that follows a restore. */
bool hold_off_blocks(const struct dispatcher *d);
/* Makes the write to the root that is due. reply is the read of the root that the restore check has just handled. */
void hold_off_write_root(struct dispatcher *d, const struct zk_reply *reply);
/* Handles the reply to the transaction "restored". */
void hold_off_reply(struct dispatcher *d, const struct zk_reply *reply);
void hold_off_run(struct dispatcher *d);
