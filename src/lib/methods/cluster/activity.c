/* SPDX-License-Identifier: Apache-2.0 */
/*
 * activity.c: the method cluster.history.
 *
 * The leader stores finished steps (time intervals) in one znode for each hour. The unfinished step is computed here,
 * from the totals in the workers' reports. No task is counted in both, and "partial" marks sums that may be too low.
 */
#include "config.h"

#include <string.h>
#include <sys/param.h>

#include "lib/handle/connect.h"
#include "lib/handle/method.h"
#include "lib/handle/snapshot.h"

struct activity_reader {
	const struct zkq_call *call;
	const char *queue; /* NULL = all that the caller may read */
	int64_t since_ms;  /* the start of the first step that is wanted */
	int64_t open_ms;   /* the start of the unfinished step; 0 = unknown */
	json_t *steps;     /* an element for each step (time interval) from since_ms on; null = not recorded */
	json_t *queues;    /* the sums of each queue */
	/*
	 * by queue, the counts of the unfinished step: the totals in the workers' reports, less those stored at open_ms
	 */
	json_t *open;
	bool denied;
	int64_t joined_zxid;  /* when the newest worker joined */
	bool may_lack_worker; /* since open_ms, the counts of a worker may have gone with its report */
};

static bool
is_wanted(const struct activity_reader *reader, const char *queue)
{
	if (reader->queue)
		return strcmp(queue, reader->queue) == 0;
	return call_sees_queue(reader->call, queue);
}

static void
add_activity(json_t *sums, const struct rec_activity *activity)
{
	add_int(sums, "submitted", activity->submitted);
	add_int(sums, "done", activity->done);
	add_int(sums, "failed", activity->failed);
}

static void
take_step(struct activity_reader *reader, const struct rec_step *step)
{
	const int64_t position = (step->start_ms - reader->since_ms) / ACTIVITY_STEP_MS;
	bool listed = false;
	bool merged = false;

	if (step->start_ms < reader->since_ms)
		return;

	/* The unfinished step still includes one that was written after the totals were read. */
	if (reader->open_ms && step->start_ms >= reader->open_ms)
		return;

	/* Skip a duplicate, and a step that is too far in the future. */
	if (!json_is_null(json_array_get(reader->steps, (size_t)position)))
		return;

	json_t *object = json_pack("{si si si si}", "submitted", 0, "done", 0, "failed", 0, "waiting", 0);

	for (const struct rec_activity *each = step->queues; each != step->queues + step->queue_count; each++) {
		merged |= strcmp(each->queue, ACTIVITY_OTHER_QUEUES) == 0;
		if (!is_wanted(reader, each->queue))
			continue;
		listed = true;
		add_activity(object, each);
		add_int(object, "waiting", each->waiting);
		add_activity(ensure_object(reader->queues, each->queue), each);
	}

	put_time(object, "start", step->start_ms);
	put_int(object, "slots", step->slots);
	put_real(object, "slots_used", step->slots_used);
	if (step->partial || (merged && !listed))
		put_bool(object, "partial", true);
	json_array_set_new(reader->steps, (size_t)position, object);
}

static void
add_open(struct activity_reader *reader, const char *queue, int64_t done, int64_t failed)
{
	if (is_wanted(reader, queue))
		add_activity(ensure_object(reader->open, queue),
		    &(struct rec_activity){ .done = done, .failed = failed });
}

static void
take_totals(struct activity_reader *reader, const struct zk_reply *reply)
{
	const struct rec_step totals =
	    activity_totals(reply->bad ? NULL : &reply->record.activity, reply->stat.version, reply->stat.ctime_ms);

	reader->open_ms = totals.start_ms;
	for (int i = 0; i < totals.queue_count; i++)
		add_open(reader, totals.queues[i].queue, -totals.queues[i].done, -totals.queues[i].failed);
}

/* Takes the record of an hour, or the report of a worker. */
static void
on_record(void *context, const struct zk_reply *reply)
{
	struct activity_reader *reader = context;
	const struct record *record = &reply->record;

	reader->denied |= reply->rc == RC_NOAUTH;
	if (reply->rc == RC_OK && reply->node.kind == NODE_ASSIGNMENT)
		reader->joined_zxid = MAX(reader->joined_zxid, reply->stat.czxid);
	if (!has_record(reply))
		return;

	if (record->kind == REC_STEPS) {
		for (int i = 0; i < record->activity.step_count; i++)
			take_step(reader, &record->activity.steps[i]);
	} else if (record->kind == REC_REPORT) {
		for (int i = 0; i < record->report.counts_count; i++) {
			const struct queue_count *count = &record->report.counts[i];

			add_open(reader, count->queue, activity_add(0, count->done),
			    activity_add(0, count->failed - count->cancelled));
		}
	}
}

static int
read_activity(struct zkq_call *call, struct activity_reader *reader)
{
	const struct zk_reply *root = call_exists(call, node_plain(NODE_ROOT));
	const struct zk_reply *queue = root;

	if (reader->queue)
		queue = call_exists(call, node_of_queue(NODE_QUEUE, reader->queue));

	const struct zk_reply *totals = call_get(call, node_plain(NODE_ACTIVITY), REC_STEPS);
	const struct zk_reply *hours = call_list(call, node_plain(NODE_ACTIVITY));
	const struct zk_reply *workers = call_list(call, node_plain(NODE_ASSIGN));
	int error = call_await(call);

	if (error != ZKQ_OK)
		return error;
	if (queue->rc == RC_NOAUTH || totals->rc == RC_NOAUTH || workers->rc == RC_NOAUTH)
		return ZKQ_ENOAUTH;
	if (queue->rc == RC_NONODE)
		return root->rc == RC_NONODE ? ZKQ_ENOTREE : ZKQ_ENOQUEUE;
	if (totals->rc == RC_OK)
		take_totals(reader, totals);
	const bool had_counts = json_object_size(reader->open) > 0;

	EACH_CHILD (child, hours, NODE_HOUR)
		if (child->hour >= reader->since_ms / HOUR_MS)
			plan_get(&call->plan, 0, 0, *child, REC_STEPS, false);

	EACH_CHILD (child, workers, NODE_ASSIGNMENT)
		plan_get(&call->plan, 0, 0, *child, REC_REPORT, false);
	error = call_read(call, on_record, reader);
	if (error != ZKQ_OK)
		return error;
	/* Only the last change of the workers is known. In a cluster that has had no tasks, a join hides no loss. */
	reader->may_lack_worker =
	    workers->stat.pzxid > totals->stat.mzxid && (had_counts || workers->stat.pzxid != reader->joined_zxid);
	return reader->denied ? ZKQ_ENOAUTH : ZKQ_OK;
}

/* Returns the unfinished step, and adds it to the sums of the queues. */
static json_t *
describe_open_step(struct activity_reader *reader)
{
	json_t *step = json_pack("{sb si si}", "open", true, "done", 0, "failed", 0);
	json_t *sums;
	const char *queue;

	put_time(step, "start", reader->open_ms);
	if (reader->may_lack_worker)
		put_bool(step, "partial", true);
	json_object_foreach (reader->open, queue, sums) {
		const int64_t done = get_count(sums, "done");
		const int64_t failed = get_count(sums, "failed");
		const struct rec_activity activity = { .done = MAX(done, 0), .failed = MAX(failed, 0) };

		/* A count can be negative, because the totals of the workers' reports shrink when a worker leaves. */
		if (done < 0 || failed < 0)
			put_bool(step, "partial", true);
		if (!activity.done && !activity.failed)
			continue;
		add_activity(step, &activity);
		add_activity(ensure_object(reader->queues, queue), &activity);
	}

	json_object_del(step, "submitted");
	return step;
}

static void
describe_steps(struct activity_reader *reader, json_t *reply)
{
	json_t *steps = put_value(reply, "steps", json_array());
	int64_t expected_ms = 0;

	EACH_ITEM (step, reader->steps)
		if (json_is_object(step))
			add_value(steps, json_incref(step));
	if (reader->open_ms >= reader->since_ms)
		add_value(steps, describe_open_step(reader));

	add_activity(reply, &(struct rec_activity){ 0 }); /* the sums exist even without a step */
	EACH_ITEM (step, steps) {
		const bool follows_gap = expected_ms && get_time(step, "start") != expected_ms;

		add_int(reply, "submitted", get_count(step, "submitted"));
		add_int(reply, "done", get_count(step, "done"));
		add_int(reply, "failed", get_count(step, "failed"));
		if (get_bool(step, "partial") || follows_gap)
			put_bool(reply, "partial", true);
		expected_ms = get_time(step, "start") + ACTIVITY_STEP_MS;
	}

	if (reader->open_ms < reader->since_ms)
		put_bool(reply, "partial", true);
	put_ms(reply, "step_seconds", ACTIVITY_STEP_MS);
}

static int
describe_activity(struct zkq_call *call, const char *queue, int64_t period_ms, json_t *reply)
{
	const int64_t now_ms = ensemble_clock_now(call->handle);
	const int64_t since_ms = now_ms - period_ms;
	struct activity_reader reader = { .call = call,
		.queue = queue,
		.since_ms = since_ms - since_ms % ACTIVITY_STEP_MS,
		.steps = json_array(),
		.queues = put_value(reply, "queues", json_object()),
		.open = json_object() };

	/* The servers' clock may be ahead of this one. */
	for (int64_t start_ms = reader.since_ms; start_ms < now_ms + HOUR_MS; start_ms += ACTIVITY_STEP_MS)
		add_value(reader.steps, json_null());

	const int error = read_activity(call, &reader);
	describe_steps(&reader, reply);
	json_decref(reader.steps);
	json_decref(reader.open);
	return error;
}

static int
run_activity(struct zkq_call *call, const json_t *request)
{
	struct tree_snapshot turn = { 0 };
	int error = ZKQ_OK;

	/* While the cache is being filled, wait for a snapshot that reads the same reports, instead of delaying it. */
	if (call->source != READ_PACED)
		error = tree_snapshot_reserve(call, &turn);
	if (error == ZKQ_OK)
		error = describe_activity(call, get_string(request, "queue"),
		    get_ms(request, "period_seconds", 24 * HOUR_MS), call->reply);
	tree_snapshot_free(&turn);
	return error;
}

const struct method method_cluster_history = {
	.name = "cluster.history",
	.params =
	    (const struct param[]){
		{ "period_seconds", PARAM_SECONDS, .min = ACTIVITY_STEP_MS,
		    .max = (ACTIVITY_HOURS_KEPT - 1) * HOUR_MS },
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ 0 },
	    },
	.run = run_activity,
	.reads = true,
	.console = true,
};
