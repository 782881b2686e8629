/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reason.h: why a task does not run: one code, the same in every list, from what was read of the tree. Pure functions
 * over place.h, so that a reason never differs from what the leader does.
 */
#pragma once

#include "core/placement/place.h"

/* In the order in which they count: the first one that holds is the reason. */
enum reason {
	REASON_CANCELLING,  /* somebody asked for its end */
	REASON_HELD,        /* somebody wants it to wait */
	REASON_DEPENDENCY,  /* another task must end first */
	REASON_SUBMITTING,  /* its job has not been accepted */
	REASON_NO_LEADER,   /* nobody leads: nothing is assigned */
	REASON_TAKING_OVER, /* ... or a new leader is still reading the tree */
	REASON_INBOX,       /* not taken over from the inbox yet */
	REASON_WORKER_LOST, /* claimed by a worker whose session is gone */
	REASON_NOT_STARTED, /* ... by one that has not begun with it */
	REASON_DELAYED,     /* its last attempt failed or asked for it: not before a time */
	REASON_UNREADABLE,  /* a part of it cannot be read */
	REASON_QUEUE_PAUSED,
	REASON_JOB_LIMIT,     /* as many members run as its job allows */
	REASON_CLASS_UNKNOWN, /* the class in its name is not in the tree */
	REASON_CLASS_INVALID, /* ... cannot be read, or is not what its name says */
	REASON_NO_WORKER,     /* none is registered that serves the queue */
	REASON_NO_MATCH,      /* ... and is what the task asks for */
	REASON_DRAINING,      /* all that are take no new work, as somebody wants it so */
	REASON_UNFIT,         /* ... or as they are not well */
	REASON_LIMIT,         /* as many tasks run as its queue, or a limit that it names, allows */
	/* its last worker was lost, so it wants a slot with nothing before it, and there is none */
	REASON_NO_FREE_SLOT,
	REASON_FAILING,     /* slots are free only where tasks like it fail at once */
	REASON_SPREAD,      /* enough tasks like it run wherever there is room */
	REASON_NO_RESOURCE, /* what it needs is taken by others */
	REASON_PRIORITY,    /* no slot is free, and tasks of a higher priority get the next ones */
	REASON_NO_SLOT,     /* every slot is taken, or will be by tasks before it */
	REASON_ALONE,       /* there is room, and it is kept for a task that must run alone, or beside one */
	REASON_RESERVED,    /* ... for a task that has waited for longer */
	REASON_RATE,        /* there is room, but the dispatcher assigns only so many in a second */
	REASON_READY,       /* a slot is free: the leader's next round */
	REASON_NONE,        /* it runs */
	REASON_UNKNOWN,     /* what would tell was not read */
	REASONS
};

/* "NoSlot"; NULL for REASON_NONE. */
const char *reason_word(enum reason reason);
/* What would have to change, one sentence for people; NULL for REASON_NONE. */
const char *reason_remedy(enum reason reason);

/* Why a task waits if that is why the worker which comes nearest to taking it does not. */
enum reason reason_of_refusal(enum refusal refusal);
