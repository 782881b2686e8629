/* SPDX-License-Identifier: Apache-2.0 */
#include "core/tree/job_gate.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/model/start_rule.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/request_queue.h"
#include "core/tree/segment.h"

/* Members of a stopped job that are being ended at a time. Each of them takes memory until its result is written. */
#define ENDING_MAX 2500

/* ---- what the tree says ---- */

/*
 * The entry is created after all members, so they are in its segment or in earlier ones, which are closed. The queue
 * has read the marks of older segments when it is ready, and those of newer ones are read as their members end.
 */
static bool
has_seen_all(const struct tree *tree, const struct job *job)
{
	if (!job->entry || (job->standing != JOB_ACCEPTED && job->standing != JOB_MISSING))
		return false;
	for (const struct segment *segment = job->queue->segments; segment && !tree->once; segment = segment->hh.next)
		if (segment->seg < job->entry->segment->seg && !segment->final && !segment->gone)
			return false;
	return true;
}

static bool
has_started(const struct job *job)
{
	return job->started_ms || job_failures(job) > job->marks[STATE_EXPIRED] || job_summary(job).counts[STATE_DONE];
}

/* Applies the requests about the entry that are not fulfilled yet: their transaction may already be on its way. */
static const struct request *
read_requests(const struct task *entry, bool *open, int *limit)
{
	const struct request *end = NULL;

	for (const struct request_item *asked = entry->asked; asked; asked = asked->later) {
		const struct rec_request *wanted = &asked->request->wanted;

		if (asked->stage == ASKED_OVER)
			continue;
		if (wanted->hold > 0 || wanted->start_at_ms > 0 || wanted->wrong)
			*open = false;
		if (wanted->max_running > 0 && wanted->max_running < *limit)
			*limit = wanted->max_running;
		if (wanted->cancel && !end)
			end = asked->request;
	}
	return end;
}

/* end: the request that ends the entry, or NULL. The strings of the result are borrowed. */
static struct job_stop
choose_stop(const struct job *job, const struct request *end, bool open)
{
	const int max_fails = job_setting(job, CONDITION_MAX_FAILS, INT_MAX);

	if (job->standing == JOB_MISSING && !job->entry)
		return (struct job_stop){ .state = STATE_DISCARDED };
	if (!job->known)
		return (struct job_stop){ .state = STATE_WAITING };
	if (job->standing == JOB_MISSING)
		return (struct job_stop){ STATE_CANCELLED, END_CANCELLED, false, NULL,
			"the record of its job was deleted" };
	if (end && end->end == STATE_CANCELLED)
		return (struct job_stop){ STATE_CANCELLED, END_CANCELLED, open, (char *)end->wanted.by,
			(char *)end->wanted.reason };
	if (end)
		return (struct job_stop){ end->end, end->end == STATE_EXPIRED ? END_START_DEADLINE : END_DEPENDENCY,
			false, NULL, (char *)end->wanted.reason };
	if (job_failures(job) > max_fails)
		return (struct job_stop){ STATE_SKIPPED, END_MAX_FAILS, true, NULL, NULL };
	return (struct job_stop){ .state = STATE_WAITING };
}

/* ---- applying it to the members ---- */

/* Takes members out of the ready lists, the last ones first, until at most so many are admitted. */
static void
withdraw_members(struct tree *tree, struct job *job, int most)
{
	for (uint32_t i = job->block_count; i-- > 0;)
		for (int k = MULTI_TASKS_MAX - 1; job->blocks[i] && k >= 0 && job->admitted > most; k--) {
			struct task *task = job->blocks[i]->tasks[k];

			if (task && (task->phase == TASK_WAITING || task->phase == TASK_BOUND))
				task_move(tree, task, TASK_GATED);
		}
	tree->job_recall_due |= job->claimed > 0;
}

/* Returns whether the stop is a new one. */
static bool
set_stop(struct job *job, struct job_stop stop)
{
	if (stop.state == job->stop.state && stop.code == job->stop.code && stop.spares_final == job->stop.spares_final)
		return false;
	stop.by = xstrdup(stop.by);
	stop.reason = xstrdup(stop.reason);
	free(job->stop.by);
	free(job->stop.reason);
	job->stop = stop;
	job->swept = 0;
	return true;
}

static void
decide(struct tree *tree, struct job *job)
{
	struct task *entry = job->entry;
	const int64_t by_ms = job->known && entry ? condition_start_by_ms(entry) : 0;
	int limit = job_setting(job, CONDITION_MAX_RUNNING, INT_MAX);
	bool open = job->known && entry && !condition_holds(entry) && !condition_blocks(entry) &&
	    !condition_start_ms(tree, entry);

	if (by_ms && by_ms <= clock_for_deadlines(tree) && !job->stop.state && !has_started(job))
		task_end(tree, entry, STATE_EXPIRED, start_rule_expired(&tree->plan->arena, by_ms));
	const struct request *end = entry ? read_requests(entry, &open, &limit) : NULL;
	/* Final members must clean up after those that ran, and a release would wait behind the cancel. */
	open |= end && end->end == STATE_CANCELLED && job->known && has_started(job);
	if (set_stop(job, choose_stop(job, end, open)) || (job->open && !open))
		withdraw_members(tree, job, 0);
	else if (limit < job->limit)
		withdraw_members(tree, job, limit);
	job->open = open;
	job->limit = limit;
}

/* Lets task_proceed() decide again about the members of a block for which no transaction or read is under way. */
static void
revisit_block(struct tree *tree, struct member_block *block)
{
	for (int k = 0; block && k < MULTI_TASKS_MAX; k++) {
		struct task *task = block->tasks[k];

		if (task && (task_is_parked(task) || task->phase == TASK_DELAYED))
			task_proceed(tree, task);
	}
}

/* Returns false if members remain that must be told of the stop later. */
static bool
sweep_members(struct tree *tree, struct job *job)
{
	const struct requests *requests = &job->queue->requests;
	int room = requests->unread ? 0 : ENDING_MAX - requests->out;

	/* Whole blocks, because the texts of their members are read together. */
	for (; job->swept < job->block_count && (tree->once || room >= MULTI_TASKS_MAX); job->swept++) {
		room -= job->blocks[job->swept] ? MULTI_TASKS_MAX : 0;
		revisit_block(tree, job->blocks[job->swept]);
	}
	return job->swept == job->block_count;
}

static void
wake_members(struct tree *tree, struct job *job)
{
	while (job->woken) {
		struct barrier *barrier = job->woken;
		uint32_t *waiters = barrier->waiters;
		const int count = barrier->waiter_count;

		DL_DELETE(job->woken, barrier);
		barrier->waiters = NULL;
		barrier->waiter_count = barrier->waiter_room = 0;
		for (int i = 0; i < count; i++) {
			struct task *task = job_member(job, waiters[i]);

			if (task && task->phase == TASK_BLOCKED)
				task_proceed(tree, task);
		}
		free(waiters);
	}
}

/* In the order of their numbers. */
static void
admit_members(struct tree *tree, struct job *job)
{
	for (; job->open && job->gated && job->first_gated < job->block_count; job->first_gated++) {
		struct member_block *block = job->blocks[job->first_gated];

		for (int k = 0; block && block->gated && k < MULTI_TASKS_MAX; k++) {
			if (job->admitted >= job->limit)
				return;
			if (block->tasks[k] && block->tasks[k]->phase == TASK_GATED)
				task_proceed(tree, block->tasks[k]);
		}
	}
}

/* ---- the end ---- */

static enum task_state
final_state(const struct job *job)
{
	const struct rec_job summary = job_summary(job);

	if (job->standing == JOB_MISSING)
		return STATE_CANCELLED;
	if (summary.counts[STATE_DONE] == summary.size)
		return STATE_DONE;
	/* A previous leader has skipped the members because of a dependency of the job. */
	if (summary.counts[STATE_SKIPPED] == summary.size)
		return STATE_SKIPPED;
	return summary.counts[STATE_CANCELLED] && !job_failures(job) ? STATE_CANCELLED : STATE_FAILED;
}

/* A request to end the entry has waited for this; if there is none, the outcome of the members decides. */
static void
end_entry(struct tree *tree, struct job *job)
{
	const struct request_item *first = request_queue_first(job->entry);

	if (!first || !first->request->wanted.cancel || first->stage == ASKED_OVER)
		task_end(tree, job->entry, final_state(job), NULL);
	else if (first->standing)
		request_queue_add_first(job->entry);
}

/* Returns false if the job must be looked at again in the next step. */
static bool
run_job(struct tree *tree, struct job *job)
{
	if (!job->queue->requests.read || job->queue->delete_force || job->queue->burying)
		return false;
	const bool new = !job->known &&has_seen_all(tree, job);
	job->known |= new;
	decide(tree, job);
	for (uint32_t i = 0; new && !job->stop.state &&i < job->block_count; i++)
		revisit_block(tree, job->blocks[i]);
	if (job->stop.state && !sweep_members(tree, job))
		return false;
	do {
		wake_members(tree, job);
		admit_members(tree, job);
	} while (job->woken);
	if (job->entry && job_is_drained(job) && !tree->once)
		end_entry(tree, job);
	return job->known || !job->entry;
}

void
job_gate_run(struct tree *tree)
{
	struct job *job, *next;

	DL_FOREACH_SAFE (tree->jobs_due, job, next) {
		const bool over = job->standing == JOB_MISSING && !job->entry && !job->live && !job->unsettled;

		if (over) {
			job_free(tree, job);
			continue;
		}
		const struct request_item *last = job->queue->requests.due ? job->queue->requests.due->prev : NULL;
		if (run_job(tree, job)) {
			DL_DELETE(tree->jobs_due, job);
			job->due = false;
		}
		/* The requests that end tasks may already have had their turn in this step. */
		if (job->queue->requests.due && job->queue->requests.due->prev != last)
			plan_wake(tree->plan, tree->now_ms + 1);
	}
}
