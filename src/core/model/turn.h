/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turn.h: the text of a CONDITION_TURN, with which a user's try of a run waits until the leader admits it. See "Runs"
 * in PROTOCOL.md.
 */
#pragma once

#include "core/model/record.h"

/* How a try depends on the schedule that its own schedule follows. */
enum turn_wait {
	TURN_NO_WAIT,
	TURN_WAIT, /* the run that it needs must have succeeded */
	TURN_WAITS
};

struct turn {
	char schedule[SCHEDULE_NAME_MAX + 1];
	int64_t at_ms;
	enum run_trigger trigger;
	enum turn_wait wait;
	int64_t backfill; /* as in struct rec_try */
	int width;        /* at most this many tries of the backfill run at once */
	int64_t variant;  /* as in struct rec_try */
};

/*
 * The width of a manual try, which belongs to no backfill. A leader, also one of version 1.2, skips a manual try of a
 * stored job with another width: its client has not checked that the try repeats no work. The value has no other use.
 */
#define TURN_MANUAL_WIDTH 1

/* Returns whether a client that does not know the rules for stored jobs has submitted this manual try. */
static inline bool
turn_is_unchecked(const struct turn *turn)
{
	return turn->trigger == RUN_MANUAL && turn->width != TURN_MANUAL_WIDTH;
}

/* Returns the text, such as "nightly.1767225600000.dw.0.0", in arena. */
const char *turn_format(struct arena *arena, const struct turn *turn);
/* Returns false if the text is invalid. Does not validate the name of the schedule. */
bool turn_parse(const char *text, struct turn *turn);
