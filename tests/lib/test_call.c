/* SPDX-License-Identifier: Apache-2.0 */
/* The machinery that all methods share: validation, streaming, timeouts, cancellation. */
#include "config.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>

#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "tests/lib/fixture.h"

#define CONCURRENT_CALLS 200
#define BURST_CALLS 40000 /* more stacks with a guard than a process can map */
#define QUEUED_CALLS 2000

struct seen {
	int items, replies, error, successes;
	bool has_items;
};

static void
count_item(void *context, const char *item)
{
	((struct seen *)context)->items++;
	ck_assert_ptr_nonnull(strstr(item, "\"name\":"));
}

static void
count_reply(void *context, int error, const char *text)
{
	struct seen *seen = context;

	seen->replies++;
	seen->error = error;
	seen->successes += error == ZKQ_OK;
	seen->has_items = strstr(text, "\"items\"") != NULL;
}

static void
finish_call(const struct seen *seen)
{
	while (!seen->replies)
		zkq_dispatch(handle);
}

static const char *
error_member(const char *key)
{
	return get_string(json_object_get(reply, "error"), key);
}

START_TEST(invalid_requests)
{
	static const struct {
		const char *method, *request, *message;
	} cases[] = {
		{ "limit.lost", "{}", "unknown method 'limit.lost'" },
		{ "limit.list", "[", "must be a JSON object" },
		{ "limit.list", "{'queue': default}", "invalid token near 'default' at byte 17" },
		{ "limit.list", "[]", "must be a JSON object" },
		{ "limit.list", "{'x':'a'}", "limit.list has no parameter 'x'" },
		{ "queue.resume", "{'x':'a'}", "queue.resume has no parameter 'x'; it accepts queue, " },
		{ "worker.list", "{'x':'a'}",
		    "worker.list has no parameter 'x'; it accepts all, worker, timeout_seconds" },
		{ "limit.list", "{'timeout_seconds':'1s'}", "timeout_seconds: expected a number" },
		{ "limit.set", "{'name':'a','name':'b','max':1}", "duplicate" },
		{ "limit.set", "{'name':'db'}", "limit.set requires 'max'" },
		{ "limit.set", "{'name':'db','max':null}", "limit.set requires 'max'" },
		{ "limit.set", "{'name':'db','max':-1}", "max: expected an integer from 0 to" },
		{ "limit.set", "{'name':'db','max':1.5}", "max: expected an integer" },
		{ "limit.set", "{'name':'db','max':1e300}", "max: expected an integer" },
		{ "limit.set", "{'name':'No such','max':1}", "invalid name 'No such'" },
		{ "limit.set", "{'name':'a\\u0000b','max':1}", "without NUL" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		ck_assert_int_eq(invoke(cases[i].method, "%s", cases[i].request), ZKQ_EREQUEST);
		ck_assert_str_eq(get_string(reply, "schema"), "zkq.error/1");
		ck_assert_str_eq(error_member("code"), "Usage");
		ck_assert_msg(strstr(error_member("message"), cases[i].message), "%s", error_member("message"));
		ck_assert_str_eq(zkq_last_error(), error_member("message"));
	}
	ck_assert_int_eq(reads_sent + writes_sent, 0);
}
END_TEST

START_TEST(items_are_streamed_or_collected)
{
	struct seen streamed = { 0 }, collected = { 0 };

	for (int i = 0; i < 300; i++)
		make("/zkq/limits/l%d", "{\"v\":1,\"max\":1}", i);
	ck_assert_int_eq(zkq_call(handle, "limit.list", NULL, count_item, count_reply, &streamed, NULL), ZKQ_OK);
	ck_assert_int_eq(zkq_call(handle, "limit.list", NULL, NULL, count_reply, &collected, NULL), ZKQ_OK);
	ck_assert_int_eq(reads_sent, 0);
	ck_assert_int_eq(zkq_timeout(handle), 0);
	finish_call(&streamed);
	finish_call(&collected);
	ck_assert_int_eq(streamed.items, 300);
	ck_assert(!streamed.has_items && collected.has_items);
}
END_TEST

START_TEST(calls_run_concurrently)
{
	struct seen seen = { 0 };
	const int64_t began_ms = link_now_ms();
	char request[64];

	for (int i = 0; i < CONCURRENT_CALLS; i++) {
		snprintf(request, sizeof request, "{\"name\":\"l%d\",\"max\":1}", i);
		ck_assert_int_eq(zkq_call(handle, "limit.set", request, NULL, count_reply, &seen, NULL), ZKQ_OK);
	}
	while (seen.replies < CONCURRENT_CALLS)
		zkq_dispatch(handle);
	/* In virtual time. One after the other, they would need two round trips each. */
	ck_assert_int_lt(link_now_ms() - began_ms, 2 * CONCURRENT_CALLS);
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), CONCURRENT_CALLS);
}
END_TEST

/* Returns the last of the calls. */
static struct zkq_call *
start_calls(int count, const char *method, const char *request, struct seen *seen)
{
	struct zkq_call *call = NULL;
	int errors = 0;

	for (int i = 0; i < count; i++)
		errors += zkq_call(handle, method, request, NULL, count_reply, seen, &call) != ZKQ_OK;
	ck_assert_int_eq(errors, 0);
	return call;
}

START_TEST(burst_is_queued_without_timing_out)
{
	struct seen seen = { 0 };

	submit_one();
	const int64_t began_ms = link_now_ms();
	start_calls(BURST_CALLS, "limit.list", "{\"timeout_seconds\":0.05}", &seen);
	while (seen.replies < BURST_CALLS)
		zkq_dispatch(handle);
	ck_assert_int_eq(seen.successes, BURST_CALLS);
	ck_assert_int_gt(link_now_ms() - began_ms, 50);
}
END_TEST

START_TEST(waits_do_not_block_the_queue)
{
	const int count = getenv("ZKQ_TEST_ALL") ? BURST_CALLS : 2 * QUEUED_CALLS;
	struct seen seen = { 0 };
	char request[128];

	submit_one();
	snprintf(request, sizeof request, "{\"ids\":[\"%s\"]}", id);
	start_calls(count, "task.wait", request, &seen);
	submit_one();
	finish(id, STATE_DONE, 0, "", 1);
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s']}", id), ZKQ_OK);
	ck_assert_int_eq(seen.replies, 0);
	zkq_interrupt(handle);
	zkq_dispatch(handle);
	ck_assert_int_eq(seen.replies, count);
}
END_TEST

START_TEST(queued_calls_can_end)
{
	struct seen seen = { 0 };

	cut_off();
	struct zkq_call *last = start_calls(QUEUED_CALLS, "limit.list", "{\"timeout_seconds\":600}", &seen);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':1,'timeout_seconds':0.1}"), ZKQ_EUNREACHABLE);
	zkq_call_cancel(last);
	zkq_dispatch(handle);
	ck_assert(seen.replies == 1 && seen.error == ZKQ_ECANCELLED);
	zkq_close(handle);
	handle = NULL;
	ck_assert(seen.replies == QUEUED_CALLS && seen.error == ZKQ_ECANCELLED);
}
END_TEST

#define LARGE_DRY_RUN \
	"{\"dry_run\":true,\"members\":true,\"job\":{\"tasks\":[{\"array\":\"1-100000\",\"argv\":[\"true\"]}]}}"

static void
limit_memory(size_t bytes)
{
	zkq_close(handle);
	ck_assert_int_eq(
	    zkq_open(&(struct zkq_options){ .hosts = "sim", .config = "/dev/null", .auth = "", .call_memory = bytes },
		&handle),
	    ZKQ_OK);
}

/* Returns an array of 24 kB that takes almost 2 MiB when it is parsed. */
static const char *
make_dense_json(void)
{
	static char text[24010];
	char *end = stpcpy(text, "[");

	for (int i = 0; i < 8000; i++)
		end = stpcpy(end, "{},");
	strcpy(end, "{}]");
	return text;
}

START_TEST(parsed_text_counts_as_memory)
{
	const char *dense = make_dense_json();
	char task[25000];

	snprintf(task, sizeof task, "{\"argv\":[\"a\"],\"lineage\":{\"a\":%s}}", dense);
	ck_assert_int_eq(invoke("schedule.set", "{'name':'a','times':'@daily','zone':'UTC','task':%s}", task), ZKQ_OK);
	kept_task = task;
	for (int i = 0; i < 2; i++) {
		submit_one();
		finish(id, STATE_FAILED, 1, "", 1);
	}
	kept_task = NULL;
	limit_memory(1 << 20);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':['%s'],'options':{'nice':1}}", dense), ZKQ_ESIZE);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':['{\\'after\\':%s}']}", dense), ZKQ_ESIZE);
	ck_assert_int_eq(invoke("schedule.list", "{'brief':true}"), ZKQ_ESIZE);
	limit_memory(3 << 20);
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", id), ZKQ_ESIZE);
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s']}", id), ZKQ_ESIZE);
	ck_assert_int_eq(invoke("task.list", "{'scope':'all'}"), ZKQ_ESIZE);
	limit_memory(8 << 20);
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", id), ZKQ_OK);
}
END_TEST

/* Returns the call, paused after its first items. */
static struct zkq_call *
start_large_dry_run(struct seen *seen)
{
	struct zkq_call *call;

	zkq_call(handle, "job.submit", LARGE_DRY_RUN, count_item, count_reply, seen, &call);
	zkq_dispatch(handle);
	ck_assert(seen->items > 0 && !seen->replies);
	zkq_call_pause(call, true);
	return call;
}

START_TEST(long_computation_can_be_paused_and_cancelled)
{
	struct seen seen = { 0 };
	struct zkq_call *call = start_large_dry_run(&seen);
	const int batch = seen.items;

	agenda_run(&agenda, agenda.now_us + 60000000); /* longer than its timeout */
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	ck_assert_int_eq(seen.items, batch);
	zkq_call_pause(call, false);
	zkq_dispatch(handle);
	zkq_call_pause(call, true);
	zkq_call_cancel(call);
	zkq_dispatch(handle);
	ck_assert_int_eq(seen.error, ZKQ_ECANCELLED);
	ck_assert_int_eq(seen.items, 2 * batch);
}
END_TEST

START_TEST(upcoming_runs_count_as_memory)
{
	struct seen seen = { 0 };

	limit_memory(1 << 20);
	for (int i = 0; i < 10; i++)
		ck_assert_int_eq(invoke("schedule.set",
				     "{'name':'s%d','times':'@daily','zone':'UTC','task':{'noop':true}}", i),
		    ZKQ_OK);
	zkq_call(handle, "schedule.list", "{\"upcoming\":1000}", count_item, count_reply, &seen, NULL);
	while (!seen.replies)
		invoke("limit.list", "{}");
	ck_assert_int_eq(seen.error, ZKQ_ESIZE);
}
END_TEST

START_TEST(memory_of_calls_is_limited)
{
	struct seen first = { 0 }, second = { 0 };

	limit_memory(10 << 20);
	ck_assert_int_eq(invoke("job.submit", LARGE_DRY_RUN), ZKQ_ESIZE);
	ck_assert_uint_eq(item_count(), 0);
	struct zkq_call *call = start_large_dry_run(&first);
	start_large_dry_run(&second);
	ck_assert_int_eq(invoke("job.submit", LARGE_DRY_RUN), ZKQ_ESYSTEM);
	ck_assert_str_eq(error_member("code"), "Overloaded");
	submit_one();
	zkq_call_cancel(call);
	ck_assert_int_eq(invoke("job.submit", LARGE_DRY_RUN), ZKQ_ESIZE);
	limit_memory(100000);
	for (int i = 0; i < 300; i++)
		make("/zkq/limits/l%d", "{\"v\":1,\"max\":1}", i);
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_ESIZE);
}
END_TEST

static void
take_a_second(void *context, const char *item)
{
	(void)item;
	if (((struct seen *)context)->items++ == 0)
		agenda_run(&agenda, agenda.now_us + 1000000);
}

START_TEST(slow_calls_take_turns_across_dispatches)
{
	struct seen first = { 0 }, second = { 0 };

	zkq_call(handle, "job.submit", LARGE_DRY_RUN, take_a_second, NULL, &first, NULL);
	zkq_call(handle, "job.submit", LARGE_DRY_RUN, take_a_second, NULL, &second, NULL);
	zkq_dispatch(handle);
	ck_assert(first.items > 0 && second.items == 0);
	zkq_dispatch(handle);
	ck_assert_int_eq(first.items, second.items);
	zkq_close(handle);
	handle = NULL;
}
END_TEST

START_TEST(large_cluster_limits_only_concurrent_lists)
{
	struct seen seen = { 0 };

	submit_many(1000);
	limit_memory(300000);
	start_calls(20, "task.list", "{\"count\":1}", &seen);
	while (seen.replies < 20)
		zkq_dispatch(handle);
	ck_assert_int_lt(seen.successes, 20);
	ck_assert_int_eq(invoke("task.list", "{'count':1}"), ZKQ_OK);
}
END_TEST

static void
block_for_two_seconds(void *context, int error, const char *text)
{
	count_reply(context, error, text);
	agenda_run(&agenda, agenda.now_us + 2000000);
}

START_TEST(other_calls_do_not_use_up_the_timeout)
{
	struct seen seen = { 0 };

	submit_one();
	zkq_call(handle, "limit.list", NULL, NULL, block_for_two_seconds, &seen, NULL);
	ck_assert_int_eq(invoke("task.explain", "{'queue':'default','timeout_seconds':1}"), ZKQ_OK);
	ck_assert_int_eq(seen.replies, 1);
}
END_TEST

START_TEST(unusual_values_keep_their_meaning)
{
	submit_one();
	ck_assert_int_eq(invoke("task.list", "{'count':1.0,'since':'1970-01-01T00:00:00Z'}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 1);
	ck_assert_int_eq(invoke("task.list", "{'until':'0001-01-01T00:00:00Z'}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 0);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':3.0}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("max"), "3");
	/* Rounded to 0, it would mean no limit. */
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s'],'timeout_seconds':0.0001}", id), ZKQ_ETIMEOUT);
}
END_TEST

START_TEST(cancel_ends_one_call)
{
	struct seen cancelled = { 0 }, other = { 0 };
	struct zkq_call *call;

	zkq_call(handle, "limit.list", NULL, NULL, count_reply, &cancelled, &call);
	zkq_call(handle, "limit.list", NULL, NULL, count_reply, &other, NULL);
	while (reads_sent == 0)
		zkq_dispatch(handle);
	zkq_call_cancel(call);
	finish_call(&other);
	ck_assert_int_eq(cancelled.replies, 1);
	ck_assert_int_eq(cancelled.error, ZKQ_ECANCELLED);
	ck_assert_int_eq(other.error, ZKQ_OK);
}
END_TEST

static void *
dispatch_once(void *context)
{
	sigset_t blocked;

	(void)context;
	zkq_dispatch(handle);
	/* A call runs with all signals blocked, which must not outlast it. */
	pthread_sigmask(SIG_BLOCK, NULL, &blocked);
	ck_assert(!sigismember(&blocked, SIGINT));
	return NULL;
}

START_TEST(call_continues_on_another_thread)
{
	struct seen seen = { 0 };

	zkq_call(handle, "limit.set", "{\"name\":\"db\",\"max\":1}", NULL, count_reply, &seen, NULL);
	while (!seen.replies) {
		pthread_t thread;

		ck_assert_int_eq(pthread_create(&thread, NULL, dispatch_once, NULL), 0);
		pthread_join(thread, NULL);
	}
	ck_assert_int_eq(seen.error, ZKQ_OK);
}
END_TEST

START_TEST(interrupt_is_not_permanent)
{
	zkq_interrupt(handle);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':1}"), ZKQ_ECANCELLED);
	ck_assert_int_eq(writes_sent, 0);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':1}"), ZKQ_OK);
}
END_TEST

START_TEST(close_ends_all_calls)
{
	struct seen seen = { 0 };

	zkq_call(handle, "limit.list", NULL, NULL, count_reply, &seen, NULL);
	while (reads_sent == 0)
		zkq_dispatch(handle);
	zkq_call(handle, "limit.list", NULL, NULL, count_reply, &seen, NULL);
	zkq_close(handle);
	handle = NULL;
	ck_assert_int_eq(seen.replies, 2);
	ck_assert_int_eq(seen.error, ZKQ_ECANCELLED);
}
END_TEST

START_TEST(unreachable_means_nothing_was_sent)
{
	cut_off();
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':1,'timeout_seconds':30}"), ZKQ_EUNREACHABLE);
	ck_assert(get_bool(json_object_get(reply, "error"), "retry_safe"));
	ck_assert_int_eq(writes_sent, 0);
}
END_TEST

static void
cut_after_write(void)
{
	if (writes_sent)
		cut_off();
}

START_TEST(lost_reply_is_an_unknown_outcome)
{
	world = cut_after_write;
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':1,'timeout_seconds':30}"), ZKQ_EUNKNOWN);
	ck_assert(!get_bool(json_object_get(reply, "error"), "retry_safe"));
}
END_TEST

/* The timeout passes before the library notices that the connection is lost. */
START_TEST(unanswered_write_is_an_unknown_outcome)
{
	static const char *const cases[][2] = {
		{ "limit.set", "'name':'db','max':1" },
		{ "queue.create", "'queue':'new'" },
		{ "queue.pause", "'queue':'default'" },
		{ "worker.drain", "'workers':['w1']" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		reset_fixture();
		make_worker(NULL);
		writes_sent = 0;
		world = cut_after_write;
		const int error = invoke(cases[i][0], "{%s,'timeout_seconds':0.2}", cases[i][1]);
		ck_assert_msg(error == ZKQ_EUNKNOWN, "%s: %s", cases[i][0], zkq_last_error());
	}
}
END_TEST

static void
call_from_callback(void *context, int error, const char *text)
{
	count_reply(context, zkq_call_sync(handle, "limit.list", NULL, 0, NULL), text);
	ck_assert_int_eq(error, ZKQ_OK);
}

START_TEST(callbacks_cannot_block)
{
	struct seen seen = { 0 };

	zkq_call(handle, "limit.list", NULL, NULL, call_from_callback, &seen, NULL);
	finish_call(&seen);
	ck_assert_int_eq(seen.error, ZKQ_EREQUEST);
}
END_TEST

START_TEST(other_format_ends_calls)
{
	other_format = 7;
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_EFORMAT);
	ck_assert_ptr_nonnull(strstr(error_member("message"), "/zkq has format 7"));
}
END_TEST

static int
read_values(struct zkq_call *call, const json_t *request)
{
	const struct zk_reply *names = call_list(call, node_of_queue(NODE_INBOX, "default"));
	const struct zk_reply *limit = call_get(call, node_of_queue(NODE_LIMIT, "db"), REC_LIMIT);
	const struct zk_reply *missing = call_exists(call, node_of_queue(NODE_LIMIT, "none"));

	(void)request;
	ck_assert_int_eq(limit->rc, RC_NOTSENT);
	ck_assert_int_eq(call_await_optional(call, missing), ZKQ_OK);
	const struct arena_mark mark = arena_mark(&call->arena);
	const size_t bytes = call->arena.bytes;
	for (int i = 0; i < 100; i++) {
		const struct zk_reply **tasks = call_get_children(call, names, NODE_INBOX_TASK, REC_BYTES);

		ck_assert_int_eq(call_await(call), ZKQ_OK);
		ck_assert_str_eq(tasks[0]->record.bytes.data, "text");
		ck_assert_ptr_null(tasks[1]);
		arena_release(&call->arena, mark);
	}
	ck_assert_uint_eq(call->arena.bytes, bytes);
	ck_assert_str_eq(names->children[0].text, "task-0000000001");
	ck_assert_str_eq(limit->record.limit.by, call->handle->by);
	ck_assert_int_eq(missing->rc, RC_NONODE);
	return ZKQ_OK;
}

static void
count_json_reply(void *context, int error, json_t *value)
{
	(void)value;
	count_reply(context, error, "");
}

START_TEST(replies_outlive_later_reads)
{
	static const struct method method = { .name = "test", .run = read_values, .reads = true };

	make("/zkq/queues/default/inbox/task-0000000001", "text");
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':3}"), ZKQ_OK);
	/* The first call reads directly, the second fills the cache, and the third reads from it. */
	for (int i = 0; i < 3; i++) {
		struct seen seen = { 0 };

		method_start(handle, &method, NULL, NULL, count_json_reply, &seen)->watched = i > 0;
		finish_call(&seen);
		ck_assert_int_eq(seen.error, ZKQ_OK);
	}
}
END_TEST

int
main(void)
{
	return RUN_TESTS("call", invalid_requests, items_are_streamed_or_collected, calls_run_concurrently,
	    burst_is_queued_without_timing_out, waits_do_not_block_the_queue, queued_calls_can_end,
	    long_computation_can_be_paused_and_cancelled, memory_of_calls_is_limited, upcoming_runs_count_as_memory,
	    slow_calls_take_turns_across_dispatches, large_cluster_limits_only_concurrent_lists,
	    other_calls_do_not_use_up_the_timeout, unusual_values_keep_their_meaning, cancel_ends_one_call,
	    call_continues_on_another_thread, interrupt_is_not_permanent, close_ends_all_calls,
	    unreachable_means_nothing_was_sent, lost_reply_is_an_unknown_outcome,
	    unanswered_write_is_an_unknown_outcome, callbacks_cannot_block, other_format_ends_calls,
	    replies_outlive_later_reads, parsed_text_counts_as_memory);
}
