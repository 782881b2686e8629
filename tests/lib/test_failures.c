/* SPDX-License-Identifier: Apache-2.0 */
/* failure.list and cluster.history. */
#include "config.h"

#include <stdlib.h>

#include "tests/lib/fixture.h"

#define QUEUE "/zkq/queues/default"
#define JOB "jjjjjjjjjjjj"

static void
put_result(uint32_t seg, const char *token, enum task_state state, const char *tail, int64_t age_ms)
{
	const struct node node = node_of_token(NODE_RESULT, "default", seg, token);

	make_record(&node,
	    &(struct record){ .kind = REC_RESULT,
		.result = { .id = task_id_of("default", seg, token),
		    .attempt = 1,
		    .worker = "w1",
		    .outcome = { .state = state,
			.tail = tail,
			.tail_len = strlen(tail),
			.ended_wall_ms = link_wall_ms() - age_ms } } });
}

static const char *
list_groups(const char *key, const char *members)
{
	ck_assert_int_eq(invoke("failure.list", "{}"), ZKQ_OK);
	return members_of(json_object_get(reply, key), members);
}

static void
close_segment(uint32_t seg)
{
	char path[64];

	snprintf(path, sizeof path, QUEUE "/done/%u", seg);
	ck_assert_int_eq(do_op(OP_SET, path, "{}", 0), RC_OK);
}

START_TEST(groups_the_failures_of_the_period)
{
	put_result(0, "aaaaaaaaaaa1", STATE_FAILED, "error1\n", 2 * HOUR_MS);
	put_result(0, "aaaaaaaaaaa2", STATE_FAILED, "1\n2\n3\n4\n5\nerror2\n", 1000);
	put_result(0, "aaaaaaaaaaa3", STATE_FAILED, "error3\n", 25 * HOUR_MS);
	put_result(0, "aaaaaaaaaaa4", STATE_FAILED, "fatal4\n", HOUR_MS);
	put_result(0, "aaaaaaaaaaa5", STATE_CANCELLED, "error5\n", 0);
	put_result(0, "aaaaaaaaaaa6", STATE_DONE, "error6\n", 0);
	make(QUEUE "/done/0/aaaaaaaaaaa7", "no JSON");
	ck_assert_str_eq(list_groups("groups", "title count last.output"),
	    "error…:2:2\n3\n4\n5\nerror2\n fatal4:1:fatal4\n");
	ck_assert_int_eq(get_int(reply, "examined", 0), 4);
	ck_assert_int_eq(invoke("failure.list", "{'period_seconds':100000}"), ZKQ_OK);
	ck_assert_int_eq(get_int(reply, "tasks", 0), 4);
	ck_assert_int_eq(invoke("failure.list", "{'queue':'other'}"), ZKQ_ENOQUEUE);
	/* A segment that the handle last saw open is removed. */
	make(QUEUE "/done/9", "");
	put_result(9, "aaaaaaaaaaa8", STATE_FAILED, "invalid\n", 0);
	ck_assert_str_eq(list_groups("groups", "count"), "2 1 1");
	ck_assert_int_eq(do_op(OP_DELETE, QUEUE "/done/9/aaaaaaaaaaa8", NULL, 0), RC_OK);
	ck_assert_int_eq(do_op(OP_DELETE, QUEUE "/done/9/aaaaaaaaaaa8.failed", NULL, 0), RC_OK);
	ck_assert_int_eq(do_op(OP_DELETE, QUEUE "/done/9", NULL, 0), RC_OK);
	ck_assert_str_eq(list_groups("groups", "count"), "2 1");
}
END_TEST

START_TEST(a_closed_segment_is_read_once_but_retries_are_noticed)
{
	const struct task_id failed = task_id_of("default", 0, "aaaaaaaaaaa1");
	char token[TOKEN_MAX + 1];

	put_result(0, failed.token, STATE_FAILED, "error\n", 0);
	put_result(0, "aaaaaaaaaaa2", STATE_FAILED, "error\n", 0);
	for (int i = 0; i < 100; i++) {
		snprintf(token, sizeof token, "%012d", i);
		put_result(0, token, STATE_DONE, "", 0);
	}
	close_segment(0);
	ck_assert_str_eq(list_groups("groups", "count"), "2");
	reads_sent = 0;
	ck_assert_str_eq(list_groups("groups", "count"), "2");
	ck_assert_int_lt(reads_sent, 15);
	make(QUEUE "/done/0/aaaaaaaaaaa1.retried",
	    "{\"key\":\"retry of default.0.aaaaaaaaaaa1\",\"seg\":0,\"token\":\"000000000000\"}");
	ck_assert_str_eq(list_groups("groups", "count"), "1");
	ck_assert_int_eq(do_op(OP_DELETE, QUEUE "/done/0/aaaaaaaaaaa2", NULL, 0), RC_OK);
	ck_assert_str_eq(list_groups("groups", "count"), "");
}
END_TEST

START_TEST(attempts_that_succeed_elsewhere_point_to_their_worker)
{
	struct rec_attempt attempt = {
		.number = 1, .worker = "w7", .error_line = "full", .ended_wall_ms = link_wall_ms()
	};
	struct node node = node_of_token(NODE_RETRY, "default", 0, "aaaaaaaaaaa1");

	for (; node.task.token[11] < '4'; node.task.token[11]++)
		make_record(&node,
		    &(struct record){ .kind = REC_RETRY, .retry = { .attempts = &attempt, .attempt_count = 1 } });
	ck_assert_str_eq(list_groups("retried", "title count live action.method"), "full:3:3:-");
	node.kind = NODE_RESULT;
	make_record(&node,
	    &(struct record){ .kind = REC_RESULT,
		.result = { .id = task_id_of("default", 0, node.task.token),
		    .attempt = 2,
		    .worker = "w1",
		    .outcome.state = STATE_DONE,
		    .attempts = &attempt,
		    .attempt_count = 1 } });
	ck_assert_str_eq(list_groups("retried", "count live done action.method"), "4:3:1:worker.drain");
}
END_TEST

START_TEST(an_invalid_worker_name_is_not_proposed_for_a_drain)
{
	const struct rec_attempt attempt = {
		.number = 1, .worker = "--all", .error_line = "full", .ended_wall_ms = link_wall_ms()
	};
	struct node node = node_of_token(NODE_RESULT, "default", 0, "aaaaaaaaaaa1");

	for (; node.task.token[11] < '5'; node.task.token[11]++)
		make_record(&node,
		    &(struct record){ .kind = REC_RESULT,
			.result = { .id = task_id_of("default", 0, node.task.token),
			    .attempt = 2,
			    .worker = "w1",
			    .outcome.state = STATE_DONE,
			    .attempts = &attempt,
			    .attempt_count = 1 } });
	ck_assert_str_eq(list_groups("retried", "count action.method"), "4:-");
}
END_TEST

static void
keep_reply(void *replies, json_t *item)
{
	json_array_append(replies, json_object_get(item, "reply"));
}

/* Collects the replies of ten seconds, and closes the handle. */
static void
watch_failures(json_t *replies)
{
	ck_assert_int_eq(zkq_call_json(handle, "cluster.watch", json_pack("{ss}", "method", "failure.list"), keep_reply,
			     NULL, replies, NULL),
	    ZKQ_OK);
	for (const int64_t until_ms = link_now_ms() + 10000; link_now_ms() < until_ms;)
		zkq_dispatch(handle);
	zkq_close(handle);
	handle = NULL;
}

START_TEST(a_watch_reads_no_successes)
{
	json_t *replies = json_array();
	char token[TOKEN_MAX + 1];

	for (uint32_t i = 0; i < 2500; i++) {
		token_of_member(JOB, i, token);
		put_result(0, token, i % 1000 == 7 ? STATE_FAILED : STATE_DONE, "error\n", 0);
	}
	watch_failures(replies);
	ck_assert_str_eq(members_of(replies, "tasks examined unexamined retried_unexamined"), "3:3:0:0");
	json_decref(replies);
}
END_TEST

START_TEST(concurrent_watches_request_each_result_once)
{
	json_t *replies = json_array();
	char token[TOKEN_MAX + 1];

	for (int i = 0; i < 3000; i++) {
		snprintf(token, sizeof token, "%012d", i);
		put_result(0, token, STATE_FAILED, "", 0);
	}
	reads_sent = 0;
	zkq_call(handle, "cluster.watch", "{\"method\":\"cluster.overview\"}", NULL, NULL, NULL, NULL);
	watch_failures(replies);
	ck_assert_int_eq(get_int(json_array_get(replies, json_array_size(replies) - 1), "examined", 0), 3000);
	ck_assert_int_lt(reads_sent, 3200);
	json_decref(replies);
}
END_TEST

START_TEST(a_busy_queue_does_not_hide_the_failures_of_a_small_one)
{
	const struct node node = node_of_token(NODE_RESULT, "small", 0, JOB);
	json_t *replies = json_array();
	char token[TOKEN_MAX + 1];

	make_queue("small", "{}");
	make_record(&node,
	    &(struct record){
		.kind = REC_RESULT, .result = { .id = task_id_of("small", 0, JOB), .outcome.state = STATE_FAILED } });
	for (int i = 0; i < 1500; i++) {
		snprintf(token, sizeof token, "%012d", i);
		put_result(0, token, STATE_FAILED, "error\n", 0);
	}
	watch_failures(replies);
	ck_assert_str_eq(members_of(replies, "causes unexamined"), "2:501 2:0");
	json_decref(replies);
}
END_TEST

/* ---- cluster.history ---- */

static int64_t
step_before(int steps)
{
	return link_wall_ms() / ACTIVITY_STEP_MS * ACTIVITY_STEP_MS - steps * ACTIVITY_STEP_MS;
}

static void
put_step(struct node node, int steps_before, const char *queue, int64_t done)
{
	const struct rec_activity activity = { .queue = queue, .done = done };
	const struct rec_step step = { .start_ms = step_before(steps_before), .queues = &activity, .queue_count = 1 };
	struct arena arena = { 0 };
	char path[PATH_BUFFER];
	size_t len;

	path_write("/zkq", &node, false, path, sizeof path);
	ck_assert_int_eq(do_op(node.kind == NODE_HOUR ? OP_CREATE : OP_SET, path,
			     record_encode(&arena, &(struct record){ .kind = REC_STEPS, .activity = { &step, 1 } },
				 &len),
			     0),
	    RC_OK);
	arena_free(&arena);
}

static const char *
list_steps(const char *request)
{
	ck_assert_int_eq(invoke("cluster.history", "%s", request), ZKQ_OK);
	return members_of(json_object_get(reply, "steps"), "done open partial");
}

START_TEST(activity_omits_unknown_steps_and_adds_the_open_one)
{
	make("/zkq/assign/w1.aaaaaaaa",
	    "{\"lost_after\":30,\"r\":1,\"slots\":1,\"low\":0,"
	    "\"counts\":{\"default\":{\"done\":30,\"failed\":3,\"cancelled\":1}}}");
	ck_assert_str_eq(list_steps("{}"), "30:true:-");
	ck_assert_int_eq(get_int(reply, "failed", 0), 2);
	ck_assert(!get_bool(reply, "partial"));
	put_step(node_hour(step_before(200)), 200, "default", 1);
	put_step(node_hour(step_before(20)), 20, ACTIVITY_OTHER_QUEUES, 7);
	put_step(node_hour(step_before(1)), 1, "default", 5);
	put_step(node_plain(NODE_ACTIVITY), 0, "default", 26);
	ck_assert_str_eq(list_steps("{}"), "7:-:- 5:-:- 4:true:-");
	ck_assert_int_eq(get_int(reply, "done", 0), 16);
	ck_assert(get_bool(reply, "partial"));
	ck_assert_str_eq(list_steps("{'queue':'default'}"), "0:-:true 5:-:- 4:true:-");
	/* A worker that joins may replace one whose counts of this step are gone. */
	make("/zkq/assign/w2.aaaaaaaa", "{}");
	ck_assert_str_eq(list_steps("{'period_seconds':600}"), "5:-:- 4:true:true");
	put_step(node_plain(NODE_ACTIVITY), 0, "default", 0);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/assign/w2.aaaaaaaa", NULL, 0), RC_OK);
	ck_assert_str_eq(list_steps("{'period_seconds':600}"), "5:-:- 30:true:true");
	/* A worker has left, and has taken its totals along. */
	put_step(node_plain(NODE_ACTIVITY), 0, "default", 100);
	ck_assert_str_eq(list_steps("{'period_seconds':600}"), "5:-:- 0:true:true");
	ck_assert_int_eq(invoke("cluster.history", "{'queue':'other'}"), ZKQ_ENOQUEUE);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("failures", groups_the_failures_of_the_period,
	    a_closed_segment_is_read_once_but_retries_are_noticed,
	    attempts_that_succeed_elsewhere_point_to_their_worker, an_invalid_worker_name_is_not_proposed_for_a_drain,
	    a_watch_reads_no_successes, concurrent_watches_request_each_result_once,
	    a_busy_queue_does_not_hide_the_failures_of_a_small_one, activity_omits_unknown_steps_and_adds_the_open_one);
}
