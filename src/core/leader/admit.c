/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admit.c: creates the assignment znodes of workers whose access key is valid for only one queue.
 *
 * Such a key may not create them, because the creator of a znode chooses its ACL. The worker instead names its queue in
 * R/workers/<worker>, and the leader creates a znode that admits only that queue's key. The request needs no
 * verification: a client that names another queue gets a znode that it cannot write.
 *
 * Nothing is retried here, because the worker repeats its request until it has registered. If it never registers, the
 * znode is deleted like that of any lost worker.
 */
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/tree/worker.h"

static void
create_assignment(struct dispatcher *d, const char *name, const struct rec_worker *request)
{
	const struct rec_report report = { .initial = true,
		.r = request->r,
		.lost_after_ms = request->lost_after_ms,
		.load1 = -1,
		.cpu_busy = -1,
		.run_queue = -1,
		.at_wall_ms = d->wall_ms };
	struct node node = node_assignment(name, request->inc);

	strcpy(node.queue, request->key_queue); /* selects the ACL */
	txn_create(txn_new(d, "admit", NULL, NULL), node, &(struct record){ .kind = REC_REPORT, .report = report });
}

static void
on_record_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	const struct rec_worker *record = &reply->record.worker;

	if (reply->rc == RC_OK && !reply->bad && record->key_queue && record->r > 0 && record->lost_after_ms > 0)
		create_assignment(tree->leader, read->node.worker, record);
	read_free(tree, read);
}

/* Returns whether an incarnation with this name is registered, or is still being read. */
static bool
may_be_registered(const struct tree *tree, const char *name)
{
	for (const struct worker *worker = worker_find_by_name(tree, name); worker; worker = worker->next_same_name)
		if (!worker->read_once || (worker->live == LIVE_PRESENT && worker->record_known))
			return true;
	return false;
}

static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	if (reply->rc != RC_OK)
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_WORKER && !may_be_registered(tree, reply->children[i].worker))
			read_start(tree, REQ_GET, reply->children[i], REC_WORKER, false, on_record_read, NULL);
}

void
admit_run(struct dispatcher *d)
{
	struct admit_rule *admit = &d->rules.admit;

	if (d->tree->ready && !admit->list)
		admit->list = read_start(d->tree, REQ_LIST, node_plain(NODE_WORKERS), REC_NONE, true, on_listed, NULL);
}

void
admit_notify(struct dispatcher *d, const struct node *node)
{
	if (node->kind == NODE_WORKERS)
		read_want(d->tree, d->rules.admit.list);
}
