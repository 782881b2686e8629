/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group.h: the tasks of one submit transaction: all of them get into the tree, or none.
 *
 *      WAITING ──send──▶ SENT ──ok──▶ answered, freed
 *         ▲ ▲              ├─ class, folder of keys missing ──▶ CLASS, KEY ──created──▶ WAITING
 *         │ └──────────────┤ segment closed
 *         │                └─ outcome unknown ──▶ UNKNOWN (outcome.c) ──found──▶ answered
 *         └──────── certainly not applied ──────────┘               └──cannot be known──▶ answered UNKNOWN
 */
#pragma once

#include "core/submitter/submission.h"
#include "core/submitter/submit_queue.h"

/* All before GROUP_SENT: for certain not in the tree. */
enum group_state {
	GROUP_WAITING,
	GROUP_CLASS,
	GROUP_KEY,
	GROUP_SENT,
	GROUP_UNKNOWN
};

struct batch {
	char token[TOKEN_LEN + 1];
	int first, count; /* into items */
};

/* Sent again as it is, except for tasks whose caller has given up. */
struct group {
	struct group *next;
	struct submit_queue *queue;
	enum group_state state;
	uint64_t series; /* number of the series under way; 0 = none */
	uint32_t seg;    /* that it was sent to last */
	int64_t session; /* in which */
	struct item *items[MULTI_TASKS_MAX];
	int item_count;
	struct batch batches[MULTI_TASKS_MAX / 2];
	int batch_count;
	struct group_class {
		uint64_t hash;
		const char *text; /* borrowed from an item */
	} classes[MULTI_TASKS_MAX];
	int class_count;
	int class_missing; /* CLASS: index into classes */
	/* UNKNOWN: */
	bool settled;       /* the last request can have no effect any more, or never will */
	int64_t settled_ms; /* where we may not close the segment: settled by then; 0 = not set */
	int look_left;      /* replies still to come */
	bool look_found, look_again;
	bool look_folder_gone; /* done/<seg> is not there or being removed */
};

/* Takes tasks from the head of the queue, which must not be empty. */
struct group *group_form(struct submitter *s, struct submit_queue *queue);
/* Sends a WAITING group to the tail of its queue. */
void group_send(struct submitter *s, struct group *group, struct plan *plan);
/* A reply of its series; may free the group, as may all that follow. */
void group_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
void group_set_state(struct submitter *s, struct group *group, enum group_state state);
/* Gives all its tasks this answer, and frees the group. */
void group_answer(struct submitter *s, struct group *group, enum answer_kind kind, enum refused_code code,
    const char *text, struct plan *plan);
void group_refuse(struct submitter *s, struct group *group, enum refused_code code, const char *text,
    struct plan *plan);
/* Answers for the one task of the group as the record of its key says. */
void group_answer_key(struct submitter *s, struct group *group, const struct zk_reply *reply, struct plan *plan);
/* If the group is certainly not in the tree, removes the tasks whose caller gave up. Frees it if none remain. */
void group_drop_forgotten(struct submitter *s, struct group *group, struct plan *plan);

/* ---- outcome.c ---- */

/* Finds out what became of an UNKNOWN group. */
void outcome_pump(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
void outcome_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
