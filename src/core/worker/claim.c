/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.c: the worker's list of claims, and their state transitions; see claim.h.
 */
#include "core/worker/claim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

/* ---- list ---- */

int
claim_place(const struct worker *worker, uint64_t n)
{
	int low = 0, high = worker->claims.count;

	while (low < high) {
		int middle = low + (high - low) / 2;

		if (worker->claims.list[middle]->node.n < n)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct claim *
claim_find(const struct worker *worker, uint64_t n)
{
	int place = claim_place(worker, n);

	return place < worker->claims.count && worker->claims.list[place]->node.n == n ? worker->claims.list[place]
										       : NULL;
}

struct claim *
claim_add(struct worker *worker, const struct node *node, enum claim_state state)
{
	struct claims *claims = &worker->claims;
	int place = claim_place(worker, node->n);

	assert(state == CLAIM_SEEN || state == CLAIM_RUNNING);
	assert(worker->runner.exists);
	if (claim_find(worker, node->n))
		return NULL;
	struct claim *claim = xcalloc(1, sizeof *claim);
	step_add(&claims->list, &claims->count, &claims->room, claim);
	claim->node =
	    node_claim(worker->name, worker->inc, node->n, node->queue, node->seg, &node->task, node->run, node->fence);
	claim->node.job_failed = node->job_failed;
	claim->node.range_size = node->range_size;
	claim->node.range_index = node->range_index;
	claim->seen_ms = worker->now_ms;
	claim->priority = node->task.priority;
	claim->state = state;
	claim->has_retry = node->run > 1;
	claim->retry = node->run > 1 ? READ_NOT : READ_COMPLETE;
	memmove(claims->list + place + 1, claims->list + place,
	    (size_t)(claims->count - 1 - place) * sizeof(struct claim *));
	claims->list[place] = claim;
	assert(place == 0 || claims->list[place - 1]->node.n < node->n);
	assert(place == claims->count - 1 || claims->list[place + 1]->node.n > node->n);
	if (node->n > claims->highest_n)
		claims->highest_n = node->n;
	claims->mixed_priorities =
	    claims->count > 1 && (claims->mixed_priorities || node->task.priority != claims->last_priority);
	claims->last_priority = node->task.priority;
	claims->in_state[state]++;
	worker->reading.wanted = true;
	return claim;
}

/* ---- state transitions ---- */

#define TO(state) (1u << (state))

static const unsigned transitions[CLAIM_STATES] = {
	[CLAIM_SEEN] = TO(CLAIM_READY) | TO(CLAIM_OVER),
	[CLAIM_READY] = TO(CLAIM_MARKING) | TO(CLAIM_RUNNING) | TO(CLAIM_OVER),
	[CLAIM_MARKING] = TO(CLAIM_READY),
	[CLAIM_RUNNING] = TO(CLAIM_DOOMED) | TO(CLAIM_OVER),
	[CLAIM_OVER] = TO(CLAIM_LEAVING) | TO(CLAIM_QUARANTINED),
	[CLAIM_LEAVING] = TO(CLAIM_OVER),
	[CLAIM_QUARANTINED] = TO(CLAIM_OVER),
};

void
claim_move(struct worker *worker, struct claim *claim, enum claim_state state)
{
	assert(transitions[claim->state] & TO(state));
	assert(worker->claims.in_state[claim->state] > 0);
	assert(claim->grant || (state != CLAIM_MARKING && state != CLAIM_RUNNING && state != CLAIM_DOOMED));
	assert(claim->in_runner || state != CLAIM_RUNNING);
	assert(claim->killed || state != CLAIM_DOOMED);
	worker->claims.in_state[claim->state]--;
	claim->state = state;
	worker->claims.in_state[state]++;
	if (state != CLAIM_MARKING && state != CLAIM_RUNNING && state != CLAIM_DOOMED)
		capacity_release(worker, claim);
	/* Only the start-by deadlines of READY claims are checked, so this claim needs a new check. */
	if (state == CLAIM_READY && payload_of(claim)->start_by_ms)
		worker->starting.late_ms = worker->now_ms;
	worker->starting.notifications |= state == CLAIM_READY && claim->class && claim->class->notification;
}

void
claim_set_finish_action(struct worker *worker, struct claim *claim, enum leave leave)
{
	claim->leave = leave;
	claim_move(worker, claim, CLAIM_OVER);
}

bool
claim_is_service(const struct claim *claim)
{
	const struct retry_policy *policy = payload_of(claim)->policy;

	return policy && policy->restart;
}

bool
claim_all_drained(const struct worker *worker)
{
	return worker->draining && (worker->stop.wanted || !worker->drain.task.token[0]);
}

bool
claim_is_exempt(const struct worker *worker, const struct node *claim)
{
	return worker->draining && !claim_all_drained(worker) &&
	    task_id_is(&worker->drain.task, claim->queue, claim->seg, claim->task.token);
}

void
claim_return_unstarted(struct worker *worker, bool keep_exempt)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if ((claim->state == CLAIM_SEEN || claim->state == CLAIM_READY) &&
		    !(keep_exempt && claim_is_exempt(worker, &claim->node)))
			claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
}

void
claim_remove(struct worker *worker, struct claim *claim)
{
	struct claims *claims = &worker->claims;
	int place = claim_place(worker, claim->node.n);

	assert(claims->list[place] == claim);
	assert(claims->in_state[claim->state] > 0);
	if (claim->in_runner) {
		struct effect *effect = plan_effect(worker->plan, FX_FORGET);

		effect->kill.n = claim->node.n;
	}
	claims->in_state[claim->state]--;
	capacity_release(worker, claim);
	claims->count--;
	memmove(claims->list + place, claims->list + place + 1,
	    (size_t)(claims->count - place) * sizeof(struct claim *));
	payload_drop(worker, claim);
	retry_record_free(claim->retry_record);
	free(claim->reason);
	free(claim->tail);
	free(claim->result);
	free(claim->message);
	arena_free(&claim->left_arena);
	free(claim->cancelled_by);
	free(claim->cancel_reason);
	free(claim);
}

/*
 * A claim that disappeared without the worker's action is reported as returned, which is the safe choice. If the leader
 * revoked it, the leader ignores that; otherwise its task waits again. Reporting it as finished could lose a waiting
 * task, whereas reporting a finished task as returned only costs the leader one failed assignment.
 */
void
claim_vanished(struct worker *worker, uint64_t from, uint64_t to)
{
	assert(from <= to);
	resolved_return(&worker->resolved, from, to);
}

void
claim_revoked(struct worker *worker, struct claim *claim)
{
	/* A running attempt must end first, and a transaction in flight still points to its claims. */
	assert(claim->state != CLAIM_RUNNING && claim->state != CLAIM_DOOMED && claim->state != CLAIM_LEAVING);
	claim_remove_vanished(worker, claim);
}

void
claim_remove_vanished(struct worker *worker, struct claim *claim)
{
	/* The leader of a restored tree does not know the number, and may use it for another claim. */
	if (claim->forgotten)
		worker->listing.wanted = true;
	else
		claim_vanished(worker, claim->node.n, claim->node.n);
	claim_remove(worker, claim);
}

/* ---- attempts ---- */

/*
 * Returns how many bytes at the end of the output are stored in the result. A partial UTF-8 character at the start of a
 * truncated tail is dropped, because it would make text look like binary data.
 */
static size_t
tail_length(const struct outcome *outcome)
{
	size_t max_len = outcome->state == STATE_DONE ? TAIL_DONE_BYTES : TAIL_OTHER_BYTES;
	size_t len = outcome->tail_len > max_len ? max_len : outcome->tail_len;
	bool cut = len != outcome->stdout_bytes + outcome->stderr_bytes;

	for (int i = 0; i < 3 && cut && len > 0 && (outcome->tail[outcome->tail_len - len] & 0xc0) == 0x80; i++)
		len--;
	return len;
}

/* The outcome's strings may be the claim's own, so copy them before freeing anything. */
void
claim_keep_outcome(struct claim *claim, const struct outcome *outcome)
{
	size_t len = outcome->tail ? tail_length(outcome) : 0;
	char *reason = xstrdup(outcome->reason), *message = xstrdup(outcome->message);
	char *tail = len ? xmemdup(outcome->tail + (outcome->tail_len - len), len) : NULL;
	char *result = outcome->result ? xmemdup(outcome->result, outcome->result_len) : NULL;

	assert(claim->state != CLAIM_LEAVING && claim->state != CLAIM_DOOMED);
	claim->outcome = *outcome;
	claim->outcome.left_files = left_files_copy(&claim->left_arena, outcome->left_files);
	free(claim->result);
	free(claim->reason);
	free(claim->message);
	free(claim->tail);
	claim->outcome.reason = claim->reason = reason;
	claim->outcome.message = claim->message = message;
	claim->outcome.tail = claim->tail = tail;
	claim->outcome.tail_len = len;
	claim->outcome.result = claim->result = result;
}

static struct effect *
kill_effect(struct worker *worker, struct claim *claim, enum end_reason reason, enum task_state state, int64_t grace_ms)
{
	struct effect *effect = plan_effect(worker->plan, FX_KILL);

	assert(claim->state == CLAIM_RUNNING && claim->in_runner);
	effect->kill.n = claim->node.n;
	effect->kill.reason = reason;
	effect->kill.state = state;
	effect->kill.grace_ms = grace_ms;
	claim->killed = true;
	return effect;
}

void
claim_kill(struct worker *worker, struct claim *claim, enum end_reason reason, enum task_state state, int64_t grace_ms)
{
	kill_effect(worker, claim, reason, state, grace_ms);
}

void
claim_requeue(struct worker *worker, struct claim *claim, enum end_reason reason)
{
	struct effect *effect = claim->killed ? NULL : kill_effect(worker, claim, reason, STATE_LOST, -1);

	if (!effect)
		return;
	effect->kill.warn = true;
	claim->returning = true;
}

void
claim_warn(struct worker *worker, const struct claim *claim, int64_t left_ms)
{
	struct effect *effect = plan_effect(worker->plan, FX_WARN);

	assert(claim->state == CLAIM_RUNNING && claim->in_runner);
	effect->warn.n = claim->node.n;
	effect->warn.left_ms = left_ms;
}

const char *
claim_id(struct worker *worker, const struct claim *claim)
{
	return arena_printf(&worker->plan->arena, "%s.%u.%s", claim->node.queue, claim->node.seg,
	    claim->node.task.token);
}
