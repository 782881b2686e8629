/* SPDX-License-Identifier: Apache-2.0 */
/*
 * invariants.c: checks the invariants that span several znodes, and runs all other checks.
 */
#include "config.h"

#include "lib/methods/admin/invariants.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

/*
 * Returns whether the znode belongs to a deleted queue. Such znodes are removed in any order, so no invariant applies
 * to them. Claims are still checked, because a deleted queue must have none.
 */
static bool
is_of_deleted_queue(const struct inspection *state, const struct node *node)
{
	return *node->queue && node->kind != NODE_QUEUE && node->kind != NODE_CLAIM &&
	    violation_ending(state, node->queue) == DELETED;
}

/* ---- tasks ---- */

/* All znodes about one task; NULL = it has none of that kind. */
struct group {
	const struct ref *of; /* has the id of the task */
	const struct tree_node *task, *result, *label, *retry;
	const struct tree_node *about;          /* a condition or a request */
	const struct tree_node *claim, *second; /* second is another claim, which must not exist */
};

/* Returns whether the request lists its tasks. If it does, its name is not the token of a task. */
static bool
names_tasks(const struct tree_node *request)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	const bool names = request->denied ||
	    (violation_decode(&arena, request, REC_REQUEST, &record, &why) && record.request.task_count);

	arena_free(&arena);
	return names;
}

static bool
is_same_task(const struct ref *ref, const struct ref *other)
{
	return ref->seg == other->seg && strcmp(ref->token, other->token) == 0 && strcmp(ref->queue, other->queue) == 0;
}

/* Collects the sorted refs from first on that have the same id, and sets *next to the position after them. */
static struct group
group_of(const struct inspection *state, int first, int *next)
{
	const struct ref *refs = state->refs.list;
	struct group group = { .of = &refs[first] };
	int i = first;

	for (; i < state->refs.count && is_same_task(&refs[i], &refs[first]); i++) {
		const struct tree_node *node = &state->tree->list[refs[i].index];

		switch (refs[i].kind) {
		case NODE_TASK:
			group.task = node;
			break;
		case NODE_RESULT:
			group.result = node;
			break;
		case NODE_LABEL:
			group.label = node;
			break;
		case NODE_RETRY:
			group.retry = node;
			break;
		case NODE_CONDITION:
			group.about = node;
			break;
		case NODE_REQUEST:
			if (!names_tasks(node))
				group.about = node;
			break;
		case NODE_CLAIM:
			if (node->node.range_size > 1 &&
			    !violation_find(state, refs[i].queue, refs[i].seg, refs[i].token, NODE_TASK))
				break; /* a claim range may still name a task that has ended */
			group.second = group.claim;
			group.claim = node;
			break;
		default:
			break;
		}
	}

	*next = i;
	return group;
}

/* Returns advice on how to make the worker return its claims. */
static const char *
return_claims_advice(const struct inspection *state, const struct tree_node *claim)
{
	if (!inspect_claim_is_live(state, &claim->node))
		return "no action needed: the leader revokes the claims of a lost worker";
	return arena_printf(&state->broken->arena, "zkq worker drain --wait --mode=requeue %s", claim->node.worker);
}

static void
check_claims(const struct inspection *state, const struct group *group)
{
	if (group->second)
		violation_add(state, VIOLATION_TWO_CLAIMS, group->second->path,
		    arena_printf(&state->broken->arena, "task %s.%u.%s has two claims: it may run twice",
			group->of->queue, group->of->seg, group->of->token),
		    return_claims_advice(state, group->second));
	if (group->claim && !group->task)
		inspect_taskless(state, group->claim, "claims a task that does not exist");
}

static void
check_places(const struct inspection *state, const struct group *group)
{
	if (group->label && group->task && !group->result)
		violation_add_destructive(state, VIOLATION_LIVE_AND_ENDED, group->label,
		    "labels the result of a task that is live, which may keep the task from ending", "delete it");
	if (!group->task || !group->result)
		return;

	struct violation *one = violation_add(state, VIOLATION_LIVE_AND_ENDED, group->task->path,
	    "is live, but also in done", "delete it from tasks: it has ended");
	if (group->claim) {
		one->advice = return_claims_advice(state, group->claim);
		return;
	}

	violation_check(one, group->result);
	violation_delete(one, group->task);
}

static void
check_task(const struct inspection *state, const struct group *group)
{
	state->broken->tasks += group->task != NULL;
	state->broken->results += group->result != NULL;
	state->broken->claims += group->claim != NULL;
	check_claims(state, group);
	check_places(state, group);
	if (group->retry && !group->task) {
		struct violation *one = violation_add(state, VIOLATION_ORPHANED_RETRY, group->retry->path,
		    "belongs to a task that is not live", "delete it");

		violation_delete(one, group->retry);
	}

	if (group->about && !group->task)
		violation_add(state, VIOLATION_ORPHANED_REQUEST, group->about->path,
		    "refers to a task that is not live", "no action needed: the leader removes it");
}

/* ---- parent znodes ---- */

static bool
znode_exists(const struct inspection *state, const struct node *wanted)
{
	for (int i = 0; i < state->tree->count; i++) {
		const struct tree_node *node = &state->tree->list[i];

		if (node->known && node->node.kind == wanted->kind && strcmp(node->node.queue, wanted->queue) == 0)
			return true;
	}
	return false;
}

static void
check_dir(const struct inspection *state, struct node node)
{
	const char *path = violation_path(state, node);
	const bool has_data = node.kind == NODE_TASKS || node.kind == NODE_SIGNING_KEY;

	if (znode_exists(state, &node))
		return;

	struct violation *one = violation_add(state, VIOLATION_MISSING_ZNODE, path, "is missing",
	    has_data ? "start a dispatcher, which recreates it within seconds" : "create it");
	if (!has_data)
		violation_create(state, one, node, NULL);
}

static void
check_dirs(const struct inspection *state)
{
	for (int i = 1; i < TREE_PARTS; i++) /* the root exists */
		check_dir(state, tree_part(i));

	for (int i = 0; i < state->tree->count; i++) {
		const struct tree_node *node = &state->tree->list[i];

		if (!node->known || node->node.kind != NODE_QUEUE)
			continue;

		enum deletion_state ending = violation_ending(state, node->node.queue);
		if (ending == DELETED)
			continue;
		check_dir(state, node_of_queue(NODE_TASKS, node->node.queue));
		for (int k = 0; k < QUEUE_PARTS; k++) {
			const struct node part = queue_part(node->node.queue, k);

			/* a queue that is being deleted has no inbox */
			if (ending == LASTING || part.kind != NODE_INBOX)
				check_dir(state, part);
		}
	}
}

/* ---- the whole tree ---- */

static void
find_deleted_queues(struct inspection *state)
{
	const struct tree *tree = state->tree;
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	for (int i = 0; i < tree->count; i++) {
		const struct tree_node *node = &tree->list[i];

		if (!node->known || node->node.kind != NODE_QUEUE)
			continue;
		if (!violation_decode(&arena, node, REC_QUEUE, &record, &why))
			continue;

		if (record.queue.deleted)
			state->endings[state->ending_count++] = (struct deleted_queue){ node->node.queue, DELETED };
		else if (record.queue.deleting)
			state->endings[state->ending_count++] = (struct deleted_queue){ node->node.queue, DELETING };
	}
	arena_free(&arena);
}

/*
 * Reports a root without a record of zkq, and returns whether it has done so. Nothing else shows whose znodes these
 * are, so no other finding may propose to change them.
 */
static bool
report_foreign_root(const struct inspection *state)
{
	const struct tree *tree = state->tree;
	struct keys keys = { 0 };

	for (int i = 0; i < tree->count; i++)
		if (tree->list[i].known && tree->list[i].node.kind == NODE_ROOT)
			acl_read_keys(&keys, tree->list[i].data, tree->list[i].len, "");

	const bool is_foreign = keys.is_foreign;

	acl_free_keys(&keys);
	if (is_foreign)
		violation_add(state, VIOLATION_INVALID_RECORD, tree->handle->root,
		    "cannot be read: the record of zkq is missing or damaged, so nothing below it is checked",
		    "if this root belongs to another application, choose another one. "
		    "If it is a zkq tree, " ROOT_RECORD_ADVICE);
	return is_foreign;
}

static void
check_all(struct inspection *state)
{
	const struct tree *tree = state->tree;

	if (report_foreign_root(state))
		return;
	find_deleted_queues(state);
	for (int i = 0; i < tree->count; i++)
		if (tree->list[i].known && !is_of_deleted_queue(state, &tree->list[i].node))
			refs_add(&state->refs, &tree->list[i].node, i);
	refs_sort(&state->refs);

	check_dirs(state);
	inspect_pins(state);
	for (int i = 0; i < tree->count; i++)
		if (!tree->list[i].known || !is_of_deleted_queue(state, &tree->list[i].node))
			inspect_znode(state, &tree->list[i]);

	for (int first = 0, next; first < state->refs.count; first = next) {
		const struct group group = group_of(state, first, &next);

		check_task(state, &group);
	}

	for (int i = 0; i < tree->count; i++)
		if (tree->list[i].known && tree->list[i].node.kind == NODE_TASKS &&
		    !is_of_deleted_queue(state, &tree->list[i].node))
			inspect_queue(state, &tree->list[i]);
}

void
invariants_check(const struct tree *tree, struct violation_list *broken)
{
	struct inspection state = { .tree = tree, .broken = broken };

	*broken = (struct violation_list){ .count = 0 };
	state.items = xcalloc((size_t)tree->count + 1, sizeof *state.items);
	state.endings = xcalloc((size_t)tree->count + 1, sizeof *state.endings);
	check_all(&state);
	refs_free(&state.refs);
	free(state.items);
	free(state.endings);
}

void
invariants_free(struct violation_list *broken)
{
	free(broken->list);
	arena_free(&broken->arena);
}
