/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.c: reads the data that a claim needs before it can start: its task or batch, its class, and its retry record if
 * this is not the first attempt. Reads are pipelined, in the order in which the tasks will start.
 */
#include "core/worker/state.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/notification.h"
#include "core/util/alloc.h"

#define READS_MAX 256 /* maximum number of reads in flight */

/* An adopted attempt has started already, but its result needs the identity of its job. */
static bool
lacks_shared(const struct claim *claim)
{
	return (claim->state == CLAIM_SEEN || claim->adopted) && claim->payload == READ_COMPLETE && !claim->gone &&
	    (payload_of(claim)->job_files || token_is_member(claim->node.task.token, NULL, NULL)) &&
	    (!claim->shared || claim->shared->reading != READ_COMPLETE);
}

bool
fetch_done(const struct claim *claim)
{
	return claim->payload == READ_COMPLETE && claim->retry == READ_COMPLETE && claim->class &&
	    claim->class->reading == READ_COMPLETE && !lacks_shared(claim);
}

/* Reads the fields that all tasks of the claim's job share: its id, script and files. They are read once per job. */
static void
read_shared(struct worker *worker, struct claim *claim)
{
	char job[TOKEN_LEN + 1] = "";

	memcpy(job, claim->node.task.token, TOKEN_LEN);
	struct batch *shared = payload_shared(worker, claim, job);
	if (shared->reading != READ_NOT)
		return;
	shared->reading = READ_PENDING;
	worker->reading.busy++;
	plan_get(worker->plan, TAG_BATCH, shared->id, node_job(NODE_JOB_DATA, shared->queue, job), REC_JOB_DATA, false);
}

/* Applies the queue's limit on priorities. The task would otherwise overtake the prefetched tasks of other queues. */
static void
limit_priority(struct worker *worker, struct claim *claim)
{
	const int most = queue_hooks_max_priority(worker, claim->node.queue);

	if (claim->priority <= most)
		return;
	claim->priority = most;
	worker->claims.mixed_priorities = true;
}

/*
 * Advances a SEEN claim once all its data has been read. It becomes READY, unless its task is missing, invalid or too
 * large for this worker.
 */
static void
check_complete(struct worker *worker, struct claim *claim)
{
	worker->reading.wanted |= lacks_shared(claim) && !claim->shared;
	if (claim->state != CLAIM_SEEN || !fetch_done(claim))
		return;
	if (claim->gone) {
		plan_note(worker->plan, NOTE_WARNING, "task %s: its znode was deleted manually before it could start",
		    claim_id(worker, claim));
		claim_set_finish_action(worker, claim, LEAVE_TASKLESS);
		return;
	}
	const char *invalid = payload_of(claim)->invalid;
	if (payload_of(claim)->job_files && !claim->shared->data)
		invalid = "the script and files of its job cannot be read";
	/* A holder of the queue's key can put any task into this class, to which no slots or limits apply. */
	const struct hooks *hooks = payload_of(claim)->hooks;
	if (!invalid && claim->class->notification && !(hooks && hooks->notification))
		invalid = "its class is reserved for the notifications that the dispatcher creates";
	if (invalid) {
		struct outcome outcome = { .state = STATE_FAILED, .reason_code = END_INVALID, .log_complete = true };

		outcome.reason = arena_printf(&worker->plan->arena, "invalid: %s", invalid);
		plan_note(worker->plan, NOTE_WARNING, "task %s: cannot be run: %s; it ends as failed",
		    claim_id(worker, claim), invalid);
		claim_keep_outcome(claim, &outcome);
		claim->decided = true; /* another attempt would fail in the same way */
		claim_set_finish_action(worker, claim, LEAVE_DONE);
		return;
	}
	limit_priority(worker, claim); /* the record of the queue was requested before the payload */
	claim_move(worker, claim, CLAIM_READY);
	order_execute(worker, claim);
	if (claim->state == CLAIM_READY && !capacity_suffices(worker, &claim->class->need)) {
		plan_note(worker->plan, NOTE_WARNING,
		    "task %s: needs more resources than this worker has; returning it to the dispatcher",
		    claim_id(worker, claim));
		claim_set_finish_action(worker, claim, LEAVE_RETURN);
	}
}

/* ---- classes ---- */

static struct cached_class *
find_or_add_class(struct worker *worker, const char *queue, uint64_t hash)
{
	for (int i = 0; i < worker->classes.count; i++)
		if (worker->classes.list[i]->hash == hash && strcmp(worker->classes.list[i]->queue, queue) == 0)
			return worker->classes.list[i];
	struct cached_class *class = xcalloc(1, sizeof *class);
	step_add(&worker->classes.list, &worker->classes.count, &worker->classes.room, class);
	strcpy(class->queue, queue);
	class->hash = hash;
	return class;
}

/* Empties the class cache when it is full and no claim or read refers to it. */
static void
trim_classes(struct worker *worker)
{
	if (worker->classes.count < CLASSES_MAX || worker->claims.count || worker->reading.busy)
		return;
	while (worker->classes.count)
		free(worker->classes.list[--worker->classes.count]);
}

static void
read_class(struct worker *worker, struct claim *claim)
{
	assert(claim->state == CLAIM_SEEN || claim->adopted);
	if (!claim->class)
		claim->class = find_or_add_class(worker, claim->node.queue, claim->node.task.class_hash);
	if (claim->class->reading != READ_NOT)
		return;
	uint64_t index = 0;
	while (worker->classes.list[index] != claim->class)
		index++;
	claim->class->reading = READ_PENDING;
	worker->reading.busy++;
	plan_get(worker->plan, TAG_CLASS, index, node_of_hash(NODE_CLASS, claim->node.queue, claim->class->hash),
	    REC_CLASS, false);
}

static void
class_reply(struct worker *worker, const struct zk_reply *reply)
{
	if (reply->arg >= (uint64_t)worker->classes.count)
		return;
	struct cached_class *class = worker->classes.list[reply->arg];
	assert(class->reading == READ_PENDING);
	if (step_inconclusive(worker, reply)) {
		class->reading = READ_NOT;
		worker->reading.wanted = true;
		return;
	}
	class->reading = READ_COMPLETE;
	class->missing =
	    reply->rc != RC_OK || reply->bad || reply->record.kind != REC_CLASS || !reply->record.class.hash_matches;
	class->mode = class->missing ? MODE_EXCLUSIVE : reply->record.class.mode;
	class->on_lost = class->missing ? ON_LOST_REQUEUE : reply->record.class.on_lost;
	if (class->missing)
		class->need = (struct need){ 0 };
	else
		class->need = reply->record.class.placing.need;
	class->notification =
	    class->hash == NOTIFICATION_CLASS_HASH || (!class->missing && reply->record.class.placing.notification);
	if (class->need.slots == 0)
		class->need.slots = UNIT;
	if (class->missing)
		plan_note(worker->plan, NOTE_WARNING,
		    "queue %s: class %016llx is missing or unreadable; its tasks will not be retried if they fail",
		    class->queue, (unsigned long long)class->hash);
	for (int i = worker->claims.count - 1; i >= 0; i--)
		if (worker->claims.list[i]->class == class)
			check_complete(worker, worker->claims.list[i]);
}

/* ---- tasks and batches ---- */

/* Completes the claim's payload after its batch has been read. */
static void
take_item(struct worker *worker, struct claim *claim)
{
	assert(claim->payload == READ_PENDING && claim->batch && claim->batch->reading == READ_COMPLETE);
	if (!payload_decode(worker, claim)) {
		/* The batch is missing or too short. The task's own znode may hold the payload, so read that. */
		payload_drop(worker, claim);
		claim->whole_task = true;
		claim->payload = READ_NOT;
		worker->reading.wanted = true;
		return;
	}
	claim->payload = READ_COMPLETE;
	check_complete(worker, claim);
}

static void
read_payload(struct worker *worker, struct claim *claim)
{
	char token[TOKEN_MAX + 1];

	if (claim->payload != READ_NOT)
		return;
	if (claim->whole_task || claim->node.task.whole || !token_is_batch(claim->node.task.token, token, NULL)) {
		claim->payload = READ_PENDING;
		worker->reading.busy++;
		plan_get(worker->plan, TAG_TASK, claim->node.n,
		    node_task(claim->node.queue, claim->node.seg, &claim->node.task), REC_TASK, false);
		return;
	}
	struct batch *batch = payload_batch(worker, claim, token);
	claim->payload = READ_PENDING;
	if (batch->reading == READ_COMPLETE) {
		take_item(worker, claim);
	} else if (batch->reading == READ_NOT) {
		batch->reading = READ_PENDING;
		worker->reading.busy++;
		plan_get(worker->plan, TAG_BATCH, batch->id, node_batch(batch->queue, batch->seg, batch->token),
		    REC_BYTES, false);
	}
}

static void
keep_batch(struct batch *batch, const struct zk_reply *reply)
{
	const enum record_kind kind = reply->rc == RC_OK && !reply->bad ? reply->record.kind : REC_NONE;
	const char *shared = kind == REC_JOB_DATA ? reply->record.job_data.shared : NULL;

	batch->gone = kind != REC_BYTES && kind != REC_JOB_DATA;
	batch->ctime_ms = reply->stat.ctime_ms;
	if (kind == REC_JOB_DATA) {
		batch->job_seg = reply->record.job_data.seg;
		batch->identity = reply->record.job_data.identity;
	}
	if (shared) {
		batch->len = strlen(shared);
		batch->data = arena_string(&batch->arena, shared);
	} else if (kind == REC_BYTES) {
		batch->len = reply->record.bytes.len;
		batch->data = arena_copy(&batch->arena, reply->record.bytes.data, batch->len);
	}
}

static void
batch_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct batch *batch = NULL;

	for (int i = 0; i < worker->batches.count; i++)
		if (worker->batches.list[i]->id == reply->arg)
			batch = worker->batches.list[i];
	if (!batch || batch->reading != READ_PENDING)
		return;
	bool lost = step_inconclusive(worker, reply);
	if (lost) {
		batch->reading = READ_NOT;
		worker->reading.wanted = true;
	} else {
		batch->reading = READ_COMPLETE;
		keep_batch(batch, reply);
	}
	batch->refs++; /* keep the batch alive while the loop releases claims */
	for (int i = worker->claims.count - 1; i >= 0; i--) {
		struct claim *claim = worker->claims.list[i];

		if (claim->shared == batch) {
			check_complete(worker, claim);
			continue;
		}
		if (claim->batch != batch || claim->payload != READ_PENDING)
			continue;
		if (lost)
			claim->payload = READ_NOT;
		else
			take_item(worker, claim);
	}
	batch->refs--;
	payload_trim(worker);
}

static void
task_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct claim *claim = claim_find(worker, reply->arg);

	if (!claim || claim->payload != READ_PENDING || claim->batch)
		return;
	if (step_inconclusive(worker, reply)) {
		claim->payload = READ_NOT;
		worker->reading.wanted = true;
		return;
	}
	claim->payload = READ_COMPLETE;
	if (reply->rc == RC_NONODE)
		claim->gone = true;
	else if (reply->rc != RC_OK || reply->bad || reply->record.kind != REC_TASK)
		claim->own.invalid = xstrdup("it cannot be read");
	else
		payload_keep(claim, &reply->record.task, reply->stat.ctime_ms);
	check_complete(worker, claim);
}

/* ---- retry records ---- */

static void
read_retry(struct worker *worker, struct claim *claim)
{
	if (claim->retry != READ_NOT)
		return;
	claim->retry = READ_PENDING;
	worker->reading.busy++;
	plan_get(worker->plan, TAG_RETRY, claim->node.n,
	    node_of_token(NODE_RETRY, claim->node.queue, claim->node.seg, claim->node.task.token), REC_RETRY, false);
}

static void
retry_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct claim *claim = claim_find(worker, reply->arg);

	if (!claim || claim->retry != READ_PENDING)
		return;
	if (step_inconclusive(worker, reply)) {
		claim->retry = READ_NOT;
		worker->reading.wanted = true;
		return;
	}
	assert(!claim->retry_record && claim->node.run > 1);
	claim->retry = READ_COMPLETE;
	claim->has_retry = reply->rc != RC_NONODE;
	bool readable = reply->rc == RC_OK && !reply->bad && reply->record.kind == REC_RETRY;
	/* If the record is unreadable, assume the worst: every attempt failed, and the last worker was lost. */
	struct rec_retry worst = { .runs = claim->node.run - 1, .failures = claim->node.run - 1, .suspect = true };
	claim->retry_record = retry_record_new(readable ? &reply->record.retry : &worst);
	check_complete(worker, claim);
}

/* ---- scheduling reads ---- */

static bool
needs_read(const struct claim *claim)
{
	if (claim->state != CLAIM_SEEN && !claim->adopted)
		return false;
	return claim->payload == READ_NOT || claim->retry == READ_NOT || !claim->class ||
	    claim->class->reading == READ_NOT ||
	    (lacks_shared(claim) && (!claim->shared || claim->shared->reading == READ_NOT));
}

static int
compare_by_start(const void *a, const void *b)
{
	const struct claim *one = *(struct claim *const *)a, *other = *(struct claim *const *)b;
	int order = task_order(one->node.seg, &one->node.task, other->node.seg, &other->node.task);

	if (order)
		return order;
	return one->node.n < other->node.n ? -1 : one->node.n > other->node.n;
}

void
fetch_drive(struct worker *worker)
{
	assert(worker->connected && worker->reading.busy >= 0);
	trim_classes(worker);
	/* Loop, because a cached batch may lack the task, whose own znode must then be read. */
	while (worker->reading.wanted && worker->reading.busy < READS_MAX && step_due(worker, worker->reading.at_ms)) {
		const size_t room = (size_t)worker->claims.count + 1;
		struct claim **wanted = arena_alloc(&worker->plan->arena, room * sizeof(struct claim *));
		int count = 0;

		worker->reading.wanted = false;
		for (int i = 0; i < worker->claims.count; i++) {
			if (!needs_read(worker->claims.list[i]))
				continue;
			/* Otherwise free slots would wait for the claim while it is read (start.c). */
			limit_priority(worker, worker->claims.list[i]);
			wanted[count++] = worker->claims.list[i];
		}
		qsort(wanted, (size_t)count, sizeof(struct claim *), compare_by_start);
		for (int i = 0; i < count; i++) {
			if (worker->reading.busy >= READS_MAX) {
				worker->reading.wanted = true;
				return;
			}
			/* read early, so that the result need not wait */
			queue_hooks_known(worker, wanted[i]->node.queue);
			if (lacks_shared(wanted[i]))
				read_shared(worker, wanted[i]);
			read_class(worker, wanted[i]);
			read_retry(worker, wanted[i]);
			read_payload(worker, wanted[i]); /* last, because it may change the claim's state */
			check_complete(worker, wanted[i]);
		}
	}
}

void
fetch_reply(struct worker *worker, const struct zk_reply *reply)
{
	assert(worker->reading.busy > 0);
	worker->reading.busy--;
	switch (reply->tag) {
	case TAG_TASK:
		task_reply(worker, reply);
		break;
	case TAG_BATCH:
		batch_reply(worker, reply);
		break;
	case TAG_RETRY:
		retry_reply(worker, reply);
		break;
	default:
		class_reply(worker, reply);
		break;
	}
}
