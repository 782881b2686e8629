/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.overview, and the brief forms of worker.list and schedule.list. test_job.c has job.get. */
#include "config.h"

#include <stdlib.h>

#include "core/time/run_table.h"
#include "tests/lib/fixture.h"
#include "web/layout.h"

#define QUEUE "/zkq/queues/default"
#define MINUTE_MS 60000

static const char *
rows(const char *table, const char *paths)
{
	ck_assert_int_eq(invoke("cluster.overview", "{}"), ZKQ_OK);
	return members_of(json_object_get(reply, table), paths);
}

static const char *
problems(void)
{
	return rows("problems", "code subject");
}

static const json_t *
first_of(const char *table)
{
	return json_array_get(json_object_get(reply, table), 0);
}

/* Returns a value as JSON with single quotes. The result is static. */
static const char *
text_of(const json_t *value)
{
	static char text[1000];

	text[json_dumpb(value, text, sizeof text - 1, JSON_COMPACT | JSON_ENCODE_ANY)] = '\0';
	for (char *quote; (quote = strchr(text, '"'));)
		*quote = '\'';
	return text;
}

/* Runs the action of the first row of a table in the last reply. */
static void
run_action(const char *table)
{
	json_t *action = json_incref(json_object_get(first_of(table), "action"));

	ck_assert_int_eq(invoke(get_string(action, "method"), "%s", text_of(json_object_get(action, "request"))),
	    ZKQ_OK);
	json_decref(action);
}

static void
start_daemons(void)
{
	make("/zkq/candidates/%032d-n_0000000001", "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}",
	    0);
	make_worker(NULL);
}

/* The result ended the given number of minutes ago. Its token is the number. */
static void
make_result(int number, const char *schedule, enum task_state state, int minutes_ago)
{
	const int64_t ended_ms = link_wall_ms() - minutes_ago * MINUTE_MS;
	struct record record = { .kind = REC_RESULT,
		.result = { .priority = -1,
		    .name = "import",
		    .schedule = schedule,
		    .error_line = state == STATE_DONE ? NULL : "no such table",
		    .outcome = { .state = state,
			.has_exit = true,
			.exit_code = state == STATE_DONE ? 0 : 2,
			.started_wall_ms = ended_ms - 30000,
			.ended_wall_ms = ended_ms } } };
	char token[TOKEN_MAX + 1];

	snprintf(token, sizeof token, "%012d", number);
	record.result.id = task_id_of("default", 0, token);
	const struct node node = node_of_token(NODE_RESULT, "default", 0, token);
	make_record(&node, &record);
}

/*
 * Creates a schedule with a run for each of the last hours: d = done, f = failed, m = missed, s = skipped.
 * n is a run that has just been created, and whose task is not visible yet.
 */
static void
make_schedule(const char *name, const char *runs)
{
	static int number;
	const int count = (int)strlen(runs);
	struct arena arena = { 0 };
	struct rec_cursor table = run_table_copy(&arena, &(struct rec_cursor){ .times = "@every 1h" });

	ck_assert_int_eq(invoke("schedule.set", "{'name':'%s','times':'@every 1h','task':{'argv':['true']}}", name),
	    ZKQ_OK);
	for (int i = 0; i < count; i++) {
		struct rec_try try = { .id = { "default" },
			.at_ms = link_wall_ms() / 1000 * 1000 - (count - i) * 60 * MINUTE_MS };
		const enum task_state state = runs[i] == 'd' ? STATE_DONE : STATE_FAILED;

		table.at_ms = try.at_ms;
		if (runs[i] == 'm' || runs[i] == 's') {
			run_table_add_no_task(&arena, &table, try.at_ms,
			    runs[i] == 'm' ? NO_TASK_LATE : NO_TASK_OVERLAP, "late");
			continue;
		}
		snprintf(try.id.token, sizeof try.id.token, "%012d", ++number);
		run_table_start_try(&arena, &table, &try);
		if (runs[i] != 'n')
			make_result(number, name, state, (count - i) * 60 - 1);
		/* The leader has not recorded the outcome of the last run yet. */
		if (i < count - 1)
			run_table_end_try(&arena, &table, try.id.token, state, try.at_ms + MINUTE_MS, 0, NULL);
	}
	const struct node node = node_schedule(NODE_CURSOR, "default", name);
	make_record(&node, &(struct record){ .kind = REC_CURSOR, .cursor = table });
	arena_free(&arena);
}

START_TEST(daemons_are_missing)
{
	submit_one();
	ck_assert_str_eq(problems(), "NoLeader:dispatcher NoWorker:worker");
	ck_assert_str_eq(rows("waiting", "reason count"), "NoLeader:1");
	start_daemons();
	ck_assert_str_eq(problems(), "");
}
END_TEST

START_TEST(waiting_tasks_add_up)
{
	start_daemons();
	submit_json("'name':'big','cpus':6");
	submit_json("'start_in':600");
	submit_json("'hold':true");
	submit_many(3);
	submit_json("'name':'busy'");
	claim(1);
	make(QUEUE "/inbox/t-1", "{}");
	ck_assert_str_eq(rows("waiting", "reason count"), "Ready:3 Held:1 Inbox:1 Delayed:1 NoMatch:1");
	ck_assert_str_eq(rows("queues", "waiting held running"), "5:1:1");
	ck_assert_str_eq(rows("running", "name kind worker"), "busy:task:w1");
	ck_assert_str_eq(rows("manual", "code count action.method"), "Held:1:task.release");
	ck_assert_str_eq(problems(), "NoMatch:big");
	ck_assert_ptr_nonnull(strstr(get_string(first_of("problems"), "detail"),
	    "cpus=6, but the largest worker has 4"));
}
END_TEST

START_TEST(a_pause_is_forgotten_if_it_has_no_end)
{
	start_daemons();
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'default','reason':'disk'}"), ZKQ_OK);
	ck_assert_str_eq(problems(), "");
	ck_assert_str_eq(rows("manual", "code subject reason"), "QueuePaused:default:disk");
	submit_one();
	ck_assert_str_eq(problems(), "QueuePaused:default");
	run_action("problems");
	ck_assert_str_eq(problems(), "");
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'default','for_seconds':600}"), ZKQ_OK);
	ck_assert_str_eq(problems(), "");
}
END_TEST

START_TEST(every_setting_can_be_undone)
{
	start_daemons();
	make_schedule("nightly", "d");
	ck_assert_int_eq(invoke("queue.pause", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("queue.set", "{'queue':'default','max_running':3}"), ZKQ_OK);
	ck_assert_int_eq(invoke("schedule.pause", "{'name':'nightly'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':2}"), ZKQ_OK);
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w9'],'absent':true}"), ZKQ_OK);
	ck_assert_str_eq(rows("manual", "code"), "QueuePaused QueueLimit SchedulePaused Limit Drain");
	for (int left = 5; left > 0; left--) {
		run_action("manual");
		rows("manual", "code");
		ck_assert_uint_eq(json_array_size(json_object_get(reply, "manual")), (size_t)left - 1);
	}
}
END_TEST

START_TEST(schedules_are_judged_by_their_last_runs)
{
	static const struct {
		const char *runs, *problem;
	} cases[] = {
		{ "ffd", "" },
		{ "dmd", "" },
		{ "dds", "" },
		{ "fdf", "ScheduleFailed:1" },
		{ "ffn", "AlwaysFails:1" },
		{ "fdfsfmf", "AlwaysFails:1" },
		{ "ddm", "ScheduleMissed:-" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		reset_fixture();
		start_daemons();
		make_schedule("import", cases[i].runs);
		ck_assert_str_eq(rows("problems", "code action.count"), cases[i].problem);
	}
}
END_TEST

/* A run without a date would not wait for the schedule that this one follows. */
START_TEST(advice_for_several_missed_times_has_a_date)
{
	start_daemons();
	make_schedule("import", "dmm");
	ck_assert_str_eq(problems(), "ScheduleMissed:import");

	const json_t *problem = first_of("problems");
	const json_t *request = json_object_get(json_object_get(problem, "action"), "request");

	ck_assert(contains_string(json_object_get(problem, "command"), "--date"));
	ck_assert_int_eq(get_time(request, "scheduled_time"), get_time(problem, "since"));
}
END_TEST

START_TEST(schedules_with_one_cause_are_one_problem_until_it_is_dismissed)
{
	start_daemons();
	make_schedule("a", "f");
	make_schedule("b", "ff");
	ck_assert_str_eq(rows("problems", "code count"), "ScheduleFailed:3");
	ck_assert_int_eq(invoke("task.dismiss", "{'schedule':'a'}"), ZKQ_OK);
	ck_assert_str_eq(problems(), "AlwaysFails:b");
	ck_assert_int_eq(invoke("task.dismiss", "{'schedule':'b'}"), ZKQ_OK);
	ck_assert_str_eq(problems(), "");
}
END_TEST

START_TEST(a_damaged_table_has_a_failure_without_a_time)
{
	start_daemons();
	ck_assert_int_eq(invoke("schedule.set", "{'name':'a','times':'@every 1h','task':{'argv':['true']}}"), ZKQ_OK);
	struct rec_run run = { .id = "default.0.000000000001", .state = STATE_FAILED, .open = true };
	const struct node node = node_schedule(NODE_CURSOR, "default", "a");

	make_record(&node,
	    &(struct record){ .kind = REC_CURSOR,
		.cursor = { .at_ms = link_wall_ms(), .times = "@every 1h", .runs = &run, .run_count = 1 } });
	make_result(1, "a", STATE_FAILED, 1);
	ck_assert_str_eq(problems(), "ScheduleFailed:a");
}
END_TEST

START_TEST(brief_schedules)
{
	make_schedule("a", "dd");
	make_schedule("b", "dsfm");
	ck_assert_int_eq(invoke("schedule.list", "{'brief':true,'count':1}"), ZKQ_OK);
	ck_assert_str_eq(items_as("name problem.code usual_seconds"), "b:ScheduleFailed:30");
	ck_assert_int_eq(get_int(reply, "next_offset", 0), 1);
	const json_t *runs = json_object_get(item_at(0), "runs");
	ck_assert_ptr_nonnull(strstr(text_of(json_array_get(runs, 0)), ",30,60,'done','default.0."));
	ck_assert_ptr_nonnull(strstr(text_of(json_array_get(runs, 1)), ",null,null,'skipped','Overlap']"));
	ck_assert_ptr_nonnull(strstr(text_of(json_array_get(runs, 3)), ",null,null,'missed','Late']"));
	ck_assert_int_eq(invoke("schedule.list", "{'brief':true,'offset':1}"), ZKQ_OK);
	ck_assert_str_eq(items_as("name"), "a");
	ck_assert_int_eq(invoke("schedule.list", "{'offset':1}"), ZKQ_EREQUEST);
}
END_TEST

START_TEST(future_runs_are_series)
{
	static const char *const times[] = { "@every 1s", "* * * * *", "0,10 6-8 * * *", "@yearly" };

	for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
		ck_assert_int_eq(invoke("schedule.set", "{'name':'s','times':'%s','task':{'noop':true}}", times[i]),
		    ZKQ_OK);
		ck_assert_int_eq(invoke("schedule.list", "{'brief':true,'upcoming':6}"), ZKQ_OK);
		json_t *ahead = json_incref(json_object_get(item_at(0), "upcoming_series")), *series;
		int64_t total = 0;
		size_t k;

		json_array_foreach (ahead, k, series)
			total += json_integer_value(json_array_get(series, 2));
		ck_assert_uint_le(json_array_size(ahead), 4);
		/* The period has 24 to 25 hours. */
		ck_assert_int_ge(total, ((const int[]){ 86400, 1440, 6, 0 })[i]);
		ck_assert_int_le(total, ((const int[]){ 90000, 1500, 8, 0 })[i]);
		json_decref(ahead);
	}
}
END_TEST

START_TEST(brief_workers)
{
	worker_has.labels = (struct labels){ .list = { { "zone", "eu" } }, .count = 1 };
	make_worker(NULL);
	ck_assert_int_eq(invoke("worker.drain", "{'workers':['w9'],'absent':true,'reason':'new'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("worker.list", "{'brief':true}"), ZKQ_OK);
	json_auto_t *plain = reply, *request = json_pack("{sb ss}", "brief", true, "by", "zone");
	reply = layout_apply("worker.list", request, plain);
	ck_assert_str_eq(members_of(json_object_get(reply, "groups"), "value"), "eu ");
	ck_assert_ptr_nonnull(strstr(text_of(first_of("groups")), "[['w1','up',4,"));
	ck_assert_str_eq(members_of(json_object_get(reply, "unavailable"), "name reason action.method"),
	    "w9:new:worker.resume");
	ck_assert_int_eq(get_int(reply, "available", 0), 1);

	/* By default, the label that splits the workers most evenly forms the groups. */
	json_t *workers = put_value(plain, "items", json_array());
	for (int i = 0; i < 30; i++)
		add_value(workers,
		    json_pack("{ss ss s{ss ss}}", "name", "w", "state", "down", "labels", "os", i ? "linux" : "bsd",
			"role", i % 2 ? "db" : "web"));
	ck_assert(layout_prepare("worker.list", request));
	json_auto_t *page = layout_apply("worker.list", request, plain);
	ck_assert_str_eq(get_string(page, "by"), "role");
	ck_assert_int_eq(get_int(page, "unavailable_more", 0), 5);
}
END_TEST

START_TEST(lists_in_pages_and_with_a_bounded_search)
{
	for (char fields[] = "'name':'a'"; fields[8] <= 'e'; fields[8]++)
		submit_json(fields);
	ck_assert_int_eq(invoke("task.list", "{'offset':1,'count':2,'fields':['name']}"), ZKQ_OK);
	ck_assert_str_eq(text_of(json_object_get(reply, "items")), "[{'name':'b'},{'name':'c'}]");
	ck_assert_int_eq(invoke("task.list", "{'name':'[be]','max_examined':3}"), ZKQ_OK);
	ck_assert_str_eq(items_as("name"), "b");
	ck_assert_int_eq(get_int(reply, "unexamined", 0), 2);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("view", daemons_are_missing, waiting_tasks_add_up, a_pause_is_forgotten_if_it_has_no_end,
	    every_setting_can_be_undone, schedules_are_judged_by_their_last_runs,
	    advice_for_several_missed_times_has_a_date, schedules_with_one_cause_are_one_problem_until_it_is_dismissed,
	    brief_schedules, future_runs_are_series, a_damaged_table_has_a_failure_without_a_time, brief_workers,
	    lists_in_pages_and_with_a_bounded_search);
}
