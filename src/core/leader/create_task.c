/* SPDX-License-Identifier: Apache-2.0 */
/*
 * create_task.c: creates tasks, jobs and their classes on the leader.
 */
#include "core/leader/create_task.h"

#include <assert.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/model/job.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"

static void
on_class_created(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;
	struct class *class = class_find(queue, (uint64_t)(uintptr_t)txn->items[0]);

	assert(txn->item_count == 1);
	assert(queue->rules->create_task.classes_pending > 0);
	queue->rules->create_task.classes_pending--;
	if (!class)
		return;
	class->creating = false;
	class->phase = CLASS_READING;
	class->read->not_before_ms = 0;
	read_want_at(d->tree, class->read,
	    reply->rc == RC_OK || reply->rc == RC_NODEEXISTS ? 0 : d->now_ms + RETRY_PAUSE_MS);
}

static void
create_class(struct dispatcher *d, struct class *class, const char *text)
{
	struct record record = { .kind = REC_CLASS };
	struct txn *txn = txn_new(d, "create-class", on_class_created, class->queue);

	assert(!class->creating && class->phase != CLASS_KNOWN);
	txn_item(txn, (void *)(uintptr_t) class->hash);
	record.class.hash = class->hash;
	record.class.text = arena_string(&d->plan->arena, text);
	txn_create(txn, node_of_hash(NODE_CLASS, class->queue->name, class->hash), &record);
	class->creating = true;
	class->queue->rules->create_task.classes_pending++;
}

enum create_class
create_prepare(struct dispatcher *d, struct queue *queue, uint64_t hash, const char *text, const char **why)
{
	if (!queue->can_sign)
		return CREATE_LATER;
	struct class *class = class_of(d->tree, queue, hash);

	if (class->phase == CLASS_KNOWN)
		return CREATE_NOW;
	if (class->creating || class->read->busy || class->read->dirty)
		return CREATE_LATER;
	if (class->phase == CLASS_BAD && class->exists) {
		read_want(d->tree, class->read); /* the znode may be repaired before the next attempt */
		*why = "its class znode is invalid";
		return CREATE_BAD_CLASS;
	}
	const long long others = HASH_COUNT(queue->classes) - 1;
	if (!class_has_room(text, others)) {
		*why = arena_printf(&d->plan->arena, TOO_MANY_CLASSES_MESSAGE, others);
		if (!class->tasks)
			class_free(d->tree, class);
		return CREATE_NO_ROOM;
	}
	create_class(d, class, text);
	return CREATE_LATER;
}

static void
create_conditions(struct txn *txn, const struct queue *queue, const char *token, const struct start_rule *when,
    int64_t submitted_ms)
{
	const struct condition *conditions;
	const int count = start_rule_conditions(&txn->plan->arena, when, submitted_ms, &conditions);

	for (int i = 0; i < count; i++)
		txn_create(txn, node_condition(queue->name, queue->tail_seg, token, conditions[i]), NULL);
}

void
create_task(struct txn *txn, const struct queue *queue, const char *token, const struct rec_task *task,
    int64_t submitted_ms)
{
	struct task_name name = {
		.priority = (uint8_t)task->priority, .class_hash = task->class_hash, .key_hash = task->key_hash
	};
	const struct record record = { .kind = REC_TASK, .task = *task };

	assert(queue->ready);
	assert(strlen(token) == TOKEN_LEN);
	strcpy(name.token, token);
	txn_sign(txn, queue);
	txn_create_next(txn, node_task(queue->name, queue->tail_seg, &name), &record);
	create_conditions(txn, queue, token, &task->when, submitted_ms);
}

void
create_job(struct txn *txn, const struct queue *queue, const char *token, const struct job_plan *job,
    const struct rec_task *entry, int64_t submitted_ms)
{
	struct arena *arena = &txn->plan->arena;
	struct job_plan run = *job;

	assert(queue->ready && entry->scheduled_ms);
	txn_sign(txn, queue);
	run.entry = *entry;
	/*
	 * Add the scheduled time, its day and the number of missed runs to the JSON fields that all tasks of the job
	 * share.
	 */
	run.shared =
	    arena_printf(arena, "{\"scheduled_time\":\"%s\",\"date\":\"%s\",\"time_of_day\":\"%s\",\"missed\":%lld%s%s",
		start_rule_time(arena, entry->scheduled_ms), entry->date, entry->time_of_day, (long long)entry->missed,
		job->shared ? "," : "}", job->shared ? job->shared + 1 : "");
	for (int i = 0; i < run.part_count; i++)
		add_job_part(txn->plan, txn->multi, queue->name, queue->tail_seg, token, &run.parts[i]);
	add_job_commit(txn->plan, txn->multi, queue->name, queue->tail_seg, token, &run, NULL);
	create_conditions(txn, queue, token, &entry->when, submitted_ms);
}

void
create_done(struct dispatcher *d, struct queue *queue, const struct zk_reply *reply)
{
	assert(reply->rc == RC_OK);
	for (int i = 0; i < reply->result_count; i++)
		if (reply->results[i].created.kind == NODE_TASK &&
		    reply->results[i].created.task.seq + 1 >= SEGMENT_SIZE) {
			segment_roll_queue(d, queue);
			return;
		}
}

bool
create_idle(const struct queue *queue)
{
	return !queue->rules->create_task.classes_pending;
}
