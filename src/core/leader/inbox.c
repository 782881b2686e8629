/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inbox.c: accepts tasks from plain ZooKeeper clients. A client creates inbox/<any name>, and the leader reads and
 * validates the task, gives it an id and moves it to the open segment. An invalid task ends as failed. A znode
 * that cannot be read, moved or deleted is quarantined, in memory only, so that it does not block the others.
 *
 * Most clients create world-writable znodes, even below a protected parent. A task is therefore accepted only with its
 * original data: it must have data version 0 when it is read and when the move deletes it. A modified task ends as
 * failed without its text, so that a retry cannot run the injected command.
 *
 * A task with an idempotency key creates the key in the transaction that moves it. If the key exists, the task is a
 * duplicate, whose entry in moved/ names the earlier task, or it differs from that task and ends as failed.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/leader/txn.h"
#include "core/model/task_end.h"
#include "core/model/task_usage.h"
#include "core/tree/class.h"
#include "core/tree/counters.h"
#include "core/tree/quarantine.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/size.h"
#include "core/util/alloc.h"

#define WINDOW_MAX 250 /* the maximum number of tasks that have been read but not yet moved */
#define MOVE_BYTES_MAX (REQUEST_BYTES_MAX / 2)
#define CLASSES_IN_MOVE_MAX 8

/* moved/<shard>: a parent znode for the entries that map inbox names to task ids. */
struct shard {
	uint32_t shard;
	UT_hash_handle hh;
};

struct inbox {
	struct read *list;
	struct inbox_task *tasks; /* hash by name */
	struct inbox_task *fresh; /* list: not read yet, oldest first */
	/* list: tasks being read or already read, in the order in which they will be moved */
	struct inbox_task *window;
	int window_count;
	struct shard *shards; /* hash of the shards that are known to exist */
	bool moving, opening; /* a transaction that moves tasks, or that creates a shard, is pending */
	int most;             /* the maximum number of tasks per transaction; halved after one that was too large */
	int64_t not_before_ms;
};

enum inbox_phase {
	INBOX_FRESH,
	INBOX_READING,
	INBOX_READ,
	INBOX_MOVING,
	INBOX_QUARANTINED
};

struct inbox_task {
	char *name;
	UT_hash_handle hh;
	struct inbox_task *prev, *next; /* inbox.fresh or inbox.window */
	struct queue *queue;
	enum inbox_phase phase;
	bool in_tree;
	bool quarantine_logged; /* the quarantine has been logged */
	bool moved_exists;      /* moved/<shard>/<name> exists from an earlier task with this name, so overwrite it */
	bool changed;           /* the znode was modified after its creation */
	bool refused;           /* rejected because the queue is full */
	struct read *fetch;
	char *text;
	size_t len;
	char *invalid;
	int priority;
	struct start_rule when;
	char *when_strings; /* storage for the strings of 'when' */
	int64_t ctime_ms, accepted_ms;
	uint64_t class_hash, key_hash;
	char *class_text;
	char *key; /* idempotency key, or NULL */
	uint64_t idempotency_hash, fingerprint;
	bool key_dir_missing;
	struct task_id original; /* the earlier task with the same idempotency key; token "" = none */
	char token[TOKEN_LEN + 1];
};

static struct node
inbox_node(const struct inbox_task *task)
{
	return node_of_text(NODE_INBOX_TASK, task->queue->name, 0, task->name);
}

static struct node
moved_node(const struct inbox_task *task)
{
	return node_of_text(NODE_MOVED_TASK, task->queue->name, node_shard_of(task->name), task->name);
}

static struct node
key_node(const struct inbox_task *task, enum node_kind kind)
{
	return node_of_hash(kind, task->queue->name, task->idempotency_hash);
}

/* ---- shards of moved/ ---- */

static struct shard *
shard_find(struct queue *queue, uint32_t number)
{
	struct shard *shard;

	HASH_FIND(hh, queue->rules->inbox->shards, &number, sizeof number, shard);
	return shard;
}

static struct shard *
shard_add(struct queue *queue, uint32_t number)
{
	struct shard *shard = shard_find(queue, number);

	if (shard)
		return shard;
	shard = xcalloc(1, sizeof *shard);
	shard->shard = number;
	HASH_ADD(hh, queue->rules->inbox->shards, shard, sizeof shard->shard, shard);
	return shard;
}

/* ---- inbox tasks ---- */

static void
remove_from_list(struct inbox_task *task)
{
	struct inbox *inbox = task->queue->rules->inbox;

	if (task->phase == INBOX_FRESH)
		DL_DELETE(inbox->fresh, task);
	else if (task->phase != INBOX_QUARANTINED) {
		DL_DELETE(inbox->window, task);
		assert(inbox->window_count > 0);
		inbox->window_count--;
	}
}

static void
free_contents(struct inbox_task *task)
{
	free(task->text);
	free(task->invalid);
	free(task->class_text);
	free(task->when_strings);
	free(task->key);
	task->text = task->invalid = task->class_text = task->when_strings = task->key = NULL;
	task->original.token[0] = '\0';
}

static void
inbox_drop(struct dispatcher *d, struct inbox_task *task)
{
	assert(task->phase != INBOX_QUARANTINED || d->tree->quarantined > 0);
	if (task->phase == INBOX_QUARANTINED)
		d->tree->quarantined--;
	remove_from_list(task);
	read_free(d->tree, task->fetch);
	HASH_DEL(task->queue->rules->inbox->tasks, task);
	free_contents(task);
	free(task->name);
	free(task);
}

static void
quarantine_task(struct dispatcher *d, struct inbox_task *task, const char *why)
{
	assert(task->phase != INBOX_MOVING && !task->fetch);
	if (task->phase == INBOX_QUARANTINED)
		return;
	remove_from_list(task);
	free_contents(task);
	task->phase = INBOX_QUARANTINED;
	d->tree->quarantined++;
	quarantine_begin(d->tree);
	if (!task->quarantine_logged)
		plan_note(d->plan, NOTE_WARNING, "queue %s: '%s' in the inbox is quarantined: %s", task->queue->name,
		    task->name, why);
	task->quarantine_logged = true;
}

void
inbox_retry_quarantined(struct dispatcher *d, struct queue *queue)
{
	struct inbox_task *task, *next;

	if (!queue->rules->inbox)
		return;
	HASH_ITER (hh, queue->rules->inbox->tasks, task, next) {
		if (task->phase != INBOX_QUARANTINED || strlen(task->name) > INBOX_NAME_MAX)
			continue;
		d->tree->quarantined--;
		task->phase = INBOX_FRESH;
		DL_APPEND(queue->rules->inbox->fresh, task);
	}
}

static void on_read_done(struct tree *tree, struct read *read, const struct zk_reply *reply);

static void
inbox_fetch(struct dispatcher *d, struct inbox_task *task)
{
	assert(!task->fetch && !task->text);
	task->phase = INBOX_READING;
	task->refused = false;
	task->fetch = read_start(d->tree, REQ_GET, inbox_node(task), REC_TASK, false, on_read_done, task);
}

static void
on_read_done(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct inbox_task *task = read->owner;
	const struct rec_task *record = &reply->record.task;

	assert(task->phase == INBOX_READING && task->fetch == read);
	read_free(d->tree, read);
	task->fetch = NULL;
	if (reply->rc == RC_NONODE) {
		inbox_drop(d, task);
		return;
	}
	if (reply->rc != RC_OK || reply->bad) {
		quarantine_task(d, task, reply->rc == RC_OK ? "it cannot be read" : rc_word(reply->rc));
		return;
	}
	task->changed = reply->stat.version > 0;
	const char *invalid = task->changed ? "changed after it was created" : record->invalid;
	task->len = task->changed ? 0 : record->len;
	if (!invalid && task->len > PAYLOAD_DEFAULT_MAX)
		invalid = "larger than 64 KiB";
	if (invalid && task->len > PAYLOAD_DEFAULT_MAX)
		task->len = PAYLOAD_DEFAULT_MAX; /* the beginning is enough to identify the task */
	task->text = xcalloc(1, task->len + 1);
	task->class_text = xstrdup(record->class_text);
	task->invalid = xstrdup(invalid);
	memcpy(task->text, record->text, task->len);
	task->priority = record->priority;
	task->when_strings = start_rule_copy(&record->when, &task->when);
	task->ctime_ms = reply->stat.ctime_ms;
	task->accepted_ms = task_acceptance_time(record, task->ctime_ms);
	task->class_hash = record->class_hash;
	task->key_hash = record->key_hash;
	task->key = xstrdup(record->key);
	task->idempotency_hash = record->idempotency_hash;
	task->fingerprint = record->fingerprint;
	task->phase = INBOX_READ;
}

/* ---- idempotency keys ---- */

static bool
lacks_key_room(const struct inbox_task *task)
{
	const struct budget budget = task->queue->rules->memory_budget.budget;

	return budget.limit > 0 && budget_room(&budget, budget_key_account(task->key)) <= 0;
}

/* Marks the task for rejection, because this account of the memory budget has no room for it. */
static void
refuse_for_budget(struct arena *arena, struct inbox_task *task, enum account account)
{
	const struct budget budget = task->queue->rules->memory_budget.budget;

	if (account == ACCOUNT_TASKS)
		task->invalid = xstrdup(budget_explain_full(arena, &budget));
	else
		task->invalid = xstrdup(budget_explain_refusal(arena, &budget, account));
	task->refused = true;
}

static void
on_key_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct inbox_task *task = read->owner;
	const struct rec_key *stored = reply->bad ? NULL : &reply->record.key;

	assert(task->phase == INBOX_READING && task->fetch == read);
	assert(task->key);
	read_free(tree, read);
	task->fetch = NULL;
	task->phase = INBOX_READ;
	if (reply->rc == RC_NONODE) {
		if (lacks_key_room(task))
			refuse_for_budget(&tree->plan->arena, task, budget_key_account(task->key));
		return;
	}
	if (reply->rc != RC_OK) {
		quarantine_task(tree->leader, task, "its idempotency key cannot be read");
		return;
	}
	const char *conflict =
	    key_conflict(&tree->plan->arena, task->queue->name, stored, task->key, task->fingerprint);
	if (conflict)
		task->invalid = xstrdup(conflict);
	else
		task->original = task_id_of(task->queue->name, stored->seg, stored->token);
}

static void
read_key(struct dispatcher *d, struct inbox_task *task)
{
	task->phase = INBOX_READING;
	task->fetch = read_start(d->tree, REQ_GET, key_node(task, NODE_KEY), REC_KEY, false, on_key_read, task);
}

static void
handle_refused_key(struct dispatcher *d, struct inbox_task *task, const struct zk_reply *reply)
{
	assert(task->key && !task->fetch);
	task->original.token[0] = '\0';
	task->key_dir_missing = reply_refused(reply, OP_CREATE, NODE_KEY, RC_NONODE);
	if (reply->rc == RC_NODEEXISTS)
		read_key(d, task);
}

static void
add_key(struct txn *txn, const struct inbox_task *task, uint32_t seg)
{
	struct record record = { .kind = REC_KEY,
		.key = {
		    .seg = seg, .key = arena_string(&txn->plan->arena, task->key), .fingerprint = task->fingerprint } };

	assert(task->key && !task->invalid);
	strcpy(record.key.token, task->token);
	if (task->key_dir_missing)
		txn_create(txn, key_node(task, NODE_KEY_DIR), NULL);
	txn_create(txn, key_node(task, NODE_KEY), &record);
}

/* ---- prerequisites of a move ---- */

static void
on_shard_created(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	assert(queue->rules->inbox->opening);
	assert(txn->item_count == 1);
	queue->rules->inbox->opening = false;
	if (reply->rc == RC_OK || reply->rc == RC_NODEEXISTS)
		shard_add(queue, (uint32_t)(uintptr_t)txn->items[0]);
	else
		queue->rules->inbox->not_before_ms = d->now_ms + RETRY_PAUSE_MS;
}

static void
create_shard(struct dispatcher *d, struct queue *queue, uint32_t shard)
{
	assert(!queue->rules->inbox->opening);

	struct txn *txn = txn_new(d, "create-parent", on_shard_created, queue);

	txn_item(txn, (void *)(uintptr_t)shard);
	txn_create(txn, node_of_segment(NODE_SHARD, queue->name, shard), NULL);
	queue->rules->inbox->opening = true;
}

/*
 * Returns whether the task's class and its parent znode in moved/ (the shard) exist, and starts to create them if not.
 * Marks the task as invalid if the queue has too many classes, and quarantines it if its class is invalid.
 */
static bool
ensure_prepared(struct dispatcher *d, struct inbox_task *task)
{
	struct queue *queue = task->queue;
	uint32_t shard = node_shard_of(task->name);

	assert(task->phase == INBOX_READ);
	if (!shard_find(queue, shard)) {
		if (!queue->rules->inbox->opening)
			create_shard(d, queue, shard);
		return false;
	}
	if (task->invalid)
		return true;
	if (task->key && !task->original.token[0] && lacks_key_room(task)) {
		read_key(d, task); /* a duplicate needs no room */
		return false;
	}
	const char *why = NULL;
	switch (create_prepare(d, queue, task->class_hash, task->class_text ? task->class_text : "", &why)) {
	case CREATE_NOW:
		return true;
	case CREATE_LATER:
		return false;
	case CREATE_BAD_CLASS:
		quarantine_task(d, task, why);
		return false;
	case CREATE_NO_ROOM:
		break;
	}
	task->invalid = xstrdup(why);
	return true;
}

/* ---- moving ---- */

/* Handles a failed move in which an operation for this task was the cause. */
static void
handle_refused_task(struct dispatcher *d, struct inbox_task *task, const struct zk_reply *reply)
{
	const bool missing = reply->rc == RC_NONODE;
	struct shard *shard;

	if (reply->refused.node == NODE_KEY && (missing || reply->rc == RC_NODEEXISTS))
		handle_refused_key(d, task, reply);
	else if (reply_refused(reply, OP_CREATE, NODE_KEY_DIR, RC_NODEEXISTS))
		task->key_dir_missing = false;
	else if (reply_refused(reply, OP_CREATE, NODE_MOVED_TASK, RC_NODEEXISTS))
		task->moved_exists = true;
	else if (reply_refused(reply, OP_SET, NODE_MOVED_TASK, RC_NONODE))
		task->moved_exists = false;
	else if (reply_refused(reply, OP_CREATE, NODE_MOVED_TASK, RC_NONODE)) {
		shard = shard_find(task->queue, node_shard_of(task->name));
		if (shard) {
			HASH_DEL(task->queue->rules->inbox->shards, shard);
			free(shard);
		}
	} else if (reply->refused.node != NODE_INBOX_TASK)
		quarantine_task(d, task, arena_printf(&d->plan->arena, "it cannot be moved: %s", rc_word(reply->rc)));
	else if (missing)
		inbox_drop(d, task);
	else if (reply->rc == RC_BADVERSION) {
		free_contents(task);
		inbox_fetch(d, task); /* the znode was modified after it was read */
	} else
		quarantine_task(d, task, arena_printf(&d->plan->arena, "it cannot be deleted: %s", rc_word(reply->rc)));
}

static void
handle_moved(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;

	for (int i = 0; i < txn->item_count; i++) {
		struct inbox_task *task = txn->items[i];

		assert(task->phase == INBOX_MOVING);
		if (task->invalid) {
			plan_note(d->plan, NOTE_WARNING,
			    "queue %s: '%s' in the inbox is not accepted: %s; it ends as failed task %s", queue->name,
			    task->name, task->invalid, task->token);
			counters_end(d->tree, &queue->counts.failed);
			counters_failed(queue);
			retention_add_rejection(queue);
		}
		inbox_drop(d, task);
	}
	plan_note(d->plan, NOTE_DEBUG, "queue %s: %d tasks moved from the inbox", queue->name, txn->item_count);
	alias_add_moved(queue, txn->item_count);
	create_done(d, queue, reply);
}

static void
on_moved(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct queue *queue = txn->owner;
	struct inbox *inbox = queue->rules->inbox;
	const bool unknown = multi_outcome(reply) == MULTI_UNKNOWN;

	assert(inbox->moving);
	assert(txn->item_count > 0);
	inbox->moving = false;
	if (reply->rc == RC_OK) {
		inbox->most = WINDOW_MAX;
		handle_moved(d, txn, reply);
		return;
	}
	for (int i = 0; i < txn->item_count; i++) {
		struct inbox_task *task = txn->items[i];

		assert(task->phase == INBOX_MOVING);
		task->phase = INBOX_READ;
		if (unknown)
			inbox_drop(d, task); /* the next listing adds the task again if it still exists */
		else if (i == reply->refused.item)
			handle_refused_task(d, task, reply);
		else if (reply->rc == RC_INVALID && txn->item_count == 1)
			quarantine_task(d, task, "it is too large to be moved");
	}
	if (reply->refused.item >= 0)
		return;
	inbox->not_before_ms = d->now_ms + ASK_AGAIN_PAUSE_MS;
	if (unknown)
		read_want(d->tree, inbox->list);
	else if (reply->refused.node == NODE_SEGMENT)
		read_want(d->tree, queue->tail); /* the segment has been closed */
	else if (reply_refused(reply, OP_CHECK, NODE_CLASS, RC_NONODE)) {
		/* A class has been deleted. Read all classes again, so that the missing one is recreated. */
		struct class *class, *next;
		HASH_ITER (hh, queue->classes, class, next)
			read_want(d->tree, class->read);
	} else if (reply->rc == RC_INVALID)
		inbox->most = inbox->most > 1 ? inbox->most / 2 : 1;
}

/* Adds the result of a task that is invalid, or that was rejected because the queue is full. */
static void
add_rejection(struct dispatcher *d, struct txn *txn, const struct inbox_task *task, const struct task_id *id)
{
	struct arena *arena = &d->plan->arena;
	const struct rec_result result = {
		.id = *id,
		.outcome.state = STATE_FAILED,
		.outcome.reason_code = task->refused ? END_QUEUE_FULL : END_INVALID,
		.outcome.reason = arena_printf(arena, "%s%s", task->refused ? "" : "invalid: ", task->invalid),
		.by = d->by,
		.at_wall_ms = d->wall_ms,
		.submitted_wall_ms = task->ctime_ms,
		.usage = TASK_USAGE_DEFAULT,
		.task = task->changed || task->refused ? NULL : arena_copy(arena, task->text, task->len),
	};

	assert(task->invalid);
	add_task_end(d->plan, txn->multi,
	    &(struct task_ending){ .result = &result, .queue_hooks = task->queue->hooks });
}

static void
add_task(struct dispatcher *d, struct txn *txn, struct inbox_task *task, uint32_t seg)
{
	struct queue *queue = task->queue;
	struct record where = { .kind = REC_MOVED };

	assert(task->phase == INBOX_READ);
	assert(seg == queue->tail_seg);
	rng_token(&d->rng, task->token, TOKEN_LEN);
	where.moved.id = task_id_of(queue->name, seg, task->token);
	if (task->original.token[0]) {
		where.moved.id = task->original;
		where.moved.duplicate = true;
		txn_check(txn, key_node(task, NODE_KEY), ANY_VERSION);
	} else if (task->invalid) {
		add_rejection(d, txn, task, &where.moved.id);
	} else {
		const struct rec_task made = { .text = arena_copy(&d->plan->arena, task->text, task->len),
			.len = task->len,
			.set_at = true,
			.is_from_inbox = true,
			.at_wall_ms = task->ctime_ms,
			.accepted_ms = task->accepted_ms,
			.priority = task->priority,
			.class_hash = task->class_hash,
			.key_hash = task->key_hash,
			.when = task->when };

		if (task->key)
			add_key(txn, task, seg);
		create_task(txn, queue, task->token, &made, task->ctime_ms);
	}
	if (task->moved_exists)
		txn_set(txn, moved_node(task), ANY_VERSION, &where);
	else
		txn_create(txn, moved_node(task), &where);
	txn_delete(txn, inbox_node(task), task->changed || task->refused ? ANY_VERSION : 0);
}

static bool
add_class(uint64_t hashes[CLASSES_IN_MOVE_MAX], int *count, uint64_t hash)
{
	assert(*count <= CLASSES_IN_MOVE_MAX);
	for (int i = 0; i < *count; i++)
		if (hashes[i] == hash)
			return true;
	if (*count == CLASSES_IN_MOVE_MAX)
		return false;
	hashes[(*count)++] = hash;
	return true;
}

static void
move_tasks(struct dispatcher *d, struct queue *queue, bool full)
{
	struct inbox_task *picked[WINDOW_MAX], *task, *next;
	uint64_t hashes[CLASSES_IN_MOVE_MAX];
	struct inbox *inbox = queue->rules->inbox;
	int count = 0, classes = 0;
	size_t bytes = 0, data = 0;

	assert(!inbox->moving && !inbox->opening);
	assert(inbox->most > 0);
	DL_FOREACH_SAFE (inbox->window, task, next) {
		if (full && !task->refused)
			continue;
		if (task->phase != INBOX_READ || count >= inbox->most || count == WINDOW_MAX)
			break; /* keep the order: do not overtake a task that is still being read */
		size_t size = task->len + task->len / 2 + 1024; /* escaping can make the text longer in a result */
		if ((count && (bytes + size > MOVE_BYTES_MAX || data + task->len > MULTI_DATA_MAX)) ||
		    !ensure_prepared(d, task))
			break;
		if (!task->invalid && !add_class(hashes, &classes, task->class_hash))
			break;
		bytes += size;
		data += task->len;
		picked[count++] = task;
		if (task->key)
			break; /* end the transaction here, because the next task may have the same idempotency key */
	}
	if (!count)
		return;
	struct txn *txn = txn_new(d, "move", on_moved, queue);
	txn_check(txn, node_of_segment(NODE_SEGMENT, queue->name, queue->tail_seg), 0);
	for (int i = 0; i < classes; i++)
		txn_check(txn, node_of_hash(NODE_CLASS, queue->name, hashes[i]), 0);
	for (int i = 0; i < count; i++) {
		txn_item(txn, picked[i]);
		add_task(d, txn, picked[i], queue->tail_seg);
		picked[i]->phase = INBOX_MOVING;
	}
	inbox->moving = true;
}

static uint32_t
inbox_count(const struct queue *queue)
{
	return queue->rules->inbox ? HASH_COUNT(queue->rules->inbox->tasks) : 0;
}

int64_t
inbox_bytes(const struct queue *queue)
{
	const int64_t mean = queue->inbox_sampled ? queue->inbox_bytes / queue->inbox_sampled : 0;

	return inbox_count(queue) * (ZNODE_BYTES + mean);
}

/*
 * Returns by how many tasks the inbox exceeds its share of the memory budget. The share is limited so that inboxes
 * alone cannot make all queues full.
 */
static int64_t
count_overflow(const struct dispatcher *d, const struct queue *queue)
{
	const int64_t excess = inbox_bytes(queue) - d->tree_bytes / 16 / HASH_COUNT(d->tree->queues);

	return excess > 0 ? excess * inbox_count(queue) / inbox_bytes(queue) + 1 : 0;
}

bool
inbox_idle(const struct queue *queue)
{
	return !queue->rules->inbox || (!queue->rules->inbox->moving && !queue->rules->inbox->opening);
}

void
inbox_notify(struct dispatcher *d, struct queue *queue)
{
	if (queue->rules->inbox)
		read_want(d->tree, queue->rules->inbox->list);
}

/*
 * Rejects the newest tasks in the inbox of a full queue while the inbox exceeds its share of memory. Clients cannot be
 * prevented from adding znodes, so rejection is the only way to bound the servers' memory use.
 */
static void
reject_overflow(struct dispatcher *d, struct queue *queue)
{
	struct inbox *inbox = queue->rules->inbox;
	struct inbox_task *task;
	int64_t count = count_overflow(d, queue);

	assert(!inbox->moving);
	DL_FOREACH (inbox->window, task)
		count -= task->refused;
	for (int i = 0; i < count && i < inbox->most && inbox->fresh; i++) {
		task = inbox->fresh->prev;
		remove_from_list(task);
		if (queue->rules->memory_budget.full)
			refuse_for_budget(&d->plan->arena, task, ACCOUNT_TASKS);
		else
			task->invalid = xstrdup(end_reason_text(END_QUEUE_FULL, NULL));
		task->refused = true;
		task->phase = INBOX_READ;
		DL_APPEND(inbox->window, task);
		inbox->window_count++;
	}
}

void
inbox_run(struct dispatcher *d, struct queue *queue)
{
	struct inbox *inbox = queue->rules->inbox;
	struct inbox_task *task;

	bool full = queue->rules->memory_budget.full || (int64_t)queue->waiting >= queue->waiting_max;
	if (full && !inbox->moving)
		reject_overflow(d, queue);
	/*
	 * Read tasks only shortly before they can be moved, because a client may delete and recreate a znode in
	 * between.
	 */
	while (!full && inbox->fresh && inbox->window_count < WINDOW_MAX) {
		task = inbox->fresh;
		remove_from_list(task);
		DL_APPEND(inbox->window, task);
		inbox->window_count++;
		inbox_fetch(d, task);
	}
	if (!inbox->window || inbox->moving || inbox->opening || queue->rules->segment_roll.pending)
		return;
	if (d->now_ms < inbox->not_before_ms)
		plan_wake(d->plan, inbox->not_before_ms);
	else
		move_tasks(d, queue, full);
}

/* ---- the listing ---- */

static int
compare_by_arrival(const void *a, const void *b)
{
	const char *x = (*(const struct node *const *)a)->text, *y = (*(const struct node *const *)b)->text;
	size_t x_len = strlen(x), y_len = strlen(y);
	const char *x_tail = x_len > 10 ? x + x_len - 10 : x, *y_tail = y_len > 10 ? y + y_len - 10 : y;
	int order = strcmp(x_tail, y_tail); /* compares the sequence numbers of sequential znodes */

	return order ? order : strcmp(x, y);
}

static void
inbox_add(struct dispatcher *d, struct queue *queue, const char *name)
{
	struct inbox_task *task = xcalloc(1, sizeof *task);

	task->queue = queue;
	task->in_tree = true;
	task->name = xstrdup(name);
	HASH_ADD_KEYPTR(hh, queue->rules->inbox->tasks, task->name, strlen(task->name), task);
	task->phase = INBOX_FRESH;
	DL_APPEND(queue->rules->inbox->fresh, task);
	if (strlen(name) > INBOX_NAME_MAX) {
		quarantine_task(d, task, "its name is too long");
	} else {
		struct node node = inbox_node(task);

		size_sample(d->tree, queue, &node, inbox_count(queue) == 1);
	}
}

static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct queue *queue = read->owner;
	struct inbox_task *task, *next;
	int count = 0;

	assert(queue->rules->inbox->list == read);
	if (queue->gone)
		return;
	if (reply->rc != RC_OK) {
		if (reply->rc == RC_NONODE && !queue->deleting) /* a deletion removes the inbox first */
			queue_incomplete(queue, false);
		else if (reply->rc != RC_NONODE)
			plan_note(d->plan, NOTE_WARNING, "queue %s: its inbox cannot be listed: %s", queue->name,
			    rc_word(reply->rc));
		read_want_at(d->tree, read, d->now_ms + REREAD_DELAY_MS);
		return;
	}
	const struct node **fresh = arena_alloc(&d->plan->arena, ((size_t)reply->child_count + 1) * sizeof *fresh);
	HASH_ITER (hh, queue->rules->inbox->tasks, task, next)
		task->in_tree = false;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (!child->text)
			continue;
		HASH_FIND_STR(queue->rules->inbox->tasks, child->text, task);
		if (task)
			task->in_tree = true;
		else
			fresh[count++] = child;
	}
	HASH_ITER (hh, queue->rules->inbox->tasks, task, next)
		if (!task->in_tree && task->phase != INBOX_MOVING)
			inbox_drop(d, task);
	qsort(fresh, (size_t)count, sizeof *fresh, compare_by_arrival);
	for (int i = 0; i < count; i++)
		inbox_add(d, queue, fresh[i]->text);
}

void
inbox_start(struct dispatcher *d, struct queue *queue)
{
	assert(!queue->rules->inbox);
	queue->rules->inbox = xcalloc(1, sizeof *queue->rules->inbox);
	queue->rules->inbox->most = WINDOW_MAX;
	queue->rules->inbox->list =
	    read_start(d->tree, REQ_LIST, node_of_queue(NODE_INBOX, queue->name), REC_NONE, true, on_listed, queue);
}

void
inbox_end(struct dispatcher *d, struct queue *queue)
{
	struct inbox_task *task, *next;
	struct shard *shard, *next_shard;

	if (!queue->rules->inbox)
		return;
	HASH_ITER (hh, queue->rules->inbox->tasks, task, next)
		inbox_drop(d, task);
	HASH_ITER (hh, queue->rules->inbox->shards, shard, next_shard) {
		HASH_DEL(queue->rules->inbox->shards, shard);
		free(shard);
	}
	assert(!queue->rules->inbox->fresh && !queue->rules->inbox->window);
	assert(queue->rules->inbox->window_count == 0);
	read_free(d->tree, queue->rules->inbox->list);
	free(queue->rules->inbox);
	queue->rules->inbox = NULL;
}
