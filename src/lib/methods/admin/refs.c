/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refs.c: a sorted index of the znodes of a tree.
 *
 * The order is by queue, segment, token and kind, so all znodes about one task are adjacent.
 */
#include "config.h"

#include "lib/methods/admin/refs.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/record.h"
#include "core/util/array.h"

static int
compare_refs(const void *a, const void *b)
{
	const struct ref *one = a;
	const struct ref *other = b;
	int order = strcmp(one->queue, other->queue);

	if (!order && one->seg != other->seg)
		order = one->seg < other->seg ? -1 : 1;
	if (!order)
		order = strcmp(one->token, other->token);
	return order ? order : (int)one->kind - (int)other->kind;
}

static void
refs_put(struct refs *refs, struct ref ref)
{
	struct ref *added = array_add(&refs->list, &refs->count, &refs->room, sizeof *added);

	*added = ref;
}

static void
put_claims(struct refs *refs, const struct node *znode, int index)
{
	for (int place = 0; place < claim_count(znode); place++) {
		const struct node claim = claim_at(znode, place);
		const char *token = place ? arena_string(&refs->arena, claim.task.token) : znode->task.token;

		refs_put(refs, (struct ref){ znode->queue, znode->seg, token, NODE_CLAIM, index });
	}
}

void
refs_add(struct refs *refs, const struct node *node, int index)
{
	struct ref ref = { node->queue, node->seg, node->task.token, node->kind, index };

	switch (node->kind) {
	case NODE_CLAIM:
		put_claims(refs, node, index);
		return;
	case NODE_TASK:
	case NODE_RESULT:
	case NODE_RETRY:
	case NODE_CONDITION:
	case NODE_REQUEST:
		break;
	case NODE_LABEL:
		if (node->state == LABEL_DISMISSED || node->state == LABEL_RETRIED)
			return;
		break;
	case NODE_JOB:
	case NODE_JOB_DATA:
		ref.seg = SEG_JOBS;
		break;
	case NODE_BATCH:
		ref.token = node->batch;
		break;
	case NODE_SEGMENT:
	case NODE_RETRY_SEG:
	case NODE_DONE_SEG:
		ref.token = "";
		break;
	case NODE_MOVED_TASK:
	case NODE_INBOX_TASK:
		ref.seg = node->kind == NODE_INBOX_TASK ? SEG_INBOX : SEG_MOVED;
		ref.token = node->text;
		break;
	case NODE_CLASS:
	case NODE_KEY:
		ref.seg = SEG_HASHED;
		ref.token = arena_printf(&refs->arena, "%016" PRIx64, node->hash);
		break;
	case NODE_INBOX:
		ref.seg = SEG_INBOX;
		ref.token = "/";
		break;
	case NODE_QUEUE:
		ref.seg = SEG_QUEUE;
		ref.token = "/";
		break;
	default:
		return;
	}

	refs_put(refs, ref);
}

void
refs_sort(struct refs *refs)
{
	if (refs->count)
		qsort(refs->list, (size_t)refs->count, sizeof *refs->list, compare_refs);
}

const struct ref *
refs_find(const struct refs *refs, const char *queue, uint32_t seg, const char *token, enum node_kind kind)
{
	struct ref key = { queue, seg, token, kind, 0 };

	if (refs->count)
		return bsearch(&key, refs->list, (size_t)refs->count, sizeof key, compare_refs);
	return NULL;
}

const struct ref *
refs_hashed(const struct refs *refs, const char *queue, uint64_t hash, enum node_kind kind)
{
	char token[17];

	snprintf(token, sizeof token, "%016" PRIx64, hash);
	return refs_find(refs, queue, SEG_HASHED, token, kind);
}

void
refs_free(struct refs *refs)
{
	free(refs->list);
	arena_free(&refs->arena);
	*refs = (struct refs){ .count = 0 };
}
