/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "lib/job/graph.h"

#include <stdlib.h>

#include "core/model/numbers.h"
#include "core/util/alloc.h"

/* Returns the task with the defaults. The files of the defaults are stored once, in shared. */
static json_t *
apply_defaults(json_t *defaults, json_t *given, json_t *shared)
{
	json_t *task = xcheck(defaults ? json_copy(defaults) : json_object());
	json_t *files = json_object_get(defaults, "files_base64");

	if (files && !json_object_get(given, "files_base64")) {
		put_value(shared, "files_base64", json_incref(files));
		json_object_del(task, "files_base64");
		put_bool(task, "job_files", true);
	}
	json_object_update(task, given);
	json_object_del(task, "array");
	json_object_del(task, "items");
	return task;
}

int
graph_number(struct zkq_call *call, json_t *job)
{
	json_t *tasks = json_object_get(job, "tasks"), *given;
	json_t *stages = put_value(job, "stages", json_array()), *shared = put_value(job, "shared", json_object());
	size_t i, next = 1;

	json_array_foreach (tasks, i, given) {
		json_t *stage = add_value(stages, json_object()), *items = json_object_get(given, "items");
		const char *array = get_string(given, "array");

		if (array && json_array_size(tasks) > 1)
			return call_fail(call, ZKQ_EINVAL, "array: must be the only task of its job");
		put_int(stage, "index", (int64_t)i);
		put_value(stage, "task", apply_defaults(json_object_get(job, "defaults"), given, shared));
		put_bool(stage, "expand", array || items);
		if (items) {
			put_value(stage, "items", json_incref(items));
			put_int(stage, "offset", (int64_t)next - 1);
		}
		const size_t count = items ? json_array_size(items) : 1;
		put_string(stage, "numbers",
		    array ? array : arena_printf(&call->arena, "%zu-%zu", next, next + count - 1));
		next += count;
	}
	json_object_del(job, "defaults");
	json_object_del(job, "tasks");
	return ZKQ_OK;
}
