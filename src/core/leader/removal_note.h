/* SPDX-License-Identifier: Apache-2.0 */
/*
 * removal_note.h: the data of done, which shows clients and the store what retention has removed. See "Retention" in
 * PROTOCOL.md.
 */
#pragma once

#include "core/model/plan.h"

#define REMOVALS_MAX 16 /* ranges of segments in the note */

/* Zero is the note of a leader that has not read done yet. The times never decrease. */
struct removal_note {
	bool is_read; /* the times include those of earlier leaders, so the note may be written */
	struct rec_removals record;
	struct removal {
		uint32_t first, last;
		const char *limit; /* NULL = unused */
	} removals[REMOVALS_MAX];  /* the newest first */
};

/* Adds what a successful read of done as REC_REMOVALS has returned. */
void removal_note_merge(struct removal_note *note, const struct zk_reply *done);
/* Remembers which limit removes the results of a segment. limit must be a constant string. */
void removal_note_add_segment(struct removal_note *note, uint32_t seg, const char *limit);
/* Returns the data for done, allocated in arena. */
struct record removal_note_encode(struct arena *arena, const struct removal_note *note);
