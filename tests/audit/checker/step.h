/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.h: the state shared by all rules: everything known so far (struct audit), and the current transaction (struct
 * step).
 *
 * For each transaction, audit.c first identifies its author. Then the file for each kind of znode (queue.c, claim.c and
 * so on) checks and records the changes to those znodes. Finally, task_state.c checks each affected task as a whole.
 * These files are an independent second implementation of the rules in src/core.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uthash.h>

#include "codec/path.h"
#include "core/model/node.h"
#include "tests/audit/checker/txn.h"

#define CLOCK_GRACE_MS 1000 /* tolerance between a server's timestamp and the leader's view of time */
#define LEFT_GRACE_MS 60000 /* time allowed for the leader to remove obsolete znodes */

struct audit_options {
	const char *root;             /* root znode, such as "/zkq" */
	const char *ledger, *history; /* files to compare with; NULL = none */
	bool strict;                  /* treat manual changes as violations */
	bool drained;                 /* every task must have ended when the log ends */
	bool whole;                   /* the log begins with an empty tree */
};

struct audit_totals {
	int64_t txns, ours; /* all transactions, and those that touch the zkq tree */
	int64_t accepted;
	int64_t preexisting;                      /* tasks that existed before the log began */
	int64_t claims, returned, revoked, again; /* again: tasks that were assigned more than once */
	int64_t refused_leader, refused_worker;   /* transactions that ZooKeeper refused */
	int64_t leaders;                          /* number of leader changes */
	int64_t hand_changes;
	int64_t checked_creations;            /* znodes whose ACL was compared with the pins */
	int64_t faults, server_faults, notes; /* findings by blame: zkq, ZooKeeper, manual */
	int64_t gaps;
	int64_t known_from_zxid; /* start of the audited part of the log */
	char cluster[64];        /* cluster name from the root record; "" = unknown */
	int64_t digests;         /* tree digests that matched the server's */
	bool whole;              /* the tree is known since its creation */
	/* The remaining members come from the client history and the ledger. */
	bool has_client_log, has_ledger;
	int64_t starts;
	int64_t overlaps; /* pairs of overlapping attempts that a stopped worker excuses */
};

struct audit {
	struct audit_options options;
	struct audit_totals totals;
	struct tree *tree;
	struct session *sessions;
	struct closed *closed; /* closed sessions that are not reported */
	struct candidate *candidates;
	struct candidate *lowest; /* the leader's candidate, or NULL */
	int importing;            /* number of candidates that belong to imports */
	struct worker *workers;
	struct task *tasks;
	struct task *touched; /* list of the tasks affected by this transaction */
	struct claim *claims;
	struct range *empty_ranges;  /* ranges that lost their last claim in this transaction */
	struct expansion *expansion; /* working memory of range.c */
	struct waiters *waiters;
	struct segment *segments;
	struct queue *queues;
	struct class *classes;
	struct inbox_task *inbox;
	struct schedule *schedules;
	struct job *jobs;
	struct pins *pins;
	struct finding *findings;
	int finding_count;
	struct effects *effects;       /* processes recorded in the ledger, by task */
	struct client_log *client_log; /* the file of --history, or NULL */
	struct cancelled *cancelled;   /* cancellations acknowledged in the history */
	int64_t healed_ms;             /* when the history's last injected fault ended; 0 = unknown */
	struct json_t *record;         /* cache of the last parsed record; record_data is its source */
	const char *record_data;
	struct node *nodes; /* buffer for the nodes of a step */
	int node_room;

	int64_t now_ms, now_zxid;
	int64_t clock_zxid;       /* the servers' clock has been continuous since this zxid */
	int64_t highest_ms;       /* latest timestamp seen so far */
	uint64_t last_leader;     /* leader part of the latest fencing token */
	int64_t unclaimed;        /* number of assignable tasks without a claim */
	int64_t stalled_since_ms; /* since when tasks have waited with none assigned; 0 = none waits */

	/* The remaining members track gaps in the log, for audit.c. */
	const char *why_unknown;
	bool cut;               /* the log ends early, so the end-of-log checks are skipped */
	int64_t verified_epoch; /* last epoch in which a digest was compared */
	int64_t joined_zxid;    /* another server's log proves that there is no gap before this zxid */
	bool doubted;           /* the end of an epoch, or a whole epoch, may be missing */
	bool refuted;           /* a contradiction has confirmed that suspected gap */
	uint64_t digest;        /* digest of the last transaction that had one */
	int64_t changed_zxid;   /* the last transaction that changed the digest */
	int64_t committed_zxid; /* transactions up to here are known to be committed */
	bool wrong_tree;        /* this transaction's digest does not match, although earlier ones did */
};

/* The author of a transaction, as identified by its first operation. */
enum actor {
	ACTOR_NONE,   /* the transaction opens or closes a session */
	ACTOR_LEADER, /* starts with a check of a candidate znode */
	ACTOR_WORKER, /* starts with a check of a worker's live- znode */
	ACTOR_IMPORT, /* starts with a check of an import's candidate; its changes are trusted */
	ACTOR_LEFT,   /* a worker that has deleted its live- znode and returns claims that arrived meanwhile */
	ACTOR_OTHER,  /* clients, and daemons that do not have their own znode yet */
};

struct step {
	struct audit *audit;
	const struct txn *txn; /* as rewritten by range_expand() */
	struct node *nodes;    /* parsed path of each change; kind NODE_KINDS = outside the tree */
	int at;                /* index of the current change */
	enum actor actor;
	struct worker *worker; /* the author, for ACTOR_WORKER and ACTOR_LEFT */
	struct session *session;
	bool good;    /* the session is entitled to act as actor */
	bool claimed; /* the transaction assigned a task */
};

/*
 * Searches the transaction for a change of this kind to a matching znode, and returns its node or NULL. A NULL queue, a
 * seg of UINT32_MAX and a NULL token are wildcards.
 */
const struct node *step_find(const struct step *step, enum change_kind kind, enum node_kind node_kind,
    const char *queue, uint32_t seg, const char *token);
/* Like step_find(), with the queue, segment and token of the node task. */
const struct node *step_find_same(const struct step *step, enum change_kind kind, enum node_kind node_kind,
    const struct node *task);
