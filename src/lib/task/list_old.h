/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list.h: a list under way, for list.c, which gives live tasks, list_results.c, which gives results, and list_filter.c,
 * which knows what it is of.
 */
#pragma once

#include "lib/cluster/queue.h"
#include "lib/handle/snapshot.h"

/* Live tasks, in the order in which they start. */
struct chosen {
	const struct task **tasks;
	int count, room;
};

/* What is read of a live task before it is given. */
struct task_details {
	const char *json; /* NULL = it was not read */
	size_t json_len;
	int64_t ctime_ms, claimed_ms;
	const char *message; /* of its claim */
};

struct ended {
	struct task_id id;
	bool dead;
	const char *json;
	size_t json_len;
	int64_t ended_ms;
	struct rec_result result;
	struct task_id retried_as; /* token "" = none */
	bool bad;
};

/* A segment that has results or dead letters. */
struct result_segment {
	uint32_t seg;
	int64_t changed_zxid; /* when its results last changed, if the newest are wanted; 0 = it has none */
	bool stale;           /* it was closed before since_ms, so none of its results can match */
};

struct list {
	struct query query;
	struct arena arena; /* of the live tasks, then of one segment of results */
	struct tree_snapshot look;
	zkq_info_fn *callback;
	/* what is wanted: */
	char queue[QUEUE_NAME_MAX + 1]; /* "" = all */
	char worker[WORKER_NAME_MAX + 1];
	char (*states)[16];
	int state_count;
	char *name; /* a pattern, or NULL */
	bool live, results, only_failed, only_dead, brief, latest;
	int64_t since_ms;
	int limit, results_limit, newest;
	struct zkq_list_counts *counts; /* the caller's, or NULL */
	struct queues others;           /* what else it tells: of queues, if it has a callback; */
	zkq_worker_fn *each_worker;     /* ... of workers, or NULL */
	int given, results_given;
	bool failed;
	const struct queue **queues; /* in order of name */
	int queue_count;
	/* live ones: */
	struct chosen chosen;       /* that are given */
	uint8_t *reasons;           /* enum reason of each */
	struct task_details *shown; /* those in hand: */
	int shown_at, shown_end;    /* ... of the chosen ones */
	/* results of the queue in hand; of the newest those of all queues: */
	int queue_at; /* the next one */
	const char *in;
	struct result_segment *result_segments; /* of done and dead, each once */
	int result_segment_count, result_segment_room, result_segment_at;
	struct ended *ended;
	int ended_count, ended_room;
};

/*
 * The steps: those of a look at the tree, of the queues if they are told of, of the live tasks, then for each queue
 * those of its results, segment by segment.
 */
enum list_step {
	LIST_BEGIN = SNAPSHOT_STEP_COUNT,
	LIST_COUNTS,
	LIST_CHOOSE = LIST_COUNTS + QUEUE_STEP_COUNT,
	LIST_MORE,
	LIST_LIVE,
	LIST_QUEUE,
	LIST_DATES,
	LIST_SEGMENT,
	LIST_RESULTS,
	LIST_RETRIES,
	LIST_ENDED,
	LIST_STEPS
};

/* list_results.c */
query_step_fn list_results_fetch_queue, list_results_fetch_dates, list_results_fetch_segment, list_results_fetch,
    list_results_fetch_retries, list_results_deliver;

/* list_filter.c: gives an info; whether that state, or that name, is wanted. */
void list_filter_deliver(struct list *list, const struct zkq_info *info);
bool list_filter_state(const struct list *list, const char *state);
bool list_filter_name(const struct list *list, const char *name);
