/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.h: reads a whole tree into memory, for export and fsck.
 *
 * The result is not a consistent snapshot, because tasks move meanwhile. But the parts of the tree are read in the
 * order in which tasks pass through them: claims, inbox, tasks, and then the rest with done. So a task that
 * existed when the reading began is found in one place, or in two if it moved, but never in none. The records of jobs
 * are read before the tasks, so a job that is found as accepted had all its members by then.
 */
#pragma once

#include "lib/handle/requests.h"

struct tree_node {
	const char *path; /* the absolute path; NUL-terminated, like data */
	bool known;       /* node is valid; otherwise this is a foreign znode */
	struct node node; /* text points into path */
	const char *data;
	size_t len;
	struct znode_stat stat;
	const struct raw_acl *acl;
	int acl_count;
	bool forged;            /* a claim for a queue that its worker may not serve; it counts as a foreign znode */
	bool denied;            /* permission was denied, so there is no data */
	enum znode_trust trust; /* whether a client without a key could have written it; not set by tree_read_frame() */
};

struct tree {
	struct zkq *handle;
	json_t *vanished;   /* by the path of a segment: the set of the tokens that were listed, but then not found */
	struct arena arena; /* all strings */
	struct tree_node *list; /* in the order of reading; parents before their children */
	int count, room;
	bool want_acl;
	/* Only during the reading: */
	struct zkq_call *call;
	struct tree_node *pending; /* the znodes still to be visited */
	int pending_count, pending_room;
	int wave;
	bool frame; /* only the frame is read; see tree_read_frame() */
	enum rc root_rc;
};

/*
 * Returns ZKQ_ENOAUTH, and adds a hint to the call's error, if the tree has access keys and this client has no valid
 * admin key; otherwise ZKQ_OK. The keys of the tree are known only after the call has received a reply.
 */
int tree_require_admin_key(struct zkq_call *call);
/*
 * Reads everything below the root of the handle. If the request of the call has "progress", emits progress items.
 * Returns ZKQ_OK, ZKQ_ENOTREE, ZKQ_ENOAUTH if the root is unreadable or the admin key is missing, or an error of
 * call_drain(). Call tree_free() in any case.
 */
int tree_read(struct tree *tree, struct zkq_call *call, bool want_acl);
/*
 * Reads only the frame: the parent znodes of the tree and of each queue, the records of the queues, and their open
 * segments. Costs 7 requests for each queue, however large it is.
 */
int tree_read_frame(struct tree *tree, struct zkq_call *call);
void tree_free(struct tree *tree);
/* Returns the node's path relative to the root, or "" for the root itself. */
const char *tree_below(const struct tree *tree, const struct tree_node *node);
