/* SPDX-License-Identifier: Apache-2.0 */
/*
 * export.c: admin.export, which returns the whole tree as lines of JSON.
 */
#include "config.h"

#include <string.h>

#include "codec/dump.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/methods/admin/single.h"
#include "lib/methods/admin/tree.h"
#include "zk/pin_set.h"

/* The line is passed as text, because an import identifies its file by a hash of the exact bytes. */
static void
emit_line(struct zkq_call *call, const struct dump *dump)
{
	struct arena arena = { 0 };
	size_t len;
	const char *text = dump_encode(&arena, dump, &len);
	json_t *item = json_object();

	put_bytes(item, "line", text, len);
	arena_free(&arena);
	call_emit(call, item);
}

/*
 * Returns whether to leave the znode out of the export. An untrusted record must be left out, because an import creates
 * each znode anew, which would make the record trusted.
 */
static bool
is_omitted(const struct tree_node *node)
{
	return node->denied || (node->trust == ZNODE_UNTRUSTED && trust_is_user_record(node->node.kind));
}

/* ACL pins depend on the keys of the tree, and their names are secret. Their grandparent may have other contents. */
static bool
is_only_for_pins(const struct tree *tree, const struct tree_node *node)
{
	const char *path = tree_below(tree, node);

	if (strcmp(path, PIN_GRANDPARENT) != 0)
		return pin_set_owns_path(path);
	if (node->len || node->stat.children != 1)
		return false;
	for (int i = 0; i < tree->count; i++)
		if (strcmp(tree_below(tree, &tree->list[i]), PIN_PARENT) == 0)
			return true;
	return false;
}

static int
emit_tree(struct zkq_call *call, const struct tree *tree)
{
	const struct dump head = {
		.kind = DUMP_HEAD, .root = call->handle->root, .by = call->by, .at_wall_ms = link_wall_ms()
	};
	struct dump end = { .kind = DUMP_END };
	int omitted = 0;

	emit_line(call, &head);
	for (int i = 0; i < tree->count; i++) {
		const struct tree_node *node = &tree->list[i];
		struct dump dump = { .kind = DUMP_ZNODE,
			.path = tree_below(tree, node),
			.data = node->data,
			.len = node->len,
			.stat = node->stat,
			.acl = node->acl,
			.acl_count = node->acl_count };

		if (call->cancelled)
			return ZKQ_ECANCELLED;
		if (node->forged) /* an import would believe it, and the export is complete without it */
			continue;
		if (is_only_for_pins(tree, node))
			continue;
		if (is_omitted(node)) {
			omitted++;
			continue;
		}
		if (node->known && node_has_token(node->node.kind))
			dump.len = 0; /* a token is a secret, and is useless after an import */
		if (node->known && node->node.kind == NODE_STORE)
			put_bool(call->reply, "has_store", node->len > 0);
		emit_line(call, &dump);
		end.count++;
	}

	emit_line(call, &end);
	put_int(call->reply, "znodes", end.count);
	put_int(call->reply, "omitted", omitted);
	return ZKQ_OK;
}

static int
export_tree(struct zkq_call *call, const json_t *request)
{
	struct tree tree;
	int error = tree_read(&tree, call, true);

	if (error == ZKQ_OK)
		error = emit_tree(call, &tree);
	tree_free(&tree);
	return error;
}

const struct method method_admin_export = {
	.name = "admin.export",
	.params = (const struct param[]){ { .name = "progress", .type = PARAM_BOOLEAN }, { 0 } },
	.run = export_tree,
	.reads = true,
	.items = true,
	.timeout_ms = TREE_TIMEOUT_MS,
	.admin = true,
	.any_root = true,
};
