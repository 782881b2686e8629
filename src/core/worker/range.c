/* SPDX-License-Identifier: Apache-2.0 */
/*
 * range.c: handles range znodes, which hold the claims of several consecutive tasks (core/model/node.h).
 *
 * A range claims only those of its tasks that still exist. So a task that ends leaves the range without changing the
 * znode, and the last one deletes it. A claim that is returned must be removed from the range, and one that must record
 * its start or a progress message needs a znode of its own. In both cases, one transaction deletes the range and
 * creates new znodes for the claims that remain.
 */
#include <assert.h>

#include "core/worker/state.h"

bool
range_split(struct worker *worker, struct claim *claim)
{
	if (claim->node.range_size <= 1)
		return false;
	claim->split = worker->finish.split_wanted = true;
	return true;
}

/* The effect of a transaction on one claim of a range. */
enum claim_fate {
	FATE_ENDED,
	FATE_RETURNED,
	FATE_SPLIT,
	FATE_STAYS
};

static enum claim_fate
fate_of(const struct worker *worker, uint64_t n)
{
	const struct claim *claim = claim_find(worker, n);

	if (resolved_has(&worker->resolved, n))
		return FATE_ENDED;
	if (claim && claim->state == CLAIM_LEAVING)
		return claim->leave == LEAVE_RETURN ? FATE_RETURNED : FATE_ENDED;
	return claim && claim->split ? FATE_SPLIT : FATE_STAYS;
}

/* Creates a znode for the claims at positions from to to - 1 of the range. */
static void
create_range(struct worker *worker, struct zk_request *multi, const struct node *znode, int from, int to)
{
	const struct node first = claim_at(znode, from), node = claim_range(&first, to - from);

	assert(from >= 0 && from < to && to <= znode->range_size);
	add_create(worker->plan, multi, node, 0, NULL);
	for (int place = from; place < to; place++) {
		struct claim *claim = claim_find(worker, znode->n + (uint64_t)place);

		if (!claim)
			continue;
		claim->moving = true;
		claim->to_range_size = node.range_size;
		claim->to_range_index = (uint16_t)(place - from);
	}
}

static void
recreate_ranges(struct worker *worker, struct zk_request *multi, const struct node *znode)
{
	int from = 0, staying = 0;

	for (int place = 0; place <= znode->range_size; place++) {
		const enum claim_fate fate =
		    place < znode->range_size ? fate_of(worker, znode->n + (uint64_t)place) : FATE_RETURNED;

		staying += fate == FATE_STAYS;
		if (fate != FATE_RETURNED && fate != FATE_SPLIT)
			continue;
		if (staying)
			create_range(worker, multi, znode, from, place);
		if (fate == FATE_SPLIT)
			create_range(worker, multi, znode, place, place + 1);
		from = place + 1;
		staying = 0;
	}
}

/* Adds the operations of "split": check the range znode, or delete it and create znodes for the remaining claims. */
static void
add_split(struct worker *worker, struct zk_request *multi, const struct node *znode)
{
	bool recreate = false, empty = true;

	assert(znode->range_size > 1);
	for (int place = 0; place < znode->range_size; place++) {
		const enum claim_fate fate = fate_of(worker, znode->n + (uint64_t)place);

		recreate |= fate == FATE_RETURNED || fate == FATE_SPLIT;
		empty &= fate == FATE_ENDED || fate == FATE_RETURNED;
	}
	if (empty || recreate)
		add_delete(worker->plan, multi, *znode, ANY_VERSION);
	else
		add_check(worker->plan, multi, *znode, ANY_VERSION);
	if (!empty && recreate)
		recreate_ranges(worker, multi, znode);
}

void
range_add_finish_ops(struct worker *worker, struct zk_request *multi)
{
	struct node znode = { .range_size = 0 };
	int splits = 0;

	assert(multi->item == -1);
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->split && ++splits > SPLITS_MAX)
			claim->split = false; /* postponed; the claim requests the split again */
		if (claim->node.range_size <= 1 || (claim->state != CLAIM_LEAVING && !claim->split) ||
		    claim_same_znode(&claim->node, &znode))
			continue;
		znode = claim_at(&claim->node, 0);
		add_split(worker, multi, &znode);
	}
	worker->finish.split_wanted = false;
}

void
range_apply_finish(struct worker *worker, bool applied)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->moving && applied) {
			claim->node.range_size = claim->to_range_size;
			claim->node.range_index = claim->to_range_index;
		}
		claim->moving = claim->split = false;
	}
}
