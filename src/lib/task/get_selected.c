/* SPDX-License-Identifier: Apache-2.0 */
/*
 * get_selected.c: the method task.get. It is separate from get.c, on which the selector depends.
 */
#include "config.h"

#include "lib/task/get.h"
#include "lib/task/select.h"

static void
emit_indexed(void *context, int index, json_t *task)
{
	call_emit(context, json_incref(task));
}

int
emit_selected_tasks(struct zkq_call *call, enum select_scope scope, inspect_fn *inspect)
{
	struct selection selection;
	const int error = select_tasks(call, scope, &selection);
	const char **ids = arena_alloc(&call->arena, (size_t)selection.count * sizeof *ids);

	for (int i = 0; i < selection.count; i++)
		ids[i] = selection.tasks[i].text;
	return error == ZKQ_OK ? inspect_tasks(call, ids, selection.count, inspect, emit_indexed, call) : error;
}

static int
get_selected(struct zkq_call *call, const json_t *request)
{
	return emit_selected_tasks(call, SELECT_ALL, NULL);
}

const struct method method_task_get = {
	.name = "task.get",
	.params = (const struct param[]){ SELECTOR_PARAMS, { 0 } },
	.run = get_selected,
	.reads = true,
	.items = true,
};
