/* SPDX-License-Identifier: Apache-2.0 */
/*
 * source_gaps.h: which times of a frequent source hold up a follower, and how a user repairs them. A gap is a past time
 * without a recorded success that nothing is going to run. Texts are returned in arena.
 */
#pragma once

#include "core/time/following.h"

#define GAP_RANGES_MAX 100 /* for which commands are proposed at once */

/* Consecutive gaps that a backfill treats alike. */
struct gap_range {
	int64_t first_ms, last_ms;
	enum {
		GAP_KNOWN,   /* a backfill runs them */
		GAP_UNKNOWN, /* only with --again, which would also repeat the successes in its range */
		GAP_UNLISTED /* a single time from before a change of the times, which no backfill includes */
	} kind;
	int count;
	bool is_joined; /* all times since the previous range are needed too, or have succeeded */
};

/* Zero it, and set "most". */
struct gap_list {
	int most; /* ranges */
	struct gap_range *ranges;
	int count;
	bool has_more;       /* than "most" */
	int64_t examined_ms; /* the last time that was needed so far */
	bool is_joined;      /* likewise for those from the last range to examined_ms */
};

/* Returns the earliest of the needed times that has no recorded success or has an unfinished try, or 0. */
int64_t gaps_find_obstacle(const struct followed *followed, struct needed_times needed);
/* Returns whether a time of the source has a try, or is still to get its regular one. */
bool gaps_is_pending(const struct followed *followed, int64_t at_ms);
/* Adds the gaps among the needed times. Further calls with the same list must be for later runs. */
void gaps_add(struct arena *arena, struct gap_list *list, const struct followed *followed, struct needed_times needed);
/* Returns the ranges of a list that is not empty, such as "2026-12-24 02:00, 2026-12-24 05:00 to 07:00". */
const char *gaps_format(struct arena *arena, const struct gap_list *list, const struct zone *zone);
/* Returns the commands that run exactly the gaps, in order and followed by NULL. */
const char **gaps_list_commands(struct arena *arena, const struct gap_list *list, const struct followed *followed);
