/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start_rule.h: a task's rules for when it may start, and the conditions (core/model/node.h) that implement them. The
 * transaction that creates a task also creates its conditions.
 */
#pragma once

#include "core/model/node.h"
#include "core/util/arena.h"

/* Absolute times are ms since 1970 on the clock of the ZooKeeper servers; 0 = not set. */
struct start_rule {
	int64_t at_ms; /* earliest start time */
	int64_t in_ms; /* earliest start, relative to the submission */
	int64_t by_ms; /* latest start time, after which the task ends as expired */
	bool hold;     /* do not start until a user releases the task */
	/* Dependencies, as comma-separated task ids; NULL = none. */
	const char *after;      /* start after these tasks have succeeded */
	const char *after_any;  /* start after these tasks have ended */
	const char *after_fail; /* start after these tasks have ended, and only if at least one has failed */
	const char *on;         /* run only on this worker; NULL = any worker */
	/* first drain that worker; the value is the drain's tag (struct rec_drain); NULL = no drain */
	const char *drain;
	const char *turn; /* for a user's try of a schedule's run, the text of turn.h; else NULL */
};

/* Copies a rule with all its strings. Returns the memory that holds the strings, which the caller frees. */
char *start_rule_copy(const struct start_rule *when, struct start_rule *copy);
/* Sets *conditions to the conditions of a task submitted at submitted_ms, allocated in arena. Returns their number. */
int start_rule_conditions(struct arena *arena, const struct start_rule *when, int64_t submitted_ms,
    const struct condition **conditions);
/* Formats a time in whole seconds, in arena: "2026-12-24T20:00:00Z". */
const char *start_rule_time(struct arena *arena, int64_t time_ms);
/* Returns the reason text for an expired task, allocated in arena: "not started by 2026-12-24T20:00:00Z". */
const char *start_rule_expired(struct arena *arena, int64_t by_ms);
