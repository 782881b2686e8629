/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.h: the claims of this worker. A claim is a task that the leader has assigned to it. It is tracked from when it
 * is first listed in the worker's assignment znode until the worker removes it from there.
 *
 *     listing -> SEEN -> READY -> MARKING -> READY -> RUNNING -> OVER -> LEAVING -> gone
 *                                                         |       ^  ^      |
 *                                         revoked: DOOMED +       |  +------+ transaction failed
 *                                                                 +-> QUARANTINED
 *
 * A claim that has not started can move directly to OVER. Only tasks that must not simply run again after a worker loss
 * pass through MARKING. This header also declares the functions of the files that move claims between states.
 */
#pragma once

#include "core/model/plan.h"
#include "core/worker/payload.h"

struct worker;

#define ORDERS_MAX 64    /* maximum number of obsolete orders that one transaction deletes */
#define PROGRESS_MAX 100 /* maximum progress messages per transaction; each is up to 1 KiB, or 6 KiB as JSON */

enum claim_state {
	CLAIM_SEEN,        /* the task, class or retry record has yet to be read */
	CLAIM_READY,       /* waiting for a slot */
	CLAIM_MARKING,     /* the start is being recorded in the claim's znode, before the task runs */
	CLAIM_RUNNING,     /* handed to the runner, the process that executes tasks */
	CLAIM_DOOMED,      /* revoked while running: the znode is gone, and the attempt is being killed */
	CLAIM_OVER,        /* ended or to be returned; waiting for a finish transaction to remove it */
	CLAIM_LEAVING,     /* included in the finish transaction that is in flight */
	CLAIM_QUARANTINED, /* the finish transaction failed, and is retried later */
	CLAIM_STATES
};

/* The action that the finish transaction takes in addition to removing the claim. */
enum leave {
	LEAVE_DONE,       /* deletes the task and writes its result */
	LEAVE_UNRECORDED, /* only deletes the task, because a result already exists */
	LEAVE_TASKLESS,   /* nothing, because the task no longer exists */
	LEAVE_RETURN,     /* keeps the task, which the leader assigns again */
};

/* Why a claim is returned to the leader (LEAVE_RETURN). */
enum return_reason {
	RETURN_UNUSED,  /* the task did not run, so nothing is recorded */
	RETURN_STOPPED, /* the worker stopped it or could not start it; no retry is used up */
	RETURN_FAILED,  /* the attempt failed, and is retried */
	RETURN_RESTART, /* the task is a service, which is always restarted */
};

struct claim {
	struct node node;
	enum claim_state state;
	uint32_t listed_in; /* number of the last listing that contained the claim */
	bool forgotten;     /* ZooKeeper was restored, and no listing has contained the claim since */
	int64_t seen_ms;
	int priority;    /* that of the task, but at most the limit of its queue once that has been read (fetch.c) */
	uint32_t passed; /* value of worker.starting.round when failure_streak_may_start() last held the claim back */
	int64_t started_ms; /* when the attempt started; 0 = not yet, or before the coordinator restarted */

	/* Orders from the leader (order.c). The masks have the bit 1 << verb. */
	unsigned orders;         /* orders whose znode has been listed */
	unsigned orders_reading; /* orders whose data is being read */
	int64_t signal_czxid;    /* czxid of the last signal order that was executed, so that it is not repeated */
	bool cancel_read;        /* the data of the kill order has been read */
	char *cancelled_by, *cancel_reason; /* from the kill order; owned, may be NULL */

	/* The claim's znode, which it may share with a range of claims (range.c). */
	bool split; /* the claim needs a znode of its own */
	/* the transaction in flight moves the claim to position to_range_index in a znode of to_range_size claims */
	bool moving;
	uint16_t to_range_size, to_range_index;

	/* The task, its class and its retry record (fetch.c). */
	enum reading payload, retry;
	bool gone, whole_task; /* gone: the task does not exist; whole_task: read its own znode, not its batch */
	struct cached_class *class;
	struct batch *batch;
	/* the fields that all tasks of its job share, cached as a batch of one item; NULL = not needed */
	struct batch *shared;
	struct payload own;                /* the payload of a task that is not in a batch; see payload_of() */
	struct arena own_arena;            /* owns own.hooks */
	bool has_retry;                    /* a retry record exists, and must be deleted when the task ends */
	struct retry_record *retry_record; /* the contents of the retry record; NULL = none */

	/* The attempt. */
	bool adopted;              /* the attempt was already running when this coordinator process started */
	bool in_runner;            /* the runner holds the attempt, so FX_FORGET is needed at the end */
	bool marked;               /* the claim's znode records that the task has started */
	bool paused;               /* the watchdog has frozen its processes; pause_drive() resumes them */
	bool killed;               /* FX_KILL has been sent */
	bool returning;            /* the attempt is being killed in order to return the task */
	struct grant *grant;       /* the granted resources while MARKING, RUNNING or DOOMED; otherwise NULL */
	struct arena left_arena;   /* holds outcome.left_files */
	char *message;             /* the task's most recent progress message; NULL = none */
	bool waits_for_background; /* as in struct rec_started */
	bool message_due;          /* the claim's znode does not have that message yet */
	int64_t message_at_ms;     /* earliest time for writing the next message */
	double paused_seconds;     /* total duration of its completed pauses; written with the message */
	struct limit_change limit; /* a changed time limit, as reported by the runner; written with the message */
	struct outcome outcome;    /* the outcome's strings point to message, reason, tail and result */
	char *reason, *tail, *result;

	/* The decision about the task, made once the claim is OVER (outcome.c). */
	enum leave leave;
	bool decided;                     /* outcome_decide_finish() has set leave, back and delay_ms */
	enum return_reason return_reason; /* for LEAVE_RETURN: why the claim is returned */
	int64_t delay_ms;                 /* for LEAVE_RETURN: minimum delay before the next attempt */
	uint32_t backoff;                 /* for RETURN_RESTART: the backoff level for the retry record */
	bool hold;                        /* for LEAVE_RETURN: the leader must hold the task */
	int children;       /* children of the task's znode that zkq did not create, and that are being deleted */
	bool children_stay; /* some of those children could not be deleted */
};

/* All claims of the worker, sorted by claim number. */
struct claims {
	struct claim **list;
	int count, room;
	int in_state[CLAIM_STATES];
	uint64_t highest_n;    /* the highest claim number that has ever been seen */
	uint8_t last_priority; /* of the claim that was added last */
	bool mixed_priorities; /* claims of different priorities have been added since the list was last empty */
	bool any_paused;       /* false = no claim is paused, which saves a scan after each event */
};

/* ---- claim.c ---- */
/* Returns the claim with number n, or NULL. */
struct claim *claim_find(const struct worker *worker, uint64_t n);
/* Returns the index of the first claim whose number is at least n. */
int claim_place(const struct worker *worker, uint64_t n);
/* Creates a claim for node in the given state. Returns NULL if a claim with that number exists. */
struct claim *claim_add(struct worker *worker, const struct node *node, enum claim_state state);
/*
 * Changes the claim's state; no other function may. The claim's grant is released unless the new state is MARKING,
 * RUNNING or DOOMED.
 */
void claim_move(struct worker *worker, struct claim *claim, enum claim_state state);
/* Moves the claim to OVER, and records how it is to be finished. */
void claim_set_finish_action(struct worker *worker, struct claim *claim, enum leave leave);
/* Frees the claim, and orders the runner to forget its attempt. */
void claim_remove(struct worker *worker, struct claim *claim);
/* Removes a claim whose znode was deleted by another client, normally the leader. */
void claim_revoked(struct worker *worker, struct claim *claim);
/* Removes a claim whose znode is gone, and reports it as returned unless the tree has forgotten it. */
void claim_remove_vanished(struct worker *worker, struct claim *claim);
/* Records the claim numbers from..to, whose znodes have disappeared, as returned, for the next report to the leader. */
void claim_vanished(struct worker *worker, uint64_t from, uint64_t to);
/* Returns whether the claim's task is a service, which is always restarted; false until the task has been read. */
bool claim_is_service(const struct claim *claim);
/* Returns whether the worker is draining with no task exempt from the drain. */
bool claim_all_drained(const struct worker *worker);
/*
 * Returns whether the claim may start although the worker is draining, because the worker was drained in order to run
 * this task.
 */
bool claim_is_exempt(const struct worker *worker, const struct node *claim);
/* Returns all claims that have not started to the leader. With keep_exempt, one that claim_is_exempt() is kept. */
void claim_return_unstarted(struct worker *worker, bool keep_exempt);
/* Copies the outcome into the claim. The tail of the output is cut to the length that a result can store. */
void claim_keep_outcome(struct claim *claim, const struct outcome *outcome);
/*
 * Orders the runner to stop the attempt (FX_KILL), with reason and state as its outcome. grace_ms < 0 = the task's own
 * grace period.
 */
void claim_kill(struct worker *worker, struct claim *claim, enum end_reason reason, enum task_state state,
    int64_t grace_ms);
/*
 * Stops a running attempt so that its task is returned to the leader, after sending the task's warning signal. Does
 * nothing if the attempt is already being killed.
 */
void claim_requeue(struct worker *worker, struct claim *claim, enum end_reason reason);
/* Notifies the runner that the attempt will be stopped in left_ms (FX_WARN). */
void claim_warn(struct worker *worker, const struct claim *claim, int64_t left_ms);
/* Returns the task id, "<queue>.<seg>.<token>", allocated in the plan's arena. */
const char *claim_id(struct worker *worker, const struct claim *claim);

/* Order znodes that must be deleted, because they have been executed or their claim is gone. */
struct orders {
	struct {
		uint64_t n;
		enum verb verb;
	} list[ORDERS_MAX];
	int count;
};

/* ---- order.c ---- */
/* Adds an order to the list. If the list is full, the order is dropped; a later listing finds it again. */
void order_add(struct orders *orders, uint64_t n, enum verb verb);
void order_delete(struct worker *worker, struct zk_request *multi, const char *inc, const struct orders *orders);
/* Executes the leader's orders for the claim, such as kill or return, as far as they apply in its current state. */
void order_execute(struct worker *worker, struct claim *claim);
/* Reads the data of the orders that need it. */
void order_drive(struct worker *worker);
void order_reply(struct worker *worker, const struct zk_reply *reply);
/* Returns whether the result of a cancelled claim must wait for the user and reason in its kill order to be read. */
bool order_awaits_remark(const struct claim *claim);

/* ---- listing.c ---- */
void listing_drive(struct worker *worker);
void listing_reply(struct worker *worker, const struct zk_reply *reply);
/* Forgets the unstarted claims when the registration is lost, because the leader may have reassigned them. */
void listing_reset(struct worker *worker);

/* ---- start.c ---- */
void start_drive(struct worker *worker);
void start_marked(struct worker *worker, const struct zk_reply *reply);

/* ---- pause.c ---- */
void pause_begin(struct worker *worker, uint64_t n); /* handles EV_RUNNER_PAUSED */
/* Thaws the paused attempts once their claims are confirmed. */
void pause_drive(struct worker *worker);

/* ---- progress.c ---- */
void progress_received(struct worker *worker, const struct ev_progress *progress); /* handles EV_RUNNER_PROGRESS */
void progress_drive(struct worker *worker);
void progress_reply(struct worker *worker, const struct zk_reply *reply);

/* ---- outcome.c ---- */
void outcome_ended(struct worker *worker, uint64_t n, const struct outcome *outcome); /* handles EV_RUNNER_ENDED */
/*
 * Decides whether the task of an OVER claim ends or is retried. Call this once its task, class and retry record
 * have been read. Later calls do nothing.
 */
void outcome_decide_finish(struct worker *worker, struct claim *claim);
/*
 * Builds the retry record of a claim that is being returned, with strings in the plan's arena. Returns false if the
 * record does not need to change.
 */
bool outcome_record(struct worker *worker, const struct claim *claim, struct rec_retry *retry);
/* Returns the usage of the claim's task, including the attempt that has ended. It is allocated in the plan's arena. */
struct task_usage outcome_usage(struct worker *worker, const struct claim *claim);
