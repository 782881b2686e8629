/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_apply.c: what people ask of tasks (core/tree/request.h), in turn.
 *
 * A task that no worker has is taken out of the lists, what must be known of it is read, and then many such tasks are
 * ended, changed or held in one transaction. To a worker that has the task an order goes, and the request waits until
 * the task comes back or ends.
 *
 * A request is deleted after all of this, in a transaction of its own. So whoever waits for it to go finds everything
 * done; and a leader that takes over in between does it once more, which changes nothing. The next request about the
 * same task waits for that.
 */
#include "core/leader/request_apply.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/claim.h"
#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/quarantine.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/request_queue.h"
#include "core/tree/worker.h"
#include "core/util/alloc.h"

#define TOGETHER_MAX 100                  /* tasks, or requests, in one transaction */
#define BYTES_MAX (REQUEST_BYTES_MAX / 2) /* texts in one transaction */
#define CONDITION_BYTES 400               /* at most, of deleting one: it may have 100 */
#define OUT_MAX 5000                      /* tasks of a queue that are under way, so that memory stays bounded */

/* ---- what is ready ---- */

/* It is not under way any more. */
static void
clear_in_flight(struct dispatcher *d, struct request_item *asked)
{
	assert(asked->out);
	assert(asked->request->out > 0 && asked->request->queue->requests.out > 0);
	request_forget_text(d->tree, asked);
	asked->out = false;
	asked->request->out--;
	asked->request->queue->requests.out--;
	request_queue_touch(asked->request);
}

/*
 * Whether the tree is not what we took it for: somebody has changed it by hand, or an earlier answer was lost. A
 * listing tells.
 */
static bool
is_unexpected(const struct zk_reply *reply)
{
	const enum node_kind node = reply->refused.node;

	return (node == NODE_TASK || node == NODE_CONDITION || node == NODE_RETRY || node == NODE_CLAIM) &&
	    (reply->rc == RC_NONODE || reply->rc == RC_NODEEXISTS || reply->rc == RC_BADVERSION);
}

static void
handle_task_reply(struct dispatcher *d, struct request_item *asked, const struct zk_reply *reply, bool refused)
{
	struct task *task = asked->task;
	const bool claimed = task->phase == TASK_CLAIMED, surprise = refused && is_unexpected(reply);

	if (!claimed)
		task_move(d->tree, task, TASK_UNREAD);
	if (reply->rc == RC_OK) {
		asked->work->applied(d, asked);
		return;
	}
	if (refused && !surprise && asked->work->refused(d, asked, reply))
		return;
	if (surprise && asked->request->past && asked->stage != ASKED_OVER)
		request_queue_over(asked); /* the retry record is read again */
	if (claimed || multi_outcome(reply) == MULTI_NOT_APPLIED)
		asked->not_before_ms = d->now_ms + RETRY_PAUSE_MS;
	if (claimed && refused && reply->refused.node == NODE_CLAIM)
		worker_settle(d->tree, task->aux.claim->worker); /* it is over, or has another znode */
	else if (claimed)
		read_want(d->tree, task->segment->list);
	if (claimed)
		task_check_requests(d->tree, task);
	else if (surprise || multi_outcome(reply) == MULTI_UNKNOWN)
		task_doubt(d->tree, task);
	else
		task_proceed(d->tree, task);
}

static void
on_reply(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	for (int i = 0; i < txn->item_count; i++) {
		struct request_item *asked = txn->items[i];

		segment_find(asked->request->queue, asked->request->key.seg)->refs--;
		clear_in_flight(d, asked);
		if (asked->task) /* else a worker had it, and it has ended */
			handle_task_reply(d, asked, reply, reply->rc != RC_OK && i == reply->refused.item);
	}
}

/* What the task adds to a transaction that ends or changes it. */
static size_t
bytes_of(const struct request_item *asked)
{
	size_t bytes = asked->text ? asked->text->len + asked->text->job_bytes : 0;

	for (const struct condition_znode *znode = asked->task->conditions ? asked->task->conditions->znodes : NULL;
	     znode; znode = znode->next)
		bytes += CONDITION_BYTES;
	return bytes;
}

/* Those that are done in the same way go together. What is still being read is waited for, unless enough are ready. */
static void
send_ready(struct dispatcher *d, struct queue *queue)
{
	struct requests *requests = &queue->requests;
	struct request_item *other, *after;

	/* A worker had the task, and it has ended or come back since. */
	DL_FOREACH_SAFE (requests->ready, other, after) {
		if (other->task && (other->task->phase == TASK_ENDING || other->task->phase == TASK_CLAIMED))
			continue;
		DL_DELETE(requests->ready, other);
		requests->ready_count--;
		requests->preparing--;
		clear_in_flight(d, other);
		if (other->task)
			request_queue_add(other);
	}
	while (requests->ready &&
	    (requests->ready_count >= TOGETHER_MAX || requests->ready_count == requests->preparing)) {
		const struct request_action *work = requests->ready->work;
		struct txn *txn = work->begin(d, on_reply);
		struct request_item *asked, *next;
		size_t bytes = 0;

		DL_FOREACH_SAFE (requests->ready, asked, next) {
			if (asked->work != work)
				continue;
			bytes += bytes_of(asked);
			if (txn->item_count && (txn->item_count == TOGETHER_MAX || bytes > BYTES_MAX))
				break;
			txn_item(txn, asked);
			work->add(d, txn, asked);
			asked->task->segment->refs++;
			DL_DELETE(requests->ready, asked);
			requests->ready_count--;
			requests->preparing--;
		}
	}
}

static void
mark_ready(struct request_item *asked)
{
	struct requests *requests = &asked->request->queue->requests;

	assert(asked->out && asked->work);
	assert(requests->ready_count < requests->preparing);
	DL_APPEND(requests->ready, asked);
	requests->ready_count++;
}

static void
on_text_read(struct tree *tree, struct task_payload *text)
{
	struct request_item *asked = text->owner;
	struct dispatcher *d = tree->leader;
	const char *obstacle = asked->work == &update_work ? update_obstacle(d, asked) : NULL;

	if (obstacle) {
		struct task *task = asked->task;

		plan_note(d->plan, NOTE_WARNING, "task %s: cannot be changed: %s", task_words(tree, task), obstacle);
		asked->request->queue->requests.preparing--;
		clear_in_flight(d, asked);
		task_move(tree, task, TASK_UNREAD);
		asked->changed = true; /* as far as it can be */
		task_proceed(tree, task);
		return;
	}
	mark_ready(asked);
}

static void
start_task_change(struct dispatcher *d, struct request_item *asked, const struct request_action *work)
{
	struct task *task = asked->task;
	const bool reads = (work == &end_work && asked->request->end != STATE_DISCARDED) ||
	    (work == &update_work && update_wants_text(asked));

	asked->text = reads ? xcalloc(1, sizeof *asked->text) : NULL;
	if (task->phase != TASK_CLAIMED)
		task_move(d->tree, task, TASK_ENDING);
	asked->work = work;
	asked->out = true;
	asked->request->out++;
	asked->request->queue->requests.out++;
	asked->request->queue->requests.preparing++;
	if (reads)
		task_payload_read(d->tree, asked->text, task, on_text_read, asked);
	else
		mark_ready(asked);
}

/* ---- one task ---- */

static bool
wants_change(const struct request_item *asked)
{
	const struct rec_request *wanted = &asked->request->wanted;

	return !asked->changed && (wanted->priority >= 0 || wanted->time_limit_ms >= 0);
}

/*
 * Whether nothing but this request decides about the task now: no worker has it, and its retry record is known. Else
 * what comes next brings the request back.
 */
static bool
acquire_task(struct dispatcher *d, struct task *task)
{
	assert(task->phase != TASK_CLAIMED);
	if (task->phase == TASK_READING || task->phase == TASK_DOUBT || task->phase == TASK_ENDING)
		return false;
	task_move(d->tree, task, TASK_UNREAD);
	if (task->segment->retries_listed && task->retry_known)
		return true;
	task_proceed(d->tree, task);
	return false;
}

static void
order_worker(struct dispatcher *d, struct claim *claim, enum verb verb, const struct rec_request *wanted)
{
	if (!(claim->orders & (1 << verb | 1 << VERB_KILL)))
		order_claim_for(d, claim, verb, wanted->by, wanted->reason);
}

/* A worker has the task. False when it must be looked at again although nothing else happens before. */
static bool
apply_to_claimed(struct dispatcher *d, struct request_item *asked, struct claim *claim)
{
	const struct rec_request *wanted = &asked->request->wanted;

	if (claim->phase != CLAIM_HELD || claim->worker->unsettled)
		return claim->phase == CLAIM_SENDING || claim->phase == CLAIM_FROZEN; /* its answer brings us back */
	if (wanted->cancel && asked->request->own) { /* it has started after all, or its worker gives it back */
		request_queue_over(asked);
		task_check_requests(d->tree, claim->task);
		return true;
	}
	if (wanted->cancel) {
		order_worker(d, claim, VERB_KILL, wanted);
	} else if (wants_change(asked) && request_is_time_limit(wanted)) {
		/* The request stands after the order, so that the task is changed, too, if it waits again. */
		if (!asked->ordered) {
			start_task_change(d, asked, &order_work);
			return true;
		}
	} else if (wants_change(asked)) {
		plan_note(d->plan, NOTE_INFO, "task %s: is not changed: worker %s has it already",
		    task_words(d->tree, claim->task), claim->worker->name);
		asked->changed = true;
		return apply_to_claimed(d, asked, claim);
	} else if (wanted->signal && !asked->ordered) {
		start_task_change(d, asked, &order_work);
		return true;
	} else if (wanted->hold > 0) {
		order_worker(d, claim, VERB_RELEASE, wanted);
	} else if (condition_wanted(asked)) {
		start_task_change(d, asked, &condition_work);
		return true;
	} else if (!wanted->wrong) {
		request_queue_over(asked);
		task_check_requests(d->tree, claim->task);
		return true;
	}
	request_queue_stand(asked);
	if (request_queue_first(claim->task) != asked) /* it stood behind this one */
		request_queue_add_first(claim->task);
	return true;
}

static void
apply_to_waiting(struct dispatcher *d, struct request_item *asked, struct task *task)
{
	const struct rec_request *wanted = &asked->request->wanted;

	if (!acquire_task(d, task))
		return;
	if (wanted->wrong || (wanted->cancel && task->is_job && task->job && !job_is_drained(task->job))) {
		request_queue_stand(asked); /* the members of a job end before it */
	} else if (wanted->cancel) {
		start_task_change(d, asked, &end_work);
	} else if (wants_change(asked)) {
		start_task_change(d, asked, &update_work);
	} else if (condition_wanted(asked)) {
		start_task_change(d, asked, &condition_work);
	} else {
		request_queue_over(asked);
		task_proceed(d->tree, task);
	}
}

/* False when it must be looked at again although nothing else happens before. */
static bool
apply_request(struct dispatcher *d, struct request_item *asked)
{
	struct task *task = asked->task;

	if (request_queue_first(task) != asked)
		request_queue_stand(asked); /* until that one is over */
	else if (task->phase == TASK_CLAIMED)
		return apply_to_claimed(d, asked, task->aux.claim);
	else
		apply_to_waiting(d, asked, task);
	return true;
}

/* ---- the request ---- */

/* It does not name those any more that are over. */
static void
drop_finished_tasks(struct dispatcher *d, struct request *request)
{
	for (int i = 0; i < request->count; i++) {
		struct task *task = request->asked[i].task;

		if (!task || request->asked[i].stage != ASKED_OVER)
			continue;
		request_queue_detach(&request->asked[i]);
		task_check_requests(d->tree, task);
	}
}

static void
on_dropped(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	for (int i = 0; i < txn->item_count; i++) {
		struct request *request = txn->items[i];
		const bool refused = i == reply->refused.item;

		assert(request->busy && !request->own);
		request->busy = false;
		if (reply->rc == RC_OK && request->setting) {
			request->version++;
			request->written = request->left;
			drop_finished_tasks(d, request);
			request_queue_touch(request);
		} else if (reply->rc == RC_OK || (refused && reply->rc == RC_NONODE)) {
			request_free(d->tree, request);
		} else if (refused && reply->rc == RC_BADVERSION) {
			request_read(d->tree, request);
		} else if (multi_outcome(reply) == MULTI_UNKNOWN) {
			request_doubt(d->tree, request);
		} else {
			const bool stuck = refused && multi_outcome(reply) == MULTI_REFUSED;

			if (stuck && !request->said)
				plan_note(d->plan, NOTE_WARNING, "queue %s: request %u.%s cannot be deleted: %s",
				    request->queue->name, request->key.seg, request->key.token, rc_word(reply->rc));
			request->said |= stuck;
			if (stuck || reply->refused.item < 0)
				request->not_before_ms = d->now_ms + (stuck ? QUARANTINE_MS : RETRY_PAUSE_MS);
			request_queue_touch(request);
		}
	}
}

/* What it still asks for: the tasks that are not over. */
static void
add_rest(struct dispatcher *d, struct txn *txn, const struct request *request)
{
	struct record record = { .kind = REC_REQUEST, .request = request->wanted };
	const char **tokens = arena_alloc(&d->plan->arena, ((size_t)request->left + 1) * sizeof *tokens);

	for (int i = 0; i < request->count; i++)
		if (request->asked[i].stage != ASKED_OVER)
			tokens[record.request.task_count++] = arena_string(&d->plan->arena, request->asked[i].token);
	record.request.tasks = tokens;
	txn_set(txn, request_node(request), request->version, &record);
}

/*
 * Whoever asked for an end need not read the results if the request goes without having been set: then its tasks were
 * cancelled, all of them, before they could start. Else it is set once before. For one task, after which it is named,
 * that is not worth a write.
 */
static bool
needs_update(const struct request *request)
{
	return request->left ||
	    (request->wanted.cancel && !request->version && !request->unprotected &&
		request->cancelled < request->count && strcmp(request->key.token, request->asked->token));
}

/*
 * Whether something is to be written about it: nothing is left to do, or only what has to wait. One that is not valid
 * is left as it is. It must not go on naming a task that is done with: the next request about that one would wait, and
 * observers take it for undone. Only tasks that a cancel is done with are gone, so that is set once.
 */
static bool
is_complete(const struct request *request)
{
	return !request->busy && !request->out && !request->gone && request->known &&
	    (!request->left ||
		(request->left < request->written && request->left == request->standing && !request->wanted.wrong &&
		    !request->unprotected && (!request->version || !request->wanted.cancel)));
}

static void
complete_requests(struct dispatcher *d, struct queue *queue)
{
	struct txn *txn = NULL;
	struct request *request, *next;

	DL_FOREACH_SAFE (queue->requests.touched, request, next) {
		if (request->not_before_ms > d->now_ms) {
			plan_wake(d->plan, request->not_before_ms);
			continue;
		}
		DL_DELETE(queue->requests.touched, request);
		request->touched = false;
		/* it may stand for long, and be changed meanwhile */
		if (request->standing && request->get && !request->get->watch) {
			request->get->watch = true;
			request_read(d->tree, request);
		}
		if ((request->gone || (request->own && !request->left)) && !request->out && !request->busy) {
			request_free(d->tree, request);
			continue;
		}
		if (!is_complete(request) || request->own)
			continue;
		if (!txn || txn->item_count == TOGETHER_MAX)
			txn = txn_new(d, "drop", on_dropped, NULL);
		txn_item(txn, request);
		request->setting = needs_update(request);
		if (!request->setting)
			txn_delete(txn, request_node(request), request->version);
		else
			add_rest(d, txn, request);
		request->busy = true;
	}
}

void
request_apply_run(struct dispatcher *d, struct queue *queue)
{
	struct requests *requests = &queue->requests;
	struct request_item *asked, *next, *last = requests->due ? requests->due->prev : NULL;
	bool end = false;

	if (requests->unread) {
		send_ready(d, queue); /* what was begun goes on: its request may be read only after that */
		return;
	}
	/* What is put back goes behind the last one: it is not for this round. */
	DL_FOREACH_SAFE (requests->due, asked, next) {
		if (end || requests->out >= OUT_MAX)
			break;
		end = asked == last;
		if (asked->not_before_ms > d->now_ms) {
			plan_wake(d->plan, asked->not_before_ms);
			continue;
		}
		request_queue_remove(asked);
		if (!apply_request(d, asked))
			request_queue_add(asked);
	}
	send_ready(d, queue);
	complete_requests(d, queue);
}

bool
request_apply_idle(const struct queue *queue)
{
	for (const struct request *request = queue->requests.all; request; request = request->hh.next)
		if (request->busy)
			return false;
	return queue->requests.out == queue->requests.preparing;
}
