/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.watch, the cache of replies, and the budget of requests. */
#include "config.h"

#include <stdlib.h>

#include "lib/handle/handle.h"
#include "tests/lib/fixture.h"

#define TASK_PATH "/zkq/queues/default/tasks/0/5.0123456789abcdef.-.%012d-%010d"
#define TASK_JSON "{\"argv\":[\"true\"]}"

static json_t *updates;

static void
keep_update(void *context, json_t *update)
{
	add_value(context, json_incref(update));
}

/* Takes ownership of request. */
static struct zkq_call *
open_watch(const char *method, json_t *request)
{
	struct zkq_call *call;

	if (!updates)
		updates = json_array();
	ck_assert_int_eq(zkq_call_json(handle, "cluster.watch",
			     json_pack("{ss so s[ss]}", "method", method, "request", request, "sliding", "since",
				 "until"),
			     keep_update, NULL, updates, &call),
	    ZKQ_OK);
	return call;
}

static void
run_for(int64_t ms)
{
	for (const int64_t until_ms = link_now_ms() + ms; link_now_ms() < until_ms;)
		zkq_dispatch(handle);
}

static void
start_watch(const char *method, json_t *request)
{
	open_watch(method, request);
	run_for(2000);
}

static void
stop_watch(void)
{
	zkq_close(handle);
	handle = NULL;
	json_decref(updates);
	updates = NULL;
}

/* Returns the last update that has the member. */
static const json_t *
last_with(const char *member)
{
	size_t i = json_array_size(updates) - 1;

	while (i > 0 && !json_object_get(json_array_get(updates, i), member))
		i--;
	return json_array_get(updates, i);
}

static const json_t *
last_reply(void)
{
	return json_object_get(last_with("reply"), "reply");
}

static const char *
last_items(const char *paths)
{
	return members_of(json_object_get(last_reply(), "items"), paths);
}

static int64_t
age_ms(void)
{
	return link_wall_ms() - get_time(last_with("as_of"), "as_of");
}

static void
make_result(int number, enum task_state state)
{
	struct record record = { .kind = REC_RESULT,
		.result = { .priority = -1, .outcome = { .state = state, .ended_wall_ms = link_wall_ms() } } };
	char token[TOKEN_MAX + 1];

	snprintf(token, sizeof token, "%012d", number);
	record.result.id = task_id_of("default", 0, token);
	const struct node node = node_of_token(NODE_RESULT, "default", 0, token);
	make_record(&node, &record);
}

START_TEST(delivers_only_changes)
{
	make_worker(NULL);
	submit_json("'name':'first'");
	start_watch("task.list", json_pack("{sb}", "summary", true));
	ck_assert_str_eq(last_items("name state"), "first:waiting");
	reads_sent = 0;
	run_for(40000);
	ck_assert_int_le(reads_sent, 40); /* only those that confirm the reply */
	ck_assert_ptr_eq(last_with("reply"), json_array_get(updates, 0));
	ck_assert_int_le(age_ms(), 2500);

	submit_json("'name':'second'");
	claim(1);
	run_for(1000);
	ck_assert_str_eq(last_items("name state"), "first:waiting second:running");
	/* No data watch reports the number of results. */
	finish(id, STATE_DONE, 0, "", 1);
	run_for(1000);
	ck_assert_str_eq(last_items("name"), "first");
	ck_assert_int_eq(get_int(last_reply(), "results", 0), 1);
	make("/zkq/queues/default/inbox/t-1", TASK_JSON);
	run_for(1000);
	ck_assert_int_eq(get_int(last_reply(), "inbox", 0), 1);
	stop_watch();
}
END_TEST

START_TEST(notices_a_znode_that_was_absent)
{
	start_watch("task.get", json_pack("{s[s]}", "ids", "default.0.000000000007"));
	ck_assert_str_eq(last_items("error.code"), "NotFound");
	make_result(7, STATE_DONE);
	run_for(1000);
	ck_assert_str_eq(last_items("state"), "done");
	stop_watch();
}
END_TEST

START_TEST(refuses_other_methods)
{
	static const char *const methods[] = { "task.cancel", "task.wait", "cluster.watch", "cluster.doctor",
		"admin.export", "none" };

	for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
		ck_assert_int_eq(invoke("cluster.watch", "{'method':'%s'}", methods[i]), ZKQ_EREQUEST);
	/* The refused method does not run. */
	writes_sent = 0;
	ck_assert_int_eq(invoke("cluster.watch", "{'method':'limit.set','request':{'name':'l','max':1}}"),
	    ZKQ_EREQUEST);
	run_for(100);
	ck_assert_int_eq(writes_sent, 0);
	ck_assert_int_eq(invoke("cluster.watch", "{'method':'task.list','request':{'count':'x'}}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("cluster.watch", "{'method':'task.list','request':{'queue':'other'}}"), ZKQ_ENOQUEUE);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "other: no such queue"));
}
END_TEST

/* New watches and single calls that need unread definitions get no more than the budget. */
START_TEST(all_readers_share_the_budget)
{
	for (int i = 0; i < 4000; i++)
		make(TASK_PATH, TASK_JSON, i, i);
	handle->flags |= ZKQ_PACE_READS;
	start_watch("queue.list", json_object());
	for (int second = 1; second <= 5; second++) {
		struct zkq_call *watch = open_watch("task.list", json_object());

		zkq_call(handle, "task.list", NULL, NULL, NULL, NULL, NULL);
		reads_sent = 0;
		run_for(1000);
		ck_assert_int_le(reads_sent, 500);
		ck_assert_int_ge(reads_sent, 400);
		zkq_call_cancel(watch);
	}
	/* A write does not wait for them. */
	const int64_t began_ms = link_now_ms();
	ck_assert_int_eq(invoke("limit.set", "{'name':'l','max':1}"), ZKQ_OK);
	ck_assert_int_lt(link_now_ms() - began_ms, 100);
	stop_watch();
}
END_TEST

START_TEST(reads_a_result_once)
{
	for (int i = 0; i < 300; i++)
		make_result(i, i == 7 ? STATE_FAILED : STATE_DONE);
	start_watch("task.list", json_pack("{ss}", "scope", "recent"));
	reads_sent = 0;
	make_result(300, STATE_TIMEOUT);
	run_for(3000);
	ck_assert_int_lt(reads_sent, 10);
	ck_assert_str_eq(last_items("state"), "timeout failed");
	stop_watch();
}
END_TEST

START_TEST(moves_sliding_bounds)
{
	json_t *request = json_object();

	/* The period reaches the task after 20 seconds, and has passed it after 60. */
	submit_one();
	put_time(request, "since", link_wall_ms() - 60000);
	put_time(request, "until", link_wall_ms() - 20000);
	start_watch("task.list", request);
	ck_assert_str_eq(last_items("state"), "");
	run_for(45000);
	ck_assert_str_eq(last_items("state"), "waiting");
	run_for(45000);
	ck_assert_str_eq(last_items("state"), "");
	stop_watch();
}
END_TEST

static int64_t
clock_error_ms(void)
{
	return llabs(get_time(last_with("time"), "time") - (link_wall_ms() - local_clock_error_ms));
}

START_TEST(counts_ages_by_the_clock_of_the_servers)
{
	for (int sign = -1; sign <= 1; sign += 2) {
		reset_fixture();
		make_worker(NULL);
		submit_one();
		local_clock_error_ms = sign * 3600000;
		start_watch("queue.list", json_object());
		ck_assert_int_eq(clock_error_ms() < 5000, sign < 0);
		ck_assert_int_eq(invoke("queue.set", "{'queue':'default','max_running':3}"), ZKQ_OK);
		run_for(3000);
		ck_assert_int_lt(clock_error_ms(), 5000);
		ck_assert_int_lt(llabs(age_ms() - local_clock_error_ms), 5000);
		ck_assert(get_real(json_array_get(json_object_get(last_reply(), "items"), 0), "oldest_seconds") < 10);
		local_clock_error_ms = 0;
		stop_watch();
	}
}
END_TEST

START_TEST(a_change_during_an_outage_does_not_set_the_clock_back)
{
	start_watch("queue.list", json_object());
	client_silence(library_client(), agenda.now_us + 8 * SECOND_US);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default", "{\"weight\":2}", 0), RC_OK);
	run_for(13000);
	ck_assert_str_eq(last_items("weight"), "2");
	ck_assert_int_eq(handle->clock.ahead_ms, 0);
	stop_watch();
}
END_TEST

/* A round trip takes at least one virtual millisecond. */
START_TEST(first_overview_needs_no_round_trip_per_segment)
{
	const int segments = 200;

	for (int i = 1; i <= segments; i++) {
		make("/zkq/queues/default/tasks/%d", "", i);
		make("/zkq/queues/default/retry/%d", "", i);
	}
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/tasks", "{\"v\":1,\"tail\":200}", 0), RC_OK);
	const int64_t began_ms = link_now_ms();
	open_watch("cluster.overview", json_object());
	while (json_array_size(updates) == 0)
		zkq_dispatch(handle);
	ck_assert_ptr_nonnull(last_reply());
	ck_assert_int_ge(reads_sent, 2 * segments);
	ck_assert_int_lt(link_now_ms() - began_ms, segments);
	stop_watch();
}
END_TEST

START_TEST(reports_an_outage)
{
	start_watch("task.list", json_object());
	cut_off();
	run_for(60000);
	ck_assert(json_is_false(json_object_get(last_with("connected"), "connected")));
	ck_assert_int_ge(age_ms(), 60000);
	stop_watch();
}
END_TEST

/* The shorter silence ends the connection, and the longer one the session with its watches. */
START_TEST(catches_up_after_an_outage)
{
	for (int seconds = 8; seconds <= 40; seconds += 32) {
		reset_fixture();
		start_watch("task.list", json_object());
		client_silence(library_client(), agenda.now_us + seconds * SECOND_US);
		make(TASK_PATH, TASK_JSON, 1, 1);
		run_for(seconds * 1000 + 5000);
		ck_assert_str_eq(last_items("name"), "true");
		ck_assert(json_is_true(json_object_get(last_with("connected"), "connected")));
		make(TASK_PATH, TASK_JSON, 2, 2);
		run_for(1000);
		ck_assert_str_eq(last_items("name"), "true true");
		stop_watch();
	}
}
END_TEST

int
main(void)
{
	return RUN_TESTS("watch", delivers_only_changes, notices_a_znode_that_was_absent, refuses_other_methods,
	    all_readers_share_the_budget, reads_a_result_once, moves_sliding_bounds,
	    counts_ages_by_the_clock_of_the_servers, a_change_during_an_outage_does_not_set_the_clock_back,
	    first_overview_needs_no_round_trip_per_segment, reports_an_outage, catches_up_after_an_outage);
}
