/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.c: helpers for the worker's step function; see step.h.
 */
#include "core/worker/step.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/worker/state.h"

void
step_add(void *list, int *count, int *room, void *item)
{
	*(void **)array_add(list, count, room, sizeof item) = item;
}

void
step_exit(struct worker *worker, int code)
{
	struct effect *effect = plan_effect(worker->plan, FX_EXIT);

	effect->exit_code = code;
	worker->exited = true;
}

int64_t
step_pause(struct worker *worker)
{
	int64_t pause = worker->pause_ms;

	assert(pause > 0 && pause <= RETRY_MAX_MS);
	worker->pause_ms = pause * 2 > RETRY_MAX_MS ? RETRY_MAX_MS : pause * 2;
	return pause;
}

bool
step_due(struct worker *worker, int64_t at_ms)
{
	if (worker->now_ms >= at_ms)
		return true;
	plan_wake(worker->plan, at_ms);
	return false;
}

struct zk_request *
step_txn(struct worker *worker, const char *name, uint32_t tag, uint64_t arg)
{
	struct zk_request *multi = plan_multi(worker->plan, name, tag, arg);

	assert(worker->runner.exists);
	add_check(worker->plan, multi, node_live(worker->name, worker->inc, worker->r), ANY_VERSION);
	return multi;
}

bool
step_unanswered(const struct zk_reply *reply)
{
	return reply->rc == RC_UNKNOWN || reply->rc == RC_NOTSENT;
}

void
step_probe(struct worker *worker, const struct process_id *process)
{
	struct effect *effect = plan_effect(worker->plan, FX_PROBE);

	assert(process->host && process->boot);
	worker->probe.arg = ++worker->probe.count;
	effect->probe.arg = worker->probe.arg;
	effect->probe.process = *process;
	effect->probe.process.host = arena_string(&worker->plan->arena, process->host);
	effect->probe.process.boot = arena_string(&worker->plan->arena, process->boot);
}

bool
step_inconclusive(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->rc == RC_OTHER)
		worker->reading.at_ms = worker->now_ms + step_pause(worker);
	return reply->rc == RC_OTHER || step_unanswered(reply);
}
