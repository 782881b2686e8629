/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim.c: the life cycle of claims in the tree.
 */
#include "core/tree/claim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/placement/preempting.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"
#include "core/util/alloc.h"

struct node
claim_node(const struct claim *claim)
{
	struct task_name name = task_name_of(claim->task);
	const struct segment *segment = claim->task->segment;

	assert(claim->task->phase == TASK_CLAIMED && claim->task->aux.claim == claim);
	struct node node = node_claim(claim->worker->name, claim->worker->inc, claim->n, segment->queue->name,
	    segment->seg, &name, claim->run, claim->fence);

	node.range_size = claim->range_size;
	node.range_index = claim->range_index;
	node.job_failed = claim->job_failed;
	return node;
}

struct node
claim_order_node(const struct claim *claim, enum verb verb)
{
	struct node node = node_order(claim->worker->name, claim->worker->inc, claim->n, verb);

	strcpy(node.queue, claim->task->segment->queue->name);
	return node;
}

/* The estimate is doubled, because a task that seems to have run for too long would be counted as a long one. */
static int64_t
estimate_wait_ms(const struct worker *worker)
{
	const struct policy_worker *load = &worker->place.load;

	if (load->free > 0 || load->slots <= 0 || !(worker->run_seconds > 0))
		return 0;
	const double run_ms = MIN(worker->run_seconds * 1000, PREFETCH_WORK_MS);

	return (int64_t)(2 * run_ms * (double)-load->free / (double)load->slots);
}

/* Call this before the claims of the worker change, because they determine the speed of its clock. */
static void
advance_held_time(struct worker *worker, int64_t now_ms)
{
	const struct policy_worker *load = &worker->place.load;
	const double speed = load->free < 0 ? (double)load->slots / (double)(load->slots - load->free) : 1;

	if (now_ms <= worker->held_at_ms)
		return;
	if (worker->claims && worker->live != LIVE_MISSING)
		worker->held_ms += speed * (double)(now_ms - worker->held_at_ms);
	worker->held_at_ms = now_ms;
}

void
claim_charge(struct claim *claim, int64_t now_ms)
{
	const struct task *task = claim->task;
	const double slots = (double)task->class->round.place.placing.need.slots / UNIT;

	advance_held_time(claim->worker, now_ms);
	task->segment->queue->counts.slot_seconds += slots * (claim->worker->held_ms - claim->charged_ms) / 1000;
	claim->charged_ms = claim->worker->held_ms;
}

struct claim *
claim_new(struct tree *tree, struct worker *worker, uint64_t n, struct task *task, uint32_t run, struct fence fence)
{
	assert(task->phase != TASK_CLAIMED && task->phase != TASK_ENDING);
	struct claim *claim = xcalloc(1, sizeof *claim);

	claim->n = n;
	claim->worker = worker;
	claim->task = task;
	claim->run = run;
	claim->fence = fence;
	claim->assigned_ms = tree->now_ms;
	claim->wait_ms = estimate_wait_ms(worker);
	advance_held_time(worker, tree->now_ms);
	claim->charged_ms = worker->held_ms;
	HASH_ADD(hh, worker->claims, n, sizeof claim->n, claim);
	task_move(tree, task, TASK_CLAIMED);
	task->aux.claim = claim;
	worker->unresolved++;
	round_add_claim(&task->class->round, task->priority, &worker->place);
	return claim;
}

void
claim_free(struct tree *tree, struct claim *claim)
{
	struct worker *worker = claim->worker;
	struct task *task = claim->task;

	assert(task->phase == TASK_CLAIMED && task->aux.claim == claim);
	assert(worker->unresolved > 0);
	assert(worker->unresolved == HASH_COUNT(worker->claims));
	assert(claim->phase != CLAIM_FROZEN || tree->frozen > 0);
	claim_charge(claim, tree->now_ms);
	HASH_DEL(worker->claims, claim);
	worker->unresolved--;
	round_remove_claim(&task->class->round, task->priority, &worker->place);
	if (claim->preempted_for)
		preempting_add_stopping(&tree->round, claim->preempted_for, &worker->place,
		    -task->class->round.place.placing.need.slots);
	if (claim->phase == CLAIM_HELD)
		task->seen_ms = tree->now_ms; /* if the task is requeued, its waiting time starts now */
	if (claim->phase == CLAIM_FROZEN)
		tree->frozen--;
	claim_set_order(claim, VERB_RELEASE, false);
	task_move(tree, task, TASK_UNREAD);
	read_free(tree, claim->fetch);
	task_payload_free(tree, &claim->text);
	retry_record_free(claim->retry_record);
	free(claim);
	tree->place_due = true;
}

struct claim *
claim_numbered(const struct worker *worker, uint64_t n)
{
	struct claim *claim;

	HASH_FIND(hh, worker->claims, &n, sizeof n, claim);
	return claim;
}

int
claim_compare_urgency(const void *a, const void *b)
{
	const struct claim *x = *(struct claim *const *)a, *y = *(struct claim *const *)b;

	if (x->task->priority != y->task->priority)
		return x->task->priority < y->task->priority ? -1 : 1;
	return x->n > y->n ? -1 : x->n < y->n;
}

void
claim_set_phase(struct tree *tree, struct claim *claim, enum claim_phase phase)
{
	assert(phase != claim->phase && phase != CLAIM_SENDING);
	assert(phase != CLAIM_FROZEN || claim->phase == CLAIM_SENDING);
	assert(phase != CLAIM_REVOKING || claim->phase == CLAIM_HELD);
	tree->frozen -= claim->phase == CLAIM_FROZEN;
	tree->frozen += phase == CLAIM_FROZEN;
	claim->phase = (uint8_t)phase;
}

void
claim_set_order(struct claim *claim, enum verb verb, bool exists)
{
	bool before = claim->orders & 1 << verb;

	assert(verb < VERBS);
	assert(verb != VERB_RELEASE || !before || claim->worker->release_ordered > 0);
	claim->orders = (uint8_t)(exists ? claim->orders | 1 << verb : claim->orders & ~(1 << verb));
	if (verb == VERB_RELEASE && exists != before)
		claim->worker->release_ordered += exists ? 1u : -1u;
}

/* ---- the retry record ---- */

void
claim_fetched(struct tree *tree, struct claim *claim)
{
	assert(claim->fetch);
	read_free(tree, claim->fetch);
	claim->fetch = NULL;
}

static void
on_retry_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct claim *claim = read->owner;
	struct task *task = claim->task;

	assert(claim->fetch == read);
	assert(task->phase == TASK_CLAIMED);
	if (reply->rc != RC_OK && reply->rc != RC_NONODE) {
		read_want_at(tree, read, tree->now_ms + RETRY_PAUSE_MS);
		return;
	}
	claim->retry_record = retry_record_new(reply->rc == RC_OK && !reply->bad ? &reply->record.retry : NULL);
	task->retry_known = true;
	task->retry_exists = reply->rc == RC_OK;
	claim->retry_create = !task->retry_exists;
	task->suspect = claim->retry_record->retry.suspect;
	/* The current run began after the delay, and may have lasted long enough to end the loop. */
	task->crash_loop = retry_is_crash_loop(&claim->retry_record->retry) &&
	    clock_age(tree, reply->stat.mtime_ms) - RESTART_RESET_MS < claim->retry_record->retry.delay_ms;
	claim_fetched(tree, claim);
	tree->place_due = true;
}

void
claim_read_retry(struct tree *tree, struct claim *claim)
{
	assert(claim->task->phase == TASK_CLAIMED);
	if (claim->fetch)
		return;
	claim->fetch = read_start(tree, REQ_GET, task_retry_node(claim->task), REC_RETRY, false, on_retry_read, claim);
}

bool
claim_is_preemptible(const struct claim *claim)
{
	const struct class *class = claim->task->class;

	return claim->phase == CLAIM_HELD && class->round.known &&
	    class_is_preemptible(&class->round.place.placing, class->mode);
}

static bool
any_preemptible(const struct tree *tree)
{
	for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next)
		for (const struct class *class = queue->classes; class; class = class->hh.next)
			if (class->round.claims && class->round.place.placing.preemptible)
				return true;
	return false;
}

int
claim_find_lowest_preemptible(const struct tree *tree)
{
	int lowest = NO_PREEMPTIBLE;

	if (!any_preemptible(tree))
		return lowest;
	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next)
		for (const struct claim *claim = worker->claims; claim; claim = claim->hh.next)
			if (claim->task->class->round.place.placing.preemptible && claim->task->priority < lowest)
				lowest = claim->task->priority;
	return lowest;
}
