/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.h: the claims of this worker: what the leader has given to it, from the first sight in its folder until it has
 * left.
 *
 *	listing -> SEEN -> READY -> MARKING -> READY -> RUNNING -> OVER -> LEAVING -> gone
 *	                                                    |       ^  ^      |
 *	                                    revoked: DOOMED +       |  +------+ refused
 *	                                                            +-> QUARANTINED
 *
 * What has not been started may be OVER at once. Only what must not run twice is marked.
 */
#pragma once

#include "core/model/plan.h"
#include "core/worker/payload.h"

struct worker;

#define ORDERS_MAX 64    /* orders without a claim that are deleted in one multi */
#define PROGRESS_MAX 100 /* messages in one multi: of 1 KiB, which JSON may spell with 6 */

enum claim_state {
	CLAIM_SEEN,        /* something must be read before it can start */
	CLAIM_READY,       /* waits for a slot */
	CLAIM_MARKING,     /* its "started" mark is on its way */
	CLAIM_RUNNING,     /* at the runner */
	CLAIM_DOOMED,      /* revoked while it ran: waits for its end, is no claim any more */
	CLAIM_OVER,        /* wants to leave */
	CLAIM_LEAVING,     /* in the multi under way */
	CLAIM_QUARANTINED, /* could not leave; tried again later */
	CLAIM_STATES
};

/* How a claim leaves. */
enum leave {
	LEAVE_DONE,       /* with a result */
	LEAVE_DEAD,       /* as a dead letter */
	LEAVE_UNRECORDED, /* a result was there already: claim and task only */
	LEAVE_TASKLESS,   /* the task was removed by hand: claim only */
	LEAVE_RETURN,     /* back to the leader, to wait again */
};

/* Why it goes back. */
enum return_reason {
	BACK_UNUSED,  /* it has not run: nothing is recorded */
	BACK_STOPPED, /* it was stopped by us, or could not be started here: counts for nothing */
	BACK_FAILED,  /* it is to be tried again */
	BACK_SNOOZED, /* it asked to be run later */
	BACK_RESTART, /* it is a service */
};

struct claim {
	struct node node;
	enum claim_state state;
	uint32_t sight; /* the last listing that showed it */
	int64_t seen_ms;
	int64_t started_ms; /* 0 = before this coordinator */

	/* orders of the leader: bit 1 << verb */
	unsigned orders;                    /* seen in the folder */
	unsigned orders_reading;            /* their data is being read */
	int64_t signal_czxid;               /* identifies the last signal order that was executed */
	bool cancel_read;                   /* the data of the kill order has been read: */
	char *cancelled_by, *cancel_reason; /* owned; may be NULL */

	/* its znode: range.c */
	bool split;  /* wants one of its own, while it has one together with others */
	bool moving; /* the multi under way gives it another one: */
	uint16_t to_together, to_place;

	/* what was read of it: fetch.c */
	enum reading payload, retry;
	bool gone, whole_task; /* no such task; whole_task: read the task itself, not its batch */
	struct class_known *class;
	struct batch *batch;
	struct batch *shared;   /* the fields that the members of its job share, as the only item; NULL = not needed */
	struct payload own;     /* of a task without batch: see payload_of() */
	struct arena own_arena; /* of own.hooks */
	bool has_retry;         /* there is a retry record: deleted when the task ends */
	struct history *past;   /* it; NULL = none */

	/* its attempt */
	bool adopted;              /* from an earlier coordinator of this life */
	bool in_runner;            /* the runner holds something of it */
	bool marked;               /* carries the "started" mark */
	bool paused;               /* frozen by the watchdog; waits for pause_drive() */
	bool killed;               /* FX_KILL is out */
	bool returning;            /* ... in order to return it */
	struct grant *grant;       /* what it has taken of the worker: MARKING, RUNNING, DOOMED; else NULL */
	char *message;             /* what the task says of itself, or said last; NULL = nothing */
	bool message_due;          /* ... and its znode does not */
	int64_t message_at_ms;     /* not to be written before */
	double paused_seconds;     /* total of its pauses that have ended; written with the message */
	struct limit_change limit; /* as reported by the runner; written with the message */
	struct outcome outcome;    /* its strings are owned: message, and: */
	char *reason, *tail, *result;

	/* how it leaves, once it is OVER: outcome.c */
	enum leave leave;
	bool judged;             /* what its end means has been decided: leave, back, delay_ms */
	enum return_reason back; /* LEAVE_RETURN */
	int64_t delay_ms;        /* ... and not before so long */
	uint32_t backoff;        /* ... BACK_RESTART: for the retry record */
	bool hold;               /* ... the leader is to hold it */
	int children;            /* strangers' znodes below its task that are being deleted */
	bool children_stay;      /* ... some of them could not be */
};

/* Ascending by number. */
struct claims {
	struct claim **list;
	int count, room;
	int in_state[CLAIM_STATES];
	uint64_t highest_n; /* of all that were ever seen */
	bool any_paused;    /* false = no claim is paused, which saves a scan after each event */
};

/* claim.c */
struct claim *claim_find(const struct worker *worker, uint64_t n);
/* Index of the first claim with a number of at least n. */
int claim_place(const struct worker *worker, uint64_t n);
/* Returns NULL if a claim with that number exists. */
struct claim *claim_add(struct worker *worker, const struct node *node, enum claim_state state);
/*
 * The only way from state to state: what the claim has taken of the worker is free again when it does not run any more.
 */
void claim_move(struct worker *worker, struct claim *claim, enum claim_state state);
void claim_leave(struct worker *worker, struct claim *claim, enum leave leave);
void claim_remove(struct worker *worker, struct claim *claim); /* frees it; the runner may forget it */
/* its znode is gone, and not by our doing: it is removed */
void claim_revoked(struct worker *worker, struct claim *claim);
void claim_vanished(struct worker *worker, uint64_t from, uint64_t to);
/* Whether its task restarts always; false until the task has been read. */
bool claim_is_service(const struct claim *claim);
/* Returns whether the worker drains without an exception for one task. */
bool claim_all_drained(const struct worker *worker);
/* Returns whether the claim may start although the worker drains, because the drain is for its task. */
bool claim_is_exempt(const struct worker *worker, const struct node *claim);
/* Those that have not been started go back, except with keep_exempt the one that claim_is_exempt(). */
void claim_return_unstarted(struct worker *worker, bool keep_exempt);
/* Keeps a copy of the outcome, with as much of the end of the output as a result holds. */
void claim_keep_outcome(struct claim *claim, const struct outcome *outcome);
/* FX_KILL: reason and state become those of its outcome. */
void claim_kill(struct worker *worker, struct claim *claim, enum end_reason reason, enum task_state state,
    int64_t grace_ms);
/* A running one is warned, stopped and given back; nothing when that has begun, or it is being killed. */
void claim_requeue(struct worker *worker, struct claim *claim, enum end_reason reason);
void claim_warn(struct worker *worker, const struct claim *claim, int64_t left_ms); /* FX_WARN */
const char *claim_id(struct worker *worker, const struct claim *claim); /* "<queue>.<seg>.<token>" in the plan */

/* Znodes of orders that mean nothing any more: what they were about is gone, or it has been done. */
struct orders {
	struct {
		uint64_t n;
		enum verb verb;
	} list[ORDERS_MAX];
	int count;
};

/* order.c */
/* Nothing when there are too many: a later listing shows it again. */
void order_add(struct orders *orders, uint64_t n, enum verb verb);
void order_delete(struct worker *worker, struct zk_request *multi, const char *inc, const struct orders *orders);
/* Does what the orders seen so far want of the claim as it is now. */
void order_execute(struct worker *worker, struct claim *claim);
/* Reads the data of the orders that need it. */
void order_drive(struct worker *worker);
void order_reply(struct worker *worker, const struct zk_reply *reply);
/* Whether the result of a cancelled claim must wait until it is known who cancelled it and why. */
bool order_awaits_remark(const struct claim *claim);

/* listing.c */
void listing_drive(struct worker *worker);
void listing_reply(struct worker *worker, const struct zk_reply *reply);
void listing_again(struct worker *worker); /* after a lost session: what was only seen may be somebody else's by now */

/* start.c */
void start_drive(struct worker *worker);
/* It can start: when it must not any more is minded from now on. */
void start_mind(struct worker *worker, const struct claim *claim);
void start_marked(struct worker *worker, const struct zk_reply *reply);

/* pause.c */
void pause_begin(struct worker *worker, uint64_t n); /* EV_RUNNER_PAUSED */
/* Thaws the paused attempts once their claims are confirmed, or kills them if the worker drains. */
void pause_drive(struct worker *worker);

/* progress.c */
void progress_received(struct worker *worker, const struct ev_progress *progress); /* EV_RUNNER_SAID */
void progress_drive(struct worker *worker);
void progress_reply(struct worker *worker, const struct zk_reply *reply);

/* outcome.c */
void outcome_ended(struct worker *worker, uint64_t n, const struct outcome *outcome); /* EV_RUNNER_ENDED */
void outcome_leave(struct worker *worker, struct claim *claim); /* once, when all is known of it: how it leaves */
/* What the claim's return adds to the retry record; false = nothing. Strings live as long as the plan. */
bool outcome_record(struct worker *worker, const struct claim *claim, struct rec_retry *retry);
