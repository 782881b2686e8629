/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_run.h: decides what happens at each scheduled time (run) of a schedule. Runs are decided once and in order:
 * each gets a task, or is skipped or missed for a recorded reason. The cursor records the progress.
 */
#pragma once

#include "core/time/following.h"

#define SCHEDULE_RUN_LATE_MS 60000     /* CATCH_UP_NONE: a run that is later than this is missed */
#define SCHEDULE_RUN_CATCH_UP_MAX 1000 /* CATCH_UP_ALL: beyond this many late runs, the oldest are missed */
#define SCHEDULE_RUN_ON_TIME_MS 1000   /* CATCH_UP_ALL: a run that is this late is queued (rec_cursor.late_ms) */
#define SCHEDULE_RUN_SKEW_MS 1000      /* maximum error in the leader's estimate of the server clock */
/* if the clock is set back by less, wait until it reaches the cursor */
#define SCHEDULE_RUN_SET_BACK_MS (3 * 3600 * 1000)

/* The input of a decision. All times are on the server clock. */
struct schedule_run_input {
	const struct rec_schedule *schedule;
	const struct cron_expr *times; /* the schedule's parsed cron expression */
	const struct zone *zone;
	int64_t created_ms, changed_ms;  /* when the schedule was created, and the mtime of its znode */
	const struct rec_cursor *cursor; /* NULL = none has been written yet */
	int64_t now_ms;
	bool set_back;          /* the cursor has stayed far in the future, so the clock must have been set back */
	int64_t paused_ms;      /* when the schedule was paused, which affects later runs only; 0 = not paused */
	const char *error;      /* message why no task can be created now; NULL = a task can be created */
	bool queue_full;        /* "error" is set because the queue is full, which is temporary */
	bool has_waiting_tries; /* tries of users wait for their turn */
	const struct followed *followed; /* NULL unless the schedule follows another */
	/* The newest task that the leader has created for the schedule and that has not ended, or NULL. */
	const struct task_id *live_task;
	bool started;        /* the task in "live_task" is assigned, or is waiting for a further attempt */
	bool blocked;        /* the task in "live_task" is still waiting for its own predecessor */
	struct task_id next; /* the id to use for a new task */
};

struct schedule_run_decision {
	struct rec_cursor cursor;
	bool changed;                /* the cursor has changed and must be written */
	int64_t created_run_ms;      /* scheduled time for which to create a task; 0 = none */
	int64_t missed;              /* runs missed since the previous task was created */
	int newly_missed;            /* runs that this decision counts as missed */
	struct rec_run last_missed;  /* the last of those runs */
	const struct task_id *after; /* the task from live_task if the new one must wait for it, else NULL */
	/* The time of the next decision, which may be now; NEVER = none. The end of a try calls for one too. */
	int64_t next_ms;
	bool cursor_in_future; /* the cursor is far in the future; if that lasts, the caller must pass input.set_back */
};

/*
 * Decides about the runs that are due. If some remain undecided, decision->next_ms is already in the past. The new
 * cursor is from run_table_copy() and is not trimmed. It also borrows strings from the input.
 */
void schedule_run_decide(struct arena *arena, const struct schedule_run_input *input,
    struct schedule_run_decision *decision);
/* Counts the waiting times as missed that a live try has overtaken. Call it after adding tries to the cursor. */
void schedule_run_miss_overtaken(struct arena *arena, const struct schedule_run_input *input,
    struct schedule_run_decision *decision);
