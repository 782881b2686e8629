/* SPDX-License-Identifier: Apache-2.0 */
/*
 * references.c: reads the parts of a queue in the order in which tasks pass through them, so that a task that moves
 * during the scan is found at least once. A retry moves backwards, but its client asks the store for the inputs.
 */
#include "config.h"

#include "store/references.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "codec/path.h"
#include "core/util/array.h"
#include "lib/methods/store/records.h"

/* ---- sets ---- */

void
name_set_add(struct name_set *set, const char *name, size_t len)
{
	uint64_t *hash = array_add(&set->hashes, &set->count, &set->room, sizeof *hash);

	*hash = text_hash(name, len);
	set->sorted = false;
}

void
name_set_add_digests(struct name_set *set, const char *data, size_t len)
{
	size_t digits = 0;

	for (size_t i = 0; i < len; i++) {
		digits = isxdigit((unsigned char)data[i]) ? digits + 1 : 0;
		if (digits == STORE_DIGEST_SIZE - 1)
			name_set_add(set, data + i + 1 - digits, digits);
	}
}

static int
compare_hashes(const void *a, const void *b)
{
	const uint64_t one = *(const uint64_t *)a, other = *(const uint64_t *)b;

	return (one > other) - (one < other);
}

bool
name_set_has(struct name_set *set, const char *name, size_t len)
{
	const uint64_t hash = text_hash(name, len);

	if (set->count == 0)
		return false;
	if (!set->sorted)
		qsort(set->hashes, (size_t)set->count, sizeof hash, compare_hashes);
	set->sorted = true;
	return bsearch(&hash, set->hashes, (size_t)set->count, sizeof hash, compare_hashes);
}

void
name_set_free(struct name_set *set)
{
	free(set->hashes);
	*set = (struct name_set){ 0 };
}

/* ---- the scan ---- */

struct scan {
	struct zkq_call *call;
	struct references *references;
	enum rc failure;
};

static bool
may_name_inputs(const struct node *node)
{
	switch (node->kind) {
	case NODE_TASK:
		return node->task.whole || !token_is_batch(node->task.token, NULL, NULL);
	case NODE_SCHEDULE:
	case NODE_INBOX_TASK:
	case NODE_JOB_DATA:
	case NODE_BATCH:
	case NODE_RESULT:
		return true;
	default:
		return false;
	}
}

static void
on_data(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;

	if (reply->rc == RC_OK)
		name_set_add_digests(&scan->references->inputs, reply->record.bytes.data, reply->record.bytes.len);
	else if (reply->rc != RC_NONODE)
		scan->failure = reply->rc;
}

/* Scans one segment at a time, which bounds the memory and the load on the ensemble. */
static int
scan_children(struct scan *scan, struct node parent, bool may_vanish)
{
	struct zkq_call *call = scan->call;
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct zk_reply *listing = call_list(call, parent);
	int error = call_await(call);

	if (listing->rc != RC_OK && (listing->rc != RC_NONODE || !may_vanish))
		scan->failure = listing->rc;
	for (int i = 0; i < listing->child_count && error == ZKQ_OK; i++) {
		const struct node *child = &listing->children[i];

		if (child->kind == NODE_RESULT)
			name_set_add(&scan->references->ended, child->task.token, strlen(child->task.token));
		if (child->kind == NODE_SEGMENT || child->kind == NODE_DONE_SEG)
			error = scan_children(scan, *child, true);
		else if (scan->references->has_inputs && may_name_inputs(child))
			plan_get(&call->plan, 0, 0, *child, REC_BYTES, false);
	}
	if (error == ZKQ_OK)
		error = call_read(call, on_data, scan);
	arena_release(&call->arena, mark);
	return error;
}

int
references_scan(struct zkq_call *call, const char *space, struct references *references)
{
	static const enum node_kind parts[] = { NODE_SCHEDULES, NODE_INBOX, NODE_JOBS, NODE_TASKS, NODE_DONE_ALL };
	const char *queue = arena_copy(&call->arena, space, strcspn(space, "."));
	const struct zk_reply *config = call_get(call, node_of_queue(NODE_QUEUE, queue), REC_QUEUE);
	const struct zk_reply *keys = call_get(call, node_of_queue(NODE_STOREKEYS, queue), REC_BYTES);
	const struct zk_reply *retired = call_exists(call, node_of_queue(NODE_RETIRED, queue));
	struct scan scan = { call, references, RC_OK };
	char current[STORE_SPACE_SIZE];
	int error = call_await(call);

	if (error != ZKQ_OK)
		return error;
	const bool has_space = store_record_space(keys, current);
	const bool was_deleted = retired->rc == RC_OK || retired->rc == RC_NOAUTH; /* only the admin may read it */

	/* A queue that is merely absent may be about to be restored from an export. */
	references->keep_ms = 0;
	if (was_deleted && (config->rc == RC_NONODE || (has_space && strcmp(current, space) != 0)))
		return ZKQ_OK;
	if (strcmp(current, space) != 0 || !has_record(config))
		return call_fail(call, ZKQ_EINVAL,
		    "no valid queue owns these files; remove them by hand if they are obsolete");
	references->keep_ms = config->record.queue.retain_age_ms;
	for (size_t i = 0; i < sizeof parts / sizeof *parts && error == ZKQ_OK; i++)
		error = scan_children(&scan, node_of_queue(parts[i], queue), false);
	if (error == ZKQ_OK && scan.failure != RC_OK)
		return call_fail(call, ZKQ_EINVAL, "cannot read all of the queue: %s; see 'zkq admin fsck'",
		    rc_word(scan.failure));
	return error;
}
