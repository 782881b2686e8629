/* SPDX-License-Identifier: Apache-2.0 */
/* Retries of the runs of a stored job: "Retries" in zkq-runbooks(7). */
#include "config.h"

#include "tests/lib/stored_jobs.h"

/* ---- retries after later runs ---- */

START_TEST(later_run_prevents_a_retry_unless_it_was_withdrawn)
{
	static const struct {
		enum task_state state;
		bool has_started;
		const char *answer;
	} rows[] = {
		{ STATE_DONE, true, SUCCEEDED },
		{ STATE_DONE, false, SUCCEEDED },
		{ STATE_FAILED, true, STARTED_AGAIN },
		{ STATE_LOST, false, STARTED_AGAIN },
		{ STATE_CANCELLED, true, STARTED_AGAIN },
		{ STATE_CANCELLED, false, ACCEPTED },
		{ STATE_SKIPPED, false, ACCEPTED },
	};

	EACH_ROW (form, forms) {
		EACH_ROW (row, rows) {
			begin_row(text_of("%s, %s, started: %d", *form, task_state_word(row->state), row->has_started));
			store(*form, REFUND);

			const char *other_work = run_until(ORDER_2, STATE_FAILED);
			const char *failed = run_until(ORDER_1, STATE_FAILED);
			const char *later = start(ORDER_1);

			(row->has_started ? end_run : end_unstarted_run)(later, row->state);
			check_answer(try_retry(other_work, DRY_RUN), ACCEPTED);

			const char *answer = try_retry(failed, DRY_RUN);

			check_answer(answer, row->answer);
			ck_assert(strstr(answer, later) || strcmp(answer, ACCEPTED) == 0);
			check_answer(try_retry(failed, AGAIN), ACCEPTED);
			check_answer(try_start(ORDER_1), DUPLICATE);
		}
	}
}
END_TEST

/* Two runs have the same values. A small letter starts one, and its capital ends it. The run "a" fails. */
START_TEST(order_of_overlapping_runs)
{
	static const struct {
		const char *story, *after_success, *after_failure; /* of the run "b", at "B" */
	} rows[] = {
		{ "bBaA", ACCEPTED, ACCEPTED },
		{ "baBA", SUCCEEDED, ACCEPTED },
		{ "abBA", SUCCEEDED, ACCEPTED },
		{ "baAB", SUCCEEDED, STARTED_AGAIN },
	};

	EACH_ROW (row, rows) {
		for (int succeeds = 0; succeeds < 2; succeeds++) {
			const char *runs[2] = { NULL, NULL };

			begin_row(text_of("%s, succeeds: %d", row->story, succeeds));
			store(TASK, REFUND ",'overlap':'allow'");
			for (const char *step = row->story; *step; step++) {
				const char **run = &runs[*step == 'b' || *step == 'B'];

				if (*step == 'a' || *step == 'b') {
					*run = start(ORDER_1);
					admit_run(*run);
				} else {
					end_run(*run, *step == 'B' && succeeds ? STATE_DONE : STATE_FAILED);
				}
			}
			check_answer(try_retry(runs[0], ""), succeeds ? row->after_success : row->after_failure);
		}
	}
}
END_TEST

START_TEST(forced_retry_does_not_hide_a_success)
{
	store(TASK, REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	run_until(ORDER_1, STATE_DONE);
	failed = retry(failed, AGAIN);
	end_run(failed, STATE_FAILED);
	check_answer(try_retry(failed, ""), SUCCEEDED);
}
END_TEST

START_TEST(success_can_be_repeated_unless_another_has_followed)
{
	store(STAGES, REFUND);

	const char *first = run_until(ORDER_1, STATE_DONE);
	const char *second = run_until(ORDER_1, STATE_DONE);

	check_answer(try_retry(first, ",'from':['pay']"), SUCCEEDED);
	check_answer(try_retry(second, ",'from':['pay']" DRY_RUN), ACCEPTED);
	check_answer(try_retry(second, ",'from':['pay']" CHANGE("'ORDER':'2'")), ACCEPTED);

	/* Other values dismiss only a failure. */
	struct task_id success;

	ck_assert(id_parse(second, &success));
	ck_assert_ptr_null(tree_find(ensemble_tree(ensemble), path_of(node_label(&success, LABEL_DISMISSED))));
}
END_TEST

START_TEST(success_counts_after_the_clock_was_set_back)
{
	store(STAGES, REFUND);
	ensemble_jump(ensemble, 2 * HOUR_MS);

	const char *failed = start(ORDER_1);

	ensemble_jump(ensemble, -HOUR_MS);
	end_run(failed, STATE_FAILED);
	end_unstarted_run(start(ORDER_1), STATE_DONE);
	check_answer(try_retry(failed, ""), SUCCEEDED);
}
END_TEST

START_TEST(selection_leaves_out_stored_jobs_unless_it_names_them)
{
	store(TASK, REFUND);
	run_until(ORDER_1, STATE_FAILED);
	ck_assert_int_eq(invoke("task.retry", "{'states':['failed']}"), ZKQ_OK);
	ck_assert_str_eq(items_as("stored_job queue retried_as"), "refund:default:-");
	ck_assert_int_eq(invoke("task.retry", "{'states':['failed'],'schedule':'refund'}"), ZKQ_OK);
	ck_assert_ptr_nonnull(get_string(item_at(0), "retried_as"));
}
END_TEST

/* ---- what the table has forgotten ---- */

START_TEST(retry_is_refused_if_a_row_may_have_been_dropped)
{
	static const struct {
		const char *definition, *start, *retry;
		enum task_state state;
		int count; /* of the later runs */
		enum task_state later_state;
		const char *answer;
	} rows[] = {
		/* A success with the same values would have ended this failure. */
		{ TASK REFUND, ORDER_1, "", STATE_FAILED, 60, STATE_DONE, ACCEPTED },
		{ TASK REFUND, ORDER_1, CHANGE("'ORDER':'2'"), STATE_FAILED, 60, STATE_DONE, FORGOTTEN },
		{ TASK REFUND ",'overlap':'queue'", ORDER_1, "", STATE_FAILED, 60, STATE_DONE, FORGOTTEN },
		{ TASK REFUND ",'overlap':'allow'", ORDER_1, "", STATE_FAILED, 60, STATE_DONE, FORGOTTEN },
		{ ON_ALL_WORKERS, ON("'w1'"), "", STATE_FAILED, 60, STATE_DONE, FORGOTTEN },
		{ TASK REFUND, ORDER_1, "", STATE_CANCELLED, RUNS_KEPT - 2, STATE_DONE, ACCEPTED },
		{ TASK REFUND, ORDER_1, "", STATE_CANCELLED, RUNS_KEPT, STATE_DONE, FORGOTTEN },
		{ TASK REFUND, ORDER_1, "", STATE_CANCELLED, RUNS_KEPT, STATE_FAILED, FORGOTTEN },
		{ TASK REFUND, ORDER_1, "", STATE_CANCELLED, RUNS_KEPT, STATE_RUNNING, FORGOTTEN },
		{ TASK REFUND, ORDER_1, AGAIN, STATE_CANCELLED, RUNS_KEPT, STATE_DONE, ACCEPTED },
	};

	EACH_ROW (row, rows) {
		begin_row(text_of("row %d", (int)(row - rows)));
		add_workers();
		store(row->definition, "");
		add_other_runs("refund", RUNS_KEPT, STATE_DONE);

		const char *old = run_until(row->start, row->state);

		add_other_runs("refund", row->count, row->later_state);
		check_answer(try_retry(old, row->retry), row->answer);
	}
}
END_TEST

START_TEST(forgotten_success_is_not_repeated)
{
	store(TASK, REFUND);

	const char *redone = run_until(ORDER_1, STATE_FAILED);

	run_until(ORDER_2, STATE_FAILED); /* remains open */
	run_until(ORDER_1, STATE_DONE);
	add_other_runs("refund", RUNS_KEPT - 1, STATE_DONE);
	check_answer(try_retry(redone, ""), SUCCEEDED);
	add_other_runs("refund", 1, STATE_DONE);
	check_answer(try_retry(redone, ""), FORGOTTEN);
}
END_TEST

/* The rows of scheduled times stay in the table after they have lost their ids. */
START_TEST(rows_of_former_times_are_not_runs_to_name)
{
	const int64_t hour_ms = link_wall_ms() / HOUR_MS * HOUR_MS;

	store(TASK, "");
	add_regular_run("refund", hour_ms - 2 * HOUR_MS, STATE_WAITING);
	add_other_runs("refund", RUNS_KEPT, STATE_DONE);

	const char *failed = run_until("", STATE_CANCELLED);

	check_answer(try_retry(failed, DRY_RUN), ACCEPTED);
	add_regular_run("refund", hour_ms - HOUR_MS, STATE_CANCELLED);
	add_regular_run("refund", hour_ms, STATE_DONE);
	add_other_runs("refund", RUNS_KEPT, STATE_DONE);
	check_answer(try_retry(failed, ""), FORGOTTEN);
}
END_TEST

/* ---- corrections ---- */

START_TEST(corrected_value_is_other_work)
{
	EACH_ROW (form, forms) {
		begin_row(*form);
		store(*form, REFUND);

		const char *failed = run_until(ORDER_1, STATE_FAILED);
		const char *unfinished = start(ORDER_2);

		check_answer(try_retry(failed, CHANGE("'ORDER':'2'")), UNFINISHED);
		end_run(unfinished, STATE_DONE);
		check_answer(try_retry(failed, CHANGE("'ORDER':'2'")), SUCCEEDED);
		check_answer(try_retry(failed, CHANGE("'ORDER':'3'") DRY_RUN), ACCEPTED);
		ck_assert_str_eq(list_open_failures(), failed);

		const char *corrected = retry(failed, CHANGE("'ORDER':'3','MODE':'apply','DEBUG':'1'"));

		ck_assert_str_eq(items_as("run_name values.ORDER values.MODE"), "refund ORDER=3 MODE=apply:3:apply");
		ck_assert_str_eq(members_of(json_object_get(item_at(0), "warnings"), "code message"),
		    "NotAParameter:DEBUG is not a parameter of refund, so the retry gets it as a plain variable");
		ck_assert_str_eq(describe(corrected, "name task.lineage.parameters"),
		    "refund ORDER=3 MODE=apply:[\"ORDER\",\"MODE\"]");
		ck_assert_str_eq(list_open_failures(), "");
		check_answer(try_start(ENV("'ORDER':'3','MODE':'apply'")), DUPLICATE);

		/* The corrected run is a new one, so an earlier success of its work is no longer a later run. */
		end_run(corrected, STATE_FAILED);
		run_until(ORDER_2, STATE_DONE);
		corrected = retry(corrected, CHANGE("'ORDER':'2','MODE':'preview'") AGAIN);
		end_run(corrected, STATE_FAILED);
		check_answer(try_retry(corrected, ""), ACCEPTED);
	}
}
END_TEST

START_TEST(other_corrections_keep_the_work)
{
	static const char *const rows[][2] = {
		{ TASK REFUND, CHANGE("'ORDER':'1','MODE':'preview'") },
		{ TASK REFUND, CHANGE("'DEBUG':'1'") },
		{ TASK REFUND, REREAD },
		{ TASK, CHANGE("'DEBUG':'1'") },
	};

	EACH_ROW (row, rows) {
		begin_row(text_of("%s, %s", (*row)[0], (*row)[1]));
		store((*row)[0], "");

		const char *redone = run_until(ORDER_1, STATE_FAILED);

		run_until(ORDER_1, STATE_DONE);
		check_answer(try_retry(redone, (*row)[1]), SUCCEEDED);

		/* The failure must outlast a retry that never does its work. */
		const char *failed = run_until(ORDER_1, STATE_FAILED);
		const char *withdrawn = retry(failed, (*row)[1]);

		check_answer(try_start(ORDER_1), DUPLICATE);
		end_unstarted_run(withdrawn, STATE_CANCELLED);
		ck_assert_str_eq(list_open_failures(), failed);
	}
}
END_TEST

START_TEST(retry_checks_what_it_changes)
{
	static const char *const rows[][3] = {
		/* the present parameters, the retry, the answer */
		{ REFUND, CHANGE("'ORDER':'x'"), "ORDER must match" },
		{ REFUND, CHANGE("'ORDER':null"), "ORDER must be a string" },
		{ REFUND, ",'keep_results':true,'changes':{'override_env':{'MODE':'x'}}", "MODE must be one of" },
		{ REFUND, REREAD ",'changes':{'env':{'ORDER':'x'}}", "ORDER must match" },
		{ REFUND, REREAD ",'changes':{'env':{'MODE':null}}", "MODE must be a string" },
		{ DECLARE("{'name':'ORDER','pattern':'[0-9]{6}'}," MODE), "", ACCEPTED },
		{ DECLARE("{'name':'ORDER','pattern':'[0-9]{6}'}," MODE), CHANGE("'MODE':'preview'"), ACCEPTED },
		{ DECLARE("{'name':'ORDER','pattern':'[0-9]{6}'}," MODE), REREAD, "ORDER must match" },
		{ DECLARE(ORDER "," MODE ",{'name':'NEW'}"), "", ACCEPTED },
		{ DECLARE(ORDER "," MODE ",{'name':'NEW'}"), REREAD, "NEW is required" },
		{ DECLARE(ORDER "," MODE ",{'name':'NEW'}"), REREAD ",'changes':{'env':{'NEW':'1'}}", ACCEPTED },
		{ DECLARE(ORDER), "", ACCEPTED },
		{ DECLARE(ORDER), REREAD, "MODE, which is no longer a parameter" },
	};

	EACH_ROW (form, forms) {
		begin_row(*form);
		store(*form, REFUND);

		const char *failed = run_until(ENV("'ORDER':'1','MODE':'apply'"), STATE_FAILED);

		EACH_ROW (row, rows) {
			situation = text_of("%s, %s, %s", *form, (*row)[0], (*row)[1]);
			store(*form, (*row)[0]);
			check_answer(try_retry(failed, text_of("%s" DRY_RUN, (*row)[1])), (*row)[2]);
		}
		/* The run still has the value of the former parameter. */
		ck_assert_str_eq(describe(retry(failed, ""), "name"), "refund ORDER=1 MODE=apply");
	}
}
END_TEST

/* A stage that is given up has no variables any more. */
START_TEST(values_survive_a_skipped_stage)
{
	store(STAGES, REFUND);

	const char *failed = run_until(ORDER_1, STATE_FAILED);

	check_answer(try_retry(failed, ",'skip':['check']"), ACCEPTED);
	ck_assert_str_eq(items_as("values.ORDER"), "1");
	check_answer(try_start(ORDER_1), DUPLICATE);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("stored_retry", later_run_prevents_a_retry_unless_it_was_withdrawn, order_of_overlapping_runs,
	    forced_retry_does_not_hide_a_success, success_can_be_repeated_unless_another_has_followed,
	    success_counts_after_the_clock_was_set_back, selection_leaves_out_stored_jobs_unless_it_names_them,
	    retry_is_refused_if_a_row_may_have_been_dropped, forgotten_success_is_not_repeated,
	    rows_of_former_times_are_not_runs_to_name, corrected_value_is_other_work, other_corrections_keep_the_work,
	    retry_checks_what_it_changes, values_survive_a_skipped_stage);
}
