/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "lib/task/select.h"

#include <stdlib.h>

#include "core/util/alloc.h"
#include "lib/task/get.h"
#include "lib/task/list.h"
#include "lib/task/resolve.h"

/* Appends the complete ids of the request to ids. */
static int
read_ids(struct zkq_call *call, json_t *ids)
{
	json_t *given = json_object_get(call->request, "ids");

	if (!get_bool(call->request, "literal_ids"))
		return resolve_ids(call, given, ids);
	json_array_extend(ids, given);
	return ZKQ_OK;
}

struct matcher {
	const struct filter *filter;
	listed_fn *each;
	void *context;
};

static void
pass_matching(void *context, int index, json_t *task)
{
	const struct matcher *matcher = context;

	if (json_object_get(task, "error") || filter_matches(matcher->filter, task))
		matcher->each(matcher->context, task);
}

static int
get_matching(struct zkq_call *call, struct matcher matcher)
{
	json_t *ids = json_array();
	int error = read_ids(call, ids);
	const char **texts = xcalloc(json_array_size(ids), sizeof *texts);

	for (size_t i = 0; i < json_array_size(ids); i++)
		texts[i] = json_string_value(json_array_get(ids, i));
	if (error == ZKQ_OK)
		error = get_tasks(call, texts, (int)json_array_size(ids), pass_matching, &matcher);
	free(texts);
	json_decref(ids);
	return error;
}

int
select_objects(struct zkq_call *call, const struct filter *filter, bool brief, listed_fn *each, void *context)
{
	struct task_list list = { .call = call, .filter = *filter, .brief = brief, .each = each, .context = context };

	if (json_object_get(call->request, "ids"))
		return get_matching(call, (struct matcher){ filter, each, context });
	const int error = list_tasks(&list);
	tree_snapshot_free(&list.snapshot);
	return error;
}

static void
keep_id(void *context, json_t *task)
{
	add_value(context, json_incref(json_object_get(task, "id")));
}

int
select_tasks(struct zkq_call *call, enum select_scope scope, struct selection *selection)
{
	const struct filter filter = filter_parse(call->request, scope);

	*selection = (struct selection){ 0 };
	if (!filter.given && !json_object_get(call->request, "ids"))
		return call_fail(call, ZKQ_EREQUEST,
		    "select tasks with ids, or with a condition such as queue or name");
	json_t *ids = json_array();
	const int error = filter.given ? select_objects(call, &filter, true, keep_id, ids) : read_ids(call, ids);
	selection->count = error == ZKQ_OK ? (int)json_array_size(ids) : 0;
	selection->tasks = arena_alloc(&call->arena, (size_t)selection->count * sizeof *selection->tasks);
	for (int i = 0; i < selection->count; i++) {
		struct selected *task = &selection->tasks[i];

		task->text = arena_string(&call->arena, json_string_value(json_array_get(ids, (size_t)i)));
		task->valid = id_parse(task->text, &task->id);
	}
	json_decref(ids);
	return error;
}

void
emit_task(void *context, json_t *task)
{
	call_emit(context, json_incref(task));
}

static int
run_select(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, filter_scope(request, SELECT_LIVE));

	return select_objects(call, &filter, true, emit_task, call);
}

const struct method method_task_select = {
	.name = "task.select",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "scope", PARAM_STRING, .words = SCOPE_WORDS },
		{ 0 },
	    },
	.run = run_select,
	.reads = true,
	.items = true,
};
