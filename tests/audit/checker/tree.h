/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.h: replays one log to reconstruct the znodes after each transaction: their versions, their owners, and the tree
 * digest that the servers compute. If the log does not start with an empty tree, some znodes are unknown, and they
 * never count as contradictions.
 *
 * Znode data is not kept, so each existing znode costs about 180 bytes plus its path.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/audit/checker/txn.h"

struct tree {
	struct znode *nodes;
	struct owner *owners; /* sessions that own ephemeral znodes */
	uint64_t digest;
	int64_t digests; /* number of the server's digests that matched */
	bool whole;      /* all znodes are known; cleared after a digest mismatch */
};

/* Creates a tree. Set whole if the log begins with an empty tree. */
struct tree *tree_new(bool whole);
void audit_tree_free(struct tree *tree);

/*
 * audit_tree_apply() applies a successful transaction. If a change contradicts the tree, it calls contradict with the
 * path and a description ("is ..."), and then applies the change anyway. A NULL description means that the digest
 * differs, so the log has missing or extra transactions.
 */
typedef void tree_contradiction(void *context, const char *path, const char *what);
void audit_tree_apply(struct tree *tree, const struct txn *txn, tree_contradiction *contradict, void *context);
/* Returns the number of children of a znode, or -1 if the znode does not exist or predates the log. */
int tree_children(const struct tree *tree, const char *path);
/* tree_each_owned() calls visit for each ephemeral znode of a session, in no particular order. */
typedef void tree_visitor(void *context, const char *path);
void tree_each_owned(const struct tree *tree, int64_t session, tree_visitor *visit, void *context);
