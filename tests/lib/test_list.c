/* SPDX-License-Identifier: Apache-2.0 */
/* The selector and task.list. */
#include "config.h"

#include <stdlib.h>

#include "tests/lib/fixture.h"

/* Returns the number of tasks that the text stands for, or the error. */
static int
resolve(const char *text)
{
	const int error = invoke("task.select", "{'ids':['%s']}", text);

	if (error != ZKQ_OK)
		return error;
	return json_object_get(item_at(0), "error") ? 0 : (int)item_count();
}

static const char *
first_id(void)
{
	return get_string(item_at(0), "id");
}

START_TEST(id_prefixes)
{
	char text[ZKQ_ID_SIZE], path[PATH_BUFFER];

	submit_one();
	const char *token = strrchr(id, '.') + 1;
	ck_assert_int_eq(resolve(token), 1);
	ck_assert_str_eq(first_id(), id);
	snprintf(text, sizeof text, "%.*s", (int)(token - id) + 4, id);
	ck_assert_int_eq(resolve(text), 1);
	finish(id, STATE_FAILED, 0, "", 1);
	ck_assert_int_eq(resolve(text), 1);
	ck_assert_str_eq(items_as("state"), "failed");
	text[8] = '7'; /* another segment */
	ck_assert_int_eq(resolve(text), 0);

	submit_many(100); /* one batch: the tokens differ only after the x */
	snprintf(text, sizeof text, "%.12s", strrchr(ids[0], '.') + 1);
	ck_assert_int_eq(resolve(text), ZKQ_EAMBIGUOUS);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "100 ids have this prefix"));
	ck_assert_int_eq(resolve(strrchr(ids[1], '.') + 1), 1); /* x1, not x10 */
	ck_assert_str_eq(first_id(), ids[1]);
	const struct node gone = find_task(ids[1]);
	path_write("/zkq", &gone, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
	ck_assert_int_eq(resolve(strrchr(ids[1], '.') + 1), 0);
	ck_assert_int_eq(resolve("No"), 0);
	ck_assert_int_eq(resolve("default.x.k"), 0);
	ck_assert_int_eq(resolve("default.1."), 0);
}
END_TEST

/* Creates the task when the first search has ended. */
static void
arrive_late(void)
{
	if (reads_sent < 3)
		return;
	world = NULL;
	agenda_run(&agenda, agenda.now_us + 100000); /* its replies arrive, but the call does not continue yet */
	make("/zkq/queues/default/tasks/0/5.0123456789abcdef.-.k3v9q7xa2m4t-0000000009", "");
}

START_TEST(prefix_of_a_task_from_another_server)
{
	submit_one();
	reads_sent = 0;
	world = arrive_late;
	ck_assert_int_eq(resolve("default.0.k3v9q"), 1);
	ck_assert_ptr_null(world);
}
END_TEST

START_TEST(task_that_ends_is_listed_once)
{
	char path[PATH_BUFFER];

	submit_one();
	submit_many(120);
	finish(ids[11], STATE_DONE, 0, "", 1);
	finish(ids[12], STATE_FAILED, 0, "", 1);
	/* This task ends between two listings, so it is seen in both places. */
	const struct node task = find_task(ids[13]);
	const struct node result = node_of_token(NODE_RESULT, task.queue, task.seg, task.task.token);
	path_write("/zkq", &result, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_CREATE, path, "{}", 0), RC_OK);
	ck_assert_int_eq(invoke("task.list", "{'scope':'all','brief':true}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 121);
}
END_TEST

static const char *
list_names(const char *request)
{
	ck_assert_int_eq(invoke("task.list", "%s", request), ZKQ_OK);
	return items_as("name");
}

START_TEST(selector_filters)
{
	make_worker(NULL);
	submit_json("'name':'sim-1'");
	claim(1);
	submit_json("'name':'sim-2'");
	submit_json("'name':'urgent','priority':9");
	submit_json("'name':'held','hold':true");
	ck_assert_str_eq(list_names("{}"), "urgent sim-1 sim-2 held");
	ck_assert_str_eq(list_names("{'name':'sim-*'}"), "sim-1 sim-2");
	ck_assert_str_eq(list_names("{'name':'sim-*','count':1}"), "sim-1");
	ck_assert_int_eq(get_int(reply, "matching", 0), 2);
	ck_assert_str_eq(list_names("{'worker':'w1'}"), "sim-1");
	ck_assert_str_eq(list_names("{'states':['PENDING']}"), "urgent sim-2 held");
	ck_assert_str_eq(list_names("{'scope':'waiting','submitter':'anna'}"), "urgent sim-2 held");
	ck_assert_str_eq(list_names("{'submitter':'ann'}"), "");
	ck_assert_int_eq(invoke("task.list", "{'ids':['%s'],'states':['running']}", id), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 0);
	ck_assert_int_eq(invoke("task.list", "{'states':['sleeping']}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.cancel", "{'ids':null,'queue':'default'}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.cancel", "{'name':null,'queue':'default'}"), ZKQ_EREQUEST);
	ck_assert_int_eq(invoke("task.list", "{'queue':'defautl'}"), ZKQ_ENOQUEUE);
	ck_assert_str_eq(get_string(json_object_get(reply, "error"), "hint"), "did you mean 'default'?");
}
END_TEST

static const char *
list_states(const char *request)
{
	ck_assert_int_eq(invoke("task.list", "%s", request), ZKQ_OK);
	return items_as("state");
}

/* finish() lets tasks end in 1970. The live one was submitted after the year 2000. */
START_TEST(time_bounds)
{
	submit_one();
	finish(id, STATE_DONE, 0, "", 1);
	submit_one();
	ck_assert_str_eq(list_states("{'scope':'all'}"), "waiting done");
	ck_assert_str_eq(list_states("{'scope':'all','until':'2000-01-01T00:00:00Z'}"), "done");
	ck_assert_str_eq(list_states("{'scope':'all','since':'2000-01-01T01:00:00+01:00'}"), "waiting");
	/* A live task has not ended before any time, but a command that changes live tasks means their submission. */
	ck_assert_str_eq(list_states("{'scope':'all','since':'2100-01-01T00:00:00Z'}"), "waiting");
	ck_assert_str_eq(list_states("{'scope':'live','since':'2100-01-01T00:00:00Z'}"), "");
	ck_assert_str_eq(list_states("{'scope':'all','states':['waiting'],'since':'2100-01-01T00:00:00Z'}"), "");
	ck_assert_int_eq(invoke("task.list", "{'since':'yesterday'}"), ZKQ_EREQUEST);
}
END_TEST

START_TEST(ended_task_with_a_remaining_claim)
{
	make_worker(NULL);
	submit_one();
	claim(1);
	finish(id, STATE_DONE, 0, "", 1);
	ck_assert_str_eq(list_states("{'scope':'all'}"), "done");
}
END_TEST

static void
make_result(const char *queue, uint32_t seg, int number, enum task_state state)
{
	struct record record = { .kind = REC_RESULT,
		.result = { .priority = -1, .outcome = { .state = state, .ended_wall_ms = link_wall_ms() } } };
	char token[TOKEN_MAX + 1], name[16];

	snprintf(name, sizeof name, "%d", number);
	record.result.name = name;
	snprintf(token, sizeof token, "%012d", number);
	record.result.id = task_id_of(queue, seg, token);
	const struct node node = node_of_token(NODE_RESULT, queue, seg, token);
	make_record(&node, &record);
}

START_TEST(failures_are_found_without_reading_successes)
{
	make_queue("render", "{\"v\":1}");
	for (int i = 0; i < 15; i++)
		make_result("render", 0, i, STATE_FAILED);
	for (int i = 100; i < 1400; i++)
		make_result("render", 0, i, STATE_DONE);
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.list", "{'scope':'recent','count':50,'summary':true}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 10);
	ck_assert_int_eq(get_int(reply, "failed_last_hour", 0), 15);
	ck_assert_int_eq(get_int(reply, "unexamined", -1), 0);
	ck_assert_int_eq(get_int(reply, "results", 0), 1315);
	ck_assert_int_eq(invoke("task.list", "{'scope':'failed','count':1}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 1);
	ck_assert_int_eq(get_int(reply, "matching", 0), 15);
	ck_assert_int_lt(reads_sent, 200);
}
END_TEST

#define RESULT_COUNT 1500

/* Results 0 to RESULT_COUNT - 1 end in this order, in two queues. The last one is a straggler of the oldest segment. */
static void
make_many_results(void)
{
	make_queue("render", "{\"v\":1}");
	for (int i = 0; i < RESULT_COUNT; i++) {
		const char *queue = i % 2 ? "render" : "default";

		if (i >= 150 && i % 150 < 2)
			make("/zkq/queues/%s/done/%d", "", queue, i / 150);
		agenda_run(&agenda, agenda.now_us + 2000);
		make_result(queue, i == RESULT_COUNT - 1 ? 0 : (uint32_t)i / 150, i, STATE_DONE);
	}
	reads_sent = 0;
}

START_TEST(results_are_newest_first_across_queues)
{
	make_many_results();
	ck_assert_str_eq(list_names("{'scope':'all','count':4}"), "1499 1498 1497 1496");
	ck_assert_int_eq(get_int(reply, "matching", 0), RESULT_COUNT);
	ck_assert_int_lt(reads_sent, RESULT_COUNT / 3);
	ck_assert_int_eq(invoke("task.list", "{'scope':'all'}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), RESULT_COUNT);
	for (int i = 0; i < RESULT_COUNT; i++)
		ck_assert_int_eq(atoi(get_string(item_at((size_t)i), "name")), RESULT_COUNT - 1 - i);
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.list", "{'scope':'all','since':'%s'}", get_string(item_at(199), "ended")),
	    ZKQ_OK);
	ck_assert_uint_eq(item_count(), 200);
	ck_assert_int_lt(reads_sent, RESULT_COUNT / 2);
	ck_assert_str_eq(list_names("{'scope':'all','count':2,'newest_first':false}"), "0 2");
}
END_TEST

START_TEST(search_by_name_is_complete_or_reports_the_rest)
{
	make_many_results();
	ck_assert_str_eq(list_names("{'scope':'all','name':'14*','count':1}"), "1499");
	ck_assert_int_gt(get_int(reply, "unexamined", 0), RESULT_COUNT / 2);
	ck_assert_str_eq(list_names("{'scope':'all','name':'0'}"), "0");
	ck_assert_int_eq(get_int(reply, "unexamined", -1), 0);
}
END_TEST

static void
keep_reply(void *replies, json_t *item)
{
	json_array_append(replies, json_object_get(item, "reply"));
}

START_TEST(watch_continues_a_search)
{
	json_auto_t *replies = json_array();
	json_t *request = json_pack("{ss s{ss ss si}}", "method", "task.list", "request", "scope", "all", "name", "0",
	    "max_examined", 500);

	make_many_results();
	ck_assert_int_eq(zkq_call_json(handle, "cluster.watch", request, keep_reply, NULL, replies, NULL), ZKQ_OK);
	for (const int64_t until_ms = link_now_ms() + 10000; link_now_ms() < until_ms;)
		zkq_dispatch(handle);
	zkq_close(handle);
	handle = NULL;
	ck_assert_str_eq(members_of(replies, "matching unexamined"), "0:1000 0:500 1:0");
}
END_TEST

START_TEST(retry_reads_no_results_of_other_queues)
{
	make_queue("render", "{\"v\":1}");
	for (int i = 0; i < 300; i++)
		make_result("render", 0, i, STATE_SKIPPED);
	kept_task = "{\"v\":1,\"argv\":[\"x\"]}";
	submit_one();
	finish(id, STATE_FAILED, 1, "", 1);
	reads_sent = 0;
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s']}", id), ZKQ_OK);
	ck_assert_ptr_nonnull(get_string(item_at(0), "retried_as"));
	ck_assert_int_lt(reads_sent, 100);
}
END_TEST

START_TEST(fsck_restores_a_missing_label)
{
	make_result("default", 0, 7, STATE_FAILED);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/queues/default/done/0/000000000007.failed", NULL, 0), RC_OK);
	ck_assert_int_eq(invoke("admin.fsck", "{'repair':true}"), ZKQ_OK);
	ck_assert_str_eq(list_names("{'scope':'failed'}"), "7");
}
END_TEST

START_TEST(summary_reads_the_tree_once)
{
	make_queue("render", "{\"v\":1}");
	make_worker(NULL);
	submit_many(2);
	submit_one();
	claim(1);
	list_states("{'brief':true}");
	reads_sent = 0;
	list_states("{'brief':true}");
	const int plain = reads_sent;
	list_states("{'brief':true,'summary':true}");
	/* For each queue its inbox and results, the age of the first task, and the dispatchers. */
	ck_assert_int_le(reads_sent - plain, plain + 6 + 5 + 2);
	ck_assert_int_eq(get_int(reply, "waiting", 0), 2);
	ck_assert_int_eq(get_int(reply, "running", 0), 1);
	ck_assert_int_eq(get_int(reply, "workers", 0), 1);
	list_states("{'queue':'render','summary':true}");
	ck_assert_int_eq(get_int(reply, "waiting", -1), 0);
}
END_TEST

#define DONE "/zkq/queues/default/done"
#define SPILLED "{\"v\":1,\"horizon_ms\":1799999000000,\"spilled_ms\":1799999000000}" /* some minutes ago */

static void
spill_during_search(const struct zk_request *request)
{
	if (request->kind != REQ_LIST || request->node.kind != NODE_DONE_ALL)
		return;
	on_send = NULL;
	ck_assert_int_eq(do_op(OP_SET, DONE, SPILLED, 0), RC_OK);
}

/* A list searches the records if the leader had announced the spill. Otherwise it must say that it has not. */
START_TEST(spill_during_a_list_is_noticed)
{
	static const char *const requests[] = { "{'scope':'all','auto_history':'required'}", "{'history':true}" };

	for (int i = 0; i < 4; i++) {
		const bool is_announced = i >= 2;

		ck_assert_int_eq(do_op(OP_SET, DONE, is_announced ? "{\"v\":1,\"spill\":true}" : "", 0), RC_OK);
		on_send = spill_during_search;
		ck_assert_int_eq(invoke("task.list", "%s", requests[i % 2]), ZKQ_OK);
		ck_assert(!on_send && !get_bool(reply, "no_history"));
		ck_assert(get_bool(reply, "history_omitted") == !is_announced);
	}
	ck_assert_int_eq(invoke("failure.list", "{}"), ZKQ_OK);
	ck_assert(get_bool(reply, "history_omitted"));
}
END_TEST

/* Expired and expendable results of a queue without a history need no record. */
START_TEST(spill_reports_only_lost_records)
{
	ck_assert_int_eq(do_op(OP_SET, DONE, SPILLED, 0), RC_OK);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/cursors",
			     "{\"v\":1,\"history_gaps\":["
			     "{\"from\":\"2027-01-01T00:00:00Z\",\"until\":\"2027-01-02T00:00:00Z\",\"lost\":true},"
			     "{\"from\":\"2027-01-11T00:00:00Z\",\"until\":\"2027-01-12T00:00:00Z\"},"
			     "{\"from\":\"2027-01-13T00:00:00Z\",\"until\":\"2027-01-14T00:00:00Z\",\"lost\":true}]}",
			     0),
	    RC_OK);
	ck_assert_int_eq(invoke("task.list", "{'history':true}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "history_losses"), "until"), "2027-01-14T00:00:00.000Z");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("list", id_prefixes, prefix_of_a_task_from_another_server, task_that_ends_is_listed_once,
	    selector_filters, time_bounds, ended_task_with_a_remaining_claim,
	    failures_are_found_without_reading_successes, results_are_newest_first_across_queues,
	    search_by_name_is_complete_or_reports_the_rest, watch_continues_a_search,
	    retry_reads_no_results_of_other_queues, fsck_restores_a_missing_label, summary_reads_the_tree_once,
	    spill_during_a_list_is_noticed, spill_reports_only_lost_records);
}
