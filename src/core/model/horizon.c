/* SPDX-License-Identifier: Apache-2.0 */
/*
 * horizon.c: the rule for the horizon that the leader and the readers share.
 */
#include "core/model/horizon.h"

#include <sys/param.h>

#include "core/model/plan.h"

int64_t
horizon_of(const struct zk_reply *done)
{
	if (done->rc != RC_OK || done->stat.length == 0)
		return 0;
	/* Every version writes done before it removes results. */
	if (done->bad || done->record.removals.horizon_ms < 0)
		return done->stat.mtime_ms;
	/* An import has created the znode, and the old cluster may have recorded further tasks until then. */
	if (done->stat.version == 0)
		return MAX(done->record.removals.horizon_ms, done->stat.mtime_ms);
	return done->record.removals.horizon_ms;
}
