/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_request.c: writes requests to cancel, update, hold, release, signal or migrate tasks, and waits for their
 * outcome. Also discards dead letters.
 *
 * All tasks of a call that are in the same segment share one request znode, so 100,000 tasks cost a few hundred writes.
 *
 * Writing a request:
 *
 *     LIST ──live──▶ WRITE ──created──▶ answered REQUESTED
 *      │ ▲             └─ the name is taken ──▶ WRITE under another name
 *      │ └─ once more, after a sync ─┐
 *      └─not live──▶ RESULT ──not found──▶ answered NOTASK
 *                       └──found──▶ answered RESULT
 *
 * Waiting until the leader has applied a request ("settling"):
 *
 *     LOOK ──request exists──▶ WATCHING ──changed or deleted──▶ LOOK
 *      ├──applied, and it was a release──▶ answered RELEASED
 *      └──applied──▶ LIST ──▶ answered from the task's znode name and conditions
 *                     ├─ a time limit was requested ──▶ DATA ──▶ answered from the task's data
 *                     └─ the task still waits for its target worker ──▶ WATCHING the segment
 *
 * Waiting for a cancellation:
 *
 *     LOOK ──request unchanged──▶ WATCHING ──deleted──▶ LIST ──has a result──▶ answered CANCELLED
 *      └─ else ──▶ wait.c ◀── changed ─┘                 └─ else ──▶ wait.c
 *
 * Discarding a dead letter, which needs no leader:
 *
 *     RESULT ──found──▶ WRITE ──done──▶ answered DISCARDED
 *      │                 └─ already gone, or unknown outcome ──▶ RESULT
 *      └─not found: as for writing a request
 *
 * The transaction that writes a request checks that the segment exists, so that no request is left behind when the
 * leader deletes the segment.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/model/retry.h"
#include "core/model/task_end.h"
#include "core/submitter/answer.h"
#include "core/submitter/state.h"
#include "core/util/alloc.h"

#define IN_FLIGHT_MAX 250 /* concurrent ZooKeeper requests; leaves server capacity for the daemons */
#define WATCHED_MAX 1000  /* a reconnect must send all watches of the session in one request */
/* minimum interval between listings during a migration; other tasks change a segment constantly */
#define MOVED_POLL_MS 1000

enum request_state {
	REQUEST_LIST,
	REQUEST_WRITE,
	REQUEST_LOOK,
	REQUEST_WATCHING,
	REQUEST_DATA,
	REQUEST_RESULT
};

struct request_task {
	struct task_name name;     /* from the last listing; before that, only the token is set */
	int index;                 /* position in the call */
	struct request_task *same; /* next entry for the same task, if the call names it more than once */
	bool answered;             /* the task has been answered */
	/*
	 * State from the last listing of the segment. live: the task exists and has not ended. bound: it waits for the
	 * target worker of a migration. blocked: it waits for other tasks. For a release, held and bound are also set
	 * if a pending request might set them.
	 */
	bool live, held, bound, blocked;
	bool pinned;         /* the task was submitted for one specific worker */
	int64_t start_at_ms; /* from the last listing; 0 = no start time */
	int max_running;     /* a job's limit, from the last listing; -1 = no limit */
};

struct task_request {
	struct task_request *next;
	struct arena arena; /* holds the tasks and the strings in wanted */
	uint64_t call_id;
	enum call_kind kind;
	char queue[QUEUE_NAME_MAX + 1];
	uint32_t seg;
	struct rec_request wanted;
	char name[TOKEN_MAX + 1];       /* name of the request znode, without the segment prefix; "" = not chosen yet */
	bool random_name;               /* name is a random token rather than the token of a task */
	struct request_task *tasks;     /* in the order of the call */
	struct request_task **by_token; /* the same tasks, sorted by token */
	int count, open;                /* open: number of tasks without an answer */
	enum request_state state;
	uint64_t series;  /* id of the ZooKeeper requests in flight (series_new()); 0 = none */
	int left;         /* number of outstanding replies */
	bool again;       /* one of those reads failed, so all of them must be repeated */
	bool second_pass; /* some tasks were not found, and everything is being read again after a sync */
	bool synced;
	bool maybe_written;       /* the reply to a write was lost, so the write may have been applied */
	int32_t version;          /* version of the request znode when the tasks were last listed */
	bool gone;                /* the leader has deleted the request */
	int64_t due_ms;           /* no request is sent before this time */
	struct rec_result letter; /* CALL_DISCARD: the dead letter of its only task */
	bool no_result;           /* CALL_DISCARD: done/<seg> is gone, so no result can be written */
};

#define EACH_OPEN(request, task) \
	for (struct request_task *task = (request)->tasks; task < (request)->tasks + (request)->count; task++) \
		if (!task->answered)

/* Returns true if the call waits for the outcome of an existing request instead of writing one. */
static bool
request_settles(const struct task_request *request)
{
	return request->kind == CALL_CANCELLED || request->kind == CALL_SETTLE || request->kind == CALL_HELD ||
	    request->kind == CALL_RELEASED || request->kind == CALL_MOVED;
}

/* Returns true if the call removes a hold or a migration target, which the task may not have. */
static bool
is_release(const struct task_request *request)
{
	return request->kind == CALL_RELEASE || request->kind == CALL_ANYWHERE;
}

static void
task_request_drop(struct submitter *s, struct task_request *request)
{
	struct task_request **at = &s->requests;

	while (*at != request)
		at = &(*at)->next;
	*at = request->next;
	arena_free(&request->arena);
	free(request);
}

void
task_request_free(struct submitter *s)
{
	while (s->requests)
		task_request_drop(s, s->requests);
}

/* ---- answers ---- */

static void
task_request_answer(struct task_request *request, struct request_task *task, const struct answer *what,
    struct plan *plan)
{
	struct answer answer = *what;

	/* Each task of a call gets exactly one answer. */
	assert(!task->answered && request->open > 0);
	answer.call_id = request->call_id;
	answer.index = task->index;
	answer.task_id = task_id_of(request->queue, request->seg, task->name.token);
	answer_emit(plan, &answer);
	task->answered = true;
	request->open--;
}

static void
task_request_finish(struct task_request *request, struct request_task *task, enum answer_kind kind, struct plan *plan)
{
	task_request_answer(request, task, &(struct answer){ .kind = kind, .blocked = task->blocked }, plan);
}

/*
 * Gives the same answer to all unanswered tasks that were in the last listing (if live is true), or that were not (if
 * it is false).
 */
static void
task_request_answer_all(struct task_request *request, bool live, const struct answer *what, struct plan *plan)
{
	EACH_OPEN (request, task)
		if (task->live == live)
			task_request_answer(request, task, what, plan);
}

/* Hands the unanswered tasks over to wait.c, because only their results show the outcome. */
static void
task_request_wait(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	struct task_id *ids = arena_alloc(&plan->arena, (size_t)request->count * sizeof *ids);
	int *indexes = arena_alloc(&plan->arena, (size_t)request->count * sizeof *indexes), n = 0;

	EACH_OPEN (request, task) {
		ids[n] = task_id_of(request->queue, request->seg, task->name.token);
		indexes[n++] = task->index;
	}
	assert(n == request->open);
	wait_for(s, event, ids, indexes, n, request->call_id);
	request->open = 0;
}

void
task_request_forget(struct submitter *s, uint64_t call_id, struct plan *plan)
{
	const struct answer unknown = { .kind = ANSWER_UNKNOWN },
			    not_sent = { .kind = ANSWER_REFUSED, .code = REFUSED_NOTSENT };

	for (struct task_request *request = s->requests, *next; request; request = next) {
		next = request->next;
		if (request->call_id != call_id)
			continue;
		if (!request_settles(request)) {
			bool uncertain = request->maybe_written || (request->series && request->state == REQUEST_WRITE);

			task_request_answer_all(request, true, uncertain ? &unknown : &not_sent, plan);
			uncertain &= request->kind == CALL_DISCARD;
			task_request_answer_all(request, false, uncertain ? &unknown : &not_sent, plan);
		}
		task_request_drop(s, request);
	}
}

/* Returns the first entry with this token, or NULL if the request does not name the task. */
static struct request_task *
task_request_find(const struct task_request *request, const char *token)
{
	int first = 0, end = request->count;

	while (first < end) {
		int middle = first + (end - first) / 2;

		if (strcmp(request->by_token[middle]->name.token, token) < 0)
			first = middle + 1;
		else
			end = middle;
	}
	if (first < request->count && !strcmp(request->by_token[first]->name.token, token))
		return request->by_token[first];
	return NULL;
}

/* ---- calls ---- */

/* A task id from a call, used for sorting the ids by queue, segment and request name. */
struct request_id {
	const struct task_id *id;
	const char *request; /* name of the request znode; "" = not written yet */
	int index;
};

static int
request_compare(const struct request_id *a, const struct request_id *b)
{
	int order = strcmp(a->id->queue, b->id->queue);

	if (!order)
		order = (a->id->seg > b->id->seg) - (a->id->seg < b->id->seg);
	return order ? order : strcmp(a->request, b->request);
}

static int
compare_ids(const void *a, const void *b)
{
	const struct request_id *one = a, *other = b;
	int order = request_compare(one, other);

	return order ? order : one->index - other->index;
}

static int
compare_tasks(const void *a, const void *b)
{
	struct request_task *const *one = a, *const *other = b;

	return strcmp((*one)->name.token, (*other)->name.token);
}

static struct rec_request
request_wanted(const struct call *call, struct arena *arena)
{
	struct rec_request wanted = REQUEST_NOTHING;

	wanted.cancel = call->kind == CALL_CANCEL;
	wanted.signal = call->kind == CALL_SIGNAL ? call->ids.signal : 0;
	if (call->kind == CALL_HOLD || call->kind == CALL_RELEASE)
		wanted.hold = call->kind == CALL_HOLD;
	if (call->kind == CALL_UPDATE || call->kind == CALL_SETTLE) {
		wanted.priority = call->ids.priority;
		wanted.time_limit_ms = call->ids.time_limit_ms;
		wanted.start_at_ms = call->ids.start_at_ms;
		wanted.no_deps = call->ids.no_deps;
		wanted.max_running = call->ids.max_running;
	}
	wanted.worker = call->kind == CALL_ANYWHERE ? "" : arena_string(arena, call->ids.to);
	wanted.by = arena_string(arena, call->ids.by);
	wanted.reason = arena_string(arena, call->ids.reason);
	return wanted;
}

/* Creates the state for count tasks, which must all be in the same segment. */
static struct task_request *
task_request_new(const struct call *call, const struct request_id *ids, int count)
{
	struct task_request *request = xcalloc(1, sizeof *request);

	assert(count > 0 && (count == 1 || call->kind != CALL_DISCARD));
	assert(strlen(ids->request) <= TOKEN_MAX);
	request->call_id = call->id;
	request->kind = call->kind;
	memcpy(request->queue, ids->id->queue, sizeof request->queue);
	request->seg = ids->id->seg;
	memcpy(request->name, ids->request, strlen(ids->request) + 1);
	request->wanted = request_wanted(call, &request->arena);
	if (request_settles(request))
		request->state = REQUEST_LOOK;
	else if (call->kind == CALL_DISCARD)
		request->state = REQUEST_RESULT;
	else
		request->state = REQUEST_LIST;
	request->tasks = arena_alloc(&request->arena, (size_t)count * sizeof *request->tasks);
	request->by_token = arena_alloc(&request->arena, (size_t)count * sizeof *request->by_token);
	request->count = request->open = count;
	for (int i = 0; i < count; i++) {
		memcpy(request->tasks[i].name.token, ids[i].id->token, sizeof ids[i].id->token);
		request->tasks[i].index = ids[i].index;
		request->by_token[i] = &request->tasks[i];
	}
	qsort(request->by_token, (size_t)count, sizeof *request->by_token, compare_tasks);
	for (int i = 1; i < count; i++)
		if (!compare_tasks(&request->by_token[i - 1], &request->by_token[i]))
			request->by_token[i - 1]->same = request->by_token[i];
	return request;
}

static int
compare_positions(const struct task_request *one, const struct task_request *other)
{
	return one->tasks->index - other->tasks->index;
}

void
task_request_call(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const struct call *call = event->call;
	const int count = call->ids.count;
	struct request_id *ids = xcalloc((size_t)count + 1, sizeof *ids);
	struct task_request **last = &s->requests;

	while (*last)
		last = &(*last)->next;
	for (int i = 0; i < count; i++)
		ids[i] = (struct request_id){ &call->ids.ids[i], call->ids.requests ? call->ids.requests[i] : "", i };
	qsort(ids, (size_t)count, sizeof *ids, compare_ids);
	for (int first = 0, end; first < count; first = end) {
		end = first + 1;
		while (call->kind != CALL_DISCARD && end < count && !request_compare(&ids[first], &ids[end]))
			end++;
		struct task_request *request = task_request_new(call, &ids[first], end - first);
		LL_PREPEND(*last, request);
		if (call->kind == CALL_CANCELLED && task_request_find(request, request->name)) {
			/*
			 * A request for a single task is named after the task. Another client may reuse that name, so
			 * the deletion of the znode proves nothing. Wait for the result instead.
			 */
			task_request_wait(s, request, event, plan);
			task_request_drop(s, request);
		}
	}
	LL_SORT(*last, compare_positions);
	free(ids);
}

/* ---- requests ---- */

/*
 * Lists the segment. A release of a task that is not held is answered without a write. That requires current listings,
 * so a release syncs first, and also looks for requests and retry records that are about to hold the task.
 */
static void
request_list(struct task_request *request, struct plan *plan)
{
	const struct node node = node_of_segment(request->kind == CALL_CANCELLED ? NODE_DONE_SEG : NODE_SEGMENT,
	    request->queue, request->seg);
	const bool releases = is_release(request), sync = request->second_pass || releases;

	request->synced = !sync;
	EACH_OPEN (request, task) {
		task->live = task->held = task->bound = task->blocked = false;
		task->start_at_ms = 0;
		task->max_running = -1;
	}
	if (sync)
		plan_sync(plan, TAG_REQUEST_SYNC, request->series, node);
	if (releases) {
		plan_list(plan, TAG_REQUEST_OTHERS, request->series, node_of_queue(NODE_REQUESTS, request->queue),
		    false);
		plan_list(plan, TAG_REQUEST_OTHERS, request->series,
		    node_of_segment(NODE_RETRY_SEG, request->queue, request->seg), false);
	}
	plan_list(plan, TAG_REQUEST_LIST, request->series, node, request->kind == CALL_MOVED);
}

/* Sends the "request" transaction of PROTOCOL.md. */
static void
request_write(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const char **tokens = arena_alloc(&plan->arena, (size_t)request->count * sizeof *tokens);
	struct record record = { .kind = REC_REQUEST, .request = request->wanted };
	int n = 0;

	for (int i = 0; i < request->count; i++) {
		const struct request_task *task = request->by_token[i];

		if (task->live && !task->answered && (!n || strcmp(tokens[n - 1], task->name.token)))
			tokens[n++] = task->name.token;
	}
	assert(n > 0 && !request_settles(request));
	if (!request->name[0]) {
		request->random_name = n > 1;
		if (request->random_name)
			rng_token(&s->rng, request->name, TOKEN_LEN);
		else
			memcpy(request->name, tokens[0], strlen(tokens[0]) + 1);
	}
	record.request.tasks = tokens;
	record.request.task_count = request->random_name ? n : 0;
	record.request.at_wall_ms = event->wall_ms;
	struct zk_request *multi = plan_multi(plan, "request", TAG_REQUEST_WRITE, request->series);
	add_check(plan, multi, node_of_segment(NODE_SEGMENT, request->queue, request->seg), ANY_VERSION);
	add_create(plan, multi, node_of_token(NODE_REQUEST, request->queue, request->seg, request->name), 0, &record);
}

void
discard_add(struct plan *plan, struct zk_request *multi, const struct rec_result *dead, bool keep, enum end_reason code,
    const char *reason, const char *by, int64_t at_wall_ms)
{
	struct rec_result result = *dead;
	const struct task_ending end = {
		.source = node_of_token(NODE_DEAD, dead->queue, dead->seg, dead->token),
		.result = keep ? &result : NULL,
	};

	result.outcome.state = STATE_DISCARDED;
	result.outcome.reason_code = code;
	result.outcome.reason = reason;
	result.by = by;
	result.at_wall_ms = at_wall_ms;
	add_task_end(plan, multi, &end);
}

/*
 * In REQUEST_DATA, reads the data of each task. In REQUEST_RESULT, reads the result and the dead letter of each task
 * that is not live.
 */
static void
read_tasks(struct task_request *request, struct plan *plan)
{
	const char *queue = request->queue;
	const uint64_t series = request->series;

	assert(request->state == REQUEST_DATA || request->state == REQUEST_RESULT);
	request->left = 0;
	EACH_OPEN (request, task) {
		if (request->state == REQUEST_DATA) {
			plan_get(plan, TAG_REQUEST_DATA, series, node_task(queue, request->seg, &task->name), REC_TASK,
			    false);
			request->left++;
			continue;
		}
		for (int dead = 0; dead < 2 && !task->live; dead++) {
			plan_get(plan, TAG_REQUEST_RESULT, series,
			    node_of_token(dead ? NODE_DEAD : NODE_RESULT, queue, request->seg, task->name.token),
			    REC_RESULT, false);
			request->left++;
		}
	}
	assert(request->left > 0);
}

static void
send_requests(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	assert(s->connected && request->series == 0);
	assert(request->open > 0 && request->state != REQUEST_WATCHING);
	request->series = series_new(s);
	request->left = 1;
	request->again = false;
	if (request->state == REQUEST_LIST)
		request_list(request, plan);
	else if (request->state == REQUEST_WRITE && request->kind == CALL_DISCARD)
		discard_add(plan, plan_multi(plan, "discard", TAG_REQUEST_DISCARD, request->series), &request->letter,
		    !request->no_result, END_DISCARDED, request->wanted.reason, request->wanted.by, event->wall_ms);
	else if (request->state == REQUEST_WRITE)
		request_write(s, request, event, plan);
	else if (request->state == REQUEST_LOOK) /* unlike exists, get sets no watch on a missing znode */
		plan_get(plan, TAG_REQUEST_LOOK, request->series,
		    node_of_token(NODE_REQUEST, request->queue, request->seg, request->name), REC_BYTES, true);
	else
		read_tasks(request, plan);
}

void
task_request_pump(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	int in_flight = 0, watched = 0;

	for (struct task_request *request = s->requests; request && in_flight < IN_FLIGHT_MAX;
	     request = request->next) {
		if (!request->series && request->due_ms > event->now_ms)
			plan_wake(plan, request->due_ms);
		else if (!request->series && request->state != REQUEST_WATCHING &&
		    (request->state != REQUEST_LOOK || watched < WATCHED_MAX))
			send_requests(s, request, event, plan);
		in_flight += request->series ? request->left : 0;
		watched += request->state == REQUEST_WATCHING || (request->state == REQUEST_LOOK && request->series);
	}
}

/* ---- replies ---- */

static void
next_state(struct task_request *request, enum request_state state)
{
	request->state = state;
	request->series = 0;
}

#define EACH_NAMED(request, token, task) \
	for (struct request_task *task = task_request_find(request, token); task; task = task->same) \
		if (!task->answered)

/* Returns true for the conditions that define the order of tasks within a job. No request removes them. */
static bool
orders_members(const struct condition *condition)
{
	return condition->kind == CONDITION_NEEDS || condition->kind == CONDITION_NEEDS_ANY ||
	    condition->kind == CONDITION_FINAL;
}

static void
read_listing(struct task_request *request, const struct zk_reply *listing)
{
	const char *worker = request->wanted.worker;

	for (int i = 0; i < listing->child_count; i++) {
		const struct node *child = &listing->children[i];

		if (child->kind != NODE_TASK && child->kind != NODE_CONDITION)
			continue;
		EACH_NAMED (request, child->task.token, task) {
			if (child->kind == NODE_TASK) {
				task->name = child->task;
				task->live = true;
			} else if (child->condition.kind == CONDITION_HOLD) {
				task->held = true;
			} else if (child->condition.kind == CONDITION_AT) {
				task->start_at_ms = child->condition.time_ms;
			} else if (child->condition.kind == CONDITION_MAX_RUNNING) {
				task->max_running = (int)strtol(child->condition.text, NULL, 10);
			} else if (condition_is_dependency(&child->condition) || orders_members(&child->condition)) {
				task->blocked = true;
			} else if (child->condition.kind == CONDITION_ON) {
				task->pinned = true;
			} else if (child->condition.kind == CONDITION_TO) {
				task->bound |= !worker || !worker[0] || !strcmp(worker, child->condition.text);
			}
		}
	}
}

/* Returns true if the listing shows that the task lacks one of the requested changes. */
static bool
differs_from_update(const struct request_task *task, const struct rec_request *wanted)
{
	return (wanted->priority >= 0 && wanted->priority != task->name.priority) ||
	    (wanted->no_deps && task->blocked) || (wanted->max_running && wanted->max_running != task->max_running) ||
	    (wanted->start_at_ms > 0 && wanted->start_at_ms != task->start_at_ms);
}

/* Answers a live task if the listing alone determines the outcome. */
static void
answer_from_listing(struct task_request *request, struct request_task *task, struct plan *plan)
{
	static const struct answer cannot_move = { .kind = ANSWER_REFUSED,
		.code = REFUSED_PINNED,
		.text = "was submitted for one worker and cannot move; cancel it instead" };
	const struct rec_request *wanted = &request->wanted;

	assert(task->live && !task->answered);
	if (task->pinned && wanted->worker)
		task_request_answer(request, task, &cannot_move, plan);
	else if (request->kind == CALL_HELD && (task->held || request->gone))
		task_request_finish(request, task, task->held ? ANSWER_HELD : ANSWER_FREE, plan);
	else if (request->kind == CALL_MOVED && !task->bound)
		task_request_finish(request, task, ANSWER_MOVED, plan);
	else if (request->kind == CALL_SETTLE && differs_from_update(task, wanted))
		task_request_finish(request, task, ANSWER_BUSY, plan);
	else if (request->kind == CALL_SETTLE && wanted->time_limit_ms < 0)
		task_request_finish(request, task, ANSWER_UPDATED, plan);
	else if (request->kind == CALL_DISCARD)
		task_request_finish(request, task, ANSWER_NOTASK, plan);
	else if (is_release(request) && !(request->kind == CALL_RELEASE ? task->held : task->bound))
		task_request_finish(request, task, ANSWER_FREE, plan);
}

/*
 * Handles the listing of done/<seg> after a cancel request was deleted unchanged. Only tasks that have a result count
 * as cancelled, because a forced deletion of the queue also deletes requests unchanged, after it has deleted the
 * results.
 */
static void
on_cancelled_listing(struct submitter *s, struct task_request *request, const struct core_event *event,
    struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_RESULT)
			EACH_NAMED (request, reply->children[i].task.token, task)
				task_request_finish(request, task, ANSWER_CANCELLED, plan);
	if (request->open)
		task_request_wait(s, request, event, plan);
}

static void
on_list_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	int live = 0;

	assert(request->state == REQUEST_LIST);
	if (!request->synced || (reply->rc != RC_OK && reply->rc != RC_NONODE)) {
		series_pause(s, event);
		next_state(request, REQUEST_LIST);
		return;
	}
	if (request->kind == CALL_CANCELLED) {
		on_cancelled_listing(s, request, event, plan);
		return;
	}
	read_listing(request, reply);
	EACH_OPEN (request, task)
		if (task->live)
			answer_from_listing(request, task, plan);
	EACH_OPEN (request, task)
		live += task->live;
	if (live && !request_settles(request)) {
		next_state(request, REQUEST_WRITE);
	} else if (live < request->open) {
		next_state(request, REQUEST_RESULT);
	} else if (request->kind == CALL_MOVED) {
		next_state(request, REQUEST_WATCHING);
		request->due_ms = event->now_ms + MOVED_POLL_MS;
	} else {
		next_state(request, request->kind == CALL_SETTLE ? REQUEST_DATA : REQUEST_LOOK);
	}
}

static void
on_write_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct answer answer = { .kind = ANSWER_REQUESTED };

	assert(request->state == REQUEST_WRITE && request->name[0]);
	if (series_unanswered(s, event)) {
		request->maybe_written |= reply->rc != RC_NOTSENT;
		next_state(request, REQUEST_WRITE); /* retry; a duplicate request is harmless */
		return;
	}
	if (reply_refused(reply, OP_CHECK, NODE_SEGMENT, RC_NONODE)) {
		request->name[0] = '\0';
		next_state(request, REQUEST_LIST);
		return;
	}
	if (reply->rc == RC_NODEEXISTS && !request->random_name) { /* another request for this task exists */
		request->random_name = true;
		rng_token(&s->rng, request->name, TOKEN_LEN);
		next_state(request, REQUEST_WRITE);
		return;
	}
	/* only an earlier attempt can have created a random name */
	if (reply->rc == RC_OK || reply->rc == RC_NODEEXISTS) {
		memcpy(answer.request, request->name, sizeof answer.request);
	} else {
		answer.kind = ANSWER_REFUSED;
		answer.text = "the request could not be written";
		answer.code = answer_refusal(reply->rc, &answer.text);
	}
	task_request_answer_all(request, true, &answer, plan);
	request->name[0] = '\0';
	request->maybe_written = false;
	next_state(request, REQUEST_RESULT);
}

/*
 * Handles the reply to a discard. A lost transaction that is applied later is harmless, because a retry does the same.
 */
static void
on_discard_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	struct answer answer = { .kind = ANSWER_DISCARDED };
	const char *text = "ZooKeeper refused to discard the dead letter; see zkq admin fsck";

	assert(request->state == REQUEST_WRITE && request->kind == CALL_DISCARD);
	if (series_unanswered(s, event)) {
		request->maybe_written |= reply->rc != RC_NOTSENT;
		next_state(request, REQUEST_RESULT);
	} else if (reply_refused(reply, OP_DELETE, NODE_DEAD, RC_NONODE)) {
		next_state(request, REQUEST_RESULT);
	} else if (reply_refused(reply, OP_CREATE, NODE_RESULT, RC_NONODE)) {
		request->no_result = true; /* retention has removed the results of this segment */
		next_state(request, REQUEST_WRITE);
	} else {
		if (reply->rc != RC_OK) {
			answer = (struct answer){ .kind = ANSWER_REFUSED, .text = text };
			answer.code = answer_refusal(reply->rc, &answer.text);
		}
		task_request_answer(request, request->tasks, &answer, plan);
	}
}

/*
 * Handles a read of the request znode. The leader deletes a request once it is fully applied. If a hold applies to some
 * tasks while others are still running, the leader rewrites the request to name only the running ones.
 */
static void
on_request_read(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(request->state == REQUEST_LOOK && request_settles(request));
	if (reply->rc == RC_NONODE && request->kind == CALL_RELEASED) {
		EACH_OPEN (request, task) /* do not check the tasks: they may have run and ended by now */
			task_request_finish(request, task, ANSWER_RELEASED, plan);
	} else if (request->kind == CALL_CANCELLED &&
	    (reply->rc == RC_NONODE || (reply->rc == RC_OK && reply->stat.version))) {
		task_request_wait(s, request, event, plan);
	} else if (reply->rc == RC_NONODE) {
		request->gone = true;
		next_state(request, REQUEST_LIST);
	} else if (reply->rc != RC_OK) {
		series_pause(s, event);
		next_state(request, REQUEST_LOOK);
	} else if (request->kind == CALL_HELD && reply->stat.version != request->version) {
		request->version = reply->stat.version;
		next_state(request, REQUEST_LIST);
	} else {
		next_state(request, REQUEST_WATCHING);
	}
}

/* Checks whether the task has the requested time limit. The leader cannot set one if the data is not a valid task. */
static void
on_data_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;
	const bool has_data = reply->stat.length > 0, invalid = has_data && (reply->bad || reply->record.task.invalid);
	const bool done = has_data && !invalid && reply->record.task.time_limit_ms == request->wanted.time_limit_ms;
	const struct answer refused = {
		.kind = ANSWER_REFUSED,
		.code = REFUSED_OTHER,
		.text = "not changed: the task's data is invalid; locate it with zkq explain, or end the task with zkq "
			"cancel",
	};

	assert(request->state == REQUEST_DATA && request->kind == CALL_SETTLE);
	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		series_pause(s, event);
	EACH_NAMED (request, reply->node.task.token, task) {
		if (reply->rc != RC_OK)
			break;
		if (invalid)
			task_request_answer(request, task, &refused, plan);
		else
			task_request_finish(request, task, done ? ANSWER_UPDATED : ANSWER_BUSY, plan);
	}
	if (!request->left)
		next_state(request, REQUEST_LIST);
}

/*
 * Saves the dead letter for the discard transaction. An invalid dead letter can be discarded too; its result then
 * contains only the id.
 */
static void
keep_dead_letter(struct task_request *request, const struct zk_reply *reply)
{
	struct rec_result *letter = &request->letter;

	assert(request->count == 1);
	*letter = (struct rec_result){ .priority = -1 };
	if (!reply->bad)
		result_copy(&request->arena, &reply->record.result, letter);
	letter->id = task_id_of(request->queue, request->seg, request->tasks->name.token);
}

/* Answers a task that has ended, given the reply that contains its result. */
static void
answer_ended_task(struct task_request *request, struct request_task *task, const struct zk_reply *reply,
    struct plan *plan)
{
	const struct task_id id = task_id_of(request->queue, request->seg, task->name.token);

	assert(!task->answered && request->open > 0);
	if (request->kind == CALL_DISCARD && request->maybe_written && !reply->bad &&
	    reply->record.result.outcome.state == STATE_DISCARDED) {
		task_request_finish(request, task, ANSWER_DISCARDED, plan);
		return;
	}
	const struct rec_request *wanted = &request->wanted;
	const bool start_only =
	    wanted->start_at_ms <= 0 && wanted->priority < 0 && wanted->time_limit_ms < 0 && !wanted->max_running;
	if (request->kind == CALL_SETTLE && start_only && !reply->bad && reply->record.result.attempt > 0) {
		/* The update only asked for the task to start, and it has started. */
		task_request_finish(request, task, ANSWER_UPDATED, plan);
		return;
	}
	answer_result(plan, request->call_id, task->index, &id, reply);
	task->answered = true;
	request->open--;
}

static void
on_result_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(request->state == REQUEST_RESULT);
	if (reply->rc == RC_OK && request->kind == CALL_DISCARD && reply->node.kind == NODE_DEAD) {
		keep_dead_letter(request, reply);
		next_state(request, REQUEST_WRITE);
		return;
	}
	if (reply->rc == RC_OK) {
		EACH_NAMED (request, reply->node.task.token, task)
			answer_ended_task(request, task, reply, plan);
	} else if (reply->rc != RC_NONODE) {
		series_pause(s, event);
		request->again = true;
	}
	if (request->left)
		return;
	if (request->again) {
		/* Begin with the listing, because the unanswered tasks may all be unfinished. */
		next_state(request, request->kind == CALL_DISCARD ? REQUEST_RESULT : REQUEST_LIST);
		return;
	}
	if (request->maybe_written && request->no_result)
		task_request_answer_all(request, false, &(struct answer){ .kind = ANSWER_DISCARDED }, plan);
	else if (request->second_pass)
		task_request_answer_all(request, false, &(struct answer){ .kind = ANSWER_NOTASK }, plan);
	request->second_pass = !request->second_pass;
	next_state(request, REQUEST_LIST);
}

/*
 * Marks the tasks that may be about to be held or migrated. A pending request for the segment may concern any of its
 * tasks, and a retry record may specify that its task is to be held.
 */
static void
on_pending_listing(struct task_request *request, const struct zk_reply *reply)
{
	bool any = reply->rc != RC_OK && reply->rc != RC_NONODE;

	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		any |= child->kind == NODE_REQUEST && child->seg == request->seg;
		if (child->kind == NODE_RETRY)
			EACH_NAMED (request, child->task.token, task)
				task->held = true;
	}
	EACH_OPEN (request, task) {
		task->held |= any;
		task->bound |= any;
	}
}

static void
dispatch_reply(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	if (reply->tag == TAG_REQUEST_SYNC) {
		request->synced = reply->rc == RC_OK;
		return;
	}
	if (reply->tag == TAG_REQUEST_OTHERS) {
		on_pending_listing(request, reply);
		return;
	}
	assert(request->left > 0);
	request->left--;
	if (reply->rc == RC_NOAUTH) {
		const struct answer refused = { .kind = ANSWER_REFUSED, .code = REFUSED_NOAUTH };

		task_request_answer_all(request, true, &refused, plan);
		task_request_answer_all(request, false, &refused, plan);
	} else if (reply->tag == TAG_REQUEST_LIST) {
		on_list_reply(s, request, event, plan);
	} else if (reply->tag == TAG_REQUEST_RESULT) {
		on_result_reply(s, request, event, plan);
	} else if (reply->tag == TAG_REQUEST_LOOK) {
		on_request_read(s, request, event, plan);
	} else if (reply->tag == TAG_REQUEST_DATA) {
		on_data_reply(s, request, event, plan);
	} else if (reply->tag == TAG_REQUEST_DISCARD) {
		on_discard_reply(s, request, event, plan);
	} else {
		on_write_reply(s, request, event, plan);
	}
}

void
task_request_reply(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	struct task_request *request = s->requests;

	while (request && request->series != event->reply.arg)
		request = request->next;
	if (!request)
		return;
	dispatch_reply(s, request, event, plan);
	if (!request->open)
		task_request_drop(s, request);
}

/* ---- watches ---- */

static void
recheck(struct task_request *request)
{
	if (request->state == REQUEST_WATCHING)
		next_state(request, request->gone ? REQUEST_LIST : REQUEST_LOOK);
}

/*
 * Handles a watch event on a cancel request. A watch reports the first change, so a deletion event proves that the
 * leader never rewrote the request.
 */
static void
on_cancel_watch(struct submitter *s, struct task_request *request, const struct core_event *event, struct plan *plan)
{
	if (request->state != REQUEST_WATCHING)
		return;
	if (event->watch.kind == WATCH_DELETED) {
		next_state(request, REQUEST_LIST);
		return;
	}
	task_request_wait(s, request, event, plan);
	task_request_drop(s, request);
}

void
task_request_watch(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const struct node *node = &event->watch.node;

	for (struct task_request *request = s->requests, *next; request; request = next) {
		next = request->next;
		if (node->kind != (request->gone ? NODE_SEGMENT : NODE_REQUEST) || request->seg != node->seg ||
		    strcmp(request->queue, node->queue) || (!request->gone && strcmp(request->name, node->task.token)))
			continue;
		if (request->kind == CALL_CANCELLED)
			on_cancel_watch(s, request, event, plan);
		else
			recheck(request);
	}
}

void
task_request_recheck(struct submitter *s)
{
	for (struct task_request *request = s->requests; request; request = request->next)
		recheck(request);
}
