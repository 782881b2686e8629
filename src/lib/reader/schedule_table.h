/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_table.h: reads the tables of runs (core/time/run_table.h), and the tries that wait for their turn. A
 * table lists such a try only after the leader has released it. The functions that return an int block, and return
 * ZKQ_OK or an error of call_read().
 */
#pragma once

#include "core/model/turn.h"
#include "core/time/following.h"
#include "lib/handle/requests.h"

/*
 * Applies the outcomes and dismissals that the leader has not recorded yet. The tables are from run_table_copy(), with
 * this arena.
 */
int tables_update(struct zkq_call *call, struct arena *arena, struct rec_cursor *const *tables, int count);

struct loaded_schedule {
	bool is_valid; /* otherwise the other members are empty */
	const char *queue, *name;
	struct rec_schedule record;
	int64_t created_ms; /* on the server clock */
	struct calendar calendar;
	struct rec_cursor table;
	enum rc
	    table_refusal; /* why ZooKeeper has refused to read the table, which is then empty; RC_OK = it has not */
};

/* Reads a schedule and its updated table into the arena of the call. */
int schedule_load(struct zkq_call *call, const char *queue, const char *name, struct loaded_schedule *schedule);
/* Formats a time as "2026-12-24 02:30" in the zone, with the seconds if there are any. */
const char *format_run_time(struct arena *arena, const struct zone *zone, int64_t at_ms);

/* The tries in a queue that wait for their turns. */
struct waiting_tries {
	struct waiting_try {
		struct task_id id;
		struct turn turn;
	} * list; /* the caller frees it */
	int count, room;
	int64_t queue_tasks; /* the number of all unfinished tasks in the queue */
	enum rc refusal;     /* why ZooKeeper has refused a listing, so that tries may be missing; RC_OK = it has not */
};

/* Reads them into *tries, which must be zero. Call it before a table is read, so that no try is missed on its way. */
int waiting_tries_read(struct zkq_call *call, const char *queue, struct waiting_tries *tries);
/* Returns a waiting try of this run, or NULL. */
const struct waiting_try *waiting_tries_find(const struct waiting_tries *tries, const char *name, int64_t at_ms);
/* Gives each live or waiting try of the named schedule a row in a table from run_table_copy(). */
void table_add_unfinished(struct arena *arena, struct rec_cursor *table, const struct waiting_tries *tries,
    const char *name);
/* Appends the ids of the named schedule's live and waiting tries for at_ms to an array. 0 stands for any time. */
void list_unfinished(const struct rec_cursor *table, const struct waiting_tries *tries, const char *name, int64_t at_ms,
    json_t *ids);

/*
 * Sets *key to the first idempotency key "KIND N of SUBJECT" that no request has used, in the arena of the call. A
 * request that reads the tries after this call either sees the try of a concurrent request, or has the same key.
 */
int find_unused_key(struct zkq_call *call, const char *queue, const char *kind, const char *subject, const char **key);

/* Returns what a follower depends on. It points into arena and *schedule, the source. */
struct followed schedule_as_followed(struct arena *arena, const struct loaded_schedule *follower,
    const struct loaded_schedule *schedule, const struct waiting_tries *tries);
/*
 * Returns a text such as "waits for the run of load for 2026-12-24 02:30", or NULL if the follower's run at at_ms does
 * not have to wait for the schedule that it follows.
 */
const char *describe_wait(struct arena *arena, const struct loaded_schedule *follower, const struct followed *followed,
    int64_t at_ms);
/* Sets *text to describe_wait() for the try with this turn, with the commands that end the wait if they are known. */
int explain_wait(struct zkq_call *call, const char *queue, const struct turn *turn, const char **text);
