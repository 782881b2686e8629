/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair_tree.c: recreates top-level znodes that are deleted while this dispatcher is the leader. The watch on
 * store/ also shows whether the file store is down, and those on its instances whether it is full or failing.
 */
#include <assert.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/util/utf8.h"

#define WATCH_DELAY_MS 10000 /* delay before the watches are set, because a new leader has more urgent reads */

static void
on_store_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct repair_tree_rule *rule = &tree->leader->rules.repair_tree;
	const char *problem = reply->rc == RC_OK && !reply->bad ? reply->record.store.problem : NULL;

	if (!problem || rule->store_problem[0])
		return;
	strcpy(rule->failing_store, read->node.worker);
	utf8_copy(problem, strlen(problem), rule->store_problem, sizeof rule->store_problem);
}

static void
read_stores(struct tree *tree, const struct zk_reply *listing)
{
	struct repair_tree_rule *rule = &tree->leader->rules.repair_tree;

	rule->store_down = listing->rc == RC_OK && listing->stat.length && !listing->child_count;
	rule->store_problem[0] = '\0';
	for (int i = 0; i < STORES_WATCHED; i++) {
		read_free(tree, rule->stores[i]);
		rule->stores[i] = NULL;
		if (i < listing->child_count && listing->children[i].kind == NODE_STORE_INSTANCE)
			rule->stores[i] =
			    read_start(tree, REQ_GET, listing->children[i], REC_STORE, true, on_store_read, NULL);
	}
}

static void
on_part_seen(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	if (read->node.kind == NODE_STORE)
		read_stores(tree, reply);
	if (reply->rc != RC_NONODE)
		return;
	plan_note(tree->plan, NOTE_WARNING, "tree: a top-level znode was deleted; recreating it");
	txn_create(txn_new(tree->leader, "repair", NULL, NULL), read->node, NULL);
	read_want_at(tree, read, tree->now_ms + RETRY_PAUSE_MS);
}

void
repair_tree_start(struct dispatcher *d)
{
	for (int i = 0; i < TREE_PARTS; i++) {
		const struct node part = tree_part(i);

		if (part.kind == NODE_ROOT || part.kind == NODE_CANDIDATES)
			continue; /* without these there is no leader; bootstrap.c recreates them */
		assert(!d->rules.repair_tree.parts[i]);
		d->rules.repair_tree.parts[i] = read_new(d->tree, part.kind == NODE_STORE ? REQ_LIST : REQ_EXISTS, part,
		    REC_NONE, true, on_part_seen, NULL);
		read_want_at(d->tree, d->rules.repair_tree.parts[i], d->now_ms + WATCH_DELAY_MS);
	}
}

void
repair_tree_notify(struct dispatcher *d, const struct node *node)
{
	for (int i = 0; i < TREE_PARTS; i++)
		if (tree_part(i).kind == (node->kind == NODE_STORE_INSTANCE ? NODE_STORE : node->kind))
			read_want(d->tree, d->rules.repair_tree.parts[i]);
}

void
repair_tree_run(struct dispatcher *d)
{
	enum node_kind missing = d->tree->missing;

	d->tree->missing = NODE_FOREIGN;
	for (int i = 0; missing != NODE_FOREIGN && i < TREE_PARTS; i++)
		if (tree_part(i).kind == missing && d->rules.repair_tree.parts[i]) {
			d->rules.repair_tree.parts[i]->not_before_ms = 0;
			read_want(d->tree, d->rules.repair_tree.parts[i]);
		}
}
