/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wire.c: translates between the core's typed requests and replies and raw ones.
 */
#include "codec/wire.h"

#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/signature.h"
#include "core/util/alloc.h"

/*
 * Upper estimate of an operation's size without its path and data: header, four lengths, version or flags, and an ACL
 * of two entries.
 */
#define OP_OVERHEAD 100

/* ---- requests ---- */

static enum rc
copy_path(struct arena *arena, const char *root, const struct node *node, bool sequence, const char **path)
{
	char buffer[PATH_BUFFER];
	int len = path_write(root, node, sequence, buffer, sizeof buffer);

	if (len < 0)
		return RC_INVALID;
	*path = arena_copy(arena, buffer, (size_t)len);
	return RC_OK;
}

static enum rc
raw_op(struct arena *arena, const char *root, const struct op *op, struct raw_op *raw)
{
	bool sequence = op->kind == OP_CREATE && (op->flags & CREATE_SEQUENCE);
	enum rc rc = copy_path(arena, root, &op->node, sequence, &raw->path);

	if (rc != RC_OK)
		return rc;
	raw->kind = op->kind;
	raw->version = op->version;
	if (op->kind != OP_CREATE && op->kind != OP_SET)
		return RC_OK;
	if (op->kind == OP_CREATE) {
		raw->flags = op->flags;
		raw->acl = op->node.kind;
		memcpy(raw->queue, op->node.queue, sizeof raw->queue);
	}
	raw->data = signature_encode(arena, op, &raw->len);
	return raw->data ? RC_OK : RC_INVALID;
}

static enum rc
raw_multi(struct arena *arena, const char *root, const struct zk_request *request, struct raw_request *raw)
{
	size_t bytes = OP_OVERHEAD;

	if (request->op_count <= 0)
		return RC_INVALID;
	raw->ops = arena_alloc(arena, (size_t)request->op_count * sizeof *raw->ops);
	raw->op_count = request->op_count;
	for (int i = 0; i < request->op_count; i++) {
		enum rc rc = raw_op(arena, root, &request->ops[i], &raw->ops[i]);

		if (rc != RC_OK)
			return rc;
		bytes += strlen(raw->ops[i].path) + raw->ops[i].len + OP_OVERHEAD;
		if (bytes > REQUEST_BYTES_MAX)
			return RC_INVALID;
	}
	return RC_OK;
}

enum rc
wire_request(struct arena *arena, const char *root, const struct zk_request *request, struct raw_request *raw)
{
	memset(raw, 0, sizeof *raw);
	raw->kind = request->kind;
	if (request->kind == REQ_MULTI)
		return raw_multi(arena, root, request, raw);
	raw->watch = request->watch;
	return copy_path(arena, root, &request->node, false, &raw->path);
}

void
wire_pending_init(struct wire_pending *pending, const struct zk_request *request, int64_t now_ms)
{
	const int count = request->kind == REQ_MULTI ? request->op_count : 0;

	*pending = (struct wire_pending){
		.kind = request->kind,
		.record_kind = request->record_kind,
		.tag = request->tag,
		.arg = request->arg,
		.node = request->node,
		.name = request->name,
		.ops = count ? xcalloc((size_t)count, sizeof *pending->ops) : NULL,
		.op_count = count,
		.sent_ms = now_ms,
	};
	pending->node.text = xstrdup(request->node.text);
	pending->signing_key = request->kind == REQ_GET ? xstrdup(request->signing_key) : NULL;
	for (int i = 0; i < count; i++)
		pending->ops[i] = op_name(&request->ops[i]);
}

void
wire_pending_free(struct wire_pending *pending)
{
	free((char *)pending->node.text);
	free(pending->signing_key);
	free(pending->ops);
}

/* ---- replies ---- */

bool
wire_matches_path(const struct node *node, const struct record *record)
{
	if (record->kind == REC_HOOK && (record->hook.command_count || record->hook.queue_commands)) {
		const struct task_id id = task_id_of(node->queue, node->seg, node->task.token);
		char text[ID_MAX + 1];

		id_write(&id, text);
		return record->hook.event_count == 1 && strcmp(record->hook.messages->subject, text) == 0;
	}
	if (record->kind == REC_RESULT && node->kind == NODE_RESULT)
		return strcmp(record->result.queue, node->queue) == 0 && record->result.seg == node->seg &&
		    strcmp(record->result.token, node->task.token) == 0;
	if (record->kind == REC_JOB)
		return strcmp(record->job.id.queue, node->queue) == 0 &&
		    strcmp(record->job.id.token, node->task.token) == 0;
	return true;
}

/* Sets the record fields that derive from the znode's name or stat rather than from its data. */
static void
set_znode_fields(const struct wire_pending *pending, const struct znode_stat *stat, struct record *record)
{
	const struct node *node = &pending->node;

	if (record->kind == REC_HOOK && pending->signing_key) {
		const struct task_id id = task_id_of(node->queue, node->seg, node->task.token);

		signature_verify_hook(pending->signing_key, &id, &record->hook);
	} else if (record->kind == REC_CLASS)
		record->class.hash_matches = record->class.hash == node->hash;
	else if (record->kind == REC_RESULT)
		record->result.ctime_ms = stat->ctime_ms;
	else if (record->kind == REC_STAMP)
		record->stamp.removing =
		    record->stamp.removing || (stat->version >= 2 && !record->stamp.results_intact);
}

/*
 * Returns true for records that are valid only if unmodified since their creation. Users create them with other
 * clients, whose default ACL lets any client change the data.
 */
static bool
must_be_unmodified(enum record_kind kind)
{
	return kind == REC_DRAIN || kind == REC_LIMIT || kind == REC_HOOK;
}

/*
 * An unknown field in the inbox is most likely a misspelled option, such as a limit, without which the task must not
 * run. In a stored task, it may come from a later version.
 */
static void
check_inbox_task(struct arena *arena, struct rec_task *task)
{
	struct task_spec spec;

	if (!task->invalid && task_decode_strict(arena, task->text, task->len, &spec, &task->invalid))
		task->invalid = task_check_single(&spec);
}

static void
decode_data(struct arena *arena, const struct wire_pending *pending, const struct raw_reply *raw,
    struct zk_reply *reply)
{
	const char *why;
	const char *data = raw->data ? raw->data : "";
	size_t len = raw->data ? raw->len : 0;

	reply->bad = !record_decode(arena, pending->record_kind, data, len, &reply->record, &why) ||
	    !wire_matches_path(&pending->node, &reply->record) ||
	    (must_be_unmodified(pending->record_kind) && raw->stat.version > 0);
	if (reply->bad)
		record_decode(arena, REC_BYTES, data, len, &reply->record, &why);
	else
		set_znode_fields(pending, &raw->stat, &reply->record);
	if (pending->node.kind == NODE_INBOX_TASK && reply->record.kind == REC_TASK)
		check_inbox_task(arena, &reply->record.task);
}

static void
parse_children(struct arena *arena, const struct wire_pending *pending, const struct raw_reply *raw,
    struct zk_reply *reply)
{
	struct node *children =
	    arena_alloc(arena, (size_t)(raw->child_count ? raw->child_count : 1) * sizeof *children);

	for (int i = 0; i < raw->child_count; i++) {
		name_parse(&pending->node, raw->children[i], &children[i]);
		if (children[i].text)
			children[i].text = arena_string(arena, children[i].text);
	}
	reply->children = children;
	reply->child_count = raw->child_count;
}

static void
parse_results(struct arena *arena, const char *root, const struct wire_pending *pending, const struct raw_reply *raw,
    struct zk_reply *reply)
{
	if (raw->failed_op >= 0 && raw->failed_op < pending->op_count)
		reply->refused = pending->ops[raw->failed_op];
	if (!raw->results)
		return;
	struct op_result *results =
	    arena_alloc(arena, (size_t)(raw->result_count ? raw->result_count : 1) * sizeof *results);
	for (int i = 0; i < raw->result_count; i++) {
		results[i].rc = raw->results[i].rc;
		results[i].item = i < pending->op_count ? pending->ops[i].item : -1;
		const char *created = arena_string(arena, raw->results[i].created);
		if (created && !path_parse(root, created, &results[i].created))
			results[i].created = (struct node){ .kind = NODE_FOREIGN };
	}
	reply->results = results;
	reply->result_count = raw->result_count;
}

void
wire_reply(struct arena *arena, const char *root, const struct wire_pending *pending, const struct raw_reply *raw,
    int64_t now_ms, struct zk_reply *reply)
{
	memset(reply, 0, sizeof *reply);
	reply->tag = pending->tag;
	reply->arg = pending->arg;
	reply->kind = pending->kind;
	reply->name = pending->name;
	reply->rc = raw->rc;
	reply->raw = raw;
	reply->node = pending->node;
	reply->refused = NO_OP;
	reply->sent_ms = pending->sent_ms;
	reply->took_ms = now_ms - pending->sent_ms;
	if (pending->kind == REQ_MULTI)
		parse_results(arena, root, pending, raw, reply);
	if (raw->rc == RC_OK)
		reply->stat = raw->stat;
	if (pending->kind == REQ_GET && raw->rc == RC_OK)
		decode_data(arena, pending, raw, reply);
	else if (pending->kind == REQ_LIST && raw->rc == RC_OK)
		parse_children(arena, pending, raw, reply);
}
