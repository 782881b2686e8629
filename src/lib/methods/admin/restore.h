/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.h: decides which znodes an import creates from an export. Performs no I/O.
 *
 * An export is not a consistent snapshot, and the daemons of its cluster do not exist in the new one. Therefore:
 *
 *     - Ephemeral znodes, claims and the assignment znodes of workers are omitted.
 *     - A task that was found in two places is restored in the later one.
 *     - An assigned task is requeued with the next attempt number. A started at-most-once task is lost.
 *     - All segments are closed, and a new one is opened.
 *     - All requests about a task are merged into one, because znodes created by one transaction have no order.
 *     - A job is kept only if it was accepted when the export began, and had not ended when it was read. Its marks are
 *       rebuilt from the results of its members, so that the two agree.
 */
#pragma once

#include "codec/dump.h"
#include "core/model/record.h"
#include "lib/methods/admin/refs.h"

/* Znodes are created level by level, but tasks come last, after their conditions, requests and retry records. */
#define TURN_TASKS 100

struct restored {
	const char *path; /* relative to the root */
	const char *data;
	size_t len;
	int sets; /* how often to rewrite the data after the creation, for znodes whose data version encodes a state */
	int turn; /* creation order: the znode is created after all those with a lower value */
	enum node_kind kind;
};

/* The part of a request that concerns one task. */
struct restored_request {
	const char *queue, *token;
	uint32_t seg;
	const struct dump *znode;
	struct rec_request request;
};

struct restore_counts {
	int64_t tasks;   /* tasks that wait in the new tree */
	int64_t claimed; /* waiting tasks that had been assigned to a worker */
	int64_t inbox, results;
	int64_t lost; /* tasks that had started and must not run twice */
	/*
	 * task znodes that were omitted, because the task had ended or left the inbox during the export, or its job is
	 * not kept
	 */
	int64_t ended;
	int64_t ephemerals, foreign_znodes; /* omitted znodes: ephemeral ones, and those that do not belong to zkq */
	int64_t oversized;                  /* znodes whose data does not fit into a request, and is replaced */
};

struct restore {
	struct arena arena;
	struct restored *list; /* the znodes to create, sorted by turn, so parents come before their children */
	int count, room;
	struct record root; /* the root record of the export */
	struct restore_counts counts;
	/* The export: */
	const struct dump *znodes;
	struct node *nodes; /* znode_count elements; NODE_FOREIGN = a foreign znode */
	struct refs refs;
	int znode_count;
	int64_t exported_ms;
	struct restored_request *requests;
	int request_count, request_room;
	const char *by;
	int64_t wall_ms;
};

/*
 * Plans the import of an export, whose znodes must live as long as restore. exported_ms is the time of the export, or 0
 * if that is unknown. Returns false if the exported tree was not complete. Call restore_free() in any case.
 */
bool restore_make(struct restore *restore, const struct dump *znodes, int count, int64_t exported_ms, const char *by,
    int64_t wall_ms);
void restore_free(struct restore *restore);
