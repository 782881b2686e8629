/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.h: what follows the end of an attempt, and what the retry record keeps of it. The worker that ran the attempt
 * decides from the task's retry policy. If the worker is lost, the leader decides with loss_outcome().
 */
#pragma once

#include "core/model/record.h"
#include "core/util/arena.h"
#include "core/util/rng.h"

enum verdict {
	VERDICT_END,       /* the attempt's outcome becomes the task's result */
	VERDICT_RETRY,     /* requeue after delay_ms, and count a failure */
	VERDICT_EXHAUSTED, /* like VERDICT_END, because the retries are used up */
	VERDICT_RESTART,   /* a service: requeue after delay_ms, without counting a failure */
};

struct decision {
	enum verdict verdict;
	int64_t delay_ms; /* RETRY, RESTART */
	uint32_t backoff; /* RESTART: the new value of rec_retry.backoff */
};

/* Returns whether the set contains the outcome. A timeout matches only set->timeout, whatever its exit status. */
bool end_set_has(const struct end_set *set, const struct outcome *outcome);
/*
 * Decides what follows an attempt. A service restarts unless it was cancelled or has expired before its first start.
 * Other tasks run again only after FAILED or TIMEOUT. policy may be NULL. past is the retry record of the earlier
 * attempts, or all zero. Draws the jitter from rng.
 */
struct decision retry_decide(const struct retry_policy *policy, const struct rec_retry *past,
    const struct outcome *outcome, struct rng *rng);
/* Returns the delay, without jitter, before the retry that follows failure number "failures" (from 1). */
int64_t retry_delay_ms(const struct retry_policy *policy, uint32_t failures);
/* Returns whether the record is that of a service whose last runs have all ended early by themselves. */
bool retry_is_crash_loop(const struct rec_retry *retry);

/* The action for a task whose worker is lost. */
enum loss_action {
	FATE_REQUEUE,    /* requeue the task for another worker */
	FATE_HOLD,       /* requeue the task, and hold it until a user releases it */
	FATE_FAIL,       /* end the task as failed: it has reached its crash limit */
	FATE_LOST,       /* end the task as lost: it is at-most-once, or has ON_LOST_FAIL */
	FATE_CLAIM_ONLY, /* the task no longer exists, so delete only the claim; not returned by loss_outcome() */
};

/*
 * Decides what happens to a task whose worker is lost. class is NULL if unknown, past is the retry record before this
 * loss, and started is whether the worker had recorded the task's start in the claim.
 */
enum loss_action loss_outcome(const struct rec_class *class, const struct rec_retry *past, bool started);
/* Returns the value of rec_retry.crashes after this loss. */
uint32_t loss_crashes(const struct rec_retry *past, bool started);
/*
 * Returns whether a task with this value of rec_retry.crashes has reached the crash limit, and fails.
 * The earlier lost workers that made it a suspect also count towards the limit, but only if crashes is at least 1.
 */
bool loss_limit_reached(uint32_t crashes, uint32_t limit);

/* A heap-allocated deep copy of a retry record. */
struct retry_record {
	struct arena arena;
	struct rec_retry retry;
};

/* Returns a copy of retry, or an empty record if retry is NULL. Release it with retry_record_free(). */
struct retry_record *retry_record_new(const struct rec_retry *retry);
void retry_record_free(struct retry_record *record); /* record may be NULL */
/* Returns the contents of a record, or all zeros if record is NULL. */
const struct rec_retry *retry_record_get(const struct retry_record *record);
/* Copies the record and everything it points to into arena. */
void retry_copy(struct arena *arena, const struct rec_retry *retry, struct rec_retry *copy);
void result_copy(struct arena *arena, const struct rec_result *result, struct rec_result *copy);
#define RESULT_REMARK_MAX 200 /* bytes; results are numerous, and all of them are in the servers' memory */
/*
 * Stores in the result why the task was ended and, if its state is cancelled, by whom. Both are cut to
 * RESULT_REMARK_MAX bytes and allocated from arena. The state of the result must be set. by and reason may be NULL.
 */
void result_set_remark(struct arena *arena, struct rec_result *result, const char *by, const char *reason);
/*
 * Appends an attempt to a retry record, and sets the record's error text, author and time. The list of attempts is
 * reallocated in arena; beyond 2 * ATTEMPTS_KEPT entries, those in the middle are dropped. An attempt with a count
 * above 1 replaces the last entry. Strings are not copied.
 */
void retry_add(struct arena *arena, struct rec_retry *retry, const struct rec_attempt *attempt, const char *error,
    const char *by, int64_t at_wall_ms);
/* Builds the entry for an attempt from its outcome. Strings are borrowed. */
struct rec_attempt attempt_of(uint32_t number, enum attempt_end end, const char *worker, const struct outcome *outcome);
