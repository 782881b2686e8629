/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker_old.c: obsolete typed functions; see worker.c.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/worker.h"
#include "lib/handle/loop.h"
#include "lib/handle/snapshot.h"

static const char *
worker_join(struct arena *arena, const char *const *list, int count)
{
	const char *text = arena_string(arena, "");

	for (int i = 0; text && i < count; i++)
		text = arena_printf(arena, "%s%s%s", text, i ? "," : "", list[i]);
	return text;
}

static const char *
labels_text(struct arena *arena, const struct labels *labels)
{
	const char *text = NULL;

	for (int i = 0; i < labels->count; i++) {
		const struct label *label = &labels->list[i];

		text = arena_printf(arena, "%s%s%s%s%s", text ? text : "", text ? "," : "", label->name,
		    label->value[0] ? "=" : "", label->value);
	}
	return text;
}

static void
deliver_resources(struct arena *arena, const struct amounts *all, const struct amounts *taken,
    struct zkq_worker_info *info)
{
	struct zkq_resource *list = arena_alloc(arena, (size_t)(all->count + 1) * sizeof *list);

	for (int i = 0; list && i < all->count; i++) {
		const struct amount *one = &all->list[i];
		double unit = strcmp(one->name, MEMORY) == 0 ? 1 : UNIT;

		list[i] = (struct zkq_resource){ .name = one->name,
			.all = (double)one->amount / unit,
			.free = (double)(one->amount - amount_of(taken, one->name)) / unit };
	}
	info->resources = list;
	info->resource_count = list ? all->count : 0;
}

static void
deliver_report(const struct tree_snapshot *look, const struct snapshot_report *seen, struct zkq_worker_info *info)
{
	const struct rec_report *report = &seen->report;

	for (int i = 0; i < report->streak_count && !info->failing; i++)
		if (report->streaks[i].failed >= streak_limit(report->streaks[i].worst))
			info->failing = report->streaks[i].queue;
	info->keys = report->keys;
	info->running = report->in_use;
	info->lost_after_ms = report->lost_after_ms;
	info->load1 = report->load1;
	info->mem_total_bytes = report->mem_total_bytes;
	info->mem_free_bytes = report->mem_free_bytes;
	info->disk_free_bytes = report->disk_free_bytes;
	info->reported_ms = clock_age(tree_snapshot_tree(look), seen->mtime_ms);
}

static void
deliver_record(struct arena *arena, const struct snapshot_record *seen, const struct worker *worker,
    struct zkq_worker_info *info)
{
	const struct rec_worker *record = &seen->record;

	info->version = record->version;
	info->unserved = record->unserved;
	info->unenforced = record->unenforced;
	info->users = record->users;
	info->log = record->log;
	info->queues = worker_join(arena, record->queues, record->queue_count);
	info->json = seen->json;
	info->since_ms = seen->ctime_ms;
	info->labels = labels_text(arena, &record->labels);
	deliver_resources(arena, &record->resources, &worker->place.taken, info);
}

static int
deliver_worker(struct query *query, const struct worker *worker, zkq_worker_fn *callback)
{
	struct tree_snapshot *look = query->look;
	const struct snapshot_report *report = tree_snapshot_report(look, worker);
	const struct snapshot_record *record = tree_snapshot_record(look, worker);
	const struct policy_worker *load = &worker->place.load;
	struct zkq_worker_info info = {
		.name = worker->name, .claims = (int)worker->unresolved, .load1 = -1, .reported_ms = -1
	};

	if (!record && !worker->unresolved)
		return 0; /* an earlier life that has left nothing; the leader removes its folder */
	info.unfit = record ? tree_snapshot_unhealthy(look, worker) : NULL;
	info.state = !record ? "lost" : worker->draining ? "draining" : info.unfit ? "degraded" : "up";
	if (!record && worker->live == LIVE_THERE && worker->draining)
		/* it has started again, but still answers for its tasks */
		info.unfit = "processes of its earlier life do not die";
	info.host = record && !record->bad ? record->record.process.host : report ? report->report.process.host : NULL;
	info.slots = record && !record->bad ? record->record.slots : worker->slots;
	info.slots_used = (double)(load->free > 0 ? load->slots - load->free : load->slots) / UNIT;
	if (report)
		deliver_report(look, report, &info);
	if (record)
		deliver_record(&look->arena, record, worker, &info);
	callback(query->context, &info);
	return 1;
}

static int
compare_workers(const void *a, const void *b)
{
	return strcmp((*(const struct worker *const *)a)->key, (*(const struct worker *const *)b)->key);
}

int
worker_deliver_all(struct query *query, zkq_worker_fn *callback)
{
	struct tree_snapshot *look = query->look;
	const struct worker *all = tree_snapshot_tree(look)->workers;
	const struct worker **sorted = arena_alloc(&look->arena, (HASH_COUNT(all) + 1) * sizeof *sorted);
	size_t count = 0;

	if (!sorted)
		return ZKQ_ENOMEM;
	for (const struct worker *worker = all; worker; worker = worker->hh.next)
		sorted[count++] = worker;
	if (count)
		qsort(sorted, count, sizeof *sorted, compare_workers);
	for (size_t i = 0; i < count; i++)
		query->total += deliver_worker(query, sorted[i], callback);
	return look->arena.failed ? ZKQ_ENOMEM : ZKQ_OK;
}

struct workers {
	struct query query;
	struct tree_snapshot look;
	zkq_worker_fn *callback;
};

static int
deliver_workers(struct query *query)
{
	return worker_deliver_all(query, ((struct workers *)query)->callback);
}

int
zkq_workers(struct zkq *handle, zkq_worker_fn *callback, zkq_done_fn *done, void *context)
{
	static query_step_fn *const steps[] = { SNAPSHOT_STEPS, deliver_workers, NULL };

	if (!callback)
		return ZKQ_EINVAL;
	struct workers *workers = query_new(sizeof *workers, handle, steps, context);
	if (!workers)
		return ZKQ_ENOMEM;
	workers->look.conf.no_queues = true;
	workers->query.look = &workers->look;
	workers->query.free = tree_snapshot_free_query;
	workers->callback = callback;
	query_begin(&workers->query, done);
	return ZKQ_OK;
}

int
zkq_workers_sync(struct zkq *handle, int timeout_ms, zkq_worker_fn *callback, void *context)
{
	return loop_query(handle, zkq_workers(handle, callback, NULL, context), loop_deadline(timeout_ms), NULL);
}

/* ---- dispatchers ---- */

struct candidate {
	const char *name; /* of the znode */
	unsigned long seq;
	struct rec_candidate record;
	int64_t ctime_ms;
	bool there;
};

struct candidates {
	struct query query;
	zkq_dispatcher_fn *callback;
	struct candidate *list;
	int count;
	bool tree, denied;
};

static int
compare_candidates(const void *a, const void *b)
{
	const struct candidate *one = a, *other = b;

	return one->seq < other->seq ? -1 : one->seq > other->seq;
}

static void
on_candidates(void *context, const struct zk_reply *reply)
{
	struct candidates *all = context;

	if (reply->rc == RC_NOAUTH)
		all->denied = true;
	if (reply->rc != RC_OK)
		return;
	all->tree = true;
	all->list = arena_alloc(&all->query.arena, (size_t)(reply->child_count + 1) * sizeof *all->list);
	for (int i = 0; all->list && i < reply->child_count; i++) {
		const char *name = reply->children[i].text;
		const char *digits = name ? strrchr(name, '_') : NULL;

		if (reply->children[i].kind != NODE_CANDIDATE || !digits)
			continue;
		all->list[all->count].name = arena_string(&all->query.arena, name);
		all->list[all->count++].seq = strtoul(digits + 1, NULL, 10);
	}
	if (all->count)
		qsort(all->list, (size_t)all->count, sizeof *all->list, compare_candidates);
}

static void
on_candidate(void *context, const struct zk_reply *reply)
{
	struct candidates *all = context;
	struct candidate *candidate = &all->list[reply->arg];
	struct record record;
	const char *why;

	if (reply->rc != RC_OK)
		return;
	candidate->there = true;
	candidate->ctime_ms = reply->stat.ctime_ms;
	if (record_decode(&all->query.arena, REC_CANDIDATE, reply->record.bytes.data, reply->record.bytes.len, &record,
		&why))
		candidate->record = record.candidate;
}

static int
fetch_candidates(struct query *query)
{
	plan_list(&query->reads.plan, 0, 0, node_plain(NODE_CANDIDATES), false);
	query_request(query, on_candidates, query);
	return ZKQ_OK;
}

static int
fetch_each_candidate(struct query *query)
{
	const struct candidates *all = (struct candidates *)query;

	if (!all->tree)
		return all->denied ? ZKQ_ENOAUTH : ZKQ_ENOTREE;
	for (int i = 0; i < all->count; i++)
		plan_get(&query->reads.plan, 0, (uint64_t)i, node_of_text(NODE_CANDIDATE, "", 0, all->list[i].name),
		    REC_BYTES, false);
	query_request(query, on_candidate, query);
	return ZKQ_OK;
}

static int
deliver_candidates(struct query *query)
{
	const struct candidates *all = (struct candidates *)query;

	if (all->query.arena.failed)
		return ZKQ_ENOMEM;
	for (int i = 0; i < all->count; i++) {
		const struct candidate *candidate = &all->list[i];

		if (!candidate->there)
			continue;
		struct zkq_dispatcher_info info = { .name = candidate->record.name ? candidate->record.name
										   : candidate->name,
			.host = candidate->record.host,
			.http = candidate->record.http,
			.leads = query->total == 0,
			.since_ms = candidate->ctime_ms,
			.keys = candidate->record.keys };
		for (int k = candidate->record.known_count; k-- > 0;)
			if (candidate->record.known[k].as == KNOWN_UNREADABLE)
				info.unreadable = candidate->record.known[k].text;
		query->total++;
		all->callback(query->context, &info);
	}
	return ZKQ_OK;
}

int
zkq_dispatchers(struct zkq *handle, zkq_dispatcher_fn *callback, zkq_done_fn *done, void *context)
{
	static query_step_fn *const steps[] = { fetch_candidates, fetch_each_candidate, deliver_candidates, NULL };

	if (!callback)
		return ZKQ_EINVAL;
	struct candidates *all = query_new(sizeof *all, handle, steps, context);
	if (!all)
		return ZKQ_ENOMEM;
	all->callback = callback;
	query_begin(&all->query, done);
	return ZKQ_OK;
}

int
zkq_dispatchers_sync(struct zkq *handle, int timeout_ms, zkq_dispatcher_fn *callback, void *context)
{
	return loop_query(handle, zkq_dispatchers(handle, callback, NULL, context), loop_deadline(timeout_ms), NULL);
}
