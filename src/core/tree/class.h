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

#define COMMAND_READS_MAX 32 /* payloads that workload.c reads at a time for one class */

/* The waiting tasks of one line (struct round_line). */
struct waitlist {
	struct heap ready[PRIORITY_MAX + 1]; /* per priority, in submission order */
	uint32_t why_round;                  /* the placement round for which waiting.c has cached "why" */
	uint8_t why[PRIORITY_MAX + 1]; /* why the tasks in each heap wait: enum reason + 1; 0 = not computed yet */
};

/* The line of a workload that keeps failing on some worker, or of WORKLOAD_UNREAD; see workload.h. */
struct workload_line {
	struct round_line round; /* must be first */
	struct waitlist tasks;
	struct workload_line *prev, *next;     /* tree.workloads */
	bool needed;                           /* the reports of the workers still call for the line */
	struct read *reads[COMMAND_READS_MAX]; /* only for WORKLOAD_UNREAD; the first read_count may be pending */
	int read_count, pending;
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
	uint32_t tasks;           /* number of tasks of this class */
	struct waitlist lists[2]; /* the tasks of round.lines */
};

/* Returns the class with this hash, creating it if necessary. Its znode is read when its first task appears. */
struct class *class_of(struct tree *tree, struct queue *queue, uint64_t hash);
/* Returns the class with this hash, or NULL. */
struct class *class_find(const struct queue *queue, uint64_t hash);
/* Begins to keep tree.has_store up to date, which is valid once tree.store_list has been answered. */
void class_watch_store(struct tree *tree);
/* Returns whether the tasks of the class must wait until an instance of zkq-store is announced. */
bool class_lacks_store(const struct tree *tree, const struct class *class);
/* Return the waiting tasks of a line of any class: all of them, or those of one priority. */
struct waitlist *class_waitlist(const struct round_line *line);
struct heap *class_ready(const struct round_line *line, int priority);
/* Returns the class's line for the workload, or NULL. */
struct round_line *class_find_line(const struct class *class, uint32_t workload);
/* Frees the line of a workload, which must have no tasks. */
void class_free_line(struct tree *tree, struct workload_line *line);
/* Frees a class, which must have no tasks. */
void class_free(struct tree *tree, struct class *class);
