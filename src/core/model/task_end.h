/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_end.h: the operations that end a task.
 *
 * Every result is written by add_task_end(): by a worker, the leader or an import. Anything that must happen atomically
 * with the end of a task belongs in that function, such as the znode (NODE_MARK) that records that a member of a job
 * has not succeeded.
 */
#pragma once

#include "core/model/plan.h"

struct task_ending {
	/*
	 * The NODE_TASK that holds the task until now. NODE_FOREIGN if the task ends before it has such a znode: in the
	 * inbox, or in an import.
	 */
	struct node source;
	bool has_retry; /* the task has a retry record */
	/*
	 * The result, with its id and a final state. Its strings must live as long as the plan. NULL if no result is to
	 * be written, because one exists already or the task was never accepted.
	 */
	const struct rec_result *result;
	const struct hooks *task_hooks, *queue_hooks; /* NULL = none */
	/*
	 * For the event of a failed job: the results of its first failed members. They must live as long as the plan.
	 */
	const struct rec_result *failed_members;
	int failed_member_count;
};

/*
 * Returns the label that belongs next to a result: its state, LABEL_RECOVERED or LABEL_NONE. A result without the label
 * of a state is done or cancelled. See "Result labels" in PROTOCOL.md.
 */
uint32_t result_label(const struct rec_result *result);

/*
 * Appends to multi the deletion of the source and of the retry record, and the creation of the result and its label.
 * The deletion of the source fails if the task has ended already, so a task gets only one result. If a hook fires, it
 * also appends the creation of the hook record. The caller adds the checks that entitle it to end the task, and deletes
 * the claim if there is one.
 */
void add_task_end(struct plan *plan, struct zk_request *multi, const struct task_ending *end);
