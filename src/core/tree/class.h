/* SPDX-License-Identifier: Apache-2.0 */
/*
 * class.h: a class, which holds the requirements that many tasks share, and the lists of those tasks that are waiting.
 */
#pragma once

#include "core/tree/tree.h"

enum class_phase {
	CLASS_READING,
	CLASS_KNOWN,
	CLASS_BAD
};

struct class
{
	struct round_class round; /* must be first; the placement requirements */
	uint64_t hash;
	UT_hash_handle hh;
	struct queue *queue;
	struct read *read;
	struct read *age; /* pending read of a task's creation time (age.h), or NULL */
	enum class_phase phase;
	bool exists;   /* the class's znode existed at the last read */
	bool logged;   /* the warning about an invalid class has been logged */
	bool creating; /* the leader is creating the class's znode */
	enum class_mode mode;
	enum on_lost on_lost;
	uint32_t crash_limit;
	bool service;
	uint32_t tasks; /* number of tasks of this class */
	/*
	 * Waiting tasks, indexed by priority and by whether they are suspected of crashing workers. Each heap is in
	 * submission order.
	 */
	struct heap ready[PRIORITY_MAX + 1][2];
	/* The placement round for which waiting.c has cached its results in "why". */
	uint32_t why_round;
	/* why the tasks in each ready heap wait: enum reason + 1; 0 = not computed yet */
	uint8_t why[PRIORITY_MAX + 1][2];
};

/* Returns the class with this hash, creating it if necessary. Its znode is read when its first task appears. */
struct class *class_of(struct tree *tree, struct queue *queue, uint64_t hash);
/* Returns the class with this hash, or NULL. */
struct class *class_find(const struct queue *queue, uint64_t hash);
/* Frees a class, which must have no tasks. */
void class_free(struct tree *tree, struct class *class);
