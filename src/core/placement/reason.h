/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reason.h: why a task is not running, as one code that is the same in every listing. Reasons are derived from the
 * checks in place.h, so they always agree with what the leader does.
 */
#pragma once

#include "core/placement/place.h"

/* Reasons in order of precedence: the first one that applies is reported. */
enum reason {
	REASON_CANCELLING,  /* a user has requested cancellation */
	REASON_HELD,        /* a user has held the task */
	REASON_DEPENDENCY,  /* another task must end first */
	REASON_SUBMITTING,  /* the task's job has not been accepted yet */
	REASON_NO_LEADER,   /* no dispatcher leads, so nothing is assigned */
	REASON_TAKING_OVER, /* a new leader is still reading the tree */
	REASON_INBOX,       /* the leader has not yet moved the task from the inbox into the queue */
	REASON_WORKER_LOST, /* assigned to a worker whose session has ended */
	REASON_NOT_STARTED, /* assigned to a worker that has not started it yet */
	REASON_DELAYED,     /* waiting for its start time, or for a retry delay */
	REASON_INPUT,       /* waiting for the delay after a failed download */
	REASON_UNREADABLE,  /* a znode that the task depends on cannot be read */
	REASON_QUEUE_PAUSED,
	REASON_STORE_DOWN,     /* its input is in the store, of which no instance is announced */
	REASON_RESULTS_STUCK,  /* its queue is halted, because results that no store records fill the tree */
	REASON_THROTTLED,      /* its queue is under back pressure, until the leader has removed old results */
	REASON_HISTORY_BEHIND, /* likewise, but the removal waits until the store has recorded these results */
	REASON_JOB_LIMIT,      /* the job has reached its limit of running members */
	REASON_CLASS_UNKNOWN,  /* the znode of the task's class does not exist */
	REASON_CLASS_INVALID,  /* the class is unreadable, or does not match its hash */
	REASON_NO_WORKER,      /* no registered worker serves the queue */
	REASON_NO_MATCH,       /* no worker of the queue meets the task's requirements */
	REASON_DRAINING,       /* all matching workers are draining */
	REASON_UNHEALTHY,      /* the matching workers are unhealthy */
	REASON_LIMIT,          /* the limit of the queue, or a named limit, is reached */
	/* The task is suspected of crashing its worker, so it needs an idle worker, and there is none. */
	REASON_NO_IDLE_WORKER,
	REASON_FAILING,     /* slots are free only on workers where its job or command keeps failing */
	REASON_SPREAD,      /* the spread limit is reached wherever slots are free */
	REASON_NO_RESOURCE, /* other tasks are using a resource that it needs */
	REASON_PRIORITY,    /* no slot is free, and tasks of a higher priority get the next ones */
	REASON_NO_SLOT,     /* all slots are taken, or will be by earlier tasks */
	REASON_ALONE,       /* the free slots are on a worker that is kept for a task that must run alone */
	REASON_RESERVED,    /* the free slots are reserved for another task */
	REASON_RATE,        /* slots are free, but the dispatcher's rate limit applies */
	REASON_READY,       /* a slot is free, and the leader is about to assign the task */
	REASON_NONE,        /* the task is running */
	REASON_UNKNOWN,     /* the data that determines the reason was not read */
	REASONS
};

/* Returns the code of a reason, such as "NoSlot"; NULL for REASON_NONE. */
const char *reason_word(enum reason reason);
/* Returns a sentence for users on what must happen before the task can run; NULL for REASON_NONE. */
const char *reason_remedy(enum reason reason);

/* Returns why a task waits, given the refusal of the worker that comes closest to taking it. */
enum reason reason_of_refusal(enum refusal refusal);
