/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.c: reads the whole tree, or only its frame, with pipelined requests.
 *
 * Each wave reads one part of the tree, breadth first: visit() appends a znode to "pending", its data is requested, and
 * if it has children, their listing visits them. "pending" moves when it grows, so requests refer to positions in it.
 */
#include "config.h"

#include "lib/methods/admin/tree.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/methods/admin/single.h"

#define READS_MAX 400       /* the maximum number of outstanding reads */
#define PROGRESS_EVERY 1000 /* znodes between two progress items */

/* The order in which the parts are read, see tree.h. */
enum {
	WAVE_ASSIGN,
	WAVE_INBOX,
	WAVE_JOBS,
	WAVE_TASKS,
	WAVE_REST,
	WAVES
};

static raw_reply_fn on_reply;

static void
send_read(struct tree *tree, enum zk_request_kind kind, const char *path, uint64_t at)
{
	call_send(tree->call, &(struct raw_request){ .kind = kind, .path = path }, on_reply, tree, at);
}

/* Queues a znode for reading. path must live as long as the tree. */
static void
visit(struct tree *tree, const char *path)
{
	struct tree_node *node = array_add(&tree->pending, &tree->pending_count, &tree->pending_room, sizeof *node);

	node->path = path;
	node->known = path_parse(tree->handle->root, path, &node->node);
}

/* Returns whether to read this child in the current wave. The last wave skips the parts that earlier ones have read. */
static bool
tree_wanted(const struct tree *tree, const struct node *child)
{
	if (tree->frame)
		return child->kind != NODE_FOREIGN;
	if (tree->wave < WAVE_REST)
		return true; /* we are inside the part that this wave reads */
	return child->kind != NODE_ASSIGN && child->kind != NODE_INBOX && child->kind != NODE_JOBS &&
	    child->kind != NODE_TASKS;
}

static void
visit_segment(struct tree *tree, const char *queue, uint32_t seg)
{
	static const enum node_kind kinds[] = { NODE_SEGMENT, NODE_RETRY_SEG, NODE_DONE_SEG };

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		struct node node = node_of_segment(kinds[i], queue, seg);
		char path[PATH_BUFFER];
		int len = path_write(tree->handle->root, &node, false, path, sizeof path);

		if (len >= 0)
			visit(tree, arena_copy(&tree->arena, path, (size_t)len));
	}
}

/* Visits the last segment. If the tail record is unreadable, only that one can be the open segment. */
static void
visit_last_segment(struct tree *tree, const struct tree_node *tasks, const struct raw_reply *reply)
{
	struct node child;
	struct node last = { .kind = NODE_FOREIGN };

	for (int i = 0; i < reply->child_count; i++) {
		name_parse(&tasks->node, reply->children[i], &child);
		if (child.kind == NODE_SEGMENT && (last.kind != NODE_SEGMENT || child.seg > last.seg))
			last = child;
	}

	if (last.kind == NODE_SEGMENT)
		visit_segment(tree, last.queue, last.seg);
}

static void
take_children(struct tree *tree, const struct tree_node *parent_znode, const struct raw_reply *reply)
{
	char worker_queue[QUEUE_NAME_MAX + 1];
	struct node child;

	if (reply->rc != RC_OK)
		return;

	trust_worker_queue(parent_znode->acl, parent_znode->acl_count, worker_queue);
	if (tree->frame && parent_znode->node.kind == NODE_TASKS) {
		visit_last_segment(tree, parent_znode, reply);
		return;
	}

	for (int i = 0; i < reply->child_count; i++) {
		child = (struct node){ .kind = NODE_FOREIGN };
		if (parent_znode->known)
			name_parse(&parent_znode->node, reply->children[i], &child);
		if (!tree_wanted(tree, &child))
			continue;
		visit(tree, arena_printf(&tree->arena, "%s/%s", parent_znode->path, reply->children[i]));
		if (trust_is_forged_claim(&child, worker_queue)) {
			struct tree_node *forged = &tree->pending[tree->pending_count - 1];

			*forged = (struct tree_node){ .path = forged->path, .node.kind = NODE_FOREIGN, .forged = true };
		}
	}
}

/* Visits the further parts of the frame that this part refers to. */
static void
follow_frame(struct tree *tree, const struct tree_node *part, const char *path, uint64_t arg)
{
	struct node node = part->node; /* the list moves when it grows */
	struct record record;
	const char *why;

	if (node.kind == NODE_TASKS && record_decode(&tree->arena, REC_TAIL, part->data, part->len, &record, &why))
		visit_segment(tree, node.queue, record.tail.tail);
	else if (node.kind == NODE_ROOT || node.kind == NODE_QUEUES || node.kind == NODE_QUEUE ||
	    node.kind == NODE_TASKS)
		send_read(tree, REQ_LIST, path, arg);
	else if (node.kind == NODE_SEGMENT && part->stat.version > 0)
		visit_segment(tree, node.queue, node.seg + 1); /* the segment is closed, so a later one exists */
}

/*
 * Stores the data of a znode. A znode that was deleted before it could be read is omitted, except for a claim range,
 * whose name contains all its information. When one of its tasks is returned, the worker replaces the range by znodes
 * with new names, which the listing has missed.
 */
static void
take_data(struct tree *tree, int at, const char *path, const struct raw_reply *reply)
{
	struct tree_node *node = &tree->pending[at];

	assert(at < tree->pending_count);
	if (at == 0 && tree->wave == WAVE_REST)
		tree->root_rc = reply->rc;
	if (reply->rc == RC_NONODE && node->known && node->node.kind == NODE_TASK) {
		const char *segment = arena_copy(&tree->arena, path, (size_t)(strrchr(path, '/') - path));

		put_bool(ensure_object(tree->vanished, segment), node->node.task.token, true);
	}

	const bool is_claim_range = node->node.range_size > 1;
	node->denied = reply->rc == RC_NOAUTH;
	if (reply->rc != RC_OK && !node->denied && !is_claim_range) {
		node->path = NULL;
		return;
	}

	node->stat = reply->stat;
	if (reply->rc != RC_OK) {
		node->data = "";
		node->len = 0;
		return;
	}

	node->len = reply->len;
	node->data = arena_copy(&tree->arena, node->len ? reply->data : "", node->len);
	if (tree->frame)
		follow_frame(tree, node, path, (uint64_t)at);
	else if (reply->stat.children)
		send_read(tree, REQ_LIST, path, (uint64_t)at);
}

static void
take_acl(struct tree *tree, struct tree_node *node, const struct raw_reply *reply)
{
	if (reply->rc != RC_OK)
		return;

	node->acl = copy_acl(&tree->arena, reply);
	node->acl_count = reply->acl_count;
	if (node->known)
		node->trust = zk_trust_znode(link_zk(tree->handle->link), &node->node, reply);
}

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct tree *tree = context;
	int at = (int)arg;

	switch (request->kind) {
	case REQ_GET:
		take_data(tree, at, request->path, reply);
		break;
	case REQ_ACL:
		take_acl(tree, &tree->pending[at], reply);
		break;
	case REQ_LIST: {
		struct tree_node parent_znode = tree->pending[at]; /* the list moves when it grows */

		parent_znode.path = request->path;
		take_children(tree, &parent_znode, reply);
		break;
	}
	default:
		break;
	}
}

/* Returns whether the data of this kind of znode is read. For most parent znodes of the frame, the name is enough. */
static bool
is_read(const struct tree *tree, enum node_kind kind)
{
	return !tree->frame || kind == NODE_ROOT || kind == NODE_QUEUES || kind == NODE_QUEUE || kind == NODE_TASKS ||
	    kind == NODE_SEGMENT || kind == NODE_RETRY_SEG || kind == NODE_DONE_SEG;
}

static void
send_request(struct tree *tree, int at)
{
	const char *path = tree->pending[at].path;

	if (!is_read(tree, tree->pending[at].node.kind))
		return;
	send_read(tree, REQ_GET, path, (uint64_t)at);
	if (tree->want_acl)
		send_read(tree, REQ_ACL, path, (uint64_t)at);
}

static void
emit_progress(struct tree *tree, int count)
{
	if (count % PROGRESS_EVERY == 0 && get_bool(tree->call->request, "progress"))
		call_emit(tree->call, json_pack("{s{si}}", "progress", "znodes", count));
}

/* Adds the znodes of a finished wave to the tree, except for those that take_data() has omitted. */
static void
keep_pending(struct tree *tree)
{
	for (int i = 0; i < tree->pending_count; i++) {
		if (!tree->pending[i].path)
			continue;

		struct tree_node *node = array_add(&tree->list, &tree->count, &tree->room, sizeof *node);
		*node = tree->pending[i];
	}
}

/* Reads the znodes that were visited, and everything below them. */
static int
run_wave(struct tree *tree)
{
	struct zkq_call *call = tree->call;
	int error = ZKQ_OK;
	int next = 0;

	call_progress(call); /* the time spent on an earlier reading does not count */
	while (error == ZKQ_OK && (next < tree->pending_count || call->outstanding)) {
		if (next < tree->pending_count && call->outstanding < READS_MAX) {
			send_request(tree, next++);
			emit_progress(tree, tree->count + next);
		} else {
			error = call_drain(call, call->outstanding / 2);
		}
	}

	if (error == ZKQ_OK)
		keep_pending(tree);
	tree->pending_count = 0;
	return error;
}

/* Visits one part, such as "inbox", of every queue. */
static int
visit_queues(struct tree *tree, const char *part)
{
	const struct raw_request request = { .kind = REQ_LIST,
		.path = arena_printf(&tree->arena, "%s/queues", tree->handle->root) };
	struct raw_reply reply;
	const int error = send_single(tree->call, &request, &reply, NULL);

	for (int i = 0; i < reply.child_count; i++)
		visit(tree, arena_printf(&tree->arena, "%s/%s/%s", request.path, reply.children[i], part));
	return error;
}

/* Reads the tasks again that have vanished after their listing, because an update renames the znode of a task. */
static int
read_renamed_tasks(struct tree *tree)
{
	json_auto_t *vanished = tree->vanished;
	struct raw_request request = { .kind = REQ_LIST };
	const json_t *tokens;

	tree->vanished = json_object();
	json_object_foreach (vanished, request.path, tokens) {
		struct raw_reply reply;
		struct node segment, child;
		const int error = send_single(tree->call, &request, &reply, NULL);

		if (error != ZKQ_OK)
			return error;
		path_parse(tree->handle->root, request.path, &segment);
		for (int i = 0; i < reply.child_count; i++) {
			name_parse(&segment, reply.children[i], &child);
			if (child.kind == NODE_TASK && get_bool(tokens, child.task.token))
				visit(tree, arena_printf(&tree->arena, "%s/%s", request.path, reply.children[i]));
		}
	}
	return run_wave(tree);
}

static int
end_reading(const struct tree *tree, int error)
{
	if (error != ZKQ_OK)
		return error;
	if (tree->handle->broken)
		return tree->handle->broken;
	return tree->root_rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(tree->root_rc);
}

int
tree_require_admin_key(struct zkq_call *call)
{
	const struct keys *keys = zk_keys(link_zk(call->handle->link));

	if (keys->count == 0)
		return ZKQ_OK;

	for (int i = 0; i < keys->count; i++)
		if (keys->list[i].ours && keys->list[i].role == ROLE_ADMIN)
			return ZKQ_OK;

	error_put_missing_key(call->handle, call->error, "admin");
	return ZKQ_ENOAUTH;
}

int
tree_read(struct tree *tree, struct zkq_call *call, bool want_acl)
{
	static const char *const parts[] = { [WAVE_INBOX] = "inbox", [WAVE_JOBS] = "jobs", [WAVE_TASKS] = "tasks" };
	int error = ZKQ_OK;

	*tree = (struct tree){ .call = call, .handle = call->handle, .want_acl = want_acl, .vanished = json_object() };
	for (tree->wave = 0; tree->wave < WAVES && error == ZKQ_OK; tree->wave++) {
		if (tree->wave == WAVE_ASSIGN)
			visit(tree, arena_printf(&tree->arena, "%s/assign", call->handle->root));
		else if (tree->wave == WAVE_REST)
			visit(tree, call->handle->root);
		else
			error = visit_queues(tree, parts[tree->wave]);
		if (error == ZKQ_OK)
			error = run_wave(tree);
		while (error == ZKQ_OK && json_object_size(tree->vanished))
			error = read_renamed_tasks(tree);
		if (error == ZKQ_OK)
			error = tree_require_admin_key(call);
	}
	return end_reading(tree, error);
}

int
tree_read_frame(struct tree *tree, struct zkq_call *call)
{
	*tree = (struct tree){ .call = call, .handle = call->handle, .frame = true, .wave = WAVE_REST };
	visit(tree, call->handle->root);
	return end_reading(tree, run_wave(tree));
}

void
tree_free(struct tree *tree)
{
	free(tree->list);
	free(tree->pending);
	json_decref(tree->vanished);
	arena_free(&tree->arena);
}

const char *
tree_below(const struct tree *tree, const struct tree_node *node)
{
	const char *path = node->path + strlen(tree->handle->root);

	return *path == '/' ? path + 1 : path;
}
