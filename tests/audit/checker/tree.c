/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.c: replays transactions on a model of ZooKeeper's data tree; see tree.h.
 */
#include "tests/audit/checker/tree.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <zlib.h>

#include "core/util/alloc.h"

struct znode {
	UT_hash_handle hh;
	int64_t owner;
	int64_t czxid, mzxid, pzxid, ctime, mtime;
	int32_t version, cversion, aversion; /* UNKNOWN until the log shows them */
	int32_t children;
	uint32_t sum;                  /* CRC of path and data; the digest extends it with the numbers above */
	uint32_t digest;               /* this znode's contribution to the tree digest */
	bool guessed;                  /* the znode predates the log, so only later changes are known */
	struct znode *next, *previous; /* list of the ephemeral znodes of the same session */
	char path[];
};

#define UNKNOWN INT32_MIN

#define MISSING "is changed or checked, but does not exist"
#define EXISTS "is created although it exists or has no parent, or is deleted although it has children"
#define VERSION "is changed or checked with the wrong version"

struct owner {
	int64_t session;
	struct znode *first;
	UT_hash_handle hh;
};

/* The context for applying one transaction. */
struct step {
	struct tree *tree;
	const struct txn *txn;
	tree_contradiction *contradict;
	void *context;
};

static void
report_contradiction(const struct step *step, const char *path, const char *what)
{
	/* The servers also change znodes below /zookeeper without a transaction. */
	if (strncmp(path, "/zookeeper", 10) != 0)
		step->contradict(step->context, path, what);
}

/* ---- digest (version 2 of org.apache.zookeeper.server.DigestCalculator) ---- */

static void
put_big_endian(unsigned char *bytes, uint64_t value, int size)
{
	for (int i = 0; i < size; i++)
		bytes[i] = (unsigned char)(value >> (size - 1 - i) * 8);
}

static bool
has_digest(const char *path)
{
	return strncmp(path, "/zookeeper/", 11) != 0;
}

/* Updates the tree digest for a new or changed znode. */
static void
update_digest(struct tree *tree, struct znode *node)
{
	unsigned char numbers[60];
	const int64_t longs[] = { node->czxid, node->mzxid, node->pzxid, node->ctime, node->mtime };
	const int32_t ints[] = { node->version, node->cversion, node->aversion };

	if (!has_digest(node->path) || !tree->whole)
		return;
	for (int i = 0; i < 5; i++)
		put_big_endian(numbers + i * 8, (uint64_t)longs[i], 8);
	for (int i = 0; i < 3; i++)
		put_big_endian(numbers + 40 + i * 4, (uint32_t)ints[i], 4);
	put_big_endian(numbers + 52, (uint64_t)node->owner, 8);
	tree->digest -= node->digest;
	node->digest = (uint32_t)crc32(node->sum, numbers, sizeof numbers);
	tree->digest += node->digest;
}

static void
set_data(struct znode *node, const char *data, int32_t len)
{
	uLong sum = crc32(0, (const Bytef *)node->path, (uInt)strlen(node->path));

	node->sum = (uint32_t)(len > 0 ? crc32(sum, (const Bytef *)data, (uInt)len) : sum);
}

/* ---- znodes ---- */

static struct znode *
find_node(const struct tree *tree, const char *path, size_t len)
{
	struct znode *node;

	HASH_FIND(hh, tree->nodes, path, len, node);
	return node;
}

static size_t
parent_len(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

static struct znode *
tree_add(struct tree *tree, const char *path, size_t len)
{
	struct znode *node = xcalloc(1, sizeof *node + len + 1);

	memcpy(node->path, path, len);
	set_data(node, NULL, 0);
	HASH_ADD(hh, tree->nodes, path[0], len, node);
	return node;
}

/* Adds a znode that predates the log, with unknown versions. */
static struct znode *
add_guessed(struct tree *tree, const char *path, size_t len)
{
	struct znode *node = tree_add(tree, path, len);

	node->guessed = true;
	node->version = node->cversion = node->aversion = UNKNOWN;
	return node;
}

static void
set_owner(struct tree *tree, struct znode *node, int64_t session)
{
	struct owner *owner;

	HASH_FIND(hh, tree->owners, &session, sizeof session, owner);
	if (!owner) {
		owner = xcalloc(1, sizeof *owner);
		owner->session = session;
		HASH_ADD(hh, tree->owners, session, sizeof owner->session, owner);
	}
	node->next = owner->first;
	if (owner->first)
		owner->first->previous = node;
	owner->first = node;
}

static void
clear_owner(struct tree *tree, struct znode *node)
{
	struct owner *owner;

	HASH_FIND(hh, tree->owners, &node->owner, sizeof node->owner, owner);
	if (!owner)
		return;
	if (node->previous)
		node->previous->next = node->next;
	else if (owner->first == node)
		owner->first = node->next;
	else
		return; /* a container znode, which is in no session's list */
	if (node->next)
		node->next->previous = node->previous;
	node->next = node->previous = NULL;
	if (owner->first)
		return;
	HASH_DEL(tree->owners, owner);
	free(owner);
}

/* ---- changes ---- */

static void
apply_create(const struct step *step, const struct change *change)
{
	struct tree *tree = step->tree;
	const struct txn *txn = step->txn;
	const size_t prefix_len = parent_len(change->path);
	struct znode *node = find_node(tree, change->path, strlen(change->path)),
		     *parent = find_node(tree, change->path, prefix_len);

	if (node && !node->guessed)
		report_contradiction(step, change->path, EXISTS);
	if (!parent && tree->whole)
		report_contradiction(step, change->path, EXISTS);
	if (!parent)
		parent = add_guessed(tree, change->path, prefix_len);
	if (!node)
		node = tree_add(tree, change->path, strlen(change->path));
	else if (node->owner)
		clear_owner(tree, node);
	node->owner = change->ephemeral ? txn->session : change->owner;
	node->czxid = node->mzxid = node->pzxid = txn->zxid;
	node->ctime = node->mtime = txn->wall_ms;
	node->version = node->cversion = node->aversion = 0;
	node->guessed = false;
	set_data(node, change->data, change->len);
	if (change->ephemeral)
		set_owner(tree, node, txn->session);
	parent->children++;
	int32_t version = change->version;

	if (version == -1)
		version = parent->cversion == UNKNOWN ? UNKNOWN : parent->cversion + 1;
	if (version > parent->cversion) {
		parent->cversion = version;
		parent->pzxid = txn->zxid;
	}
	update_digest(tree, parent);
	update_digest(tree, node);
}

static void
remove_node(struct tree *tree, struct znode *node, int64_t zxid)
{
	struct znode *parent = find_node(tree, node->path, parent_len(node->path));

	tree->digest -= node->digest;
	if (node->owner)
		clear_owner(tree, node);
	HASH_DEL(tree->nodes, node);
	if (parent) {
		parent->children--;
		if (zxid > parent->pzxid)
			parent->pzxid = zxid;
		update_digest(tree, parent);
	}
	free(node);
}

static void
apply_delete(const struct step *step, const char *path)
{
	struct znode *node = find_node(step->tree, path, strlen(path));

	if (node && node->children > 0 && step->tree->whole)
		report_contradiction(step, path, EXISTS);
	if (node)
		remove_node(step->tree, node, step->txn->zxid);
	else if (step->tree->whole)
		report_contradiction(step, path, MISSING);
}

/*
 * Returns the znode of a change or check. An unknown znode is assumed to predate the log and is added, unless the whole
 * tree is known; then a contradiction is reported and NULL is returned.
 */
static struct znode *
find_or_assume(const struct step *step, const char *path)
{
	struct znode *node = find_node(step->tree, path, strlen(path));

	if (node)
		return node;
	if (step->tree->whole) {
		report_contradiction(step, path, MISSING);
		return NULL;
	}
	return add_guessed(step->tree, path, strlen(path));
}

static void
apply_set(const struct step *step, const struct change *change)
{
	struct znode *node = find_or_assume(step, change->path);

	if (!node)
		return;
	if (node->version != UNKNOWN && change->version != node->version + 1)
		report_contradiction(step, change->path, VERSION);
	node->version = change->version;
	node->mzxid = step->txn->zxid;
	node->mtime = step->txn->wall_ms;
	set_data(node, change->data, change->len);
	update_digest(step->tree, node);
}

static void
apply_check(const struct step *step, const struct change *change)
{
	struct znode *node = find_or_assume(step, change->path);

	if (!node)
		return;
	if (node->version == UNKNOWN)
		node->version = change->version;
	else if (node->version != change->version)
		report_contradiction(step, change->path, VERSION);
}

static void
apply_change(const struct step *step, const struct change *change)
{
	struct znode *node;

	switch (change->kind) {
	case CHANGE_CREATE:
		apply_create(step, change);
		break;
	case CHANGE_DELETE:
		apply_delete(step, change->path);
		break;
	case CHANGE_SET:
		apply_set(step, change);
		break;
	case CHANGE_CHECK:
		apply_check(step, change);
		break;
	case CHANGE_ACL:
		if ((node = find_or_assume(step, change->path))) {
			node->aversion = change->version;
			update_digest(step->tree, node);
		}
		break;
	case CHANGE_ERROR:
		break;
	}
}

static void
apply_close(const struct step *step)
{
	struct tree *tree = step->tree;
	const struct txn *txn = step->txn;
	struct owner *owner;

	for (int i = 0; i < txn->count; i++) {
		struct znode *node = find_node(tree, txn->changes[i].path, strlen(txn->changes[i].path));

		if (!node && tree->whole)
			report_contradiction(step, txn->changes[i].path, MISSING);
		if (node && !node->guessed && node->owner != txn->session)
			report_contradiction(step, txn->changes[i].path,
			    "is removed with a session that does not own it");
		if (node)
			remove_node(tree, node, txn->zxid);
	}
	HASH_FIND(hh, tree->owners, &txn->session, sizeof txn->session, owner);
	while (owner && !txn->lists_ephemerals) {
		bool last = !owner->first->next;

		remove_node(tree, owner->first, txn->zxid);
		if (last)
			return;
	}
	for (struct znode *node = owner ? owner->first : NULL; node; node = node->next)
		report_contradiction(step, node->path, "is an ephemeral znode that outlives its session");
}

void
audit_tree_apply(struct tree *tree, const struct txn *txn, tree_contradiction *contradict, void *context)
{
	const struct step step = { .tree = tree, .txn = txn, .contradict = contradict, .context = context };

	if (txn->kind == TXN_CHANGES)
		for (int i = 0; i < txn->count; i++)
			apply_change(&step, &txn->changes[i]);
	else if (txn->kind == TXN_CLOSE)
		apply_close(&step);
	if (!txn->has_digest || !tree->whole)
		return;
	if (txn->digest == tree->digest) {
		tree->digests++;
		return;
	}
	report_contradiction(&step, "", NULL);
	tree->whole = false;
}

/* ---- setup and queries ---- */

struct tree *
tree_new(bool whole)
{
	static const char *const first[] = { "", "/zookeeper", "/zookeeper/quota", "/zookeeper/config" };
	struct tree *tree = xcalloc(1, sizeof *tree);

	tree->whole = whole;
	for (size_t i = 0; i < sizeof first / sizeof first[0] && whole; i++)
		update_digest(tree, tree_add(tree, first[i], strlen(first[i])));
	if (whole)
		find_node(tree, "", 0)->children = 1;
	return tree;
}

void
audit_tree_free(struct tree *tree)
{
	struct znode *node, *next_node;
	struct owner *owner, *next_owner;

	if (!tree)
		return;
	HASH_ITER (hh, tree->nodes, node, next_node) {
		HASH_DEL(tree->nodes, node);
		free(node);
	}
	HASH_ITER (hh, tree->owners, owner, next_owner) {
		HASH_DEL(tree->owners, owner);
		free(owner);
	}
	free(tree);
}

int
tree_children(const struct tree *tree, const char *path)
{
	const struct znode *node = find_node(tree, path, strlen(path));

	return node && !node->guessed ? node->children : -1;
}

void
tree_each_owned(const struct tree *tree, int64_t session, tree_visitor *visit, void *context)
{
	struct owner *owner;

	HASH_FIND(hh, tree->owners, &session, sizeof session, owner);
	for (const struct znode *node = owner ? owner->first : NULL; node; node = node->next)
		visit(context, node->path);
}
