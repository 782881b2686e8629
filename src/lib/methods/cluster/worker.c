/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.c: lists workers and dispatchers.
 *
 * A worker is known from three sources: its incarnations in a snapshot (up, unhealthy, draining or lost), the leader's
 * roster (down), and a drain alone (absent). One name can occur twice, because a lost incarnation may still have
 * claims.
 */
#include "config.h"

#include "lib/methods/cluster/worker.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/tree/claim.h"
#include "core/tree/workload.h"
#include "core/util/alloc.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"

/* Adds the words of a text, which may be NULL, as an array. */
static void
put_words(json_t *object, const char *key, const char *text)
{
	json_t *words = put_value(object, key, json_array());
	char *copy = xstrdup(text);
	char *rest = copy;

	while (rest && *rest)
		add_string(words, strsep(&rest, " "));
	free(copy);
}

/* ---- workers ---- */

const char *
worker_drain_reason(const struct zkq_call *call, const struct rec_drain *drain)
{
	if (drain->task.token[0] && !call_sees_queue(call, drain->task.queue))
		return "for a task of another queue";
	return drain->reason;
}

static json_t *
describe_drain(const struct zkq_call *call, const struct rec_drain *drain, int64_t since_ms)
{
	json_t *object = json_object();

	put_string(object, "mode", drain_mode_word(drain->mode));
	put_string(object, "then", drain->then_exit ? "exit" : "stay");
	if (drain->deadline_ms)
		put_ms(object, "deadline_seconds", drain->deadline_ms);
	put_string(object, "by", drain->by);
	put_string(object, "reason", worker_drain_reason(call, drain));
	if (drain->task.token[0] && call_sees_queue(call, drain->task.queue))
		put_format(object, "task", "%s.%u.%s", drain->task.queue, drain->task.seg, drain->task.token);
	if (drain->after_failure)
		put_bool(object, "after_failure", true);
	put_time(object, "since", since_ms);
	return object;
}

static void
add_report(json_t *item, const struct tree *tree, const struct worker *worker, const struct snapshot_report *seen)
{
	const struct rec_report *report = &seen->report;
	const int64_t age_ms = clock_age(tree, seen->mtime_ms);

	for (int i = report->streak_count - 1; i >= 0; i--)
		if (workload_blames(tree, worker, &report->streaks[i]))
			put_string(item, "failing", report->streaks[i].queue);
	put_string(item, "host", report->process.host);
	if (report->uploading)
		put_bool(item, "uploading", true);
	put_words(item, "keys", report->keys);
	if (report->load1 >= 0)
		put_real(item, "load1", report->load1);
	if (report->cpu_busy >= 0)
		put_real(item, "cpu_busy", report->cpu_busy);
	if (report->mem_total_bytes) {
		put_int(item, "mem_total_bytes", (int64_t)report->mem_total_bytes);
		put_int(item, "mem_free_bytes", (int64_t)report->mem_free_bytes);
	}

	if (report->disk_total_bytes)
		put_int(item, "disk_total_bytes", (int64_t)report->disk_total_bytes);
	if (report->disk_free_bytes)
		put_int(item, "disk_free_bytes", (int64_t)report->disk_free_bytes);
	put_time(item, "reported", seen->mtime_ms);
	if (age_ms >= 0)
		put_ms(item, "reported_seconds", age_ms);
	if (report->lost_after_ms > 0)
		put_ms(item, "lost_after_seconds", report->lost_after_ms);
}

static int
count_unstarted(const struct worker *worker)
{
	int count = 0;

	for (const struct claim *claim = worker->claims; claim; claim = claim->hh.next)
		count += worker_reports_unstarted(claim);
	return count;
}

static void
add_resources(json_t *item, const struct amounts *all, const struct amounts *taken)
{
	json_t *resources = put_value(item, "resources", json_object());

	for (int i = 0; i < all->count; i++) {
		const struct amount *amount = &all->list[i];
		const double unit = strcmp(amount->name, MEMORY) == 0 ? 1 : UNIT;
		json_t *resource = put_value(resources, amount->name, json_object());

		put_real(resource, "all", (double)amount->amount / unit);
		put_real(resource, "free", (double)(amount->amount - amount_of(taken, amount->name)) / unit);
	}
}

/* The record lists the users in the order of the queues, separated by commas. */
static void
add_queues(json_t *item, const struct rec_worker *record)
{
	json_t *queues = put_value(item, "queues", json_array());
	json_t *users = put_value(item, "users", json_object());
	char *copy = xstrdup(record->users);
	char *rest = copy;

	for (int i = 0; i < record->queue_count; i++) {
		const char *user = strsep(&rest, ",");

		add_string(queues, record->queues[i]);
		if (user && *user)
			put_string(users, record->queues[i], user);
	}
	free(copy);
}

/* Adds the part of a record that is also of interest while the worker is down. */
static void
add_identity(json_t *item, const struct rec_worker *record)
{
	put_string(item, "host", record->process.host);
	put_string(item, "version", record->version);
	add_queues(item, record);
	json_t *labels = put_value(item, "labels", json_object());
	for (int i = 0; i < record->labels.count; i++)
		put_string(labels, record->labels.list[i].name, record->labels.list[i].value);
}

static void
add_record(const struct zkq_call *call, json_t *item, const struct snapshot_record *seen, const struct worker *worker)
{
	struct arena arena = { 0 };
	struct record decoded = { 0 };
	const struct rec_worker *record = &decoded.worker;
	const char *why;

	if (seen->json)
		record_decode(&arena, REC_WORKER, seen->json, strlen(seen->json), &decoded, &why);

	add_identity(item, record);
	put_string(item, "log", record->log);
	put_string(item, "pin", record->pin);
	if (record->occupied_port)
		put_int(item, "occupied_port", record->occupied_port);
	put_time(item, "since", seen->ctime_ms);
	put_string(item, "unserved", record->unserved);
	put_string(item, "features", record->features);
	put_string(item, "unenforced", record->unenforced);
	add_resources(item, &record->resources, &worker->place.taken);
	if (seen->drain.at_wall_ms)
		put_value(item, "drain", describe_drain(call, &seen->drain, seen->drain.at_wall_ms));
	arena_free(&arena);
}

/* Returns NULL if the worker is healthy. */
static const char *
find_unhealthy_reason(const struct tree_snapshot *snapshot, const struct worker *worker, bool has_own_record)
{
	if (has_own_record)
		return tree_snapshot_unhealthy(snapshot, worker);

	/*
	 * The worker has restarted, but keeps this earlier incarnation registered because its tasks may still be
	 * running.
	 */
	if (worker->live == LIVE_PRESENT && worker->draining)
		return "processes of its previous incarnation cannot be killed";
	return NULL;
}

static json_t *
describe_worker(const struct tree_snapshot *snapshot, const struct worker *worker)
{
	const struct snapshot_report *report = tree_snapshot_report(snapshot, worker);
	const struct snapshot_record *record = tree_snapshot_record(snapshot, worker);
	const struct policy_worker *load = &worker->place.load;
	const char *unhealthy_reason = find_unhealthy_reason(snapshot, worker, record != NULL);
	const char *state = "up";
	json_t *item = json_object();

	if (!record)
		state = "lost";
	else if (worker->draining)
		state = "draining";
	else if (unhealthy_reason)
		state = "unhealthy";

	put_string(item, "name", worker->name);
	put_string(item, "state", state);
	put_string(item, "unhealthy_reason", unhealthy_reason);
	put_int(item, "slots", record && !record->bad ? record->slots : worker->slots);
	put_real(item, "slots_used", (double)(load->free > 0 ? load->slots - load->free : load->slots) / UNIT);
	put_int(item, "running", (int64_t)worker->unresolved);
	put_int(item, "unstarted", count_unstarted(worker));
	put_int(item, "claims", (int64_t)worker->unresolved);
	if (report)
		add_report(item, tree_snapshot_tree(snapshot), worker, report);
	if (record)
		add_record(snapshot->call, item, record, worker);
	return item;
}

static int
compare_workers(const void *a, const void *b)
{
	return strcmp((*(const struct worker *const *)a)->key, (*(const struct worker *const *)b)->key);
}

const struct worker **
worker_sort(struct arena *arena, const struct tree *tree)
{
	const struct worker **sorted = arena_alloc(arena, (HASH_COUNT(tree->workers) + 1) * sizeof *sorted);
	size_t count = 0;

	for (const struct worker *worker = tree->workers; worker; worker = worker->hh.next)
		sorted[count++] = worker;
	qsort(sorted, count, sizeof *sorted, compare_workers);
	return sorted;
}

json_t *
describe_workers(const struct tree_snapshot *snapshot)
{
	struct arena arena = { 0 };
	const struct worker **sorted = worker_sort(&arena, tree_snapshot_tree(snapshot));
	json_t *array = json_array();

	/* The leader removes an incarnation that has neither a session nor claims. */
	for (int i = 0; sorted[i]; i++)
		if (sorted[i]->unresolved || tree_snapshot_record(snapshot, sorted[i]))
			add_value(array, describe_worker(snapshot, sorted[i]));
	arena_free(&arena);
	return array;
}

int
worker_read_active(struct zkq_call *call, json_t **array)
{
	struct tree_snapshot snapshot = { .conf.no_queues = true };
	const int error = tree_snapshot_load(call, &snapshot);

	if (error == ZKQ_OK)
		*array = describe_workers(&snapshot);
	else
		*array = json_array();
	tree_snapshot_free(&snapshot);
	return error;
}

int
worker_read_roster(struct zkq_call *call, const json_t *skipped, reply_fn *each, void *context)
{
	const struct zk_reply *roster = call_list(call, node_plain(NODE_ROSTER));
	const int error = call_await_optional(call, roster);

	if (error != ZKQ_OK)
		return error;

	EACH_CHILD (child, roster, NODE_ROSTER_WORKER)
		if (!get_bool(skipped, child->worker))
			plan_get(&call->plan, 0, 0, *child, REC_WORKER, false);
	return call_read(call, each, context);
}

/* The znode of a coordinator that has died can outlast the registration of its successor. */
static bool
has_registered(const struct tree *tree, const struct node *duplicate)
{
	const struct worker *worker = worker_find_by_name(tree, duplicate->worker);

	while (worker && strcmp(worker->inc, duplicate->inc) != 0)
		worker = worker->next_same_name;
	return worker && worker->live == LIVE_PRESENT;
}

int
worker_read_duplicates(struct zkq_call *call, const struct tree *tree, reply_fn *each, void *context)
{
	const struct zk_reply *workers = call_list(call, node_plain(NODE_WORKERS));
	const int error = call_await_optional(call, workers);

	if (error != ZKQ_OK)
		return error;

	EACH_CHILD (child, workers, NODE_DUPLICATE)
		if (!has_registered(tree, child))
			plan_get(&call->plan, 0, 0, *child, REC_WORKER, false);
	return call_read(call, each, context);
}

const char *
worker_describe_duplicate(struct arena *arena, const struct rec_worker *record)
{
	return arena_printf(arena, "a second worker with this name waits on host %s (pid %lld)",
	    record->process.host ? record->process.host : "?", (long long)record->process.pid);
}

/* Returns when a leader found the worker of a roster entry gone; 0 = none has yet. */
static int64_t
worker_down_ms(const struct zk_reply *entry)
{
	assert(entry->node.kind == NODE_ROSTER_WORKER);
	return entry->stat.version > 0 ? entry->stat.mtime_ms : 0;
}

static void
add_down_worker(void *array, const struct zk_reply *entry)
{
	if (!has_record(entry))
		return;

	json_t *item = add_value(array, json_pack("{ss ss}", "name", entry->node.worker, "state", "down"));
	put_time(item, "since", worker_down_ms(entry));
	add_identity(item, &entry->record.worker);
}

int
worker_add_down(struct zkq_call *call, json_t *array)
{
	json_auto_t *listed = json_object();

	EACH_ITEM (worker, array)
		put_bool(listed, get_string(worker, "name"), true);
	return worker_read_roster(call, listed, add_down_worker, array);
}

static void
add_drain(const struct zkq_call *call, json_t *workers, const struct zk_reply *reply)
{
	const struct rec_drain empty = { 0 };
	json_auto_t *drain = describe_drain(call, reply->bad ? &empty : &reply->record.drain, reply->stat.mtime_ms);
	bool listed = false;

	EACH_ITEM (worker, workers)
		if (has_string(worker, "name", reply->node.worker)) {
			put_value(worker, "drain", json_incref(drain));
			listed = true;
		}
	if (!listed)
		add_value(workers,
		    json_pack("{ss ss sO}", "name", reply->node.worker, "state", "absent", "drain", drain));
}

int
worker_add_drains(struct zkq_call *call, json_t *array)
{
	const struct zk_reply *names = call_list(call, node_plain(NODE_DRAIN));
	int error = call_await_optional(call, names);

	if (error != ZKQ_OK)
		return error;

	const struct arena_mark mark = arena_mark(&call->arena);
	const struct zk_reply **drains = call_get_children(call, names, NODE_DRAIN_WORKER, REC_DRAIN);
	error = call_await(call);
	for (; *drains; drains++)
		if ((*drains)->rc == RC_OK)
			add_drain(call, array, *drains);
	arena_release(&call->arena, mark);
	return error;
}

int
worker_read_known(struct zkq_call *call, bool down, json_t **array)
{
	int error = worker_read_active(call, array);

	if (error == ZKQ_OK && down)
		error = worker_add_down(call, *array);
	if (error != ZKQ_OK)
		return error;
	return worker_add_drains(call, *array);
}

int
worker_require(struct zkq_call *call, const json_t *workers, const char *name)
{
	struct nearest nearest = { .wanted = name };

	EACH_ITEM (worker, workers) {
		if (has_string(worker, "name", name))
			return ZKQ_OK;
		nearest_consider(&nearest, get_string(worker, "name"));
	}

	error_put_suggestion(call->error, &nearest, "worker");
	return call_fail(call, ZKQ_ENOENT, "%s: no such worker", name);
}

/* ---- dispatchers ---- */

/* candidate points to an element of the result of call_get_children(). */
static unsigned long
sequence_of(const void *candidate)
{
	const struct zk_reply *const *reply = candidate;
	const char *digits = strrchr((*reply)->node.text, '_');

	return digits ? strtoul(digits + 1, NULL, 10) : ULONG_MAX;
}

static int
compare_candidates(const void *a, const void *b)
{
	return (sequence_of(a) > sequence_of(b)) - (sequence_of(a) < sequence_of(b));
}

static json_t *
describe_candidate(const struct zk_reply *reply, bool is_leader)
{
	const struct rec_candidate empty = { 0 };
	const struct rec_candidate record = reply->bad ? empty : reply->record.candidate;
	json_t *item = json_object();

	put_string(item, "name", record.name ? record.name : reply->node.text);
	put_bool(item, "is_leader", is_leader);
	put_string(item, "candidate", reply->node.text);
	put_string(item, "host", record.host);
	put_string(item, "http", record.http);
	put_string(item, "console_url", record.console_url);
	put_string(item, "version", record.version);
	put_time(item, "since", reply->stat.ctime_ms);
	put_words(item, "keys", record.keys);
	for (int i = record.known_count - 1; i >= 0; i--)
		if (record.known[i].kind == KNOWN_UNREADABLE)
			put_string(item, "unreadable", record.known[i].text);
	return item;
}

int
describe_dispatchers(struct zkq_call *call, json_t **array)
{
	const struct zk_reply *names = call_list(call, node_plain(NODE_CANDIDATES));
	int error = call_await_tree(call, names);

	*array = json_array();
	if (error != ZKQ_OK)
		return error;

	const struct zk_reply **candidates = call_get_children(call, names, NODE_CANDIDATE, REC_CANDIDATE);
	error = call_await(call);
	if (error != ZKQ_OK)
		return error;

	/* The lowest sequence number leads. Names without one are sorted last, and are no candidates. */
	qsort(candidates, (size_t)reply_count_children(names, NODE_CANDIDATE), sizeof *candidates, compare_candidates);
	for (; *candidates && sequence_of(candidates) != ULONG_MAX; candidates++)
		if ((*candidates)->rc == RC_OK)
			add_value(*array, describe_candidate(*candidates, json_array_size(*array) == 0));
	return ZKQ_OK;
}

static int
list_dispatchers(struct zkq_call *call, const json_t *request)
{
	json_t *dispatchers;
	const int error = describe_dispatchers(call, &dispatchers);

	EACH_ITEM (dispatcher, dispatchers)
		call_emit(call, json_incref(dispatcher));
	json_decref(dispatchers);
	return error;
}

const struct method method_dispatcher_list = {
	.name = "dispatcher.list",
	.run = list_dispatchers,
	.reads = true,
	.items = true,
};
