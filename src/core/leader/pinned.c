/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pinned.c: tasks with the condition "on", which can run on one worker only. core/tree/match.c assigns them. Such a
 * task ends as lost if it is ready to start and that worker stays down or unsuitable for LOST_AFTER_MS.
 *
 * With the condition "drain", the leader first creates R/drain/<worker> with the id of the task. The worker then starts
 * no other task, and gets this one when it is empty. The leader deletes the drain if the task succeeds, or if it is
 * withdrawn before it starts and the worker was in service before. Otherwise the drain stays until an operator removes
 * it, or until a task with the same tag, such as a retry, takes it over. All of this is stored in znodes, so a new
 * leader continues.
 *
 * A drain stops the tasks of all queues. So if the task's queue has an access key of its own, whose holders can write
 * any condition, the worker must serve no other queue. Otherwise the task ends as lost, and no drain is created.
 *
 * A drain applies to a name, and a team's worker can take the name of any worker that is down. So the drain records the
 * queue of its worker's access key, and the leader deletes it when a worker with another key registers under that name.
 */
#include <string.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/model/drain_tag.h"
#include "core/model/key_role.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/match.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/request_queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/worker.h"

#define CHECK_EVERY_MS 1000 /* polling interval, needed because the loss of a worker causes no placement round */

/* ---- the drain znode ---- */

static void
on_drain_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct worker *worker = read->owner;
	struct pinned_worker *drain = &worker->rules->pinned;

	*drain = (struct pinned_worker){ .known = true, .drained = reply->rc != RC_NONODE, .writing = drain->writing };
	if (reply->rc == RC_OK && !reply->bad) {
		drain->task = reply->record.drain.task;
		drain->after_failure = reply->record.drain.after_failure;
		strncpy(drain->tag, reply->record.drain.tag ? reply->record.drain.tag : "", WORKER_NAME_MAX);
		if (reply->record.drain.key_queue)
			strncpy(drain->key_queue, reply->record.drain.key_queue, QUEUE_NAME_MAX);
	} else if (reply->rc != RC_OK && reply->rc != RC_NONODE) {
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
	}
	read_free(tree, worker->drain_result); /* the result being read may belong to a previous drain's task */
	worker->drain_result = NULL;
	tree->place_due = true;
}

static void
watch_drain(struct dispatcher *d, struct worker *worker)
{
	if (!worker->drain)
		worker->drain = read_start(d->tree, REQ_GET, node_of_worker(NODE_DRAIN_WORKER, worker->name), REC_DRAIN,
		    true, on_drain_read, worker);
}

/* Returns whether the state of the drain is known, and nothing is about to change it. */
static bool
is_settled(const struct worker *worker)
{
	return worker->rules->pinned.known && !worker->rules->pinned.writing && !worker->drain->busy &&
	    !worker->drain->dirty;
}

static void
on_drain_written(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct worker *worker = txn->owner;

	worker->rules->pinned.writing = false;
	read_want_at(d->tree, worker->drain, reply->rc == RC_OK ? 0 : d->now_ms + RETRY_PAUSE_MS);
	worker_release(d->tree, worker);
}

/* Begins a transaction that deletes the drain, if there is one. */
static struct txn *
begin_drain_txn(struct dispatcher *d, struct worker *worker)
{
	struct txn *txn = txn_new(d, "drain", on_drain_written, worker);

	worker->rules->pinned.writing = true;
	worker->refs++;
	if (worker->rules->pinned.drained)
		txn_delete(txn, worker->drain->node, 0);
	return txn;
}

/* ---- returning a worker to service ---- */

/* Returns whether the drain was created for a worker with the same kind of access key as this one. */
static bool
has_same_key(const struct worker *worker)
{
	return strcmp(worker->rules->pinned.key_queue, worker->only_queue) == 0;
}

/* Returns whether the task was withdrawn before it started, from a worker that was in service before the drain. */
static bool
is_untouched(const struct worker *worker, const struct rec_result *result)
{
	const enum task_state state = result->outcome.state;

	return !worker->rules->pinned.after_failure && result->attempt == 0 &&
	    (state == STATE_CANCELLED || state == STATE_SKIPPED || state == STATE_EXPIRED);
}

static void
on_result_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct worker *worker = read->owner;
	const bool valid = reply->rc == RC_OK && !reply->bad;
	const bool done = valid && reply->record.result.outcome.state == STATE_DONE;
	const bool returns = done || (valid && is_untouched(worker, &reply->record.result));

	if (!is_settled(worker) || (reply->rc != RC_OK && reply->rc != RC_NONODE)) {
		read_want_at(tree, read, tree->now_ms + RETRY_PAUSE_MS);
		return;
	}
	const char *ending = done ? "is done; ending the drain" : "never started; ending the drain";

	plan_note(tree->plan, returns ? NOTICE : NOTE_WARNING, "worker %s: task %s.%u.%s %s", worker->name,
	    read->node.queue, read->node.seg, read->node.task.token,
	    returns ? ending : "did not succeed; the worker stays drained");
	worker->rules->pinned.failed = !returns;
	tree->place_due = true;
	if (returns)
		begin_drain_txn(tree->leader, worker);
}

/*
 * Returns whether the task has ended. A task is always created before its drain, so it has ended if its queue has been
 * read completely and does not contain it.
 */
static bool
has_ended(const struct tree *tree, const struct task_id *id)
{
	const struct queue *queue = queue_find(tree, id->queue);
	const struct segment *segment = queue ? segment_find(queue, id->seg) : NULL;

	if (!tree->queues_listed || (queue && !queue->ready))
		return false;
	return !segment || !segment_by_token(segment, id->token);
}

/*
 * Reads the result of the task for which the worker is drained, once that task has ended. Deletes a drain that was
 * meant for another worker with this name. Returns whether the worker may be about to return to service.
 */
static bool
follow_drain(struct dispatcher *d, struct worker *worker)
{
	const struct pinned_worker *drain = &worker->rules->pinned;
	const struct task_id *id = &drain->task;

	if (worker->draining)
		watch_drain(d, worker);
	if (drain->key_queue[0] && !has_same_key(worker)) {
		if (worker->listed && is_settled(worker)) {
			plan_note(d->plan, NOTE_WARNING,
			    "worker %s: ending a drain that was meant for a worker with the access key %s.worker",
			    worker->name, drain->key_queue);
			begin_drain_txn(d, worker);
		}
		return true;
	}
	if (!id->token[0] || drain->failed || !has_ended(d->tree, id))
		return worker->drain && !drain->known;
	if (!worker->drain_result)
		worker->drain_result =
		    read_start(d->tree, REQ_GET, node_of_token(NODE_RESULT, id->queue, id->seg, id->token), REC_RESULT,
			false, on_result_read, worker);
	return true;
}

/* ---- permission to drain ---- */

static bool
has_team_key(const struct rec_root *root, const char *queue)
{
	const size_t len = strlen(queue);

	for (int i = 0; root->key_count && i < root->limited_count; i++)
		if (strncmp(root->limited[i], queue, len) == 0 && root->limited[i][len] == ':')
			return key_role_parse(root->limited[i]) == ROLE_TEAM;
	return false;
}

/* Replies arrive in order, so this one lists every key with which a known task can have been submitted. */
static void
on_root_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct conditions *conditions;

	if (reply->rc != RC_OK || reply->bad) {
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
		return;
	}
	DL_FOREACH (tree->pinned, conditions) {
		if (!conditions->task || !condition_find(conditions, CONDITION_DRAIN))
			continue;
		conditions->keys_read = true;
		conditions->team_key = has_team_key(&reply->record.root, conditions->task->segment->queue->name);
	}
	tree->place_due = true;
}

static bool
serves_other_queue(const struct worker *worker, const char *queue)
{
	for (int i = 0; i < worker->place.queue_count; i++)
		if (strcmp(worker->queues[i], queue) != 0)
			return true;
	return false;
}

/*
 * Returns whether a worker with the access key of one queue has taken the name of a worker with another key. A drain
 * applies to a name, so it would stop both.
 */
static bool
has_foreign_namesake(const struct tree *tree, const struct worker *worker)
{
	if (!worker->only_queue[0])
		return false;
	for (const struct worker *other = worker_find_by_name(tree, worker->name); other; other = other->next_same_name)
		if (other->listed && !other->gone && strcmp(other->only_queue, worker->only_queue) != 0)
			return true;
	return false;
}

/* Returns whether the task is known to be allowed to drain the worker. Ends the task if it is not allowed to. */
static bool
authorize_drain(struct dispatcher *d, const struct worker *worker, struct task *task)
{
	const char *queue = task->segment->queue->name;
	struct read **root = &d->rules.pinned.root;

	if (!serves_other_queue(worker, queue) && !has_foreign_namesake(d->tree, worker))
		return true;
	if (!task->conditions->keys_read) {
		if (!*root)
			*root = read_new(d->tree, REQ_GET, node_plain(NODE_ROOT), REC_ROOT, false, on_root_read, NULL);
		if (!(*root)->busy && !(*root)->dirty)
			read_want(d->tree, *root);
		return false;
	}
	if (!task->conditions->team_key)
		return true;
	task_end(d->tree, task, STATE_LOST,
	    arena_printf(&d->plan->arena,
		"not started: queue %s has its own access key, so it may not drain worker %s, which serves other "
		"queues; omit --drained, or use a queue without a key",
		queue, worker->name));
	plan_wake(d->plan, d->now_ms);
	return false;
}

/* ---- tasks that are ready to start ---- */

static void
create_drain(struct dispatcher *d, struct worker *worker, const struct task *task, const char *tag)
{
	const char *id = task_id_text(d->tree, task);
	const struct record record = { .kind = REC_DRAIN,
		.drain = { .by = d->by,
		    .reason = arena_printf(&d->plan->arena, "until task %s succeeds", id),
		    .at_wall_ms = d->wall_ms,
		    .task = task_id_of(task->segment->queue->name, task->segment->seg, task->token),
		    .tag = arena_string(&d->plan->arena, tag),
		    .key_queue = worker->only_queue[0] ? arena_string(&d->plan->arena, worker->only_queue) : NULL,
		    .after_failure = worker->rules->pinned.drained } };

	plan_note(d->plan, NOTICE, "worker %s: draining it for task %s", worker->name, id);
	struct txn *txn = begin_drain_txn(d, worker);
	txn_check(txn, task_node(task), ANY_VERSION);
	txn_create(txn, worker->drain->node, &record);
}

/*
 * Returns whether the worker is drained for the task. If it is not and may_begin is set, starts the drain as soon as
 * possible. Ends a task that is not allowed to drain the worker.
 */
static bool
drain_for_task(struct dispatcher *d, struct worker *worker, struct task *task, const char *tag, bool may_begin)
{
	const struct pinned_worker *drain = &worker->rules->pinned;

	watch_drain(d, worker);
	if (!is_settled(worker))
		return false;
	if (task_id_is(&drain->task, task->segment->queue->name, task->segment->seg, task->token))
		return true;
	/* This run has the turn of its stored job, so a retry of the failed run would wait for it forever. */
	if (drain->failed && strcmp(drain->tag, tag) != 0 && drain_tag_has_same_task(drain->tag, tag)) {
		task_end(d->tree, task, STATE_LOST,
		    arena_printf(&d->plan->arena,
			"not started: worker %s stays drained, because a run with other values has failed there; "
			"retry that run, or resume the worker",
			worker->name));
		plan_wake(d->plan, d->now_ms);
		return false;
	}
	const bool takes_over = drain->failed && strcmp(drain->tag, tag) == 0 && has_same_key(worker);
	if (authorize_drain(d, worker, task) && may_begin && task->segment->queue->ready &&
	    !task->segment->queue->paused && !task->segment->queue->invalid &&
	    !class_lacks_store(d->tree, task->class) && (!drain->drained || takes_over))
		create_drain(d, worker, task, tag);
	return false;
}

static void
check_task(struct dispatcher *d, struct conditions *conditions, bool may_drain)
{
	struct task *task = conditions->task;
	const struct condition *drain = condition_find(conditions, CONDITION_DRAIN);
	struct worker *worker = match_worker(d->tree, condition_bound_worker(task));
	const struct round_class *class = &task->class->round;
	const char *mismatch = NULL;

	if (worker && class->known)
		place_match(&class->place, &worker->place, &mismatch);
	const bool usable = worker && !mismatch;
	const bool drained = usable && drain && drain_for_task(d, worker, task, drain->text, may_drain);
	d->tree->place_due |= drained && !conditions->drained;
	conditions->drained = drained;
	if (usable || !conditions->gone_ms)
		conditions->gone_ms = usable ? 0 : d->now_ms;
	if (usable || d->now_ms < conditions->gone_ms + LOST_AFTER_MS)
		return;
	task_end(d->tree, task, STATE_LOST,
	    worker ? arena_printf(&d->plan->arena, "not started: worker %s does not match (%s)", worker->name, mismatch)
		   : arena_printf(&d->plan->arena, "not started: worker %s is down", condition_bound_worker(task)));
	plan_wake(d->plan, d->now_ms);
}

void
pinned_run(struct dispatcher *d)
{
	struct conditions *conditions;
	bool returning = false;

	if (!d->tree->workers_ready)
		return;
	/*
	 * Begin no new drain while another worker is about to return to service, so that a task that is run on each
	 * worker in turn does not take more of them out of service at once.
	 */
	for (struct worker *worker = d->tree->workers; worker; worker = worker->hh.next)
		returning |= !worker->gone && worker->live == LIVE_PRESENT && follow_drain(d, worker);
	if (!d->tree->pinned)
		return;
	if (d->tree->place_due || d->now_ms >= d->rules.pinned.check_ms) {
		d->rules.pinned.check_ms = d->now_ms + CHECK_EVERY_MS;
		DL_FOREACH (d->tree->pinned, conditions)
			if (conditions->task && conditions->task->phase == TASK_BOUND &&
			    !request_queue_pending(conditions->task))
				check_task(d, conditions, !returning);
			else
				conditions->gone_ms = conditions->drained = 0;
	}
	plan_wake(d->plan, d->rules.pinned.check_ms);
}
