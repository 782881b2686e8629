/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_run.h: what becomes of the instants of a schedule, at which a task is due. Each is settled once, in order: a
 * task is made, or it is skipped or missed, for a reason. The cursor says how far that has come.
 */
#pragma once

#include "core/model/record.h"
#include "core/time/cron_expr.h"
#include "core/time/zone.h"
#include "core/util/arena.h"

#define SCHEDULE_RUN_LATE_MS 60000     /* CATCH_UP_NONE: what is later than that is missed */
#define SCHEDULE_RUN_CATCH_UP_MAX 1000 /* CATCH_UP_ALL: of more overdue ones the older are missed */
#define SCHEDULE_RUN_ON_TIME_MS 1000   /* CATCH_UP_ALL: an instant that is found this late starts a backlog */
#define SCHEDULE_RUN_TURN_MS 100       /* so often a late instant that waits for the task before it is looked at */
#define SCHEDULE_RUN_SKEW_MS 1000      /* what a leader takes for the servers' clock is not further from it */
#define SCHEDULE_RUN_SET_BACK_MS (3 * 3600 * 1000) /* a clock that is set back by less is waited for */

/* What is known. Times are by the servers' clock. */
struct schedule_run_input {
	const struct rec_schedule *schedule;
	const struct cron_expr *times; /* of the schedule */
	const struct zone *zone;
	int64_t created_ms, changed_ms;  /* ctime and mtime of its record */
	const struct rec_cursor *cursor; /* NULL = there is none */
	int64_t now_ms;
	bool set_back;     /* the clock was set back a while ago, and stays so */
	int64_t paused_ms; /* when it was paused: what was due before that is not; 0 = it is not paused */
	const char *wrong; /* why no task can be made; NULL = one can */
	bool queue_full;   /* the reason in wrong is temporary */
	/* the last task, or else the one before it, that has not ended; NULL = both have */
	const struct task_id *lives;
	bool started;        /* that task is on a worker, or has been and waits for another attempt */
	bool blocked;        /* that task still waits for the end of its own predecessor */
	struct task_id next; /* the id of the next task */
};

struct schedule_run_decision {
	struct rec_cursor cursor;
	bool changed;    /* it is to be written */
	int64_t made_ms; /* the instant for which a task is to be made; 0 = none. And before it so many were: */
	int64_t missed;
	int newly_missed;               /* runs that this decision counts as missed, */
	struct rec_instant last_missed; /* and the last of them */
	int64_t next_ms;                /* when it is to be decided again, which may be now; NEVER */
	/* > 0: a late run waits for the previous task. Only its end changes anything before this time */
	int64_t waits_until_ms;
	bool ahead; /* the cursor is far in the future: set_back is to be found out */
};

/*
 * Decides about instants that are due; not always about all of them: then next_ms is over. What is made in arena
 * belongs to the new cursor, which also borrows the strings of the old one and of the schedule.
 */
void schedule_run_decide(struct arena *arena, const struct schedule_run_input *instants,
    struct schedule_run_decision *decided);
/* Copies a cursor with all its strings. */
void schedule_run_copy(struct arena *arena, const struct rec_cursor *cursor, struct rec_cursor *copy);
