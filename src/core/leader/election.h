/* SPDX-License-Identifier: Apache-2.0 */
/*
 * election.h: leader election. The dispatcher whose candidate znode has the lowest sequence number is the leader.
 */
#pragma once

#include "core/leader/leader.h"

void election_connected(struct dispatcher *d, bool fresh); /* fresh: this is a new session */
void election_lost(struct dispatcher *d);                  /* the session has expired */
void election_reply(struct dispatcher *d, const struct zk_reply *reply);
void election_watch(struct dispatcher *d, const struct node *node);
/*
 * Runs after each event. If the leader's copy of the tree is invalid and must be read again (tree.abandon_reason), ends
 * the session, which removes this dispatcher's candidate znode: other candidates then do not wait for a dispatcher that
 * cannot lead, and the next leader reads everything. If the candidate znode has been deleted, steps down and registers
 * again. Also runs the election's timers.
 */
void election_tick(struct dispatcher *d);

/* The purpose of an election request, passed as its arg. Smaller numbers belong to bootstrap.c. */
enum election_request {
	ELECTION_CREATE = 100,
	ELECTION_FIND,
	ELECTION_OWNER,
	ELECTION_OWN,
	ELECTION_RANK,
	ELECTION_PREDECESSOR,
	ELECTION_LOWER,
	ELECTION_REMOVE
};

/* bootstrap.c: creates the tree. bootstrap_reply() returns true once the tree is complete. */
void bootstrap_start(struct dispatcher *d);
bool bootstrap_reply(struct dispatcher *d, const struct zk_reply *reply);

/* predecessor.c: removes earlier candidates that are dead, hung or invalid. */
void predecessor_seen(struct dispatcher *d, const struct zk_reply *reply); /* an earlier candidate has been read */
void predecessor_probed(struct dispatcher *d, uint64_t arg, bool dead);
void predecessor_forget(struct dispatcher *d);
