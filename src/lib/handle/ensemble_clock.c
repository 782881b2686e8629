/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ensemble_clock.c: estimates the clock of the ZooKeeper servers from the mtimes of znodes.
 */
#include "config.h"

#include "lib/handle/ensemble_clock.h"

#include "lib/handle/handle.h"

/* A smaller difference may be a delay between the servers, and is too small to matter. */
#define TOLERANCE_MS 2000

int64_t
ensemble_clock_now(const struct zkq *handle)
{
	return handle->clock.ahead_ms ? link_now_ms() + handle->clock.ahead_ms : link_wall_ms();
}

void
ensemble_clock_learn(struct zkq *handle, const struct znode_stat *stat, int64_t changed_ms)
{
	const int64_t age_ms = ensemble_clock_now(handle) - stat->mtime_ms;
	const bool too_old = changed_ms && age_ms > link_now_ms() - changed_ms + TOLERANCE_MS;
	/* An earlier write may date from before the servers' clock was set back. */
	const bool too_new = stat->mzxid >= handle->clock.newest_zxid && age_ms < -TOLERANCE_MS;

	if (too_old || too_new)
		handle->clock.ahead_ms = stat->mtime_ms - link_now_ms();
	if (stat->mzxid > handle->clock.newest_zxid)
		handle->clock.newest_zxid = stat->mzxid;
}
