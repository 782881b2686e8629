/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wait.c: waits for the results of tasks.
 *
 * For a few tasks, each result znode done/<seg>/<token> is watched. For many tasks, the parent done/<seg> is watched
 * instead.
 *
 * A task without a result must be in tasks/<seg>, which is listed once for all tasks of the segment. A task that is
 * missing there may have just ended, so its result is read once more. If there is none, the task does not exist.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/submitter/answer.h"
#include "core/submitter/state.h"
#include "core/util/alloc.h"

/* Interval for checking that the tasks still exist, because an operator may delete a znode by hand. */
#define EXISTENCE_CHECK_MS 60000
/*
 * Limit on watches on single results in a session; beyond it, parent znodes are watched. Watches of abandoned waits
 * remain registered, and a reconnect must send all watches in one request of less than 1 MB.
 */
#define RESULT_WATCHES_MAX 2000

#define ANY_CALL UINT64_MAX
#define TOKEN_BUCKETS 64 /* a segment holds about 500 tasks */

struct waiter {
	struct waiter *next;
	uint64_t call_id;
	int index;
};

struct wait_task {
	struct wait_task *next;
	char token[TOKEN_MAX + 1];
	struct waiter *waiters;
	bool requested, armed; /* the watch on done/<seg>/<token> is being requested, or is set */
	bool live;             /* the task was in the latest listing of tasks/<seg> */
	bool in_check;         /* the current listing of tasks/<seg> was requested after this wait began */
	bool reading;          /* the result is being read */
};

/* The znode done/<seg>, whose children are listed whenever they change. */
struct watched_parent {
	/* requested: a request is in flight; armed: a watch is set and the last listing is current */
	bool requested, armed;
	bool missing; /* the znode does not exist; the watch fires when it is created */
	int64_t not_before_ms;
};

/* The awaited tasks of one segment. */
struct wait_segment {
	struct wait_segment *next;
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	struct wait_task *buckets[TOKEN_BUCKETS];
	int count;
	bool watch_parent; /* watch the children of done/<seg> instead of single results */
	struct watched_parent done;
	bool check_requested, check_synced;
	/* earliest time to list tasks/<seg>; the listing also waits until all existing results are read */
	int64_t check_ms;
	int64_t due_ms; /* when the next request is due */
};

#define EACH_SEGMENT(s, segment) \
	for (int place = 0; place < WAIT_SEGMENT_BUCKETS; place++) \
		for (struct wait_segment *segment = (s)->wait_segments[place]; segment; segment = segment->next)

/* Iterates over the tasks of the segment. The body may remove the current task. */
#define EACH_TASK(segment, task) \
	for (int bucket = 0; bucket < TOKEN_BUCKETS; bucket++) \
		for (struct wait_task *task = (segment)->buckets[bucket], *next_; task && (next_ = task->next, true); \
		     task = next_)

/* Makes wait_pump() process the segment at now_ms. */
static void
schedule_read(struct submitter *s, struct wait_segment *segment, int64_t now_ms)
{
	segment->due_ms = now_ms;
	if (now_ms < s->wait_due_ms)
		s->wait_due_ms = now_ms;
}

static struct wait_segment **
segment_bucket(struct submitter *s, const char *queue, uint32_t seg)
{
	return &s->wait_segments[(name_hash(queue) + seg) % WAIT_SEGMENT_BUCKETS];
}

static struct wait_segment *
wait_segment_find(struct submitter *s, const char *queue, uint32_t seg)
{
	struct wait_segment *segment = *segment_bucket(s, queue, seg);

	while (segment && (segment->seg != seg || strcmp(segment->queue, queue)))
		segment = segment->next;
	return segment;
}

static struct wait_task **
token_bucket(struct wait_segment *segment, const char *token)
{
	return &segment->buckets[name_hash(token) % TOKEN_BUCKETS];
}

static struct wait_task *
wait_task_find(struct wait_segment *segment, const char *token)
{
	struct wait_task *task = *token_bucket(segment, token);

	while (task && strcmp(task->token, token))
		task = task->next;
	return task;
}

static void
drop_waiters(struct wait_task *task, uint64_t call_id)
{
	for (struct waiter **at = &task->waiters; *at;) {
		struct waiter *waiter = *at;

		if (call_id != ANY_CALL && waiter->call_id != call_id) {
			at = &waiter->next;
			continue;
		}
		*at = waiter->next;
		free(waiter);
	}
}

static void
task_remove(struct submitter *s, struct wait_segment *segment, struct wait_task *task)
{
	struct wait_task **at = token_bucket(segment, task->token);

	assert(segment->count > 0 && s->wait_task_count >= segment->count);
	while (*at != task)
		at = &(*at)->next;
	*at = task->next;
	segment->count--;
	s->wait_task_count--;
	drop_waiters(task, ANY_CALL);
	free(task);
}

static void
wait_segment_free(struct submitter *s, struct wait_segment *segment)
{
	EACH_TASK (segment, task)
		task_remove(s, segment, task);
	assert(segment->count == 0);
	free(segment);
}

void
wait_free(struct submitter *s)
{
	for (int i = 0; i < WAIT_SEGMENT_BUCKETS; i++) {
		while (s->wait_segments[i]) {
			struct wait_segment *segment = s->wait_segments[i];

			s->wait_segments[i] = segment->next;
			wait_segment_free(s, segment);
		}
	}
	assert(s->wait_task_count == 0);
}

/* ---- calls ---- */

static struct wait_segment *
segment_get(struct submitter *s, const struct task_id *id)
{
	struct wait_segment *segment = wait_segment_find(s, id->queue, id->seg);

	if (segment)
		return segment;
	segment = xcalloc(1, sizeof *segment);
	memcpy(segment->queue, id->queue, sizeof segment->queue);
	segment->seg = id->seg;
	struct wait_segment **at = segment_bucket(s, id->queue, id->seg);
	segment->next = *at;
	return *at = segment;
}

static struct wait_task *
task_get(struct submitter *s, struct wait_segment *segment, const char *token)
{
	struct wait_task *task = wait_task_find(segment, token);

	if (task)
		return task;
	assert(strlen(token) <= TOKEN_MAX);
	task = xcalloc(1, sizeof *task);
	memcpy(task->token, token, strlen(token) + 1);
	struct wait_task **at = token_bucket(segment, token);
	task->next = *at;
	*at = task;
	segment->count++;
	s->wait_task_count++;
	return task;
}

void
wait_call(struct submitter *s, const struct core_event *event)
{
	const struct task_id *ids = event->call->ids.ids;
	const int count = event->call->ids.count;
	bool many = count + s->wait_task_count > WAIT_WATCHES_MAX || s->result_watches + count > RESULT_WATCHES_MAX;

	for (int i = 0; i < count; i++) {
		struct wait_segment *segment = segment_get(s, &ids[i]);
		struct wait_task *task = task_get(s, segment, ids[i].token);
		struct waiter *waiter = xcalloc(1, sizeof *waiter);

		waiter->call_id = event->call->id;
		waiter->index = i;
		waiter->next = task->waiters;
		task->waiters = waiter;
		segment->watch_parent |= many;
		/* An earlier listing may have contained this task's result before it was awaited, so list again. */
		segment->done.armed = segment->done.armed && !segment->watch_parent;
		segment->check_ms = event->now_ms;
		schedule_read(s, segment, event->now_ms);
	}
}

void
wait_forget(struct submitter *s, uint64_t call_id)
{
	EACH_SEGMENT (s, segment) {
		schedule_read(s, segment, 0); /* wait_pump() frees segments that become empty */
		EACH_TASK (segment, task) {
			drop_waiters(task, call_id);
			if (!task->waiters)
				task_remove(s, segment, task);
		}
	}
}

void
wait_recheck(struct submitter *s)
{
	EACH_SEGMENT (s, segment) {
		segment->done.armed = false;
		segment->check_ms = 0;
		schedule_read(s, segment, 0);
		EACH_TASK (segment, task)
			task->armed = task->live = false;
	}
	s->result_watches = 0;
}

/* ---- answers ---- */

static void
answer_found(struct submitter *s, struct wait_segment *segment, struct wait_task *task, const struct zk_reply *reply,
    struct plan *plan)
{
	const struct task_id id = task_id_of(segment->queue, segment->seg, task->token);

	assert(task->waiters);
	for (struct waiter *waiter = task->waiters; waiter; waiter = waiter->next)
		answer_result(plan, waiter->call_id, waiter->index, &id, reply);
	task_remove(s, segment, task);
}

static void
answer_without_result(struct submitter *s, struct wait_segment *segment, struct wait_task *task, enum answer_kind kind,
    enum refused_code code, struct plan *plan)
{
	struct answer answer = {
		.kind = kind, .code = code, .task_id = task_id_of(segment->queue, segment->seg, task->token)
	};

	assert(task->waiters && (kind == ANSWER_REFUSED) == (code != REFUSED_NONE));
	for (struct waiter *waiter = task->waiters; waiter; waiter = waiter->next) {
		answer.call_id = waiter->call_id;
		answer.index = waiter->index;
		answer_emit(plan, &answer);
	}
	task_remove(s, segment, task);
}

static void
handle_forbidden(struct submitter *s, struct wait_segment *segment, struct plan *plan)
{
	EACH_TASK (segment, task)
		answer_without_result(s, segment, task, ANSWER_REFUSED, REFUSED_NOAUTH, plan);
}

/* ---- replies ---- */

static void
get_result(struct wait_segment *segment, struct wait_task *task, struct plan *plan)
{
	if (task->reading)
		return;
	task->reading = true;
	plan_get(plan, TAG_WAIT_GET, 0, node_of_token(NODE_RESULT, segment->queue, segment->seg, task->token),
	    REC_RESULT, false);
}

static void
on_get_reply(struct submitter *s, struct wait_segment *segment, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct wait_task *task = wait_task_find(segment, reply->node.task.token);

	if (!task)
		return;
	task->reading = false;
	if (reply->rc == RC_OK) {
		answer_found(s, segment, task, reply, plan);
	} else if (reply->rc == RC_NONODE) {
		if (!task->live)
			answer_without_result(s, segment, task, ANSWER_NOTASK, REFUSED_NONE, plan);
		else
			/* the task existed a moment ago, so list tasks/<seg> again */
			segment->check_ms = event->now_ms;
	} else if (reply->rc == RC_NOAUTH) {
		answer_without_result(s, segment, task, ANSWER_REFUSED, REFUSED_NOAUTH, plan);
	} else {
		series_pause(s, event);
		task->armed = false;
		segment->done.armed = segment->done.armed && !segment->watch_parent;
	}
	/* The listing of tasks/<seg> may have been waiting for this reply. */
	if (reply->rc != RC_OK || !segment->count || segment->check_ms <= event->now_ms)
		schedule_read(s, segment, event->now_ms);
}

static void
on_exists_reply(struct submitter *s, struct wait_segment *segment, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct wait_task *task = wait_task_find(segment, reply->node.task.token);

	if (reply->rc == RC_OK || reply->rc == RC_NONODE)
		s->result_watches++;
	if (!task)
		return;
	task->requested = false;
	if (reply->rc == RC_OK) {
		task->armed = true;
		get_result(segment, task, plan);
	} else if (reply->rc == RC_NONODE) {
		task->armed = true;
	} else if (reply->rc == RC_NOAUTH) {
		answer_without_result(s, segment, task, ANSWER_REFUSED, REFUSED_NOAUTH, plan);
	} else {
		series_pause(s, event);
	}
}

static void
on_parent_reply(struct submitter *s, struct wait_segment *segment, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct watched_parent *parent = &segment->done;

	parent->requested = false;
	parent->not_before_ms = event->now_ms + list_pause_ms(reply->child_count);
	if (reply->rc == RC_NOAUTH) {
		handle_forbidden(s, segment, plan);
	} else if (reply->tag == TAG_WAIT_PARENT) {
		/* on RC_OK the znode has just been created and must be listed */
		parent->armed = reply->rc == RC_NONODE;
		parent->missing = reply->rc == RC_NONODE;
	} else if (reply->rc == RC_NONODE) {
		parent->missing = true;
	} else if (reply->rc == RC_OK) {
		parent->armed = true;
		parent->missing = false;
		for (int i = 0; i < reply->child_count; i++) {
			const struct node *child = &reply->children[i];
			struct wait_task *task =
			    child->kind == NODE_RESULT ? wait_task_find(segment, child->task.token) : NULL;

			if (task)
				get_result(segment, task, plan);
		}
	} else {
		series_pause(s, event);
	}
}

/* Returns true if the listing of tasks/<seg> covers every task that is awaited now. */
static bool
check_all_known(const struct wait_segment *segment)
{
	EACH_TASK (segment, task)
		if (!task->live && !task->in_check)
			return false;
	return true;
}

static void
on_check_reply(struct submitter *s, struct wait_segment *segment, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	segment->check_requested = false;
	if (reply->rc == RC_NOAUTH) {
		handle_forbidden(s, segment, plan);
		return;
	}
	if (!segment->check_synced || (reply->rc != RC_OK && reply->rc != RC_NONODE)) {
		series_pause(s, event);
		return;
	}
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];
		struct wait_task *task = child->kind == NODE_TASK ? wait_task_find(segment, child->task.token) : NULL;

		if (task)
			task->live = true;
	}
	EACH_TASK (segment, task) {
		if (!task->live && task->in_check)
			get_result(segment, task, plan);
	}
	segment->check_ms = check_all_known(segment) ? event->now_ms + EXISTENCE_CHECK_MS : event->now_ms;
}

void
wait_reply(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct wait_segment *segment = wait_segment_find(s, reply->node.queue, reply->node.seg);

	if (!segment)
		return;
	if (reply->tag != TAG_WAIT_GET)
		schedule_read(s, segment, event->now_ms);
	if (reply->tag == TAG_WAIT_GET)
		on_get_reply(s, segment, event, plan);
	else if (reply->tag == TAG_WAIT_RESULT)
		on_exists_reply(s, segment, event, plan);
	else if (reply->tag == TAG_WAIT_SYNC)
		segment->check_synced = reply->rc == RC_OK;
	else if (reply->tag == TAG_WAIT_TASKS)
		on_check_reply(s, segment, event, plan);
	else
		on_parent_reply(s, segment, event, plan);
}

void
wait_watch(struct submitter *s, const struct core_event *event)
{
	const struct node *node = &event->watch.node;
	struct wait_segment *segment = wait_segment_find(s, node->queue, node->seg);

	if (node->kind == NODE_RESULT && s->result_watches > 0)
		s->result_watches--;
	if (!segment)
		return;
	schedule_read(s, segment, event->now_ms);
	if (node->kind == NODE_DONE_SEG)
		segment->done.armed = false;
	struct wait_task *task = node->kind == NODE_RESULT ? wait_task_find(segment, node->task.token) : NULL;
	if (task)
		task->armed = false;
}

/* ---- requests ---- */

static void
pump_parent(struct wait_segment *segment, const struct core_event *event, struct plan *plan, int64_t *due)
{
	struct watched_parent *parent = &segment->done;

	if (parent->armed || parent->requested)
		return;
	if (event->now_ms < parent->not_before_ms) {
		*due = parent->not_before_ms < *due ? parent->not_before_ms : *due;
		return;
	}
	parent->requested = true;
	if (parent->missing)
		plan_exists(plan, TAG_WAIT_PARENT, 0, node_of_segment(NODE_DONE_SEG, segment->queue, segment->seg),
		    true);
	else
		plan_list(plan, TAG_WAIT_LIST, 0, node_of_segment(NODE_DONE_SEG, segment->queue, segment->seg), true);
}

/*
 * Sets the missing watches on single results. Returns true if all existing results have been read, so that every
 * remaining task should be in tasks/<seg>.
 */
static bool
pump_results(struct wait_segment *segment, struct plan *plan)
{
	bool seen = !segment->watch_parent || segment->done.armed;

	EACH_TASK (segment, task) {
		if (task->reading)
			seen = false;
		if (segment->watch_parent || task->armed)
			continue;
		seen = false;
		if (task->requested)
			continue;
		task->requested = true;
		plan_exists(plan, TAG_WAIT_RESULT, 0,
		    node_of_token(NODE_RESULT, segment->queue, segment->seg, task->token), true);
	}
	return seen;
}

static void
pump_check(struct wait_segment *segment, bool seen, const struct core_event *event, struct plan *plan, int64_t *due)
{
	if (segment->check_requested)
		return;
	if (segment->check_ms > event->now_ms) {
		*due = segment->check_ms < *due ? segment->check_ms : *due;
		return;
	}
	if (!seen)
		return;
	EACH_TASK (segment, task) {
		task->live = false;
		task->in_check = true;
	}
	segment->check_requested = true;
	segment->check_synced = false;
	plan_sync(plan, TAG_WAIT_SYNC, 0, node_of_segment(NODE_SEGMENT, segment->queue, segment->seg));
	plan_list(plan, TAG_WAIT_TASKS, 0, node_of_segment(NODE_SEGMENT, segment->queue, segment->seg), false);
}

static void
pump_segment(struct wait_segment *segment, const struct core_event *event, struct plan *plan)
{
	bool seen = pump_results(segment, plan);

	assert(segment->count > 0);
	segment->due_ms = NEVER;
	if (segment->watch_parent)
		pump_parent(segment, event, plan, &segment->due_ms);
	pump_check(segment, seen, event, plan, &segment->due_ms);
}

void
wait_pump(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	int64_t due = NEVER;

	assert(s->connected);
	if (s->wait_due_ms > event->now_ms) {
		plan_wake(plan, s->wait_due_ms);
		return;
	}
	for (int i = 0; i < WAIT_SEGMENT_BUCKETS; i++) {
		for (struct wait_segment **at = &s->wait_segments[i]; *at;) {
			struct wait_segment *segment = *at;

			if (!segment->count) {
				*at = segment->next;
				wait_segment_free(s, segment);
				continue;
			}
			at = &segment->next;
			if (segment->due_ms <= event->now_ms)
				pump_segment(segment, event, plan);
			due = segment->due_ms < due ? segment->due_ms : due;
		}
	}
	s->wait_due_ms = due;
	plan_wake(plan, due);
}
