/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start_rule.h: what a task says of when it may start, and the conditions (core/model/node.h) that follow from it.
 * Whoever puts a task into the tree creates them with it.
 */
#pragma once

#include "core/model/node.h"
#include "core/util/arena.h"

/* Times are ms since 1970, by the clock of the ZooKeeper servers; 0 = not said. */
struct start_rule {
	int64_t at_ms; /* not before */
	int64_t in_ms; /* not before so long after it was submitted */
	int64_t by_ms; /* never after; then it ends as expired */
	bool hold;     /* not before a person releases it */
	/* ids of other tasks, separated by commas; NULL = none */
	const char *after;      /* not before these are done */
	const char *after_any;  /* not before these have ended */
	const char *after_fail; /* not before these have ended, and only if at least one has failed */
	const char *on;         /* only on this worker; NULL = on any */
	const char *drain;      /* not before that worker is drained for it, under this tag; NULL = not drained */
};

/* The conditions of a task that is submitted at that time, in arena; how many. */
int start_rule_conditions(struct arena *arena, const struct start_rule *when, int64_t submitted_ms,
    const struct condition **conditions);
/* Formats a time in whole seconds, in arena: "2026-12-24T20:00:00Z". */
const char *start_rule_time(struct arena *arena, int64_t time_ms);
/* Why a task that had not started by then has ended: "not started by 2026-12-24T20:00:00Z"; in arena. */
const char *start_rule_expired(struct arena *arena, int64_t by_ms);
