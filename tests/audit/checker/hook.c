/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook.c: checks that hook records are created and consumed atomically; see hook.h.
 */
#include "tests/audit/checker/hook.h"

#include <string.h>

#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

void
hook_record_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (step->actor == ACTOR_LEADER || step->actor == ACTOR_IMPORT)
		return;
	if (step->actor != ACTOR_WORKER || change->kind != CHANGE_CREATE)
		session_by_hand(step, NULL, "I26", change->path, change->kind == CHANGE_DELETE ? "deleted" : "written");
	else if (!step_find_same(step, CHANGE_CREATE, NODE_RESULT, node))
		finding_fault(step, "I26", "%s is created without the result of its task", change->path);
}

/* Only failures are checked, because only their results contain the task with its hooks. An invalid task has none. */
void
hook_result_changed(struct step *step, const struct change *change, const struct node *node)
{
	static const char *const failures[] = { "failed", "timeout", "lost", "expired" };
	char state[16], reason[32];

	if (change->kind != CHANGE_CREATE || (step->actor != ACTOR_LEADER && step->actor != ACTOR_WORKER))
		return;
	const json_t *result = record_read(step->audit, change), *task = json_object_get(result, "task");
	const bool has_hook = json_is_string(json_object_get(task, "on_fail")) ||
	    json_is_string(json_object_get(task, "on_end")) || json_array_size(json_object_get(task, "notify"));
	if (!has_hook || json_object_get(task, "hook_of") || !record_string(result, "state", state, sizeof state) ||
	    (record_string(result, "reason_code", reason, sizeof reason) && strcmp(reason, "Invalid") == 0))
		return;
	for (size_t i = 0; i < sizeof failures / sizeof *failures; i++)
		if (strcmp(state, failures[i]) == 0 && !step_find_same(step, CHANGE_CREATE, NODE_HOOK, node))
			finding_fault(step, "I26", "%s is created without its hook record", change->path);
}

/*
 * A hook task must replace a hook record. The exceptions are a task that the leader renames, and a task that a user
 * wrote into the inbox or a schedule.
 */
void
hook_task_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (change->kind != CHANGE_CREATE || step->actor != ACTOR_LEADER ||
	    !json_object_get(record_read(step->audit, change), "hook_of"))
		return;
	if (!step_find(step, CHANGE_DELETE, NODE_HOOK, node->queue, UINT32_MAX, NULL) &&
	    !step_find_same(step, CHANGE_DELETE, NODE_TASK, node) &&
	    !step_find(step, CHANGE_DELETE, NODE_INBOX_TASK, node->queue, UINT32_MAX, NULL) &&
	    !step_find(step, CHANGE_CHECK, NODE_SCHEDULE, node->queue, UINT32_MAX, NULL))
		finding_fault(step, "I26", "hook task %s is created, but no hook record is deleted", change->path);
}
