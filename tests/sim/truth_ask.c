/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queries an observer and a leader for the reasons why tasks wait. This is separate from truth.c because both the core
 * and the ensemble define a struct tree.
 */
#include "truth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/leader.h"
#include "core/observer.h"
#include "core/tree/claim.h"
#include "core/tree/class.h"
#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/sharing.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "core/tree/worker.h"

typedef void each_fn(struct truth *truth, struct tree *tree, const struct task *task);

static void
each_task(struct truth *truth, struct tree *tree, each_fn *function)
{
	for (struct queue *queue = tree->queues; queue; queue = queue->hh.next)
		for (struct segment *segment = queue->segments; segment; segment = segment->hh.next)
			for (uint32_t i = 0; i < segment->task_count; i++)
				function(truth, tree, segment->tasks[i]);
}

static struct said *
find_said(const struct truth *truth, const struct task *task)
{
	for (int i = 0; i < truth->count; i++) {
		struct said *said = &truth->list[i];

		if (said->seg == task->segment->seg && !strcmp(said->token, task->token) &&
		    !strcmp(said->queue, task->segment->queue->name))
			return said;
	}
	return NULL;
}

static struct said *
add_said(struct truth *truth, const struct task *task)
{
	struct said *said;

	if (truth->count == truth->room) {
		truth->room = truth->room ? 2 * truth->room : 64;
		truth->list = realloc(truth->list, (size_t)truth->room * sizeof *truth->list);
		if (!truth->list)
			abort();
	}
	said = &truth->list[truth->count++];
	*said = (struct said){ .seg = task->segment->seg, .part = REASON_UNKNOWN, .leader = REASON_UNKNOWN };
	strcpy(said->queue, task->segment->queue->name);
	strcpy(said->token, task->token);
	return said;
}

static void
ask_sharing(struct tree *tree, const struct task *task, struct said_sharing *said)
{
	FILE *text = fmemopen(said->text, sizeof said->text, "w");
	struct reservation_view view;

	sharing_update(tree);
	const struct queue_share share = sharing_of_queue(task->segment->queue);
	const struct queue *rival = sharing_find_rival(tree, task);
	const struct worker *worker = sharing_find_reserved_worker(tree, task);
	const struct task *service = sharing_find_blocking_service(tree, task);

	if (!text)
		abort();
	fprintf(text, "%g slots", (double)share.slots / UNIT);
	if (share.contested)
		fprintf(text, ", %.0f%% of %s, due %.0f%%", 100 * share.held, share.resource ? share.resource : "slots",
		    100 * share.due);
	if (rival)
		fprintf(text, ", behind %s", rival->name);
	if (service)
		fprintf(text, ", never beside a service of %s", service->segment->queue->name);
	if (worker && sharing_find_reservation(tree, worker, &view)) {
		fprintf(text, ", reserves %s, %g idle, for a task of %s", worker->name, (double)view.idle_slots / UNIT,
		    view.blocker ? view.blocker->segment->queue->name : "no queue");
		said->since_ms = view.since_ms;
	}
	fclose(text);
}

static void
ask_observer(struct truth *truth, struct tree *tree, const struct task *task)
{
	const enum reason reason = observer_reason(truth->observer, task);
	struct said *said = truth->whole ? add_said(truth, task) : find_said(truth, task);

	if (truth->sharing && truth->whole)
		ask_sharing(tree, task, &said->observer_sharing);
	for (const struct request_item *asked = task->requests; asked; asked = asked->later)
		/* too late: clocks differ a little */
		truth->misled |= asked->request->own && asked->request->wanted.cancel;
	if (task->phase == TASK_CLAIMED && task->aux.claim->worker->place.lost)
		truth->lost_spread |= task->class->round.place.placing.spread_max > 0;
	if (truth->whole)
		said->observer = reason;
	else if (said) /* else somebody has deleted it while a worker has it: only its segment tells */
		said->part = reason;
}

void
truth_ask_observer(void *context)
{
	struct truth *truth = context;

	each_task(truth, observer_tree(truth->observer), ask_observer);
}

/* ---- the leader ---- */

static struct truth *asking;

static void
ask_leader(struct truth *truth, struct tree *tree, const struct task *task)
{
	struct said *said = find_said(truth, task);

	/* The tree does not show which members the leader has admitted while they wait for a worker. */
	truth->misled |= task->phase == TASK_GATED && task->job->open && task->job->admitted > task->job->claimed;
	if (!said) {
		truth->misled = true;
		return;
	}
	said->leader = waiting_reason(tree, task);
	if (truth->sharing)
		ask_sharing(tree, task, &said->leader_sharing);
	truth->in_trial |= task_line(task)->tries > 0;
}

static void
on_round(struct dispatcher *d)
{
	asking->led = true;
	each_task(asking, d->tree, ask_leader);
}

void
truth_ask_leader(struct truth *truth, struct dispatcher *d)
{
	asking = truth;
	d->on_round = on_round;
	d->tree->place_due = true;
	if (d->max_rate && d->rules.assign.allowance < UNIT)
		d->rules.assign.allowance = UNIT; /* or there may be no round for a while */
}

/* Without a round it cannot tell why a task waits for a worker, but all else. */
static void
ask_rest(struct truth *truth, struct tree *tree, const struct task *task)
{
	if (task->phase != TASK_WAITING && task->phase != TASK_BOUND)
		ask_leader(truth, tree, task);
}

void
truth_asked_leader(struct truth *truth, struct dispatcher *d)
{
	d->on_round = NULL;
	if (!truth->led)
		each_task(truth, d->tree, ask_rest);
}

bool
truth_is_idle(const struct dispatcher *d)
{
	return d->tree->ready && d->rules.fence.number && !d->tree->send_queue && !d->tree->reads_out &&
	    !d->tree->frozen && !d->tree->place_due && !d->tree->record_due && !d->rules.candidate_record.writing &&
	    !d->tree->known_due && !d->tree->kept_slots;
}
