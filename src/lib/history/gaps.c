/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gaps.c: combines the leader's note of removed results, the store's notes of missing records, and the last restore.
 */
#include "config.h"

#include "lib/history/gaps.h"

#include <stdlib.h>

#include "core/model/horizon.h"
#include "lib/handle/error.h"
#include "lib/handle/requests.h"
#include "lib/history/reach.h"

const char *
missing_cause_word(enum missing_cause cause)
{
	static const char *const words[] = {
		[MISSING_UNRECORDED] = "unrecorded",
		[MISSING_LOST] = "lost",
		[MISSING_DELETED] = "deleted",
	};

	return words[cause];
}

static int
compare_periods(const void *a, const void *b)
{
	const struct missing_period *one = a, *other = b;

	if (one->from_ms != other->from_ms)
		return one->from_ms < other->from_ms ? -1 : 1;
	return (int)one->cause - (int)other->cause;
}

int
history_read_gaps(struct zkq_call *call, const char *queue, const struct missing_period **periods, int *count)
{
	const struct zk_reply *root = call_get(call, node_plain(NODE_ROOT), REC_ROOT);
	const struct reach reach = reach_request(call, queue);
	const struct zk_reply *settings = reach.settings, *done = reach.done;
	const struct zk_reply *note = call_get(call, node_of_queue(NODE_CURSORS, queue), REC_GAPS);
	const struct zk_reply *store = call_get(call, node_of_queue(NODE_STOREKEYS, queue), REC_STORE);
	struct missing_period *list = arena_alloc(&call->arena, (2 * HISTORY_GAPS_MAX + 2) * sizeof *list);
	const int error = call_await_optional(call, done);

	*periods = list;
	*count = 0;
	if (error != ZKQ_OK)
		return error;
	if (settings->rc != RC_OK)
		return settings->rc == RC_NONODE ? ZKQ_ENOQUEUE : error_of_rc(settings->rc);

	if (reach_has_records(call, reach, 0) && has_record(note) && note->stat.length > 0) {
		for (int i = 0; i < note->record.gaps.count; i++) {
			const struct history_gap gap = note->record.gaps.list[i];

			list[(*count)++] = (struct missing_period){ gap.from_ms, gap.until_ms,
				gap.lost ? MISSING_LOST : MISSING_UNRECORDED, GAP_OF_REMOVAL };
		}
	} else if (horizon_of(done) > 0) {
		list[(*count)++] = (struct missing_period){ 0, horizon_of(done), MISSING_UNRECORDED, GAP_OF_REMOVAL };
	}
	if (has_record(store) && store->record.store.history_since_ms)
		list[(*count)++] =
		    (struct missing_period){ 0, store->record.store.history_since_ms, MISSING_DELETED, GAP_OF_REMOVAL };
	for (int i = 0; has_record(store) && i < store->record.store.loss_count; i++) {
		const struct history_gap loss = store->record.store.losses[i];

		list[(*count)++] = (struct missing_period){ loss.from_ms, loss.until_ms, MISSING_LOST, GAP_OF_STORE };
	}
	/* A restore loses the results that the store has not yet recorded, and the age of its copy is unknown. */
	if (has_record(root) && root->record.root.restored_ms > settings->stat.ctime_ms)
		list[(*count)++] =
		    (struct missing_period){ 0, root->record.root.restored_ms, MISSING_LOST, GAP_OF_RESTORE };
	qsort(list, (size_t)*count, sizeof *list, compare_periods);
	return ZKQ_OK;
}
