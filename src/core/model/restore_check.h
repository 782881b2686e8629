/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore_check.h: finds out whether ZooKeeper's data has been replaced by an older copy (PROTOCOL.md, "Restores").
 *
 * A daemon remembers the stat of a few znodes, its witnesses. After each connection it reads them again, one at a time,
 * and uses the connection for nothing else until that is done. It also watches the root, where dispatchers record
 * restores. Zero the struct and set its tag, then pass it all events of the session and all replies with that tag.
 */
#pragma once

#include "core/model/plan.h"

/* The log message of a daemon that has noticed a restore, after its subject. */
#define RESTORE_MESSAGE "ZooKeeper's data was restored from an older copy; reloading"

struct witness {
	struct node node;       /* owns its text */
	struct znode_stat stat; /* czxid 0 = there is no such witness */
};

struct restore_check {
	uint32_t tag; /* of its requests */
	enum check_step {
		CHECK_OWN,
		CHECK_OWN_PARENT,
		CHECK_NEWEST,
		CHECK_ROOT,
		CHECK_DONE
	} step;
	bool connected;
	bool passed;      /* the check of this connection is complete, so the daemon may use it */
	bool new_session; /* no connection of this session has passed yet */
	bool root_stale;  /* the root must be read */
	bool went_back;   /* the check in progress has found a restore */
	uint64_t pending; /* the arg of the read in flight; 0 = none */
	uint64_t sent;
	int64_t retry_ms; /* earliest time of the next read */
	/* A znode that only this daemon sets, the latest change that it has seen, and the root. */
	struct witness own, newest, root;
	int64_t restored_ms, hold_off_ms; /* as in struct rec_root */
	bool unrecorded;                  /* this daemon has found a restore that the root does not record yet */
};

void restore_check_free(struct restore_check *check);
/* Handles EV_CONNECTED, EV_DISCONNECTED, EV_EXPIRED and EV_WATCH, and ignores other events. */
void restore_check_event(struct restore_check *check, const struct core_event *event);
/* Sends the read that is due. Call it at the end of each step. */
void restore_check_run(struct restore_check *check, struct plan *plan, int64_t now_ms);
/* Returns true if the reply completes a check that has found a restore. The daemon must then reload its state. */
bool restore_check_reply(struct restore_check *check, const struct zk_reply *reply, int64_t now_ms);
/* Notes the stat of the daemon's own candidate or assignment znode, from a read or a write. Ignores a zero stat. */
void restore_check_note_own(struct restore_check *check, struct node node, const struct znode_stat *stat);
/* Notes the reply to any other request. */
void restore_check_note_reply(struct restore_check *check, const struct zk_reply *reply);
/* Returns whether the daemon has seen a change that is newer than its own znode. */
bool restore_check_own_is_behind(const struct restore_check *check);
/* Returns whether the root has changed, and what it records is not known yet. */
bool restore_check_is_reading(const struct restore_check *check);
/* Makes the check read the root at at_ms, and then report a restore if found is set. */
void restore_check_read_root(struct restore_check *check, int64_t at_ms, bool found);
