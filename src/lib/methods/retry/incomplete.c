/* SPDX-License-Identifier: Apache-2.0 */
/*
 * incomplete.c: the error Incomplete of task.retry. It is an error of the whole call, and follows the items of the
 * tasks that were retried, so that no client can take a partial retry for a complete one.
 */
#include "config.h"

#include "lib/methods/retry/incomplete.h"

#include <string.h>
#include <sys/param.h>

#include "lib/reader/evicted.h"

/* Returns a time before which no task was skipped because of this one. A member can fail long before its job ends. */
static int64_t
find_earliest_skip(const struct retry_task *task)
{
	return task->result.job && task->submitted_ms ? MIN(task->submitted_ms, task->ended_ms) : task->ended_ms;
}

static int
check_dependents(struct retry_set *set)
{
	struct evictions evictions = { 0 };
	const char *queue = "";

	EACH_RETRY_TASK (set, task) {
		if (!task->selected)
			continue;
		if (strcmp(queue, task->id.queue) != 0) {
			const int error = evicted_read(set->call, task->id.queue, &evictions);

			if (error != ZKQ_OK)
				return error;
			queue = task->id.queue;
		}
		task->may_lack_dependents = evictions.skipped_ms >= find_earliest_skip(task);
	}
	return ZKQ_OK;
}

int
incomplete_check(struct retry_set *set)
{
	const json_t *request = set->call->request;
	const struct filter filter = filter_parse(request, SELECT_FAILED);
	const int error = set->no_deps ? ZKQ_OK : check_dependents(set);

	if (error != ZKQ_OK || json_object_get(request, "ids"))
		return error;
	return evicted_find_gap(set->call, &filter, get_bool(request, "again"), &set->gap);
}

static const char *
describe_lost_dependents(const struct retry_set *set)
{
	EACH_RETRY_TASK (set, task)
		if (task->may_lack_dependents && task->error == ZKQ_OK)
			return arena_printf(&set->call->arena,
			    "skipped tasks of queue %s have left ZooKeeper since %s failed, because the queue had "
			    "too many open failures; any that depended on it cannot be retried, and must be "
			    "submitted again",
			    task->id.queue, task->name);
	return NULL;
}

static const char *
describe_gap(const struct retry_set *set)
{
	if (!set->gap)
		return NULL;
	return arena_printf(&set->call->arena,
	    "the selection may be incomplete, because results in queue %s have left ZooKeeper early; those tasks "
	    "cannot be retried, and must be submitted again; to select only the later ones, use --since=%s",
	    get_string(set->gap, "queue"), get_string(set->gap, "complete_since"));
}

int
incomplete_report(const struct retry_set *set)
{
	struct zkq_call *call = set->call;
	const char *dependents = describe_lost_dependents(set);
	const char *gap = describe_gap(set);

	if (!dependents && !gap)
		return ZKQ_OK;
	replace_members(call->error, copy_members(json_pack("{ss}", "code", "Incomplete"), set->gap, "complete_since"));
	if (dependents && gap)
		return call_fail(call, ZKQ_EINVAL, "%s. Also, %s", dependents, gap);
	return call_fail(call, ZKQ_EINVAL, "%s", gap ? gap : dependents);
}

void
incomplete_explain_run(struct retry_set *set, json_t *item)
{
	struct arena *arena = &set->call->arena;
	json_t *run;

	if (!set->evicted_runs)
		set->evicted_runs = json_object();
	/* An error only makes the message less specific. */
	if (evicted_find_run(set->call, set->evicted_runs, item, &run) != ZKQ_OK || !run)
		return;

	const int64_t at_ms = get_time(run, "scheduled_time");

	put_format(json_object_get(item, "error"), "message",
	    "its result has left ZooKeeper, so it cannot be retried; close its failure with 'zkq dismiss %s', or "
	    "start the run again%s: zkq cron run %s -Q %s%s%s",
	    get_string(run, "id"), at_ms ? "" : ", with the same values if it had any", get_string(run, "schedule"),
	    get_string(run, "queue"), at_ms ? " --date " : "", at_ms ? start_rule_time(arena, at_ms) : "");
}
