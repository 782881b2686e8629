/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.c: searches the changes of the current transaction; see step.h.
 */
#include "tests/audit/checker/step.h"

#include <string.h>

#define NEAR 8

const struct node *
step_find(const struct step *step, enum change_kind kind, enum node_kind node_kind, const char *queue, uint32_t seg,
    const char *token)
{
	const int count = step->txn->count, near = step->at > NEAR ? step->at - NEAR : 0;

	/* Related changes are usually close together, so start the search just before the current one. */
	for (int i = 0; i < count; i++) {
		const int at = (near + i) % count;
		const struct node *node = &step->nodes[at];

		if (node->kind == node_kind && step->txn->changes[at].kind == kind &&
		    (!queue || strcmp(node->queue, queue) == 0) && (seg == UINT32_MAX || node->seg == seg) &&
		    (!token || strcmp(node->task.token, token) == 0))
			return node;
	}
	return NULL;
}

const struct node *
step_find_same(const struct step *step, enum change_kind kind, enum node_kind node_kind, const struct node *task)
{
	return step_find(step, kind, node_kind, task->queue, task->seg, task->task.token);
}
