/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.h: what the end of an attempt means for its task, and what a retry record keeps of it. The worker that had the
 * attempt decides, from the task itself; when the worker is lost, the leader does: loss_outcome(). Pure functions.
 */
#pragma once

#include "core/model/record.h"
#include "core/util/arena.h"
#include "core/util/rng.h"

enum verdict {
	VERDICT_END,     /* the end of the attempt is the task's: a result as it is */
	VERDICT_RETRY,   /* it waits again, after delay_ms; a failure is counted */
	VERDICT_SNOOZE,  /* it waits again, after delay_ms; no failure is counted */
	VERDICT_DEAD,    /* its retries are used up: a dead letter */
	VERDICT_RESTART, /* a service: it waits again, after delay_ms; no failure is counted */
};

struct decision {
	enum verdict verdict;
	int64_t delay_ms; /* RETRY, SNOOZE, RESTART */
	uint32_t backoff; /* RESTART: the new value for the retry record */
};

#define SIGNAL_CODE 128 /* a shell ends with this plus the signal of its last child, and zkq shows it so */

/*
 * Its exit code, or that of its signal: whether a task itself is killed or a child of its shell is the same to people.
 * 0 = neither.
 */
int outcome_code(const struct outcome *outcome);
/* Whether an end of that outcome is one of the set: FAILED by its exit code or signal, TIMEOUT by that alone. */
bool end_set_has(const struct end_set *set, const struct outcome *outcome);
/*
 * Decides what follows an attempt. A service restarts unless it was cancelled or has expired before its first start.
 * Other tasks run again only after FAILED or TIMEOUT. policy may be NULL. past is the retry record of the earlier
 * attempts, or all zero. Draws the jitter from rng.
 */
struct decision retry_decide(const struct retry_policy *policy, const struct rec_retry *past,
    const struct outcome *outcome, struct rng *rng);
/* The delay before the failures-th retry (from 1) without jitter. */
int64_t retry_delay_ms(const struct retry_policy *policy, uint32_t failures);

/* What becomes of a task when the worker that had its claim is lost. */
enum loss_action {
	FATE_REQUEUE,    /* it waits for another one */
	FATE_HOLD,       /* it waits until somebody releases it */
	FATE_DEAD,       /* too many were lost while it ran there: a dead letter */
	FATE_LOST,       /* it ends as lost: it must not run twice, or its class wants it so */
	FATE_CLAIM_ONLY, /* there is no such task any more: never said by loss_outcome() */
};

/* class: NULL = not known; past: as above, before this loss; started: its claim was marked so. */
enum loss_action loss_outcome(const struct rec_class *class, const struct rec_retry *past, bool started);
/* The crashes in its retry record after this loss. */
uint32_t loss_crashes(const struct rec_retry *past, bool started);
/*
 * Whether a task with so many crashes becomes a dead letter. The losses that made it a suspect count, too, once it was
 * lost alone.
 */
bool loss_limit_reached(uint32_t crashes, uint32_t limit);

/* A retry record with all it points to, on the heap. */
struct history {
	struct arena arena;
	struct rec_retry retry;
};

/* retry is NULL if there was no earlier attempt. */
struct history *history_new(const struct rec_retry *retry);
void retry_history_free(struct history *history); /* NULL is harmless */
/* What it holds; all zero when there is none. */
const struct rec_retry *history_of(const struct history *history);
/* Copies the record and everything it points to into arena. */
void retry_copy(struct arena *arena, const struct rec_retry *retry, struct rec_retry *copy);
void result_copy(struct arena *arena, const struct rec_result *result, struct rec_result *copy);
#define RESULT_REMARK_MAX 200 /* bytes; results are numerous, and all of them are in the servers' memory */
/*
 * Records who ended a task and why, each cut to RESULT_REMARK_MAX bytes and allocated from arena. The state of the
 * result must be set. by and reason may be NULL.
 */
void result_set_remark(struct arena *arena, struct rec_result *result, const char *by, const char *reason);
/*
 * Adds an attempt that gave no result, why the task waits again, and who says so when. The list of attempts moves to
 * arena: beyond 2 * ATTEMPTS_KEPT those in the middle are dropped. The strings stay where they are.
 */
void retry_add(struct arena *arena, struct rec_retry *retry, const struct rec_attempt *attempt, const char *error,
    const char *by, int64_t at_wall_ms);
/* An attempt as a record tells it. Strings are borrowed. */
struct rec_attempt attempt_of(uint32_t number, enum attempt_end end, const char *worker, const struct outcome *outcome);
