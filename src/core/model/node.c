/* SPDX-License-Identifier: Apache-2.0 */
/*
 * node.c: constructors and comparisons for nodes, claims and tokens.
 */
#include "core/model/node.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/arena.h"

static void
copy_string(char *to, size_t size, const char *from)
{
	size_t len = strlen(from);

	assert(len < size);
	memcpy(to, from, len + 1);
}

#define COPY_STRING(array, string) copy_string(array, sizeof(array), string)

struct node
tree_part(int part)
{
	static const enum node_kind kinds[] = { NODE_ROOT, NODE_CANDIDATES, NODE_WORKERS, NODE_ASSIGN, NODE_QUEUES,
		NODE_RETIRED_ALL, NODE_DRAIN, NODE_LIMITS, NODE_ROSTER, NODE_ACTIVITY, NODE_STORE };

	_Static_assert(sizeof kinds / sizeof *kinds == TREE_PARTS, "the table must list every part");
	assert(part >= 0 && part < TREE_PARTS);
	return node_plain(kinds[part]);
}

struct node
queue_part(const char *queue, int part)
{
	static const enum node_kind kinds[] = { NODE_CLASSES, NODE_INBOX, NODE_MOVED, NODE_RETRY_ALL, NODE_DONE_ALL,
		NODE_JOBS, NODE_REQUESTS, NODE_KEYS, NODE_SCHEDULES, NODE_CURSORS, NODE_HOOKS, NODE_LOGKEYS,
		NODE_STOREKEYS, NODE_QUEUE_PAUSE, NODE_SIGNING_KEY };

	_Static_assert(sizeof kinds / sizeof *kinds == QUEUE_PARTS, "the table must list every part");
	assert(part >= 0 && part < QUEUE_PARTS);
	return node_of_queue(kinds[part], queue);
}

struct task_id
task_id_of(const char *queue, uint32_t seg, const char *token)
{
	struct task_id id = { .seg = seg };

	COPY_STRING(id.queue, queue);
	COPY_STRING(id.token, token);
	return id;
}

struct node
node_plain(enum node_kind kind)
{
	return (struct node){ .kind = kind };
}

const char *
task_id_format(struct arena *arena, const struct task_id *id)
{
	return arena_printf(arena, "%s.%u.%s", id->queue, (unsigned)id->seg, id->token);
}

bool
task_id_is(const struct task_id *id, const char *queue, uint32_t seg, const char *token)
{
	return id->seg == seg && strcmp(id->token, token) == 0 && strcmp(id->queue, queue) == 0;
}

struct node
node_of_worker(enum node_kind kind, const char *worker)
{
	struct node node = { .kind = kind };

	COPY_STRING(node.worker, worker);
	return node;
}

struct node
node_hour(int64_t time_ms)
{
	struct node node = node_plain(NODE_HOUR);

	node.hour = (uint32_t)(time_ms / HOUR_MS);
	return node;
}

struct node
node_logkey(const char *queue, const char *worker)
{
	struct node node = node_of_queue(NODE_LOGKEY, queue);

	COPY_STRING(node.worker, worker);
	return node;
}

struct node
node_filekey(const char *queue, const char *worker)
{
	struct node node = node_logkey(queue, worker);

	node.kind = NODE_FILEKEY;
	return node;
}

struct node
node_assignment(const char *worker, const char *inc)
{
	struct node node = node_of_worker(NODE_ASSIGNMENT, worker);

	COPY_STRING(node.inc, inc);
	return node;
}

struct node
node_duplicate(const char *worker, const char *inc)
{
	struct node node = node_assignment(worker, inc);

	node.kind = NODE_DUPLICATE;
	return node;
}

struct node
node_live(const char *worker, const char *inc, uint32_t r)
{
	struct node node = node_assignment(worker, inc);

	node.kind = NODE_LIVE;
	node.r = r;
	return node;
}

struct node
node_order(const char *worker, const char *inc, uint64_t n, enum verb verb)
{
	struct node node = node_assignment(worker, inc);

	node.kind = NODE_ORDER;
	node.n = n;
	node.verb = verb;
	return node;
}

struct node
node_claim(const char *worker, const char *inc, uint64_t n, const char *queue, uint32_t seg,
    const struct task_name *task, uint32_t run, struct fence fence)
{
	struct node node = node_assignment(worker, inc);

	node.kind = NODE_CLAIM;
	node.n = n;
	COPY_STRING(node.queue, queue);
	node.seg = seg;
	node.task = *task;
	node.run = run;
	node.fence = fence;
	return node;
}

bool
claim_follows(const struct node *a, const struct node *b)
{
	char batch_a[TOKEN_MAX + 1], batch_b[TOKEN_MAX + 1];
	uint32_t index_a, index_b;
	const bool consecutive = b->n == a->n + 1 && b->task.seq == a->task.seq + 1 &&
	    b->fence.leader == a->fence.leader && b->fence.counter == a->fence.counter + 1;
	const bool first_runs = a->run == 1 && b->run == 1;
	const bool alike = b->task.priority == a->task.priority && b->task.class_hash == a->task.class_hash &&
	    b->task.key_hash == a->task.key_hash && b->task.whole == a->task.whole && b->job_failed == a->job_failed;

	if (!consecutive || !first_runs || !alike || a->seg != b->seg || strcmp(a->queue, b->queue) != 0)
		return false;
	return token_is_batch(a->task.token, batch_a, &index_a) && token_is_batch(b->task.token, batch_b, &index_b) &&
	    index_b == index_a + 1 && strcmp(batch_a, batch_b) == 0;
}

struct node
claim_at(const struct node *claim, int place)
{
	struct node node = *claim;
	const int by = place - claim->range_index;
	uint32_t index;

	assert(place >= 0 && place <= UINT16_MAX);
	if (!by || !token_is_batch(claim->task.token, NULL, &index))
		return node;
	node.range_index = (uint16_t)place;
	node.n += (uint64_t)(int64_t)by;
	node.task.seq += (uint32_t)by;
	node.fence.counter += (uint64_t)(int64_t)by;
	if (token_is_member(claim->task.token, NULL, &index))
		token_of_member(claim->task.token, index + (uint32_t)by, node.task.token);
	else
		snprintf(node.task.token + TOKEN_LEN, sizeof node.task.token - TOKEN_LEN, "x%u",
		    (index + (uint32_t)by) % MULTI_TASKS_MAX);
	return node;
}

struct node
claim_range(const struct node *first, int count)
{
	struct node node = *first;

	assert(count > 0 && count <= UINT16_MAX);
	node.range_size = (uint16_t)(count > 1 ? count : 0);
	node.range_index = 0;
	return node;
}

int
claim_count(const struct node *claim)
{
	return claim->range_size > 1 ? claim->range_size : 1;
}

bool
claim_same_znode(const struct node *a, const struct node *b)
{
	return a->range_size > 1 && a->range_size == b->range_size && a->n - a->range_index == b->n - b->range_index;
}

struct node
node_of_queue(enum node_kind kind, const char *queue)
{
	struct node node = { .kind = kind };

	COPY_STRING(node.queue, queue);
	return node;
}

struct node
node_of_segment(enum node_kind kind, const char *queue, uint32_t seg)
{
	struct node node = node_of_queue(kind, queue);

	node.seg = seg;
	return node;
}

struct node
node_task(const char *queue, uint32_t seg, const struct task_name *task)
{
	struct node node = node_of_segment(NODE_TASK, queue, seg);

	node.task = *task;
	return node;
}

struct node
node_of_token(enum node_kind kind, const char *queue, uint32_t seg, const char *token)
{
	struct node node = node_of_segment(kind, queue, seg);

	COPY_STRING(node.task.token, token);
	return node;
}

struct node
node_result(const struct task_id *id)
{
	return node_of_token(NODE_RESULT, id->queue, id->seg, id->token);
}

struct node
node_label(const struct task_id *id, uint32_t state)
{
	struct node node = node_of_token(NODE_LABEL, id->queue, id->seg, id->token);

	node.state = state;
	return node;
}

struct node
node_condition(const char *queue, uint32_t seg, const char *token, struct condition condition)
{
	struct node node = node_of_token(NODE_CONDITION, queue, seg, token);

	node.condition = condition;
	return node;
}

struct node
node_hold(const char *queue, uint32_t seg, const char *token)
{
	return node_condition(queue, seg, token, (struct condition){ CONDITION_HOLD, 0, NULL });
}

struct node
node_schedule(enum node_kind kind, const char *queue, const char *schedule)
{
	struct node node = node_of_queue(kind, queue);

	COPY_STRING(node.schedule, schedule);
	return node;
}

struct node
node_batch(const char *queue, uint32_t seg, const char *batch)
{
	struct node node = node_of_segment(NODE_BATCH, queue, seg);

	COPY_STRING(node.batch, batch);
	return node;
}

struct node
node_job(enum node_kind kind, const char *queue, const char *token)
{
	return node_of_token(kind, queue, 0, token);
}

struct node
node_of_hash(enum node_kind kind, const char *queue, uint64_t hash)
{
	struct node node = node_of_queue(kind, queue);

	node.hash = hash;
	return node;
}

struct node
node_of_text(enum node_kind kind, const char *queue, uint32_t seg, const char *text)
{
	struct node node = node_of_segment(kind, queue, seg);

	node.text = text;
	return node;
}

bool
node_has_token(enum node_kind kind)
{
	return kind == NODE_LOGKEY || kind == NODE_FILEKEY ||
	    (kind >= NODE_STOREKEY_READ && kind <= NODE_STOREKEY_OUTPUT);
}

uint32_t
node_shard_of(const char *inbox_name)
{
	size_t len = strlen(inbox_name);

	if (len < 10)
		return SHARD_OTHER;
	const char *digits = inbox_name + len - 10;
	if (strspn(digits, "0123456789") != 10)
		return SHARD_OTHER;
	return (uint32_t)(strtoull(digits, NULL, 10) / SHARD_SIZE);
}

/*
 * Returns whether token consists of TOKEN_LEN characters, the separator, and a number with at most "digits" digits. If
 * so, stores the prefix in head and the number in *number; either may be NULL.
 */
static bool
split_token(const char *token, char separator, size_t digits, char *head, uint32_t *number)
{
	const size_t len = strlen(token);
	uint32_t value = 0;

	if (len < TOKEN_LEN + 2 || len > TOKEN_LEN + 1 + digits || token[TOKEN_LEN] != separator)
		return false;
	for (const char *digit = token + TOKEN_LEN + 1; *digit; digit++) {
		if (*digit < '0' || *digit > '9')
			return false;
		value = value * 10 + (uint32_t)(*digit - '0');
	}
	if (head) {
		memcpy(head, token, TOKEN_LEN);
		head[TOKEN_LEN] = '\0';
	}
	if (number)
		*number = value;
	return true;
}

bool
token_is_member(const char *token, char job[TOKEN_LEN + 1], uint32_t *number)
{
	return split_token(token, '_', TOKEN_MAX - TOKEN_LEN - 1, job, number);
}

void
token_of_member(const char *job, uint32_t number, char token[TOKEN_MAX + 1])
{
	assert(number <= MEMBER_NUMBER_MAX);
	memcpy(token, job, TOKEN_LEN);
	snprintf(token + TOKEN_LEN, TOKEN_MAX + 1 - TOKEN_LEN, "_%u", number % (MEMBER_NUMBER_MAX + 1));
}

bool
token_is_batch(const char *token, char batch[TOKEN_MAX + 1], uint32_t *index)
{
	uint32_t number;

	if (!token_is_member(token, NULL, &number))
		return split_token(token, 'x', BATCH_INDEX_DIGITS, batch, index);
	if (batch)
		token_of_member(token, number - number % MULTI_TASKS_MAX, batch);
	if (index)
		*index = number % MULTI_TASKS_MAX;
	return true;
}

int
task_order(uint32_t seg_a, const struct task_name *a, uint32_t seg_b, const struct task_name *b)
{
	if (a->priority != b->priority)
		return a->priority > b->priority ? -1 : 1;
	if (seg_a != seg_b)
		return seg_a < seg_b ? -1 : 1;
	if (a->seq != b->seq)
		return a->seq < b->seq ? -1 : 1;
	return 0;
}

bool
condition_same(const struct condition *a, const struct condition *b)
{
	return a->kind == b->kind && a->time_ms == b->time_ms &&
	    (a->text ? b->text && !strcmp(a->text, b->text) : !b->text);
}

bool
condition_is_dependency(const struct condition *condition)
{
	return condition->kind == CONDITION_AFTER || condition->kind == CONDITION_AFTER_ANY ||
	    condition->kind == CONDITION_AFTER_FAIL;
}
