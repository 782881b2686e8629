/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names of live tasks, results and dead letters contain the tokens, so listings of segments are enough to resolve
 * ids. Live tasks are listed first: a task that ends meanwhile is then seen twice, and never missed.
 */
#include "config.h"

#include "lib/task/resolve.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

#define TOKEN_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789"
/* A shorter word is more likely a mistake than a prefix. */
#define BARE_PREFIX_MIN 4
/* The newest segments of each queue that are searched for a token: about 250,000 tasks, and as many results. */
#define SEGMENTS_MAX 500
#define CANDIDATES_SHOWN 5

static void
plan_segment(struct plan *plan, const struct task_id *id)
{
	plan_list(plan, 0, 0, node_of_segment(NODE_SEGMENT, id->queue, id->seg), false);
	plan_list(plan, 0, 0, node_of_segment(NODE_DONE_SEG, id->queue, id->seg), false);
	plan_list(plan, 0, 0, node_of_segment(NODE_DEAD_SEG, id->queue, id->seg), false);
}

static bool
names_task(const struct node *node)
{
	return node->kind == NODE_TASK || node->kind == NODE_RESULT || node->kind == NODE_DEAD;
}

/* ---- prefixes ---- */

struct search {
	struct zkq_call *call;
	struct task_id prefix; /* an empty queue name means any queue and segment */
	json_t *matches;       /* a set of ids */
	enum rc queues_rc;
};

/* Accepts "TOKEN" and "QUEUE.SEGMENT.TOKEN" with an incomplete token. */
static bool
parse_prefix(const char *text, struct task_id *prefix)
{
	const char *dot = strrchr(text, '.'), *token = dot ? dot + 1 : text;
	const size_t len = strlen(token);
	char complete[ID_MAX + 1];

	*prefix = (struct task_id){ 0 };
	if (len == 0 || len > TOKEN_MAX || strspn(token, TOKEN_CHARACTERS) != len)
		return false;
	if (!dot && len < BARE_PREFIX_MIN)
		return false;
	if (dot && len >= TOKEN_LEN && strcmp(token + TOKEN_LEN, "x") != 0)
		return false;
	/* Any complete token serves to validate the rest of the id. */
	if (dot &&
	    (snprintf(complete, sizeof complete, "%.*s.000000000000", (int)(dot - text), text) > ID_MAX ||
		!id_parse(complete, prefix)))
		return false;
	memcpy(prefix->token, token, len + 1);
	return true;
}

static void
match_task(struct search *search, const struct node *node)
{
	struct task_id id = task_id_of(node->queue, node->seg, node->task.token);
	const size_t len = strlen(search->prefix.token);
	char text[ID_MAX + 1];

	/* The number of a task in a batch must be complete: x1 may be gone, and must not select x10. */
	if (strncmp(id.token, search->prefix.token, len) != 0 || (len > TOKEN_LEN + 1 && id.token[len]))
		return;
	/* Only the complete token of a batch stands for the batch. A shorter one may be meant for one of its tasks. */
	if (len == TOKEN_LEN || len == TOKEN_LEN + 1)
		token_is_batch(node->task.token, id.token, NULL);
	id_write(&id, text);
	put_bool(search->matches, text, true);
}

static int
compare_newest_first(const void *a, const void *b)
{
	const struct node *one = a, *other = b;

	return (one->seg < other->seg) - (one->seg > other->seg);
}

/* Descends from the list of queues to the tasks. */
static void
on_search_reply(void *context, const struct zk_reply *reply)
{
	struct search *search = context;
	struct plan *plan = &search->call->plan;
	int count = 0;

	if (reply->node.kind == NODE_QUEUES)
		search->queues_rc = reply->rc;
	if (reply->rc != RC_OK)
		return;
	struct node *segments = xcalloc((size_t)reply->child_count, sizeof *segments);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_QUEUE && !search->prefix.queue[0]) {
			plan_list(plan, 0, 0, node_of_queue(NODE_TASKS, child->queue), false);
			plan_list(plan, 0, 0, node_of_queue(NODE_DONE_ALL, child->queue), false);
			plan_list(plan, 0, 0, node_of_queue(NODE_DEAD_ALL, child->queue), false);
		} else if (child->kind == NODE_SEGMENT || child->kind == NODE_DONE_SEG ||
		    child->kind == NODE_DEAD_SEG) {
			segments[count++] = *child;
		} else if (names_task(child)) {
			match_task(search, child);
		}
	}
	qsort(segments, (size_t)count, sizeof *segments, compare_newest_first);
	for (int i = 0; i < count && i < SEGMENTS_MAX; i++)
		plan_list(plan, 0, 0, segments[i], false);
	free(segments);
}

static int
search_prefix(struct search *search)
{
	struct plan *plan = &search->call->plan;

	plan_list(plan, 0, 0, node_plain(NODE_QUEUES), false);
	if (search->prefix.queue[0])
		plan_segment(plan, &search->prefix);
	const int error = call_read(search->call, on_search_reply, search);
	if (error != ZKQ_OK || search->queues_rc == RC_OK)
		return error;
	return search->queues_rc == RC_NOAUTH ? ZKQ_ENOAUTH : ZKQ_ENOTREE;
}

static int
fail_ambiguous(struct zkq_call *call, const char *text, json_t *matches)
{
	const char *names = "", *id;
	const json_t *unused;
	int shown = 0;

	json_object_foreach (matches, id, unused)
		if (shown++ < CANDIDATES_SHOWN)
			names = arena_printf(&call->arena, "%s%s%s", names, *names ? ", " : "", id);
	put_string(call->error, "id", text);
	return call_fail(call, ZKQ_EAMBIGUOUS, "%s: %d ids begin like this: %s%s; type more of it", text, shown, names,
	    shown > CANDIDATES_SHOWN ? " ..." : "");
}

static int
complete_id(struct zkq_call *call, json_t *given, json_t *ids)
{
	struct search search = { .call = call };

	if (!parse_prefix(json_string_value(given), &search.prefix)) {
		add_value(ids, json_incref(given));
		return ZKQ_OK;
	}
	search.matches = json_object();
	int error = search_prefix(&search);
	/* The task may have been submitted through another server a moment ago. */
	if (error == ZKQ_OK && json_object_size(search.matches) == 0) {
		plan_sync(&call->plan, 0, 0, node_plain(NODE_ROOT));
		error = search_prefix(&search);
	}
	if (error == ZKQ_OK && json_object_size(search.matches) > 1)
		error = fail_ambiguous(call, json_string_value(given), search.matches);
	const char *match = json_object_iter_key(json_object_iter(search.matches));
	add_string(ids, match ? match : json_string_value(given));
	json_decref(search.matches);
	return error;
}

/* ---- batches ---- */

/* batches maps each id that could be that of a batch to null, or to the set of the batch's tasks. */
static void
on_batch_segment(void *context, const struct zk_reply *reply)
{
	json_t *batches = context;
	char batch_id[ID_MAX + 1];

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];
		struct task_id batch = task_id_of(reply->node.queue, reply->node.seg, "");

		if (!names_task(child) || !token_is_batch(child->task.token, batch.token, NULL))
			continue;
		id_write(&batch, batch_id);
		json_t *members = json_object_get(batches, batch_id);
		if (json_is_null(members))
			members = put_value(batches, batch_id, json_object());
		if (members)
			put_bool(members, child->task.token + TOKEN_LEN, true);
	}
}

static int
find_batches(struct zkq_call *call, const json_t *ids, json_t *batches)
{
	json_t *segments = json_object();
	char segment[ID_MAX + 1];
	struct task_id id;

	for (size_t i = 0; i < json_array_size(ids); i++) {
		const char *text = json_string_value(json_array_get(ids, i));

		if (!id_parse(text, &id) || strlen(id.token) != TOKEN_LEN)
			continue;
		put_value(batches, text, json_null());
		snprintf(segment, sizeof segment, "%s.%u", id.queue, id.seg);
		if (!json_object_get(segments, segment))
			plan_segment(&call->plan, &id);
		put_bool(segments, segment, true);
	}
	json_decref(segments);
	return call_read(call, on_batch_segment, batches);
}

static void
add_members(json_t *ids, const char *batch_id, const json_t *members)
{
	char id[ID_MAX + 1];

	for (int number = 0; number < MULTI_TASKS_MAX; number++) {
		snprintf(id, sizeof id, "%sx%d", batch_id, number);
		if (json_object_get(members, id + strlen(batch_id)))
			add_string(ids, id);
	}
}

int
resolve_ids(struct zkq_call *call, const json_t *given, json_t *ids)
{
	json_t *complete = json_array(), *batches = json_object();
	int error = ZKQ_OK;

	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(given); i++)
		error = complete_id(call, json_array_get(given, i), complete);
	if (error == ZKQ_OK)
		error = find_batches(call, complete, batches);
	for (size_t i = 0; error == ZKQ_OK && i < json_array_size(complete); i++) {
		json_t *id = json_array_get(complete, i);
		const json_t *members = json_object_get(batches, json_string_value(id));

		if (json_is_object(members))
			add_members(ids, json_string_value(id), members);
		else
			add_value(ids, json_incref(id));
	}
	json_decref(complete);
	json_decref(batches);
	return error;
}
