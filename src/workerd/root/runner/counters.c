/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.c: counts ended attempts and exports the totals as metrics; see counters.h.
 */
#include "config.h"

#include "workerd/root/runner/counters.h"

#include <assert.h>

#include "daemon/metrics.h"
#include "workerd/root/runner/attempt/attempt.h"

void
worker_counters_end(struct worker_counters *counts, const struct attempt *attempt)
{
	const struct outcome *outcome = &attempt->outcome;

	assert(attempt->state.phase == ATTEMPT_ENDED);
	counts->ended[outcome->state]++;
	counts->self_fenced += attempt->state.stop == STOP_FENCED && outcome->state == STATE_LOST;
	counts->orphan_count += (uint64_t)attempt->orphan_count;
	counts->log_bytes += outcome->stdout_bytes + outcome->stderr_bytes;
	counts->log_dropped_bytes += outcome->dropped_bytes;
	if (attempt->failed_at != SPAWN_STAGES)
		counts->not_started[attempt->failed_at]++;
	else if (attempt->main.pid)
		histogram_add(&counts->run, (int64_t)(outcome->run_seconds * 1000));
}

void
worker_counters_collect(const struct worker_counters *counts, struct metrics *metrics)
{
	static const enum task_state ends[] = { STATE_DONE, STATE_FAILED, STATE_TIMEOUT, STATE_CANCELLED, STATE_LOST,
		STATE_SKIPPED };

	metrics_value(metrics, METRIC_STARTED, (double)counts->started);
	for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++)
		metrics_add(metrics, METRIC_ENDED, (double)counts->ended[ends[i]], task_state_word(ends[i]), NULL);
	for (enum spawn_stage stage = 0; stage < SPAWN_STAGES; stage++)
		metrics_add(metrics, METRIC_SPAWN_FAILURES, (double)counts->not_started[stage], spawn_stage_word(stage),
		    NULL);
	metrics_value(metrics, METRIC_ORPHANED_PROCESSES, (double)counts->orphan_count);
	metrics_value(metrics, METRIC_SELF_FENCED, (double)counts->self_fenced);
	metrics_value(metrics, METRIC_LOG_BYTES, (double)counts->log_bytes);
	metrics_value(metrics, METRIC_LOG_DROPPED, (double)counts->log_dropped_bytes);
	metrics_histogram(metrics, METRIC_RUN, &counts->run, NULL);
}
