/* SPDX-License-Identifier: Apache-2.0 */
/*
 * range.c: claims of many tasks in one znode (core/model/node.h). It claims those of them that are live, so each that
 * ends leaves it by its task's end alone, and the last one deletes it. What goes back, or is to carry a mark or a
 * message, needs a znode of its own, or none: then the old one is deleted, and others are made for those that stay, in
 * the same multi.
 */
#include <assert.h>

#include "core/worker/state.h"

bool
range_split(struct worker *worker, struct claim *claim)
{
	if (claim->node.together <= 1)
		return false;
	claim->split = worker->finish.split_wanted = true;
	return true;
}

/* How one leaves, or stays. */
enum claim_exit {
	WAY_OVER,
	WAY_BACK,
	WAY_SPLIT,
	WAY_STAYS
};

static enum claim_exit
exit_of(const struct worker *worker, uint64_t n)
{
	const struct claim *claim = claim_find(worker, n);

	if (resolved_has(&worker->resolved, n))
		return WAY_OVER;
	if (claim && claim->state == CLAIM_LEAVING)
		return claim->leave == LEAVE_RETURN ? WAY_BACK : WAY_OVER;
	return claim && claim->split ? WAY_SPLIT : WAY_STAYS;
}

/* Makes a znode of the claims from one place to before another. */
static void
range_make(struct worker *worker, struct zk_request *multi, const struct node *znode, int from, int to)
{
	const struct node first = claim_at(znode, from), node = claim_of_many(&first, to - from);

	assert(from >= 0 && from < to && to <= znode->together);
	add_create(worker->plan, multi, node, 0, NULL);
	for (int place = from; place < to; place++) {
		struct claim *claim = claim_find(worker, znode->n + (uint64_t)place);

		if (!claim)
			continue;
		claim->moving = true;
		claim->to_together = node.together;
		claim->to_place = (uint16_t)(place - from);
	}
}

static void
recreate_ranges(struct worker *worker, struct zk_request *multi, const struct node *znode)
{
	int from = 0, staying = 0;

	for (int place = 0; place <= znode->together; place++) {
		const enum claim_exit way =
		    place < znode->together ? exit_of(worker, znode->n + (uint64_t)place) : WAY_BACK;

		staying += way == WAY_STAYS;
		if (way != WAY_BACK && way != WAY_SPLIT)
			continue;
		if (staying)
			range_make(worker, multi, znode, from, place);
		if (way == WAY_SPLIT)
			range_make(worker, multi, znode, place, place + 1);
		from = place + 1;
		staying = 0;
	}
}

/* "split": check the claim of many tasks, or delete it and create claims for those that stay. */
static void
add_split(struct worker *worker, struct zk_request *multi, const struct node *znode)
{
	bool anew = false, empty = true;

	assert(znode->together > 1);
	for (int place = 0; place < znode->together; place++) {
		const enum claim_exit way = exit_of(worker, znode->n + (uint64_t)place);

		anew |= way == WAY_BACK || way == WAY_SPLIT;
		empty &= way == WAY_OVER || way == WAY_BACK;
	}
	if (empty || anew)
		add_delete(worker->plan, multi, *znode, ANY_VERSION);
	else
		add_check(worker->plan, multi, *znode, ANY_VERSION);
	if (!empty && anew)
		recreate_ranges(worker, multi, znode);
}

void
range_leave(struct worker *worker, struct zk_request *multi)
{
	struct node znode = { .together = 0 };
	int splits = 0;

	assert(multi->item == -1);
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->split && ++splits > SPLITS_MAX)
			claim->split = false; /* asked for again */
		if (claim->node.together <= 1 || (claim->state != CLAIM_LEAVING && !claim->split) ||
		    claim_same_znode(&claim->node, &znode))
			continue;
		znode = claim_at(&claim->node, 0);
		add_split(worker, multi, &znode);
	}
	worker->finish.split_wanted = false;
}

void
range_left(struct worker *worker, bool applied)
{
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (claim->moving && applied) {
			claim->node.together = claim->to_together;
			claim->node.place = claim->to_place;
		}
		claim->moving = claim->split = false;
	}
}
