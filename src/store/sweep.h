/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h: finds the missing input of one space, and deletes its unused objects; zkq-store(8) has the rules.
 * The functions block, and do not log.
 */
#pragma once

#include "store/backend.h"
#include "store/references.h"

struct sweep_task {
	enum sweep_mode {
		SWEEP_CHECK, /* delete nothing */
		SWEEP_EXPIRE,
		SWEEP_PRUNE,
		SWEEP_RELEASE, /* a prune of nothing but the returned files of the given tasks */
	} mode;
	int64_t began_s;  /* for a prune: sweep_read_clock() before the scan */
	int64_t unused_s; /* for a prune: the age from which objects without a reference are deleted */
	bool dry_run;     /* for a prune: only count the bytes */

	/* The sweep adds to these: */
	int64_t deleted_bytes;
	int64_t recent_bytes; /* that a prune has kept only because of their age */
	json_t *missing;      /* an object, which gets the arrays "schedules" and "tasks" */
};

/* Returns the bytes for which an object of that size counts, so that a queue's limit also bounds their number. */
int64_t sweep_cost(uint64_t size);
/* Reads the clock of the backend, by which the times of objects are set. A full backend gives an earlier time. */
enum backend_status sweep_read_clock(int64_t *now_s);
/* references must come from a complete scan. Deletes nothing further after the first error. */
enum backend_status sweep_space(const char *space, struct references *references, struct sweep_task *task);
/*
 * Records that a client has asked for the piece with this object name. After BACKEND_OK, it stays for at least a day,
 * even if another instance was just about to delete it.
 */
enum backend_status sweep_keep_piece(const char *name);
