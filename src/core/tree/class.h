/* SPDX-License-Identifier: Apache-2.0 */
/* class.h: a class: what many tasks have in common, and those of them that wait. */
#pragma once

#include "core/tree/tree.h"

enum class_phase {
	CLASS_READING,
	CLASS_KNOWN,
	CLASS_BAD
};

struct class
{
	struct round_class round; /* the first member: what its tasks ask for */
	uint64_t hash;
	UT_hash_handle hh;
	struct queue *queue;
	struct read *read;
	struct read *age; /* of one of its tasks: age.h; NULL = none is out */
	enum class_phase phase;
	bool there;    /* its znode was there when it was read */
	bool said;     /* the note about its being bad was written */
	bool creating; /* a leader is creating it */
	enum class_mode mode;
	enum on_lost on_lost;
	uint32_t crash_limit;
	bool service;
	uint32_t tasks; /* that name it */
	/* Waiting tasks by priority and suspicion, each list in the order (segment, sequence). */
	struct heap ready[PRIORITY_MAX + 1][2];
	/* waiting.c: why they do, in the round of this number */
	uint32_t why_round;
	uint8_t why[PRIORITY_MAX + 1][2]; /* enum reason + 1; 0 = not known yet */
};

/* Creates the class if it is not known. It is read when a task names it. */
struct class *class_of(struct tree *tree, struct queue *queue, uint64_t hash);
/* NULL = not known. */
struct class *class_find(const struct queue *queue, uint64_t hash);
/* No task may name it. */
void class_free(struct tree *tree, struct class *class);
