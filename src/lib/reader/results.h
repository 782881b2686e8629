/* SPDX-License-Identifier: Apache-2.0 */
/*
 * results.h: searches the results. Lists, selectors and the scan for failures all use it.
 *
 * A search lists every segment, and reads only the results whose name and label allow a match (see "Result labels" in
 * PROTOCOL.md). Calls that use the cache leave a summary of each result in the handle, so the next search reads only
 * what is new, and continues one that has used up its budget.
 */
#pragma once

#include "lib/reader/filter.h"

/* What a search keeps of a result. */
struct result_summary {
	struct task_facts facts;
	int64_t created_zxid, created_ms; /* of the znode */
	enum task_state state;
	bool has_skipped;        /* members of the job were skipped */
	int64_t scheduled_ms;    /* for the run of a schedule: its time; otherwise 0 */
	const char *stage;       /* STAGE or STAGE[INDEX] for a labeled member that has failed, or else NULL */
	struct rec_attempt last; /* its error_line is that of the result */
	struct rec_attempt *earlier;
	int earlier_count;
};

/* Fills in a zeroed summary for the result in a successful reply. Its strings are allocated in arena. */
void summarize_result(struct arena *arena, const struct zk_reply *reply, struct result_summary *summary);

struct found_result {
	struct task_id id;
	bool dismissed, retried;
	const struct result_summary *summary;
	json_t *task; /* the complete object; NULL with SEARCH_FAILURES */
};

enum search_kind {
	SEARCH_NEWEST_FIRST, /* by the time of their end, across all queues */
	SEARCH_AS_STORED,    /* by queue, segment and time */
	SEARCH_BY_ID,    /* as by filter_compare_ids(); it reads little more than it passes on, and counts no others */
	SEARCH_FAILURES, /* labelled results other than skipped ones, in no order */
};

/*
 * Orders two tasks that have ended in the same millisecond, as for qsort(), in a list that has the newest first. A
 * record of the history has no zxid, so only the ids give the same order before and after a result leaves ZooKeeper.
 */
int compare_tied_ids(const struct task_id *one, const struct task_id *other);

struct result_search {
	/* Set by the caller: */
	struct zkq_call *call;
	enum search_kind kind;
	bool breaks_ties_by_id; /* SEARCH_NEWEST_FIRST uses compare_tied_ids() instead of the order of creation */
	const struct filter *filter;
	json_t *queues;         /* an array of names */
	const json_t *excluded; /* a set of ids, or NULL */
	int64_t wanted;         /* the most results to pass on; the search subtracts those that it does */
	int64_t budget;         /* the most results to read for the first time; the search subtracts what it uses */
	bool count_all;         /* continue beyond wanted, in order to count the matches */
	bool shows_progress;    /* a long search emits progress items */
	json_t *unreadable;     /* if not NULL, receives for each queue the first znode with results that was denied */
	/* The result is borrowed. The function may block. */
	void (*each)(void *context, const struct found_result *result);
	void *context;

	/* Results: */
	int64_t matching; /* including those beyond wanted that are known to match */
	int64_t examined;
	int64_t unexamined; /* results that may match, but were not read because of wanted or budget */
	bool denied;        /* this client may not list done of a queue */
};

/* Returns an error of call_read(). */
int search_results(struct result_search *search);
