/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.h: decides which znodes an import makes of an export. Pure.
 *
 * An export is no snapshot, and the daemons of its cluster do not exist here. So ephemeral znodes, claims and the
 * folders of workers are left out. A task that is in two places is in the later one. A task that had been assigned
 * waits again, with the next number for its next attempt; or it is lost, if it had started and must not run twice. All
 * segments are closed, and a new one is open. Znodes of one transaction have no order; so all that was asked of a task
 * becomes one request. A job is kept only if it was accepted when the export began, and had not ended when it was read.
 * Its marks are made anew from the results of its members, so that the two agree.
 */
#pragma once

#include "codec/dump.h"
#include "core/model/record.h"
#include "lib/admin/refs.h"

/* Znodes are made folder by folder, but tasks come after everything that is about them. */
#define TURN_TASKS 100

struct restored {
	const char *path; /* below the root */
	const char *data;
	size_t len;
	int sets; /* how many times to set the data after the creation, as the version has a meaning */
	int turn; /* made after everything of earlier turns */
	enum node_kind kind;
};

/* What a request asks of one task. */
struct restored_request {
	const char *queue, *token;
	uint32_t seg;
	const struct dump *znode;
	struct rec_request request;
};

struct restore_counts {
	int64_t tasks;   /* that wait in the new tree */
	int64_t claimed; /* of those, the ones that had been assigned to a worker */
	int64_t inbox, results, dead;
	int64_t lost;                  /* tasks that had started and must not run twice */
	int64_t ended;                 /* tasks found in two places, of which the later one counts */
	int64_t ephemerals, strangers; /* omitted */
};

struct restore {
	struct arena arena;
	struct restored *list; /* by turn, in which parents come before their children */
	int count, room;
	struct record root; /* of the export */
	struct restore_counts counts;
	/* of the export */
	const struct dump *znodes;
	struct node *nodes; /* [znode_count]; NODE_STRANGER = not of the tree */
	struct refs refs;
	int znode_count;
	struct restored_request *wishes;
	int wish_count, wish_room;
	const char *by;
	int64_t wall_ms;
};

/*
 * Plans the import of an export, whose znodes must live as long as restore. Returns false if the exported tree was not
 * complete. Call restore_free() in any case.
 */
bool restore_make(struct restore *restore, const struct dump *znodes, int count, const char *by, int64_t wall_ms);
void restore_free(struct restore *restore);
