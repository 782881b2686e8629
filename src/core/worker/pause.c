/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pause.c: decides when an attempt that the watchdog has paused may resume (PROTOCOL.md, "Paused attempts").
 *
 * A renewed lease is not enough, because a registration also commits after the leader has revoked the claims. Only a
 * listing of the worker's assignment znode shows that a claim still exists. listing.c has already killed the attempts
 * whose claim is missing from that listing or has an order to stop, and drain.c those that a drain does not let finish.
 */
#include <assert.h>

#include "core/worker/state.h"

void
pause_begin(struct worker *worker, uint64_t n)
{
	struct claim *claim = claim_find(worker, n);

	if (!claim || claim->state != CLAIM_RUNNING || claim->killed || claim->paused)
		return;
	claim->paused = worker->claims.any_paused = true;
	/*
	 * Require a new listing before each resume, so that a resume that is refused is not repeated in a tight loop.
	 */
	worker->listing.lease = (struct lease){ 0 };
}

/*
 * Returns whether the last listing of the claims is recent enough to resume paused attempts. If not, requests another
 * once the lease is valid.
 */
static bool
confirm_claims(struct worker *worker)
{
	if (!worker->connected || worker->reg.state != REG_DONE || !renew_holds(worker, true))
		return false;
	if (!lease_holds(&worker->listing.lease, worker->now_ms + lease_interval(worker->lost_after_ms))) {
		worker->listing.wanted |= !worker->listing.busy;
		return false;
	}
	/* The worker may have been drained while it was disconnected. */
	return !worker->drain.wanted && !worker->drain.busy;
}

/*
 * Returns whether a restore keeps attempts paused. It may have brought back a claim that had been revoked, and the next
 * attempt may run on a worker that has not noticed the restore yet.
 */
static bool
awaits_hold_off(struct worker *worker)
{
	const struct restore_check *check = &worker->restore;
	const int64_t wait_ms = check->hold_off_ms > worker->lost_after_ms ? check->hold_off_ms : worker->lost_after_ms;

	return restore_check_is_reading(check) ||
	    ((check->unrecorded || check->hold_off_ms) && !step_due(worker, worker->reload.at_ms + wait_ms));
}

static void
thaw_attempt(struct worker *worker, struct claim *claim)
{
	struct effect *effect = plan_effect(worker->plan, FX_THAW);

	assert(claim->state == CLAIM_RUNNING && !claim->killed);
	assert(worker->connected && worker->reg.state == REG_DONE);
	effect->thaw.n = claim->node.n;
	effect->thaw.lease = worker->listing.lease;
	PLAN_DEBUG(worker->plan, "task %s: its claim is confirmed; resuming it", claim_id(worker, claim));
}

void
pause_drive(struct worker *worker)
{
	if (!worker->claims.any_paused || awaits_hold_off(worker) || !confirm_claims(worker))
		return;
	worker->claims.any_paused = false;
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];
		bool paused = claim->paused;

		claim->paused = false;
		if (paused && claim->state == CLAIM_RUNNING && !claim->killed)
			thaw_attempt(worker, claim);
	}
}
