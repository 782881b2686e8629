/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reach.c: the one rule by which all readers decide whether a queue needs the store; see reach.h.
 */
#include "config.h"

#include "lib/history/reach.h"

#include <sys/param.h>

#include "lib/handle/ensemble_clock.h"
#include "lib/handle/requests.h"

struct reach
reach_request(struct zkq_call *call, const char *queue)
{
	struct reach reach;

	reach.settings = call_get(call, node_of_queue(NODE_QUEUE, queue), REC_QUEUE);
	reach.done = call_get(call, node_of_queue(NODE_DONE_ALL, queue), REC_REMOVALS);
	return reach;
}

bool
reach_has_history(struct reach reach)
{
	return has_record(reach.settings) && queue_has_history(&reach.settings->record.queue);
}

/* Returns what the leader has noted for a queue that may spill, or NULL. */
static const struct rec_removals *
find_spill_note(struct reach reach)
{
	if (!has_record(reach.settings) || !has_record(reach.done))
		return NULL;
	if (reach.settings->record.queue.keep_history.state != KEEP_HISTORY_UNSET)
		return NULL;
	return &reach.done->record.removals;
}

int64_t
reach_kept_since(const struct zkq_call *call, struct reach reach)
{
	if (!has_record(reach.settings))
		return 0;

	const int64_t now_ms = ensemble_clock_now(call->handle);

	return MAX(now_ms - reach.settings->record.queue.retain_age_ms, 0);
}

bool
reach_has_records(const struct zkq_call *call, struct reach reach, int64_t job_ms)
{
	const struct rec_removals *note = find_spill_note(reach);

	if (!note || note->spilled_ms <= 0)
		return reach_has_history(reach);
	return MAX(note->spilled_ms, job_ms) > reach_kept_since(call, reach);
}

int
reach_check_queue(struct zkq_call *call, const char *queue, int64_t job_ms, bool *has_records)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct reach reach = reach_request(call, queue);
	const int error = call_await(call);

	*has_records = error == ZKQ_OK && reach_has_records(call, reach, job_ms);
	arena_release(&call->arena, mark);
	return error;
}

static int
select_queues(struct zkq_call *call, const json_t *queues, bool predicts, json_t *found)
{
	const struct arena_mark mark = arena_mark(&call->arena);
	struct reach *all = arena_alloc(&call->arena, (json_array_size(queues) + 1) * sizeof *all);

	EACH_ITEM (queue, queues)
		all[queue_index] = reach_request(call, json_string_value(queue));
	const int error = call_await(call);

	json_array_clear(found);
	EACH_ITEM (queue, queues) {
		const struct rec_removals *note = find_spill_note(all[queue_index]);

		if (reach_has_records(call, all[queue_index], 0) || (predicts && note && note->spill))
			json_array_append(found, queue);
	}
	arena_release(&call->arena, mark);
	return error;
}

int
reach_find_queues(struct zkq_call *call, const json_t *queues, json_t *found)
{
	return select_queues(call, queues, false, found);
}

int
reach_predict_queues(struct zkq_call *call, const json_t *queues, json_t *found)
{
	return select_queues(call, queues, true, found);
}
