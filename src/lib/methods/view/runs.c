/* SPDX-License-Identifier: Apache-2.0 */
/*
 * runs.c: the method run.get, which counts the states in each stage of some jobs, for the grid of a schedule.
 *
 * Of the members, only one that has failed is read, for its error. The lineage of a job names all stages, and a member
 * that the job does not list as unfinished or unsuccessful has succeeded, in this try or an earlier one; see "Retries"
 * in PROTOCOL.md.
 */
#include "config.h"

#include <stdlib.h>

#include "codec/json_given_up.h"
#include "codec/json_numbers.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/methods/view/progress.h"
#include "lib/reader/get.h"
#include "lib/reader/member_names.h"

#define RUNS_MAX 100
/* Far more than a schedule can create. It bounds the work for a forged lineage. */
#define NUMBERS_MAX 65536

/* Stages without labels can have the same name, and then count as one. */
static json_t *
find_counts(json_t *stages, const char *name)
{
	EACH_ITEM (stage, stages)
		if (has_string(stage, "name", name))
			return json_object_get(stage, "counts");
	return ensure_object(add_value(stages, json_pack("{ss}", "name", name)), "counts");
}

/* The job is either live, or has the lists of members from its result. Given-up members get a count of their own. */
static void
count_states(struct arena *arena, json_t *stages, const json_t *entry, const struct job *live, const json_t *lists)
{
	uint8_t *ends = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *ends);
	bool *given_up = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *given_up);
	uint64_t total = 0;

	EACH_NUMBER (number, given_up_list_numbers(arena, entry))
		given_up[number] = true;
	for (unsigned state = STATE_DONE; state < STATES; state++)
		EACH_NUMBER (number, get_string(lists, task_state_word(state)))
			ends[number] = (uint8_t)state;
	EACH_ITEM (row, member_table_of(entry)) {
		const char *numbers = get_string_or(row, "numbers", "");

		total += numbers_count(numbers);
		if (total > NUMBERS_MAX)
			break;
		json_t *counts = find_counts(stages, get_string_or(row, "stage", numbers));
		EACH_NUMBER (number, numbers) {
			const enum task_state state = job_member_state(live, ends, number);

			add_int(counts, state == STATE_DONE && given_up[number] ? "given_up" : task_state_word(state),
			    1);
		}
	}
	free(given_up);
	free(ends);
}

/* Marks the stages that ID/NAME selects. */
static void
mark_selectable(json_t *stages, const json_t *entry)
{
	json_auto_t *named = names_make_stages(entry);
	json_auto_t *names = json_object();

	EACH_ITEM (stage, named)
		if (get_string(stage, "name"))
			put_bool(names, get_string(stage, "name"), true);
	EACH_ITEM (stage, stages)
		put_bool(stage, "selectable", get_bool(names, get_string(stage, "name")));
}

static void
inspect_run(struct zkq_call *call, const struct found_task *found, void *context)
{
	const json_t *entry = json_object_get(found->object, "task");
	const json_t *lists = json_object_get(json_object_get(found->object, "job"), "members");
	const struct job *live = found->task && found->task->is_job ? found->task->job : NULL;

	if (!live && !lists)
		return;
	json_t *stages = put_value(found->object, "stages", json_array());

	count_states(&call->arena, stages, entry, live, lists);
	mark_selectable(stages, entry);
}

static void
take_run(void *context, int index, json_t *task)
{
	struct zkq_call *call = context;

	if (json_object_get(task, "error"))
		return;
	job_add_error(call, task);
	put_value(json_object_get(call->reply, "runs"), get_string(task, "id"),
	    copy_members(json_object(), task, "stages error_line given_up"));
}

static int
get_runs(struct zkq_call *call, const json_t *request)
{
	const char *ids[RUNS_MAX];
	int count = 0;

	EACH_ITEM (id, json_object_get(request, "ids"))
		ids[count++] = json_string_value(id);
	put_value(call->reply, "runs", json_object());
	return inspect_tasks(call, ids, count, inspect_run, take_run, call);
}

const struct method method_run_get = {
	.name = "run.get",
	.params = (const struct param[]){ { "ids", PARAM_STRINGS, .required = true, .max = RUNS_MAX }, { 0 } },
	.run = get_runs,
	.reads = true,
	.history = true,
	.console = true,
};
