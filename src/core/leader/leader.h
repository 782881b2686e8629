/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leader.h: a dispatcher: a candidate, and when it leads, what it does about the tree (core/tree).
 *
 * Each rule is one file. After every event leader_run() lets all of them look at the tree and do what is due; so a lost
 * reply costs a repetition and nothing else. All that they write are transactions (txn.h). Nothing is remembered beyond
 * the session but the counts.
 */
#pragma once

#include "core/leader/assign.h"
#include "core/leader/candidate_record.h"
#include "core/leader/checkpoint.h"
#include "core/leader/create_task.h"
#include "core/leader/dependency.h"
#include "core/leader/fence.h"
#include "core/leader/history.h"
#include "core/leader/job.h"
#include "core/leader/memory_budget.h"
#include "core/leader/migrate.h"
#include "core/leader/pinned.h"
#include "core/leader/preempt.h"
#include "core/leader/prefetch.h"
#include "core/leader/recall.h"
#include "core/leader/repair_tree.h"
#include "core/leader/retention.h"
#include "core/leader/revoke.h"
#include "core/leader/roster.h"
#include "core/leader/segment_close.h"
#include "core/leader/segment_roll.h"
#include "core/util/rng.h"

#define STRANGER_PAUSE_MS 60000 /* a folder that something strange keeps in the tree is looked at this often */

/* The state of the rules, each member named after the only file that writes it: see rule.h. */
struct rules {
	struct assign_rule assign;
	struct candidate_record_rule candidate_record;
	struct checkpoint_rule checkpoint;
	struct dependency_rule dependency;
	struct fence_rule fence;
	struct history_rule history;
	struct job_rule job;
	struct memory_budget_rule memory_budget;
	struct migrate_rule migrate;
	struct pinned_rule pinned;
	struct preempt_rule preempt;
	struct prefetch_rule prefetch;
	struct recall_rule recall;
	struct repair_tree_rule repair_tree;
	struct roster_rule roster;
	struct segment_close_rule segment_close;
	struct segment_roll_rule segment_roll;
};

struct queue_rules {
	struct create_task_queue create_task;
	struct memory_budget_queue memory_budget;
	struct retention_queue retention;
	struct segment_roll_tail segment_roll;
	/* These are private to their files, and NULL while the rule is not active. */
	struct class_cleanup *class_cleanup;
	struct pending_hooks *hook;
	struct inbox *inbox;
	struct deletion *queue_delete;
	struct queue_repair *repair_queue;
	struct schedules *schedule;
};

struct worker_rules {
	struct assign_worker assign;
	struct pinned_worker pinned;
	struct prefetch_worker prefetch;
	struct recall_worker recall;
	struct revoke_worker revoke;
	struct roster_worker roster;
};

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
	int max_rate;       /* tasks assigned per second; 0 = no limit */
	int64_t tree_bytes; /* memory that the tree may take on each server */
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
	struct rules rules;

	/* counts for the view */
	uint64_t revoked_total, refused_total, fenced_total, elections_won_total, elections_lost_total;
};

/* ---- leading ---- */

/* Takes over: everything is read. */
void leader_start(struct dispatcher *d);
void leader_stop(struct dispatcher *d);
void leader_notify(struct dispatcher *d, const struct node *node);
/* After each event: all rules. */
void leader_run(struct dispatcher *d);

/* ---- the rules without a header; a function named _run does whatever is due ---- */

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

/* repair_queue.c: parts of a queue that somebody has deleted */
void repair_queue_run(struct dispatcher *d, struct queue *queue);
void repair_queue_end(struct dispatcher *d, struct queue *queue);

/* inbox.c: tasks that any client has put there */
void inbox_start(struct dispatcher *d, struct queue *queue);
void inbox_end(struct dispatcher *d, struct queue *queue);
void inbox_notify(struct dispatcher *d, struct queue *queue);
void inbox_run(struct dispatcher *d, struct queue *queue);
int64_t inbox_bytes(const struct queue *queue);              /* estimated memory of the tasks not moved yet */
bool inbox_idle(const struct queue *queue);                  /* no transaction of it is out */
void inbox_again(struct dispatcher *d, struct queue *queue); /* what was quarantined is read again */

/* hook.c: turns hook records into tasks */
void hook_start(struct dispatcher *d, struct queue *queue);
void hook_end(struct dispatcher *d, struct queue *queue);
void hook_notify(struct dispatcher *d, struct queue *queue);
void hook_run(struct dispatcher *d, struct queue *queue);
/* If the schedule is marked as failed, adds the deletion of the marker to txn and returns true. */
bool hook_clear_failure(struct dispatcher *d, struct txn *txn, struct queue *queue, const char *schedule);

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
