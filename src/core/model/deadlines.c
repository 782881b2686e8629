/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deadlines.c: the state machine that pauses and kills an attempt.
 */
#include "core/model/deadlines.h"

#include <assert.h>

static int64_t
earlier(int64_t a_ms, int64_t b_ms)
{
	return a_ms < b_ms ? a_ms : b_ms;
}

static bool
is_stopping(const struct deadlines *deadlines)
{
	return deadlines->kill_at_ms != INT64_MAX;
}

static bool
may_pause(const struct deadlines *deadlines)
{
	return deadlines->exclusive && deadlines->pause_limit_ms > 0 && !is_stopping(deadlines);
}

static int64_t
freeze_at(const struct lease *lease)
{
	return lease->kill_by_ms - lease->freeze_ms;
}

/* Returns the time at which a freezing or paused attempt is killed unless it is thawed. */
static int64_t
pause_end(const struct deadlines *deadlines)
{
	assert(deadlines->state == RUN_FREEZING || deadlines->state == RUN_PAUSED);
	if (deadlines->state == RUN_FREEZING)
		return deadlines->frozen_by_ms;
	return deadlines->paused_at_ms + deadlines->pause_limit_ms;
}

struct deadlines
deadlines_new(bool exclusive)
{
	return (struct deadlines){ .exclusive = exclusive, .timeout_at_ms = INT64_MAX, .kill_at_ms = INT64_MAX };
}

void
deadlines_start(struct deadlines *deadlines, int64_t now_ms, int64_t time_limit_ms, int64_t grace_ms,
    int64_t pause_limit_ms)
{
	deadlines->grace_ms = grace_ms;
	deadlines->pause_limit_ms = pause_limit_ms;
	deadlines->started_at_ms = now_ms;
	deadlines_set_limit(deadlines, time_limit_ms);
}

bool
deadlines_set_limit(struct deadlines *deadlines, int64_t time_limit_ms)
{
	if (is_stopping(deadlines) || deadlines->state == RUN_KILLED)
		return false;
	deadlines->timeout_at_ms =
	    time_limit_ms > 0 ? deadlines->started_at_ms + deadlines->paused_ms + time_limit_ms : INT64_MAX;
	return true;
}

void
deadlines_stop(struct deadlines *deadlines, int64_t kill_at_ms)
{
	deadlines->timeout_at_ms = INT64_MAX;
	deadlines->kill_at_ms = deadlines->state == RUN_ACTIVE ? earlier(deadlines->kill_at_ms, kill_at_ms) : 0;
}

static enum deadline_action
kill_attempt(struct deadlines *deadlines, int64_t now_ms, enum deadline_action action)
{
	assert(deadlines->state != RUN_KILLED);
	if (deadlines->state != RUN_ACTIVE)
		deadlines->paused_ms += now_ms - deadlines->paused_at_ms;
	deadlines->state = RUN_KILLED;
	return action;
}

static enum deadline_action
next_while_active(struct deadlines *deadlines, const struct lease *lease, int64_t now_ms)
{
	assert(deadlines->state == RUN_ACTIVE);
	if (now_ms >= deadlines->timeout_at_ms) {
		deadlines_stop(deadlines, now_ms + deadlines->grace_ms);
		return DEADLINE_TIMEOUT;
	}
	if (deadlines->exclusive && !lease_holds(lease, now_ms))
		return kill_attempt(deadlines, now_ms, DEADLINE_KILL_LEASE);
	if (!may_pause(deadlines) || now_ms < freeze_at(lease))
		return DEADLINE_NONE;
	deadlines->state = RUN_FREEZING;
	deadlines->paused_at_ms = now_ms;
	deadlines->frozen_by_ms = lease->kill_by_ms;
	return DEADLINE_FREEZE;
}

enum deadline_action
deadlines_next(struct deadlines *deadlines, const struct lease *lease, int64_t now_ms, bool frozen)
{
	if (deadlines->state == RUN_KILLED)
		return DEADLINE_NONE;
	if (now_ms >= deadlines->kill_at_ms)
		return kill_attempt(deadlines, now_ms, DEADLINE_KILL);
	if (deadlines->state == RUN_ACTIVE)
		return next_while_active(deadlines, lease, now_ms);
	if (deadlines->state == RUN_FREEZING && frozen) {
		deadlines->state = RUN_PAUSED;
		return DEADLINE_PAUSED;
	}
	return now_ms >= pause_end(deadlines) ? kill_attempt(deadlines, now_ms, DEADLINE_KILL_LEASE) : DEADLINE_NONE;
}

int64_t
deadlines_wake(const struct deadlines *deadlines, const struct lease *lease)
{
	if (deadlines->state == RUN_KILLED)
		return INT64_MAX;
	if (deadlines->state != RUN_ACTIVE)
		return earlier(deadlines->kill_at_ms, pause_end(deadlines));
	int64_t wake_ms = earlier(deadlines->kill_at_ms, deadlines->timeout_at_ms);
	if (deadlines->exclusive)
		wake_ms = earlier(wake_ms, may_pause(deadlines) ? freeze_at(lease) : lease->kill_by_ms);
	return wake_ms;
}

bool
deadlines_thaw(struct deadlines *deadlines, const struct lease *lease, int64_t now_ms)
{
	if (deadlines->state != RUN_PAUSED || is_stopping(deadlines) || now_ms >= pause_end(deadlines) ||
	    now_ms >= freeze_at(lease))
		return false;
	int64_t pause_ms = now_ms - deadlines->paused_at_ms;

	deadlines->state = RUN_ACTIVE;
	deadlines->paused_ms += pause_ms;
	if (deadlines->timeout_at_ms != INT64_MAX)
		deadlines->timeout_at_ms += pause_ms;
	return true;
}
