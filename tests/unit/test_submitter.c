/* SPDX-License-Identifier: Apache-2.0 */
/* The submitter's step function: events in, plans out. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/submitter.h"

static struct submitter *s;
static struct plan plan;
static int64_t now = 1000;
static int next_effect; /* effects before it have been looked at */

static void
setup(void)
{
	s = submitter_new(42);
	ck_assert_ptr_nonnull(s);
	now = 1000;
}

static void
teardown(void)
{
	submitter_free(s);
	plan_free(&plan);
}

/*
 * Answers a request for the signing key at once, and hides it from the test. It is never the last reply of its series.
 */
static void
answer_signing_key(struct effect *effect)
{
	static const char key[SIGNING_KEY_LEN] = "secret";
	struct plan own = { 0 };
	const struct core_event event = { .kind = EV_REPLY,
		.now_ms = now,
		.reply = { .tag = effect->request.tag,
		    .arg = effect->request.arg,
		    .kind = REQ_GET,
		    .record = { .kind = REC_BYTES, .bytes = { key, sizeof key } } } };

	submitter_step(s, &event, &own);
	ck_assert_int_eq(own.count, 0);
	plan_free(&own);
	effect->kind = FX_NOTE;
}

static void
step(struct core_event *event)
{
	plan_reset(&plan);
	next_effect = 0;
	event->now_ms = now;
	event->wall_ms = 1700000000000;
	submitter_step(s, event, &plan);
	for (int i = 0; i < plan.count; i++)
		if (plan.effects[i].kind == FX_REQUEST && plan.effects[i].request.node.kind == NODE_SIGNING_KEY)
			answer_signing_key(&plan.effects[i]);
}

static void
connect_session(int64_t id, bool fresh)
{
	struct core_event event = { .kind = EV_CONNECTED,
		.session = { .id = id, .timeout_ms = 10000, .fresh = fresh } };

	step(&event);
}

static void
simple(enum event_kind kind)
{
	struct core_event event = { .kind = kind };

	step(&event);
}

/* The next request of the plan, which must be of this kind. A copy: its strings live until the next step. */
static struct zk_request
want(enum zk_request_kind kind, enum node_kind node)
{
	while (next_effect < plan.count && plan.effects[next_effect].kind == FX_NOTE)
		next_effect++;
	ck_assert_int_lt(next_effect, plan.count);
	struct effect *effect = &plan.effects[next_effect++];
	ck_assert_int_eq(effect->kind, FX_REQUEST);
	ck_assert_int_eq(effect->request.kind, kind);
	if (kind != REQ_MULTI)
		ck_assert_int_eq(effect->request.node.kind, node);
	return effect->request;
}

static const struct answer *
want_answer(enum answer_kind kind, uint64_t call_id, int index)
{
	while (next_effect < plan.count && plan.effects[next_effect].kind == FX_NOTE)
		next_effect++;
	ck_assert_int_lt(next_effect, plan.count);
	struct effect *effect = &plan.effects[next_effect++];
	ck_assert_int_eq(effect->kind, FX_ANSWER);
	ck_assert_int_eq(effect->answer->kind, kind);
	ck_assert_uint_eq(effect->answer->call_id, call_id);
	ck_assert_int_eq(effect->answer->index, index);
	return effect->answer;
}

static void
want_end(void)
{
	while (next_effect < plan.count && plan.effects[next_effect].kind == FX_NOTE)
		next_effect++;
	ck_assert_int_eq(next_effect, plan.count);
}

static struct core_event
reply_to(const struct zk_request *request, enum rc rc)
{
	struct core_event event = { .kind = EV_REPLY,
		.reply = { .tag = request->tag,
		    .arg = request->arg,
		    .kind = request->kind,
		    .rc = rc,
		    .node = request->node,
		    .refused = NO_OP,
		    .took_ms = 1 } };

	return event;
}

static void
answer_rc(const struct zk_request *request, enum rc rc)
{
	struct core_event event = reply_to(request, rc);

	step(&event);
}

static void
fail_op(const struct zk_request *request, int op, enum rc rc)
{
	struct core_event event = reply_to(request, rc);

	event.reply.refused = op_name(&request->ops[op]);
	step(&event);
}

static void
answer_version(const struct zk_request *request, int version)
{
	struct core_event event = reply_to(request, RC_OK);

	event.reply.stat.version = version;
	step(&event);
}

static void
answer_tail(const struct zk_request *request, uint32_t tail)
{
	struct core_event event = reply_to(request, RC_OK);

	event.reply.record = (struct record){ .kind = REC_TAIL, .tail.tail = tail };
	step(&event);
}

static void
answer_queue(const struct zk_request *request, int64_t waiting_max)
{
	struct core_event event = reply_to(request, RC_OK);

	event.reply.record = (struct record){ .kind = REC_QUEUE, .queue.waiting_max = waiting_max };
	step(&event);
}

static void
answer_children(const struct zk_request *request, const struct node *children, int count)
{
	struct core_event event = reply_to(request, RC_OK);

	event.reply.children = children;
	event.reply.child_count = count;
	step(&event);
}

static void
answer_result(const struct zk_request *request)
{
	struct core_event event = reply_to(request, RC_OK);

	event.reply.record = (struct record){ .kind = REC_RESULT,
		.result = { .outcome = { .state = STATE_FAILED, .has_exit = true, .exit_code = 3 } } };
	step(&event);
}

/* The multi went through; its tasks got sequence numbers from seq on. */
static void
accept_multi(struct zk_request *request, uint32_t seq)
{
	struct op_result results[600];
	struct core_event event = reply_to(request, RC_OK);

	memset(results, 0, sizeof results);
	for (int i = 0; i < request->op_count; i++) {
		results[i].created = request->ops[i].node;
		results[i].created.task.seq = seq++;
	}
	event.reply.results = results;
	event.reply.result_count = request->op_count;
	/* The ops lie in the plan that the step empties; what we hand over is a copy. */
	step(&event);
}

static char token[TOKEN_MAX + 1];

/* Remembers the token of the last task of a multi, whose plan is about to go. */
static void
keep_token(const struct zk_request *multi)
{
	memcpy(token, multi->ops[multi->op_count - 1].node.task.token, sizeof token);
}

#define CLASS_TEXT "{\"v\":1,\"cpus\":2}"

static void
call_submit_key(uint64_t id, int count, bool batch, const char *key)
{
	static struct submit_task tasks[1000];

	for (int i = 0; i < count; i++)
		tasks[i] = (struct submit_task){ .text = "{\"argv\":[\"true\"]}",
			.len = 17,
			.priority = 5,
			.class_hash = 7,
			.class_text = CLASS_TEXT,
			.key = key,
			.idempotency_hash = key ? 99 : 0 };
	struct call call = { .kind = CALL_SUBMIT,
		.id = id,
		.submit = { .queue = "default", .tasks = tasks, .count = count, .batch = batch } };
	struct core_event event = { .kind = EV_CALL, .call = &call };

	step(&event);
}

static void
call_submit(uint64_t id, int count, bool batch)
{
	call_submit_key(id, count, batch, NULL);
}

static void
call_ids(enum call_kind kind, uint64_t id, const struct task_id *ids, int count)
{
	struct call call = { .kind = kind, .id = id, .ids = { .ids = ids, .count = count } };
	struct core_event event = { .kind = EV_CALL, .call = &call };

	step(&event);
}

/* Reads the tail and brings the lane to the sending of its first multi, which is then in the plan. */
static void
read_tail(uint32_t tail)
{
	struct zk_request tail_get = want(REQ_GET, NODE_TASKS), conf = want(REQ_GET, NODE_QUEUE);
	struct zk_request segments = want(REQ_LIST, NODE_TASKS);

	want_end();
	answer_tail(&tail_get, tail);
	answer_queue(&conf, 200000);
	answer_children(&segments, NULL, 0);
}

/* For a task with an idempotency key, the memory budget is read as well. */
static void
read_tail_and_budget(uint32_t tail)
{
	struct zk_request tail_get = want(REQ_GET, NODE_TASKS), conf = want(REQ_GET, NODE_QUEUE);
	struct zk_request budget = want(REQ_GET, NODE_QUEUES), segments = want(REQ_LIST, NODE_TASKS);

	want_end();
	answer_tail(&tail_get, tail);
	answer_queue(&conf, 200000);
	answer_rc(&budget, RC_OK);
	answer_children(&segments, NULL, 0);
}

static void
reread_tail(uint32_t tail)
{
	struct zk_request sync = want(REQ_SYNC, NODE_TASKS), tail_get = want(REQ_GET, NODE_TASKS);
	struct zk_request conf = want(REQ_GET, NODE_QUEUE);

	want_end();
	answer_rc(&sync, RC_OK);
	answer_tail(&tail_get, tail);
	answer_queue(&conf, 200000);
}

/* After each connection, the signing key is read again, together with the tail. */
static void
read_key_again(uint32_t tail)
{
	struct zk_request tail_get = want(REQ_GET, NODE_TASKS), conf = want(REQ_GET, NODE_QUEUE);

	answer_tail(&tail_get, tail);
	answer_queue(&conf, 200000);
}

static struct zk_request
first_multi(int count, bool batch)
{
	connect_session(1, true);
	call_submit(10, count, batch);
	read_tail(4);
	return want(REQ_MULTI, 0);
}

START_TEST(one_task)
{
	struct zk_request multi = first_multi(1, false);

	want_end();
	ck_assert_int_eq(multi.op_count, 3);
	ck_assert_int_eq(multi.ops[0].kind, OP_CHECK);
	ck_assert_int_eq(multi.ops[0].node.kind, NODE_SEGMENT);
	ck_assert_uint_eq(multi.ops[0].node.seg, 4);
	ck_assert_int_eq(multi.ops[0].version, 0);
	ck_assert_int_eq(multi.ops[1].kind, OP_CHECK);
	ck_assert_int_eq(multi.ops[1].node.kind, NODE_CLASS);
	ck_assert_uint_eq(multi.ops[1].node.hash, 7);
	ck_assert_int_eq(multi.ops[2].kind, OP_CREATE);
	ck_assert_int_eq(multi.ops[2].flags, CREATE_SEQUENCE);
	ck_assert_int_eq(multi.ops[2].record->kind, REC_BYTES);
	ck_assert_int_eq(multi.ops[2].record->bytes.len, 17);
	ck_assert_int_eq(strlen(multi.ops[2].node.task.token), TOKEN_LEN);
	accept_multi(&multi, 3);
	const struct answer *answer = want_answer(ANSWER_SUBMITTED, 10, 0);
	ck_assert_str_eq(answer->task_id.queue, "default");
	ck_assert_uint_eq(answer->task_id.seg, 4);
	ck_assert_int_eq(strlen(answer->task_id.token), TOKEN_LEN);
	want_end();
	/* The tail is known now: one request for the next. */
	call_submit(11, 1, false);
	multi = want(REQ_MULTI, 0);
	want_end();
}
END_TEST

START_TEST(batches)
{
	struct zk_request multi = first_multi(600, true), second = want(REQ_MULTI, 0);
	struct node node;

	want_end(); /* two in flight, no more */
	ck_assert_int_eq(multi.op_count, 2 + 1 + 250);
	ck_assert_int_eq(second.op_count, 3 + 1 + 250);
	ck_assert_int_eq(second.ops[1].kind, OP_CHECK);
	ck_assert_str_eq(second.ops[1].node.batch, multi.ops[2].node.batch);
	ck_assert_int_eq(multi.ops[2].node.kind, NODE_BATCH);
	ck_assert_int_eq(multi.ops[2].record->kind, REC_BATCH);
	ck_assert_int_eq(multi.ops[2].record->batch.count, 250);
	node = multi.ops[3 + 17].node;
	char batch[TOKEN_MAX + 1];
	uint32_t index;
	ck_assert(token_is_batch(node.task.token, batch, &index));
	ck_assert_str_eq(batch, multi.ops[2].node.batch);
	ck_assert_uint_eq(index, 17);
	ck_assert_ptr_null(multi.ops[3 + 17].record);
	accept_multi(&multi, 0);
	for (int i = 0; i < 250; i++)
		want_answer(ANSWER_SUBMITTED, 10, i);
	multi = want(REQ_MULTI, 0);
	ck_assert_int_eq(multi.op_count, 3 + 1 + 100);
	want_end();
}
END_TEST

START_TEST(singles_share_a_multi)
{
	connect_session(1, true);
	call_submit(10, 1, false);
	struct zk_request tail_get = want(REQ_GET, NODE_TASKS), conf = want(REQ_GET, NODE_QUEUE);
	struct zk_request segments = want(REQ_LIST, NODE_TASKS);
	call_submit(11, 3, false);
	ck_assert_int_eq(plan.count, 0);
	answer_tail(&tail_get, 4);
	answer_queue(&conf, 200000);
	answer_children(&segments, NULL, 0);
	struct zk_request multi = want(REQ_MULTI, 0);
	ck_assert_int_eq(multi.op_count, 2 + 4);
	accept_multi(&multi, 0);
	want_answer(ANSWER_SUBMITTED, 10, 0);
	for (int i = 0; i < 3; i++)
		want_answer(ANSWER_SUBMITTED, 11, i);
	want_end();
}
END_TEST

START_TEST(class_registered)
{
	struct zk_request multi = first_multi(1, false);

	fail_op(&multi, 1, RC_NONODE);
	struct zk_request room = want(REQ_EXISTS, NODE_CLASSES);
	want_end();
	answer_version(&room, 0);
	struct zk_request create = want(REQ_MULTI, 0);
	want_end();
	ck_assert_int_eq(create.op_count, 1);
	ck_assert_int_eq(create.ops[0].node.kind, NODE_CLASS);
	ck_assert_str_eq(create.ops[0].record->class.text, CLASS_TEXT);
	fail_op(&create, 0, RC_NODEEXISTS);
	struct zk_request get = want(REQ_GET, NODE_CLASS);
	struct core_event event = reply_to(&get, RC_OK);
	event.reply.record = (struct record){ .kind = REC_CLASS, .class = { .hash = 7, .text = CLASS_TEXT } };
	step(&event);
	multi = want(REQ_MULTI, 0);
	want_end();
	/* The same again, but it is another class with this hash. */
	fail_op(&multi, 1, RC_NONODE);
	room = want(REQ_EXISTS, NODE_CLASSES);
	answer_version(&room, 0);
	create = want(REQ_MULTI, 0);
	fail_op(&create, 0, RC_NODEEXISTS);
	get = want(REQ_GET, NODE_CLASS);
	event = reply_to(&get, RC_OK);
	event.reply.record = (struct record){ .kind = REC_CLASS, .class = { .hash = 7, .text = "{\"v\":2}" } };
	step(&event);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_OTHER);
}
END_TEST

/*
 * An unexpected error (a quota, or a server that sheds load) is reported to the caller instead of being retried
 * forever.
 */
START_TEST(class_refused)
{
	struct zk_request multi = first_multi(1, false);

	fail_op(&multi, 1, RC_NONODE);
	struct zk_request room = want(REQ_EXISTS, NODE_CLASSES);
	answer_rc(&room, RC_OK);
	struct zk_request create = want(REQ_MULTI, 0);
	fail_op(&create, 0, RC_OTHER);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_OTHER);
	want_end();
}
END_TEST

/* A client that gives each held task its own group or size must not block clients with simpler requirements. */
START_TEST(class_limit_leaves_room_for_others)
{
	ck_assert(class_has_room("{\"v\":1,\"group\":\"a\"}", CLASSES_MAX - 1));
	ck_assert(!class_has_room("{\"v\":1,\"group\":\"a\"}", CLASSES_MAX));
	ck_assert(!class_has_room("{\"v\":1,\"limits\":{\"a\":1}}", CLASSES_MAX));
	ck_assert(class_has_room("{\"v\":1,\"resources\":{\"mem\":4096}}", 2 * CLASSES_MAX - 1));
	ck_assert(!class_has_room("{\"v\":1,\"resources\":{\"mem\":4096}}", 2 * CLASSES_MAX));
	ck_assert(class_has_room("{\"v\":1,\"resources\":{\"group\":1}}", CLASSES_MAX));
	ck_assert(class_has_room("{\"v\":1,\"cpus\":2}", 3 * CLASSES_MAX - 1));
	ck_assert(!class_has_room("{\"v\":1,\"cpus\":2}", 3 * CLASSES_MAX));
	ck_assert(class_has_room("{\"v\":1,\"mode\":\"exclusive\"}", 100 * CLASSES_MAX));
}
END_TEST

START_TEST(too_many_classes)
{
	struct zk_request multi = first_multi(1, false);

	fail_op(&multi, 1, RC_NONODE);
	struct zk_request room = want(REQ_EXISTS, NODE_CLASSES);
	struct core_event event = reply_to(&room, RC_OK);
	event.reply.stat.children = 3 * CLASSES_MAX;
	step(&event);
	const struct answer *answer = want_answer(ANSWER_REFUSED, 10, 0);
	ck_assert_int_eq(answer->code, REFUSED_CLASSES);
	ck_assert_ptr_nonnull(strstr(answer->text, "3000 distinct sets of task requirements"));
	want_end();
}
END_TEST

START_TEST(key_parent_refused)
{
	connect_session(1, true);
	call_submit_key(10, 1, false, "mine");
	read_tail_and_budget(4);
	struct zk_request multi = want(REQ_MULTI, 0);
	fail_op(&multi, 2, RC_NONODE);
	struct zk_request folder = want(REQ_MULTI, 0);
	fail_op(&folder, 0, RC_QUOTA);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_QUOTA);
	want_end();
}
END_TEST

START_TEST(quota_used_up)
{
	struct zk_request multi = first_multi(1, false);

	fail_op(&multi, 2, RC_QUOTA);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_QUOTA);
	want_end();
}
END_TEST

START_TEST(unexpected_errors_are_retried_with_a_delay)
{
	struct task_id id = { .queue = "default", .seg = 4, .token = "aaaaaaaaaaaa" };

	connect_session(1, true);
	call_ids(CALL_WAIT, 10, &id, 1);
	struct zk_request first = want(REQ_EXISTS, NODE_RESULT);
	answer_rc(&first, RC_OTHER);
	want_end();
	call_ids(CALL_WAIT, 11, &id, 1);
	want_end();
	now += 1000;
	struct core_event event = { .kind = EV_TICK };
	step(&event);
	struct zk_request result = want(REQ_EXISTS, NODE_RESULT);
	answer_rc(&result, RC_OTHER);
	want_end();
}
END_TEST

START_TEST(rolls_when_full)
{
	struct zk_request multi = first_multi(1, false);

	accept_multi(&multi, SEGMENT_SIZE);
	want_answer(ANSWER_SUBMITTED, 10, 0);
	struct zk_request roll = want(REQ_MULTI, 0);
	want_end();
	ck_assert_int_eq(roll.op_count, 5);
	ck_assert_int_eq(roll.ops[0].kind, OP_SET);
	ck_assert_int_eq(roll.ops[0].version, 0);
	ck_assert_uint_eq(roll.ops[0].node.seg, 4);
	ck_assert_int_eq(roll.ops[1].node.kind, NODE_TASKS);
	ck_assert_uint_eq(roll.ops[1].record->tail.tail, 5);
	for (int i = 2; i < 5; i++)
		ck_assert_uint_eq(roll.ops[i].node.seg, 5);
	call_submit(11, 1, false);
	want_end(); /* not before the roll's answer */
	answer_rc(&roll, RC_OK);
	multi = want(REQ_MULTI, 0);
	ck_assert_uint_eq(multi.ops[0].node.seg, 5);
}
END_TEST

/* Two submitters roll at once: the second gets BADVERSION and goes on in the next segment, without a read. */
START_TEST(concurrent_roll)
{
	struct zk_request multi = first_multi(1, false);

	accept_multi(&multi, SEGMENT_SIZE);
	want_answer(ANSWER_SUBMITTED, 10, 0);
	struct zk_request roll = want(REQ_MULTI, 0);
	struct op first = roll.ops[0];
	roll.ops = &first; /* the next step resets the plan */
	call_submit(11, 1, false);
	fail_op(&roll, 0, RC_BADVERSION);
	multi = want(REQ_MULTI, 0);
	ck_assert_uint_eq(multi.ops[0].node.seg, 5);
	accept_multi(&multi, 1);
	want_answer(ANSWER_SUBMITTED, 11, 0);
	want_end();
}
END_TEST

/*
 * The submitter guesses the next segment once. It reads the tail if that segment is closed or missing, or its last read
 * is old.
 */
START_TEST(guessed_tail)
{
	struct zk_request multi = first_multi(1, false);

	now += _i == 2 ? 60000 : 0;
	fail_op(&multi, 0, RC_BADVERSION);
	if (_i < 2) {
		multi = want(REQ_MULTI, 0);
		ck_assert_uint_eq(multi.ops[0].node.seg, 5);
		fail_op(&multi, 0, _i ? RC_NONODE : RC_BADVERSION);
	}
	reread_tail(9);
	multi = want(REQ_MULTI, 0);
	ck_assert_uint_eq(multi.ops[0].node.seg, 9);
}
END_TEST

/* The open segment was deleted manually. The error points the user to more information. */
START_TEST(tail_without_segment)
{
	struct zk_request multi = first_multi(1, false);

	fail_op(&multi, 0, RC_NONODE);
	while (next_effect < plan.count && plan.effects[next_effect].kind == FX_REQUEST) {
		reread_tail(4);
		multi = want(REQ_MULTI, 0);
		fail_op(&multi, 0, RC_NONODE);
	}
	const struct answer *answer = want_answer(ANSWER_REFUSED, 10, 0);
	ck_assert_int_eq(answer->code, REFUSED_OTHER);
	ck_assert_ptr_nonnull(strstr(answer->text, "see zkq admin fsck"));
	want_end();
}
END_TEST

/* The segment was closed while two groups were in flight. Both are sent again, in order. */
START_TEST(segment_closed_in_flight)
{
	struct zk_request a = first_multi(500, true), b = want(REQ_MULTI, 0);
	struct op check = b.ops[0]; /* the plan is gone when it is refused */

	keep_token(&b);
	fail_op(&a, 0, RC_BADVERSION);
	a = want(REQ_MULTI, 0);
	want_end();
	ck_assert_uint_eq(a.ops[0].node.seg, 5);
	b.ops = &check;
	fail_op(&b, 0, RC_BADVERSION);
	b = want(REQ_MULTI, 0);
	want_end();
	ck_assert_uint_eq(b.ops[0].node.seg, 5);
	ck_assert_str_eq(b.ops[b.op_count - 1].node.task.token, token);
}
END_TEST

START_TEST(no_queue)
{
	connect_session(1, true);
	call_submit(10, 1, false);
	for (int round = 0; round < 2; round++) { /* the second after a sync */
		if (round) {
			struct zk_request sync = want(REQ_SYNC, NODE_TASKS);
			struct zk_request a = want(REQ_GET, NODE_TASKS), b = want(REQ_GET, NODE_QUEUE),
					  c = want(REQ_LIST, NODE_TASKS);
			answer_rc(&sync, RC_OK);
			answer_rc(&a, RC_NONODE);
			answer_rc(&b, RC_NONODE);
			answer_rc(&c, RC_NONODE);
		} else {
			struct zk_request a = want(REQ_GET, NODE_TASKS), b = want(REQ_GET, NODE_QUEUE),
					  c = want(REQ_LIST, NODE_TASKS);
			answer_rc(&a, RC_NONODE);
			answer_rc(&b, RC_NONODE);
			answer_rc(&c, RC_NONODE);
		}
	}
	struct zk_request queue = want(REQ_EXISTS, NODE_QUEUE), root = want(REQ_EXISTS, NODE_ROOT);
	answer_rc(&queue, RC_NONODE);
	answer_rc(&root, _i ? RC_OK : RC_NONODE);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, _i ? REFUSED_NOQUEUE : REFUSED_NOTREE);
	want_end();
}
END_TEST

/* There are 400 segments, which could hold 200,000 tasks. Counting shows that they hold only 400 long-running ones. */
START_TEST(queue_full)
{
	static struct node segments[400];

	for (int i = 0; i < 400; i++)
		segments[i] = node_of_segment(NODE_SEGMENT, "default", (uint32_t)i);
	connect_session(1, true);
	call_submit(10, 1, false);
	struct zk_request a = want(REQ_GET, NODE_TASKS), b = want(REQ_GET, NODE_QUEUE), c = want(REQ_LIST, NODE_TASKS);
	answer_tail(&a, 399);
	answer_queue(&b, 200000);
	answer_children(&c, segments, 400);
	struct zk_request count[400];
	for (int i = 0; i < 400; i++)
		count[i] = want(REQ_EXISTS, NODE_SEGMENT);
	want_end();
	for (int i = 0; i < 400; i++) {
		struct core_event event = reply_to(&count[i], RC_OK);

		event.reply.stat.children = _i ? 500 : 1;
		step(&event);
	}
	if (_i) {
		ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_FULL);
		call_submit(11, 1, false);
		ck_assert_int_eq(want_answer(ANSWER_REFUSED, 11, 0)->code, REFUSED_FULL);
		now += 2000;
		call_submit(12, 1, false);
		want(REQ_GET, NODE_TASKS); /* looks again */
	} else {
		want(REQ_MULTI, 0);
	}
}
END_TEST

/* A small limit also applies within one segment, because the submitter counts its own tasks. */
START_TEST(small_queue)
{
	static const struct node segment = { .kind = NODE_SEGMENT, .queue = "default" };

	connect_session(1, true);
	call_submit(10, 10, false);
	struct zk_request a = want(REQ_GET, NODE_TASKS), b = want(REQ_GET, NODE_QUEUE), c = want(REQ_LIST, NODE_TASKS);
	answer_tail(&a, 0);
	answer_queue(&b, 10);
	answer_children(&c, &segment, 1);
	struct zk_request count = want(REQ_EXISTS, NODE_SEGMENT);
	answer_version(&count, 0);
	struct zk_request multi = want(REQ_MULTI, 0);
	accept_multi(&multi, 0);
	for (int i = 0; i < 10; i++)
		want_answer(ANSWER_SUBMITTED, 10, i);
	call_submit(11, 1, false);
	want(REQ_GET, NODE_TASKS); /* counts again */
}
END_TEST

/* ---- unknown outcomes ---- */

struct look {
	struct zk_request sync, tasks, done, folder;
};

static struct look
want_look(void)
{
	struct look look;

	look.sync = want(REQ_SYNC, NODE_TASKS);
	look.tasks = want(REQ_LIST, NODE_SEGMENT);
	look.done = want(REQ_EXISTS, NODE_RESULT);
	look.folder = want(REQ_EXISTS, NODE_DONE_SEG);
	want_end();
	return look;
}

static void
lose(const struct zk_request *multi)
{
	keep_token(multi);
	simple(EV_DISCONNECTED);
	answer_rc(multi, RC_UNKNOWN);
	want_end();
}

START_TEST(unknown_found_in_tasks)
{
	struct zk_request multi = first_multi(1, false);

	lose(&multi);
	connect_session(1, false);
	struct look look = want_look();
	struct task_name name = { .priority = 5, .class_hash = 7, .seq = 3 };
	memcpy(name.token, token, sizeof name.token);
	struct node task = node_task("default", 4, &name);
	answer_rc(&look.sync, RC_OK);
	answer_children(&look.tasks, &task, 1);
	answer_rc(&look.done, RC_NONODE);
	answer_version(&look.folder, 0);
	ck_assert_str_eq(want_answer(ANSWER_SUBMITTED, 10, 0)->task_id.token, token);
	want_end();
}
END_TEST

/*
 * The task is not found. If done/<seg> has version 0 or 1, it is sent again with the same token. If the version is 2 or
 * the znode is gone, the outcome stays unknown.
 */
START_TEST(unknown_not_found)
{
	struct zk_request multi = first_multi(1, false);

	lose(&multi);
	connect_session(1, false);
	struct look look = want_look();
	answer_rc(&look.sync, RC_OK);
	answer_rc(&look.tasks, RC_NONODE);
	answer_rc(&look.done, RC_NONODE);
	if (_i == 3)
		answer_rc(&look.folder, RC_NONODE);
	else
		answer_version(&look.folder, _i);
	if (_i <= 1) {
		read_key_again(4);
		multi = want(REQ_MULTI, 0);
		ck_assert_str_eq(multi.ops[2].node.task.token, token);
	} else {
		const struct answer *answer = want_answer(ANSWER_UNKNOWN, 10, 0);
		ck_assert_str_eq(answer->task_id.token, token);
		ck_assert_uint_eq(answer->task_id.seg, 4);
		ck_assert_ptr_nonnull(answer->text);
	}
	want_end();
}
END_TEST

/* A request of the expired session may still be in flight, so the segment is closed before the lookup is trusted. */
START_TEST(unknown_in_an_old_session)
{
	struct zk_request multi = first_multi(1, false);

	lose(&multi);
	simple(EV_EXPIRED);
	connect_session(2, true);
	struct zk_request close = want(REQ_MULTI, 0);
	want_end();
	ck_assert_int_eq(close.ops[0].kind, OP_SET);
	ck_assert_uint_eq(close.ops[0].node.seg, 4);
	if (_i == 0)
		answer_rc(&close, RC_OK);
	else if (_i == 1)
		fail_op(&close, 0, RC_BADVERSION);
	else
		fail_op(&close, 0, RC_NOAUTH);
	if (_i == 2) {
		want_end();
		ck_assert_int_eq(plan.wake_ms, now + 20000);
		now += 20000;
		simple(EV_TICK);
	}
	want_look();
}
END_TEST

/* While an outcome in the old segment is unknown, no task is sent to another segment. */
START_TEST(unknown_keeps_order)
{
	struct zk_request a = first_multi(500, true), b = want(REQ_MULTI, 0);

	simple(EV_DISCONNECTED);
	answer_rc(&a, RC_UNKNOWN);
	answer_rc(&b, RC_UNKNOWN);
	connect_session(1, false);
	for (int i = 0; i < 8; i++)
		next_effect++; /* two looks */
	want_end();
	call_submit(11, 1, false);
	read_key_again(4);
	want_end(); /* the new task would overtake those that have to be sent again */
}
END_TEST

START_TEST(not_sent)
{
	struct zk_request multi = first_multi(1, false);

	answer_rc(&multi, RC_NOTSENT);
	want_end();
	ck_assert_int_ne(plan.wake_ms, NEVER);
	now += 100;
	simple(EV_TICK);
	want(REQ_MULTI, 0);
}
END_TEST

START_TEST(abandoned_call)
{
	call_submit(10, 1, false); /* before any session */
	want_end();
	struct call call = { .kind = CALL_FORGET, .id = 10 };
	struct core_event event = { .kind = EV_CALL, .call = &call };
	step(&event);
	ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_NOTSENT);
	want_end();
	struct zk_request multi = first_multi(1, false);
	struct op ops[8]; /* the plan's do not outlive the next step */
	ck_assert_int_le(multi.op_count, 8);
	memcpy(ops, multi.ops, (size_t)multi.op_count * sizeof *ops);
	multi.ops = ops;
	step(&event);
	want_answer(ANSWER_UNKNOWN, 10, 0);
	accept_multi(&multi, 0);
	want_end();
}
END_TEST

/* A caller that was told "unknown" may have submitted the task again. Other tasks of the transaction must go on. */
START_TEST(abandoned_task_is_not_sent_again)
{
	struct call call = { .kind = CALL_FORGET, .id = 10 };

	call_submit(10, 2, true);
	call_submit(11, 1, true);
	connect_session(1, true);
	read_tail(4);
	struct zk_request multi = want(REQ_MULTI, 0);
	struct op check = multi.ops[0];
	multi.ops = &check;
	step(&(struct core_event){ .kind = EV_CALL, .call = &call });
	want_answer(ANSWER_UNKNOWN, 10, 0);
	if (_i == 0) {
		answer_rc(&multi, RC_NOTSENT);
		now += 100;
		simple(EV_TICK);
	} else {
		fail_op(&multi, 0, RC_BADVERSION);
	}
	multi = want(REQ_MULTI, 0);
	ck_assert_int_eq(multi.op_count, 3); /* two checks and one task */
	accept_multi(&multi, 0);
	want_answer(ANSWER_SUBMITTED, 11, 0);
	want_end();
}
END_TEST

/* ---- keys ---- */

/* A key that zkq has generated proves that its task is stored, so the next transaction checks it. _i: a user's key. */
START_TEST(random_key_keeps_order)
{
	connect_session(1, true);
	call_submit_key(10, 1, false, _i ? "nightly" : RANDOM_KEY_PREFIX "1");
	read_tail_and_budget(4);
	struct zk_request first = want(REQ_MULTI, 0);
	call_submit(11, 1, false);
	if (_i) {
		want_end();
		return;
	}

	struct zk_request second = want(REQ_MULTI, 0);
	struct op check = second.ops[1]; /* the plan is gone when it is refused */
	ck_assert(check.kind == OP_CHECK && check.node.kind == NODE_KEY && check.node.hash == 99);
	second.ops = &check;
	answer_rc(&first, RC_NOTSENT);
	fail_op(&second, 0, RC_NONODE);
	want_end();
	now += 100;
	simple(EV_TICK);
	ck_assert_int_eq(want(REQ_MULTI, 0).ops[2].node.kind, NODE_KEY);
	ck_assert_int_eq(want(REQ_MULTI, 0).ops[1].node.kind, NODE_KEY);
	want_end();
}
END_TEST

START_TEST(key_exists)
{
	connect_session(1, true);
	call_submit_key(10, 1, false, "nightly");
	read_tail_and_budget(4);
	struct zk_request multi = want(REQ_MULTI, 0);
	ck_assert_int_eq(multi.op_count, 4);
	ck_assert_int_eq(multi.ops[2].node.kind, NODE_KEY);
	ck_assert_str_eq(multi.ops[2].record->key.key, "nightly");
	ck_assert_uint_eq(multi.ops[2].record->key.seg, 4);
	fail_op(&multi, 2, RC_NONODE);
	struct zk_request dir = want(REQ_MULTI, 0);
	ck_assert_int_eq(dir.ops[0].node.kind, NODE_KEY_DIR);
	fail_op(&dir, 0, RC_NODEEXISTS);
	multi = want(REQ_MULTI, 0);
	fail_op(&multi, 2, RC_NODEEXISTS);
	struct zk_request get = want(REQ_GET, NODE_KEY);
	struct core_event event = reply_to(&get, RC_OK);
	event.reply.record = (struct record){ .kind = REC_KEY,
		.key = { .seg = 2, .token = "abcdefghijkl", .key = _i ? "other" : "nightly" } };
	step(&event);
	if (_i) {
		ck_assert_int_eq(want_answer(ANSWER_REFUSED, 10, 0)->code, REFUSED_KEY_HASH);
	} else {
		const struct answer *answer = want_answer(ANSWER_EXISTS, 10, 0);
		ck_assert_uint_eq(answer->task_id.seg, 2);
		ck_assert_str_eq(answer->task_id.token, "abcdefghijkl");
	}
}
END_TEST

START_TEST(key_resolves_unknown_outcome)
{
	connect_session(1, true);
	call_submit_key(10, 1, false, "nightly");
	read_tail_and_budget(4);
	struct zk_request multi = want(REQ_MULTI, 0);
	lose(&multi);
	simple(EV_EXPIRED);
	connect_session(2, true);
	struct zk_request sync = want(REQ_SYNC, NODE_TASKS), get = want(REQ_GET, NODE_KEY),
			  done = want(REQ_EXISTS, NODE_DONE_SEG);
	want_end();
	answer_rc(&sync, RC_OK);
	if (_i) {
		answer_rc(&get, RC_NONODE);
		answer_rc(&done, _i == 1 ? RC_OK : RC_NONODE);
		if (_i == 2) { /* the queue was deleted, and its keys with it */
			want_answer(ANSWER_UNKNOWN, 10, 0);
			return;
		}
		read_key_again(4);
		want(REQ_MULTI, 0);
		return;
	}
	struct core_event event = reply_to(&get, RC_OK);
	event.reply.record = (struct record){ .kind = REC_KEY, .key = { .seg = 4, .key = "nightly" } };
	memcpy(event.reply.record.key.token, token, sizeof token);
	step(&event);
	want_answer(ANSWER_SUBMITTED, 10, 0);
}
END_TEST

/* ---- wait ---- */

static const struct task_id id = { "default", 4, "k3v9q7xa2m4t" };

START_TEST(wait_for_one)
{
	connect_session(1, true);
	call_ids(CALL_WAIT, 20, &id, 1);
	struct zk_request done = want(REQ_EXISTS, NODE_RESULT);
	want_end();
	ck_assert(done.watch);
	answer_rc(&done, RC_NONODE);
	struct zk_request sync = want(REQ_SYNC, NODE_SEGMENT), tasks = want(REQ_LIST, NODE_SEGMENT);
	want_end();
	answer_rc(&sync, RC_OK);
	struct task_name name = { .priority = 5, .token = "k3v9q7xa2m4t" };
	struct node task = node_task("default", 4, &name);
	answer_children(&tasks, &task, 1);
	want_end();
	struct core_event event = { .kind = EV_WATCH, .watch = { WATCH_CREATED, done.node } };
	step(&event);
	done = want(REQ_EXISTS, NODE_RESULT);
	answer_version(&done, 0);
	struct zk_request get = want(REQ_GET, NODE_RESULT);
	want_end();
	answer_result(&get);
	const struct answer *answer = want_answer(ANSWER_RESULT, 20, 0);
	ck_assert_int_eq(answer->result.outcome.exit_code, 3);
	want_end();
}
END_TEST

START_TEST(wait_for_missing_task)
{
	connect_session(1, true);
	call_ids(CALL_WAIT, 20, &id, 1);
	struct zk_request done = want(REQ_EXISTS, NODE_RESULT);
	answer_rc(&done, RC_NONODE);
	struct zk_request sync = want(REQ_SYNC, NODE_SEGMENT), tasks = want(REQ_LIST, NODE_SEGMENT);
	answer_rc(&sync, RC_OK);
	answer_rc(&tasks, RC_NONODE);
	done = want(REQ_GET, NODE_RESULT);
	want_end();
	if (_i) { /* it had just moved */
		answer_result(&done);
		want_answer(ANSWER_RESULT, 20, 0);
	} else {
		answer_rc(&done, RC_NONODE);
		want_answer(ANSWER_NOTASK, 20, 0);
	}
	want_end();
}
END_TEST

START_TEST(wait_for_many)
{
	static struct task_id ids[300];

	for (int i = 0; i < 300; i++) {
		ids[i] = id;
		ids[i].token[11] = (char)('a' + i % 26);
		ids[i].token[10] = (char)('a' + i / 26);
	}
	connect_session(1, true);
	call_ids(CALL_WAIT, 20, ids, 300);
	struct zk_request done = want(REQ_LIST, NODE_DONE_SEG);
	want_end();
	struct node child = node_of_token(NODE_RESULT, "default", 4, ids[7].token);
	answer_children(&done, &child, 1);
	struct zk_request get = want(REQ_GET, NODE_RESULT);
	want_end();
	answer_result(&get);
	want_answer(ANSWER_RESULT, 20, 7);
	want(REQ_SYNC, NODE_SEGMENT);
	now += 100;
	struct core_event event = { .kind = EV_WATCH, .watch = { WATCH_CHILDREN, done.node } };
	step(&event);
	want(REQ_LIST, NODE_DONE_SEG);
	want_end();
}
END_TEST

START_TEST(wait_over_a_new_session)
{
	connect_session(1, true);
	call_ids(CALL_WAIT, 20, &id, 1);
	struct zk_request done = want(REQ_EXISTS, NODE_RESULT);
	simple(EV_DISCONNECTED);
	answer_rc(&done, RC_UNKNOWN);
	simple(EV_EXPIRED);
	now += 1000;
	connect_session(2, true);
	want(REQ_EXISTS, NODE_RESULT);
	want_end();
}
END_TEST

/* ---- submit --hold ---- */

START_TEST(submitted_held)
{
	static struct submit_task tasks[300];
	const struct condition hold = { CONDITION_HOLD, 0, NULL };

	for (int i = 0; i < 300; i++)
		tasks[i] = (struct submit_task){ .text = "{\"argv\":[\"true\"]}",
			.len = 17,
			.priority = 5,
			.class_hash = 7,
			.class_text = CLASS_TEXT,
			.conditions = &hold,
			.condition_count = i != 1 };
	struct call call = { .kind = CALL_SUBMIT,
		.id = 10,
		.submit = { .queue = "default", .tasks = tasks, .count = 300, .batch = true, .reason = "later" } };
	struct core_event event = { .kind = EV_CALL, .call = &call };
	connect_session(1, true);
	step(&event);
	read_tail(4);
	struct zk_request multi = want(REQ_MULTI, 0);
	ck_assert_int_eq(multi.op_count, 2 + 1 + 250 + 249);
	const struct op *op = &multi.ops[2 + 1 + 250 + 1];
	ck_assert_int_eq(op->node.kind, NODE_CONDITION);
	ck_assert_int_eq(op->node.condition.kind, CONDITION_HOLD);
	ck_assert_uint_eq(op->node.seg, 4);
	ck_assert_str_eq(op->node.task.token, multi.ops[2 + 1 + 2].node.task.token);
	ck_assert_str_eq(op->record->remark.reason, "later");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("submitter");
	TCase *tc = tcase_create("submitter");

	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_add_test(tc, one_task);
	tcase_add_test(tc, batches);
	tcase_add_test(tc, singles_share_a_multi);
	tcase_add_test(tc, class_registered);
	tcase_add_test(tc, class_refused);
	tcase_add_test(tc, class_limit_leaves_room_for_others);
	tcase_add_test(tc, too_many_classes);
	tcase_add_test(tc, key_parent_refused);
	tcase_add_test(tc, quota_used_up);
	tcase_add_test(tc, unexpected_errors_are_retried_with_a_delay);
	tcase_add_test(tc, rolls_when_full);
	tcase_add_test(tc, concurrent_roll);
	tcase_add_loop_test(tc, guessed_tail, 0, 3);
	tcase_add_test(tc, tail_without_segment);
	tcase_add_test(tc, segment_closed_in_flight);
	tcase_add_loop_test(tc, no_queue, 0, 2);
	tcase_add_loop_test(tc, queue_full, 0, 2);
	tcase_add_test(tc, small_queue);
	tcase_add_test(tc, unknown_found_in_tasks);
	tcase_add_loop_test(tc, unknown_not_found, 0, 4);
	tcase_add_loop_test(tc, unknown_in_an_old_session, 0, 3);
	tcase_add_test(tc, unknown_keeps_order);
	tcase_add_test(tc, not_sent);
	tcase_add_test(tc, abandoned_call);
	tcase_add_loop_test(tc, abandoned_task_is_not_sent_again, 0, 2);
	tcase_add_loop_test(tc, random_key_keeps_order, 0, 2);
	tcase_add_loop_test(tc, key_exists, 0, 2);
	tcase_add_loop_test(tc, key_resolves_unknown_outcome, 0, 3);
	tcase_add_test(tc, wait_for_one);
	tcase_add_loop_test(tc, wait_for_missing_task, 0, 2);
	tcase_add_test(tc, wait_for_many);
	tcase_add_test(tc, wait_over_a_new_session);
	tcase_add_test(tc, submitted_held);
	suite_add_tcase(suite, tc);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
