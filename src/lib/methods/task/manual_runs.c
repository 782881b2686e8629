/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manual_runs.c: writes and reads schedules/<name>.runs.
 */
#include "config.h"

#include "lib/methods/task/manual_runs.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"

/* Returns the new record, which the caller frees. A task that it has already is not added again. */
static char *
extend_record(const struct zk_reply *stored, json_t *tasks, const char *trigger, int64_t now_ms)
{
	json_auto_t *old =
	    stored->rc == RC_OK ? parse_json_bytes(stored->record.bytes.data, stored->record.bytes.len, 0, NULL) : NULL;
	json_auto_t *record = json_pack("{si s[]}", "v", 1, "runs");
	json_t *runs = json_object_get(record, "runs");

	EACH_ITEM (run, json_object_get(old, "runs"))
		if (get_string(run, "id") && !contains_string(tasks, get_string(run, "id")))
			json_array_append(runs, run);
	EACH_ITEM (id, tasks)
		put_time(add_value(runs, json_pack("{sO ss}", "id", id, "trigger", trigger)), "at", now_ms);
	while (json_array_size(runs) > RUNS_KEPT)
		json_array_remove(runs, 0);
	return xcheck(json_dumps(record, JSON_COMPACT));
}

void
manual_runs_add(struct zkq_call *call, const char *queue, const char *schedule, json_t *tasks, const char *trigger)
{
	const struct node node = node_schedule(NODE_SCHEDULE_RUNS, queue, schedule);
	enum rc rc = RC_UNKNOWN;

	while (rc == RC_UNKNOWN || rc == RC_BADVERSION || rc == RC_NODEEXISTS) {
		const struct zk_reply *stored = call_get(call, node, REC_BYTES);

		if (call_await(call) != ZKQ_OK || (stored->rc != RC_OK && stored->rc != RC_NONODE))
			return;
		char *text = extend_record(stored, tasks, trigger, ensemble_clock_now(call->handle));
		const struct record record = { .kind = REC_BYTES,
			.bytes = { arena_string(&call->arena, text), strlen(text) } };
		struct zk_request *multi = plan_multi(&call->plan, "record-run", 0, 0);

		free(text);
		add_check(&call->plan, multi, node_schedule(NODE_SCHEDULE, queue, schedule), ANY_VERSION);
		if (stored->rc == RC_OK)
			add_set(&call->plan, multi, node, stored->stat.version, &record);
		else
			add_create(&call->plan, multi, node, 0, &record);
		if (call_result(call, &rc) != ZKQ_OK)
			return;
	}
}

void
manual_runs_merge(struct arena *arena, const char *queue, const char *record, struct rec_cursor *cursor)
{
	json_auto_t *object = parse_json(record, 0, NULL);
	json_t *runs = json_object_get(object, "runs");
	struct rec_run *merged =
	    arena_alloc(arena, (json_array_size(runs) + (size_t)cursor->last_count) * sizeof *merged);
	int count = 0, scheduled = 0;
	struct task_id id;

	EACH_ITEM (run, runs) {
		const struct rec_run manual = { .at_ms = get_time(run, "at"),
			.id = arena_string(arena, get_string(run, "id")),
			.why = has_string(run, "trigger", "retry") ? "retry" : "manual" };

		/* The team of one queue must not make other users read the tasks of another. */
		if (!manual.at_ms || !manual.id || !id_parse(manual.id, &id) || strcmp(id.queue, queue) != 0)
			continue;
		while (scheduled < cursor->last_count && cursor->last[scheduled].at_ms <= manual.at_ms)
			merged[count++] = cursor->last[scheduled++];
		merged[count++] = manual;
	}
	while (scheduled < cursor->last_count)
		merged[count++] = cursor->last[scheduled++];
	cursor->last_count = MIN(count, RUNS_KEPT);
	cursor->last = merged + count - cursor->last_count;
}
