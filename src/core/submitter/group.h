/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group.h: a group is the set of tasks in one submit transaction. Either all of them are stored in ZooKeeper, or none.
 *
 *      WAITING ──send──▶ SENT ──ok──▶ answered, freed
 *         ▲ ▲              ├─ class or parent znode missing ──▶ CLASS, KEY ──created──▶ WAITING
 *         │ └──────────────┤ segment closed, or previous group not stored
 *         │                └─ outcome unknown ──▶ UNKNOWN (outcome.c) ──found──▶ answered
 *         └──────── certainly not applied ──────────┘               └──cannot be known──▶ answered UNKNOWN
 */
#pragma once

#include "core/submitter/submission.h"
#include "core/submitter/submit_queue.h"

/* The order matters: in every state before GROUP_SENT, the tasks are certainly not stored in ZooKeeper. */
enum group_state {
	GROUP_WAITING,
	GROUP_CLASS,
	GROUP_KEY,
	GROUP_SENT,
	GROUP_UNKNOWN
};

/* Consecutive tasks of a group whose payloads share one znode. */
struct batch {
	char token[TOKEN_LEN + 1];
	int first, count; /* range in group.items */
};

/* A retry sends the group unchanged, except that tasks whose caller has given up are removed. */
struct group {
	struct group *next;
	struct submit_queue *queue;
	enum group_state state;
	uint64_t series; /* id carried by the group's current ZooKeeper requests (series_new()); 0 = none */
	uint32_t seg;    /* segment that the group was last sent to */
	int64_t session; /* ZooKeeper session in which the group was last sent */
	struct item *items[MULTI_TASKS_MAX];
	int item_count;
	struct batch batches[MULTI_TASKS_MAX / 2];
	int batch_count;
	struct group_class {
		uint64_t hash;
		const char *text; /* borrowed from an item */
	} classes[MULTI_TASKS_MAX];
	int class_count;
	int class_missing; /* in GROUP_CLASS: index of the missing class in classes */
	bool no_key_room;  /* its only task is refused unless the idempotency key exists */
	/* The remaining members are used in GROUP_UNKNOWN, to find out whether the tasks were stored. */
	bool settled;       /* the submit request whose reply was lost can no longer be applied */
	int64_t settled_ms; /* if closing the segment failed: when the old session is certainly over; 0 = not set */
	int lookup_pending; /* number of outstanding replies of the lookup */
	bool lookup_found, lookup_failed;
	bool lookup_results_gone; /* done/<seg> is missing or is being removed */
};

/* Forms a new group from the tasks at the head of the queue, which must not be empty. The queue owns the group. */
struct group *group_form(struct submitter *s, struct submit_queue *queue);
/* Applies the memory budget to a new group. Returns false if it has refused and freed the group. */
bool group_admit(struct submitter *s, struct group *group, struct plan *plan);
/* Returns whether the next group of the queue may be sent before the outcome of this one is known. */
bool group_can_be_followed(const struct group *group);
/*
 * Sends a group in GROUP_WAITING to the open segment of its queue. previous is the group before it, for which
 * group_can_be_followed() must be true, or NULL if there is none. The transaction fails unless previous is stored.
 */
void group_send(struct submitter *s, struct group *group, const struct group *previous, struct plan *plan);
/* Handles a reply to one of the group's current ZooKeeper requests. May free the group. */
void group_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
/* Changes the group's state and resets group->series, so that late replies to its earlier requests are ignored. */
void group_set_state(struct submitter *s, struct group *group, enum group_state state);
/* Gives every task of the group the same answer, and frees the group. */
void group_answer(struct submitter *s, struct group *group, enum answer_kind kind, enum refused_code code,
    const char *text, struct plan *plan);
/* Calls group_answer() with ANSWER_REFUSED. */
void group_refuse(struct submitter *s, struct group *group, enum refused_code code, const char *text,
    struct plan *plan);
/*
 * Answers the group's only task from the idempotency key record in reply: submitted if the key names this task, exists
 * if it names an earlier submission of the same task, and refused on a conflict. Frees the group.
 */
void group_answer_key(struct submitter *s, struct group *group, const struct zk_reply *reply, struct plan *plan);
/*
 * If the group is certainly not stored in ZooKeeper, removes the tasks whose caller has given up. Frees the group if no
 * task remains.
 */
void group_drop_forgotten(struct submitter *s, struct group *group, struct plan *plan);

/* ---- outcome.c ---- */

/* Sends the next requests needed to determine whether a group in GROUP_UNKNOWN was stored. */
void outcome_pump(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
/* Handles a reply to a request of outcome_pump(). May free the group. */
void outcome_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan);
