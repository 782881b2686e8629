/* SPDX-License-Identifier: Apache-2.0 */
/*
 * change.h: the state of a method that changes existing tasks. Each of these files calls only those below it:
 *
 *     request.c        the methods, and their checks before a request
 *     request_wait.c   waits for the effect of the requests
 *     request_write.c  writes the requests
 *     request_group.c  groups the tasks by segment, and finds them in the tree
 *     change.c         gives each task its item
 */
#pragma once

#include "lib/handle/requests.h"
#include "lib/reader/select.h"

/* How far the change of one task has got. The values are compared, so their order matters. */
enum stage {
	STAGE_NEW,       /* the request is certainly not in the tree */
	STAGE_SENT,      /* the request may be in the tree */
	STAGE_REQUESTED, /* the request is or was in the tree */
	/* a migration request is finished, but the task must still be read to see whether it has moved */
	STAGE_UNBOUND,
	STAGE_ANSWERED, /* the request has had its effect, but the task's job or members may still keep it waiting */
	STAGE_FINISHED, /* the task's item has been emitted */
};

/* What the last listing of its segment shows about a task. */
struct listed_task {
	bool live; /* it exists, and has not ended */
	struct task_name name;
	bool held;           /* before a release, also if a pending request might hold it */
	bool bound;          /* it waits for the target worker of a migration; before a release, like held */
	bool blocked;        /* it waits for other tasks */
	bool pinned;         /* it was submitted for one worker */
	int64_t start_at_ms; /* 0 = no start time */
	int max_running;     /* of a job; -1 = no limit */
};

/* A selected task of the current page. */
struct target {
	const struct selected *selected;
	enum stage stage;
	struct request_group *group;
	struct listed_task listed;
	bool missed;       /* a search has found it neither live nor ended */
	const char *fence; /* for a hold: the fencing token of the attempt that the last poll found, or NULL */
	bool applied;      /* in STAGE_ANSWERED: a request was needed, and has changed something */
};

/* What a method waits for once its requests are stored. */
enum awaited_effect {
	NO_WAIT,
	WAIT_RESULT,    /* the results of the tasks */
	WAIT_CANCELLED, /* the same, but without reading them if they are known to say "cancelled" */
	WAIT_DELETED,   /* only the deletion of the request: the tasks may have run and ended by then */
	WAIT_HELD,
	WAIT_UPDATED,
	WAIT_MOVED,
};

struct change;

/* Decides about a target, given its task object or error item. */
typedef void review_fn(struct change *change, struct target *target, json_t *task);

struct change {
	struct zkq_call *call;
	const struct request_kind *kind;
	struct rec_request wanted; /* the request, without its tasks and time */
	const char *to;            /* the target worker of a migration, or NULL */
	enum awaited_effect wait;  /* how to wait for the effect; defaults to kind->wait */
	review_fn *poll;           /* for requests that stay open while their task runs, or NULL */
	int64_t timeout_ms;        /* for the effect */
	enum select_scope scope;   /* the tasks that a selector without ids means; defaults to kind->scope */
	bool members;              /* the change applies to the members of a job, regardless of the request */
	inspect_fn *inspect;       /* for check, or NULL */
	review_fn *check;  /* if not NULL, the tasks are read first, and it may finish those that need no request */
	json_t *totals;    /* by the id of a job that stands for its members: how many had which outcome */
	int64_t processed; /* tasks of earlier pages */
	/* The current page: */
	struct target *targets;
	int count, unfinished;
	json_t *missing; /* the items of targets without a task; see change_emit_missing() */
	int answered;    /* targets in STAGE_ANSWERED */
};

struct request_kind {
	const char *member; /* the member of an item that is true if the change has taken effect */
	enum awaited_effect wait;
	/* The tasks that a selector without ids and states means. states, if set, narrows the scope. */
	enum select_scope scope;
	const char *states[5];
	/* Messages; those that cannot occur are NULL. */
	const char *applied;
	const char *unchanged;     /* there was nothing to do */
	const char *superseded;    /* a later request has undone this one */
	const char *busy;          /* a worker has the task */
	const char *pending;       /* the request is stored, but the wait has timed out */
	const char *no_dispatcher; /* replaces 'pending' if no dispatcher is running */
};

struct task_verdict {
	bool applied, pending;
	int error;
	const char *code;    /* replaces that of the error */
	const char *message; /* the message of the error, if there is one; NULL = its standard text */
	const char *warning; /* has the code "Blocked" */
	json_t *task;        /* owned; may be NULL */
};

/* Emits the item of the target, unless it has one already. Does not block. */
void change_finish(struct change *change, struct target *target, struct task_verdict verdict);
/*
 * Emits the items of the targets without a task. Their messages may need the store, so they are held back until the
 * requests for the other tasks have been written. Blocks.
 */
void change_emit_missing(struct change *change);
/* Like change_finish(), but only moves the target to STAGE_ANSWERED if its job or members may keep it waiting. */
void change_accept(struct change *change, struct target *target, struct task_verdict verdict);
/* Finishes a target in STAGE_ANSWERED. task is NULL if it could not be read. */
void change_finish_answered(struct change *change, struct target *target, const json_t *task);
/* Reads the first tasks in a stage, and finishes those that have ended or do not exist. inspect may be NULL. */
int change_review(struct change *change, enum stage stage, int most, inspect_fn *inspect, review_fn *on_live);
/* Emits the item of a job that stands for its members. total is a value of change->totals. */
void change_emit_total(const struct change *change, const char *id, json_t *total);

/* The change has taken effect. */
struct task_verdict verdict_of_success(const struct change *change);
/* The state of the task prevents the change. */
struct task_verdict verdict_of_conflict(const char *code, const char *message);
/* ZooKeeper has refused a request. message is used unless rc has an error code of its own. */
struct task_verdict verdict_of_rc(enum rc rc, const char *message);
/* The task does not exist. */
struct task_verdict verdict_of_missing(const struct change *change, const struct target *target);
/* Takes ownership of task, which has ended. */
struct task_verdict verdict_of_result(const struct change *change, const struct target *target, json_t *task);
/* Like verdict_of_result(), for the successful read of a result znode. An invalid record gives ZKQ_EINVAL. */
struct task_verdict verdict_of_record(const struct change *change, const struct target *target,
    const struct zk_reply *reply);
