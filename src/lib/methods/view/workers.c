/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.c: the method worker.list.
 */
#include "config.h"

#include "lib/methods/view/workers.h"

#include "lib/methods/cluster/worker.h"
#include "lib/methods/view/row.h"

#define BRIEF_MEMBERS \
	"name state since labels slots slots_used claims drain unhealthy_reason cpu_busy mem_total_bytes " \
	"mem_free_bytes disk_total_bytes disk_free_bytes"

void
put_worker_step(json_t *row, const json_t *worker)
{
	const char *name = get_string(worker, "name");
	const json_t *drain = json_object_get(worker, "drain");

	/* A rolling run ends its own drains, unless it has failed on this worker. */
	if (get_string(drain, "task")) {
		PUT_COMMAND(row, "zkq", "show", get_string(drain, "task"));
	} else if (drain) {
		PUT_COMMAND(row, "zkq", "worker", "resume", name);
		put_action(row, "worker.resume", json_pack("{s[s]}", "workers", name), 0);
	} else if (has_any(worker, "state", "unhealthy up")) {
		PUT_COMMAND(row, "zkq", "worker", "drain", "--reason", "repair", name);
		put_action(row, "worker.drain", json_pack("{s[s] ss}", "workers", name, "reason", "repair"), 0);
	} else {
		PUT_COMMAND(row, "zkq", "worker", "show", name);
	}
}

static json_t *
describe_brief(const json_t *worker)
{
	json_t *item = copy_members(json_object(), worker, BRIEF_MEMBERS);

	if (!has_string(worker, "state", "up"))
		put_worker_step(item, worker);
	return item;
}

static int
list_workers(struct zkq_call *call, const json_t *request)
{
	const char *name = get_string(request, "worker");
	const bool brief = get_bool(request, "brief");
	json_auto_t *workers = NULL;
	int error = worker_read_known(call, name || brief || get_bool(request, "all"), &workers);

	if (error == ZKQ_OK && name)
		error = worker_require(call, workers, name);
	if (error != ZKQ_OK)
		return error;

	EACH_ITEM (worker, workers) {
		if (name && !has_string(worker, "name", name))
			continue;
		if (brief)
			call_emit(call, describe_brief(worker));
		else
			call_emit(call, json_incref(worker));
	}
	return ZKQ_OK;
}

const struct method method_worker_list = {
	.name = "worker.list",
	.params =
	    (const struct param[]){
		{ .name = "all", .type = PARAM_BOOLEAN },
		{ .name = "brief", .type = PARAM_BOOLEAN, .console = true },
		{ "worker", PARAM_STRING, .check = check_worker_name },
		{ 0 },
	    },
	.run = list_workers,
	.reads = true,
	.items = true,
};
