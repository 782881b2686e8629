/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leader.h: a dispatcher: a candidate, and when it leads, what it does about the tree (core/tree).
 *
 * Each rule is one file. After every event leader_run() lets all of them look at the tree and do what is due; so a lost
 * reply costs a repetition and nothing else. All that they write are transactions (txn.h). Nothing is remembered beyond
 * the session but the counts.
 */
#pragma once

#include "core/dispatcher.h"
#include "core/tree/tree.h"
#include "core/util/rng.h"

#define STRANGER_PAUSE_MS 60000 /* a folder that something strange keeps in the tree is looked at this often */

struct claim;
struct queue;
struct segment;
struct task;
struct txn;
struct worker;

enum candidacy {
	STAND_NOT,    /* no session */
	STAND_BOOT,   /* making the tree */
	STAND_CREATE, /* the candidate is being created */
	STAND_FIND,   /* its creation has an unknown outcome: looking for it */
	STAND_OWN,    /* reading the own candidate */
	STAND_RANK,   /* listing the candidates */
	STAND_BEHIND, /* not the lowest */
	STAND_LEADING,
	STAND_LATER, /* something was refused: again at stand_at_ms */
};

#define SUSPECTS_MAX 8 /* more dead candidates of one host are found in the next round */

struct dispatcher {
	char *name, *host, *boot, *http, *by, *no_tree;
	char keys[KEY_MARKS_MAX];
	int64_t pid;
	uint64_t start;
	struct rng rng;
	bool stopping;
	int exit_code; /* when stopping */
	/* the step at hand */
	struct plan *plan;
	int64_t now_ms, wall_ms;
	struct tree *tree;
	/* Test hook, normally NULL: called after each placement round, while its reservations can be inspected. */
	void (*on_round)(struct dispatcher *d);
	/* the session */
	int64_t session_id;
	int32_t timeout_ms;
	char uuid[UUID_LEN + 1];
	/* the election: election.c, bootstrap.c, predecessor.c */
	enum candidacy standing;
	uint32_t election_turn; /* in the tags of what a candidate asks */
	bool booted;
	bool waits_for_tree;
	bool boot_again;
	int boot_out;        /* creates without an answer */
	enum rc boot_said;   /* what was last said to be wrong with the tree: not said again */
	char *mine, *before; /* candidates: the own one, the one to watch */
	/* the own one of a session that is over, or of a dead process: it goes when the next one is created */
	char *former;
	bool before_new; /* the log has not yet said who stands before it */
	int64_t stand_at_ms;
	int64_t look_ms;                   /* when the own right to stand is looked at again */
	bool refused_said;                 /* that it is not allowed to do its work */
	int64_t refused_ms;                /* so long it did not try again */
	int64_t stood_ms;                  /* when the own candidate was made, on the servers' clock */
	char *find_name;                   /* candidate whose owner is being looked at */
	char *first;                       /* the leader's candidate */
	int lower;                         /* candidates before the own one */
	int64_t sign_mzxid;                /* the last sign of life that it gave */
	int64_t sign_looked_ms, silent_ms; /* when it was looked for last; how long there has been no other one */
	/* the leader's candidate that says that it cannot begin, 0 = none; and since when */
	int64_t stuck_czxid, stuck_ms;
	char *suspects[SUSPECTS_MAX]; /* candidates whose processes are being probed */
	int suspect_count;
	/* leading */
	struct txn *txns; /* hash by id */
	bool deposed;     /* the own candidate is gone */
	uint64_t next_txn;
	bool ready_said;
	struct read *root, *default_look;
	struct read *checkpoints;       /* checkpoint.c: of the earlier leaders */
	int64_t checkpoints_ms;         /* ... when they are saved next; 0 = not read yet */
	struct read *parts[TREE_PARTS]; /* of the tree: whether they are there; none of the root and the election */
	uint64_t number, fence_counter; /* of fences; number 0 = not known yet, and nothing is assigned */
	int64_t number_asked;           /* is being written */
	bool record_busy;               /* the own record is being written */
	bool record_short;              /* a quota allows no longer one than it was made with */
	int64_t record_at_ms;           /* not before */
	struct told_reserved {
		char worker[WORKER_NAME_MAX + 1 + INC_MAX + 1];
		struct task_id task;
		bool cleared;
	} reserved[RESERVED_MAX]; /* after the last round: where it keeps room for whom */
	int reserved_count;
	int64_t known_at_ms;             /* the record is not written because of tree.known_due before */
	int64_t sign_ms;                 /* it is written again then, as a sign of life */
	int max_rate;                    /* tasks a second; 0 = any number */
	int64_t allowance, allowance_ms; /* thousandths of tasks that may be assigned; when they were counted */
	int64_t preempt_ms;              /* when it is looked again who could give way; 0 = in the next round */
	/* prefetch.c: only tasks of this class waited after the last round; compared only. NULL = others did */
	const struct class *bridge;
	int bridge_slots;      /* ... of all workers then */
	int64_t late_ms;       /* before that it is not looked again who falls behind */
	int settling;          /* transactions of dependency.c that are out */
	int64_t moves_ms;      /* migrate.c looks then at the latest */
	int64_t batches_at_ms; /* the first free batches go then; 0 = there are none */
	int64_t tree_bytes;    /* what the tree may take of each server's memory */
	int64_t tasks_bytes;   /* ... and tasks and dead letters do */
	int64_t scale_at_ms;
	/* counts for the view */
	uint64_t revoked_total, refused_total, fenced_total, elections_won_total, elections_lost_total;
};

/* checkpoint.c: the checkpoints of core/tree/clock.h are passed on to the next leader */
void checkpoint_run(struct dispatcher *d);

/* ---- leading ---- */

/* Takes over: everything is read. */
void leader_start(struct dispatcher *d);
void leader_stop(struct dispatcher *d);
void leader_notify(struct dispatcher *d, const struct node *node);
/* After each event: all rules. */
void leader_run(struct dispatcher *d);

/* ---- the rules; those named _run look at all there is and do what is due ---- */

/* fence.c: a number above that of every leader before */
void fence_start(struct dispatcher *d);
/* repair_tree.c: folders of the tree that somebody has deleted */
void repair_tree_start(struct dispatcher *d);
void repair_tree_notify(struct dispatcher *d, const struct node *node);
void repair_tree_run(struct dispatcher *d);
/* candidate_record.c: the own candidate says what only a leader knows */
void candidate_record_run(struct dispatcher *d);
void candidate_record_reserved(struct dispatcher *d);                  /* after a round */
struct rec_candidate candidate_record_own(const struct dispatcher *d); /* without what it learns while it leads */
/* memory_budget.c: what the tree takes of the servers' memory */
void memory_budget_run(struct dispatcher *d);
/* Whether results or dead letters of this queue, which has the most, are to go. */
bool memory_budget_trims_results(const struct dispatcher *d, const struct queue *queue);
bool memory_budget_trims_dead(const struct dispatcher *d, const struct queue *queue);
/* How many tasks in its inbox are too many while it is full. */
int64_t memory_budget_inbox(const struct dispatcher *d, const struct queue *queue);

/* assign.c: who gets what */
void assign_run(struct dispatcher *d);
/* prefetch.c: after a round: how much more than they want workers may get, to go on while nobody leads */
void prefetch_run(struct dispatcher *d);
/* preempt.c: after a round: makes room for what has waited for long */
void preempt_run(struct dispatcher *d);
/*
 * recall.c: unstarted claims are ordered back: where a worker holds more than it wants, after it was given more urgent
 * ones,
 */
void recall_urgent(struct dispatcher *d, struct worker *worker);
/* ... where they wait while another worker has nothing to do, and what worker.gives_back says */
void recall_run(struct dispatcher *d);
/* revoke.c: claims of lost workers are taken back, their empty folders deleted */
void revoke_run(struct dispatcher *d);
/*
 * order.c: orders the worker to kill the task, to return it, or to return it only if it has not started. why is a
 * one-word reason that is shown to users.
 */
void order_claim(struct dispatcher *d, struct claim *claim, enum verb verb, const char *why);
/* The same on behalf of a user. by and why may be NULL; the worker copies those of a kill order into the result. */
void order_claim_for(struct dispatcher *d, struct claim *claim, enum verb verb, const char *by, const char *why);

/* request_apply.c: requests about tasks, in turn */
void request_apply_run(struct dispatcher *d, struct queue *queue);
bool request_apply_idle(const struct queue *queue); /* no transaction of it is out */
/* dependency.c: tasks that waited for another one, which has ended */
void dependency_run(struct dispatcher *d);
/* migrate.c: tasks that are for one worker: what has moved, or cannot */
void migrate_run(struct dispatcher *d);
/* The worker that has it is told to give it back, as another one has room for it. For tree.call_back. */
void migrate_recall(struct tree *tree, struct task *task);
/* Counts the free slots that are promised to tasks which move there: worker.promised. */
void migrate_promise(struct dispatcher *d);

/* segment_close.c: the end of segments */
void segment_close_run(struct dispatcher *d);
/* segment_roll.c: the open segment is full: opens the next one */
void segment_roll_queue(struct dispatcher *d, struct queue *queue);
/* Makes the queue "default" where there is none and never was one. */
void segment_roll_find_default(struct dispatcher *d);
/* Adds the creation of an open segment. */
void segment_roll_open(struct txn *txn, const char *queue, uint32_t seg);
/* repair_queue.c: parts of a queue that somebody has deleted */
void repair_queue_run(struct dispatcher *d, struct queue *queue);
void repair_queue_end(struct dispatcher *d, struct queue *queue);
/* inbox.c: tasks that any client has put there */
void inbox_start(struct dispatcher *d, struct queue *queue);
void inbox_end(struct dispatcher *d, struct queue *queue);
void inbox_notify(struct dispatcher *d, struct queue *queue);
void inbox_run(struct dispatcher *d, struct queue *queue);
uint32_t inbox_count(const struct queue *queue);             /* of tasks that have not been moved yet */
bool inbox_idle(const struct queue *queue);                  /* no transaction of it is out */
void inbox_again(struct dispatcher *d, struct queue *queue); /* what was quarantined is read again */
/* schedule.c: tasks that are made again and again */
void schedule_start(struct dispatcher *d, struct queue *queue);
void schedule_end(struct dispatcher *d, struct queue *queue);
void schedule_notify(struct dispatcher *d, struct queue *queue);
void schedule_run(struct dispatcher *d, struct queue *queue);
bool schedule_idle(const struct queue *queue); /* no transaction of it is out */
/* How many are overdue at this time of the servers' clock. */
uint64_t schedule_count_overdue(const struct queue *queue, int64_t wall_ms);
/* For dispatcher_each_schedule(). */
void schedule_each(const struct queue *queue, void (*each)(void *context, const struct schedule_view *view),
    void *context);
/* retention.c: old results, dead letters and keys */
void retention_start(struct dispatcher *d, struct queue *queue);
void retention_end(struct dispatcher *d, struct queue *queue);
void retention_run(struct dispatcher *d, struct queue *queue);
bool retention_idle(const struct queue *queue);
/* class_cleanup.c: classes that no task names */
void class_cleanup_start(struct dispatcher *d, struct queue *queue);
void class_cleanup_end(struct dispatcher *d, struct queue *queue);
void class_cleanup_run(struct dispatcher *d, struct queue *queue);
void class_cleanup_notify(struct dispatcher *d, struct queue *queue); /* its classes have changed */
/* queue_delete.c: the end of a queue */
void queue_delete_run(struct dispatcher *d, struct queue *queue);
void queue_delete_end(struct dispatcher *d, struct queue *queue);
/* Nothing else is done about the queue any more. */
void queue_delete_leave(struct dispatcher *d, struct queue *queue);
