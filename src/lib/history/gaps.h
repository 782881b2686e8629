/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gaps.h: the periods for which the history of a queue is not complete. They are read from ZooKeeper alone.
 */
#pragma once

#include "lib/handle/call.h"

/* A period in which tasks may have ended that have neither a result in ZooKeeper nor a readable record. */
struct missing_period {
	int64_t from_ms, until_ms; /* inclusive, in milliseconds since 1970; from_ms is 0 if the start is unknown */
	enum missing_cause {
		MISSING_UNRECORDED, /* the queue had no history then or has none now, or no store was recording it */
		MISSING_LOST,       /* the store has missed or lost records, or the tree was restored or imported */
		MISSING_DELETED,    /* the records have expired, or were lost with the files of the store */
	} cause;
	enum missing_source {
		GAP_OF_REMOVAL, /* results or records have been removed, or an import has left them behind */
		GAP_OF_STORE,   /* the store lacks records, whose results may still be in ZooKeeper */
		GAP_OF_RESTORE, /* the last restore that a daemon has noticed, even if the queue had no history then */
	} source;
};

/* Returns "unrecorded", "lost" or "deleted". */
const char *missing_cause_word(enum missing_cause cause);
/*
 * Sets *periods to an array of *count periods in call->arena, sorted by their start. They may overlap, and may be
 * longer than necessary. A queue that has never lost a result has none, even without a history. Losses from the time
 * of version 1.0, and in a restore that no daemon has noticed, can be missing. Returns ZKQ_ENOQUEUE, ZKQ_ENOAUTH, or an
 * error of call_await().
 */
int history_read_gaps(struct zkq_call *call, const char *queue, const struct missing_period **periods, int *count);
