/* SPDX-License-Identifier: Apache-2.0 */
/*
 * get_selected.c: the methods task.get and task.select.
 */
#include "config.h"

#include "lib/reader/evicted.h"
#include "lib/reader/get.h"
#include "lib/reader/history.h"
#include "lib/reader/members.h"
#include "lib/reader/select.h"
#include "lib/reader/totals.h"

static void
keep_command(void *job, int index, json_t *member)
{
	put_string(job, "first_command", get_string(member, "command"));
}

/* The entry of a job has no command. That of its first member is left out if it cannot be read. */
static void
add_first_command(struct zkq_call *call, json_t *task)
{
	json_t *object = json_object_get(task, "job");
	struct job_info job = { 0 };
	struct task_id job_id, member_id;

	if (!object || !id_parse(get_string(task, "id"), &job_id))
		return;

	const bool has_members = job_read(call, &job_id, &job) == ZKQ_OK && job.data.part_count > 0;
	if (has_members && job_member_id(&job, job.data.parts[0].first, &member_id)) {
		char text[ID_MAX + 1];
		const char *ids[] = { text };
		const bool reads_history = history_pause_for_live(call, !job.summary);

		id_write(&member_id, text);
		get_tasks(call, ids, 1, keep_command, object);
		call->reads_history = reads_history;
	}
	job_info_free(&job);
}

static void
emit_with_command(void *call, json_t *task)
{
	add_first_command(call, task);
	job_add_error(call, task);
	add_job_totals(call, task);
	emit_task(call, task);
}

static int
emit_page(void *call, const struct selection *page)
{
	return select_read_page(call, page, NULL, emit_with_command, emit_with_command, call);
}

static int
get_selected(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, SELECT_ALL);

	/* With ids, the conditions are applied to complete objects, which need not be read again. */
	if (json_object_get(request, "ids"))
		return select_objects(call, &filter, false, emit_with_command, call);
	return select_tasks(call, &filter, emit_page, call);
}

const struct method method_task_get = {
	.name = "task.get",
	.params = (const struct param[]){ SELECTOR_PARAMS, HISTORY_PARAMS, TOTALS_PARAM,
	    { "earlier_members", .type = PARAM_BOOLEAN }, { 0 } },
	.run = get_selected,
	.reads = true,
	.history = true,
	.items = true,
};

static int
run_select(struct zkq_call *call, const json_t *request)
{
	const struct filter filter = filter_parse(request, filter_scope(request, SELECT_LIVE));

	/* With this scope, the method is the preview of task.dismiss. */
	if (has_string(request, "scope", "failed"))
		return evicted_select(call, &filter, emit_task, call);
	return select_objects(call, &filter, true, emit_task, call);
}

const struct method method_task_select = {
	.name = "task.select",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		HISTORY_PARAMS,
		{ "earlier_members", .type = PARAM_BOOLEAN },
		{ "scope", PARAM_STRING, .words = SCOPE_WORDS },
		{ 0 },
	    },
	.run = run_select,
	.reads = true,
	.history = true,
	.items = true,
};
