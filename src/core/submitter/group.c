/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group.c: builds the submit transaction of a group and handles its replies; see group.h.
 */
#include "core/submitter/group.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/submitter/answer.h"
#include "core/util/alloc.h"

/* Allowance for the size of a create operation apart from its data: path, ACL and length fields. */
#define OP_BYTES 640
/* Retry delay while the leader is deleting the class of a task, which takes it a few requests. */
#define CLASS_RETRY_MS 200
/* Tells the creation of the guard key from that of the idempotency key in a refusal (struct op_name). */
#define GUARD_ITEM 0

void
group_set_state(struct submitter *s, struct group *group, enum group_state state)
{
	s->in_flight += (state == GROUP_SENT) - (group->state == GROUP_SENT);
	assert(s->in_flight >= 0 && s->in_flight <= SUBMITS_IN_FLIGHT_MAX);
	group->state = state;
	group->series = 0;
}

/* Enters a state that sends requests, and starts a new request series for them. */
static void
group_begin(struct submitter *s, struct group *group, enum group_state state)
{
	assert(state == GROUP_SENT || state == GROUP_CLASS || state == GROUP_KEY);
	group_set_state(s, group, state);
	group->series = series_new(s);
}

static void
unlink_group(struct submitter *s, struct group *group)
{
	struct group **at = &group->queue->groups;

	group_set_state(s, group, GROUP_WAITING);
	while (*at != group)
		at = &(*at)->next;
	*at = group->next;
}

void
group_answer(struct submitter *s, struct group *group, enum answer_kind kind, enum refused_code code, const char *text,
    struct plan *plan)
{
	assert(group->item_count > 0);
	assert((kind == ANSWER_REFUSED) == (code != REFUSED_NONE));
	unlink_group(s, group);
	for (int i = 0; i < group->item_count; i++)
		submission_answer(s, group->items[i], kind, group->seg, code, text, plan);
	free(group);
}

void
group_refuse(struct submitter *s, struct group *group, enum refused_code code, const char *text, struct plan *plan)
{
	group_answer(s, group, ANSWER_REFUSED, code, text, plan);
}

/* ---- group formation ---- */

static bool
has_class(const struct group *group, uint64_t hash)
{
	for (int i = 0; i < group->class_count; i++)
		if (group->classes[i].hash == hash)
			return true;
	return false;
}

/*
 * Returns true if the task needs a transaction of its own. Its idempotency key or job can make the transaction
 * fail, and that must not affect other tasks.
 */
static bool
needs_own_transaction(const struct item *item)
{
	return item->key || item->guard_key || item->job.kind;
}

static size_t
condition_bytes(const struct item *item)
{
	return (size_t)item->condition_count * (OP_BYTES + (item->owner->reason ? strlen(item->owner->reason) : 0));
}

static void
add_class(struct group *group, uint64_t hash, const char *text)
{
	if (!has_class(group, hash))
		group->classes[group->class_count++] = (struct group_class){ hash, text };
}

static void
add_item(struct group *group, struct item *item)
{
	const struct job_part *part = item->job.kind == JOB_PART ? item->job.part : NULL;

	for (int i = 0; part && i < part->member_count; i++)
		add_class(group, part->members[i].stage->class_hash, part->members[i].stage->class_text);
	if (!part)
		add_class(group, item->class_hash, item->class_text);
	item->next = NULL;
	item->in_batch = false;
	group->items[group->item_count++] = item;
}

static void
take_items(struct submit_queue *queue, struct group *group)
{
	size_t bytes = 8 * OP_BYTES, data = 0; /* reserve room for the checks, idempotency key and label */

	assert(group->item_count == 0 && group->class_count == 0);
	while (queue->first && group->item_count < MULTI_TASKS_MAX) {
		struct item *item = queue->first;
		size_t more =
		    item->len + OP_BYTES + (has_class(group, item->class_hash) ? 0 : OP_BYTES) + condition_bytes(item);

		assert(!item->forgotten);
		if (group->item_count &&
		    (needs_own_transaction(item) || needs_own_transaction(group->items[0]) ||
			bytes + more > REQUEST_BYTES_MAX || data + item->len > MULTI_DATA_MAX))
			break;
		queue->first = item->next;
		bytes += more;
		data += item->len;
		add_item(group, item);
	}
	if (!queue->first)
		queue->last = &queue->first;
}

/* Packs the payloads of consecutive tasks that allow batching into shared znodes. */
static void
make_batches(struct submitter *s, struct group *group)
{
	for (int i = 0; i < group->item_count;) {
		size_t bytes = 2;
		int end = i;

		while (end < group->item_count && group->items[end]->batch &&
		    bytes + group->items[end]->len + 1 <= BATCH_BYTES_MAX)
			bytes += group->items[end++]->len + 1;
		if (end - i < 2) {
			i++;
			continue;
		}
		assert(group->batch_count < MULTI_TASKS_MAX / 2);
		struct batch *batch = &group->batches[group->batch_count++];
		rng_token(&s->rng, batch->token, TOKEN_LEN);
		batch->first = i;
		batch->count = end - i;
		for (int k = 0; i < end; i++, k++) {
			group->items[i]->in_batch = true;
			snprintf(group->items[i]->token, sizeof group->items[i]->token, "%sx%d", batch->token,
			    k % MULTI_TASKS_MAX);
		}
	}
}

static void
assign_tokens(struct submitter *s, struct group *group)
{
	assert(group->class_count > 0);
	if (group->items[0]->job.kind)
		return;
	make_batches(s, group);
	for (int i = 0; i < group->item_count; i++) {
		struct item *item = group->items[i];

		/*
		 * The token (the random part of the task's id) of an earlier attempt can be reused, because the task is
		 * certainly not stored.
		 */
		if (!item->in_batch && (!item->token[0] || token_is_batch(item->token, NULL, NULL)))
			rng_token(&s->rng, item->token, TOKEN_LEN);
	}
}

struct group *
group_form(struct submitter *s, struct submit_queue *queue)
{
	struct group *group = xcalloc(1, sizeof *group), **at = &queue->groups;

	assert(queue->first);
	group->queue = queue;
	take_items(queue, group);
	assign_tokens(s, group);
	while (*at)
		at = &(*at)->next;
	return *at = group;
}

void
group_drop_forgotten(struct submitter *s, struct group *group, struct plan *plan)
{
	const int count = group->item_count;
	bool forgotten = false;

	/* The remaining tasks may get new tokens, which is safe only if none of them can have been stored. */
	for (int i = 0; i < count && group->state < GROUP_SENT; i++)
		forgotten |= group->items[i]->forgotten;
	if (!forgotten)
		return;
	group_set_state(s, group, GROUP_WAITING);
	group->item_count = group->class_count = group->batch_count = 0;
	for (int i = 0; i < count; i++) {
		if (group->items[i]->forgotten)
			submission_answer(s, group->items[i], ANSWER_REFUSED, 0, REFUSED_NOTSENT, NULL, plan);
		else
			add_item(group, group->items[i]);
	}
	if (group->item_count) {
		assign_tokens(s, group);
		return;
	}
	unlink_group(s, group);
	free(group);
}

/* ---- the transactions "submit" and "retry" of PROTOCOL.md ---- */

static void
add_key(struct plan *plan, struct zk_request *multi, const struct group *group, const struct item *item)
{
	struct record record = { .kind = REC_KEY,
		.key = { .seg = group->seg,
		    .key = item->key,
		    .fingerprint = item->fingerprint,
		    .derived = item->key_is_derived } };

	assert(group->item_count == 1 && item->key);
	memcpy(record.key.token, item->token, sizeof record.key.token);
	add_create(plan, multi, node_of_hash(NODE_KEY, group->queue->name, item->idempotency_hash), 0, &record);
	/* The key expires on its own, but the label lasts as long as the result that could be retried again. */
	if (item->replaces.token[0])
		add_create(plan, multi, node_label(&item->replaces, LABEL_RETRIED), 0, &record);
}

/* This comes after the idempotency key, so that the repetition of a stored task finds that key first. */
static void
add_guard_key(struct plan *plan, struct zk_request *multi, const struct group *group, const struct item *item)
{
	struct record record = { .kind = REC_KEY,
		.key = { .seg = group->seg, .key = item->guard_key, .derived = true } };

	assert(group->item_count == 1 && item->guard_key);
	memcpy(record.key.token, item->token, sizeof record.key.token);
	multi->item = GUARD_ITEM;
	add_create(plan, multi, node_of_hash(NODE_KEY, group->queue->name, item->guard_hash), 0, &record);
	multi->item = -1;
}

static void
add_batch(struct plan *plan, struct zk_request *multi, const struct group *group, const struct batch *batch)
{
	struct rec_task *tasks = arena_alloc(&plan->arena, (size_t)batch->count * sizeof *tasks);
	struct record record = { .kind = REC_BATCH, .batch = { .tasks = tasks, .count = batch->count } };

	assert(batch->count >= 2 && batch->first + batch->count <= group->item_count);
	for (int i = 0; i < record.batch.count; i++) {
		tasks[i].text = group->items[batch->first + i]->text;
		tasks[i].len = group->items[batch->first + i]->len;
	}
	add_create(plan, multi, node_batch(group->queue->name, group->seg, batch->token), 0, &record);
}

static void
add_task(struct plan *plan, struct zk_request *multi, const struct group *group, const struct item *item)
{
	struct task_name name = {
		.priority = (uint8_t)item->priority, .class_hash = item->class_hash, .key_hash = item->key_hash
	};
	struct record record = { .kind = REC_BYTES, .bytes = { item->text, item->len } };

	assert(item->token[0] && item->in_batch == token_is_batch(item->token, NULL, NULL));
	memcpy(name.token, item->token, sizeof name.token);
	add_create(plan, multi, node_task(group->queue->name, group->seg, &name), CREATE_SEQUENCE,
	    item->in_batch ? NULL : &record);
}

static void
add_conditions(struct plan *plan, struct zk_request *multi, const struct group *group, const struct item *item)
{
	const struct submission *owner = item->owner;
	struct record record = { .kind = REC_REMARK, .remark = { owner->by, owner->reason, owner->at_wall_ms } };

	for (int i = 0; i < item->condition_count; i++)
		add_create(plan, multi,
		    node_condition(group->queue->name, group->seg, item->token, item->conditions[i]), 0,
		    item->conditions[i].kind == CONDITION_HOLD ? &record : NULL);
}

/*
 * Adds the operations of one step of a job submission. JOB_BEGIN creates an ephemeral znode, and each later step
 * requires it. If that znode disappears, the leader therefore knows that the job can never be accepted.
 */
static void
add_job_step(struct plan *plan, struct zk_request *multi, const struct group *group, const struct item *item)
{
	const char *queue = group->queue->name;
	const struct job_step *step = &item->job;

	if (step->kind == JOB_BEGIN) {
		add_create(plan, multi, node_job(NODE_JOB, queue, item->token), CREATE_EPHEMERAL, NULL);
	} else if (step->kind == JOB_PART) {
		add_check(plan, multi, node_job(NODE_JOB, queue, step->token), 0);
		add_job_part(plan, multi, queue, group->seg, step->token, step->part);
	} else {
		add_delete(plan, multi, node_job(NODE_JOB, queue, step->token), 0);
		add_job_commit(plan, multi, queue, group->seg, step->token, step->plan, step->part_segs);
	}
}

/*
 * Finds a znode that only this group creates, whose existence therefore proves that the group is stored. Returns false
 * if there is none. The znode of a task cannot serve, because the server chooses its name. Neither can an idempotency
 * key that the user has chosen, because it may be left from an earlier task and about to expire.
 */
static bool
find_proof(const struct group *group, struct node *proof)
{
	const char *queue = group->queue->name;
	const struct item *first = group->items[0];
	char block[TOKEN_MAX + 1];

	if (first->job.kind == JOB_PART && first->job.first_block >= 0) {
		token_of_member(first->job.token, (uint32_t)first->job.first_block, block);
		*proof = node_batch(queue, group->seg, block);
	} else if (group->batch_count > 0) {
		*proof = node_batch(queue, group->seg, group->batches[0].token);
	} else if (first->key && budget_key_account(first->key) == ACCOUNT_RANDOM_KEYS) {
		*proof = node_of_hash(NODE_KEY, queue, first->idempotency_hash);
	} else {
		return false;
	}
	return true;
}

static bool
lacks_proof(const struct zk_reply *reply)
{
	return reply->refused.op == OP_CHECK && (reply->refused.node == NODE_BATCH || reply->refused.node == NODE_KEY);
}

bool
group_can_be_followed(const struct group *group)
{
	struct node proof;

	return group->state == GROUP_SENT && group->seg == group->queue->tail && find_proof(group, &proof);
}

static void
add_submit(struct plan *plan, struct zk_request *multi, const struct group *group, const struct group *previous)
{
	const char *queue = group->queue->name;
	const struct item *first = group->items[0];
	struct node proof;

	add_check(plan, multi, node_of_segment(NODE_SEGMENT, queue, group->seg), 0);
	if (previous && find_proof(previous, &proof))
		add_check(plan, multi, proof, ANY_VERSION);
	for (int i = 0; i < group->class_count; i++) {
		multi->item = i;
		add_check(plan, multi, node_of_hash(NODE_CLASS, queue, group->classes[i].hash), 0);
	}
	multi->item = -1;
	if (first->key)
		add_key(plan, multi, group, first);
	if (first->guard_key)
		add_guard_key(plan, multi, group, first);
	if (first->job.kind) {
		add_job_step(plan, multi, group, first);
		return;
	}
	for (int i = 0; i < group->batch_count; i++)
		add_batch(plan, multi, group, &group->batches[i]);
	for (int i = 0; i < group->item_count; i++)
		add_task(plan, multi, group, group->items[i]);
	for (int i = 0; i < group->item_count; i++)
		add_conditions(plan, multi, group, group->items[i]);
}

/* Reads the idempotency key, or the label that has a copy of it. */
static void
read_key(struct submitter *s, struct group *group, struct node node, struct plan *plan)
{
	assert(group->items[0]->key);
	group_begin(s, group, GROUP_KEY);
	plan_get(plan, TAG_KEY_GET, group->series, node, REC_KEY, false);
}

void
group_send(struct submitter *s, struct group *group, const struct group *previous, struct plan *plan)
{
	assert(!previous || group_can_be_followed(previous));
	assert(group->state == GROUP_WAITING && group->queue->state == TAIL_KNOWN);
	assert(s->connected && group->item_count > 0);
	if (group->no_key_room) {
		/* A repeated submission needs no room, and must learn the id of its task. */
		read_key(s, group, node_of_hash(NODE_KEY, group->queue->name, group->items[0]->idempotency_hash), plan);
		return;
	}
	group_begin(s, group, GROUP_SENT);
	group->seg = group->queue->tail;
	group->session = s->session;
	group->settled = false;
	group->settled_ms = 0;
	/*
	 * Give the job a new token (id) for each attempt, so that a delayed earlier request cannot recreate its
	 * ephemeral znode after the job was abandoned.
	 */
	if (group->items[0]->job.kind == JOB_BEGIN)
		rng_token(&s->rng, group->items[0]->token, TOKEN_LEN);
	struct zk_request *multi = plan_multi(plan, "submit", TAG_SUBMIT, group->series);
	multi->signing_key = group->queue->signing_key;
	add_submit(plan, multi, group, previous);
}

/* ---- prerequisites: a class, or the parent znode of an idempotency key or a job ---- */

static void
check_class_room(struct submitter *s, struct group *group, int missing, struct plan *plan)
{
	assert(missing >= 0 && missing < group->class_count);
	group_begin(s, group, GROUP_CLASS);
	group->class_missing = missing;
	plan_exists(plan, TAG_CLASS_ROOM, group->series, node_of_queue(NODE_CLASSES, group->queue->name), false);
}

static void
create_class(struct submitter *s, struct group *group, struct plan *plan)
{
	const struct group_class *class = &group->classes[group->class_missing];
	struct record record = { .kind = REC_CLASS,
		.class = { .hash = class->hash,
		    .hash_matches = true,
		    .text = class->text,
		    .mode = MODE_EXCLUSIVE,
		    .crash_limit = CRASH_LIMIT } };

	assert(group->state == GROUP_CLASS);
	group_begin(s, group, GROUP_CLASS);
	add_create(plan, plan_multi(plan, "create-class", TAG_CLASS_CREATE, group->series),
	    node_of_hash(NODE_CLASS, group->queue->name, class->hash), 0, &record);
}

static void
create_parent(struct submitter *s, struct group *group, struct node parent, struct plan *plan)
{
	group_begin(s, group, GROUP_KEY);
	add_create(plan, plan_multi(plan, "create-parent", TAG_CREATE_PARENT, group->series), parent, 0, NULL);
}

/* ---- the memory budget ---- */

/* key may be NULL. */
static bool
lacks_key_room(const struct submit_queue *queue, const char *key, bool is_derived)
{
	return key && !is_derived && budget_room(&queue->budget, budget_key_account(key)) <= 0;
}

static const char *
explain_key_refusal(const struct submit_queue *queue, const char *key, struct plan *plan)
{
	return budget_explain_refusal(&plan->arena, &queue->budget, budget_key_account(key));
}

static bool
admit_job(struct submitter *s, struct group *group, const struct job_plan *job, struct plan *plan)
{
	struct submit_queue *queue = group->queue;
	const char *why = budget_check_job_size(&plan->arena, &queue->budget, job, queue->waiting_max);

	if (why) {
		queue->budget_credit = 0; /* the user may raise a limit, so the next job reads both again */
		group_refuse(s, group, REFUSED_SIZE, why, plan);
		return false;
	}
	why = budget_check_job_room(&plan->arena, &queue->budget, job);
	if (!why && lacks_key_room(queue, job->entry.key, job->key_is_derived))
		why = explain_key_refusal(queue, job->entry.key, plan);
	if (why)
		group_refuse(s, group, REFUSED_FULL, why, plan);
	return why == NULL;
}

bool
group_admit(struct submitter *s, struct group *group, struct plan *plan)
{
	struct submit_queue *queue = group->queue;
	const struct item *item = group->items[0];

	assert(group->state == GROUP_WAITING);
	queue->budget_credit -= submission_budget_bytes(item);
	if (item->job.kind == JOB_BEGIN)
		return admit_job(s, group, item->job.plan, plan);
	if (item->job.kind == JOB_NONE)
		group->no_key_room = lacks_key_room(queue, item->key, item->key_is_derived);
	return true;
}

/* ---- replies to the submit transaction ---- */

static void
on_submit_accepted(struct submitter *s, struct group *group, const struct zk_reply *reply, struct plan *plan)
{
	uint32_t seq = 0;
	size_t bytes = 0;
	int tasks = 0;

	assert(group->state == GROUP_SENT && reply->rc == RC_OK);
	for (int i = 0; i < reply->result_count; i++) {
		if (reply->results[i].created.kind != NODE_TASK)
			continue;
		tasks++;
		if (reply->results[i].created.task.seq > seq)
			seq = reply->results[i].created.task.seq;
	}
	for (int i = 0; i < group->item_count; i++)
		bytes += group->items[i]->len + group->items[i]->job.data_bytes;
	submit_queue_accepted(group->queue, group->seg, tasks, bytes, seq);
	group_answer(s, group, ANSWER_SUBMITTED, REFUSED_NONE, NULL, plan);
}

/* Refuses the group because of a ZooKeeper error that a retry cannot fix. */
static void
refuse_with_error(struct submitter *s, struct group *group, enum rc rc, const char *text, struct plan *plan)
{
	const enum refused_code code = answer_refusal(rc, &text);

	group_refuse(s, group, code, text, plan);
}

/*
 * The leader is deleting the class because no task used it. Retry after a pause: by then the class has been restored,
 * or it is gone and can be created again.
 */
static void
handle_class_deleted(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	if (submit_queue_count_failure(group->queue)) {
		group_refuse(s, group, REFUSED_OTHER,
		    "the task's class is being deleted and no dispatcher has completed the deletion; check that a "
		    "dispatcher is running",
		    plan);
		return;
	}
	group_set_state(s, group, GROUP_WAITING);
	s->pause_until_ms = event->now_ms + CLASS_RETRY_MS;
}

static bool
is_guard_refused(const struct zk_reply *reply, enum rc rc)
{
	return reply_refused(reply, OP_CREATE, NODE_KEY, rc) && reply->refused.item == GUARD_ITEM;
}

static void
on_submit_refused(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(reply->rc != RC_OK && reply->rc != RC_UNKNOWN);
	if (reply_refused(reply, OP_CHECK, NODE_SEGMENT, RC_BADVERSION)) {
		group_set_state(s, group, GROUP_WAITING);
		submit_queue_closed(group->queue, group->seg, event);
	} else if (reply_refused(reply, OP_CHECK, NODE_SEGMENT, RC_NONODE)) {
		group_set_state(s, group, GROUP_WAITING);
		submit_queue_invalidate(group->queue);
	} else if (lacks_proof(reply)) {
		group_set_state(s, group, GROUP_WAITING); /* the previous group must be stored first */
	} else if (reply_refused(reply, OP_CHECK, NODE_CLASS, RC_BADVERSION)) {
		handle_class_deleted(s, group, event, plan);
	} else if (reply_refused(reply, OP_CHECK, NODE_CLASS, RC_NONODE)) {
		check_class_room(s, group, reply->refused.item, plan);
	} else if (is_guard_refused(reply, RC_NODEEXISTS)) {
		group_refuse(s, group, REFUSED_OTHER,
		    "another request has just started the same work; wait for it to end", plan);
	} else if (is_guard_refused(reply, RC_NONODE)) {
		create_parent(s, group, node_of_hash(NODE_KEY_DIR, group->queue->name, group->items[0]->guard_hash),
		    plan);
	} else if (reply_refused(reply, OP_CREATE, NODE_KEY, RC_NODEEXISTS)) {
		read_key(s, group, node_of_hash(NODE_KEY, group->queue->name, group->items[0]->idempotency_hash), plan);
	} else if (reply_refused(reply, OP_CREATE, NODE_KEY, RC_NONODE)) {
		create_parent(s, group,
		    node_of_hash(NODE_KEY_DIR, group->queue->name, group->items[0]->idempotency_hash), plan);
	} else if (reply_refused(reply, OP_CREATE, NODE_JOB, RC_NONODE)) {
		create_parent(s, group, node_of_queue(NODE_JOBS, group->queue->name), plan);
	} else if (reply->refused.node == NODE_JOB && reply->rc == RC_NONODE) {
		group_refuse(s, group, REFUSED_NOTSENT,
		    "the ZooKeeper session ended before the job was fully submitted, so none of its tasks will run;"
		    " submit it again",
		    plan);
	} else if (reply_refused(reply, OP_CREATE, NODE_LABEL, RC_NODEEXISTS)) {
		read_key(s, group, node_label(&group->items[0]->replaces, LABEL_RETRIED), plan);
	} else if (reply_refused(reply, OP_CREATE, NODE_LABEL, RC_NONODE)) {
		group->items[0]->replaces.token[0] = '\0';
		group_set_state(s, group, GROUP_WAITING);
	} else if (reply->rc == RC_NODEEXISTS) {
		/* The names are random, so an existing one was created by an earlier attempt whose reply was lost. */
		group_set_state(s, group, GROUP_UNKNOWN);
	} else if (reply->rc == RC_INVALID) {
		group_refuse(s, group, REFUSED_OTHER, "ZooKeeper refused the request as malformed or too large", plan);
	} else {
		refuse_with_error(s, group, reply->rc, "ZooKeeper refused the request", plan);
	}
}

static void
on_submit_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	const struct item *first = group->items[0];

	assert(group->state == GROUP_SENT);
	/* This JOB_BEGIN may have created its znode, but its token will never be used. Delete the znode. */
	if (first->job.kind == JOB_BEGIN && (reply->rc == RC_UNKNOWN || first->forgotten))
		abandon_job(s, group->queue->name, first->token);
	if (reply->rc == RC_OK) {
		on_submit_accepted(s, group, reply, plan);
	} else if (!series_unanswered(s, event)) {
		on_submit_refused(s, group, event, plan);
	} else if (reply->rc == RC_NOTSENT || first->job.kind == JOB_BEGIN) {
		group_set_state(s, group, GROUP_WAITING);
	} else {
		group_set_state(s, group, GROUP_UNKNOWN);
		plan_note(plan, NOTE_INFO,
		    "queue %s: outcome of submitting %d tasks to segment %u is unknown; checking whether they were "
		    "stored",
		    group->queue->name, group->item_count, group->seg);
	}
}

/* ---- replies about prerequisites ---- */

/*
 * Handles the reply to creating a prerequisite. If the znode exists now, whichever client created it, the group is sent
 * again. refusal is the message for a permanent error.
 */
static void
on_prerequisite_reply(struct submitter *s, struct group *group, const struct core_event *event, const char *refusal,
    struct plan *plan)
{
	const enum rc rc = event->reply.rc;

	group_set_state(s, group, GROUP_WAITING);
	if (rc == RC_OK || rc == RC_NODEEXISTS)
		return;
	if (rc == RC_NONODE)
		submit_queue_invalidate(group->queue); /* the parent znode is gone, and perhaps the whole queue */
	else if (!series_unanswered(s, event))
		refuse_with_error(s, group, rc, refusal, plan);
}

static void
on_class_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	const struct group_class *class = &group->classes[group->class_missing];

	assert(group->state == GROUP_CLASS);
	if (reply->tag == TAG_CLASS_ROOM && reply->rc == RC_OK) {
		if (class_has_room(class->text, reply->stat.children))
			create_class(s, group, plan);
		else
			group_refuse(s, group, REFUSED_CLASSES,
			    arena_printf(&plan->arena, TOO_MANY_CLASSES_MESSAGE, (long long)reply->stat.children),
			    plan);
	} else if (reply->tag == TAG_CLASS_CREATE && reply->rc == RC_NODEEXISTS) {
		group_begin(s, group, GROUP_CLASS);
		plan_get(plan, TAG_CLASS_GET, group->series, node_of_hash(NODE_CLASS, group->queue->name, class->hash),
		    REC_CLASS, false);
	} else if (reply->tag == TAG_CLASS_GET && reply->rc == RC_OK &&
	    (reply->bad || strcmp(reply->record.class.text, class->text))) {
		group_refuse(s, group, REFUSED_OTHER,
		    "hash collision: a different task class has the same hash, or the class record is invalid", plan);
	} else {
		on_prerequisite_reply(s, group, event, "ZooKeeper refused to register the class of the task", plan);
	}
}

void
group_answer_key(struct submitter *s, struct group *group, const struct zk_reply *reply, struct plan *plan)
{
	struct item *item = group->items[0];
	const struct rec_key *key = reply->bad ? NULL : &reply->record.key;
	const char *conflict = key_conflict(&plan->arena, group->queue->name, key, item->key, item->fingerprint);

	assert(group->item_count == 1 && reply->rc == RC_OK);
	if (!key_is_stored(key, item->key)) {
		group_refuse(s, group, REFUSED_KEY_HASH, conflict, plan);
		return;
	}
	bool mine = !strcmp(key->token, item->token);
	memcpy(item->token, key->token, sizeof item->token);
	group->seg = key->seg;
	if (conflict)
		group_refuse(s, group, REFUSED_KEY, conflict, plan);
	else
		group_answer(s, group, mine ? ANSWER_SUBMITTED : ANSWER_EXISTS, REFUSED_NONE, NULL, plan);
}

static void
on_key_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	assert(group->state == GROUP_KEY);
	if (event->reply.tag == TAG_KEY_GET && event->reply.rc == RC_OK)
		group_answer_key(s, group, &event->reply, plan);
	else if (event->reply.rc == RC_NONODE && group->no_key_room)
		group_refuse(s, group, REFUSED_FULL, explain_key_refusal(group->queue, group->items[0]->key, plan),
		    plan);
	else if (event->reply.tag == TAG_KEY_GET && event->reply.rc == RC_NONODE)
		group_set_state(s, group, GROUP_WAITING); /* the leader has just removed the expired key */
	else
		on_prerequisite_reply(s, group, event, "ZooKeeper refused to store the idempotency key or the job",
		    plan);
}

void
group_reply(struct submitter *s, struct group *group, const struct core_event *event, struct plan *plan)
{
	assert(group->series != 0 && group->series == event->reply.arg);
	if (event->reply.tag == TAG_SUBMIT)
		on_submit_reply(s, group, event, plan);
	else if (event->reply.tag <= TAG_CLASS_GET)
		on_class_reply(s, group, event, plan);
	else
		on_key_reply(s, group, event, plan);
}
