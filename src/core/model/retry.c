/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.c: retry and restart decisions, and the list of earlier attempts.
 */
#include "core/model/retry.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/job.h"
#include "core/model/task_usage.h"
#include "core/util/alloc.h"

#define DOUBLINGS_MAX 40 /* prevents overflow; the maximum delay is reached much earlier */

bool
end_set_has(const struct end_set *set, const struct outcome *outcome)
{
	if (outcome->state == STATE_TIMEOUT)
		return set->timeout;
	if (outcome->has_exit && outcome->exit_code > 0 && outcome->exit_code < 256)
		return set->exits[outcome->exit_code / 64] >> outcome->exit_code % 64 & 1;
	return outcome->signal > 0 && outcome->signal <= 64 && (set->signals >> (outcome->signal - 1) & 1);
}

int64_t
retry_delay_ms(const struct retry_policy *policy, uint32_t failures)
{
	int64_t delay_ms = policy->delay_ms;

	for (uint32_t i = 1; i < failures && i < DOUBLINGS_MAX && delay_ms < policy->max_delay_ms; i++)
		delay_ms *= 2;
	return delay_ms < policy->max_delay_ms ? delay_ms : policy->max_delay_ms;
}

/* Returns ms, randomly changed by up to RETRY_JITTER_PERCENT in either direction. */
static int64_t
add_jitter(int64_t ms, struct rng *rng)
{
	uint64_t span = (uint64_t)ms * RETRY_JITTER_PERCENT / 100;

	return ms - (int64_t)span + (int64_t)rng_below(rng, 2 * span + 1);
}

static struct decision
decide_restart(const struct retry_policy *policy, const struct rec_retry *past, const struct outcome *outcome,
    struct rng *rng)
{
	struct decision decision = { .verdict = VERDICT_RESTART, .backoff = 1 };

	if (outcome->run_seconds * 1000 < RESTART_RESET_MS)
		decision.backoff = past->backoff < DOUBLINGS_MAX ? past->backoff + 1 : DOUBLINGS_MAX;
	decision.delay_ms = add_jitter(retry_delay_ms(policy, decision.backoff), rng);
	return decision;
}

struct decision
retry_decide(const struct retry_policy *policy, const struct rec_retry *past, const struct outcome *outcome,
    struct rng *rng)
{
	struct decision decision = { .verdict = VERDICT_END };

	if (policy && policy->restart && outcome->state != STATE_CANCELLED && outcome->state != STATE_EXPIRED)
		return decide_restart(policy, past, outcome, rng);
	if (!policy || (outcome->state != STATE_FAILED && outcome->state != STATE_TIMEOUT))
		return decision;
	/* The command has done its work, and would leave the same processes again. */
	if (outcome->reason_code == END_BACKGROUND_KILLED)
		return decision;
	const bool included = !policy->on.given || end_set_has(&policy->on, outcome);
	const bool excluded = policy->not_on.given && end_set_has(&policy->not_on, outcome);

	if (policy->retries <= 0 || !included || excluded)
		return decision;
	if (past->failures >= (uint32_t)policy->retries) {
		decision.verdict = VERDICT_EXHAUSTED;
		return decision;
	}
	decision.verdict = VERDICT_RETRY;
	decision.delay_ms = add_jitter(retry_delay_ms(policy, past->failures + 1), rng);
	return decision;
}

bool
retry_is_crash_loop(const struct rec_retry *retry)
{
	if (retry->backoff < CRASH_LOOP_RESTARTS || !retry->attempt_count)
		return false;
	/* A run that was interrupted keeps the backoff, however long it has lasted. */
	const enum attempt_end end = retry->attempts[retry->attempt_count - 1].end;

	return end != ATTEMPT_RETURNED && end != ATTEMPT_LOST;
}

uint32_t
loss_crashes(const struct rec_retry *past, bool started)
{
	return past->crashes + (past->suspect && started);
}

bool
loss_limit_reached(uint32_t crashes, uint32_t limit)
{
	return crashes > 0 && crashes + LOSSES_FORGIVEN + 1 >= limit;
}

enum loss_action
loss_outcome(const struct rec_class *class, const struct rec_retry *past, bool started)
{
	const bool start_matters = started && class && class_needs_start_mark(class->mode, class->on_lost);
	const uint32_t limit = class && class->crash_limit ? class->crash_limit : CRASH_LIMIT;

	if (class && class->service)
		return FATE_REQUEUE;
	if (start_matters && (class->mode == MODE_AT_MOST_ONCE || class->on_lost == ON_LOST_FAIL))
		return FATE_LOST;
	if (loss_limit_reached(loss_crashes(past, started), limit))
		return FATE_FAIL;
	return start_matters && class->on_lost == ON_LOST_HOLD ? FATE_HOLD : FATE_REQUEUE;
}

struct retry_record *
retry_record_new(const struct rec_retry *retry)
{
	struct retry_record *record = xcalloc(1, sizeof *record);

	if (retry)
		retry_copy(&record->arena, retry, &record->retry);
	return record;
}

void
retry_record_free(struct retry_record *record)
{
	if (record)
		arena_free(&record->arena);
	free(record);
}

const struct rec_retry *
retry_record_get(const struct retry_record *record)
{
	static const struct rec_retry none;

	return record ? &record->retry : &none;
}

static const struct rec_attempt *
copy_attempts(struct arena *arena, const struct rec_attempt *from, int count)
{
	struct rec_attempt *attempts = arena_alloc(arena, (size_t)(count + 1) * sizeof *attempts);

	assert(count >= 0);
	for (int i = 0; i < count; i++) {
		attempts[i] = from[i];
		attempts[i].reason = arena_string(arena, from[i].reason);
		attempts[i].worker = arena_string(arena, from[i].worker);
		attempts[i].error_line = arena_string(arena, from[i].error_line);
	}
	return attempts;
}

void
retry_copy(struct arena *arena, const struct rec_retry *retry, struct rec_retry *copy)
{
	*copy = *retry;
	copy->error = arena_string(arena, retry->error);
	copy->name = arena_string(arena, retry->name);
	copy->by = arena_string(arena, retry->by);
	copy->attempts = copy_attempts(arena, retry->attempts, copy->attempt_count);
	copy->usage = task_usage_copy(arena, &retry->usage);
}

void
result_copy(struct arena *arena, const struct rec_result *result, struct rec_result *copy)
{
	*copy = *result;
	copy->worker = arena_string(arena, result->worker);
	copy->name = arena_string(arena, result->name);
	copy->submitter = arena_string(arena, result->submitter);
	copy->person = arena_string(arena, result->person);
	copy->command = arena_string(arena, result->command);
	copy->item = arena_string(arena, result->item);
	copy->return_spec = arena_string(arena, result->return_spec);
	copy->job_name = arena_string(arena, result->job_name);
	copy->hook_of = arena_string(arena, result->hook_of);
	copy->scheduled_time = arena_string(arena, result->scheduled_time);
	copy->date = arena_string(arena, result->date);
	copy->time_of_day = arena_string(arena, result->time_of_day);
	copy->description = arena_string(arena, result->description);
	copy->schedule = arena_string(arena, result->schedule);
	copy->error_line = arena_string(arena, result->error_line);
	copy->by = arena_string(arena, result->by);
	copy->skipped_for = arena_string(arena, result->skipped_for);
	copy->cancelled_by = arena_string(arena, result->cancelled_by);
	copy->task = arena_string(arena, result->task);
	copy->definition = arena_string(arena, result->definition);
	for (int i = 0; i < 2; i++)
		copy->output_files[i] = arena_string(arena, result->output_files[i]);
	copy->job = job_record_copy(arena, result->job);
	copy->outcome.left_files = left_files_copy(arena, result->outcome.left_files);
	copy->message = arena_string(arena, result->message);
	copy->attempts = copy_attempts(arena, result->attempts, copy->attempt_count);
	copy->usage = task_usage_copy(arena, &result->usage);
	copy->outcome.reason = arena_string(arena, result->outcome.reason);
	if (result->outcome.result)
		copy->outcome.result = arena_copy(arena, result->outcome.result, result->outcome.result_len);
	if (result->outcome.tail)
		copy->outcome.tail = arena_copy(arena, result->outcome.tail, result->outcome.tail_len);
}

/* Copies at most RESULT_REMARK_MAX bytes of text, cutting between two characters. Returns NULL for an empty text. */
static const char *
copy_remark(struct arena *arena, const char *text)
{
	size_t len = text ? strlen(text) : 0;

	if (len > RESULT_REMARK_MAX)
		for (len = RESULT_REMARK_MAX; len > 0 && ((unsigned char)text[len] & 0xc0) == 0x80;)
			len--;
	return len ? arena_copy(arena, text, len) : NULL;
}

void
result_set_remark(struct arena *arena, struct rec_result *result, const char *by, const char *reason)
{
	result->outcome.reason = copy_remark(arena, reason);
	if (result->outcome.state == STATE_CANCELLED)
		result->cancelled_by = copy_remark(arena, by);
}

void
retry_add(struct arena *arena, struct rec_retry *retry, const struct rec_attempt *attempt, const char *error,
    const char *by, int64_t at_wall_ms)
{
	struct rec_attempt *attempts = arena_alloc(arena, (size_t)(retry->attempt_count + 1) * sizeof *attempts);
	const int count = retry->attempt_count - (attempt->count > 1), drop = count + 1 - 2 * ATTEMPTS_KEPT;
	int to = 0;

	retry->runs = attempt->number;
	retry->error = error;
	retry->by = by;
	retry->at_wall_ms = at_wall_ms;
	for (int i = 0; i < count; i++)
		if (i < ATTEMPTS_KEPT || i >= ATTEMPTS_KEPT + drop)
			attempts[to++] = retry->attempts[i];
	attempts[to] = *attempt;
	attempts[to].reason = end_reason_text(attempt->reason_code, attempt->reason);
	retry->attempts = attempts;
	retry->attempt_count = to + 1;
	assert(retry->attempt_count <= 2 * ATTEMPTS_KEPT);
}

struct rec_attempt
attempt_of(uint32_t number, enum attempt_end end, const char *worker, const struct outcome *outcome)
{
	return (struct rec_attempt){ .number = number,
		.end = end,
		.has_exit = outcome->has_exit,
		.exit_code = outcome->exit_code,
		.signal = outcome->signal,
		.reason_code = outcome->reason_code,
		.reason = outcome->reason,
		.worker = worker,
		.started_wall_ms = outcome->started_wall_ms,
		.ended_wall_ms = outcome->ended_wall_ms,
		.run_seconds = outcome->run_seconds,
		.paused_seconds = outcome->paused_seconds,
		.orphans_killed = outcome->orphans_killed };
}
