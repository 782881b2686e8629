/* SPDX-License-Identifier: Apache-2.0 */
/* The requests of a simulated user; see requester.h. */
#include "requester.h"

#include <string.h>
#include <utlist.h>

#include "core/model/retry.h"
#include "core/model/task_end.h"

#define RETRY_MS 50
#define MOVED_POLL_MS 1000

/* Each step sends one ZooKeeper request, which is repeated if it fails. */
enum step {
	STEP_FIND,
	STEP_WRITE,
	STEP_WATCH,
	STEP_CHECK_LISTING,
	STEP_CHECK_DATA,
	STEP_CHECK_RESULTS,
	STEP_DISMISS,
	STEP_DONE,
};

struct user_request {
	struct user_request *next;
	struct task_id id; /* the queue, the segment, and the name of the request */
	const char **tokens;
	int count;
	struct rec_request wanted;
	enum step step;
	int64_t due_ms; /* NEVER while it waits for a reply or a watch event */
	bool watching;
	struct task_name name; /* for STEP_CHECK_DATA */
	const char *outcome;
};

static struct node
request_node(const struct user_request *request, enum node_kind kind)
{
	return node_of_token(kind, request->id.queue, request->id.seg, request->id.token);
}

static void
send_step(const struct user_request *request, int64_t wall_ms, struct plan *plan)
{
	const struct task_id *id = &request->id;
	const struct node segment = node_of_segment(NODE_SEGMENT, id->queue, id->seg);
	const uint64_t arg = (uintptr_t)request;
	struct record record = { .kind = REC_REQUEST, .request = request->wanted };
	struct zk_request *multi;

	switch (request->step) {
	case STEP_WRITE:
		record.request.at_wall_ms = wall_ms;
		multi = plan_multi(plan, "request", TAG_REQUESTER, arg);
		add_check(plan, multi, segment, ANY_VERSION);
		add_create(plan, multi, request_node(request, NODE_REQUEST), 0, &record);
		break;
	case STEP_WATCH:
		plan_get(plan, TAG_REQUESTER, arg, request_node(request, NODE_REQUEST), REC_BYTES, true);
		break;
	case STEP_CHECK_DATA:
		plan_get(plan, TAG_REQUESTER, arg, node_task(id->queue, id->seg, &request->name), REC_TASK, false);
		break;
	case STEP_CHECK_RESULTS:
		plan_list(plan, TAG_REQUESTER, arg, node_of_segment(NODE_DONE_SEG, id->queue, id->seg), false);
		break;
	case STEP_DISMISS:
		add_create(plan, plan_multi(plan, "dismiss", TAG_REQUESTER, arg), node_label(id, LABEL_DISMISSED), 0,
		    NULL);
		break;
	default:
		plan_list(plan, TAG_REQUESTER, arg, segment, false);
	}
}

/* ---- replies: these functions return the next step ---- */

static enum step
finish(struct user_request *request, const char *outcome)
{
	request->outcome = outcome;
	return STEP_DONE;
}

/* condition counts only for NODE_CONDITION. */
static const struct node *
find_child(const struct zk_reply *listing, const char *token, enum node_kind kind, enum condition_kind condition)
{
	for (int i = 0; i < listing->child_count; i++) {
		const struct node *child = &listing->children[i];

		if (child->kind == kind && strcmp(child->task.token, token) == 0 &&
		    (kind != NODE_CONDITION || child->condition.kind == condition))
			return child;
	}
	return NULL;
}

static enum step
use_random_name(struct cluster *cluster, struct user_request *request)
{
	rng_token(&cluster->agenda.rng, request->id.token, TOKEN_LEN);
	request->wanted.tasks = request->tokens;
	request->wanted.task_count = request->count;
	return STEP_WRITE;
}

static enum step
on_found(struct cluster *cluster, struct user_request *request, const struct zk_reply *listing)
{
	int live = 0;

	for (int i = 0; i < request->count; i++)
		if (find_child(listing, request->tokens[i], NODE_TASK, 0))
			request->tokens[live++] = request->tokens[i];
	request->count = live;
	if (live == 0)
		return finish(request, "ended");
	if (request->wanted.worker && find_child(listing, request->tokens[0], NODE_CONDITION, CONDITION_ON))
		return finish(request, "refused");
	strcpy(request->id.token, request->tokens[0]);
	return live > 1 ? use_random_name(cluster, request) : STEP_WRITE;
}

static enum step
on_written(struct cluster *cluster, struct user_request *request, enum rc rc)
{
	if (rc == RC_NODEEXISTS && !request->wanted.task_count)
		return use_random_name(cluster, request);
	if (rc != RC_OK && rc != RC_NODEEXISTS)
		return finish(request, rc == RC_NONODE ? "ended" : "refused");
	request->outcome = "requested";
	return request->wanted.cancel && !request->wanted.task_count ? STEP_DONE : STEP_WATCH;
}

static enum step
on_request(struct user_request *request, const struct zk_reply *reply)
{
	const struct rec_request *wanted = &request->wanted;

	if (wanted->cancel && (reply->rc == RC_NONODE || reply->stat.version > 0))
		return STEP_DONE;
	if (reply->rc == RC_OK) {
		request->watching = true;
		request->due_ms = NEVER;
		return STEP_WATCH;
	}
	if (wanted->hold == 0 || (wanted->worker && !wanted->worker[0]))
		return finish(request, "released");
	return STEP_CHECK_LISTING;
}

static enum step
finish_update(struct cluster *cluster, struct user_request *request, bool applied)
{
	if (!applied)
		reached(cluster, REACHED_UPDATE_BUSY);
	return finish(request, applied ? "updated" : "busy");
}

static enum step
on_listing(struct cluster *cluster, struct user_request *request, const struct zk_reply *listing)
{
	const struct rec_request *wanted = &request->wanted;
	const char *token = request->tokens[0];
	const struct node *task = find_child(listing, token, NODE_TASK, 0);

	if (!task)
		return finish(request, "ended");
	if (wanted->hold == 1)
		return finish(request, find_child(listing, token, NODE_CONDITION, CONDITION_HOLD) ? "held" : "free");
	if (wanted->worker && find_child(listing, token, NODE_CONDITION, CONDITION_TO)) {
		request->due_ms += MOVED_POLL_MS;
		return STEP_CHECK_LISTING;
	}
	if (wanted->worker) {
		reached(cluster, REACHED_MOVED);
		return finish(request, "moved");
	}
	const bool has_priority = wanted->priority < 0 || wanted->priority == task->task.priority;

	request->name = task->task;
	return has_priority && wanted->time_limit_ms >= 0 ? STEP_CHECK_DATA
							  : finish_update(cluster, request, has_priority);
}

/* If the leader deletes a cancellation unchanged, clients rely on it that the results of its tasks say "cancelled". */
static enum step
on_results(struct cluster *cluster, const struct user_request *request, const struct zk_reply *listing)
{
	for (int i = 0; i < request->count; i++) {
		if (!find_child(listing, request->tokens[i], NODE_RESULT, 0))
			continue;
		reached(cluster, REACHED_CANCEL_UNREAD);
		if (!invariant_cancelled(cluster->invariant, request->id.queue, request->id.seg, request->tokens[i]))
			invariant_break(cluster->invariant, "%s is told that %s was cancelled; it has no such result",
			    request->wanted.by, request->tokens[i]);
	}
	return STEP_DONE;
}

static enum step
on_reply(struct requester *requester, struct user_request *request, const struct zk_reply *reply)
{
	struct cluster *cluster = actor_cluster(requester->actor);
	const enum rc rc = reply->rc;

	if (rc == RC_UNKNOWN || rc == RC_NOTSENT || (reply->kind != REQ_MULTI && rc != RC_OK && rc != RC_NONODE)) {
		request->due_ms += RETRY_MS;
		return request->step;
	}
	switch (request->step) {
	case STEP_FIND:
		return on_found(cluster, request, reply);
	case STEP_WRITE:
		return on_written(cluster, request, rc);
	case STEP_WATCH:
		return on_request(request, reply);
	case STEP_CHECK_LISTING:
		return on_listing(cluster, request, reply);
	case STEP_CHECK_DATA:
		if (rc == RC_NONODE)
			return STEP_CHECK_LISTING;
		return finish_update(cluster, request,
		    reply->stat.length > 0 && !reply->bad &&
			reply->record.task.time_limit_ms == request->wanted.time_limit_ms);
	case STEP_CHECK_RESULTS:
		return on_results(cluster, request, reply);
	default:
		return STEP_DONE;
	}
}

/* ---- events ---- */

static void
handle_event(struct requester *requester, struct user_request *request, const struct core_event *event)
{
	const struct node *node = &event->watch.node;
	const bool fired =
	    event->kind == EV_WATCH && node->kind == NODE_REQUEST && strcmp(node->task.token, request->id.token) == 0;

	if (event->kind == EV_REPLY && event->reply.tag == TAG_REQUESTER && event->reply.arg == (uintptr_t)request) {
		request->due_ms = event->now_ms;
		request->step = on_reply(requester, request, &event->reply);
	} else if (request->watching && (fired || event->kind == EV_CONNECTED)) {
		request->watching = false;
		request->due_ms = event->now_ms;
		if (fired && request->wanted.cancel)
			request->step = event->watch.kind == WATCH_DELETED ? STEP_CHECK_RESULTS : STEP_DONE;
	}
}

void
requester_step(struct requester *requester, const struct core_event *event, struct plan *plan)
{
	if (event->kind == EV_CONNECTED || event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED)
		requester->connected = event->kind == EV_CONNECTED;
	for (struct user_request *request = requester->open; request; request = request->next) {
		handle_event(requester, request, event);
		if (request->step == STEP_DONE) {
			LL_DELETE(requester->open, request);
		} else if (requester->connected && request->due_ms <= event->now_ms) {
			send_step(request, event->wall_ms, plan);
			request->due_ms = NEVER;
		} else if (requester->connected) {
			plan_wake(plan, request->due_ms);
		}
	}
}

const char *const *
requester_start(struct requester *requester, const struct task_id *ids, int count, const struct rec_request *wanted)
{
	struct user_request *request = arena_alloc(&requester->arena, sizeof *request);

	*request = (struct user_request){ .id = *ids,
		.tokens = arena_alloc(&requester->arena, (size_t)count * sizeof *request->tokens),
		.count = count,
		.step = wanted ? STEP_FIND : STEP_DISMISS,
		.due_ms = actor_now_ms(requester->actor),
		.outcome = "" };
	if (wanted)
		request->wanted = *wanted;
	request->wanted.worker = arena_string(&requester->arena, request->wanted.worker);
	request->wanted.by = actor_name(requester->actor);
	request->wanted.reason = "test";
	for (int i = 0; i < count; i++)
		request->tokens[i] = arena_string(&requester->arena, ids[i].token);
	LL_APPEND(requester->open, request);
	actor_event(requester->actor, &(struct core_event){ .kind = EV_TICK });
	return &request->outcome;
}

int
requester_count_open(const struct requester *requester)
{
	int count = 0;

	for (const struct user_request *request = requester->open; request; request = request->next)
		count++;
	return count;
}
