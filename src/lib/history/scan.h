/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scan.h: reads the records in the histories of queues from zkq-store.
 *
 * A scan lists the files, and downloads several at a time. Its memory is bounded whatever they contain. The functions
 * block the call, whose plan must be empty. The rounds of cluster.watch reuse their downloads; see download_cache.h.
 */
#pragma once

#include "lib/handle/requests.h"
#include "lib/history/file.h"

/* Not an error of zkq.h: a visitor returns it to end a scan early, which then returns ZKQ_OK. */
#define HISTORY_STOP 1

/* For the id of a record that cannot be decoded. */
#define INVALID_RECORD_FORMAT \
	"the history is damaged: the record of %s is invalid; restore or remove its file in the store"

/* A record is valid until the visitor returns. */
struct history_record {
	struct task_id id;
	int32_t day;      /* of its file; see struct history_line */
	const char *text; /* the line, terminated; it may still fail to decode as a result of that id */
	size_t len;
	const char *retried_as; /* with history_scan.wants_retries: the id of the task's retry, or NULL */
};

struct history_scan {
	/* Set by the caller: */
	struct zkq_call *call;
	const json_t *queues; /* an array of names; pass only those for which reach_has_records() is true */
	/* The period of the tasks' ends; 0 = no bound. It selects whole days, so the visitor must check the time. */
	int64_t since_ms, until_ms;
	const uint32_t *only_segment; /* if not NULL, only the files of this segment are listed and read */
	bool (*wants_segment)(void *context, const char *queue, uint32_t seg); /* NULL = all */
	bool wants_retries;
	/*
	 * Leave out the tasks that are in ZooKeeper, live or ended. To see every task once, read ZooKeeper before the
	 * scan, and also skip the ids found there, because retention may remove their results meanwhile.
	 */
	bool skips_tree;
	/* These may block. on_progress is called after each file, and may be NULL. */
	int (*visit)(void *context, const struct history_record *record);
	void (*on_progress)(void *context, const struct history_scan *scan);
	void *context;

	/* Results, which grow during the scan: */
	int files_read, files_total;
	int64_t records; /* that were visited */
	int64_t bytes;   /* of the files, as far as they were decompressed */
};

/*
 * Visits each task of the period once, day by day, the latest day first. Of two records of one task, only the later one
 * counts, even if it is after the period. A cluster without a store has no records.
 *
 * Returns ZKQ_OK, the first error of the visitor or of call_read(), or one of these, for which call->error has a
 * message. The records that were visited before an error are incomplete, and those of a damaged file may be wrong.
 *
 *     ZKQ_ESTOREDOWN   the store cannot be reached
 *     ZKQ_EDAMAGED     a file is damaged
 *     ZKQ_ENOAUTH      the handle has no access key that may read the queue's files
 *     ZKQ_ESIZE        the period has too many files or tasks
 */
int history_scan(struct history_scan *scan);
/*
 * Calls each() for the segment of every file of records that a scan of one queue and this period would read, in no
 * order. Downloads none of them. Returns the errors of history_scan().
 */
int history_list_segments(struct zkq_call *call, const char *queue, int64_t since_ms, int64_t until_ms,
    void (*each)(void *context, uint32_t seg), void *context);
