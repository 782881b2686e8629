/* SPDX-License-Identifier: Apache-2.0 */
/* The refusals of a job that exceeds the memory budget or the queue's waiting_max, and their advice. */
#include "config.h"

#include <stdlib.h>

#include "tests/lib/fixture.h"

#define SECTION "see MANY WAITING TASKS in zkq-limits(7)"
#define ARRAY "'job':{'tasks':[{'array':'1-%d','argv':['true'],'return':['out']}]}"
#define check_has(part) ck_assert_msg(strstr(message(), part), "'%s' is not in '%s'", part, message())
#define check_lacks(part) ck_assert_msg(!strstr(message(), part), "'%s' is in '%s'", part, message())

static const char *
message(void)
{
	return get_string_or(json_object_get(reply, "error"), "message", "no error");
}

static void
set_waiting_max(int tasks)
{
	char record[100];

	snprintf(record, sizeof record, "{\"v\":1,\"waiting_max\":%d}", tasks);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default", record, 0), RC_OK);
}

static void
set_budget(long mib)
{
	char record[100];

	snprintf(record, sizeof record, "{\"v\":1,\"tree_memory\":%ld}", mib << 20);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues", record, 0), RC_OK);
}

static int
submit_array(int size)
{
	return invoke("job.submit", "{" ARRAY "}", size);
}

static int
schedule_array(int size)
{
	return invoke("schedule.set", "{'name':'s','times':'@daily','zone':'UTC'," ARRAY "}", size);
}

/* Checks the heap that the last refusal gives for its --tree-memory. Returns that option's value in MiB. */
static long
read_proposal(void)
{
	char expected[100];

	check_has("--tree-memory=");
	const long mib = strtol(strstr(message(), "--tree-memory=") + strlen("--tree-memory="), NULL, 10);

	snprintf(expected, sizeof expected, "M, which needs %ld MB of free heap on every", mib + (mib + 1) / 2 + 100);
	check_has(expected);
	return mib;
}

START_TEST(job_alone_exceeds_waiting_max)
{
	set_waiting_max(20);
	ck_assert_int_eq(submit_array(21), ZKQ_ESIZE);
	check_has("the queue's waiting_max is 20");
	check_has(SECTION);
	check_lacks("again");
	check_lacks("--tree-memory");
	ck_assert_int_eq(submit_array(20), ZKQ_OK);

	/* Waiting helps only the job that fits into the empty queue. */
	ck_assert_int_eq(submit_array(20), ZKQ_EFULL);
	check_has("try again later");
	check_has("--tree-memory if the heap of every ZooKeeper server has room");
	ck_assert_int_eq(submit_array(21), ZKQ_ESIZE);
	set_waiting_max(100);
	ck_assert_int_eq(submit_array(21), ZKQ_OK);
}
END_TEST

START_TEST(advice_leads_to_an_accepted_job)
{
	set_budget(1);
	set_waiting_max(100);
	ck_assert_int_eq(submit_array(1000), ZKQ_ESIZE);
	check_has("at most 100 such tasks fit");
	check_has("also raise the queue's waiting_max of 100; " SECTION);
	set_waiting_max(1000);
	ck_assert_int_eq(submit_array(1000), ZKQ_ESIZE);
	check_lacks("waiting_max");
	check_lacks("at most 1000 such");
	set_budget(read_proposal());
	ck_assert_int_eq(submit_array(1000), ZKQ_OK);
}
END_TEST

START_TEST(receiver_with_large_sources)
{
	static const char receiver[] = "{'job':{'tasks':[{'array':'1-400','argv':['true'],'receive':['%s']}]}}";
	char source[ZKQ_ID_SIZE];

	set_budget(1);
	ck_assert_int_eq(submit_array(400), ZKQ_OK);
	snprintf(source, sizeof source, "%s", get_string(reply, "id"));
	ck_assert_int_eq(invoke("job.submit", receiver, source), ZKQ_ESIZE);
	ck_assert_int_eq(read_proposal(), 2);
	check_lacks("waiting_max");
	set_waiting_max(399);
	ck_assert_int_eq(invoke("job.submit", receiver, source), ZKQ_ESIZE);
	check_has("waiting_max of 399; " SECTION);
}
END_TEST

START_TEST(scheduled_job_exceeds_waiting_max)
{
	/* A queue whose record names no limit has the default. */
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default", "{\"v\":1}", 0), RC_OK);
	ck_assert_int_eq(schedule_array(21), ZKQ_OK);
	set_waiting_max(20);
	ck_assert_int_eq(schedule_array(22), ZKQ_ESIZE);
	check_has(SECTION);
	ck_assert_int_eq(schedule_array(20), ZKQ_OK);
	set_waiting_max(19);
	ck_assert_int_eq(invoke("schedule.run",
			     "{'name':'s','since':'2020-01-01T00:00:00Z','until':'2020-01-03T00:00:00Z'}"),
	    ZKQ_ESIZE);
	check_has(SECTION);
	check_lacks("shorter range");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("job_size", job_alone_exceeds_waiting_max, advice_leads_to_an_accepted_job,
	    receiver_with_large_sources, scheduled_job_exceeds_waiting_max);
}
