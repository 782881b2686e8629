/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.c: building plans and interpreting the replies to transactions.
 */
#include "core/model/plan.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/limits.h"
#include "core/util/alloc.h"

const char *
rc_word(enum rc rc)
{
	static const char *const words[RCS] = {
		[RC_OK] = "ok",
		[RC_NONODE] = "no node",
		[RC_NODEEXISTS] = "node exists",
		[RC_BADVERSION] = "bad version",
		[RC_NOTEMPTY] = "not empty",
		[RC_NOAUTH] = "not allowed",
		[RC_ROLLEDBACK] = "rolled back",
		[RC_UNKNOWN] = "outcome unknown",
		[RC_NOTSENT] = "not sent",
		[RC_INVALID] = "invalid request",
		[RC_QUOTA] = "ZooKeeper quota exceeded (see setquota in zkCli.sh)",
		[RC_OTHER] = "refused",
		[RC_UNTRUSTED] = "ignored, because a client without the access key may have changed it; see zkq doctor",
	};

	return rc < RCS ? words[rc] : "?";
}

void
plan_reset(struct plan *plan)
{
	plan->count = 0;
	plan->wake_ms = NEVER;
	arena_reset(&plan->arena);
}

void
plan_free(struct plan *plan)
{
	free(plan->effects);
	arena_free(&plan->arena);
	memset(plan, 0, sizeof *plan);
}

void
plan_wake(struct plan *plan, int64_t at_ms)
{
	if (at_ms < plan->wake_ms)
		plan->wake_ms = at_ms;
}

struct effect *
plan_effect(struct plan *plan, enum effect_kind kind)
{
	assert(plan->count >= 0 && plan->count <= plan->room);
	if (plan->count == plan->room) {
		plan->room = plan->room ? plan->room * 2 : 16;
		plan->effects = xreallocarray(plan->effects, (size_t)plan->room, sizeof *plan->effects);
	}
	struct effect *effect = &plan->effects[plan->count++];
	memset(effect, 0, sizeof *effect);
	effect->kind = kind;
	return effect;
}

void
plan_note(struct plan *plan, enum note_level level, const char *format, ...)
{
	va_list list;
	char text[1024];

	if (plan->mute)
		return;
	va_start(list, format);
	vsnprintf(text, sizeof text, format, list);
	va_end(list);
	struct effect *effect = plan_effect(plan, FX_NOTE);
	effect->note.level = level;
	effect->note.text = arena_string(&plan->arena, text);
}

/* Copies the node's text into the plan's arena, so that it outlives the caller's buffer. */
static void
copy_node_text(struct plan *plan, struct node *node)
{
	const char **text = node->kind == NODE_CONDITION ? &node->condition.text : &node->text;

	*text = arena_string(&plan->arena, *text);
}

static struct zk_request *
add_request(struct plan *plan, enum zk_request_kind kind, uint32_t tag, uint64_t arg, const struct node *node)
{
	struct effect *effect = plan_effect(plan, FX_REQUEST);

	effect->request.kind = kind;
	effect->request.tag = tag;
	effect->request.arg = arg;
	if (node) {
		effect->request.node = *node;
		copy_node_text(plan, &effect->request.node);
	}
	return &effect->request;
}

struct zk_request *
plan_get(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, enum record_kind kind, bool watch)
{
	struct zk_request *request = add_request(plan, REQ_GET, tag, arg, &node);

	request->record_kind = kind;
	request->watch = watch;
	return request;
}

void
plan_list(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch)
{
	struct zk_request *request = add_request(plan, REQ_LIST, tag, arg, &node);

	request->watch = watch;
}

void
plan_exists(struct plan *plan, uint32_t tag, uint64_t arg, struct node node, bool watch)
{
	struct zk_request *request = add_request(plan, REQ_EXISTS, tag, arg, &node);

	request->watch = watch;
}

void
plan_sync(struct plan *plan, uint32_t tag, uint64_t arg, struct node node)
{
	add_request(plan, REQ_SYNC, tag, arg, &node);
}

struct zk_request *
plan_multi(struct plan *plan, const char *name, uint32_t tag, uint64_t arg)
{
	struct zk_request *multi = add_request(plan, REQ_MULTI, tag, arg, NULL);

	assert(name);
	multi->name = name;
	multi->item = -1;
	return multi;
}

/*
 * Appends an operation. The array's capacity is not stored: it is the count rounded up to a power of two, at least 8.
 */
static struct op *
add_op(struct plan *plan, struct zk_request *multi, enum op_kind kind, const struct node *node)
{
	int count = multi->op_count;

	/* The transaction must be the last effect, because appending an effect may have moved it. */
	assert(plan->count > 0 && multi == &plan->effects[plan->count - 1].request);
	assert(multi->kind == REQ_MULTI);
	if (count == 0 || (count >= 8 && (count & (count - 1)) == 0)) {
		size_t room = count ? (size_t)count * 2 : 8;
		struct op *ops = arena_alloc(&plan->arena, room * sizeof *ops);

		if (count)
			memcpy(ops, multi->ops, (size_t)count * sizeof *ops);
		multi->ops = ops;
	}
	struct op *op = &multi->ops[count];
	op->kind = kind;
	op->node = *node;
	op->item = multi->item;
	op->signing_key = multi->signing_key;
	copy_node_text(plan, &op->node);
	multi->op_count++;
	return op;
}

void
reply_signing_key(const struct zk_reply *reply, char key[SIGNING_KEY_LEN + 1])
{
	memset(key, 0, SIGNING_KEY_LEN + 1);
	if (reply->rc == RC_OK && reply->record.bytes.len == SIGNING_KEY_LEN)
		memcpy(key, reply->record.bytes.data, SIGNING_KEY_LEN);
}

uint32_t
name_hash(const char *name)
{
	uint32_t hash = 5381;

	for (; *name; name++)
		hash = hash * 33 + (unsigned char)*name;
	return hash;
}

int64_t
list_pause_ms(int names)
{
	int pause_ms = names / LIST_PAUSE_NAMES;

	assert(names >= 0);
	if (pause_ms > LIST_PAUSE_MAX_MS)
		return LIST_PAUSE_MAX_MS;
	return pause_ms > LIST_PAUSE_MIN_MS ? pause_ms : LIST_PAUSE_MIN_MS;
}

int
add_check(struct plan *plan, struct zk_request *multi, struct node node, int32_t version)
{
	struct op *op = add_op(plan, multi, OP_CHECK, &node);

	op->version = version;
	return multi->op_count - 1;
}

/*
 * Returns how many bytes of a record must be copied. For a result, that is only the used part of the union: a
 * transaction can hold hundreds of results, and the union is ten times as large as one.
 */
static size_t
used_size(const struct record *record)
{
	return record->kind == REC_RESULT ? offsetof(struct record, result) + sizeof record->result : sizeof *record;
}

static const struct record *
copy_record(struct plan *plan, const struct record *record)
{
	return record ? memcpy(arena_alloc(&plan->arena, used_size(record)), record, used_size(record)) : NULL;
}

int
add_create(struct plan *plan, struct zk_request *multi, struct node node, int flags, const struct record *record)
{
	struct op *op = add_op(plan, multi, OP_CREATE, &node);

	assert(!(flags & ~(CREATE_EPHEMERAL | CREATE_SEQUENCE)));
	op->flags = flags;
	op->record = copy_record(plan, record);
	return multi->op_count - 1;
}

int
add_set(struct plan *plan, struct zk_request *multi, struct node node, int32_t version, const struct record *record)
{
	struct op *op = add_op(plan, multi, OP_SET, &node);

	op->version = version;
	op->record = copy_record(plan, record);
	return multi->op_count - 1;
}

int
add_delete(struct plan *plan, struct zk_request *multi, struct node node, int32_t version)
{
	struct op *op = add_op(plan, multi, OP_DELETE, &node);

	op->version = version;
	return multi->op_count - 1;
}

/* ---- transaction outcomes ---- */

struct op_name
op_name(const struct op *op)
{
	return (struct op_name){ .op = op->kind, .node = op->node.kind, .verb = op->node.verb, .item = op->item };
}

enum multi_outcome
multi_outcome(const struct zk_reply *reply)
{
	if (reply->rc == RC_OK)
		return MULTI_APPLIED;
	if (reply->rc == RC_UNKNOWN)
		return MULTI_UNKNOWN;
	return reply->refused.node == NODE_FOREIGN ? MULTI_NOT_APPLIED : MULTI_REFUSED;
}

int
reply_count_children(const struct zk_reply *reply, enum node_kind kind)
{
	int count = 0;

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++)
		count += reply->children[i].kind == kind;
	return count;
}

bool
reply_refused(const struct zk_reply *reply, enum op_kind op, enum node_kind node, enum rc rc)
{
	return reply->rc == rc && reply->refused.op == op && reply->refused.node == node;
}
