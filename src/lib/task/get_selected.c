/* SPDX-License-Identifier: Apache-2.0 */
/*
 * get_selected.c: the method task.get. It is separate from get.c, on which the selector depends.
 */
#include "config.h"

#include "lib/task/get.h"
#include "lib/task/select.h"

static int
emit_page(void *call, const struct selection *page)
{
	return select_read_page(call, page, NULL, emit_task, call);
}

static int
get_selected(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, SELECT_ALL);

	/* With ids, the conditions are applied to complete objects, which need not be read again. */
	if (json_object_get(request, "ids"))
		return select_objects(call, &filter, false, emit_task, call);
	return select_tasks(call, &filter, emit_page, call);
}

const struct method method_task_get = {
	.name = "task.get",
	.params = (const struct param[]){ SELECTOR_PARAMS, { 0 } },
	.run = get_selected,
	.reads = true,
	.items = true,
};
