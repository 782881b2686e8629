/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim_search.c: finds the worker and the attempt of a running task.
 */
#include "config.h"

#include "lib/methods/output/claim_search.h"

#include <string.h>
#include <sys/param.h>

#define LISTING_PAUSE_MS 500 /* for each worker, between searches that no change of the task's znode has caused */

/* A claim range still names tasks that have left its worker, so the claim with the highest attempt counts. */
static void
match_claims(struct output *output, const struct node *range, struct node assignment)
{
	const struct task_id *id = &output->id;

	for (int place = 0; place < claim_count(range); place++) {
		const struct node claim = claim_at(range, place);
		const bool is_of_task = claim.seg == id->seg && strcmp(claim.task.token, id->token) == 0 &&
		    strcmp(claim.queue, id->queue) == 0;

		if (!is_of_task || (int)claim.run <= output->claim.attempt)
			continue;
		memcpy(output->claim.worker, claim.worker, sizeof claim.worker);
		output->claim.attempt = (int)claim.run;
		output->search.assignment = assignment;
	}
}

static void
on_claims(void *context, const struct zk_reply *reply)
{
	struct output *output = context;

	if (reply->node.kind == NODE_ASSIGN)
		output->search.workers = reply->child_count;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_ASSIGNMENT)
			plan_list(&output->call->plan, 0, 0, *child, false);
		else if (child->kind == NODE_CLAIM)
			match_claims(output, child, reply->node);
	}
}

/* Returns the zxid of the task's latest assignment, 0 before the first, or -1 if its znode does not show that. */
static int64_t
read_assigned_zxid(struct output *output)
{
	struct location *task = &output->search.task;

	if (token_is_batch(output->id.token, NULL, NULL))
		return -1;
	if (task->place != LOCATION_LIVE) {
		*task = (struct location){ .id = output->id };
		output_set_error(output, locate_tasks(output->call, task, 1, REC_BYTES, NULL, NULL));
	}
	if (task->place != LOCATION_LIVE)
		return -1;
	const struct arena_mark mark = arena_mark(&output->call->arena);
	const struct zk_reply *znode = call_exists(output->call, node_task(task->id.queue, task->id.seg, &task->name));

	output_set_error(output, call_await(output->call));
	int64_t zxid = znode->stat.pzxid == znode->stat.czxid ? 0 : znode->stat.pzxid;
	if (znode->rc != RC_OK) {
		task->place = LOCATION_NONE; /* it has ended, or an update has renamed it */
		zxid = -1;
	}
	arena_release(&output->call->arena, mark);
	return zxid;
}

bool
claim_search_is_due(struct output *output)
{
	struct claim_search *search = &output->search;
	const int64_t zxid = read_assigned_zxid(output);

	if (zxid == search->assigned_zxid && (zxid >= 0 || link_now_ms() < search->due_ms))
		return false;
	search->assigned_zxid = zxid;
	search->pause_ms = MIN(2 * search->pause_ms + PAUSE_MIN_MS, (int64_t)search->workers * LISTING_PAUSE_MS);
	search->due_ms = link_now_ms() + search->pause_ms;
	return true;
}

bool
claim_search_find_new(struct output *output)
{
	struct claim_search *search = &output->search;
	const struct node parent = claim_search_is_due(output) ? node_plain(NODE_ASSIGN) : search->assignment;
	const bool had_claim = search->assignment.kind == NODE_ASSIGNMENT;

	output->claim.attempt = 0;
	search->assignment.kind = NODE_FOREIGN;
	if (parent.kind != NODE_FOREIGN)
		plan_list(&output->call->plan, 0, 0, parent, false);
	output_set_error(output, call_read(output->call, on_claims, output));
	if (had_claim && !output->claim.attempt)
		search->pause_ms = search->due_ms = 0;
	return output->claim.attempt && output->claim.attempt != output->fetch.attempt;
}
