/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.h: what the rules share: all that is known so far (struct audit), and the transaction that is looked at (struct
 * step).
 *
 * For each transaction audit.c finds out who made it. Then the file of each noun (queue.c, claim.c ...) judges the
 * changes of its znodes, and notes them. In the end task_state.c judges the tasks as a whole. These are the rules of
 * core, written a second time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uthash.h>

#include "codec/path.h"
#include "core/model/node.h"
#include "tools/audit/txn.h"

#define CLOCK_GRACE_MS 1000 /* between what servers write and when leaders learn of it */
#define LEFT_GRACE_MS 60000 /* what nobody needs any more may lie so long under a leader */

struct audit_options {
	const char *root;               /* "/zkq" */
	const char *ledger, *history;   /* files to compare with; NULL = none */
	bool strict;                    /* what was done by hand is a fault */
	bool drained;                   /* every task must have ended when the log ends */
	bool whole;                     /* the log begins with an empty tree */
	int64_t since_zxid, until_zxid; /* what is found outside is not told; 0 = no bound */
	int64_t since_ms, until_ms;     /* the same by the servers' clock */
	/* keep also those that only submitted or asked, and are over: there may be one for each task */
	bool every_session;
	struct timeline *story; /* of a task, that is wanted; NULL = none */
};

struct audit_totals {
	int64_t txns, ours;      /* ours: those below the root */
	int64_t within;          /* those in the time that was asked for */
	int64_t accepted, moved; /* moved: of these, out of an inbox */
	int64_t unborn;          /* tasks that were there before the log began */
	/* by state of their result */
	int64_t done, failed, timeout, cancelled, expired, skipped, lost_worker, discarded, dead;
	int64_t removed;                          /* of these by retention, or with their queue */
	int64_t with_queue;                       /* tasks that had not ended when their queue was deleted */
	int64_t abandoned;                        /* members of jobs that were never accepted */
	int64_t waiting, running;                 /* at the end */
	int64_t inbox;                            /* at the end */
	int64_t withdrawn;                        /* inbox tasks that a person removed */
	int64_t lost;                             /* neither ended, nor removed by hand */
	int64_t by_hand;                          /* removed by hand */
	int64_t doubled;                          /* had two places, two claims or two results */
	int64_t unexpected;                       /* results of tasks that nobody submitted */
	int64_t claims, returned, revoked, again; /* again: tasks that were assigned more than once */
	/* Later claims of a task, by how the one before ended; beside: it had not. */
	int64_t twice_lost_worker, twice_retried, twice_snoozed, twice_returned, twice_by_hand, twice_beside;
	int64_t refused_leader, refused_worker; /* multis that ZooKeeper refused */
	int64_t leaders;                        /* changes of the leader */
	int64_t hand_changes;
	int64_t longest_pause_ms, longest_pause_at_ms; /* in which tasks waited and none was assigned */
	int64_t faults, server_faults, notes;          /* findings */
	int64_t hand_faults;                           /* of the faults: by hand (strict) */
	int64_t unended;                               /* of the faults: tasks that had not ended (drained) */
	bool fault_after_epoch; /* the first fault comes soon after a change of ZooKeeper's leader */
	int64_t gaps;
	int64_t known_from_zxid, known_from_ms; /* from where on it is judged */
	char cluster[64];                       /* the ensemble's name in the root record, "" = not known */
	int64_t digests;                        /* that were the same as the servers' */
	bool whole;                             /* the tree is known from its beginning */
	char longest_folder[1024];
	int64_t longest_folder_children;
	/* Of a history of clients. */
	bool has_history, has_ledger;
	int64_t attempted, acknowledged, recovered, starts, overlaps;
};

struct audit {
	struct audit_options options;
	struct audit_totals totals;
	struct tree *tree;
	struct session *sessions;
	struct closed *closed; /* sessions that are over and did nothing worth keeping */
	struct candidate *candidates;
	struct candidate *lowest; /* the one that leads */
	int importing;            /* candidates of imports */
	struct worker *workers;
	struct task *tasks;
	struct task *touched; /* in this transaction */
	struct claim *claims;
	struct range *empty_ranges;  /* those that lost their last claim in this transaction */
	struct expansion *expansion; /* of range.c */
	struct waiters *waiters;
	struct segment *segments;
	struct queue *queues;
	struct class *classes;
	struct inbox_task *inbox;
	struct schedule *schedules;
	struct job *jobs;
	struct finding *findings;
	int finding_count;
	struct effects *effects;     /* of the ledger, by task */
	struct history *history;     /* what clients say */
	struct cancelled *cancelled; /* ... was cancelled */
	int64_t healed_ms;           /* ... when the last fault was gone; 0 = not said */
	struct json_t *record;       /* the last one that was read, and where it stands in the log */
	const char *record_data;
	struct node *nodes; /* room for those of a step */
	int node_room;

	int64_t now_ms, now_zxid;
	int64_t clock_zxid;   /* since then the servers' clock was not changed */
	int64_t highest_ms;   /* the latest time that it has ever shown */
	uint64_t last_leader; /* of the leader in the last fence */
	int64_t unclaimed;    /* tasks that wait, neither held nor delayed */
	int64_t starving_ms;  /* since when they wait and none was assigned; 0 = not */

	/* What is missing in the log: of audit.c. */
	const char *why_unknown;
	bool cut;             /* the log ends early: its end is not judged */
	int64_t sure_epoch;   /* the last one in which a digest was compared */
	int64_t joined_zxid;  /* nothing is missing before this transaction: another server's log tells */
	bool doubted;         /* the end of an epoch, or a whole one, may be missing */
	bool refuted;         /* ... and it is, as something does not fit */
	uint64_t digest;      /* of the last transaction that had one */
	int64_t changed_zxid; /* the last transaction that changed the digest */
	int64_t sure_zxid;    /* transactions up to here are known to be committed */
	bool wrong_tree;      /* the digest of this transaction does not fit, though earlier ones did */
};

enum actor {
	ACTOR_NONE,   /* a session's begin or end */
	ACTOR_LEADER, /* begins with a check of a candidate */
	ACTOR_WORKER, /* begins with a check of a live- */
	ACTOR_IMPORT, /* begins with a check of an import's candidate: what it makes is taken as it is */
	ACTOR_LEFT,   /* a worker without a live- any more: gives back what came while it left */
	ACTOR_OTHER,  /* anything else: clients, and what daemons do before they have a znode of their own */
};

struct step {
	struct audit *audit;
	const struct txn *txn; /* as range_expand() gives it */
	struct node *nodes;    /* of each change; kind NODE_KINDS: not below the root */
	int at;                /* the change that is looked at */
	enum actor actor;
	struct worker *worker; /* of WORKER, LEFT */
	struct session *session;
	bool good;    /* the actor is who it says */
	bool claimed; /* something was assigned */
};

/*
 * Finds a change of this kind to such a node in the transaction. Any queue, segment or token will do if it is NULL,
 * UINT32_MAX or NULL. Returns the node, or NULL.
 */
const struct node *step_find(const struct step *step, enum change_kind kind, enum node_kind node_kind,
    const char *queue, uint32_t seg, const char *token);
/* The same for the task of another node. */
const struct node *step_find_same(const struct step *step, enum change_kind kind, enum node_kind node_kind,
    const struct node *task);
