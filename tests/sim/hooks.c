/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the invariants of hooks; see hooks.h. */
#include "hooks.h"

#include <jansson.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/signature.h"
#include "core/leader/reported.h"
#include "core/model/notification.h"
#include "core/model/task_end.h"

struct decoded {
	struct decoded *next;
	const struct blob *blob;
	const struct rec_hook *message;
};

struct check {
	struct invariant *invariant;
	const struct tree *tree;
	const char *root;
	const struct txn *txn;
	struct arena arena;
	struct decoded *decoded;  /* the results of decode_message() */
	int64_t commands, events; /* that deleted records ask for, minus those that are created */
	json_t *jobs;             /* the set of jobs whose first report has been counted */
	bool consumes;            /* a record is deleted */
	bool jumped;              /* the servers' clock has jumped */
};

/* Returns the first of the JSON Lines of some events as a new value, or NULL if that line is invalid. */
static json_t *
parse_event(const char *lines)
{
	return json_loadb(lines, strcspn(lines, "\n"), JSON_ALLOW_NUL, NULL);
}

static bool
is_event(const json_t *event, const char *name)
{
	const char *actual = json_string_value(json_object_get(event, "event"));

	return actual && strcmp(actual, name) == 0;
}

int64_t
hooks_count_events(const char *input)
{
	int64_t count = 0;

	for (const char *line = input; *line; line = strchr(line, '\n') + 1) {
		json_auto_t *event = parse_event(line);

		count += is_event(event, "omitted") ? json_integer_value(json_object_get(event, "count")) : 1;
	}
	return count;
}

static bool
decode(struct check *check, const struct blob *blob, enum record_kind kind, struct record *record)
{
	const char *why;

	return blob && record_decode(&check->arena, kind, blob->data, blob->len, record, &why);
}

static const struct change *
find_change(const struct check *check, int kind, enum node_kind node_kind, const struct node *task)
{
	struct node node;

	for (int i = 0; i < check->txn->change_count; i++) {
		const struct change *change = &check->txn->changes[i];

		if ((int)change->kind == kind && strstr(change->path, task->task.token) &&
		    path_parse(check->root, change->path, &node) && node.kind == node_kind && node.seg == task->seg &&
		    strcmp(node.task.token, task->task.token) == 0)
			return change;
	}
	return NULL;
}

static const struct blob *
find_blob(const struct check *check, struct node node)
{
	char path[PATH_BUFFER];

	path_write(check->root, &node, false, path, sizeof path);
	const struct znode *znode = tree_find(check->tree, path);
	return znode ? znode->blob : NULL;
}

/* The hooks of the task that the transaction ends; NULL if it has none, or was not in a segment. */
static const struct hooks *
hooks_of(struct check *check, const struct node *node)
{
	const struct change *deleted = find_change(check, CHANGE_DELETE, NODE_TASK, node);
	char token[TOKEN_MAX + 1];
	struct record record;
	uint32_t index;

	if (deleted && deleted->old && deleted->old->len)
		return decode(check, deleted->old, REC_TASK, &record) ? record.task.hooks : NULL;
	if (!deleted || !token_is_batch(node->task.token, token, &index) || index >= MULTI_TASKS_MAX)
		return NULL;
	const struct blob *batch = find_blob(check, node_batch(node->queue, node->seg, token));
	const char *why;

	if (!batch || !batch_decode(&check->arena, batch->data, batch->len, (int)index, 1, &record.batch, &why) ||
	    record.batch.count == 0)
		return NULL;
	return record.batch.tasks[0].hooks;
}

static void
check_end(struct check *check, const struct change *change, const struct node *node)
{
	const struct hooks *hooks = hooks_of(check, node);
	const bool recorded = find_change(check, CHANGE_CREATE, NODE_HOOK, node);
	struct record record;

	if ((!hooks && !recorded) || !decode(check, change->blob, REC_RESULT, &record))
		return;
	/* The label of a cancelled job shows that a member has failed. */
	const enum task_state state =
	    result_label(&record.result) == STATE_CANCELLED ? STATE_FAILED : record.result.outcome.state;
	const bool silent = state == STATE_CANCELLED || state == STATE_SKIPPED || (hooks && hooks->notification);
	const bool fires = hooks && !silent &&
	    (hooks->on_end || (state == STATE_DONE ? hooks->on_done != NULL : hooks->on_fail || hooks->notify_count));

	if (fires && !recorded)
		invariant_break(check->invariant, "%s is created without its hook record", change->path);
	if (silent && recorded)
		invariant_break(check->invariant, "%s fires a hook, although it must not", change->path);
}

/* ---- notifications ---- */

static const struct znode *
find_znode(const struct check *check, struct node node)
{
	char path[PATH_BUFFER];

	path_write(check->root, &node, false, path, sizeof path);
	return tree_find(check->tree, path);
}

/* Returns the target and the events of a notification task or of a stored digest, or NULL for any other znode. */
static const struct rec_hook *
decode_message(struct check *check, const char *path, const struct blob *blob)
{
	struct decoded *decoded;
	struct node node;

	if (!blob || blob->len == 0 || !path_parse(check->root, path, &node))
		return NULL;
	if (node.kind != NODE_HOOK && (node.kind != NODE_TASK || node.task.class_hash != NOTIFICATION_CLASS_HASH))
		return NULL;
	LL_SEARCH_SCALAR(check->decoded, decoded, blob, blob);
	if (decoded)
		return decoded->message;
	struct record *record = arena_alloc(&check->arena, sizeof *record);

	decoded = arena_alloc(&check->arena, sizeof *decoded);
	decoded->blob = blob;
	if (node.kind == NODE_TASK && decode(check, blob, REC_TASK, record))
		decoded->message = record->task.notification;
	if (node.kind == NODE_HOOK && decode(check, blob, REC_HOOK, record) && record->hook.digest)
		decoded->message = &record->hook;
	LL_PREPEND(check->decoded, decoded);
	return decoded->message;
}

static const struct hook_event *
find_event(const struct rec_hook *message, const char *target, const char *topic)
{
	for (int i = 0; message && strcmp(message->targets[0], target) == 0 && i < message->event_count; i++)
		if (message->messages[i].topic && strcmp(message->messages[i].topic, topic) == 0)
			return &message->messages[i];
	return NULL;
}

static int64_t
count_without_topic(const struct rec_hook *message)
{
	int64_t count = message->omitted;

	for (int i = 0; i < message->event_count; i++)
		count += message->messages[i].topic ? 0 : hooks_count_events(message->messages[i].line);
	return count;
}

/* The events with one topic that are on their way to one target. */
struct pending {
	const struct hook_event *stored;  /* in a digest */
	const struct hook_event *current; /* in a task that has no request to cancel it */
	const struct hook_event *in_task; /* in any task */
	int current_count;
	bool differ; /* two tasks have different events */
};

static struct pending
find_pending(struct check *check, const char *queue, const char *target, const char *topic)
{
	const struct znode *hooks = find_znode(check, node_of_queue(NODE_HOOKS, queue));
	const struct znode *tasks = find_znode(check, node_of_queue(NODE_TASKS, queue));
	struct pending pending = { 0 };
	struct node node;

	for (const struct znode *at = hooks ? hooks->children : NULL; at && !pending.stored; at = at->next)
		pending.stored = find_event(decode_message(check, at->path, at->blob), target, topic);
	for (const struct znode *segment = tasks ? tasks->children : NULL; segment; segment = segment->next)
		for (const struct znode *task = segment->children; task; task = task->next) {
			const struct hook_event *event =
			    find_event(decode_message(check, task->path, task->blob), target, topic);

			if (!event || !path_parse(check->root, task->path, &node))
				continue;
			pending.differ |= pending.in_task && strcmp(pending.in_task->line, event->line) != 0;
			pending.in_task = event;
			if (!find_znode(check, node_of_token(NODE_REQUEST, queue, node.seg, node.task.token))) {
				pending.current = event;
				pending.current_count++;
			}
		}
	return pending;
}

static bool
is_recovery(const struct hook_event *event)
{
	json_auto_t *parsed = parse_event(event->line);

	return is_event(parsed, "recovered");
}

/* Returns whether path is a marker with the subject and the target of wanted, and then sets *marker. */
static bool
is_marker(const struct check *check, const char *path, const struct node *wanted, struct node *marker)
{
	return path_parse(check->root, path, marker) && marker->kind == NODE_REPORTED && marker->hash == wanted->hash &&
	    strcmp(marker->subject, wanted->subject) == 0;
}

/* Returns whether the target has been told of a problem of the schedule, and not of its end. */
static bool
is_reported(const struct check *check, const char *queue, const char *target, const char *schedule)
{
	const struct znode *hooks = find_znode(check, node_of_queue(NODE_HOOKS, queue));
	const struct node wanted = reported_marker(queue, schedule, PROBLEM_SCHEDULE_FAILED, target);
	struct node marker;

	for (const struct znode *at = hooks ? hooks->children : NULL; at; at = at->next)
		if (is_marker(check, at->path, &wanted, &marker))
			return true;
	return false;
}

/* Checks each topic of a message that the transaction creates, or that it takes out of a digest or task. */
static void
check_topics(struct check *check, const char *queue, const struct rec_hook *message, bool delivered)
{
	const char *target = message->targets[0];

	for (const struct hook_event *event = message->messages; event < message->messages + message->event_count;
	     event++) {
		if (!event->topic)
			continue;
		const struct pending pending = find_pending(check, queue, target, event->topic);
		const struct hook_event *last = pending.stored ? pending.stored : pending.current;

		if (!last && delivered)
			last = event;
		if (!last)
			invariant_break(check->invariant, "the event about %s for %s is lost", event->topic, target);
		else if (pending.differ || pending.current_count > 1)
			invariant_break(check->invariant, "%s may get two events about %s in any order", target,
			    event->topic);
		else if (is_recovery(last) && !strchr(event->topic, '.') &&
		    is_reported(check, queue, target, event->topic))
			invariant_break(check->invariant, "%s last hears that %s has recovered", target, event->topic);
	}
}

/* The events of a notification that the leader replaces count like those of a record. */
static void
count_replaced(struct check *check, const struct node *request)
{
	const struct znode *segment = find_znode(check, node_of_segment(NODE_SEGMENT, request->queue, request->seg));

	for (const struct znode *task = segment ? segment->children : NULL; task; task = task->next) {
		struct node node;

		if (!path_parse(check->root, task->path, &node) || strcmp(node.task.token, request->task.token) != 0)
			continue;
		const struct rec_hook *message = decode_message(check, task->path, task->blob);

		if (message) {
			check->events += count_without_topic(message);
			check_topics(check, request->queue, message, false);
		}
	}
}

static void
check_delivery(struct check *check, const struct change *result, const struct node *node)
{
	const struct change *task = find_change(check, CHANGE_DELETE, NODE_TASK, node);
	const struct rec_hook *message = task ? decode_message(check, task->path, task->old) : NULL;
	struct record record;

	if (message && decode(check, result->blob, REC_RESULT, &record) && record.result.outcome.state == STATE_DONE)
		check_topics(check, node->queue, message, true);
}

/* ---- records ---- */

/* Returns the newest time in a marker for the problem that exists after the transaction or during it; -1 = none. */
static int64_t
find_marker(const struct check *check, const struct node *wanted, enum problem_code code)
{
	const struct znode *hooks = find_znode(check, node_of_queue(NODE_HOOKS, wanted->queue));
	int64_t at_ms = -1;
	struct node marker;

	for (int i = 0; i < check->txn->change_count; i++)
		if (is_marker(check, check->txn->changes[i].path, wanted, &marker) && marker.problem == code)
			at_ms = MAX(at_ms, (int64_t)marker.report.at_ms);
	for (const struct znode *at = hooks->children; at; at = at->next)
		if (is_marker(check, at->path, wanted, &marker) && marker.problem == code)
			at_ms = MAX(at_ms, (int64_t)marker.report.at_ms);
	return at_ms;
}

/* Each new marker comes with an event, so this proves that every target has heard of the problem since its change. */
static void
check_markers(struct check *check, const char *queue, const struct rec_hook *hook, bool repeated)
{
	const struct znode *schedule = find_znode(check, node_schedule(NODE_SCHEDULE, queue, hook->problem_subject));
	struct task_id id;
	const struct znode *result =
	    id_parse(hook->messages->subject, &id) && hook->problem == PROBLEM_SCHEDULE_FAILED && !hook->early
	    ? find_znode(check, node_of_token(NODE_RESULT, queue, id.seg, id.token))
	    : NULL;
	const bool changed =
	    schedule && result && schedule->stat.mzxid < result->stat.czxid && !check->jumped && !repeated;

	for (int i = 0; i < hook->target_count; i++) {
		const struct node marker =
		    reported_marker(queue, hook->problem_subject, hook->problem, hook->targets[i]);
		const int64_t changed_ms = changed ? schedule->stat.mtime_ms : 0;

		if (!(repeated && hook->early) && find_marker(check, &marker, hook->problem) < changed_ms)
			invariant_break(check->invariant, "%s does not hear of the problem of %s", hook->targets[i],
			    hook->problem_subject);
	}
}

/* Returns whether another record has reported the failure of the job, in this transaction or earlier. */
static bool
is_repeated(struct check *check, const char *queue, const struct rec_hook *hook)
{
	if (!hook->job)
		return false;
	const struct node marker = reported_marker(queue, hook->job, PROBLEM_JOB_FAILED, "");
	struct node node;
	bool created = false;

	for (int i = 0; i < check->txn->change_count; i++)
		created |= check->txn->changes[i].kind == CHANGE_CREATE &&
		    is_marker(check, check->txn->changes[i].path, &marker, &node);
	if (created && !json_object_get(check->jobs, hook->job)) {
		json_object_set_new(check->jobs, hook->job, json_true());
		return false;
	}
	return find_marker(check, &marker, PROBLEM_JOB_FAILED) >= 0;
}

static void
count_record(struct check *check, const struct node *node, const struct blob *blob, int sign)
{
	const struct task_id id = task_id_of(node->queue, node->seg, node->task.token);
	const struct blob *key = find_blob(check, node_of_queue(NODE_SIGNING_KEY, node->queue));
	struct record record, config;
	char text[ID_MAX + 1];

	if (!decode(check, blob, REC_HOOK, &record))
		return;
	id_write(&id, text);
	if ((record.hook.command_count || record.hook.queue_commands) &&
	    strcmp(record.hook.messages->subject, text) != 0)
		return;
	signature_verify_hook(key ? key->data : "", &id, &record.hook);
	if (decode(check, find_blob(check, node_of_queue(NODE_QUEUE, node->queue)), REC_QUEUE, &config))
		record.hook = hooks_with_queue(&check->arena, &record.hook, &config.queue.hooks);
	const bool repeated = is_repeated(check, node->queue, &record.hook);

	check->commands += sign * record.hook.command_count;
	if (record.hook.digest && record.hook.target_count)
		check_topics(check, node->queue, &record.hook, false);
	if (record.hook.state == STATE_DONE)
		return;
	if (record.hook.problem_subject)
		check_markers(check, node->queue, &record.hook, repeated);
	else if (!repeated)
		check->events += sign * count_without_topic(&record.hook) * record.hook.target_count;
}

static void
count_task(struct check *check, const char *queue, const struct change *created)
{
	const struct blob *blob = created->blob;
	struct record record;
	struct task_spec spec;
	const char *why;

	if (!blob || blob->len == 0)
		return;
	if (!decode(check, blob, REC_TASK, &record) || !record.task.hooks || !record.task.hooks->hook_of)
		return;
	if (!task_decode(&check->arena, blob->data, blob->len, &spec, &why))
		invariant_break(check->invariant, "a hook task is invalid: %s", why);
	else if (spec.hook_state)
		check->commands--;
	const struct rec_hook *message = decode_message(check, created->path, blob);

	if (message) {
		check->events -= count_without_topic(message);
		check_topics(check, queue, message, false);
	}
}

/* A new marker comes with an event for its target. Markers have only the hash of that, so any message is searched. */
static void
check_beginning(struct check *check, const struct node *marker)
{
	if (!problem_is_of_schedule(marker->problem) && marker->problem != PROBLEM_SERVICE_CRASHING) {
		check->events += marker->problem != PROBLEM_JOB_FAILED;
		return;
	}
	for (int i = 0; i < check->txn->change_count; i++) {
		const struct change *change = &check->txn->changes[i];
		const struct rec_hook *message =
		    change->kind == CHANGE_CREATE ? decode_message(check, change->path, change->blob) : NULL;

		if (message && name_hash(message->targets[0]) == marker->hash &&
		    (marker->problem == PROBLEM_SERVICE_CRASHING ||
			find_event(message, message->targets[0], marker->subject)))
			return;
	}
	invariant_break(check->invariant, "the problem of %s counts as reported, but has no event", marker->subject);
}

static bool
is_deleted(struct check *check, const char *queue)
{
	const struct blob *config = find_blob(check, node_of_queue(NODE_QUEUE, queue));
	struct record record;

	return !decode(check, config, REC_QUEUE, &record) || record.queue.deleted;
}

/* Each transaction of the leader begins with an operation on the leader's candidate znode. */
static bool
is_by_leader(const char *root, const struct txn *txn)
{
	struct node node;

	return txn->request && txn->request->op_count && path_parse(root, txn->request->ops[0].path, &node) &&
	    node.kind == NODE_CANDIDATE;
}

void
hooks_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn)
{
	struct check check = { .invariant = invariant,
		.tree = tree,
		.root = root,
		.txn = txn,
		.jumped = invariant_has_jumped(invariant),
		.jobs = json_object() };
	const bool by_leader = is_by_leader(root, txn);
	struct node node;

	for (int i = 0; txn->rc == RC_OK && i < txn->change_count; i++) {
		const struct change *change = &txn->changes[i];

		if (change->kind == CHANGE_SET || !path_parse(root, change->path, &node))
			continue;
		if (change->kind == CHANGE_DELETE) {
			if (node.kind == NODE_HOOK && by_leader && !is_deleted(&check, node.queue)) {
				check.consumes = true;
				count_record(&check, &node, change->old, 1);
			}
		} else if (node.kind == NODE_RESULT) {
			check_end(&check, change, &node);
			check_delivery(&check, change, &node);
		} else if (node.kind == NODE_REPORTED && by_leader) {
			check_beginning(&check, &node);
		} else if (node.kind == NODE_REQUEST && by_leader) {
			count_replaced(&check, &node);
		} else if (node.kind == NODE_HOOK && check.consumes) {
			count_record(&check, &node, change->blob, -1);
		} else if (node.kind == NODE_TASK && !find_change(&check, CHANGE_DELETE, NODE_TASK, &node) &&
		    by_leader) {
			count_task(&check, node.queue, change);
		}
	}
	if (check.commands || check.events)
		invariant_break(invariant, "hook records and hook tasks differ by %lld commands and %lld events",
		    (long long)check.commands, (long long)check.events);
	json_decref(check.jobs);
	arena_free(&check.arena);
}
