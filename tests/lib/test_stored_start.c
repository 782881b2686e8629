/* SPDX-License-Identifier: Apache-2.0 */
/* Starts of stored jobs: "The contract" and "Not doing the work twice" in zkq-runbooks(7). */
#include "config.h"

#include "tests/lib/stored_jobs.h"

START_TEST(start_is_refused_while_the_same_work_is_unfinished)
{
	static const struct {
		const char *definition, *first, *second;
		bool is_same;
	} rows[] = {
		{ TASK REFUND, ORDER_1, ENV("'MODE':'preview','ORDER':'1'"), true },
		{ TASK REFUND, ORDER_1, ENV("'MODE':'apply','ORDER':'1'"), false },
		{ STAGES REFUND, ORDER_1, ORDER_1, true },
		{ STAGES REFUND, ORDER_1, ORDER_2, false },
		{ TASK, "", "", true },
		{ TASK, "", ORDER_1, false },
		{ TASK, ORDER_1, ORDER_2, false },
		{ TASK, ENV("'A':'1','B':'2'"), ENV("'B':'2','A':'1'"), true },
		{ TASK, "", ENV("'UNSET':null"), true },
		{ TASK, "", ENV("'SET':null"), false },
		{ STAGES, "", ENV("'UNSET':null"), true },
		{ STAGES, "", ENV("'SET':null"), false },
		{ TASK, "", ",'args':['a']", false },
		{ TASK, ",'args':['a']", ",'args':['a']", true },
		{ TASK, ",'args':['a']", ",'args':['b']", false },
		{ ON_ALL_WORKERS, ON("'w3','w1','w2'"), ",'all_workers':true", true },
		{ ON_ALL_WORKERS, ON("'w1'"), ON("'w2'"), false },
		{ ON_ALL_WORKERS, ON("'w1','w2'"), ON("'w1','w3'"), false },
		{ ON_ALL_WORKERS, ON("'w1','w2'") ",'args':['a']", ON("'w1','w2'"), false },
	};

	EACH_ROW (row, rows) {
		const char *second = text_of("%s" DRY_RUN, row->second);

		begin_row(text_of("%s, %s, %s", row->definition, row->first, row->second));
		add_workers();
		store(row->definition, "");

		const char *first = start(row->first);
		const char *expected = row->is_same ? text_of("to wait for it: zkq wait %s", first) : ACCEPTED;

		check_answer(try_start(second), expected);
		admit_run(first);
		check_answer(try_start(second), expected);
		end_run(first, STATE_DONE);
		check_answer(try_start(row->second), ACCEPTED);
	}
}
END_TEST

/* Clients of several versions share a cluster, and the tables keep the variants that earlier versions have computed. */
START_TEST(variants_are_those_of_release_1_2)
{
	static const struct {
		const char *definition, *members;
		int64_t variant;
	} rows[] = {
		{ TASK, "", 0 },
		{ TASK, ORDER_1 ",'args':['a']", 445081441 },
		{ TASK REFUND, ORDER_1, 1999188103 },
		{ ON_ALL_WORKERS, ON("'w2','w1'"), 241748110 },
		{ ON_ALL_WORKERS, ON("'w2','w10-in-the-second-rack-of-the-basement'"), 943178765 },
	};

	add_worker("w10-in-the-second-rack-of-the-basement");
	add_workers();
	EACH_ROW (row, rows) {
		store(row->definition, "");
		ck_assert_int_eq(find_turn(start(row->members)).variant, row->variant);
		end_run(created, STATE_DONE);
	}
}
END_TEST

START_TEST(runs_of_another_job_do_not_count)
{
	store(TASK, REFUND);
	set_job("charge", "never", TASK REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	check_answer(start_job("charge", ORDER_1), ACCEPTED);
	end_run(created, STATE_DONE);
	check_answer(start_job("charge", ORDER_1), ACCEPTED);
	check_answer(try_start(ORDER_1 DRY_RUN), ACCEPTED);
	check_answer(try_retry(failed, ""), ACCEPTED);
}
END_TEST

START_TEST(overlap_decides_about_unfinished_runs)
{
	static const struct {
		const char *overlap, *start, *forced_retry;
	} rows[] = { { "skip", DUPLICATE, UNFINISHED }, { "queue", ACCEPTED, ACCEPTED },
		{ "allow", ACCEPTED, ACCEPTED } };

	EACH_ROW (row, rows) {
		begin_row(row->overlap);
		store(TASK REFUND, text_of(",'overlap':'%s'", row->overlap));

		const char *failed = run_until(ORDER_1, STATE_FAILED);
		const char *unfinished = start(ORDER_1);

		for (int has_turn = 0; has_turn < 2; has_turn++) {
			check_answer(try_start(ORDER_1 DRY_RUN), row->start);
			check_answer(try_retry(failed, ""),
			    text_of(UNFINISHED "; to wait for it: zkq wait %s", unfinished));
			check_answer(try_retry(failed, AGAIN DRY_RUN), row->forced_retry);
			admit_run(unfinished);
		}
	}
}
END_TEST

START_TEST(pause_stops_only_the_starts_of_stored_jobs)
{
	store(TASK, "");
	set_job("nightly", "@daily", TASK);

	const char *failed = run_until("", STATE_FAILED);

	ck_assert_int_eq(invoke("schedule.pause", "{'name':'nightly'}"), ZKQ_OK);
	check_answer(start_job("nightly", ""), ACCEPTED);
	ck_assert_int_eq(invoke("schedule.pause", "{'name':'refund','reason':'audit'}"), ZKQ_OK);
	check_answer(try_start(""), "is paused (audit)");
	ck_assert_str_eq(reply_as("error.code"), "Paused");
	ck_assert_str_eq(try_start(RESTRICTED), "refund is paused, so it cannot be started now");
	ck_assert_int_eq(do_op(OP_SET, path_of(node_schedule(NODE_SCHEDULE_PAUSE, "default", "refund")), "{", 0),
	    RC_OK);
	check_answer(try_start(""), "is paused (no reason given)");
	check_answer(try_retry(failed, ""), ACCEPTED);
}
END_TEST

START_TEST(self_service_start_can_set_and_see_nothing_else)
{
	store(TASK, "");
	set_job("nightly", "@daily", TASK);
	ck_assert_int_eq(invoke("schedule.run", "{'name':'nightly'" RESTRICTED "}"), ZKQ_ENOENT);
	check_answer(try_start(RESTRICTED ENV("'SET':'2'")), "refund has no parameter SET; it has none");
	check_answer(try_start(RESTRICTED ",'args':['a']"), "takes only parameters");
	ck_assert_str_eq(reply_as("error.code"), "InvalidValue");
	check_answer(try_start(RESTRICTED ON("'w1'")), "is not a job for all workers");
	check_answer(try_start(RESTRICTED ",'all_workers':true"), "is not a job for all workers");
	ck_assert_str_eq(reply_as("error.code"), "InvalidWorkers");

	const char *run = start(RESTRICTED);

	ck_assert_str_eq(reply_as("run_name values"), "refund:{}");
	ck_assert_ptr_null(strstr(try_start(RESTRICTED), run));
	ck_assert_str_eq(reply_as("error.code error.existing_id"), "AlreadyRunning:-");
	check_answer(try_start(""), DUPLICATE);
	ck_assert_str_eq(reply_as("error.existing_id"), run);
}
END_TEST

START_TEST(run_without_parameters_keeps_the_name_of_its_task)
{
	store("'task':{'argv':['pay'],'name':'payment'}", ",'overlap':'queue'");
	ck_assert_str_eq(describe(start(RESTRICTED), "name"), "payment");
	start("");
	ck_assert_str_eq(reply_as("values"), "-");
}
END_TEST

START_TEST(self_service_cannot_fill_the_queue)
{
	store(TASK, ",'overlap':'queue'");
	set_job("charge", "never", TASK);
	check_answer(start_job("charge", ""), ACCEPTED);
	admit_run(start(RESTRICTED));
	for (int i = 0; i < 20; i++)
		start(RESTRICTED);
	check_answer(try_start(RESTRICTED), "already has 20 runs that wait");
	ck_assert_str_eq(reply_as("error.code"), "TooManyWaiting");
	check_answer(try_start(""), ACCEPTED);
}
END_TEST

START_TEST(arguments_need_a_single_command)
{
	store(STAGES, "");
	check_answer(try_start(",'args':['a']"), "runs several stages");
	store("'job':{'tasks':[{'argv':['pay']}]}", "");
	ck_assert_str_eq(describe(text_of("%s[1]", start(",'args':['a']")), "task.argv"), "[\"pay\",\"a\"]");
}
END_TEST

START_TEST(workers_are_listed_only_for_a_job_on_all_workers)
{
	add_workers();
	store(ON_ALL_WORKERS, "");
	ck_assert_int_eq(invoke("schedule.workers", "{'name':'refund'}"), ZKQ_OK);
	ck_assert_str_eq(members_of(json_object_get(reply, "workers"), "name"), "w1 w2 w3");
	check_answer(try_start(""), "name those that you mean");
	check_answer(try_start(ON("'w4'")), "w4 is not one of the workers");
	start(ON("'w2'"));
	ck_assert_str_eq(members_of(json_object_get(json_object_get(reply, "job"), "stages"), "task.on"), "w2");

	store(TASK, "");
	ck_assert_int_eq(invoke("schedule.workers", "{'name':'refund'}"), ZKQ_EINVAL);
	ck_assert_str_eq(reply_as("error.code"), "InvalidWorkers");
	ck_assert_int_eq(invoke("schedule.remove", "{'name':'refund'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("schedule.workers", "{'name':'refund'}"), ZKQ_ENOENT);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("stored_start", start_is_refused_while_the_same_work_is_unfinished,
	    variants_are_those_of_release_1_2, runs_of_another_job_do_not_count, overlap_decides_about_unfinished_runs,
	    pause_stops_only_the_starts_of_stored_jobs, self_service_start_can_set_and_see_nothing_else,
	    run_without_parameters_keeps_the_name_of_its_task, self_service_cannot_fill_the_queue,
	    arguments_need_a_single_command, workers_are_listed_only_for_a_job_on_all_workers);
}
