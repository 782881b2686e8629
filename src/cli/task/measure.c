/* SPDX-License-Identifier: Apache-2.0 */
/*
 * measure.c: calls task.measure for one task after the other, and limits the delay that silent workers cause.
 */
#include "config.h"

#include "cli/task/measure.h"

#include <assert.h>

#include "cli/common/call.h"

#define CALL_TIMEOUT_S 3   /* for ZooKeeper or zkq-web; the method has a shorter timeout for the worker */
#define FAILED_MS_MAX 5000 /* a firewall can make every worker of a large cluster cost a timeout */

bool
measure_applies(const json_t *task)
{
	return has_any(task, "state", "running stopping") && !has_string(task, "reason", "NotStarted") &&
	    get_string(task, "worker") && get_count(task, "attempt") > 0 && !json_object_get(task, "job");
}

void
measure_task(struct measurer *measurer, json_t *task)
{
	const char *worker = get_string(task, "worker");
	const int64_t began_ms = cli_now();
	json_t *reply;

	assert(measure_applies(task));
	put_value(task, "process", json_object());
	if (measurer->unavailable || measurer->failed_ms >= FAILED_MS_MAX ||
	    json_object_get(measurer->failed_workers, worker))
		return;

	json_t *request = copy_members(json_pack("{si}", "timeout_seconds", CALL_TIMEOUT_S), task, "id worker attempt");
	if (cli_try("task.measure", request, NULL, NULL, &reply) != ZKQ_OK) {
		measurer->unavailable = true;
	} else if (json_object_get(reply, "process")) {
		copy_members(task, reply, "process");
	} else {
		if (!measurer->failed_workers)
			measurer->failed_workers = json_object();
		put_bool(measurer->failed_workers, worker, true);
		measurer->failed_ms += cli_now() - began_ms;
	}
}

void
measure_free(struct measurer *measurer)
{
	json_decref(measurer->failed_workers);
}
