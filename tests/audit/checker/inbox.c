/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inbox.c: checks the leader's moves of inbox tasks; see inbox.h.
 */
#include "tests/audit/checker/inbox.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

struct inbox_task {
	char *path;
	int64_t zxid;
	UT_hash_handle hh;
};

/*
 * Checks the leader's deletion of an inbox task. The same transaction must create a task or a result, and an entry
 * in moved that names it. For a duplicate, the transaction instead checks the idempotency key, and the entry names the
 * original task.
 */
static void
check_move(struct step *step, const struct node *inbox)
{
	char text[ID_MAX + 1];
	struct task_id id;
	int entries = 0, made = 0;

	for (int i = 0; i < step->txn->count; i++) {
		const struct change *change = &step->txn->changes[i];
		const struct node *node = &step->nodes[i];

		if ((change->kind != CHANGE_CREATE && change->kind != CHANGE_SET) || node->kind != NODE_MOVED_TASK ||
		    strcmp(node->queue, inbox->queue) != 0 || strcmp(node->text, inbox->text) != 0)
			continue;
		entries++;
		if (record_string(record_read(step->audit, change), "id", text, sizeof text) && id_parse(text, &id))
			made += step_find(step, CHANGE_CREATE, NODE_TASK, id.queue, id.seg, id.token) != NULL ||
			    step_find(step, CHANGE_CREATE, NODE_RESULT, id.queue, id.seg, id.token) != NULL ||
			    step_find(step, CHANGE_CHECK, NODE_KEY, id.queue, UINT32_MAX, NULL) != NULL;
	}
	if (entries == 1 && made == 1)
		return;
	finding_fault(step, "I3",
	    "inbox task %s of queue %s is deleted with %d entries in moved and %d resulting tasks; expected one of "
	    "each",
	    inbox->text, inbox->queue, entries, made);
}

static void
drop_task(struct audit *audit, struct inbox_task *waiting)
{
	HASH_DEL(audit->inbox, waiting);
	free(waiting->path);
	free(waiting);
}

void
inbox_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct audit *audit = step->audit;
	struct inbox_task *waiting;

	if (node->kind == NODE_MOVED_TASK) {
		if (step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path, "written");
		return;
	}
	HASH_FIND_STR(audit->inbox, change->path, waiting);
	if (change->kind == CHANGE_CREATE && !waiting) {
		waiting = xcalloc(1, sizeof *waiting);
		waiting->path = xstrdup(change->path);
		waiting->zxid = step->txn->zxid;
		HASH_ADD_KEYPTR(hh, audit->inbox, waiting->path, strlen(waiting->path), waiting);
	} else if (change->kind == CHANGE_DELETE) {
		if (step->actor == ACTOR_LEADER && !queue_may_be_deleted(audit, node->queue))
			check_move(step, node);
		if (waiting)
			drop_task(audit, waiting);
	}
}

void
audit_inbox_end(struct audit *audit)
{
	for (const struct inbox_task *waiting = audit->options.drained ? audit->inbox : NULL; waiting;
	     waiting = waiting->hh.next)
		finding_end(audit, "I15", waiting->zxid, "%s is still in the inbox", waiting->path);
}

void
inbox_forget_all(struct audit *audit)
{
	while (audit->inbox)
		drop_task(audit, audit->inbox);
}
