/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and retries of a stored job whose parameters, times or workers have changed. */
#include "config.h"

#include "tests/lib/stored_jobs.h"

/* ---- changes of the job ---- */

START_TEST(runs_are_compared_by_the_present_parameters)
{
	static const struct {
		const char *before, *first, *after, *same, *other;
	} rows[] = {
		{ REFUND, ORDER_1, DECLARE(ORDER "," MODE "," REGION), ORDER_1, ENV("'ORDER':'1','REGION':'apac'") },
		{ REFUND, ORDER_1, DECLARE(ORDER), ORDER_1, ORDER_2 },
		{ REFUND, ORDER_1, "", ORDER_1, ORDER_2 },
		{ "", ORDER_1, REFUND, ORDER_1, ORDER_2 },
		{ REFUND, ORDER_1, DECLARE(ORDER ",{'name':'MODE','default':'apply'}," REGION),
		    ENV("'ORDER':'1','MODE':'preview'"), ORDER_1 },
		{ REFUND, ORDER_1, DECLARE(ORDER ",{'name':'MODE','default':'apply'}"),
		    ENV("'ORDER':'1','MODE':'preview'"), ORDER_1 },
	};

	EACH_ROW (row, rows) {
		begin_row(text_of("%s, then %s", row->before, row->after));
		store(TASK, row->before);

		const char *failed = run_until(row->first, STATE_FAILED);
		const char *unfinished = start(row->first);

		store(TASK, row->after);
		for (int has_turn = 0; has_turn < 2; has_turn++) {
			check_answer(try_start(row->same), text_of("zkq wait %s", unfinished));
			check_answer(try_start(text_of("%s" DRY_RUN, row->other)), ACCEPTED);
			check_answer(try_retry(failed, AGAIN), UNFINISHED);
			admit_run(unfinished);
		}
		end_run(unfinished, STATE_FAILED);
		check_answer(try_retry(failed, ""), STARTED_AGAIN);
	}
}
END_TEST

START_TEST(retry_after_a_change_needs_proof_of_other_work)
{
	static const struct {
		const char *form, *parameters, *later;
		enum task_state state; /* of the later run */
		const char *answer;
	} rows[] = {
		{ STAGES, DECLARE(ORDER "," MODE "," REGION), ORDER_1, STATE_DONE, SUCCEEDED },
		{ STAGES, DECLARE(ORDER "," MODE "," REGION), ORDER_2, STATE_DONE, ACCEPTED },
		{ STAGES, DECLARE(ORDER "," MODE "," REGION), ENV("'ORDER':'1','REGION':'apac'"), STATE_DONE,
		    INCOMPARABLE },
		{ STAGES, DECLARE("{'name':'NUMBER'}," MODE), ENV("'NUMBER':'1'"), STATE_DONE, INCOMPARABLE },
		{ STAGES, DECLARE("{'name':'NUMBER'}," MODE), ENV("'NUMBER':'1'"), STATE_RUNNING, INCOMPARABLE },
		{ TASK, DECLARE(ORDER "," MODE "," REGION), ORDER_1, STATE_DONE, SUCCEEDED },
		{ TASK, DECLARE(ORDER "," MODE "," REGION), ORDER_2, STATE_DONE, INCOMPARABLE },
		{ TASK, DECLARE(ORDER "," MODE "," REGION), ORDER_2, STATE_FAILED, ACCEPTED },
		{ TASK, DECLARE(ORDER "," MODE "," REGION), ORDER_2, STATE_RUNNING, ACCEPTED },
		/* These changes keep the names, and with them the variants. */
		{ TASK, DECLARE(MODE ",{'name':'ORDER'}"), ORDER_2, STATE_DONE, ACCEPTED },
		{ TASK, REFUND ",'overlap':'queue'", ORDER_2, STATE_DONE, ACCEPTED },
	};

	EACH_ROW (row, rows) {
		begin_row(text_of("row %d", (int)(row - rows)));
		store(row->form, REFUND);
		run_until(ORDER_1, STATE_DONE);

		const char *failed = run_until(ORDER_1, STATE_FAILED);

		store(row->form, row->parameters);
		if (row->state == STATE_RUNNING)
			admit_run(start(row->later));
		else
			run_until(row->later, row->state);
		check_answer(try_retry(failed, DRY_RUN), row->answer);
		check_answer(try_retry(failed, AGAIN), ACCEPTED);
	}
}
END_TEST

START_TEST(every_change_of_the_parameters_is_noticed)
{
	store(TASK, REFUND);
	store(TASK, DECLARE(ORDER));

	/* A run from after the last change is comparable, even if the job is then changed in another way. */
	const char *failed = run_until(ORDER_1, STATE_FAILED);

	run_until(ORDER_2, STATE_DONE);
	store(TASK, DECLARE(ORDER) ",'overlap':'queue'");
	check_answer(try_retry(failed, DRY_RUN), ACCEPTED);

	/* The change is reverted, by a client whose clock is late. */
	local_clock_error_ms = -HOUR_MS;
	store(TASK, REFUND);
	store(TASK, DECLARE(ORDER));
	local_clock_error_ms = 0;
	check_answer(try_retry(failed, ""), INCOMPARABLE);

	/* A retry is a run from after the change. */
	failed = retry(failed, AGAIN);
	end_run(failed, STATE_FAILED);
	check_answer(try_retry(failed, DRY_RUN), ACCEPTED);

	set_job("refund", "@yearly", TASK);
	check_answer(try_retry(failed, ""), "has been given times since");
	check_answer(try_retry(failed, AGAIN DRY_RUN), ACCEPTED);
	store(TASK, DECLARE(ORDER));
	check_answer(try_retry(failed, ""), INCOMPARABLE);
}
END_TEST

START_TEST(times_count_as_a_change_of_the_parameters)
{
	store(TASK, DECLARE(MODE));

	const char *failed = run_until("", STATE_FAILED);

	set_job("refund", "@yearly", TASK DECLARE(MODE));
	run_until("", STATE_DONE);
	store(TASK, DECLARE(MODE));
	check_answer(try_retry(failed, ""), INCOMPARABLE);
}
END_TEST

START_TEST(removed_job_cannot_vouch_for_its_runs)
{
	store(TASK, REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	ck_assert_int_eq(invoke("schedule.remove", "{'name':'refund'}"), ZKQ_OK);
	for (int step = 0; step < 3; step++) {
		situation = text_of("step %d", step);
		if (step == 1)
			delete_schedule("refund");
		if (step == 2)
			store(TASK, REFUND);
		check_answer(try_retry(failed, ""), REMOVED);
		check_answer(try_retry(failed, AGAIN DRY_RUN), ACCEPTED);
	}
}
END_TEST

START_TEST(damaged_job_can_be_stored_again)
{
	store(TASK, REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/schedules/refund", "{\"v\":1}", 0), RC_OK);
	check_answer(try_retry(failed, ""), REMOVED);
	store(TASK, REFUND);
	run_until(ORDER_1, STATE_DONE);
	check_answer(try_retry(failed, ""), SUCCEEDED);
}
END_TEST

/* ---- jobs on all workers ---- */

START_TEST(retry_is_refused_for_a_worker_in_common)
{
	static const char *const rows[][3] = {
		/* the later run, further members of the retry, the answer. The failed run was done on w1. */
		{ ORDER_1 ON("'w1','w2','w3'"), "", SUCCEEDED },
		{ ORDER_1 ON("'w3'"), "", "started again with the same values on w3" },
		{ ORDER_1 ON("'w1','w2'"), "", "started again with the same values on w2" },
		{ ORDER_1 ON("'w3'"), ",'skip':['[2]']", "started again with the same values on w3" },
		{ ORDER_1 ON("'w2'"), ",'skip':['[2]']", ACCEPTED },
		{ ORDER_1 ON("'w1'"), "", ACCEPTED },
		{ ORDER_2 ON("'w3'"), "", ACCEPTED },
		{ ORDER_2 ON("'w3'"), CHANGE("'ORDER':'2'"), "started again with the same values on w3" },
	};

	EACH_ROW (row, rows) {
		const char *members = text_of("%s" DRY_RUN, (*row)[1]);

		begin_row(text_of("%s, %s", (*row)[0], (*row)[1]));
		add_workers();
		store(ON_ALL_WORKERS, REFUND);

		const char *failed = start(ORDER_1 ",'all_workers':true");

		fail_job_from(failed, 2);

		const char *later = start((*row)[0]);

		check_answer(try_retry(failed, members), row == rows ? UNFINISHED : (*row)[2]);
		end_run(later, STATE_DONE);
		check_answer(try_retry(failed, members), (*row)[2]);
		expire_result(later);
		check_answer(try_retry(failed, members), row == rows ? SUCCEEDED : "because its result has expired");
	}
}
END_TEST

/* Without parameters, a variable that a retry adds may be a mere switch for more output. */
START_TEST(added_variable_does_not_hide_a_worker_in_common)
{
	add_workers();
	store(ON_ALL_WORKERS, "");

	const char *failed = run_until(ORDER_1 ON("'w1','w2'"), STATE_FAILED);

	run_until(ORDER_2 ON("'w2'"), STATE_DONE);
	check_answer(try_retry(failed, CHANGE("'DEBUG':'1'") DRY_RUN), ACCEPTED);
	run_until(ENV("'ORDER':'1','DEBUG':'2'") ON("'w1'"), STATE_DONE);
	check_answer(try_retry(failed, CHANGE("'DEBUG':'2'")), "started again with the same values on w1");
	run_until(ORDER_1 ON("'w2'"), STATE_DONE);
	check_answer(try_retry(failed, CHANGE("'DEBUG':'1'")), "started again with the same values on w2");

	failed = run_until(ON("'w3'"), STATE_FAILED);
	end_run(retry(run_until(ON("'w3'"), STATE_FAILED), CHANGE("'DEBUG':'1'")), STATE_DONE);
	check_answer(try_retry(failed, ""), SUCCEEDED);

	failed = run_until(ENV("'ORDER':'7'") ON("'w1','w2'"), STATE_FAILED);
	end_run(retry(run_until(ENV("'ORDER':'8'") ON("'w2'"), STATE_FAILED), CHANGE("'DEBUG':'1'")), STATE_DONE);
	check_answer(try_retry(failed, DRY_RUN), ACCEPTED);
	end_run(retry(run_until(ENV("'ORDER':'7'") ON("'w2'"), STATE_FAILED), CHANGE("'DEBUG':'1'")), STATE_DONE);
	check_answer(try_retry(failed, ""), "started again with the same values on w2");
}
END_TEST

START_TEST(reread_keeps_the_workers_and_the_kind_of_job)
{
	add_workers();
	store(STAGES, "");

	const char *stages = run_until("", STATE_FAILED);

	store(ON_ALL_WORKERS, "");
	check_answer(try_retry(stages, REREAD), "has been changed to or from a job for all workers");

	const char *failed = run_until(ON("'w2'") ",'args':['a']", STATE_FAILED);

	store(STAGES, "");
	check_answer(try_retry(failed, REREAD), "has been changed to or from a job for all workers");
	store("'job':{'all_workers':true,'tasks':[{'argv':['new']}]}", "");
	ck_assert_str_eq(describe(text_of("%s[*]", retry(failed, REREAD)), "task.on task.argv"), "w2:[\"new\",\"a\"]");
}
END_TEST

/* ---- schedules with times ---- */

START_TEST(schedule_with_times_checks_values_but_compares_no_runs)
{
	set_job("refund", "@yearly", TASK DECLARE(MODE));
	check_answer(try_start(ENV("'MODE':'x'")), "MODE must be one of");

	/* Only a run with the defaults is the usual work, which a run for a date has to be. */
	const char *date = text_of(",'scheduled_time':'%s'", "2023-01-01T00:00:00Z");

	check_answer(try_start(text_of("%s" ENV("'MODE':'apply'"), date)), "a run for a date takes no variables");

	const char *dated = run_until(text_of("%s" ENV("'MODE':'preview'"), date), STATE_FAILED);
	const char *manual = run_until("", STATE_FAILED);

	run_until("", STATE_DONE);
	start("");
	start("");
	check_answer(try_retry(manual, CHANGE("'MODE':'x'")), "MODE must be one of");
	check_answer(try_retry(manual, DRY_RUN), ACCEPTED);

	/* After the times are gone, the retry is still the work of its date. */
	store(TASK, DECLARE(MODE));
	check_answer(try_start(date), "cannot run for a date");
	ck_assert_int_eq(find_turn(retry(dated, "")).at_ms, INT64_C(1672531200000));
	delete_schedule("refund");
	check_answer(try_retry(manual, ""), ACCEPTED);
}
END_TEST

START_TEST(run_of_a_schedule_with_times_can_be_repeated_until_they_are_gone)
{
	set_job("refund", "@yearly", TASK);

	const char *failed = run_until("", STATE_FAILED);

	run_until("", STATE_DONE);
	retry(failed, "");
	end_run(created, STATE_DONE);

	/* Such a run has no lineage, and so has the default of a new parameter. */
	start("");
	store(TASK, DECLARE(MODE));
	check_answer(try_start(""), DUPLICATE);
	check_answer(try_start(ENV("'MODE':'apply'")), ACCEPTED);
}
END_TEST

START_TEST(start_retries_only_a_failure_of_the_present_times)
{
	set_job("refund", "@hourly", TASK);

	const int64_t latest_ms = link_wall_ms() / HOUR_MS * HOUR_MS;

	add_regular_run("refund", latest_ms, STATE_WAITING);
	start(DRY_RUN);
	ck_assert(!get_bool(reply, "is_retry") && get_element(reply, "other_failures", 0));
	store(TASK, "");
	start(DRY_RUN);
	ck_assert(!get_bool(reply, "is_retry") && !get_element(reply, "other_failures", 0));
}
END_TEST

int
main(void)
{
	return RUN_TESTS("stored_change", runs_are_compared_by_the_present_parameters,
	    retry_after_a_change_needs_proof_of_other_work, every_change_of_the_parameters_is_noticed,
	    times_count_as_a_change_of_the_parameters, removed_job_cannot_vouch_for_its_runs,
	    damaged_job_can_be_stored_again, retry_is_refused_for_a_worker_in_common,
	    added_variable_does_not_hide_a_worker_in_common, reread_keeps_the_workers_and_the_kind_of_job,
	    schedule_with_times_checks_values_but_compares_no_runs,
	    run_of_a_schedule_with_times_can_be_repeated_until_they_are_gone,
	    start_retries_only_a_failure_of_the_present_times);
}
