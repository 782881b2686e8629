/* SPDX-License-Identifier: Apache-2.0 */
/*
 * renew.c: renews the lease under which exclusive attempts run, those that must never overlap with another attempt of
 * their task. Only a committed transaction that checks the worker's live- znode proves that the worker is still
 * registered. If no such transaction is sent for another reason, one with only that check is sent.
 */
#include <assert.h>

#include "core/worker/state.h"

bool
renew_holds(const struct worker *worker, bool exclusive)
{
	int64_t interval = lease_interval(worker->lost_after_ms);

	/*
	 * A task whose attempts may overlap needs no lease, but a worker without a recent renewal starts no new task.
	 */
	if (!exclusive)
		return worker->lease.kill_by_ms && worker->now_ms < worker->renewal.sent_ms + 2 * interval;
	/* The remaining lease must last for one interval, so that the next renewal has time to arrive. */
	return lease_holds(&worker->lease, worker->now_ms + interval);
}

bool
renew_allowed(const struct worker *worker)
{
	return worker->now_ms < worker->runner.seen_ms + lease_interval(worker->lost_after_ms);
}

bool
renew_runner_answers(struct worker *worker)
{
	int64_t interval = lease_interval(worker->lost_after_ms);

	if (renew_allowed(worker))
		return true;
	if (!worker->runner.ping_ms) {
		plan_effect(worker->plan, FX_PING);
		worker->runner.ping_ms = worker->now_ms ? worker->now_ms : 1;
	} else if (step_due(worker, worker->runner.ping_ms + interval) && !worker->runner.ping_logged) {
		worker->runner.ping_logged = true;
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: its watchdog is not responding; its lease is not renewed", worker->name);
	}
	return false;
}

void
renew_confirmed(struct worker *worker, int64_t sent_ms)
{
	int64_t before_ms = worker->lease.kill_by_ms;

	/* A lease counts from the time at which the renewing transaction was sent. */
	assert(sent_ms <= worker->now_ms);
	assert(worker->r > 0);
	if (sent_ms > worker->renewal.sent_ms)
		worker->renewal.sent_ms = sent_ms;
	if (worker->listing.withholds_lease)
		return;
	lease_renew(&worker->lease, lease_kill_by(sent_ms, worker->lost_after_ms));
	if (worker->lease.kill_by_ms == before_ms)
		return;
	assert(worker->lease.kill_by_ms > before_ms);
	worker->lease.freeze_ms = lease_freeze_time(worker->lost_after_ms);
	struct effect *effect = plan_effect(worker->plan, FX_LEASE);
	effect->lease.r = worker->r;
	effect->lease.kill_by_ms = worker->lease.kill_by_ms;
	effect->lease.freeze_ms = worker->lease.freeze_ms;
}

static bool
runs_exclusive(const struct worker *worker)
{
	if (!worker->claims.in_state[CLAIM_RUNNING])
		return false;
	for (int i = 0; i < worker->claims.count; i++) {
		const struct claim *claim = worker->claims.list[i];

		if (claim->state == CLAIM_RUNNING &&
		    !(claim->class && claim->class->reading == READ_COMPLETE && claim->class->mode == MODE_OVERLAP))
			return true;
	}
	return false;
}

/* Returns whether a claim is waiting to start, or an exclusive attempt is running. */
static bool
lease_needed(const struct worker *worker)
{
	const int *in_state = worker->claims.in_state;

	return in_state[CLAIM_SEEN] + in_state[CLAIM_READY] + in_state[CLAIM_MARKING] > 0 || runs_exclusive(worker);
}

int64_t
renew_due_ms(const struct worker *worker)
{
	if (!lease_needed(worker))
		return NEVER;
	return worker->lease.kill_by_ms ? worker->renewal.sent_ms + lease_interval(worker->lost_after_ms) : 0;
}

void
renew_drive(struct worker *worker)
{
	int64_t interval = lease_interval(worker->lost_after_ms);
	int64_t due_ms = renew_due_ms(worker);
	if (worker->renewal.busy || due_ms == NEVER || worker->listing.withholds_lease)
		return;
	/* A finish transaction that is in flight renews the lease as well. */
	if (worker->finish.busy && worker->finish.renews_lease && worker->finish.sent_ms + interval > due_ms)
		due_ms = worker->finish.sent_ms + interval;
	if (!step_due(worker, due_ms) || !renew_runner_answers(worker))
		return;
	assert(worker->connected && worker->reg.state == REG_DONE);
	step_txn(worker, "renew", TAG_RENEW, 0);
	worker->renewal.busy = true;
}

void
renew_reply(struct worker *worker, const struct zk_reply *reply)
{
	assert(worker->renewal.busy);
	worker->renewal.busy = false;
	if (reply->rc == RC_OK)
		renew_confirmed(worker, reply->sent_ms);
	else if (reply->rc == RC_NOAUTH)
		worker->reg.refused = true;
	else if (!step_unanswered(reply))
		worker->reg.lost = true;
}
