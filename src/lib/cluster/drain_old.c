/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.c: asks workers to drain. The request is the znode R/drain/<worker>, which the worker watches.
 */
#include <string.h>

#include "lib/cluster/setting.h"
#include "lib/handle/error.h"

struct drains {
	struct arena arena;
	struct reads reads;
	enum rc rc; /* of the listing */
	struct drain_seen {
		char worker[WORKER_NAME_MAX + 1];
		struct rec_drain record;
		int64_t mtime_ms;
		bool there;
	} * list;
	int count;
};

static const char *const modes[] = { [DRAIN_FINISH] = "finish", [DRAIN_REQUEUE] = "requeue", [DRAIN_KILL] = "kill" };

static void
on_reply(void *context, const struct zk_reply *reply)
{
	struct drains *drains = context;

	drains->rc = reply->rc;
	if (reply->rc != RC_OK)
		return;
	drains->list = arena_alloc(&drains->arena, (size_t)(reply->child_count + 1) * sizeof *drains->list);
	for (int i = 0; drains->list && i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_DRAIN_WORKER)
			memcpy(drains->list[drains->count++].worker, reply->children[i].worker, WORKER_NAME_MAX + 1);
}

static void
on_one(void *context, const struct zk_reply *reply)
{
	struct drains *drains = context;
	struct drain_seen *seen = &drains->list[reply->arg];
	struct record record;
	const char *why;

	if (reply->rc != RC_OK)
		return;
	seen->there = true;
	seen->mtime_ms = reply->stat.mtime_ms;
	if (record_decode(&drains->arena, REC_DRAIN, reply->record.bytes.data, reply->record.bytes.len, &record, &why))
		seen->record = record.drain;
}

static bool
mode_of(const char *word, enum drain_mode *mode)
{
	for (size_t i = 0; i < sizeof modes / sizeof *modes; i++)
		if (!word || strcmp(word, modes[i]) == 0) {
			*mode = (enum drain_mode)i;
			return true;
		}
	return false;
}

int
zkq_worker_drain_sync(struct zkq *handle, const char *worker, const struct zkq_drain *drain, int timeout_ms)
{
	struct record record = { .kind = REC_DRAIN };

	if (handle->inside || !worker || !worker_name_ok(worker) || !drain || drain->deadline_ms < 0 ||
	    !mode_of(drain->mode, &record.drain.mode))
		return ZKQ_EINVAL;
	if (error_of_remark(drain->reason) != ZKQ_OK)
		return ZKQ_EREMARK;
	record.drain.deadline_ms = drain->deadline_ms;
	record.drain.leave = drain->leave != 0;
	record.drain.reason = drain->reason;
	record.drain.by = handle->by;
	record.drain.at_wall_ms = link_wall_ms();
	return setting_write(handle, node_of_worker(NODE_DRAIN_WORKER, worker), &record, loop_deadline(timeout_ms));
}

int
zkq_worker_resume_sync(struct zkq *handle, const char *worker, int timeout_ms)
{
	if (handle->inside || !worker || !worker_name_ok(worker))
		return ZKQ_EINVAL;
	return setting_write(handle, node_of_worker(NODE_DRAIN_WORKER, worker), NULL, loop_deadline(timeout_ms));
}

int
zkq_drains_sync(struct zkq *handle, int timeout_ms, zkq_drain_fn *callback, void *context)
{
	struct drains drains = { .count = 0 };
	struct plan *plan = &drains.reads.plan;
	int64_t deadline = loop_deadline(timeout_ms);

	if (handle->inside || !callback)
		return ZKQ_EINVAL;
	plan_list(plan, 0, 0, node_plain(NODE_DRAIN), false);
	int error = loop_read(handle, &drains.reads, on_reply, &drains, deadline);
	if (error == ZKQ_OK && drains.rc != RC_OK && drains.rc != RC_NONODE)
		error = error_of_rc(drains.rc);
	for (int i = 0; error == ZKQ_OK && i < drains.count; i++)
		plan_get(plan, 0, (uint64_t)i, node_of_worker(NODE_DRAIN_WORKER, drains.list[i].worker), REC_BYTES,
		    false);
	if (error == ZKQ_OK && drains.count)
		error = loop_read(handle, &drains.reads, on_one, &drains, deadline);
	if (error == ZKQ_OK && drains.arena.failed)
		error = ZKQ_ENOMEM;
	for (int i = 0; error == ZKQ_OK && i < drains.count; i++) {
		const struct drain_seen *seen = &drains.list[i];
		struct zkq_drain_info info = { .worker = seen->worker,
			.mode = modes[seen->record.mode],
			.leave = seen->record.leave,
			.deadline_ms = seen->record.deadline_ms,
			.by = seen->record.by,
			.reason = seen->record.reason,
			.since_ms = seen->mtime_ms };

		if (seen->there)
			callback(context, &info);
	}
	reads_free(&drains.reads);
	arena_free(&drains.arena);
	return error;
}
