/* SPDX-License-Identifier: Apache-2.0 */
/*
 * range.c: expands range znodes into single claims; see range.h.
 */
#include "tests/audit/checker/range.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task.h"

struct range { /* a znode that claims several tasks */
	char *path;
	int held;           /* number of its claims that still exist */
	bool known;         /* all of its claims are known */
	struct range *next; /* next range in audit->empty_ranges */
};

enum claim_outcome {
	FATE_TAKEN, /* the claim is returned or revoked, if it exists */
	FATE_ENDS,  /* the claim ends with its task */
	FATE_MOVES,
};

/* A range znode that the current transaction checks or deletes. */
struct held {
	const struct node *node;
	bool deleted;
	uint8_t fates[MULTI_TASKS_MAX]; /* enum claim_outcome for each position in the range */
};

struct expansion {
	struct txn txn; /* the rewritten transaction, which owns its array of changes */
	struct node *nodes;
	char **paths; /* paths allocated here; NULL = the path is in the log's buffer */
	struct held *held;
	int held_count, held_room;
};

static bool
is_range(const struct node *node)
{
	return node->kind == NODE_CLAIM && node->range_size > 1;
}

/* Only the worker itself may move claims to another znode. */
static bool
may_move(const struct step *step)
{
	return step->actor == ACTOR_WORKER || step->actor == ACTOR_LEFT;
}

/* Returns the claim at that position in the range, as if it had a znode of its own. */
static struct node
single_claim(const struct node *znode, int place)
{
	struct node one = claim_at(znode, place);

	one.range_size = one.range_index = 0;
	return one;
}

static bool
write_path(const struct step *step, const struct node *one, char path[PATH_BUFFER])
{
	return path_write(step->audit->options.root, one, false, path, PATH_BUFFER) >= 0;
}

static struct claim *
find_claim(const struct step *step, const struct node *one)
{
	char path[PATH_BUFFER];

	return write_path(step, one, path) ? task_claim(step->audit, path) : NULL;
}

/* ---- building the rewritten transaction ---- */

static void
range_add(struct expansion *expansion, const struct change *change, const struct node *node)
{
	struct txn *txn = &expansion->txn;
	const int at = txn->count++;

	if (at == txn->room) {
		txn->room = txn->room ? txn->room * 2 : 64;
		txn->changes = xreallocarray(txn->changes, (size_t)txn->room, sizeof *txn->changes);
		expansion->nodes = xreallocarray(expansion->nodes, (size_t)txn->room, sizeof *expansion->nodes);
		expansion->paths = xreallocarray(expansion->paths, (size_t)txn->room, sizeof *expansion->paths);
	}
	txn->changes[at] = *change;
	expansion->nodes[at] = *node;
	expansion->paths[at] = NULL;
}

static void
add_one(const struct step *step, struct expansion *expansion, enum change_kind kind, const struct node *one)
{
	char path[PATH_BUFFER];

	if (!write_path(step, one, path))
		return;
	char *own = xstrdup(path);
	range_add(expansion, &(struct change){ .kind = kind, .path = own }, one);
	expansion->paths[expansion->txn.count - 1] = own;
}

static struct expansion *
range_begin(struct step *step)
{
	struct expansion *expansion = step->audit->expansion;

	if (!expansion)
		expansion = step->audit->expansion = xcalloc(1, sizeof *expansion);
	for (int i = 0; i < expansion->txn.count; i++)
		free(expansion->paths[i]);
	const struct txn own = expansion->txn;
	expansion->txn = *step->txn;
	expansion->txn.changes = own.changes;
	expansion->txn.room = own.room;
	expansion->txn.count = expansion->held_count = 0;
	for (int i = 0; i < step->txn->count; i++) {
		const enum change_kind kind = step->txn->changes[i].kind;

		if (!is_range(&step->nodes[i]) || (kind != CHANGE_CHECK && kind != CHANGE_DELETE))
			continue;
		if (expansion->held_count == expansion->held_room) {
			expansion->held_room = expansion->held_room ? expansion->held_room * 2 : 8;
			expansion->held =
			    xreallocarray(expansion->held, (size_t)expansion->held_room, sizeof *expansion->held);
		}
		expansion->held[expansion->held_count++] =
		    (struct held){ .node = &step->nodes[i], .deleted = kind == CHANGE_DELETE };
	}
	return expansion;
}

/* ---- identifying the affected claims ---- */

/* Finds the range that claims the task, and stores the task's position in *place. Returns NULL if there is none. */
static struct held *
find_task(struct expansion *expansion, const struct node *task, int *place)
{
	for (int i = 0; i < expansion->held_count; i++) {
		struct held *held = &expansion->held[i];
		const uint32_t at = task->task.seq - held->node->task.seq;

		if (at < held->node->range_size && task->seg == held->node->seg &&
		    strcmp(task->queue, held->node->queue) == 0 &&
		    strcmp(claim_at(held->node, (int)at).task.token, task->task.token) == 0) {
			*place = (int)at;
			return held;
		}
	}
	return NULL;
}

/* Finds the identical claim in a range that this transaction deletes, which means that the claim is being moved. */
static struct held *
find_same(const struct step *step, struct expansion *expansion, const struct node *one, int *place)
{
	char path[PATH_BUFFER], before[PATH_BUFFER];

	for (int i = 0; i < expansion->held_count && may_move(step); i++) {
		struct held *held = &expansion->held[i];
		const uint64_t at = one->n - held->node->n;

		if (!held->deleted || at >= held->node->range_size)
			continue;
		const struct node same = single_claim(held->node, (int)at);
		if (write_path(step, one, path) && write_path(step, &same, before) && strcmp(path, before) == 0) {
			*place = (int)at;
			return held;
		}
	}
	return NULL;
}

/* Returns true if the change ends a task. The leader also deletes and recreates a task to change its priority. */
static bool
task_ends(const struct step *step, int at)
{
	const struct node *node = &step->nodes[at];

	return node->kind == NODE_TASK && step->txn->changes[at].kind == CHANGE_DELETE &&
	    (step->actor != ACTOR_LEADER || !step_find_same(step, CHANGE_CREATE, NODE_TASK, node));
}

static void
set_outcomes(struct step *step, struct expansion *expansion)
{
	int place;

	for (step->at = 0; step->at < step->txn->count; step->at++) {
		const struct node *node = &step->nodes[step->at];
		struct held *held = task_ends(step, step->at) ? find_task(expansion, node, &place) : NULL;

		if (held)
			held->fates[place] = FATE_ENDS;
		if (node->kind != NODE_CLAIM || step->txn->changes[step->at].kind != CHANGE_CREATE)
			continue;
		for (int i = 0; i < claim_count(node); i++) {
			const struct node one = single_claim(node, i);

			held = find_same(step, expansion, &one, &place);
			if (held && held->fates[place] == FATE_TAKEN)
				held->fates[place] = FATE_MOVES;
		}
	}
	step->at = 0;
}

/*
 * Returns true if deleting the range removes this claim. If the range predates the log, its remaining claims are
 * unknown, and are inferred from the retry records that the transaction writes.
 */
static bool
is_taken(const struct step *step, const struct node *one)
{
	return find_claim(step, one) ||
	    (!step->audit->totals.whole &&
		(step_find_same(step, CHANGE_CREATE, NODE_RETRY, one) ||
		    step_find_same(step, CHANGE_SET, NODE_RETRY, one)));
}

static void
add_taken(const struct step *step, struct expansion *expansion, const struct node *znode)
{
	const struct held *held = expansion->held;

	while (held->node != znode)
		held++;
	for (int place = 0; place < znode->range_size; place++) {
		const struct node one = single_claim(znode, place);

		if (held->fates[place] == FATE_TAKEN && is_taken(step, &one))
			add_one(step, expansion, CHANGE_DELETE, &one);
	}
}

static void
add_assigned(const struct step *step, struct expansion *expansion, const struct node *znode)
{
	int before;

	for (int place = 0; place < claim_count(znode); place++) {
		const struct node one = single_claim(znode, place);

		if (!find_same(step, expansion, &one, &before))
			add_one(step, expansion, CHANGE_CREATE, &one);
	}
}

void
range_expand(struct step *step)
{
	bool many = false;
	int place;

	for (int i = 0; i < step->txn->count && !many; i++)
		many = is_range(&step->nodes[i]);
	if (!many)
		return;
	struct expansion *expansion = range_begin(step);
	set_outcomes(step, expansion);
	for (step->at = 0; step->at < step->txn->count; step->at++) {
		const struct node *node = &step->nodes[step->at];
		const struct change *change = &step->txn->changes[step->at];
		const struct held *held = task_ends(step, step->at) ? find_task(expansion, node, &place) : NULL;

		if (held) {
			const struct node one = single_claim(held->node, place);

			add_one(step, expansion, CHANGE_DELETE, &one);
		}
		if (node->kind == NODE_CLAIM && change->kind == CHANGE_CREATE)
			add_assigned(step, expansion, node);
		else if (is_range(node) && change->kind == CHANGE_DELETE)
			add_taken(step, expansion, node);
		else
			range_add(expansion, change, node);
	}
	step->txn = &expansion->txn;
	step->nodes = expansion->nodes;
	step->at = 0;
}

/* ---- contents of ranges ---- */

static void
free_range(struct range *range)
{
	free(range->path);
	free(range);
}

void
audit_range_remove_claim(struct audit *audit, struct claim *claim)
{
	struct range *range = claim->range;

	claim->range = NULL;
	if (!range || --range->held > 0)
		return;
	range->next = audit->empty_ranges;
	audit->empty_ranges = range;
}

/* Handles the creation of a range znode by attaching its claims to it. */
static void
range_join(struct step *step, const struct change *change, const struct node *znode)
{
	struct range *range = xcalloc(1, sizeof *range);
	const struct task *task = NULL;

	range->path = xstrdup(change->path);
	range->known = true;
	for (int place = 0; place < claim_count(znode); place++) {
		const struct node one = single_claim(znode, place);
		struct claim *claim = find_claim(step, &one);

		range->known &= claim || step->audit->totals.whole;
		if (!claim)
			continue;
		audit_range_remove_claim(step->audit, claim);
		claim->range = range;
		range->held++;
		task = claim->task;
	}
	if (change->len > 0)
		session_fault(step, "I4", "%s has data, although it claims several tasks", change->path);
	if (task && task_is_marked(step->audit, task))
		session_fault(step, "I9", "%s claims several tasks; none of them can be marked as started",
		    change->path);
	if (range->held)
		return;
	if (range->known)
		session_fault(step, "I20", "%s is created without claiming any task", change->path);
	free_range(range);
}

static bool
is_deleted(const struct txn *txn, const char *path)
{
	for (int i = 0; i < txn->count; i++)
		if (txn->changes[i].kind == CHANGE_DELETE && strcmp(txn->changes[i].path, path) == 0)
			return true;
	return false;
}

void
range_check(struct step *step, const struct txn *txn, const struct node *nodes)
{
	struct audit *audit = step->audit;
	struct range *empty;

	for (int i = 0; i < txn->count && step->txn != txn; i++) {
		struct claim *claim;

		if (nodes[i].kind != NODE_CLAIM || txn->changes[i].kind != CHANGE_CREATE)
			continue;
		if (is_range(&nodes[i]))
			range_join(step, &txn->changes[i], &nodes[i]);
		else if ((claim = find_claim(step, &nodes[i])))
			audit_range_remove_claim(audit, claim);
	}
	while ((empty = audit->empty_ranges)) {
		audit->empty_ranges = empty->next;
		if (empty->known && !is_deleted(txn, empty->path))
			session_fault(step, "I20", "%s no longer claims any task, but is not deleted", empty->path);
		free_range(empty);
	}
}

void
range_forget_all(struct audit *audit)
{
	struct range *empty;

	while ((empty = audit->empty_ranges)) {
		audit->empty_ranges = empty->next;
		free_range(empty);
	}
}

void
range_free(struct audit *audit)
{
	struct expansion *expansion = audit->expansion;

	if (!expansion)
		return;
	for (int i = 0; i < expansion->txn.count; i++)
		free(expansion->paths[i]);
	free(expansion->paths);
	txn_free(&expansion->txn);
	free(expansion->nodes);
	free(expansion->held);
	free(expansion);
}
