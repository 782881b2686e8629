/* SPDX-License-Identifier: Apache-2.0 */
/*
 * observer.h: the step function of whoever looks at the tree and writes nothing: zkq explain and status, for instance.
 *
 * It reads the tree as a leader does and keeps it in the same structs (tree/tree.h), once and without watches. Then it
 * runs the leader's next round without writing the claims: so it knows which tasks are next, and why each of the others
 * waits.
 *
 * What it has not read it does not know. A queue is read whole, or only by its first segments: then its tasks that
 * could start are REASON_UNKNOWN, as others may come before them. All other reasons are those of the whole queue; but
 * where it would be REASON_PRIORITY it may be REASON_NO_SLOT, or another word for that all slots are taken.
 */
#pragma once

#include "core/model/plan.h"
#include "core/placement/reason.h"

struct observer;
struct task;
struct tree;

struct observer_conf {
	int reads_max;    /* requests at a time: bounds what it costs others */
	bool no_queues;   /* only workers, their claims, and the classes of these are read */
	int segments_max; /* of each queue that are read, from the first; 0 = all */
	/* With segments_max: whether that one is read, too. NULL = no other one is. */
	bool (*wants)(const void *context, const char *queue, uint32_t seg);
	const void *context;
};

struct observer *observer_new(const struct observer_conf *conf);
void observer_free(struct observer *observer);
/*
 * First event: EV_CONNECTED. All effects are reads (FX_REQUEST). Answers that say nothing (RC_UNKNOWN ...) are asked
 * for again.
 */
void observer_step(struct observer *observer, const struct core_event *event, struct plan *plan);
/* Whether all has been read that can be. */
bool observer_done(const struct observer *observer);
/*
 * When it is done: runs the leader's next round, and calls ask, which may ask for reasons. Then the tree is as it was.
 */
void observer_evaluate(struct observer *observer, void (*ask)(void *context), void *context);

enum observed {
	OBSERVED_OK,
	OBSERVED_NO_TREE, /* there is none */
	OBSERVED_DENIED,  /* a part of it may not be read that everything depends on */
	OBSERVED_CHANGED, /* a queue was deleted and made again meanwhile: look once more, with a new observer */
};
enum observed observer_result(const struct observer *observer);
/*
 * What was read; lives as long as the observer. After observer_evaluate() the limits and what is reserved are as of its
 * round.
 */
struct tree *observer_tree(struct observer *observer);
/* Only within ask(). */
enum reason observer_reason(struct observer *observer, const struct task *task);
