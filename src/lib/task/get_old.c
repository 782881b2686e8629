/* SPDX-License-Identifier: Apache-2.0 */
/*
 * get.c: what is known of some tasks now.
 *
 * It works in rounds. First, names in inboxes are followed to the ids that they have got. Then all at once: the names
 * in each segment, and for each id done/ and dead/. If a task is live, also what it carries, the workers and their
 * claims; if it waits, also the queue in which it waits. A task that is nowhere may just be moving, so there is a
 * second round after a sync.
 */
#include <stdlib.h>
#include <string.h>

#include "core/model/retry.h"
#include "core/tree/claim.h"
#include "core/tree/condition.h"
#include "core/tree/request.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "lib/handle/loop.h"
#include "lib/handle/snapshot.h"
#include "lib/task/live_task.h"

/*
 * Of each queue so many segments are read, and those of the tasks, if nothing is to be explained: enough to see who
 * goes first.
 */
#define HEAD_SEGMENTS 4

enum {
	ARG_DONE,
	ARG_DEAD,
	ARG_NAMES,
	ARG_TASK,
	ARG_BATCH,
	ARG_RETRY,
	ARG_HOLD,
	ARG_CLAIM,
	ARG_MOVED,
	ARG_INBOX,
	ARG_RETRIED,
	ARG_KINDS
};

struct lookup {
	const char *given;
	struct task_id id;
	bool inbox; /* given is a name of the inbox, not (yet) an id */
	bool over;  /* reported */
	bool found; /* ended: json is the result */
	bool dead;
	bool live;
	bool denied;
	struct task_id retried_as; /* token "" = none */
	struct task_name name;
	const char *json; /* result, task or inbox task */
	size_t json_len;
	int64_t ctime_ms, claimed_ms;
	const char *message;      /* of its claim */
	double paused_seconds;    /* of its claim */
	bool started;             /* its claim is marked so */
	struct rec_retry retry;   /* zero = none */
	int64_t delayed_until_ms; /* 0 = it is not */
	struct rec_remark held;   /* who holds it, and why, as its condition says; at_wall_ms: since when */
	struct task *task;        /* in the tree that was looked at; NULL = it has left it meanwhile */
	enum reason reason;
	char queue[QUEUE_NAME_MAX + 1]; /* whose inbox it is in, "" = none */
};

struct get {
	struct query query;
	struct tree_snapshot look;
	struct arena arena;
	struct lookup *asked;
	int count;
	char (*queues)[QUEUE_NAME_MAX + 1]; /* for names of inboxes */
	int queue_count;
	zkq_info_fn *callback; /* one of these two */
	int tree_error;        /* why nothing can be found at all */
	bool last;             /* the second round */
};

static uint64_t
get_arg_of(int index, int kind)
{
	return (uint64_t)index * ARG_KINDS + (uint64_t)kind;
}

static void
keep_json(struct get *get, struct lookup *asked, const struct zk_reply *reply)
{
	asked->json = arena_copy(&get->arena, reply->record.bytes.data, reply->record.bytes.len);
	asked->json_len = reply->record.bytes.len;
	asked->ctime_ms = reply->stat.ctime_ms;
}

static void
take_names(struct get *get, const struct zk_reply *reply)
{
	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->over || asked->inbox || asked->id.seg != reply->node.seg ||
		    strcmp(asked->id.queue, reply->node.queue))
			continue;
		asked->live = false;
		for (int k = 0; reply->rc == RC_OK && k < reply->child_count; k++) {
			const struct node *child = &reply->children[k];

			if (child->kind != NODE_TASK || strcmp(child->task.token, asked->id.token))
				continue;
			asked->live = true;
			asked->name = child->task;
		}
	}
}

static bool
is_of_batch(const struct lookup *asked, const char *queue, uint32_t seg, const char *batch, uint32_t *index)
{
	char own[TOKEN_LEN + 1];

	return !asked->over && !asked->inbox && asked->id.seg == seg && token_is_batch(asked->id.token, own, index) &&
	    !strcmp(own, batch) && !strcmp(asked->id.queue, queue);
}

/* What a task itself carries counts more than its batch, whichever reply comes first. */
static void
take_batch(struct get *get, const struct zk_reply *reply)
{
	uint32_t index;

	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->found || asked->json ||
		    !is_of_batch(asked, reply->node.queue, reply->node.seg, reply->node.batch, &index) ||
		    index >= (uint32_t)reply->record.batch.count)
			continue;
		asked->json = arena_copy(&get->arena, reply->record.batch.tasks[index].text,
		    reply->record.batch.tasks[index].len);
		asked->json_len = reply->record.batch.tasks[index].len;
	}
}

static void
on_reply(void *context, const struct zk_reply *reply)
{
	struct get *get = context;
	struct lookup *asked = &get->asked[reply->arg / ARG_KINDS];

	if (reply->rc == RC_NOAUTH)
		asked->denied = true;
	switch (reply->arg % ARG_KINDS) {
	case ARG_DONE:
	case ARG_DEAD:
		if (reply->rc != RC_OK)
			break;
		asked->found = true;
		asked->dead = reply->node.kind == NODE_DEAD;
		keep_json(get, asked, reply);
		break;
	case ARG_RETRIED:
		info_read_retry(reply, &asked->id, &asked->retried_as);
		break;
	case ARG_NAMES:
		take_names(get, reply);
		break;
	case ARG_TASK:
		if (reply->rc == RC_OK && reply->record.bytes.len)
			keep_json(get, asked, reply);
		else if (reply->rc == RC_OK)
			asked->ctime_ms = reply->stat.ctime_ms;
		else if (reply->rc == RC_NONODE)
			asked->live = false;
		break;
	case ARG_BATCH:
		if (reply->rc == RC_OK && !reply->bad)
			take_batch(get, reply);
		break;
	case ARG_RETRY:
		if (reply->rc != RC_OK || reply->bad)
			break;
		retry_copy(&get->arena, &reply->record.retry, &asked->retry);
		asked->delayed_until_ms = info_delay(&asked->retry, reply->stat.mtime_ms);
		asked->held.at_wall_ms = asked->retry.hold ? reply->stat.mtime_ms : 0;
		break;
	case ARG_HOLD:
		if (reply->rc != RC_OK)
			break;
		asked->held.at_wall_ms = reply->stat.ctime_ms;
		if (reply->bad)
			break;
		asked->held.by = arena_string(&get->arena, reply->record.remark.by);
		asked->held.reason = arena_string(&get->arena, reply->record.remark.reason);
		break;
	case ARG_CLAIM:
		if (reply->rc != RC_OK)
			break;
		asked->claimed_ms = reply->stat.ctime_ms;
		asked->started = reply->stat.version > 0;
		if (reply->bad)
			break;
		asked->message = arena_string(&get->arena, reply->record.started.message);
		asked->paused_seconds = reply->record.started.paused_seconds;
		break;
	case ARG_MOVED:
		if (reply->rc != RC_OK || reply->bad)
			break;
		memcpy(asked->id.queue, reply->record.moved.queue, sizeof asked->id.queue);
		asked->id.seg = reply->record.moved.seg;
		memcpy(asked->id.token, reply->record.moved.token, sizeof asked->id.token);
		asked->inbox = false;
		break;
	case ARG_INBOX:
		if (reply->rc != RC_OK)
			break;
		keep_json(get, asked, reply);
		memcpy(asked->queue, reply->node.queue, sizeof asked->queue);
		break;
	default:
		break;
	}
}

/* ---- queues: where an inbox name may have been ---- */

static void
on_queues(void *context, const struct zk_reply *reply)
{
	struct get *get = context;

	if (reply->rc != RC_OK)
		return;
	get->queues = arena_alloc(&get->arena, (size_t)(reply->child_count + 1) * sizeof *get->queues);
	for (int i = 0; get->queues && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_QUEUE)
			memcpy(get->queues[get->queue_count++], reply->children[i].queue, QUEUE_NAME_MAX + 1);
}

static bool
any_open_inbox(const struct get *get)
{
	for (int i = 0; i < get->count; i++)
		if (get->asked[i].inbox && !get->asked[i].over)
			return true;
	return false;
}

static bool
any_live(const struct get *get)
{
	for (int i = 0; i < get->count; i++)
		if (!get->asked[i].over && get->asked[i].live && !get->asked[i].found)
			return true;
	return false;
}

/* Whether one was found in an inbox. */
static bool
any_in_inbox(const struct get *get)
{
	for (int i = 0; i < get->count; i++)
		if (get->asked[i].inbox && !get->asked[i].over && get->asked[i].queue[0])
			return true;
	return false;
}

static void
list_queues(struct get *get)
{
	if (!get->queues)
		plan_list(&get->query.reads.plan, 0, 0, node_plain(NODE_QUEUES), false);
	query_request(&get->query, on_queues, get);
}

/* Asks for the inbox before moved/, as tasks go that way: so none is missed. */
static int
fetch_inbox(struct query *query)
{
	struct get *get = (struct get *)query;
	struct plan *plan = &query->reads.plan;

	for (int i = 0; i < get->count; i++) {
		const char *name = get->asked[i].given;

		if (!get->asked[i].inbox || get->asked[i].over)
			continue;
		get->asked[i].queue[0] = '\0';
		for (int q = 0; q < get->queue_count; q++) {
			plan_get(plan, 0, get_arg_of(i, ARG_INBOX),
			    node_of_text(NODE_INBOX_TASK, get->queues[q], 0, name), REC_BYTES, false);
			plan_get(plan, 0, get_arg_of(i, ARG_MOVED),
			    node_of_text(NODE_MOVED_TASK, get->queues[q], node_shard_of(name), name), REC_MOVED, false);
		}
	}
	query_request(query, on_reply, get);
	return ZKQ_OK;
}

/* ---- rounds ---- */

/* Whether one of those just before it is in the same segment. */
static bool
same_before(const struct get *get, int index)
{
	const struct lookup *asked = &get->asked[index];

	for (int i = index - 1; i >= 0 && i >= index - 64; i--)
		if (!get->asked[i].over && !get->asked[i].inbox && get->asked[i].id.seg == asked->id.seg &&
		    !strcmp(get->asked[i].id.queue, asked->id.queue))
			return true;
	return false;
}

/* Asks for live tasks before results, as tasks go that way: so none is missed. */
static int
fetch_states(struct query *query)
{
	struct get *get = (struct get *)query;
	struct plan *plan = &query->reads.plan;

	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->over || asked->inbox)
			continue;
		asked->found = asked->live = asked->denied = asked->started = false;
		asked->json = asked->message = NULL;
		asked->paused_seconds = 0;
		asked->task = NULL;
		asked->claimed_ms = asked->delayed_until_ms = 0;
		memset(&asked->retry, 0, sizeof asked->retry);
		memset(&asked->held, 0, sizeof asked->held);
		if (!same_before(get, i))
			plan_list(plan, 0, get_arg_of(i, ARG_NAMES),
			    node_of_segment(NODE_SEGMENT, asked->id.queue, asked->id.seg), false);
	}
	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->over || asked->inbox)
			continue;
		plan_get(plan, 0, get_arg_of(i, ARG_DEAD),
		    node_of_token(NODE_DEAD, asked->id.queue, asked->id.seg, asked->id.token), REC_BYTES, false);
		plan_get(plan, 0, get_arg_of(i, ARG_DONE),
		    node_of_token(NODE_RESULT, asked->id.queue, asked->id.seg, asked->id.token), REC_BYTES, false);
	}
	query_request(query, on_reply, get);
	return ZKQ_OK;
}

/* Whether the batch is read for one of those just before. */
static bool
get_batch_before(const struct get *get, int index, const char *batch)
{
	const struct task_id *id = &get->asked[index].id;

	for (int i = index - 1; i >= 0 && i >= index - 64; i--)
		if (get->asked[i].live && !get->asked[i].found &&
		    is_of_batch(&get->asked[i], id->queue, id->seg, batch, NULL))
			return true;
	return false;
}

/* What is read of one live task. */
static void
fetch_live(struct get *get, int i)
{
	struct plan *plan = &get->query.reads.plan;
	const struct lookup *asked = &get->asked[i];
	const struct task_id *id = &asked->id;
	char batch[TOKEN_LEN + 1];

	plan_get(plan, 0, get_arg_of(i, ARG_TASK), node_task(id->queue, id->seg, &asked->name), REC_BYTES, false);
	if (token_is_batch(id->token, batch, NULL) && !get_batch_before(get, i, batch))
		plan_get(plan, 0, get_arg_of(i, ARG_BATCH), node_batch(id->queue, id->seg, batch), REC_BATCH, false);
	plan_get(plan, 0, get_arg_of(i, ARG_RETRY), node_of_token(NODE_RETRY, id->queue, id->seg, id->token), REC_RETRY,
	    false);
}

static int
fetch_payloads(struct query *query)
{
	struct get *get = (struct get *)query;

	for (int i = 0; i < get->count; i++) {
		const struct lookup *asked = &get->asked[i];

		if (asked->over)
			continue;
		if (asked->live && !asked->found)
			fetch_live(get, i);
		/* Only a result that contains its task can be retried. */
		if (asked->found && asked->json && strstr(asked->json, "\"task\":"))
			info_fetch_retry(&query->reads.plan, get_arg_of(i, ARG_RETRIED), &asked->id);
	}
	query_request(query, on_reply, get);
	return ZKQ_OK;
}

/* ---- the tree ---- */

/* For observer_conf.wants. */
static bool
wants_segment(const void *context, const char *queue, uint32_t seg)
{
	const struct get *get = context;

	for (int i = 0; i < get->count; i++)
		if (get->asked[i].live && get->asked[i].id.seg == seg && !strcmp(get->asked[i].id.queue, queue))
			return true;
	return false;
}

/* The look comes after the task was seen live: what is not in the tree any more is looked for once more. */
static void
fetch_reasons(void *context)
{
	struct get *get = context;

	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->over || !asked->live || asked->found)
			continue;
		asked->task = tree_snapshot_task(&get->look, &asked->id);
		asked->live = asked->task != NULL;
		asked->reason = asked->task ? tree_snapshot_reason(&get->look, asked->task) : REASON_UNKNOWN;
	}
}

/* What holds it for longest: what nobody understands stays when a person releases the task. */
static const struct condition *
hold_condition(const struct task *task)
{
	const struct condition *unknown = condition_find(task->conditions, CONDITION_UNKNOWN);

	return unknown ? unknown : condition_find(task->conditions, CONDITION_HOLD);
}

/* Asks since when each task has been with its worker, or held. */
static int
fetch_claims(struct query *query)
{
	struct get *get = (struct get *)query;
	struct plan *plan = &query->reads.plan;

	observer_evaluate(get->look.observer, fetch_reasons, get);
	for (int i = 0; i < get->count; i++) {
		const struct lookup *asked = &get->asked[i];
		/* what is over was in the tree of the first round */
		const struct task *task = asked->over ? NULL : asked->task;

		if (task && task->phase == TASK_CLAIMED)
			plan_get(plan, 0, get_arg_of(i, ARG_CLAIM), claim_node(task->aux.claim), REC_STARTED, false);
		if (task && hold_condition(task))
			plan_get(plan, 0, get_arg_of(i, ARG_HOLD),
			    node_condition(asked->id.queue, asked->id.seg, asked->id.token, *hold_condition(task)),
			    REC_REMARK, false);
	}
	query_request(query, on_reply, get);
	return ZKQ_OK;
}

/* ---- telling ---- */

/* Tells of a task that is not in the queue: it has ended, or lies in an inbox. */
static void
report_not_live(struct get *get, int index, const struct zkq_info *info, enum reason reason, struct node node)
{
	get->callback(get->query.context, index, ZKQ_OK, info);
}

static void
report_ended(struct get *get, int index)
{
	struct lookup *asked = &get->asked[index];
	struct record record;
	struct info_room room;
	struct zkq_info info;
	const char *why;

	if (record_decode(&get->arena, REC_RESULT, asked->json, asked->json_len, &record, &why)) {
		info_of_result(&info, &room, &asked->id, &record.result, asked->dead);
		info_attempts(&info, &get->arena, record.result.attempts, record.result.attempt_count);
	} else {
		info_of_id(&info, &room, &asked->id);
		info.ended = 1;
		info.dead = asked->dead;
		info.state = asked->dead ? "dead" : "unknown";
		info.reason = "unreadable";
	}
	info.json = asked->json;
	info_set_retried(&info, &room, &asked->retried_as);
	report_not_live(get, index, &info, REASON_NONE,
	    node_of_token(asked->dead ? NODE_DEAD : NODE_RESULT, asked->id.queue, asked->id.seg, asked->id.token));
}

/*
 * What holds it, or is to hold it when its worker gives it back, and where it is to run: its conditions, and the
 * requests about it that the leader has not fulfilled. Of two that want something else the later one counts. Returns
 * what nobody understands, or NULL.
 */
static const char *
report_wanted(struct get *get, const struct lookup *asked, struct zkq_info *info)
{
	const struct task *task = asked->task;
	const struct condition *of_later = condition_find(task->conditions, CONDITION_UNKNOWN);
	struct rec_remark odd = asked->held; /* of what nobody understands, */
	const char *unknown = NULL;          /* ... and why not */

	info->held =
	    waiting_state(task) == STATE_HELD || asked->retry.hold || condition_find(task->conditions, CONDITION_HOLD);
	info->held_by = asked->held.by;
	info->held_reason = asked->held.reason;
	info->held_ms = asked->held.at_wall_ms;
	info->to = condition_to(task);
	if (of_later)
		unknown = arena_printf(&get->arena, "the leader does not know \"%s\"", of_later->text);
	for (const struct request_item *one = task->asked; one; one = one->later) {
		const struct rec_request *wanted = &one->request->wanted;

		if (wanted->wrong) {
			odd = (struct rec_remark){ .by = wanted->by, .at_wall_ms = one->request->ctime_ms };
			unknown = arena_printf(&get->arena, "a request is not valid: %s", wanted->wrong);
		}
		if (wanted->hold >= 0 && !one->request->own) {
			info->held = wanted->hold || waiting_state(task) == STATE_HELD;
			info->held_by = wanted->by;
			info->held_reason = wanted->reason;
			info->held_ms = one->request->ctime_ms;
		}
		if (wanted->worker)
			info->to = *wanted->worker ? wanted->worker : NULL;
	}
	if (unknown) {
		info->held = 1;
		info->held_by = odd.by;
		info->held_reason = unknown;
		info->held_ms = odd.at_wall_ms;
	}
	return unknown;
}

static void
report_live(struct get *get, int index)
{
	struct lookup *asked = &get->asked[index];
	struct info_room room;
	struct zkq_info info;

	live_task_fill(&info, &room, asked->task, asked->reason);
	report_wanted(get, asked, &info);
	info.delayed_until_ms = asked->task->phase == TASK_CLAIMED ? 0
	    : asked->delayed_until_ms                              ? asked->delayed_until_ms
				      : condition_start_ms(tree_snapshot_tree(&get->look), asked->task);
	info_attempts(&info, &get->arena, asked->retry.attempts, asked->retry.attempt_count);
	live_task_fill_dependencies(&info, &get->arena, asked->task);
	info.submitted_ms = asked->ctime_ms;
	info.claimed_ms = asked->claimed_ms;
	info.message = asked->message;
	info.paused_seconds = asked->paused_seconds;
	if (asked->task->phase != TASK_CLAIMED)
		info.attempt = (int)asked->retry.runs;
	info_of_task(&info, &get->arena, asked->json, asked->json_len);
	get->callback(get->query.context, index, ZKQ_OK, &info);
}

static void
report_inbox(struct get *get, int index)
{
	struct lookup *asked = &get->asked[index];
	const enum reason reason = waiting_in_inbox(tree_snapshot_tree(&get->look));
	struct zkq_info info;

	memset(&info, 0, sizeof info);
	info.id = asked->given;
	info.queue = asked->queue;
	info.state = "waiting";
	info.reason = reason_word(reason);
	info.priority = info.exit_code = -1;
	info.submitted_ms = asked->ctime_ms;
	info_of_task(&info, &get->arena, asked->json, asked->json_len);
	report_not_live(get, index, &info, reason, node_of_text(NODE_INBOX_TASK, asked->queue, 0, asked->given));
}

static void
report_error(struct get *get, int index, int error)
{
	get->asked[index].over = true;
	get->callback(get->query.context, index, error, NULL);
}

/*
 * Tells what was found. Tasks that were found nowhere may be moving, and are looked for again. False when we may not
 * read the tree.
 */
static bool
report_round(struct get *get)
{
	bool denied = false;

	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (asked->over)
			continue;
		if (asked->inbox ? asked->queue[0] != '\0' : asked->found || asked->live) {
			asked->over = true;
			if (asked->inbox)
				report_inbox(get, i);
			else if (asked->found)
				report_ended(get, i);
			else
				report_live(get, i);
		} else if (asked->denied) {
			denied = true;
		} else if (get->last) {
			report_error(get, i, ZKQ_ENOENT);
		}
	}
	return !denied;
}

static void
on_root(void *context, const struct zk_reply *reply)
{
	if (reply->kind == REQ_LIST)
		*(int *)context = reply->rc == RC_NOAUTH ? ZKQ_ENOAUTH : reply->rc == RC_NONODE ? ZKQ_ENOTREE : ZKQ_OK;
}

static bool
inbox_name_ok(const char *name)
{
	size_t len = strlen(name);

	return len > 0 && len <= INBOX_NAME_MAX && !strchr(name, '/') && !strchr(name, '.');
}

/* ---- steps ---- */

enum {
	GET_CHECK,
	GET_INBOX_QUEUES,
	GET_INBOX,
	GET_STATES,
	GET_PAYLOADS,
	GET_LIVE,
	GET_LOOK,
	GET_CLAIMS = GET_LOOK + SNAPSHOT_STEP_COUNT,
	GET_TELL,
	GET_AGAIN,
	GET_STEPS
};

static int
check_names(struct query *query)
{
	struct get *get = (struct get *)query;

	for (int i = 0; i < get->count; i++) {
		struct lookup *asked = &get->asked[i];

		if (id_parse(asked->given, &asked->id))
			continue;
		asked->inbox = inbox_name_ok(asked->given);
		if (!asked->inbox)
			report_error(get, i, ZKQ_EINVAL);
	}
	return ZKQ_OK;
}

static bool
all_reported(const struct get *get)
{
	for (int i = 0; i < get->count; i++)
		if (!get->asked[i].over)
			return false;
	return true;
}

/* A round begins. */
static int
fetch_inbox_queues(struct query *query)
{
	struct get *get = (struct get *)query;

	if (all_reported(get))
		query->at = GET_STEPS;
	else if (any_open_inbox(get))
		list_queues(get);
	else
		query->at = GET_STATES;
	return ZKQ_OK;
}

static int
find_live(struct query *query)
{
	struct get *get = (struct get *)query;

	if (!any_live(get) && !any_in_inbox(get))
		query->at = GET_TELL;
	/* Of what is in an inbox only who leads tells why it waits. */
	get->look.conf = (struct observer_conf){
		.no_queues = !any_live(get), .segments_max = HEAD_SEGMENTS, .wants = wants_segment, .context = get
	};
	return ZKQ_OK;
}

static int
report_and_continue(struct query *query)
{
	struct get *get = (struct get *)query;

	if (get->arena.failed)
		return ZKQ_ENOMEM;
	bool readable = report_round(get);
	tree_snapshot_free(&get->look);
	if (!readable)
		return ZKQ_ENOAUTH;
	if (all_reported(get)) {
		query->at = GET_STEPS;
		return ZKQ_OK;
	}
	plan_sync(&query->reads.plan, 0, 0, node_plain(NODE_ROOT));
	plan_list(&query->reads.plan, 0, 0, node_plain(NODE_QUEUES), false);
	query_request(query, on_root, &get->tree_error);
	return ZKQ_OK;
}

static int
restart_round(struct query *query)
{
	struct get *get = (struct get *)query;

	if (get->tree_error != ZKQ_OK)
		return get->tree_error;
	get->last = true;
	query->at = GET_INBOX_QUEUES;
	return ZKQ_OK;
}

static query_step_fn *const steps[] = {
	[GET_CHECK] = check_names,
	[GET_INBOX_QUEUES] = fetch_inbox_queues,
	[GET_INBOX] = fetch_inbox,
	[GET_STATES] = fetch_states,
	[GET_PAYLOADS] = fetch_payloads,
	[GET_LIVE] = find_live,
	[GET_LOOK] = SNAPSHOT_STEPS,
	[GET_CLAIMS] = fetch_claims,
	[GET_TELL] = report_and_continue,
	[GET_AGAIN] = restart_round,
	[GET_STEPS] = NULL,
};

/* ---- calls ---- */

static void
end_get(struct query *query, int error)
{
	struct get *get = (struct get *)query;

	for (int i = 0; i < get->count; i++)
		if (!get->asked[i].over)
			report_error(get, i, error);
}

static void
free_get(struct query *query)
{
	struct get *get = (struct get *)query;

	tree_snapshot_free(&get->look);
	arena_free(&get->arena);
}

static int
get_begin(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, zkq_done_fn *done,
    void *context)
{
	if (!ids || count < 1 || !callback)
		return ZKQ_EINVAL;
	struct get *get = query_new(sizeof *get, handle, steps, context);
	if (!get)
		return ZKQ_ENOMEM;
	get->query.look = &get->look;
	get->query.end = end_get;
	get->query.free = free_get;
	get->query.total = count;
	get->callback = callback;
	get->count = count;
	get->asked = arena_alloc(&get->arena, (size_t)count * sizeof *get->asked);
	for (int i = 0; get->asked && i < count; i++)
		get->asked[i].given = arena_string(&get->arena, ids[i] ? ids[i] : "");
	if (get->arena.failed) {
		query_discard(&get->query);
		return ZKQ_ENOMEM;
	}
	query_begin(&get->query, done);
	return ZKQ_OK;
}

int
zkq_get(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, zkq_done_fn *done, void *context)
{
	return get_begin(handle, ids, count, callback, done, context);
}

int
zkq_get_sync(struct zkq *handle, const char *const *ids, int count, int timeout_ms, zkq_info_fn *callback,
    void *context)
{
	return loop_query(handle, zkq_get(handle, ids, count, callback, NULL, context), loop_deadline(timeout_ms),
	    NULL);
}
