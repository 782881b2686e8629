/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list.h: reads schedules, as the method schedule.list returns them.
 */
#pragma once

#include "lib/handle/requests.h"

struct tree;

struct schedule_query {
	const char *queue, *name; /* NULL = any */
	const char *follows;      /* if not NULL, only the followers of this schedule */
	int most;       /* if there are more schedules, only "name", "queue" and "paused" are read; 0 = no limit */
	int upcoming;   /* the number of future runs to describe */
	int history;    /* the number of past runs to describe, with the states of their tasks */
	bool no_states; /* omit those states */
	bool waiting;   /* include the tries that wait for their turns, which costs a listing of the queue */
	bool gaps;      /* show the times between two backfills, which have no rows, as missed */
	bool upcoming_series;    /* describe the runs of the next 24 hours */
	const struct tree *tree; /* a snapshot that saves listing the queues, or NULL */
};

/*
 * *array is always a new array, sorted by queue and name. Returns ZKQ_ENOTREE, ZKQ_ENOQUEUE, ZKQ_ENOAUTH or an error of
 * call_read().
 */
int describe_schedules(struct zkq_call *call, struct schedule_query query, json_t **array);
/* Sets the error for a schedule that does not exist, with a hint at a similar name. Returns ZKQ_ENOENT. */
int fail_no_schedule(struct zkq_call *call, const char *name);
/* Adds the settings of a record to an item of schedule.list. */
void describe_schedule_settings(json_t *item, const struct rec_schedule *record);
