/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leader.h: the state of a dispatcher, both as an election candidate and as the leader, which acts on the tree
 * (core/tree).
 *
 * A rule is one duty of the leader, such as assigning tasks or removing old results, and has one file. After every
 * event, leader_run() lets each rule inspect the tree and do what is due, so a lost reply only causes a repetition. All
 * writes are transactions (txn.h). Only the counters survive the end of a session.
 */
#pragma once

#include "core/leader/activity.h"
#include "core/leader/admit.h"
#include "core/leader/alias.h"
#include "core/leader/archive.h"
#include "core/leader/assign.h"
#include "core/leader/back_pressure.h"
#include "core/leader/candidate_record.h"
#include "core/leader/checkpoint.h"
#include "core/leader/create_task.h"
#include "core/leader/dependency.h"
#include "core/leader/fence.h"
#include "core/leader/halt.h"
#include "core/leader/hold_off.h"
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
#include "core/leader/run_budget.h"
#include "core/leader/segment_close.h"
#include "core/leader/segment_roll.h"
#include "core/model/restore_check.h"
#include "core/util/rng.h"

/* retry interval for a znode that cannot be deleted, e.g. for a child that zkq did not create */
#define FOREIGN_ZNODE_PAUSE_MS 60000

/* The state of the rules, each member named after the only file that writes it: see rule.h. */
struct rules {
	struct admit_rule admit;
	struct assign_rule assign;
	struct candidate_record_rule candidate_record;
	struct checkpoint_rule checkpoint;
	struct dependency_rule dependency;
	struct fence_rule fence;
	struct activity_rule activity;
	struct hold_off_rule hold_off;
	struct job_rule job;
	struct memory_budget_rule memory_budget;
	struct run_budget_rule run_budget;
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
	struct alias_queue alias;
	struct archive_queue archive;
	struct create_task_queue create_task;
	struct halt_queue halt;
	struct memory_budget_queue memory_budget;
	struct back_pressure_queue back_pressure;
	struct retention_queue retention;
	struct segment_roll_tail segment_roll;
	/* The following members are private to their files, and NULL while the rule is not active. */
	struct alerts *alert;
	struct class_cleanup *class_cleanup;
	struct pending_hooks *hook;
	struct inbox *inbox;
	struct deletion *queue_remove;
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
	CANDIDACY_NONE,    /* no session */
	CANDIDACY_BOOT,    /* creating the top-level znodes */
	CANDIDACY_CREATE,  /* creating this dispatcher's candidate (election) znode */
	CANDIDACY_FIND,    /* the outcome of the creation is unknown; searching for the candidate */
	CANDIDACY_OWN,     /* reading this dispatcher's candidate */
	CANDIDACY_RANK,    /* listing the candidates */
	CANDIDACY_STANDBY, /* on standby: another candidate has a lower number */
	CANDIDACY_LEADING,
	CANDIDACY_RETRY, /* a request failed; retrying at election_retry_ms */
};

#define SUSPECTS_MAX 8 /* earlier candidates whose processes are checked at a time; the rest wait for the next pass */

struct dispatcher {
	char *name, *host, *boot, *http, *by, *no_tree, *console_url, *version;
	char keys[KEY_FINGERPRINTS_MAX];
	int64_t pid;
	uint64_t start;
	int max_rate;       /* tasks assigned per second; 0 = no limit */
	int64_t tree_bytes; /* memory that the tree may take on each server */
	struct rng rng;
	bool stopping;
	int exit_code; /* valid if stopping is set */
	/* The event that is being handled, with the plan that collects its effects: */
	struct plan *plan;
	int64_t now_ms, wall_ms;
	struct tree *tree;
	/* Test hook, normally NULL: called after each placement round, while its reservations can be inspected. */
	void (*on_round)(struct dispatcher *d);
	/* The session: */
	int64_t session_id;
	int32_t timeout_ms;
	char uuid[UUID_LEN + 1];
	struct restore_check restore; /* tree->connected is set only once it has passed */
	int64_t outdated_session;     /* a session that has run through a restore, and is not used again */
	int64_t longest_lease_ms;     /* the longest lost_after of the workers when this dispatcher last led */
	/* The election (election.c, bootstrap.c, predecessor.c): */
	enum candidacy candidacy;
	uint32_t election_turn; /* included in request tags, so that replies from an earlier phase are ignored */
	bool booted;
	bool waits_for_tree;
	bool boot_again;
	int boot_pending;          /* the number of pending creates */
	enum rc logged_boot_error; /* the last bootstrap error logged, to avoid repeating it */
	/* names of this dispatcher's candidate and of the predecessor that it watches */
	char *own_candidate, *predecessor;
	/*
	 * This dispatcher's candidate znode from an earlier session, or that of the dead process that it replaces; NULL
	 * = none. It is deleted when the next candidate is created.
	 */
	char *former;
	bool predecessor_new; /* the current predecessor has not been logged yet */
	int64_t election_retry_ms;
	int64_t next_check_ms;      /* when a standby next lists the candidates, which also verifies its permissions */
	bool refused_logged;        /* a permission error has been logged */
	int64_t refused_ms;         /* the current backoff after permission errors */
	int64_t candidate_ctime_ms; /* the creation time of this dispatcher's candidate, on the servers' clock */
	char *find_name;            /* the candidate whose ephemeral owner is being checked */
	char *first;                /* the name of the leader's candidate znode */
	int lower;                  /* the number of candidates ahead of this one in the election */
	int64_t heartbeat_mzxid;    /* the zxid of the leader's last heartbeat */
	/* when the heartbeat was last checked, and for how long it has not changed */
	int64_t heartbeat_checked_ms, silent_ms;
	/*
	 * The czxid of the candidate znode of a leader that cannot read enough of the tree to assign tasks (0 = none),
	 * and when that was first seen.
	 */
	int64_t stuck_czxid, stuck_ms;
	char *suspects[SUSPECTS_MAX]; /* earlier candidates whose processes are being checked for having exited */
	int suspect_count;
	/* Leadership: */
	struct txn *txns; /* hash by id */
	bool deposed;     /* this dispatcher's candidate znode has been deleted */
	uint64_t next_txn;
	bool ready_logged;
	struct rules rules;

	/* Counters for dispatcher_view(): */
	uint64_t revoked_total, refused_total, fenced_total, elections_won_total, elections_lost_total;
};

/* ---- leadership ---- */

/* Begins the takeover by reading the whole tree. */
void leader_start(struct dispatcher *d);
void leader_stop(struct dispatcher *d);
void leader_notify(struct dispatcher *d, const struct node *node);
/* Runs all rules. Called after each event. */
void leader_run(struct dispatcher *d);

/* ---- the rules without a header; a function named _run does whatever is due ---- */

/*
 * order.c: orders the worker to kill the task, to return it, or to return it only if it has not started. why is a
 * one-word reason that is shown to users.
 */
void order_claim(struct dispatcher *d, struct claim *claim, enum verb verb, const char *why);
/* Like order_claim(), on behalf of a user. by and why may be NULL; for a kill, they appear in the result. */
void order_claim_for(struct dispatcher *d, struct claim *claim, enum verb verb, const char *by, const char *why);

/* request_apply.c: applies users' requests about tasks (cancel, update, hold and others), in order */
void request_apply_run(struct dispatcher *d, struct queue *queue);
bool request_apply_idle(const struct queue *queue); /* true if none of its transactions is pending */

/* repair_queue.c: recreates parts of a queue that were deleted by hand */
void repair_queue_run(struct dispatcher *d, struct queue *queue);
void repair_queue_end(struct dispatcher *d, struct queue *queue);

/* inbox.c: accepts tasks from plain ZooKeeper clients */
void inbox_start(struct dispatcher *d, struct queue *queue);
void inbox_end(struct dispatcher *d, struct queue *queue);
void inbox_notify(struct dispatcher *d, struct queue *queue);
void inbox_run(struct dispatcher *d, struct queue *queue);
int64_t inbox_bytes(const struct queue *queue); /* estimated server memory of the tasks still in the inbox */
bool inbox_idle(const struct queue *queue);     /* true if none of its transactions is pending */
void inbox_retry_quarantined(struct dispatcher *d, struct queue *queue); /* retries the tasks set aside after errors */

/* hook.c: turns hook records into tasks */
void hook_start(struct dispatcher *d, struct queue *queue);
void hook_end(struct dispatcher *d, struct queue *queue);
void hook_notify(struct dispatcher *d, struct queue *queue);
void hook_run(struct dispatcher *d, struct queue *queue);
/* Returns the queue's markers, or NULL while they are unknown or records are waiting, which may change them. */
const struct reported *hook_reported(const struct queue *queue);

/* alert.c: writes hook records for problems */
void alert_start(struct dispatcher *d, struct queue *queue);
void alert_end(struct dispatcher *d, struct queue *queue);
void alert_run(struct dispatcher *d, struct queue *queue);

/* schedule.c: creates the tasks of schedules */
void schedule_start(struct dispatcher *d, struct queue *queue);
void schedule_end(struct dispatcher *d, struct queue *queue);
int64_t schedule_bytes(const struct queue *queue); /* server memory of the schedules and their tables of runs */
void schedule_notify(struct dispatcher *d, struct queue *queue);
void schedule_run(struct dispatcher *d, struct queue *queue);
/* Makes the schedules due whose tries have ended or may be able to start, and skips the tries of removed ones. */
void schedule_poll_tries(struct dispatcher *d, struct queue *queue);
bool schedule_idle(const struct queue *queue); /* true if none of its transactions is pending */
/* Returns whether the queue is known to have no schedule with this name. */
bool schedule_is_absent(const struct queue *queue, const char *name);
/* Returns the stored cursor of a schedule, with its table of runs, or NULL if that is not known. */
const struct rec_cursor *schedule_table(const struct queue *queue, const char *name);
/* Calls task_mark_regular_run() for the unfinished regular runs in the last known tables of the queue's schedules. */
void schedule_mark_regular_runs(const struct queue *queue);
/* Returns how many schedules have their newest open failure in this segment, and with this token unless it is NULL. */
int schedule_count_newest_failures(const struct queue *queue, uint32_t seg, const char *token);
/* Returns whether the outcome of the task with this token has yet to reach the table of the schedule. */
bool schedule_is_recording(const struct queue *queue, const char *name, const char *token);
/* Returns whether the task is a waiting try that must not end until its time has a row, and then requests that row. */
bool schedule_request_row(struct dispatcher *d, const struct task *task);
/*
 * Returns the time before which a report cannot explain why the schedule is overdue at now_ms: that of its last
 * success, or the start of a run that hangs. Returns 0 if it is not overdue. Both times are on the servers' clock.
 */
int64_t schedule_overdue_cause_ms(const struct queue *queue, const char *name, int64_t now_ms);
/* Returns whether this variant of the schedule has no problem left. Only then is a success a recovery. */
bool schedule_has_recovered(const struct dispatcher *d, const struct queue *queue, const char *name, int64_t variant);
/* Returns the number of open failures, of any variant, in the last known table of the schedule. */
int schedule_count_open_failures(const struct queue *queue, const char *name);
/* Returns run_table_count_gaps() for the last known table of the schedule, or 0 if there is none. */
int schedule_count_gaps(const struct queue *queue, const char *name);
/* Returns whether a table may still need a result of this segment, which retention must then keep. */
bool schedule_needs_results(const struct queue *queue, uint32_t seg);
/*
 * Returns whether a listing of done/<seg> has a label without a result that a table has yet to record, and lets the
 * table do so. Without the label, a failure that was dismissed or retried would look like an evicted one.
 */
bool schedule_needs_labels(struct dispatcher *d, const struct zk_reply *listing);
/* Returns the number of the queue's schedules that are overdue at wall_ms, a time on the servers' clock. */
uint64_t schedule_count_overdue(const struct queue *queue, int64_t wall_ms);
/* Adds the problems of the queue's schedules, as far as they show without results. */
void schedule_diagnose(struct problem_list *list, const struct queue *queue);
/* Calls each() for every schedule of the queue, on behalf of dispatcher_each_schedule(). */
void schedule_each(const struct queue *queue, void (*each)(void *context, const struct schedule_view *view),
    void *context);

/* class_cleanup.c: deletes unused classes */
void class_cleanup_start(struct dispatcher *d, struct queue *queue);
void class_cleanup_end(struct dispatcher *d, struct queue *queue);
void class_cleanup_run(struct dispatcher *d, struct queue *queue);
void class_cleanup_notify(struct dispatcher *d, struct queue *queue); /* the children of classes/ have changed */

/* queue_remove.c: deletes a queue */
void queue_remove_run(struct dispatcher *d, struct queue *queue);
void queue_remove_end(struct dispatcher *d, struct queue *queue);
/* Returns an upper bound for the server memory of a deleted queue whose znodes this leader is removing, or else 0. */
int64_t queue_remove_remaining_bytes(const struct queue *queue);
/* Stops the queue's other rules and frees their state. */
void queue_remove_stop_rules(struct dispatcher *d, struct queue *queue);
