/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One state of the protocol model: the ZooKeeper tree, each process's view of it, and the remaining faults. Every field
 * of struct state is below 16, because store.c packs two fields into a byte.
 */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_STATE_H
#define ZKQ_TESTS_MODEL_PROTOCOL_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TASKS_MAX 4
#define SEGMENTS_MAX 6
#define WORKERS 2
#define SUBMITTERS 2
#define DISPATCHERS 2
#define USERS 2            /* who retry failures */
#define INCARNATIONS_MAX 3 /* incarnations of one worker */
#define ASSIGNMENTS_MAX (WORKERS * INCARNATIONS_MAX)
#define NUMBER_MAX 15 /* claim numbers in an assignment znode; leaders share them, as setup_numbers() says */
#define CLAIMS_MAX 2  /* claims that a worker may hold */
#define RUNS_MAX 4    /* attempts are distinguished up to this one */
#define NO_TASK 15
#define REQUESTS_MAX 4
#define PENDING_MAX 2 /* assign transactions of the leader that have no known outcome */

enum place {        /* of a task */
	PLACE_NONE, /* not submitted, as far as the tree knows */
	PLACE_TASKS,
	PLACE_DONE,   /* its result exists */
	PLACE_FAILED, /* its result exists, and is an open failure */
	PLACE_GONE,   /* retention has deleted its result */
	PLACE_REMOVED /* a user deleted tasks/<seg>/<name> manually */
};

enum segment {
	SEGMENT_NEVER,
	SEGMENT_OPEN,
	SEGMENT_CLOSED,
	SEGMENT_DELETED
};
/*
 * done/<seg>: its data version is 0; 1: its segment is deleted; 2 or more: retention removes results of that segment
 * while it still has tasks (THINNED), or all of it (MARKED).
 */
enum results {
	RESULTS_NEVER,
	RESULTS_OPEN,
	RESULTS_STAMPED,
	RESULTS_THINNED,
	RESULTS_MARKED,
	RESULTS_DELETED
};

enum task_flag {
	TASK_ACCEPTED = 1, /* its submitter has received the confirmation */
	TASK_RELEASE = 2,  /* the order "release" exists beside its claim: to return it if it has not started */
	TASK_KILL = 4,     /* the order "kill" exists beside its claim */
	TASK_STARTED = 8   /* the data of its claim is "started" */
};

enum hold {
	HOLD_CONDITION = 1, /* c.<token>.hold exists */
	HOLD_RECORD = 2,    /* its retry record says that it is to be held */
	HOLD_OWED = 4       /* a hold that no znode records yet; possible only if a protection is removed */
};

enum change {            /* a change of a task gives its znode another name */
	CHANGE_NAME = 1, /* its name: this one or the other */
	CHANGE_CLAIM = 4 /* the name that its claim gives */
};

enum move {
	MOVE_TO = 3,   /* c.<token>.to.<worker> exists: the worker, from 1 */
	MOVE_ORDER = 4 /* the order "requeue" exists beside its claim */
};

enum wants { /* what a request asks for */
	WANTS_END = 1,
	WANTS_HOLD = 2,
	WANTS_RELEASE = 4,
	WANTS_CHANGE = 8
};

enum wants_to {
	TO_WORKER = 3, /* from 1; 0: it does not ask for that */
	TO_ANY = 3,    /* it takes c.<token>.to.<worker> away */
	TO_NAME = 4    /* with WANTS_CHANGE: the name */
};

enum queue {
	QUEUE_ACTIVE,
	QUEUE_DELETING,
	QUEUE_DELETED
};

enum inbox { /* inbox/<any>, the znode of one task */
	INBOX_NEVER,
	INBOX_CREATED, /* it is as it was created */
	INBOX_CHANGED, /* its data version is above 0 */
	INBOX_LEFT
};

enum assignment_flag { /* of assign/<w>.<inc> */
	ASSIGNMENT_EXISTS = 1,
	ASSIGNMENT_LIVE = 2,   /* live-<r> is in it */
	ASSIGNMENT_LEASE = 4,  /* neither has the runner's kill_by come nor has lost_after passed since live-<r> went */
	ASSIGNMENT_RENEWED = 8 /* the runner took something for a proof that was none */
};

enum known_status { /* what the leader knows of a task */
	STATUS_UNLISTED,
	STATUS_WAITING,
	STATUS_CLAIMED,
	STATUS_ENDED,
	STATUS_UNCERTAIN /* the segment's listing must show whether it is over */
};

enum reading_request { /* what the leader knows of a request */
	REQUEST_LISTED = 1,
	REQUEST_READ = 2,
	REQUEST_OLD = 4 /* it was there before the leader began */
};
/* Its retry record may say more; it said that the task is delayed, or to be held. */
enum record {
	RECORD_UNREAD = 1,
	RECORD_DELAYS = 2,
	RECORD_HOLDS = 4
};

enum reading { /* how far the leader has read a segment */
	READ_NOT,
	READ_OPEN,
	READ_FINAL /* it was closed then: nothing new can come */
};

enum phase {             /* what a new leader has read; at last it leads */
	PHASE_NO_LEADER, /* there is no leader */
	PHASE_NOTHING,
	PHASE_WORKERS,
	PHASE_CLAIMS_0, /* of one worker only */
	PHASE_CLAIMS_1,
	PHASE_CLAIMS,
	PHASE_REPORTS,
	PHASE_SEGMENTS,
	PHASE_LEADS
};

enum assign {
	ASSIGN_NONE,
	ASSIGN_SENT,
	ASSIGN_UNKNOWN
};

enum attempt { /* what a worker knows of a task */
	ATTEMPT_NONE,
	ATTEMPT_SEEN,   /* its claim, not started */
	ATTEMPT_MARKED, /* the same, and the claim is known to be marked started */
	ATTEMPT_RUNS,
	ATTEMPT_OK,      /* succeeded; not recorded */
	ATTEMPT_FAILED,  /* failed, to be retried */
	ATTEMPT_KILLED,  /* by its lease */
	ATTEMPT_FINAL,   /* failed, with no retry left */
	ATTEMPT_OK_SENT, /* the same four, sent: the outcome is unknown */
	ATTEMPT_FAILED_SENT,
	ATTEMPT_KILLED_SENT,
	ATTEMPT_FINAL_SENT,
	ATTEMPT_STRANDED, /* no rule says what to do with it */
	ATTEMPT_PAUSED,   /* frozen; it makes no progress */
	ATTEMPT_THAWING,  /* frozen, and a thaw is in flight to the watchdog */
	ATTEMPT_THAW_LATE /* the same, and the lease that the thaw carries has ended */
};

enum step_of_submitter {
	SUBMITS,
	ROLLS,
	LISTS,
	CLOSES, /* after an unknown outcome in a session that is over: closes its segment first */
	SEARCHES_TASKS,
	SEARCHES_DONE,
	READS_RESULTS_VERSION,
	FINISHED
};

enum fault {
	FAULT_EXPIRE_LEADER,
	FAULT_EXPIRE_WORKER,
	FAULT_CRASH,
	FAULT_EXPIRE_SUBMITTER,
	FAULT_LOST_SUBMIT,
	FAULT_LOST_LEADER,
	FAULT_LOST_WORKER,
	FAULT_RETURN,
	FAULT_FAIL,
	FAULT_FINAL,
	FAULT_CANCEL,
	FAULT_REMOVE,
	FAULT_HOLD,
	FAULT_RETRY,
	FAULT_UPDATE,
	FAULT_MOVE,
	FAULT_DELETE,
	FAULT_MODIFY_INBOX,
	FAULTS
};

struct claim {
	uint8_t assignment; /* index + 1; 0: there is none */
	uint8_t n;          /* its number, from 1 */
};

struct pending {        /* an assign transaction */
	uint8_t assign; /* enum assign */
	uint8_t task;
	struct claim claim;
};

struct task {
	uint8_t place, segment, flags;
	struct claim claim;
	uint8_t run;    /* of the claim: 1 + the runs recorded when it was made */
	uint8_t runs;   /* recorded in its retry record */
	uint8_t ran;    /* runs that were started, a bit for each */
	uint8_t starts; /* how often it was started, up to 2 */
	uint8_t hold;
	uint8_t delayed; /* the delay that its retry record tells is not over */
	uint8_t change, move;
};

struct assignment {
	uint8_t flags, version;
	uint8_t resolved[4], returned[4]; /* the report: sets of claim numbers */
};

struct memory { /* the leader's, of a task */
	uint8_t status;
	struct claim claim;
	uint8_t held;               /* c.<token>.hold exists */
	uint8_t conditions_unknown; /* which conditions it has only a listing can show */
	uint8_t record;
	uint8_t name; /* CHANGE_NAME as it was read */
	uint8_t to;   /* MOVE_TO as it was read */
};

/* requests/<seg>.<any>, about some tasks. They lie in the order in which they were created. */
struct request {
	uint8_t tasks; /* a bit for each; 0: there is no request */
	uint8_t wants, to;
	uint8_t read;
	uint8_t older; /* tasks for which a user requested the opposite later: release against hold */
};

/* A submit of a session that is over: it may still arrive. */
struct flight {
	uint8_t task; /* index + 1; 0: there is none */
	uint8_t segment;
};

struct state {
	/* The tree. */
	uint8_t segment[SEGMENTS_MAX], creates[SEGMENTS_MAX], results[SEGMENTS_MAX];
	struct task task[TASKS_MAX];
	struct assignment assignment[ASSIGNMENTS_MAX];
	struct request request[REQUESTS_MAX];
	uint8_t candidate[DISPATCHERS]; /* 0: none; else its rank */
	uint8_t newest;                 /* the highest segment in which a task was ever created */
	uint8_t term;                   /* leaderships before the present one */
	uint8_t queue;
	uint8_t inbox;
	/* The leader's memory; it is lost with its leadership. */
	uint8_t leader; /* index + 1 */
	uint8_t phase;
	struct memory memory[TASKS_MAX];
	uint8_t reading[SEGMENTS_MAX];
	uint8_t inbox_read;                     /* what it has read there; 0: nothing yet */
	uint8_t highest_claim[ASSIGNMENTS_MAX]; /* the highest claim number that it knows of, 0: none */
	/*
	 * When live-<r> was found missing, and when the assignment znode's version was read after that: version + 1, 0:
	 * not.
	 */
	uint8_t missing[ASSIGNMENTS_MAX], loss_version[ASSIGNMENTS_MAX];
	uint8_t worker[WORKERS];             /* the incarnation that is taken as registered */
	uint8_t unknown_revoke;              /* assignment znode + 1: the outcome of a revoke there is unknown */
	struct pending pending[PENDING_MAX]; /* oldest first, without gaps */
	uint8_t late, late_task;             /* an assign of a leader that is none any more */
	struct claim late_claim;
	/* Workers. */
	uint8_t incarnation[WORKERS], process[WORKERS];
	uint8_t attempt[WORKERS][TASKS_MAX];
	struct claim held[WORKERS][TASKS_MAX]; /* the claim that the attempt belongs to */
	/* Submitters. */
	uint8_t step[SUBMITTERS], tail[SUBMITTERS], submitted[SUBMITTERS];
	struct flight flight[SUBMITTERS];
	uint8_t reads_failure[USERS]; /* task + 1: this user has read its failure, and is about to retry it */
	/* What may still happen. */
	uint8_t budget[FAULTS];
};

#endif
