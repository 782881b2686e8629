/* SPDX-License-Identifier: Apache-2.0 */
/* Tests a worker's coordinator with scripted replies: its requests, their order, and its reaction to each reply. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/lease.h"
#include "core/model/limits.h"
#include "core/worker.h"
#include "core/worker/step.h"

#define LOST_AFTER 30000
#define SESSION 77

/* ---- the stand-in for driver, runner and ensemble ---- */

struct pending {
	struct zk_request request;
	int64_t sent_ms;
};

static int64_t current_session;
static struct worker *worker;
static struct plan plans[600]; /* kept whole: requests borrow from them */
static int plan_count;
static struct plan *plan; /* of the last step */
static struct pending pending[2000];
static int pending_count;
static int64_t now;
static bool answers_queue; /* the test answers reads of the queue's record itself */

static struct core_event reply_to(const struct pending *of, enum rc rc);

/* Answers that the queue has no hooks. The effects join the current plan. */
static void
answer_plain_queue(const struct pending *of)
{
	struct core_event event = reply_to(of, RC_OK);

	event.now_ms = now;
	event.wall_ms = 1000000 + now;
	event.reply.record.kind = REC_QUEUE;
	worker_step(worker, &event, plan);
}

/* Answers that nothing has been restored. The effects join the current plan. */
static void
answer_restore_check(const struct pending *of)
{
	struct core_event event = reply_to(of, RC_OK);

	event.now_ms = now;
	event.wall_ms = 1000000 + now;
	worker_step(worker, &event, plan);
}

static void
step(struct core_event *event)
{
	ck_assert_int_lt(plan_count, (int)(sizeof plans / sizeof plans[0]));
	plan = &plans[plan_count++];
	plan_reset(plan);
	event->now_ms = now;
	event->wall_ms = 1000000 + now;
	worker_step(worker, event, plan);
	for (int i = 0; i < plan->count; i++) {
		if (plan->effects[i].kind != FX_REQUEST)
			continue;
		const struct pending sent = { plan->effects[i].request, now };
		if (sent.request.kind == REQ_GET && sent.request.node.kind == NODE_QUEUE && !answers_queue)
			answer_plain_queue(&sent);
		else if (sent.request.tag == TAG_RESTORE)
			answer_restore_check(&sent);
		else
			pending[pending_count++] = sent;
	}
}

static void
simple(enum event_kind kind)
{
	struct core_event event = { .kind = kind };

	step(&event);
}

static void
tick(int64_t ms)
{
	now += ms;
	simple(EV_TICK);
}

static bool
is_about(const struct zk_request *request, enum node_kind kind)
{
	if (request->kind != REQ_MULTI)
		return request->node.kind == kind;
	for (int i = 0; i < request->op_count; i++)
		if (request->ops[i].node.kind == kind)
			return true;
	return false;
}

/* Index of an open request of that kind about such a node, or -1. */
static int
open_request(enum zk_request_kind kind, enum node_kind node)
{
	for (int i = 0; i < pending_count; i++)
		if (pending[i].request.kind == kind && is_about(&pending[i].request, node))
			return i;
	return -1;
}

static struct pending
take(enum zk_request_kind kind, enum node_kind node)
{
	int place = open_request(kind, node);

	ck_assert_msg(place >= 0, "no open request %d about node kind %d", kind, node);
	struct pending taken = pending[place];
	memmove(pending + place, pending + place + 1, (size_t)(--pending_count - place) * sizeof *pending);
	return taken;
}

static struct core_event
reply_to(const struct pending *of, enum rc rc)
{
	struct core_event event = { .kind = EV_REPLY };

	event.reply.tag = of->request.tag;
	event.reply.arg = of->request.arg;
	event.reply.kind = of->request.kind;
	event.reply.node = of->request.node;
	event.reply.rc = rc;
	event.reply.refused = NO_OP;
	event.reply.sent_ms = of->sent_ms;
	event.reply.took_ms = now - of->sent_ms;
	event.reply.stat.owner = of->request.kind == REQ_EXISTS && rc == RC_OK ? current_session : 0;
	return event;
}

static void
answer(enum zk_request_kind kind, enum node_kind node, enum rc rc)
{
	struct pending of = take(kind, node);
	struct core_event event = reply_to(&of, rc);

	step(&event);
}

static void
refuse_op(struct core_event *event, const struct pending *of, int op)
{
	event->reply.refused = op_name(&of->request.ops[op]);
}

/* Refuses the multi at its first operation of that kind on such a node. */
static void
refuse(enum node_kind about, enum op_kind op, enum node_kind node, enum rc rc)
{
	struct pending of = take(REQ_MULTI, about);
	struct core_event event = reply_to(&of, rc);

	for (int i = of.request.op_count - 1; i >= 0; i--)
		if (of.request.ops[i].kind == op && of.request.ops[i].node.kind == node)
			refuse_op(&event, &of, i);
	ck_assert_int_ne(event.reply.refused.node, NODE_FOREIGN);
	step(&event);
}

static void
answer_record(enum node_kind node, const struct record *record, int32_t version, int64_t owner)
{
	struct pending of = take(REQ_GET, node);
	struct core_event event = reply_to(&of, RC_OK);

	event.reply.record = *record;
	event.reply.stat.version = version;
	event.reply.stat.owner = owner;
	step(&event);
}

static void
answer_list(enum node_kind folder, const struct node *children, int count)
{
	struct pending of = take(REQ_LIST, folder);
	struct core_event event = reply_to(&of, RC_OK);

	event.reply.children = children;
	event.reply.child_count = count;
	step(&event);
}

static const struct effect *
effect(enum effect_kind kind)
{
	for (int i = 0; i < plan->count; i++)
		if (plan->effects[i].kind == kind)
			return &plan->effects[i];
	return NULL;
}

static const struct op *
op_of(const struct zk_request *multi, enum op_kind kind, enum node_kind node)
{
	for (int i = 0; i < multi->op_count; i++)
		if (multi->ops[i].kind == kind && multi->ops[i].node.kind == node)
			return &multi->ops[i];
	return NULL;
}

static struct node
claim(uint64_t n, const char *token, int priority, uint32_t run)
{
	struct task_name name = { .priority = (uint8_t)priority, .class_hash = 11, .seq = (uint32_t)n };

	strcpy(name.token, token);
	return node_claim("w1", "aaaaaaaa", n, "default", 3, &name, run, (struct fence){ 9, n });
}

static struct node
live(uint32_t r)
{
	return node_live("w1", "aaaaaaaa", r);
}

static void
connect_session(int64_t id, bool fresh)
{
	struct core_event event = { .kind = EV_CONNECTED };

	event.session.id = current_session = id;
	event.session.timeout_ms = 10000;
	event.session.fresh = fresh;
	step(&event);
}

static void
hello_of(const struct held_attempt *attempts, int count, uint32_t r)
{
	struct core_event event = { .kind = EV_RUNNER_HELLO };

	strcpy(event.hello.inc, "aaaaaaaa");
	event.hello.r = r;
	event.hello.process = (struct process_id){ "h1", "boot1", 100, 1000 };
	event.hello.attempts = attempts;
	event.hello.count = count;
	step(&event);
}

static void
ended(uint64_t n, enum task_state state, enum end_reason reason, double run_seconds)
{
	struct core_event event = { .kind = EV_RUNNER_ENDED };

	event.attempt.n = n;
	event.attempt.outcome = (struct outcome){ .state = state,
		.reason_code = reason,
		.has_exit = true,
		.started_wall_ms = 5,
		.ended_wall_ms = 6,
		.run_seconds = run_seconds,
		.tail = "hello\n",
		.tail_len = 6 };
	step(&event);
}

static void
answer_task(const char *text)
{
	struct record record = { .kind = REC_TASK };

	record.task.text = text;
	record.task.len = strlen(text);
	record.task.name = "label";
	answer_record(NODE_TASK, &record, 0, 0);
}

static void
answer_class(enum class_mode mode)
{
	struct record record = { .kind = REC_CLASS };

	record.class =
	    (struct rec_class){ .hash = 11, .hash_matches = true, .text = "{}", .mode = mode, .crash_limit = 5 };
	answer_record(NODE_CLASS, &record, 0, 0);
}

static const struct rec_batch *stored_batch;
static int decode_calls, decoded_tasks;

static bool
decode_batch(struct arena *arena, const char *data, size_t len, int first, int count, struct rec_batch *batch,
    const char **why)
{
	const int left = stored_batch->count - first;

	(void)arena;
	ck_assert_mem_eq(data, "batch", len);
	*batch = (struct rec_batch){ stored_batch->tasks + first, left < count ? left : count };
	*why = NULL;
	decode_calls++;
	decoded_tasks += batch->count;
	return true;
}

/* Answers the read of a batch, which must stay valid as long as the worker gets claims for it. */
static void
answer_batch(const struct rec_batch *batch)
{
	stored_batch = batch;
	decode_calls = decoded_tasks = 0;
	answer_record(NODE_BATCH, &(struct record){ .kind = REC_BYTES, .bytes = { "batch", 5 } }, 0, 0);
}

static bool health_command;

static void
make_worker(void)
{
	static const char *const queues[] = { "default" };
	static const char *const gpus[] = { "a", "b" };
	static const struct resource resources[] = { { "gpu", 2 * UNIT, gpus }, { "licence", 5 * UNIT, NULL } };
	struct worker_conf conf = { .name = "w1",
		.process = { "h1", "boot1", 101, 1001 },
		.slots = 2,
		.queues = queues,
		.resources = resources,
		.resource_count = 2,
		.location = "/eu",
		.health = { 9.0, 1000ULL << 20, 5000ULL << 20 },
		.queue_count = 1,
		.lost_after_ms = LOST_AFTER,
		.drain_deadline_ms = 60000,
		.version = "0.9.0",
		.seed = 1,
		.decode_batch = decode_batch,
		.health_command = health_command };

	now = 1000;
	plan_count = pending_count = 0;
	answers_queue = false;
	worker = worker_new(&conf);
}

static void
set_up(void)
{
	make_worker();
	simple(EV_TICK);
}

static void
tear_down(void)
{
	worker_free(worker);
	for (int i = 0; i < plan_count; i++)
		plan_free(&plans[i]);
}

/* First registration, first listing (the live- znode only), no other lives. */
static void
register_first(void)
{
	hello_of(NULL, 0, 0);
	ck_assert_int_eq(pending_count, 0);
	connect_session(SESSION, true);
	answer(REQ_SYNC, NODE_ROOT, RC_OK);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	ck_assert_ptr_nonnull(effect(FX_REGISTERED));
	ck_assert_uint_eq(effect(FX_REGISTERED)->lease.r, 1);
	now += 5;
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	answer(REQ_EXISTS, NODE_WORKER, RC_OK);
	answer(REQ_EXISTS, NODE_DRAIN_WORKER, RC_NONODE);
	struct node children[] = { live(1) };
	answer_list(NODE_ASSIGNMENT, children, 1);
	answer_list(NODE_ASSIGN, NULL, 0);
	ck_assert_int_eq(pending_count, 0);
}

static void
folder_changed(void)
{
	struct core_event event = { .kind = EV_WATCH };

	event.watch.kind = WATCH_CHILDREN;
	event.watch.node = node_assignment("w1", "aaaaaaaa");
	step(&event);
	if (open_request(REQ_LIST, NODE_ASSIGNMENT) < 0)
		tick(100); /* the pause between listings */
}

static void
pong(void)
{
	if (effect(FX_PING))
		simple(EV_RUNNER_PONG);
}

/* Claim n of a single task appears, is read and started. */
static void
run_one(uint64_t n, const char *token)
{
	struct node children[] = { live(1), claim(n, token, 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	pong(); /* its last proof may be too old; it asks for one when its runner has answered */
	if (open_request(REQ_GET, NODE_CLASS) >= 0)
		answer_class(MODE_EXCLUSIVE);
	answer_task("{\"argv\":[\"true\"]}");
	if (open_request(REQ_MULTI, NODE_LIVE) >= 0)
		answer(REQ_MULTI, NODE_LIVE, RC_OK);
	const struct effect *start = effect(FX_START);
	ck_assert_ptr_nonnull(start);
	ck_assert_uint_eq(start->start.claim.n, n);
	ck_assert(start->start.exclusive);
	ck_assert_str_eq(start->start.task, "{\"argv\":[\"true\"]}");
}

/* ---- tests ---- */

START_TEST(registers_starts_finishes)
{
	struct worker_view view;

	register_first();
	worker_view(worker, &view);
	ck_assert(view.registered);
	ck_assert_int_eq(view.kill_by_ms, lease_kill_by(1000, LOST_AFTER)); /* from the sending, not from the answer */
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	int place = open_request(REQ_MULTI, NODE_RESULT);
	ck_assert_int_ge(place, 0);
	const struct zk_request *multi = &pending[place].request;
	ck_assert_int_eq(multi->ops[0].kind, OP_CHECK);
	ck_assert_int_eq(multi->ops[0].node.kind, NODE_LIVE);
	ck_assert_uint_eq(multi->ops[0].node.r, 1);
	ck_assert_ptr_nonnull(op_of(multi, OP_DELETE, NODE_CLAIM));
	ck_assert_ptr_nonnull(op_of(multi, OP_DELETE, NODE_TASK));
	ck_assert_ptr_null(op_of(multi, OP_DELETE, NODE_RETRY));
	const struct op *result = op_of(multi, OP_CREATE, NODE_RESULT);
	ck_assert_str_eq(result->record->result.name, "label");
	ck_assert_str_eq(result->record->result.worker, "w1");
	ck_assert_int_eq(result->record->result.outcome.state, STATE_DONE);
	const struct op *report = op_of(multi, OP_SET, NODE_ASSIGNMENT);
	ck_assert_int_eq(report->version, 0);
	ck_assert_uint_eq(report->record->report.low, 1);
	ck_assert_uint_eq(report->record->report.counts[0].done, 1);
	ck_assert_ptr_null(effect(FX_FORGET));
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	ck_assert_ptr_nonnull(effect(FX_FORGET));
	ck_assert_uint_eq(effect(FX_FORGET)->kill.n, 1);
	worker_view(worker, &view);
	ck_assert_int_eq(view.running + view.unstarted + view.ending, 0);
}
END_TEST

/* The record of the queue is read once, and again after it has changed. A result waits for that. */
START_TEST(hooks_of_the_queue)
{
	struct core_event changed = { .kind = EV_WATCH, .watch.node = node_of_queue(NODE_QUEUE, "default") };

	answers_queue = true;
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	answer_record(NODE_QUEUE, &(struct record){ .kind = REC_QUEUE }, 0, 0);
	ended(1, STATE_FAILED, END_NONE, 2.0);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_HOOK), 0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	run_one(2, "bbbbbbbbbbbb");
	ck_assert_int_lt(open_request(REQ_GET, NODE_QUEUE), 0);
	step(&changed);
	ended(2, STATE_FAILED, END_NONE, 2.0);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	answer_record(NODE_QUEUE, &(struct record){ .kind = REC_QUEUE, .queue.hooks.on_fail = "alert" }, 1, 0);
	const struct pending multi = take(REQ_MULTI, NODE_RESULT);
	ck_assert(op_of(&multi.request, OP_CREATE, NODE_HOOK)->record->hook.queue_commands);
}
END_TEST

/*
 * An operator deletes the claim of a running task. The worker must report that, because the leader does not list its
 * claims and the task would hang. It reports only after the attempt has stopped, because the task is then reassigned.
 */
START_TEST(claim_deleted_by_hand)
{
	struct node children[] = { live(1) };

	register_first();
	run_one(1, "aaaaaaaaaaaa");
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 1);
	ck_assert_int_eq(effect(FX_KILL)->kill.grace_ms, 0);
	tick(1000);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
	ended(1, STATE_LOST, END_REVOKED, 2.0);
	struct pending multi = take(REQ_MULTI, NODE_ASSIGNMENT);
	const struct rec_report *report = &op_of(&multi.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	ck_assert_uint_eq(report->returned_total, 1);
	ck_assert_uint_eq(report->low, 1);
	struct core_event event = reply_to(&multi, RC_OK);
	step(&event);
	tick(1000);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
}
END_TEST

/*
 * One listing is answered late because the servers stalled. The next listing is not delayed by ten times that duration.
 */
START_TEST(late_listing)
{
	struct node children[] = { live(1) };

	register_first();
	folder_changed();
	now += 8000;
	answer_list(NODE_ASSIGNMENT, children, 1);
	struct core_event event = { .kind = EV_WATCH };
	event.watch.kind = WATCH_CHILDREN;
	event.watch.node = node_assignment("w1", "aaaaaaaa");
	step(&event);
	tick(1000);
	ck_assert_int_ge(open_request(REQ_LIST, NODE_ASSIGNMENT), 0);
}
END_TEST

/* A claim that was reported as deleted still exists. The worker deletes it and does not start its task again. */
START_TEST(claim_wrongly_reported_as_deleted)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_DELETE, NODE_CLAIM, RC_NONODE);
	while (open_request(REQ_MULTI, NODE_ASSIGNMENT) >= 0)
		answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK);
	const struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert(op_of(&out.request, OP_DELETE, NODE_CLAIM) && !op_of(&out.request, OP_DELETE, NODE_TASK));
	ck_assert_ptr_null(effect(FX_START));
}
END_TEST

/*
 * One multi per short task would cost the ensemble more than the task itself. If no other task waits, no result is
 * delayed.
 */
START_TEST(results_are_batched_while_tasks_wait)
{
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), claim(4, "dddddddddddd", 5, 1), claim(5, "eeeeeeeeeeee", 5, 1),
		claim(6, "ffffffffffff", 5, 1) };
	int together = 0;

	register_first();
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 7);
	pong();
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 6; i++)
		answer_task("{\"argv\":[\"true\"]}");
	ended(1, STATE_DONE, END_NONE, 0.001);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	ended(2, STATE_DONE, END_NONE, 0.001);
	ended(3, STATE_DONE, END_NONE, 0.001);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	tick(20);
	struct pending multi = take(REQ_MULTI, NODE_RESULT);
	for (int i = 0; i < multi.request.op_count; i++)
		together += multi.request.ops[i].node.kind == NODE_RESULT;
	ck_assert_int_eq(together, 2);
	struct core_event event = reply_to(&multi, RC_OK);
	step(&event);
	ended(4, STATE_DONE, END_NONE, 0.001); /* the last one has begun */
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_RESULT), 0);
}
END_TEST

/* The reply to a finish batch is lost. The report in the worker's znode shows that it was applied. */
START_TEST(lost_finish_that_was_applied)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	simple(EV_DISCONNECTED);
	answer(REQ_MULTI, NODE_RESULT, RC_UNKNOWN);
	ck_assert_int_eq(pending_count, 0);
	connect_session(SESSION, false);
	struct record record = { .kind = REC_REPORT };
	record.report.r = 1;
	record.report.low = 1;
	record.report.lost_after_ms = LOST_AFTER;
	answer_record(NODE_ASSIGNMENT, &record, 1, 0);
	ck_assert_ptr_nonnull(effect(FX_FORGET));
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	/* The version went on: the next multi expects it. */
	struct node children[] = { live(1) };
	if (open_request(REQ_LIST, NODE_ASSIGNMENT) >= 0)
		answer_list(NODE_ASSIGNMENT, children, 1);
	run_one(2, "bbbbbbbbbbbb");
	ended(2, STATE_DONE, END_NONE, 2.0);
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	ck_assert_int_eq(op_of(&finish.request, OP_SET, NODE_ASSIGNMENT)->version, 1);
}
END_TEST

START_TEST(lost_finish_that_was_not_applied)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	simple(EV_DISCONNECTED);
	answer(REQ_MULTI, NODE_RESULT, RC_UNKNOWN);
	connect_session(SESSION, false);
	struct record record = { .kind = REC_REPORT };
	record.report.r = 1;
	record.report.lost_after_ms = LOST_AFTER;
	answer_record(NODE_ASSIGNMENT, &record, 0, 0);
	ck_assert_ptr_null(effect(FX_FORGET));
	struct pending again = take(REQ_MULTI, NODE_RESULT);
	ck_assert_int_eq(op_of(&again.request, OP_SET, NODE_ASSIGNMENT)->version, 0);
}
END_TEST

/*
 * The session is lost, and the claim is gone when the worker reconnects. The attempt is stopped and its outcome
 * discarded.
 */
START_TEST(session_lost_and_claim_revoked)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	simple(EV_DISCONNECTED);
	simple(EV_EXPIRED);
	connect_session(SESSION + 1, true);
	struct record record = { .kind = REC_REPORT };
	record.report.r = 1;
	record.report.lost_after_ms = LOST_AFTER;
	answer_record(NODE_ASSIGNMENT, &record, 4, 0);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	ck_assert_uint_eq(effect(FX_REGISTERED)->lease.r, 2);
	int place = open_request(REQ_MULTI, NODE_WORKER);
	ck_assert_int_eq(op_of(&pending[place].request, OP_SET, NODE_ASSIGNMENT)->version, 4);
	ck_assert_uint_eq(op_of(&pending[place].request, OP_CREATE, NODE_LIVE)->node.r, 2);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	ck_assert_ptr_null(effect(FX_KILL));
	if (open_request(REQ_LIST, NODE_ASSIGNMENT) < 0)
		tick(100);
	struct node children[] = { live(2) };
	answer_list(NODE_ASSIGNMENT, children, 1);
	ck_assert_ptr_nonnull(effect(FX_KILL));
	ck_assert_int_eq(effect(FX_KILL)->kill.grace_ms, 0);
	ended(1, STATE_LOST, END_REVOKED, 2.0);
	ck_assert_ptr_nonnull(effect(FX_FORGET));
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
}
END_TEST

START_TEST(finish_handles_each_error_code)
{
	register_first();
	/* The claim is gone: the result counts for nothing. */
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_DELETE, NODE_CLAIM, RC_NONODE);
	ck_assert_uint_eq(effect(FX_FORGET)->kill.n, 1);
	/* The task is gone: only the claim is deleted. */
	run_one(2, "bbbbbbbbbbbb");
	ended(2, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_DELETE, NODE_TASK, RC_NONODE);
	int place = open_request(REQ_MULTI, NODE_CLAIM);
	ck_assert_int_ge(place, 0);
	ck_assert_ptr_null(op_of(&pending[place].request, OP_DELETE, NODE_TASK));
	ck_assert_ptr_null(op_of(&pending[place].request, OP_CREATE, NODE_RESULT));
	answer(REQ_MULTI, NODE_CLAIM, RC_OK);
	/* A result is there already: claim and task go, with an alarm. */
	run_one(3, "cccccccccccc");
	ended(3, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_CREATE, NODE_RESULT, RC_NODEEXISTS);
	ck_assert_int_eq(effect(FX_NOTE)->note.level, NOTE_ERROR);
	struct pending rest = take(REQ_MULTI, NODE_TASK);
	ck_assert_ptr_null(op_of(&rest.request, OP_CREATE, NODE_RESULT));
	struct core_event event = reply_to(&rest, RC_OK);
	step(&event);
	/* The folder of results is gone: it is made. */
	run_one(4, "dddddddddddd");
	ended(4, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_CREATE, NODE_RESULT, RC_NONODE);
	answer(REQ_MULTI, NODE_DONE_SEG, RC_OK);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	/* The report has another version: it is read, and the batch goes again. */
	run_one(5, "eeeeeeeeeeee");
	ended(5, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_SET, NODE_ASSIGNMENT, RC_BADVERSION);
	struct record record = { .kind = REC_REPORT };
	record.report.r = 1;
	answer_record(NODE_ASSIGNMENT, &record, 40, 0);
	place = open_request(REQ_MULTI, NODE_RESULT);
	ck_assert_int_eq(op_of(&pending[place].request, OP_SET, NODE_ASSIGNMENT)->version, 40);
	/* The session is gone: register first, the result is kept. */
	refuse(NODE_RESULT, OP_CHECK, NODE_LIVE, RC_NONODE);
	ck_assert_int_ge(open_request(REQ_GET, NODE_WORKER), 0);
	ck_assert_ptr_null(effect(FX_FORGET));
}
END_TEST

/* ---- attempts that fail ---- */

static const struct retry_policy one_retry = { .retries = 1, .delay_ms = 1000, .max_delay_ms = 60000 };

/* Runs a task that says what failures mean. past: its retry record, NULL for its first attempt. */
static void
run_asking(uint64_t n, const char *token, const struct rec_retry *past, enum on_lost on_lost)
{
	struct node children[] = { live(1), claim(n, token, 5, past ? past->runs + 1 : 1) };
	struct record task = { .kind = REC_TASK,
		.task = { .text = "{\"argv\":[\"a\"]}", .len = 14, .policy = &one_retry } };
	struct record class = { .kind = REC_CLASS,
		.class = { .hash = 11, .hash_matches = true, .text = "{}", .on_lost = on_lost } };
	struct record retry = { .kind = REC_RETRY };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	if (open_request(REQ_GET, NODE_CLASS) >= 0)
		answer_record(NODE_CLASS, &class, 0, 0);
	if (past) {
		retry.retry = *past;
		answer_record(NODE_RETRY, &retry, 0, 0);
	}
	answer_record(NODE_TASK, &task, 0, 0);
	if (on_lost != ON_LOST_REQUEUE)
		answer(REQ_MULTI, NODE_CLAIM, RC_OK);
	ck_assert_ptr_nonnull(effect(FX_START));
}

static void
exits(uint64_t n, int exit_code)
{
	struct core_event event = { .kind = EV_RUNNER_ENDED };

	event.attempt.n = n;
	event.attempt.outcome = (struct outcome){ .state = STATE_FAILED,
		.has_exit = true,
		.exit_code = exit_code,
		.started_wall_ms = 5,
		.ended_wall_ms = 6,
		.run_seconds = 1,
		.tail = "oh\n",
		.tail_len = 3,
		.message = "half" };
	step(&event);
}

START_TEST(a_failure_is_retried)
{
	register_first();
	run_asking(1, "aaaaaaaaaaaa", NULL, ON_LOST_REQUEUE);
	exits(1, 2);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	const struct rec_retry *retry = &op_of(&back.request, OP_CREATE, NODE_RETRY)->record->retry;
	ck_assert(retry->runs == 1 && retry->failures == 1 && retry->losses == 0 && retry->attempt_count == 1);
	ck_assert(retry->delay_ms >= 750 && retry->delay_ms <= 1250);
	ck_assert_str_eq(retry->error, "exit 2");
	ck_assert(retry->attempts[0].number == 1 && retry->attempts[0].end == ATTEMPT_FAILED &&
	    retry->attempts[0].exit_code == 2);
	ck_assert_ptr_null(op_of(&back.request, OP_DELETE, NODE_TASK));
	ck_assert_uint_eq(op_of(&back.request, OP_SET, NODE_ASSIGNMENT)->record->report.returned_total, 1);
	struct core_event event = reply_to(&back, RC_OK);
	step(&event);
	ck_assert_ptr_nonnull(effect(FX_FORGET));

	/* The second one is one too many. */
	run_asking(2, "aaaaaaaaaaaa", retry, ON_LOST_REQUEUE);
	exits(2, 3);
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	const struct rec_result *result = &op_of(&finish.request, OP_CREATE, NODE_RESULT)->record->result;
	ck_assert_int_eq(result->outcome.reason_code, END_RETRIES_EXHAUSTED);
	ck_assert_str_eq(result->outcome.reason, "retries used up");
	ck_assert(result->outcome.state == STATE_FAILED && result->outcome.exit_code == 3 &&
	    result->outcome.tail_len == 3);
	ck_assert_str_eq(result->message, "half");
	ck_assert(result->attempt == 2 && result->attempt_count == 1 && result->class_hash == 11 &&
	    result->priority == 5);
	ck_assert_ptr_nonnull(result->task);
	ck_assert_ptr_nonnull(op_of(&finish.request, OP_DELETE, NODE_RETRY));
}
END_TEST

/* A rejected retry record is sent again with the same delay, as a set or a create, whichever the tree requires. */
START_TEST(a_retry_record_is_refused)
{
	register_first();
	run_asking(1, "aaaaaaaaaaaa", NULL, ON_LOST_REQUEUE);
	exits(1, 2);
	int place = open_request(REQ_MULTI, NODE_RETRY);
	int64_t delay_ms = op_of(&pending[place].request, OP_CREATE, NODE_RETRY)->record->retry.delay_ms;
	refuse(NODE_RETRY, OP_CREATE, NODE_RETRY, RC_NODEEXISTS);
	place = open_request(REQ_MULTI, NODE_RETRY);
	ck_assert_int_eq(op_of(&pending[place].request, OP_SET, NODE_RETRY)->record->retry.delay_ms, delay_ms);
	refuse(NODE_RETRY, OP_SET, NODE_RETRY, RC_NONODE);
	refuse(NODE_RETRY, OP_CREATE, NODE_RETRY, RC_NONODE); /* the folder is missing: made, if the task is there */
	struct pending mend = take(REQ_MULTI, NODE_RETRY_SEG);
	ck_assert_ptr_nonnull(op_of(&mend.request, OP_CHECK, NODE_TASK));
	struct core_event event = reply_to(&mend, RC_OK);
	step(&event);
	place = open_request(REQ_MULTI, NODE_RETRY);
	ck_assert_int_eq(op_of(&pending[place].request, OP_CREATE, NODE_RETRY)->record->retry.failures, 1);
	/* Somebody has removed the task meanwhile: no folder is made for it, and only the claim goes. */
	refuse(NODE_RETRY, OP_CREATE, NODE_RETRY, RC_NONODE);
	refuse(NODE_RETRY_SEG, OP_CHECK, NODE_TASK, RC_NONODE);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RETRY), 0);
	struct pending only = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_ptr_nonnull(op_of(&only.request, OP_DELETE, NODE_CLAIM));
	ck_assert_ptr_null(op_of(&only.request, OP_DELETE, NODE_TASK));
}
END_TEST

/* If earlier attempts cannot be counted, the worker assumes the worst, which prevents endless retries. */
START_TEST(unreadable_retry_record_is_treated_as_the_worst_case)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 2) };
	struct record task = { .kind = REC_TASK, .task = { .text = "{}", .len = 2, .policy = &one_retry } };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	answer(REQ_GET, NODE_RETRY, RC_NOAUTH);
	answer_record(NODE_TASK, &task, 0, 0);
	answer(REQ_MULTI, NODE_CLAIM, RC_OK); /* marked, as a suspect is */
	exits(1, 2);
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_RESULT), 0);
}
END_TEST

/*
 * A task is not blamed when no process can be created, but it must not bounce back to this worker forever without a
 * delay.
 */
START_TEST(cannot_be_started_here)
{
	static const enum end_reason reasons[] = { END_SPAWN_FAILED, END_UNAVAILABLE };

	register_first();
	run_asking(1, "aaaaaaaaaaaa", NULL, ON_LOST_FAIL);
	struct core_event event = { .kind = EV_RUNNER_ENDED };
	event.attempt.n = 1;
	event.attempt.outcome = (struct outcome){ .state = STATE_LOST, .reason_code = reasons[_i] };
	step(&event);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	const struct rec_retry *retry = &op_of(&back.request, OP_CREATE, NODE_RETRY)->record->retry;
	ck_assert(retry->failures == 0 && retry->losses == 0 && retry->delay_ms == 1000);
	ck_assert_int_eq(retry->attempts[0].end, ATTEMPT_RETURNED);
}
END_TEST

START_TEST(unavailable_input_backs_off)
{
	static const struct {
		uint32_t waits;
		int64_t delay_ms;
	} cases[] = { { 0, 1000 }, { 3, 8000 }, { 1000, 60000 } };
	const struct rec_attempt last = { .number = 1000, .count = cases[_i].waits };
	struct core_event event = { .kind = EV_RUNNER_ENDED, .attempt.n = 1 };

	register_first();
	run_asking(1, "aaaaaaaaaaaa", &(struct rec_retry){ .runs = 1000, .attempts = &last, .attempt_count = 1 },
	    ON_LOST_FAIL);
	event.attempt.outcome = (struct outcome){ .state = STATE_LOST, .reason_code = END_INPUT_UNAVAILABLE };
	step(&event);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	const struct rec_retry *retry = &op_of(&back.request, OP_SET, NODE_RETRY)->record->retry;
	ck_assert(retry->failures == 0 && retry->losses == 0);
	ck_assert_int_eq(retry->delay_ms, cases[_i].delay_ms);
	ck_assert_int_eq(retry->attempt_count, cases[_i].waits ? 1 : 2);
	ck_assert_uint_eq(retry->attempts[retry->attempt_count - 1].count, cases[_i].waits + 1);
}
END_TEST

/*
 * A worker never holds a task itself; the retry record asks the leader to. Other outcomes do not request a hold, but
 * keep a request that the record already has.
 */
START_TEST(expired_lease_requests_a_hold)
{
	static const struct {
		enum end_reason reason;
		enum on_lost on_lost;
		bool asked, hold;
	} cases[] = {
		{ END_LEASE_EXPIRED, ON_LOST_HOLD, false, true },
		{ END_DRAINED, ON_LOST_HOLD, false, false },
		{ END_LEASE_EXPIRED, ON_LOST_REQUEUE, false, false },
		{ END_DRAINED, ON_LOST_REQUEUE, true, true },
	};
	struct rec_retry past = { .runs = 1, .hold = cases[_i].asked };

	register_first();
	run_asking(1, "aaaaaaaaaaaa", &past, cases[_i].on_lost);
	ended(1, STATE_LOST, cases[_i].reason, 2.0);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	ck_assert_int_eq(op_of(&back.request, OP_SET, NODE_RETRY)->record->retry.hold, cases[_i].hold);
	ck_assert_ptr_nonnull(op_of(&back.request, OP_DELETE, NODE_CLAIM));
	for (int i = 0; i < back.request.op_count; i++)
		ck_assert_int_ne(back.request.ops[i].kind, OP_CREATE);
}
END_TEST

/*
 * Foreign znodes under a task are deleted before the result is recorded. If one cannot be deleted, the worker keeps the
 * result, raises an alarm and retries.
 */
START_TEST(foreign_znodes_under_a_task)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_DELETE, NODE_TASK, RC_NOTEMPTY);
	struct task_name name = { .priority = 5, .class_hash = 11, .seq = 1 };
	strcpy(name.token, "aaaaaaaaaaaa");
	struct node children[2] = { node_task("default", 3, &name), node_task("default", 3, &name) };
	children[0].kind = children[1].kind = NODE_TASK_CHILD;
	children[0].text = "mine";
	children[1].text = "yours";
	answer_list(NODE_TASK, children, 2);
	answer(REQ_MULTI, NODE_TASK_CHILD, RC_OK);
	answer(REQ_MULTI, NODE_TASK_CHILD, RC_OK);
	refuse(NODE_RESULT, OP_DELETE, NODE_TASK, RC_NOTEMPTY); /* they are quick */
	answer_list(NODE_TASK, children, 1);
	answer(REQ_MULTI, NODE_TASK_CHILD, RC_NOAUTH);
	ck_assert_int_eq(effect(FX_NOTE)->note.level, NOTE_ERROR);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	ck_assert_ptr_null(effect(FX_FORGET));
	tick(120000);
	struct pending again = take(REQ_MULTI, NODE_RESULT);
	struct core_event event = reply_to(&again, RC_OK);
	step(&event);
	ck_assert_ptr_nonnull(effect(FX_FORGET));
}
END_TEST

static int
count_notes(const char *text)
{
	int count = 0;

	for (int i = 0; i < plan->count; i++)
		count += plan->effects[i].kind == FX_NOTE && plan->effects[i].note.level == NOTE_INFO &&
		    strstr(plan->effects[i].note.text, text);
	return count;
}

START_TEST(failure_is_logged)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	ck_assert_int_eq(count_notes("ended as"), 0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	run_one(2, "bbbbbbbbbbbb");
	ended(2, STATE_FAILED, END_NONE, 2.0);
	ck_assert_int_eq(count_notes("ended as failed in attempt 1"), 1);
}
END_TEST

/* Another coordinator of this incarnation has registered, so this one exits. */
START_TEST(second_coordinator)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	ended(1, STATE_DONE, END_NONE, 2.0);
	refuse(NODE_RESULT, OP_SET, NODE_ASSIGNMENT, RC_BADVERSION);
	struct record record = { .kind = REC_REPORT };
	record.report.r = 2;
	answer_record(NODE_ASSIGNMENT, &record, 9, 0);
	ck_assert_ptr_nonnull(effect(FX_EXIT));
	ck_assert_int_ne(effect(FX_EXIT)->exit_code, 0);
}
END_TEST

START_TEST(starts_by_priority)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 2, 1), claim(2, "bbbbbbbbbbbb", 2, 1),
		claim(3, "cccccccccccc", 2, 1), claim(4, "dddddddddddd", 9, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_class(MODE_EXCLUSIVE);
	/* Read in the order in which they are to start. */
	int place = open_request(REQ_GET, NODE_TASK);
	ck_assert_str_eq(pending[place].request.node.task.token, "dddddddddddd");
	for (int i = 0; i < 4; i++)
		answer_task("{\"argv\":[\"true\"]}");
	ended(4, STATE_DONE, END_NONE, 2.0);
	ck_assert_uint_eq(effect(FX_START)->start.claim.n, 2);
}
END_TEST

/*
 * Both slots are busy for long, so the worker reports at once that a third task waits. An immediate start costs no
 * report.
 */
START_TEST(waiting_claim_is_reported)
{
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), claim(4, "dddddddddddd", 5, 1) };

	register_first();
	run_one(1, "aaaaaaaaaaaa");
	for (int count = 3; count <= 5; count++) {
		now += 1100;
		folder_changed();
		answer_list(NODE_ASSIGNMENT, children, count);
		answer_task("{\"argv\":[\"true\"]}");
		if (count == 3) {
			ck_assert_uint_eq(effect(FX_START)->start.claim.n, 2);
			ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
			continue;
		}
		struct pending multi = take(REQ_MULTI, NODE_ASSIGNMENT);
		const struct rec_report *report = &op_of(&multi.request, OP_SET, NODE_ASSIGNMENT)->record->report;
		ck_assert_int_eq(report->unstarted_count, 1);
		ck_assert_uint_eq(report->unstarted[0].from, 3);
		ck_assert_uint_eq(report->unstarted[0].to, count - 1);
		struct core_event event = reply_to(&multi, RC_OK);
		step(&event);
		tick(1100);
		ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0); /* said once */
	}
}
END_TEST

/*
 * A task that could start leaves the free slot to a more urgent one whose data is still being read, but only briefly.
 */
START_TEST(free_slot_waits_for_the_urgent_task)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 2, 1), claim(2, "bbbbbbbbbbbb", 9, 1),
		claim(3, "cccccccccccc", 9, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	struct pending second = take(REQ_GET, NODE_TASK), third = take(REQ_GET, NODE_TASK);
	answer_task("{\"argv\":[\"true\"]}");
	ck_assert_ptr_null(effect(FX_START));
	now += 5;
	pending[pending_count++] = second;
	answer_task("{\"argv\":[\"true\"]}");
	ck_assert_uint_eq(effect(FX_START)->start.claim.n, 2);
	tick(94); /* 100 since it could have started */
	ck_assert_ptr_null(effect(FX_START));
	tick(1);
	ck_assert_uint_eq(effect(FX_START)->start.claim.n, 1);
	pending[pending_count++] = third;
}
END_TEST

/*
 * Claim number 2 belongs to a failed assignment, or vanished before the worker saw it. It is reported as returned,
 * once.
 */
START_TEST(gaps_are_returned)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(3, "cccccccccccc", 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 3);
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	answer_task("{}");
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 3);
	ended(1, STATE_DONE, END_NONE, 2.0);
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	const struct rec_report *report = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	ck_assert_uint_eq(report->low, 2);
	ck_assert_uint_eq(report->returned_total, 1);
	ck_assert_uint_eq(report->returned_last[0], 2);
	ck_assert(!report_resolves(report, 3));
}
END_TEST

/* A new leader starts its claim numbers much higher. The numbers in between do not count as returned tasks. */
START_TEST(gap_between_leaders)
{
	uint64_t first = CLAIMS_PER_LEADER + 1;

	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(first + 2, "cccccccccccc", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 3);
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	answer_task("{}");
	ended(1, STATE_DONE, END_NONE, 2.0);
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	const struct rec_report *report = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	ck_assert_uint_eq(report->low, first + 1);
	ck_assert_uint_eq(report->returned_total, 2);
	ck_assert_uint_eq(report->returned_last[0], first);
}
END_TEST

/* A batch is read once for all its tasks. */
START_TEST(batch_is_read_once)
{
	struct rec_task tasks[2] = { { .text = "{\"n\":0}", .len = 7 }, { .text = "{\"n\":1}", .len = 7 } };
	struct record record = { .kind = REC_BATCH };

	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaax0", 5, 1), claim(2, "aaaaaaaaaaaax1", 5, 1),
		claim(3, "aaaaaaaaaaaax2", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	record.batch.tasks = tasks;
	record.batch.count = 2;
	answer_batch(&record.batch);
	int starts = 0;
	for (int i = 0; i < plan->count; i++)
		if (plan->effects[i].kind == FX_START) {
			starts++;
			ck_assert_str_eq(plan->effects[i].start.task,
			    plan->effects[i].start.claim.n == 1 ? "{\"n\":0}" : "{\"n\":1}");
		}
	ck_assert_int_eq(starts, 2);
	ck_assert_int_lt(open_request(REQ_GET, NODE_BATCH), 0);
	/* The third is not in the batch: its own znode is asked, and it is no task. */
	record = (struct record){ .kind = REC_TASK };
	record.task.invalid = "empty";
	answer_record(NODE_TASK, &record, 0, 0);
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(op_of(&finish.request, OP_CREATE, NODE_RESULT)->record->result.outcome.reason,
	    "invalid: empty");
}
END_TEST

START_TEST(only_claimed_tasks_are_decoded)
{
	struct rec_task tasks[100] = {
		[7] = { .text = "{\"n\":7}", .len = 7 }, [50] = { .text = "{\"n\":50}", .len = 8 }
	};
	const struct rec_batch batch = { tasks, 100 };

	register_first();
	const struct node children[] = { live(1), claim(1, "aaaaaaaaaaaax7", 5, 1), claim(2, "aaaaaaaaaaaax50", 5, 1),
		claim(3, "aaaaaaaaaaaax51", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	answer_batch(&batch);
	ck_assert_str_eq(effect(FX_START)->start.task, tasks[7].text);
	ck_assert_int_eq(decoded_tasks, 1);
	/* Later claims are decoded together, from the cached data. */
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	ck_assert_str_eq(effect(FX_START)->start.task, tasks[50].text);
	ck_assert_int_eq(decoded_tasks, 3);
	ck_assert_int_eq(decode_calls, 2);
}
END_TEST

static int
count_effects(enum effect_kind kind)
{
	int count = 0;

	for (int i = 0; i < plan->count; i++)
		count += plan->effects[i].kind == kind;
	return count;
}

/*
 * With two slots, five no-ops start at once beside a process. Their immediate ends are collected and written in one
 * request.
 */
START_TEST(no_ops_take_no_slot)
{
	static const char noop[] = "{\"noop\":true}", process[] = "{\"argv\":[\"true\"]}";
	struct rec_task tasks[6] = { { .text = process, .len = sizeof process - 1 } };
	struct node children[7] = { live(1) };
	struct record record = { .kind = REC_BATCH, .batch = { tasks, 6 } };
	char token[] = "aaaaaaaaaaaax0";

	for (int i = 0; i < 6; i++, token[13]++)
		children[i + 1] = claim((uint64_t)i + 1, token, 5, 1);
	for (int i = 1; i < 6; i++)
		tasks[i] = (struct rec_task){ .text = noop, .len = sizeof noop - 1, .noop = true };
	register_first();
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 7);
	answer_class(MODE_EXCLUSIVE);
	answer_batch(&record.batch);
	ck_assert_int_eq(count_effects(FX_START), 6);
	for (uint64_t n = 2; n <= 6; n++) {
		struct core_event event = { .kind = EV_RUNNER_ENDED, .more = n < 6 };

		event.attempt.n = n;
		event.attempt.outcome = (struct outcome){ .state = STATE_DONE, .has_exit = true };
		step(&event);
		ck_assert_int_eq(count_effects(FX_REQUEST), n == 6);
	}
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	int results = 0;
	for (int i = 0; i < out.request.op_count; i++)
		results += out.request.ops[i].kind == OP_CREATE;
	ck_assert_int_eq(results, 5);
}
END_TEST

static void
says(uint64_t n, const char *text)
{
	struct core_event event = { .kind = EV_RUNNER_PROGRESS };

	event.progress.n = n;
	event.progress.text = text;
	step(&event);
}

/* Five tasks that one znode claims run at once. */
static void
run_five(void)
{
	struct rec_task tasks[5];
	struct record record = { .kind = REC_BATCH, .batch = { tasks, 5 } };
	const struct node first = claim(1, "aaaaaaaaaaaax0", 5, 1);
	const struct node children[] = { live(1), claim_range(&first, 5) };

	for (int i = 0; i < 5; i++)
		tasks[i] = (struct rec_task){ .text = "{\"noop\":true}", .len = 13, .noop = true };
	register_first();
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	answer_batch(&record.batch);
	ck_assert_int_eq(count_effects(FX_START), 5);
}

/* Claims that the multi makes, deletes or checks: "+1-5 -2 =3". */
static const char *
claims_in(const struct zk_request *multi)
{
	static char text[200];
	size_t len = 0;

	*text = '\0';
	for (int i = 0; i < multi->op_count; i++) {
		const struct op *op = &multi->ops[i];

		if (op->node.kind != NODE_CLAIM)
			continue;
		len += (size_t)snprintf(text + len, sizeof text - len, "%s%c%d", len ? " " : "",
		    op->kind == OP_CREATE       ? '+'
			: op->kind == OP_DELETE ? '-'
						: '=',
		    (int)op->node.n - op->node.range_index);
		if (op->node.range_size > 1)
			len += (size_t)snprintf(text + len, sizeof text - len, "-%d",
			    (int)op->node.n - op->node.range_index + op->node.range_size - 1);
	}
	return text;
}

/* Finishing a task suffices to remove it from the range claim. The last task deletes the znode. */
START_TEST(range_claim_is_deleted_with_its_last_task)
{
	run_five();
	ended(2, STATE_DONE, END_NONE, 0);
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(claims_in(&out.request), "=1-5");
	for (uint64_t n = 1; n <= 5; n++)
		if (n != 2)
			ended(n, STATE_DONE, END_NONE, 0);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	out = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(claims_in(&out.request), "-1-5");
	ck_assert_uint_eq(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.low, 5);
}
END_TEST

/* A task that is returned or has a message leaves the range claim, and the other tasks get a new znode. */
START_TEST(range_claim_is_split)
{
	struct core_event event;

	run_five();
	says(3, "half");
	struct pending out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert_str_eq(claims_in(&out.request), "-1-5 +1-2 +3 +4-5");
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0); /* its message waits for that */
	event = reply_to(&out, RC_OK);
	step(&event);
	struct pending told = take(REQ_MULTI, NODE_CLAIM);
	ck_assert(told.request.ops[1].kind == OP_SET && told.request.ops[1].node.n == 3 &&
	    told.request.ops[1].node.range_size <= 1);
	ended(1, STATE_LOST, END_REQUEUED, 1);
	out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert_str_eq(claims_in(&out.request), "-1-2 +2");
	/* Nobody knows whether that was done, and it was: what it was about is found out from the folder. */
	event = reply_to(&out, RC_UNKNOWN);
	step(&event);
	ended(2, STATE_DONE, END_NONE, 0);
	struct record report = { .kind = REC_REPORT };
	report.report = op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	answer(REQ_SYNC, NODE_ROOT, RC_OK);
	answer_record(NODE_ASSIGNMENT, &report, 2, 0);
	out = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(claims_in(&out.request), "-2");
}
END_TEST

/*
 * The znode has changed unexpectedly, so nothing is sent until the claims have been listed. A task that another znode
 * now claims is removed from that one; a task without a claim was revoked.
 */
START_TEST(range_claim_is_gone)
{
	run_five();
	ended(1, STATE_DONE, END_NONE, 0);
	ended(4, STATE_DONE, END_NONE, 0);
	refuse(NODE_RESULT, OP_CHECK, NODE_CLAIM, RC_NONODE);
	tick(200);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	const struct node last = claim(4, "aaaaaaaaaaaax3", 5, 1);
	const struct node children[] = { live(1), claim_range(&last, 2) };
	answer_list(NODE_ASSIGNMENT, children, 2);
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(claims_in(&out.request), "=4-5");
	ck_assert_uint_eq(op_of(&out.request, OP_CREATE, NODE_RESULT)->node.seg, 3);
	int results = 0;
	for (int i = 0; i < out.request.op_count; i++)
		results += out.request.ops[i].node.kind == NODE_RESULT;
	ck_assert_int_eq(results, 1);
}
END_TEST

/* An overloaded server refuses to read the task. That implies nothing about the task, so it is read again later. */
START_TEST(read_is_refused)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer(REQ_GET, NODE_CLASS, RC_OTHER);
	answer(REQ_GET, NODE_TASK, RC_OTHER);
	ck_assert_int_lt(open_request(REQ_GET, NODE_TASK), 0);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_TASK), 0);
	tick(2000);
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	ck_assert_ptr_nonnull(effect(FX_START));
}
END_TEST

/*
 * A start mark that fails unexpectedly (a quota) is retried after a delay, not at once, and needs no new registration.
 */
START_TEST(mark_is_refused)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 3) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	struct record record = { .kind = REC_RETRY };
	record.retry = (struct rec_retry){ .runs = 2, .suspect = true };
	answer_record(NODE_RETRY, &record, 0, 0);
	answer_task("{}");
	refuse(NODE_CLAIM, OP_SET, NODE_CLAIM, RC_OTHER);
	ck_assert_int_lt(open_request(REQ_GET, NODE_ASSIGNMENT), 0);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	ck_assert_int_eq(effect(FX_NOTE)->note.level, NOTE_WARNING);
	tick(2000);
	ck_assert_ptr_null(effect(FX_START));
	answer(REQ_MULTI, NODE_CLAIM, RC_OK);
	ck_assert_ptr_nonnull(effect(FX_START));
}
END_TEST

/* A suspect is marked before it starts. If the reply is lost, the repeated mark fails with BADVERSION. */
START_TEST(suspect_is_marked_first)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 3) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	struct record record = { .kind = REC_RETRY };
	record.retry = (struct rec_retry){ .runs = 2, .suspect = true };
	answer_record(NODE_RETRY, &record, 0, 0);
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	simple(EV_DISCONNECTED);
	answer(REQ_MULTI, NODE_CLAIM, RC_UNKNOWN);
	ck_assert_ptr_null(effect(FX_START));
	connect_session(SESSION, false);
	int place = open_request(REQ_MULTI, NODE_CLAIM);
	ck_assert_int_eq(op_of(&pending[place].request, OP_SET, NODE_CLAIM)->version, 0);
	refuse(NODE_CLAIM, OP_SET, NODE_CLAIM, RC_BADVERSION);
	ck_assert_ptr_nonnull(effect(FX_START));
	ended(1, STATE_DONE, END_NONE, 2.0);
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	ck_assert_ptr_nonnull(op_of(&finish.request, OP_DELETE, NODE_RETRY));
}
END_TEST

/*
 * An exclusive task starts only after an old lease has been renewed. An idle worker sends only one report per minute.
 */
START_TEST(lease_is_renewed_before_a_start)
{
	register_first();
	tick(LOST_AFTER);
	ck_assert_int_eq(pending_count, 0);
	ck_assert_int_gt(plan->wake_ms, now + 60000 - LOST_AFTER - 100);
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	ck_assert_ptr_nonnull(effect(FX_PING)); /* a runner that hangs must lose its lease */
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_LIVE), 0);
	simple(EV_RUNNER_PONG);
	int64_t sent_ms = now;
	now += 3;
	answer(REQ_MULTI, NODE_LIVE, RC_OK);
	ck_assert_int_eq(effect(FX_LEASE)->lease.kill_by_ms, lease_kill_by(sent_ms, LOST_AFTER));
	ck_assert_ptr_nonnull(effect(FX_START));
	/* While it runs, a proof each interval. */
	ck_assert_int_le(plan->wake_ms, sent_ms + lease_interval(LOST_AFTER));
	tick(lease_interval(LOST_AFTER));
	simple(EV_RUNNER_PONG);
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_LIVE), 0);
}
END_TEST

START_TEST(orders)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), claim(4, "dddddddddddd", 5, 1),
		node_order("w1", "aaaaaaaa", 1, VERB_KILL), node_order("w1", "aaaaaaaa", 3, VERB_KILL),
		node_order("w1", "aaaaaaaa", 4, VERB_RELEASE), node_order("w1", "aaaaaaaa", 9, VERB_KILL) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 4; i++)
		answer_task("{}");
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 9);
	/* Running: stopped with the grace of the task. */
	ck_assert_uint_eq(effect(FX_KILL)->kill.n, 1);
	ck_assert_int_eq(effect(FX_KILL)->kill.state, STATE_CANCELLED);
	ck_assert_int_lt(effect(FX_KILL)->kill.grace_ms, 0);
	/* Unstarted: 4 goes back and the orphan of 9 goes away. 3 ends as cancelled when its order has been read. */
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	int claims = 0, order_count = 0;
	for (int i = 0; i < out.request.op_count; i++) {
		claims += out.request.ops[i].node.kind == NODE_CLAIM;
		order_count += out.request.ops[i].node.kind == NODE_ORDER;
	}
	ck_assert_int_eq(claims, 1);
	ck_assert_int_eq(order_count, 2);
	const struct rec_report *report = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	ck_assert_uint_eq(report->returned_total, 1);
	ck_assert_uint_eq(report->returned_last[0], 4);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	const struct record order = { .kind = REC_REMARK, .remark = { .by = "anna@desk3", .reason = "wrong input" } };
	answer(REQ_GET, NODE_ORDER, RC_NOTSENT); /* of claim 1, which is read again */
	answer_record(NODE_ORDER, &order, 0, 0);
	out = take(REQ_MULTI, NODE_RESULT);
	const struct rec_result *result = &op_of(&out.request, OP_CREATE, NODE_RESULT)->record->result;
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_ORDER)->node.n, 3);
	ck_assert_int_eq(result->outcome.state, STATE_CANCELLED);
	ck_assert_int_eq(result->outcome.reason_code, END_CANCELLED);
	ck_assert_str_eq(result->outcome.reason, "wrong input");
	ck_assert_str_eq(result->cancelled_by, "anna@desk3");
	ck_assert_uint_eq(take(REQ_GET, NODE_ORDER).request.node.n, 1);
}
END_TEST

/* The servers have written down at mtime_ms what the last report says; its own date is returned. */
static int64_t
answer_report(int64_t mtime_ms)
{
	struct pending out = take(REQ_MULTI, NODE_ASSIGNMENT);
	const struct rec_report *report = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	int64_t at_ms = report->at_wall_ms;
	struct core_event event = reply_to(&out, RC_OK);

	ck_assert_int_eq(at_ms + report->clock_ahead_ms, 1000000 + now);
	event.reply.stat.mtime_ms = mtime_ms;
	step(&event);
	return at_ms;
}

/*
 * A task that misses its start deadline while it waits for a slot ends, unless it has run before. Running tasks are
 * unaffected. The servers' clock applies, so nothing starts or ends until a report has revealed that clock.
 */
START_TEST(too_late_to_start)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), claim(4, "dddddddddddd", 5, 2) };
	struct record task = { .kind = REC_TASK,
		.task = { .text = "{}", .len = 2, .when.by_ms = 600000 + now + 5000 } };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_class(MODE_EXCLUSIVE);
	answer(REQ_GET, NODE_RETRY, RC_NONODE);
	for (int i = 0; i < 4; i++)
		answer_record(NODE_TASK, &task, 0, 0);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	ck_assert_ptr_null(effect(FX_START));
	/* A slow reply leaves the servers' clock uncertain, which must not make a task expire early. */
	struct pending report = take(REQ_MULTI, NODE_ASSIGNMENT);
	tick(300);
	struct core_event reply = reply_to(&report, RC_OK);
	reply.reply.stat.mtime_ms = 600000 + now;
	step(&reply);
	tick(4500);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_RESULT), 0);
	tick(200);
	if (open_request(REQ_MULTI, NODE_RESULT) < 0)
		answer(REQ_MULTI, NODE_LIVE, RC_OK); /* a proof for the lease: one after the other */
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	const struct op *result = op_of(&out.request, OP_CREATE, NODE_RESULT);
	ck_assert_str_eq(result->record->result.token, "cccccccccccc");
	ck_assert_int_eq(result->record->result.outcome.state, STATE_EXPIRED);
	ck_assert_str_eq(result->record->result.outcome.reason, "not started by 1970-01-01T00:10:06Z");
	int claims = 0;
	for (int i = 0; i < out.request.op_count; i++)
		claims += out.request.ops[i].node.kind == NODE_CLAIM;
	ck_assert_int_eq(claims, 1);
}
END_TEST

/* The deadline passes while the start is being recorded. The task expires, whether or not that request succeeds. */
START_TEST(start_deadline_passes_during_mark)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };
	struct record task = { .kind = REC_TASK, .task = { .text = "{}", .len = 2, .when.by_ms = 600000 + now + 500 } };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_AT_MOST_ONCE);
	answer_record(NODE_TASK, &task, 0, 0);
	struct pending report = take(REQ_MULTI, NODE_ASSIGNMENT);
	struct core_event reply = reply_to(&report, RC_OK);
	reply.reply.stat.mtime_ms = 600000 + now;
	step(&reply);
	struct pending mark = take(REQ_MULTI, NODE_CLAIM);
	tick(600);
	reply = reply_to(&mark, _i ? RC_UNKNOWN : RC_OK);
	step(&reply);
	ck_assert_ptr_null(effect(FX_START));
	tick(1000);
	if (open_request(REQ_MULTI, NODE_RESULT) < 0)
		answer(REQ_MULTI, NODE_LIVE, RC_OK); /* the result waits for an outstanding report */
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	ck_assert_int_eq(op_of(&out.request, OP_CREATE, NODE_RESULT)->record->result.outcome.state, STATE_EXPIRED);
}
END_TEST

/*
 * An order without a claim is deleted in the next multi. If that fails for another reason, the worker looks for the
 * order again, because nothing else might ever trigger a listing.
 */
START_TEST(stale_order_survives_a_failed_multi)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1),
		node_order("w1", "aaaaaaaa", 9, VERB_KILL) };
	folder_changed();
	ended(1, STATE_DONE, END_NONE, 2.0);
	struct pending first = take(REQ_MULTI, NODE_RESULT); /* is out while the order is seen */
	answer_list(NODE_ASSIGNMENT, children, 3);
	struct core_event event = reply_to(&first, RC_NONODE);
	for (int i = 0; i < first.request.op_count; i++)
		if (first.request.ops[i].node.kind == NODE_TASK)
			refuse_op(&event, &first, i);
	step(&event);
	struct pending second = take(REQ_MULTI, NODE_ORDER);
	event = reply_to(&second, RC_NONODE);
	for (int i = 0; i < second.request.op_count; i++)
		if (second.request.ops[i].node.kind == NODE_CLAIM)
			refuse_op(&event, &second, i);
	step(&event);
	if (open_request(REQ_LIST, NODE_ASSIGNMENT) < 0)
		tick(100);
	answer_list(NODE_ASSIGNMENT, (struct node[]){ live(1), children[2] }, 2);
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_ORDER), 0);
}
END_TEST

/* Messages are written in batches, infrequently, and only for running tasks. */
START_TEST(task_messages_are_written_to_claims)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
	int64_t began = now;
	says(3, "not started");
	says(9, "unknown");
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	says(1, "one");
	struct pending first = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_int_eq(first.request.op_count, 2);
	ck_assert_int_eq(first.request.ops[0].kind, OP_CHECK);
	ck_assert_int_eq(first.request.ops[0].node.kind, NODE_LIVE);
	ck_assert_int_eq(first.request.ops[1].kind, OP_SET);
	ck_assert_int_eq(first.request.ops[1].record->kind, REC_STARTED);
	ck_assert_str_eq(first.request.ops[1].record->started.message, "one");
	/* One at a time, and of each task every five seconds. */
	says(1, "two");
	says(2, "half");
	tick(1500);
	answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK); /* a report that the third one waits here */
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	struct core_event event = reply_to(&first, RC_OK);
	step(&event);
	struct pending second = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_int_eq(second.request.op_count, 2);
	ck_assert_uint_eq(second.request.ops[1].node.n, 2);
	/* Nobody knows whether it was written: it is written again when it may be. */
	event = reply_to(&second, RC_UNKNOWN);
	step(&event);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	tick(began + 5000 - now);
	struct pending third = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_int_eq(third.request.op_count, 2);
	ck_assert_str_eq(third.request.ops[1].record->started.message, "two");
	event = reply_to(&third, RC_OK);
	step(&event);
	tick(2000);
	third = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_str_eq(third.request.ops[1].record->started.message, "half");
	/* That one has been revoked: it is not tried again, and the folder is looked at. */
	event = reply_to(&third, RC_NONODE);
	refuse_op(&event, &third, 1);
	step(&event);
	answer_list(NODE_ASSIGNMENT, children, 2);
	ck_assert_uint_eq(effect(FX_KILL)->kill.n, 2);
	tick(6000);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	/* What it says last goes with its result; nothing is said of it any more. */
	says(1, "three");
	third = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_str_eq(third.request.ops[1].record->started.message, "three");
	event = reply_to(&third, RC_OK);
	step(&event);
	answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK); /* the runner has been heard: a report that claims have vanished */
	says(1, NULL);
	struct outcome outcome = {
		.state = STATE_DONE, .has_exit = true, .started_wall_ms = 5, .ended_wall_ms = 6, .message = "the end"
	};
	event = (struct core_event){ .kind = EV_RUNNER_ENDED };
	event.attempt.n = 1;
	event.attempt.outcome = outcome;
	step(&event);
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	ck_assert_str_eq(op_of(&finish.request, OP_CREATE, NODE_RESULT)->record->result.message, "the end");
	tick(6000);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
}
END_TEST

static void
load_disk(uint64_t free_bytes)
{
	struct core_event event = { .kind = EV_LOAD };

	event.load.load1 = 0.1;
	event.load.disk_free_bytes = free_bytes;
	step(&event);
}

/*
 * Without space for output, running tasks continue and unstarted ones are returned. Nothing starts until there is
 * clearly enough space again.
 */
START_TEST(disk_full)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), claim(4, "dddddddddddd", 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
	load_disk(0); /* not known */
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
	load_disk(DISK_FULL_BYTES - 1);
	ck_assert_ptr_null(effect(FX_KILL));
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 3);
	ck_assert_ptr_null(op_of(&out.request, OP_CREATE, NODE_RETRY));
	const struct rec_report *report = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report;
	ck_assert(report->disk_full && !report->draining);
	ck_assert_int_eq(report->prefetch, 0);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	ended(1, STATE_DONE, END_NONE, 1.0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	/* What the leader gave before it knew comes back as well. */
	struct node more[] = { live(1), children[2], children[4] };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, more, 3);
	ck_assert_ptr_null(effect(FX_START));
	out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 4);
	event = reply_to(&out, RC_OK);
	step(&event);
	tick(2000);
	load_disk(DISK_ROOM_BYTES - 1);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
	load_disk(DISK_ROOM_BYTES);
	out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert(!op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.disk_full);
}
END_TEST

/* ---- what tasks need ---- */

/* A claim of class, and the answer about what that needs: slots in thousandths, and of each resource. */
static struct node
claim_of(uint64_t n, uint64_t class, int priority)
{
	char token[TOKEN_LEN + 1];

	snprintf(token, sizeof token, "aaaaaaaaaa%02d", (int)n);
	struct node node = claim(n, token, priority, 1);
	node.task.class_hash = class;
	return node;
}

static void
answer_need(int64_t slots, int64_t gpus, int64_t licences)
{
	struct record record = { .kind = REC_CLASS };

	record.class = (struct rec_class){ .hash_matches = true, .text = "{}", .crash_limit = 5 };
	record.class.placing.need.slots = slots;
	if (gpus)
		amount_add(&record.class.placing.need.resources, "gpu", gpus);
	if (licences)
		amount_add(&record.class.placing.need.resources, "licence", licences);
	answer_record(NODE_CLASS, &record, 0, 0);
}

static const struct effect *
start_of(uint64_t n)
{
	for (int i = 0; i < plan->count; i++)
		if (plan->effects[i].kind == FX_START && plan->effects[i].start.claim.n == n)
			return &plan->effects[i];
	return NULL;
}

/* A two-slot task waits for both slots. Smaller tasks of lower priority overtake it, but only for a limited time. */
START_TEST(a_large_task_is_overtaken_for_a_while)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim_of(2, 12, 9), claim_of(3, 11, 5),
		claim_of(4, 11, 5) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_need(2 * UNIT, 0, 0);
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	answer_task("{}");
	ck_assert_ptr_nonnull(start_of(3));
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	for (int i = 0; i < 7; i++) {
		tick(lease_interval(LOST_AFTER));
		simple(EV_RUNNER_PONG);
		answer(REQ_MULTI, NODE_LIVE, RC_OK);
	}
	ended(1, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_null(effect(FX_START));
	ended(3, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(2));
	ck_assert_ptr_null(start_of(4));
	ended(2, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(4));
}
END_TEST

/*
 * The leader gave a task of another class its turn. Older tasks assigned after it do not overtake it, unless they are
 * of its own class.
 */
START_TEST(older_tasks_of_another_class_start_later)
{
	struct node children[] = { live(1), claim_of(1, 11, 5), claim_of(2, 11, 5), claim_of(3, 12, 5),
		claim_of(4, 11, 5), claim_of(5, 12, 5) };

	register_first();
	children[3].task.seq = 90;
	children[5].task.seq = 80;
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 6);
	answer_need(UNIT, 0, 0);
	answer_need(UNIT, 0, 0);
	for (int i = 0; i < 5; i++)
		answer_task("{}");
	ended(1, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(5));
	ended(2, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(3));
	ended(5, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(4));
}
END_TEST

/*
 * Tasks take half a slot and a fraction of one device each. A task that needs whole devices waits, and gets only free
 * ones.
 */
START_TEST(indexed_resources_are_allocated)
{
	register_first();
	struct node children[] = { live(1), claim_of(1, 12, 5), claim_of(2, 12, 5), claim_of(3, 13, 5),
		claim_of(4, 14, 4) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_need(UNIT / 2, UNIT / 2, 2 * UNIT);
	answer_need(UNIT / 2, UNIT, 0);
	answer_need(UNIT / 2, 2 * UNIT, 0);
	answer_task("{}");
	ck_assert_str_eq(start_of(1)->start.grant->units[0], "a");
	ck_assert_ptr_null(start_of(1)->start.grant->units[1]);
	answer_task("{}");
	ck_assert_str_eq(start_of(2)->start.grant->units[0], "a");
	answer_task("{}");
	ck_assert_str_eq(start_of(3)->start.grant->units[0], "b");
	answer_task("{}");
	ck_assert_ptr_null(start_of(4));
	ended(1, STATE_DONE, END_NONE, 2.0);
	struct pending out = take(REQ_MULTI, NODE_RESULT);
	const struct amounts *taken = &op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.taken;
	ck_assert_int_eq(amount_of(taken, "gpu"), UNIT + UNIT / 2);
	ck_assert_int_eq(amount_of(taken, "licence"), 2 * UNIT);
	ended(3, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_null(start_of(4));
	ended(2, STATE_DONE, END_NONE, 2.0);
	ck_assert_str_eq(start_of(4)->start.grant->units[0], "a,b");
}
END_TEST

/*
 * Every device is partly in use. A task that needs more than any has left is returned after a while, so that another
 * worker can run it.
 */
START_TEST(task_without_a_free_device_is_returned)
{
	register_first();
	struct node children[] = { live(1), claim_of(1, 12, 5), claim_of(2, 12, 5), claim_of(3, 12, 5) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_need(UNIT / 2, UNIT * 6 / 10, 0);
	for (uint64_t n = 1; n <= 3; n++) {
		answer_task("{}");
		ck_assert_int_eq(start_of(n) != NULL, n < 3);
	}
	for (int i = 0; i < 9; i++) {
		tick(lease_interval(LOST_AFTER));
		simple(EV_RUNNER_PONG);
		ck_assert_int_lt(open_request(REQ_MULTI, NODE_CLAIM), 0);
		answer(REQ_MULTI, NODE_LIVE, RC_OK);
	}
	tick(lease_interval(LOST_AFTER));
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 3);
	ck_assert_ptr_null(op_of(&out.request, OP_CREATE, NODE_RETRY));
}
END_TEST

/* Resources that an earlier coordinator granted to attempts stay allocated until those attempts end. */
START_TEST(grants_survive_a_restart)
{
	struct grant grant = { .need.slots = UNIT + UNIT / 2, .units = { "b" } };
	struct held_attempt held = { .claim = claim_of(1, 12, 5), .grant = &grant };

	amount_add(&grant.need.resources, "gpu", UNIT);
	hello_of(&held, 1, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	struct pending reg = take(REQ_MULTI, NODE_WORKER);
	const struct rec_worker *self = &op_of(&reg.request, OP_CREATE, NODE_WORKER)->record->worker;
	ck_assert_int_eq(amount_of(&self->resources, "gpu"), 2 * UNIT);
	ck_assert_str_eq(self->location, "/eu");
	struct core_event event = reply_to(&reg, RC_OK);
	step(&event);
	answer(REQ_EXISTS, NODE_DRAIN_WORKER, RC_NONODE);
	struct node children[] = { live(1), held.claim, claim_of(2, 13, 5), claim_of(3, 14, 5) };
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_need(UNIT + UNIT / 2, UNIT, 0);
	answer_need(UNIT / 2, UNIT, 0);
	answer_need(UNIT / 2, 0, 0);
	answer_task("{}");
	answer_task("{}");
	ck_assert_str_eq(start_of(2)->start.grant->units[0], "a");
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START)); /* both slots are taken */
	ended(1, STATE_DONE, END_NONE, 2.0);
	ck_assert_ptr_nonnull(start_of(3));
}
END_TEST

/* The task needs more than the worker has, or a resource that it lacks. */
START_TEST(task_that_can_never_fit_is_returned)
{
	register_first();
	struct node children[] = { live(1), claim_of(1, 12, 5), claim_of(2, 13, 5), claim_of(3, 14, 5) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_need(2 * UNIT + 1, 0, 0);
	answer_need(UNIT, 2 * UNIT + 1, 0);
	answer_need(UNIT, 0, 5 * UNIT);
	answer_task("{}");
	answer_task("{}");
	answer_task("{}");
	ck_assert_ptr_nonnull(start_of(3));
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 1);
	ck_assert_ptr_null(op_of(&out.request, OP_CREATE, NODE_RETRY));
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 2);
}
END_TEST

static int
warnings(void)
{
	int count = 0;

	for (int i = 0; i < plan->count; i++)
		count += plan->effects[i].kind == FX_WARN;
	return count;
}

static void
answer_signal_order(int number, int64_t czxid)
{
	struct pending of = take(REQ_GET, NODE_ORDER);
	struct core_event event = reply_to(&of, RC_OK);

	event.reply.record = (struct record){ .kind = REC_REQUEST, .request.signal = number };
	event.reply.stat.czxid = czxid;
	step(&event);
}

/* Each signal order is executed once, even if listings never show a gap between two. Unstarted tasks get no signal. */
START_TEST(signal_order)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), node_order("w1", "aaaaaaaa", 1, VERB_SIGNAL),
		node_order("w1", "aaaaaaaa", 3, VERB_SIGNAL) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 6);
	ck_assert_int_eq(warnings(), 0);
	answer_signal_order(10, 100);
	ck_assert_int_eq(warnings(), 1);
	ck_assert_uint_eq(effect(FX_WARN)->warn.n, 1);
	ck_assert_int_eq(effect(FX_WARN)->warn.signal, 10);
	ck_assert_ptr_null(effect(FX_KILL));
	ck_assert_int_lt(open_request(REQ_GET, NODE_ORDER), 0);
	/* The order is seen again before it is deleted. */
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_signal_order(10, 100);
	ck_assert_int_eq(warnings(), 0);
	answer(REQ_MULTI, NODE_ORDER, RC_OK);
	struct pending out = take(REQ_MULTI, NODE_ORDER);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_ORDER)->node.n, 1);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 5);
	answer_signal_order(12, 101);
	ck_assert_int_eq(effect(FX_WARN)->warn.signal, 12);
}
END_TEST

/*
 * A task must move: if it waits, it is returned at once; if it runs, it is warned and stopped, and the recorded attempt
 * does not count. A cancellation meanwhile does not wait for the move.
 */
START_TEST(requeue_order)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1), node_order("w1", "aaaaaaaa", 1, VERB_REQUEUE),
		node_order("w1", "aaaaaaaa", 3, VERB_REQUEUE), node_order("w1", "aaaaaaaa", 2, VERB_REQUEUE),
		node_order("w1", "aaaaaaaa", 2, VERB_KILL) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 7);
	int stopped = 0;
	for (int i = 0; i < plan->count; i++) {
		const struct effect *effect = &plan->effects[i];

		if (effect->kind != FX_KILL)
			continue;
		stopped++;
		ck_assert(effect->kill.warn);
		ck_assert_int_eq(effect->kill.grace_ms, -1);
		ck_assert_int_eq(effect->kill.state, STATE_LOST);
	}
	ck_assert_int_eq(stopped, 2);
	struct pending out = take(REQ_MULTI, NODE_ORDER);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 3);
	ck_assert_ptr_null(op_of(&out.request, OP_CREATE, NODE_RETRY));
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	folder_changed();
	answer_list(NODE_ASSIGNMENT,
	    (struct node[]){ children[0], children[1], children[2], children[4], children[6], children[7] }, 6);
	ck_assert_uint_eq(effect(FX_KILL)->kill.n, 2);
	ck_assert(!effect(FX_KILL)->kill.warn);
	ck_assert_int_eq(effect(FX_KILL)->kill.state, STATE_CANCELLED);
	ended(1, STATE_LOST, END_REQUEUED, 2.0);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	const struct rec_retry *retry = &op_of(&back.request, OP_CREATE, NODE_RETRY)->record->retry;
	ck_assert_uint_eq(retry->runs, 1);
	ck_assert_uint_eq(retry->failures + retry->losses + retry->crashes, 0);
	ck_assert_int_eq(retry->attempts[0].end, ATTEMPT_RETURNED);
	ck_assert_ptr_null(op_of(&back.request, OP_CREATE, NODE_RESULT));
	ck_assert_ptr_nonnull(op_of(&back.request, OP_DELETE, NODE_ORDER));
}
END_TEST

/* Unstarted tasks are returned, running ones finish, and then the worker deregisters. */
START_TEST(sigterm_drains_the_worker)
{
	register_first();
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1) };

	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
	simple(EV_STOP);
	ck_assert_int_eq(warnings(), 2);
	ck_assert_int_eq(effect(FX_WARN)->warn.left_ms, 60000);
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_ptr_null(op_of(&out.request, OP_DELETE, NODE_TASK));
	ck_assert(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.draining);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	ended(1, STATE_DONE, END_NONE, 2.0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	/* The deadline: the other is stopped and requeued, not failed. */
	tick(60000);
	ck_assert_ptr_nonnull(effect(FX_KILL));
	ended(2, STATE_LOST, END_DRAINED, 60.0);
	struct pending back = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_ptr_null(op_of(&back.request, OP_CREATE, NODE_RESULT));
	event = reply_to(&back, RC_OK);
	step(&event);
	while (open_request(REQ_MULTI, NODE_WORKER) < 0) {
		int renewal = open_request(REQ_MULTI, NODE_LIVE);
		if (renewal >= 0)
			answer(REQ_MULTI, NODE_LIVE, RC_OK);
		else if (open_request(REQ_LIST, NODE_ASSIGNMENT) >= 0)
			answer_list(NODE_ASSIGNMENT, children, 1);
		else
			tick(100);
	}
	ck_assert_ptr_null(effect(FX_EXIT));
	struct pending leave = take(REQ_MULTI, NODE_WORKER);
	ck_assert_ptr_nonnull(op_of(&leave.request, OP_DELETE, NODE_LIVE));
	event = reply_to(&leave, RC_OK);
	step(&event);
	answer_list(NODE_ASSIGNMENT, NULL, 0);
	ck_assert_int_eq(effect(FX_EXIT)->exit_code, 0);
}
END_TEST

/* Every task that is assigned while the worker deregisters is returned. */
START_TEST(claims_during_shutdown_are_returned)
{
	const struct node first = claim(2, "aaaaaaaaaaaax0", 5, 1);
	const struct node late[] = { claim(1, "bbbbbbbbbbbb", 5, 1), claim_range(&first, 5) };

	register_first();
	simple(EV_STOP);
	for (int i = 0; i < 5 && open_request(REQ_MULTI, NODE_WORKER) < 0; i++) {
		if (open_request(REQ_MULTI, NODE_ASSIGNMENT) >= 0)
			answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK);
		else
			tick(100);
	}
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	answer_list(NODE_ASSIGNMENT, late, 2);
	struct pending back = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_str_eq(claims_in(&back.request), "-1 -2-6");
	ck_assert_uint_eq(op_of(&back.request, OP_SET, NODE_ASSIGNMENT)->record->report.returned_total, 6);
	ck_assert_uint_eq(op_of(&back.request, OP_SET, NODE_ASSIGNMENT)->record->report.low, 6);
}
END_TEST

/* ---- drained by somebody ---- */

#define SERVER_AHEAD 500000 /* the servers' clock, of ours */

static void
answer_drain(const struct rec_drain *drain, int64_t written_ms)
{
	struct record record = { .kind = REC_DRAIN, .drain = *drain };
	struct pending of = take(REQ_EXISTS, NODE_DRAIN_WORKER);
	struct core_event event = reply_to(&of, RC_OK);

	step(&event);
	of = take(REQ_GET, NODE_DRAIN_WORKER);
	event = reply_to(&of, RC_OK);
	event.reply.record = record;
	event.reply.stat.mtime_ms = written_ms + SERVER_AHEAD;
	event.reply.stat.mzxid = written_ms;
	step(&event);
}

static void
drain_changed(void)
{
	struct core_event event = { .kind = EV_WATCH };

	event.watch.kind = WATCH_CHANGED;
	event.watch.node = node_of_worker(NODE_DRAIN_WORKER, "w1");
	step(&event);
}

/* Two run, one waits. */
static void
run_two_of_three(void)
{
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1), claim(2, "bbbbbbbbbbbb", 5, 1),
		claim(3, "cccccccccccc", 5, 1) };

	register_first();
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 4);
	answer_class(MODE_EXCLUSIVE);
	for (int i = 0; i < 3; i++)
		answer_task("{}");
}

static int
kills(int64_t grace_ms, bool warn)
{
	int count = 0;

	for (int i = 0; i < plan->count; i++)
		count += plan->effects[i].kind == FX_KILL && plan->effects[i].kill.grace_ms == grace_ms &&
		    plan->effects[i].kill.warn == warn && plan->effects[i].kill.reason == END_DRAINED;
	return count;
}

/*
 * Running tasks may finish until the deadline, which counts from when the drain was written. The worker stays up, and
 * accepts tasks again afterwards.
 */
START_TEST(drained_and_resumed)
{
	run_two_of_three();
	drain_changed();
	now += 500;
	answer_drain(&(struct rec_drain){ .mode = DRAIN_FINISH, .deadline_ms = 60000, .by = "anna" }, now);
	int64_t written_ms = now;
	ck_assert_int_eq(warnings(), 2);
	ck_assert_int_eq(effect(FX_WARN)->warn.left_ms, 60000);
	ck_assert_ptr_null(effect(FX_KILL));
	struct pending out = take(REQ_MULTI, NODE_CLAIM);
	ck_assert_uint_eq(op_of(&out.request, OP_DELETE, NODE_CLAIM)->node.n, 3);
	ck_assert(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.draining);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	ended(1, STATE_DONE, END_NONE, 2.0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	tick(written_ms + 59999 - now);
	ck_assert_ptr_null(effect(FX_KILL));
	tick(1);
	ck_assert_int_eq(kills(-1, false), 1);
	simple(EV_RUNNER_PONG);
	answer(REQ_MULTI, NODE_LIVE, RC_OK);
	ended(2, STATE_LOST, END_DRAINED, 60.0);
	answer(REQ_MULTI, NODE_RETRY, RC_OK);
	tick(100000);
	ck_assert_ptr_null(effect(FX_EXIT));
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_WORKER), 0);
	drain_changed();
	answer(REQ_EXISTS, NODE_DRAIN_WORKER, RC_NONODE);
	simple(EV_RUNNER_PONG);
	out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert(!op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.draining);
	event = reply_to(&out, RC_OK);
	step(&event);
	run_one(4, "dddddddddddd");
}
END_TEST

/* The wait ends with the uploads, or shortly after the deadline. */
START_TEST(drain_waits_for_uploads)
{
	struct node children[] = { live(1) };

	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	answer_list(NODE_ASSIGNMENT, children, 1);
	worker_set_uploads(worker, UPLOADS_ADVANCING);
	answer_drain(&(struct rec_drain){ .mode = DRAIN_FINISH, .then_exit = true, .deadline_ms = 10000 }, now);
	answer_list(NODE_ASSIGN, NULL, 0);
	const int64_t begin_ms = now, end_ms = _i ? 12000 : 5000;
	while (open_request(REQ_MULTI, NODE_WORKER) < 0 && now < begin_ms + 20000) {
		if (open_request(REQ_MULTI, NODE_ASSIGNMENT) >= 0)
			answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK);
		worker_set_uploads(worker, _i || now < begin_ms + end_ms ? UPLOADS_ADVANCING : UPLOADS_STALLED);
		tick(100);
	}
	ck_assert_int_ge(now, begin_ms + end_ms);
	ck_assert_int_lt(now, begin_ms + end_ms + 1000);
}
END_TEST

/* The tasks are stopped after a warning, or at once. */
START_TEST(drain_stops_running_tasks)
{
	run_two_of_three();
	drain_changed();
	answer_drain(&(struct rec_drain){ .mode = DRAIN_REQUEUE }, now);
	ck_assert_int_eq(kills(-1, true), 2);
	drain_changed();
	answer_drain(&(struct rec_drain){ .mode = DRAIN_KILL }, now + 1);
	ck_assert_int_eq(kills(0, false), 2);
	/* Looked at again after a short loss of the connection: it is the same. */
	simple(EV_DISCONNECTED);
	connect_session(SESSION, false);
	answer_drain(&(struct rec_drain){ .mode = DRAIN_KILL }, now + 1);
	ck_assert_int_eq(kills(0, false), 0);
}
END_TEST

/*
 * The worker starts while a drain exists. It starts no task, and exits with the code that service managers do not
 * restart.
 */
START_TEST(drained_before_startup)
{
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };

	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	answer_drain(&(struct rec_drain){ .mode = DRAIN_FINISH, .then_exit = true }, now);
	ck_assert_ptr_null(effect(FX_START));
	answer(REQ_MULTI, NODE_CLAIM, RC_OK);
	answer_list(NODE_ASSIGN, NULL, 0);
	for (int i = 0; i < 20 && open_request(REQ_MULTI, NODE_WORKER) < 0; i++)
		tick(100);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	answer_list(NODE_ASSIGNMENT, NULL, 0);
	ck_assert_int_eq(effect(FX_EXIT)->exit_code, 0);
}
END_TEST

/* ---- health ---- */

static const char *
unhealthy_reason(void)
{
	struct worker_view view;

	worker_view(worker, &view);
	return view.unhealthy_reason ? view.unhealthy_reason : "";
}

static void
load(double load1, uint64_t memory_mib, uint64_t disk_mib)
{
	struct core_event event = { .kind = EV_LOAD };

	event.load.load1 = load1;
	event.load.mem_total_bytes = 16000ULL << 20;
	event.load.mem_free_bytes = memory_mib << 20;
	event.load.disk_free_bytes = disk_mib << 20;
	step(&event);
}

/*
 * Above a limit, the worker accepts no tasks and reports that at once. It recovers only when it is well below the
 * limit.
 */
START_TEST(unhealthy_beyond_limits)
{
	register_first();
	load(9.0, 1000, 5000);
	ck_assert_str_eq(unhealthy_reason(), "");
	load(9.1, 4000, 9000);
	ck_assert_str_eq(unhealthy_reason(), "load 9.1 above 9.0");
	struct pending out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert_str_eq(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.unhealthy_reason,
	    "load 9.1 above 9.0");
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 2);
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_CLAIM), 0); /* given back */
	load(7.3, 4000, 9000);
	ck_assert_str_eq(unhealthy_reason(), "load 9.1 above 9.0");
	load(6.4, 999, 9000);
	ck_assert_str_eq(unhealthy_reason(), "memory: 999 MiB free, below 1000");
	load(0.1, 1199, 4999);
	ck_assert_str_eq(unhealthy_reason(), "memory: 999 MiB free, below 1000");
	load(0.1, 1200, 5999);
	ck_assert_str_eq(unhealthy_reason(), "disk: 4999 MiB free, below 5000");
	load(-1, 0, 0); /* not known: as it was */
	ck_assert_str_eq(unhealthy_reason(), "disk: 4999 MiB free, below 5000");
	load(0.1, 1200, 6000);
	ck_assert_str_eq(unhealthy_reason(), "");
	event = (struct core_event){ .kind = EV_HEALTH, .health = "health command: fan stands still" };
	step(&event);
	ck_assert_str_eq(unhealthy_reason(), "health command: fan stands still");
	event = (struct core_event){ .kind = EV_HEALTH };
	step(&event);
	ck_assert_str_eq(unhealthy_reason(), "");
	event = (struct core_event){ .kind = EV_RUNNER_UNKILLABLE };
	event.unkillable.n = 7;
	event.unkillable.pid = 4711;
	step(&event);
	ck_assert_str_eq(unhealthy_reason(), "process 4711 of a task cannot be killed");
	ended(7, STATE_LOST, END_DRAINED, 2.0);
	ck_assert_str_eq(unhealthy_reason(), "");
}
END_TEST

/* The worker stays unhealthy for a different reason, which must be visible too. */
START_TEST(changed_health_reason_is_reported)
{
	static const char why[] = "health command: fan stands still";

	register_first();
	load(9.1, 4000, 9000);
	struct pending out = take(REQ_MULTI, NODE_ASSIGNMENT);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	event = (struct core_event){ .kind = EV_HEALTH, .health = why };
	step(&event);
	for (int i = 0; i < 20 && open_request(REQ_MULTI, NODE_ASSIGNMENT) < 0; i++)
		tick(100);
	out = take(REQ_MULTI, NODE_ASSIGNMENT);
	ck_assert_str_eq(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.unhealthy_reason, why);
	event = reply_to(&out, RC_OK);
	step(&event);
	for (int i = 0; i < 20; i++)
		tick(100);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0); /* once is enough */
}
END_TEST

/* Commits the pending report, which must give that reason for being unhealthy and must not renew the lease. */
static void
expect_report_without_lease(const char *why)
{
	struct pending out = take(REQ_MULTI, NODE_ASSIGNMENT);
	struct core_event event = reply_to(&out, RC_OK);

	ck_assert_str_eq(op_of(&out.request, OP_SET, NODE_ASSIGNMENT)->record->report.unhealthy_reason, why);
	step(&event);
	ck_assert_ptr_null(effect(FX_LEASE));
	ck_assert_int_eq(pending_count, 0);
}

/* Health is reported while the watchdog is silent, but the lease is renewed only when it answers again. */
START_TEST(health_is_reported_without_watchdog)
{
	static const char why[] = "its runner is not responding";

	register_first();
	run_one(1, "aaaaaaaaaaaa");
	tick(lease_interval(LOST_AFTER));
	ck_assert_ptr_nonnull(effect(FX_PING));
	step(&(struct core_event){ .kind = EV_HEALTH, .health = why });
	expect_report_without_lease(why);
	tick(5000);
	step(&(struct core_event){ .kind = EV_HEALTH });
	expect_report_without_lease("its watchdog is not responding");
	simple(EV_RUNNER_PONG);
	ck_assert_str_eq(unhealthy_reason(), "");
	answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK);
	ck_assert_ptr_nonnull(effect(FX_LEASE));
}
END_TEST

/* The worker accepts no tasks until its health command has succeeded. */
START_TEST(no_tasks_before_the_first_health_check)
{
	struct node children[] = { live(1), claim(1, "aaaaaaaaaaaa", 5, 1) };
	const char *why = "its health command has not finished yet";

	tear_down();
	health_command = true;
	set_up();
	health_command = false;
	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	struct pending out = take(REQ_MULTI, NODE_WORKER);
	ck_assert_str_eq(op_of(&out.request, OP_CREATE, NODE_ASSIGNMENT)->record->report.unhealthy_reason, why);
	struct core_event event = reply_to(&out, RC_OK);
	step(&event);
	answer(REQ_EXISTS, NODE_DRAIN_WORKER, RC_NONODE);
	answer_list(NODE_ASSIGNMENT, children, 2);
	answer_class(MODE_EXCLUSIVE);
	ck_assert_ptr_null(effect(FX_START));
	ck_assert_str_eq(unhealthy_reason(), why);
	event = (struct core_event){ .kind = EV_HEALTH };
	step(&event);
	ck_assert_str_eq(unhealthy_reason(), "");
}
END_TEST

/* A fast clock dates reports in the future only until the worker has detected the offset. */
START_TEST(clock_ahead)
{
	register_first();
	load(9.1, 4000, 9000);
	ck_assert_int_eq(answer_report(600000 + now), 1000000 + now);
	ck_assert_int_eq(answer_report(600000 + now), 600000 + now);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
	load(0.1, 4000, 9000);
	ck_assert_int_eq(answer_report(1000000 + now), 600000 + now); /* it has been put right */
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_ASSIGNMENT), 0);
	load(9.1, 4000, 9000);
	ck_assert_int_eq(answer_report(1000000 + now), 1000000 + now);
}
END_TEST

/* A damaged entry removes the worker from the list of workers, so the worker recreates it. */
START_TEST(damaged_entry_is_recreated)
{
	struct core_event event = { .kind = EV_WATCH,
		.watch = { .kind = WATCH_CHANGED, .node = node_of_worker(NODE_WORKER, "w1") } };

	register_first();
	step(&event);
	struct pending look = take(REQ_EXISTS, NODE_WORKER);
	event = reply_to(&look, RC_OK);
	event.reply.stat.version = 1;
	step(&event);
	ck_assert_int_ge(open_request(REQ_GET, NODE_ASSIGNMENT), 0);
}
END_TEST

/* The attempt at claim n, which has been given, cannot be started. */
static void
fail_to_start(uint64_t n, const char *token, enum end_reason reason)
{
	run_one(n, token);
	struct core_event event = { .kind = EV_RUNNER_ENDED };
	event.attempt.n = n;
	event.attempt.outcome = (struct outcome){ .state = STATE_LOST, .reason_code = reason };
	step(&event);
	answer(REQ_MULTI, NODE_RETRY, RC_OK);
}

/* The watchdog answers, and all pending reports are committed. */
static void
report_all(void)
{
	simple(EV_RUNNER_PONG);
	while (open_request(REQ_MULTI, NODE_ASSIGNMENT) >= 0)
		answer(REQ_MULTI, NODE_ASSIGNMENT, RC_OK);
}

/* A dead mount that only some tasks use does not keep other tasks off the worker. */
START_TEST(cannot_start_some_tasks)
{
	register_first();
	fail_to_start(1, "aaaaaaaaaaaa", END_UNAVAILABLE);
	fail_to_start(2, "bbbbbbbbbbbb", END_UNAVAILABLE);
	fail_to_start(3, "cccccccccccc", END_UNAVAILABLE);
	ck_assert_str_eq(unhealthy_reason(), "");
}
END_TEST

/* After three refusals in a row nothing is started for a minute, then one task, then all. */
START_TEST(cannot_start_tasks)
{
	register_first();
	fail_to_start(1, "aaaaaaaaaaaa", END_SPAWN_FAILED);
	fail_to_start(2, "bbbbbbbbbbbb", END_SPAWN_FAILED);
	ck_assert_str_eq(unhealthy_reason(), "");
	fail_to_start(3, "cccccccccccc", END_SPAWN_FAILED);
	ck_assert_str_eq(unhealthy_reason(), "cannot start tasks: 3 consecutive failures");
	tick(59000);
	ck_assert_str_ne(unhealthy_reason(), "");
	tick(1000);
	ck_assert_str_eq(unhealthy_reason(), "");
	report_all();
	fail_to_start(4, "dddddddddddd", END_SPAWN_FAILED);
	ck_assert_str_eq(unhealthy_reason(), "cannot start tasks: 4 consecutive failures");
	tick(60000);
	report_all();
	struct node children[] = { live(1), claim(5, "eeeeeeeeeeee", 5, 1), claim(6, "ffffffffffff", 5, 1) };
	folder_changed();
	answer_list(NODE_ASSIGNMENT, children, 3);
	answer(REQ_MULTI, NODE_LIVE, RC_OK); /* the report of its health has not renewed the lease */
	answer_task("{}");
	ck_assert_uint_eq(effect(FX_START)->start.claim.n, 5);
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_START));
	struct core_event event = { .kind = EV_RUNNER_STARTED };
	event.attempt.n = 5;
	step(&event);
	ck_assert_ptr_null(effect(FX_START));
	tick(5000);
	ck_assert_uint_eq(effect(FX_START)->start.claim.n, 6);
}
END_TEST

/* A restarted coordinator finds its runner's attempts again: one still runs, one has ended meanwhile. */
START_TEST(restarted_coordinator)
{
	struct held_attempt held[2] = { { .claim = claim(1, "aaaaaaaaaaaa", 5, 1) },
		{ .claim = claim(2, "bbbbbbbbbbbb", 5, 1), .ended = true } };

	held[1].outcome =
	    (struct outcome){ .state = STATE_FAILED, .has_exit = true, .exit_code = 3, .started_wall_ms = 1 };
	hello_of(held, 2, 4);
	connect_session(SESSION, true);
	struct record record = { .kind = REC_REPORT };
	record.report = (struct rec_report){ .lost_after_ms = LOST_AFTER, .r = 4, .returned_total = 7 };
	answer_record(NODE_ASSIGNMENT, &record, 12, 0);
	record = (struct record){ .kind = REC_WORKER };
	strcpy(record.worker.inc, "aaaaaaaa");
	record.worker.r = 4;
	record.worker.process = (struct process_id){ "h1", "boot1", 90, 900 };
	answer_record(NODE_WORKER, &record, 0, SESSION - 1);
	struct pending reg = take(REQ_MULTI, NODE_WORKER);
	ck_assert_uint_eq(op_of(&reg.request, OP_DELETE, NODE_LIVE)->node.r, 4);
	ck_assert_uint_eq(op_of(&reg.request, OP_CREATE, NODE_LIVE)->node.r, 5);
	ck_assert_ptr_nonnull(op_of(&reg.request, OP_DELETE, NODE_WORKER));
	ck_assert_uint_eq(op_of(&reg.request, OP_SET, NODE_ASSIGNMENT)->record->report.returned_total, 7);
	struct core_event event = reply_to(&reg, RC_OK);
	step(&event);
	struct node children[] = { live(5), held[0].claim, held[1].claim };
	answer_list(NODE_ASSIGNMENT, children, 3);
	answer_class(MODE_EXCLUSIVE);
	answer_task("{}");
	answer_task("{}");
	ck_assert_ptr_null(effect(FX_KILL));
	ck_assert_ptr_null(effect(FX_START));
	struct pending finish = take(REQ_MULTI, NODE_RESULT);
	ck_assert_int_eq(op_of(&finish.request, OP_CREATE, NODE_RESULT)->record->result.outcome.exit_code, 3);
	ck_assert_str_eq(op_of(&finish.request, OP_CREATE, NODE_RESULT)->record->result.name, "label");
}
END_TEST

/* Running tasks continue, and the worker registers again in the same session. */
START_TEST(changed_queues)
{
	static const char *const names[] = { "default", "render", NULL };
	struct core_event event = { .kind = EV_QUEUES,
		.queues = { names, "queue gpu: no user \"anna\"", "zkq-task,render" } };
	struct record record = { .kind = REC_REPORT, .report = { .lost_after_ms = LOST_AFTER, .r = 1 } };

	register_first();
	run_one(1, "aaaaaaaaaaaa");
	step(&event);
	ck_assert_ptr_null(effect(FX_KILL));
	answer_record(NODE_ASSIGNMENT, &record, 0, 0);
	record = (struct record){ .kind = REC_WORKER, .worker = { .inc = "aaaaaaaa", .r = 1 } };
	answer_record(NODE_WORKER, &record, 0, SESSION);
	struct pending reg = take(REQ_MULTI, NODE_WORKER);
	const struct rec_worker *self = &op_of(&reg.request, OP_CREATE, NODE_WORKER)->record->worker;
	ck_assert_int_eq(self->queue_count, 2);
	ck_assert_str_eq(self->queues[1], "render");
	ck_assert_str_eq(self->unserved, event.queues.unserved);
	ck_assert_str_eq(self->users, event.queues.users);
	ck_assert_uint_eq(op_of(&reg.request, OP_DELETE, NODE_LIVE)->node.r, 1);
	struct core_event done = reply_to(&reg, RC_OK);
	step(&done);
	struct node children[] = { live(2), claim(1, "aaaaaaaaaaaa", 5, 1) };
	answer_list(NODE_ASSIGNMENT, children, 2);
	step(&event); /* nothing new */
	ck_assert_int_lt(open_request(REQ_GET, NODE_WORKER), 0);
	ck_assert_ptr_null(effect(FX_KILL));
	ck_assert_ptr_null(effect(FX_START));
}
END_TEST

/* The worker does not register until the runner has reported which queues it can serve. */
START_TEST(queues_unknown)
{
	static const char *const names[] = { NULL };
	struct core_event event = { .kind = EV_QUEUES, .queues = { names, NULL } };
	struct worker_conf conf = {
		.name = "w1", .process = { "h1", "boot1", 101, 1001 }, .slots = 2, .lost_after_ms = LOST_AFTER
	};

	worker_free(worker);
	ck_assert_ptr_nonnull(worker = worker_new(&conf));
	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	ck_assert_int_lt(open_request(REQ_GET, NODE_WORKER), 0);
	step(&event);
	ck_assert_int_ge(open_request(REQ_GET, NODE_WORKER), 0);
}
END_TEST

static void
probed(bool dead)
{
	struct core_event event = { .kind = EV_PROBED };

	ck_assert_ptr_nonnull(effect(FX_PROBE));
	event.probed.arg = effect(FX_PROBE)->probe.arg;
	event.probed.dead = dead;
	step(&event);
}

/* An earlier incarnation of this worker is dead. The worker takes over its name and returns its claims. */
START_TEST(dead_incarnation)
{
	static const struct range waiting = { 6, 7 };
	struct record holder = { .kind = REC_WORKER }, report = { .kind = REC_REPORT };

	strcpy(holder.worker.inc, "bbbbbbbb");
	holder.worker.r = 2;
	holder.worker.process = (struct process_id){ "h1", "boot1", 90, 900 };
	report.report = (struct rec_report){ .lost_after_ms = LOST_AFTER,
		.r = 2,
		.process = { "h1", "boot1", 89, 899 },
		.unhealthy_reason = "load 9 above 8",
		.keys = "a:1",
		.unstarted = &waiting,
		.unstarted_count = 1 };
	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer_record(NODE_WORKER, &holder, 0, SESSION - 1);
	answer_record(NODE_ASSIGNMENT, &report, 3, 0);
	ck_assert_int_eq(effect(FX_PROBE)->probe.process.pid, 89); /* the runner: its life is the incarnation's */
	probed(true);
	struct pending reg = take(REQ_MULTI, NODE_WORKER);
	ck_assert_str_eq(op_of(&reg.request, OP_DELETE, NODE_LIVE)->node.inc, "bbbbbbbb");
	struct core_event event = reply_to(&reg, RC_OK);
	step(&event);
	struct node own[] = { live(1) };
	answer_list(NODE_ASSIGNMENT, own, 1);
	struct node lives[] = { node_assignment("w1", "aaaaaaaa"), node_assignment("w1", "bbbbbbbb"),
		node_assignment("w2", "cccccccc") };
	answer_list(NODE_ASSIGN, lives, 3);
	answer_record(NODE_ASSIGNMENT, &report, 3, 0);
	probed(true);
	ck_assert_str_eq(effect(FX_SWEEP)->sweep.inc, "bbbbbbbb");
	event = (struct core_event){ .kind = EV_SWEPT };
	strcpy(event.swept.inc, "bbbbbbbb");
	step(&event);
	struct node old[] = { claim(6, "aaaaaaaaaaaa", 5, 1), claim(7, "bbbbbbbbbbbb", 5, 2) };
	answer_list(NODE_ASSIGNMENT, old, 2);
	struct pending one = take(REQ_EXISTS, NODE_CLAIM), two = take(REQ_EXISTS, NODE_CLAIM);
	event = reply_to(&one, RC_OK);
	event.reply.stat.version = 2; /* it said something: as no suspect it is not blamed */
	step(&event);
	answer_class(MODE_EXCLUSIVE);
	event = reply_to(&two, RC_OK);
	event.reply.stat.version = 1; /* was marked as started */
	step(&event);
	struct record retry = { .kind = REC_RETRY };
	retry.retry = (struct rec_retry){ .runs = 1, .crashes = 1, .suspect = true };
	answer_record(NODE_RETRY, &retry, 0, 0);
	answer_class(MODE_EXCLUSIVE);
	struct pending back = take(REQ_MULTI, NODE_RETRY);
	ck_assert_str_eq(back.request.ops[0].node.inc, "aaaaaaaa");
	const struct rec_retry *first = &op_of(&back.request, OP_CREATE, NODE_RETRY)->record->retry;
	ck_assert_uint_eq(first->runs, 1);
	ck_assert_uint_eq(first->crashes, 0);
	ck_assert(!first->suspect); /* its first loss */
	const struct rec_retry *second = &op_of(&back.request, OP_SET, NODE_RETRY)->record->retry;
	ck_assert_uint_eq(second->runs, 2);
	ck_assert_uint_eq(second->crashes, 2);
	ck_assert(second->suspect);
	const struct op *set = op_of(&back.request, OP_SET, NODE_ASSIGNMENT);
	ck_assert_str_eq(set->node.inc, "bbbbbbbb");
	ck_assert_int_eq(set->version, 3);
	ck_assert_uint_eq(set->record->report.returned_total, 2);
	ck_assert(set->record->report.draining);
	/* these lay in an answer that is gone */
	ck_assert(!set->record->report.unhealthy_reason && !set->record->report.keys &&
	    !set->record->report.unstarted_count);
}
END_TEST

/*
 * The same host name with another boot id may be another machine. Its worker is not considered dead, and its claims are
 * not returned.
 */
START_TEST(machine_with_the_same_host_name)
{
	struct record holder = { .kind = REC_WORKER }, report = { .kind = REC_REPORT };

	strcpy(holder.worker.inc, "bbbbbbbb");
	holder.worker.r = 2;
	holder.worker.process = (struct process_id){ "h1", "boot9", 90, 900 };
	report.report =
	    (struct rec_report){ .lost_after_ms = LOST_AFTER, .r = 2, .process = { "h1", "boot9", 89, 899 } };
	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer_record(NODE_WORKER, &holder, 0, SESSION - 1);
	ck_assert_int_eq(effect(FX_NOTE)->note.level, NOTE_ERROR);
	ck_assert_int_lt(open_request(REQ_MULTI, NODE_WORKER), 0);
	ck_assert_int_lt(open_request(REQ_GET, NODE_ASSIGNMENT), 0);
	struct core_event event = { .kind = EV_WATCH };
	event.watch.kind = WATCH_DELETED;
	event.watch.node = node_of_worker(NODE_WORKER, "w1");
	step(&event);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	struct node own[] = { live(1) };
	answer_list(NODE_ASSIGNMENT, own, 1);
	struct node lives[] = { node_assignment("w1", "aaaaaaaa"), node_assignment("w1", "bbbbbbbb") };
	answer_list(NODE_ASSIGN, lives, 2);
	answer_record(NODE_ASSIGNMENT, &report, 3, 0);
	ck_assert_ptr_null(effect(FX_PROBE));
	ck_assert_ptr_null(effect(FX_SWEEP));
	ck_assert_int_lt(open_request(REQ_LIST, NODE_ASSIGNMENT), 0);
}
END_TEST

/* Another worker has this name. The worker logs that once, and waits. */
START_TEST(name_is_taken)
{
	struct record holder = { .kind = REC_WORKER };

	strcpy(holder.worker.inc, "bbbbbbbb");
	holder.worker.r = 2;
	holder.worker.process = (struct process_id){ "h2", "boot9", 90, 900 };
	hello_of(NULL, 0, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer_record(NODE_WORKER, &holder, 0, 5);
	ck_assert_int_eq(effect(FX_NOTE)->note.level, NOTE_ERROR);
	ck_assert_ptr_nonnull(strstr(effect(FX_NOTE)->note.text, "--name"));
	ck_assert_ptr_null(effect(FX_PROBE));
	struct core_event event = { .kind = EV_WATCH };
	event.watch.kind = WATCH_DELETED;
	event.watch.node = node_of_worker(NODE_WORKER, "w1");
	step(&event);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	ck_assert_int_ge(open_request(REQ_MULTI, NODE_WORKER), 0);
}
END_TEST

/* At a shutdown, tasks get their own kill grace, but the machine does not wait for ever. */
START_TEST(second_stop_grants_the_kill_grace)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	simple(EV_STOP);
	simple(EV_STOP);
	ck_assert_int_eq(effect(FX_KILL)->kill.grace_ms, -1);
	tick(STOP_GRACE_MAX_MS);
	ck_assert_int_eq(effect(FX_KILL)->kill.grace_ms, 0);
}
END_TEST

/* After a second SIGTERM, the worker does not wait forever for an unreachable ZooKeeper. */
START_TEST(stops_without_zookeeper)
{
	register_first();
	run_one(1, "aaaaaaaaaaaa");
	simple(EV_DISCONNECTED);
	simple(EV_STOP);
	tick(20000);
	ck_assert_ptr_null(effect(FX_EXIT)); /* the attempt may still end well */
	simple(EV_STOP);
	ck_assert_int_eq(effect(FX_KILL)->kill.grace_ms, -1);
	ck_assert_int_le(plan->wake_ms, now + 10000);
	tick(10000);
	ck_assert_ptr_nonnull(effect(FX_EXIT));
}
END_TEST

/* One claim of each kind, an attempt of an earlier coordinator, an order, a drain. */
static void
long_story(void)
{
	struct held_attempt held = { .claim = claim(1, "aaaaaaaaaaaa", 5, 1) };
	struct rec_task tasks[1] = { { .text = "{}", .len = 2, .name = "item" } };
	struct record record = { .kind = REC_RETRY };

	hello_of(&held, 1, 0);
	connect_session(SESSION, true);
	answer(REQ_GET, NODE_ASSIGNMENT, RC_NONODE);
	answer(REQ_GET, NODE_WORKER, RC_NONODE);
	answer(REQ_MULTI, NODE_WORKER, RC_OK);
	struct node children[] = { live(1), held.claim, claim(2, "bbbbbbbbbbbb", 5, 2), claim(3, "cccccccccccc", 5, 1),
		claim(4, "ddddddddddddx0", 4, 1), node_order("w1", "aaaaaaaa", 3, VERB_KILL) };
	answer_list(NODE_ASSIGNMENT, children, 6);
	answer_list(NODE_ASSIGN, NULL, 0);
	answer_class(MODE_EXCLUSIVE);
	answer_record(NODE_RETRY, &record, 0, 0);
	answer_task("{}");
	answer_task("{}");
	answer_task("{}");
	record = (struct record){ .kind = REC_BATCH };
	record.batch.tasks = tasks;
	record.batch.count = 1;
	answer_batch(&record.batch);
	record = (struct record){ .kind = REC_REMARK, .remark = { .by = "anna", .reason = "typo" } };
	answer_record(NODE_ORDER, &record, 0, 0);
	answer(REQ_MULTI, NODE_RESULT, RC_OK);
	ended(1, STATE_FAILED, END_OUT_OF_MEMORY, 1.0);
	ended(2, STATE_DONE, END_NONE, 1.0);
	simple(EV_STOP);
}

START_TEST(long_run)
{
	tear_down();
	make_worker();
	long_story();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("worker");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_test(tests, registers_starts_finishes);
	tcase_add_test(tests, hooks_of_the_queue);
	tcase_add_test(tests, lost_finish_that_was_applied);
	tcase_add_test(tests, lost_finish_that_was_not_applied);
	tcase_add_test(tests, session_lost_and_claim_revoked);
	tcase_add_test(tests, finish_handles_each_error_code);
	tcase_add_test(tests, a_failure_is_retried);
	tcase_add_test(tests, a_retry_record_is_refused);
	tcase_add_test(tests, unreadable_retry_record_is_treated_as_the_worst_case);
	tcase_add_loop_test(tests, cannot_be_started_here, 0, 2);
	tcase_add_loop_test(tests, unavailable_input_backs_off, 0, 3);
	tcase_add_loop_test(tests, expired_lease_requests_a_hold, 0, 4);
	tcase_add_test(tests, foreign_znodes_under_a_task);
	tcase_add_test(tests, second_coordinator);
	tcase_add_test(tests, failure_is_logged);
	tcase_add_test(tests, starts_by_priority);
	tcase_add_test(tests, waiting_claim_is_reported);
	tcase_add_test(tests, free_slot_waits_for_the_urgent_task);
	tcase_add_test(tests, claim_wrongly_reported_as_deleted);
	tcase_add_test(tests, gaps_are_returned);
	tcase_add_test(tests, gap_between_leaders);
	tcase_add_test(tests, batch_is_read_once);
	tcase_add_test(tests, only_claimed_tasks_are_decoded);
	tcase_add_test(tests, no_ops_take_no_slot);
	tcase_add_test(tests, range_claim_is_deleted_with_its_last_task);
	tcase_add_test(tests, range_claim_is_split);
	tcase_add_test(tests, range_claim_is_gone);
	tcase_add_test(tests, suspect_is_marked_first);
	tcase_add_test(tests, mark_is_refused);
	tcase_add_test(tests, read_is_refused);
	tcase_add_test(tests, lease_is_renewed_before_a_start);
	tcase_add_test(tests, orders);
	tcase_add_test(tests, too_late_to_start);
	tcase_add_loop_test(tests, start_deadline_passes_during_mark, 0, 2);
	tcase_add_test(tests, stale_order_survives_a_failed_multi);
	tcase_add_test(tests, signal_order);
	tcase_add_test(tests, requeue_order);
	tcase_add_test(tests, disk_full);
	tcase_add_test(tests, a_large_task_is_overtaken_for_a_while);
	tcase_add_test(tests, older_tasks_of_another_class_start_later);
	tcase_add_test(tests, indexed_resources_are_allocated);
	tcase_add_test(tests, task_without_a_free_device_is_returned);
	tcase_add_test(tests, grants_survive_a_restart);
	tcase_add_test(tests, task_that_can_never_fit_is_returned);
	tcase_add_test(tests, task_messages_are_written_to_claims);
	tcase_add_test(tests, sigterm_drains_the_worker);
	tcase_add_test(tests, claims_during_shutdown_are_returned);
	tcase_add_test(tests, drained_and_resumed);
	tcase_add_loop_test(tests, drain_waits_for_uploads, 0, 2);
	tcase_add_test(tests, drain_stops_running_tasks);
	tcase_add_test(tests, drained_before_startup);
	tcase_add_test(tests, unhealthy_beyond_limits);
	tcase_add_test(tests, changed_health_reason_is_reported);
	tcase_add_test(tests, health_is_reported_without_watchdog);
	tcase_add_test(tests, no_tasks_before_the_first_health_check);
	tcase_add_test(tests, clock_ahead);
	tcase_add_test(tests, damaged_entry_is_recreated);
	tcase_add_test(tests, cannot_start_tasks);
	tcase_add_test(tests, cannot_start_some_tasks);
	tcase_add_test(tests, restarted_coordinator);
	tcase_add_test(tests, claim_deleted_by_hand);
	tcase_add_test(tests, late_listing);
	tcase_add_test(tests, results_are_batched_while_tasks_wait);
	tcase_add_test(tests, changed_queues);
	tcase_add_test(tests, queues_unknown);
	tcase_add_test(tests, dead_incarnation);
	tcase_add_test(tests, machine_with_the_same_host_name);
	tcase_add_test(tests, name_is_taken);
	tcase_add_test(tests, second_stop_grants_the_kill_grace);
	tcase_add_test(tests, stops_without_zookeeper);
	tcase_add_test(tests, long_run);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
