/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolved.h: the cumulative part of a worker's report. It records which claim numbers of an incarnation are resolved
 * (finished or returned), which of them were returned, and how many tasks of each queue have ended.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/record.h"
#include "core/util/arena.h"

struct tally {
	char queue[QUEUE_NAME_MAX + 1];
	uint64_t done, failed, cancelled, skipped;
	struct left_note left; /* as in struct queue_count */
};

/* A set of claim numbers, with counters. A zeroed struct is empty. */
struct resolved {
	uint64_t low;         /* all numbers up to and including this one are resolved */
	struct range *ranges; /* further resolved numbers; sorted, and not adjacent to each other or to low */
	int count, room;
	uint64_t returned_total;
	uint64_t returned_last[RETURNED_LAST_MAX]; /* the most recently returned numbers, oldest first */
	int returned_count;
	struct tally *tallies;
	int tally_count, tally_room;
};

void resolved_free(struct resolved *resolved);
bool resolved_has(const struct resolved *resolved, uint64_t n);
/* Adds the numbers from..to, inclusive. Does nothing if from > to. */
void resolved_add(struct resolved *resolved, uint64_t from, uint64_t to);
/* Like resolved_add(), and also records the claims as returned. */
void resolved_return(struct resolved *resolved, uint64_t from, uint64_t to);
/* Finds the first range of unresolved numbers within from..to. Returns false if all are resolved. */
bool resolved_gap(const struct resolved *resolved, uint64_t from, uint64_t to, uint64_t *gap_from, uint64_t *gap_to);
void resolved_count(struct resolved *resolved, const char *queue, enum task_state state);
/* Records that the task of a claim has left files. */
void resolved_note_left(struct resolved *resolved, const struct node *claim, int64_t ended_wall_ms);
/* Makes a deep copy of resolved in *copy, which must not own any memory. */
void resolved_copy(struct resolved *copy, const struct resolved *resolved);
/* Replaces the contents of resolved with those of a report. */
void resolved_load(struct resolved *resolved, const struct rec_report *report);
/* Stores resolved in the fields of report. The arrays are allocated in arena. */
void resolved_save(const struct resolved *resolved, struct arena *arena, struct rec_report *report);
