/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the invariants of signatures; see signatures.h. */
#include "signatures.h"

#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/signature.h"

/* Only copies that have a signature are checked, because scenarios also create unsigned tasks by hand. */
static bool
is_valid(struct arena *arena, const char *key, const struct node *node, const struct blob *blob)
{
	const struct task_id id = task_id_of(node->queue, node->seg, node->task.token);
	struct record record;
	const char *why;

	if (node->kind == NODE_TASK)
		return blob->data[blob->len - 1] != '}' || signature_verify_task(key, &id, blob->data);
	if (!strstr(blob->data, "\"sig\":") && !strstr(blob->data, "\"sigs\":"))
		return node->kind != NODE_BATCH && node->kind != NODE_JOB_DATA;
	if (node->kind == NODE_HOOK && record_decode(arena, REC_HOOK, blob->data, blob->len, &record, &why)) {
		signature_verify_hook(key, &id, &record.hook);
		return !record.hook.rejected;
	}
	if (node->kind != NODE_RESULT)
		return true;
	return record_decode(arena, REC_RESULT, blob->data, blob->len, &record, &why) &&
	    (!record.result.task || signature_verify_task(key, &id, record.result.task)) &&
	    (!record.result.job || signature_verify_job(key, &id, &record.result.job->data));
}

static const char *
find_key(const struct tree *tree, const char *root, const char *queue)
{
	const struct node node = node_of_queue(NODE_SIGNING_KEY, queue);
	char path[PATH_BUFFER];

	path_write(root, &node, false, path, sizeof path);
	const struct znode *key = tree_find(tree, path);
	return key && key->blob ? key->blob->data : NULL;
}

void
signatures_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn)
{
	struct arena arena = { 0 };
	struct node node;

	/* The transactions of zkq that write tasks or results begin with a check; writes by hand do not. */
	if (txn->rc != RC_OK || !txn->request || !txn->request->op_count || txn->request->ops[0].kind != OP_CHECK)
		return;
	for (int i = 0; i < txn->change_count; i++) {
		const struct change *change = &txn->changes[i];

		if (change->kind == CHANGE_DELETE || !change->blob || !change->blob->len ||
		    !strstr(change->path, "/queues/") || !path_parse(root, change->path, &node))
			continue;
		const char *key = find_key(tree, root, node.queue);
		if (key && !is_valid(&arena, key, &node, change->blob))
			invariant_break(invariant, "%s has no valid signature: %.300s", change->path,
			    change->blob->data);
	}
	arena_free(&arena);
}
