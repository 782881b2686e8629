/* SPDX-License-Identifier: Apache-2.0 */
/* Retries, dismissals and problems after results have left ZooKeeper early. The test writes the leader's notes. */
#include "config.h"

#include "tests/lib/stored_jobs.h"

#define DAY (24 * 3600 * 1000LL)
#define FAILED "'states':['failed']"
#define COMPLETE "-"
#define INCOMPLETE "Incomplete"

static void
note(const char *queue, const char *field, int64_t time_ms)
{
	const char *data = text_of("{\"v\":1,\"%s\":%lld}", field, (long long)time_ms);

	ck_assert_int_eq(do_op(OP_SET, path_of(node_of_queue(NODE_DONE_ALL, queue)), data, 0), RC_OK);
}

static void
pass_ms(int64_t duration_ms)
{
	agenda_run(&agenda, agenda.now_us + duration_ms * 1000);
}

static const char *
format_time(int64_t time_ms)
{
	json_auto_t *object = json_object();

	put_time(object, "time", time_ms);
	return text_of("%s", get_string(object, "time"));
}

static int64_t
ended_ms(const char *task)
{
	struct task_id parsed;

	ck_assert(id_parse(task, &parsed));
	return tree_find(ensemble_tree(ensemble), path_of(node_result(&parsed)))->stat.ctime_ms;
}

/* Returns the id of a task that has ended. after is the task for which it has waited, or NULL. */
static const char *
add_task(enum task_state state, const char *after)
{
	pass_ms(10);
	submit_json(after ? text_of("'after':['%s']", after) : "");
	kept_task = text_of("{\"v\":1,\"argv\":[\"x\"],\"at\":\"%s\"%s}", format_time(link_wall_ms()),
	    after ? text_of(",\"after\":[\"%s\"]", after) : "");
	has_real_times = true;
	finish(id, state, 1, "", state == STATE_FAILED);
	pass_ms(10);
	return text_of("%s", id);
}

static void
evict(const char *task)
{
	note("default", "evicted_ms", ended_ms(task));
	expire_result(task);
}

static const char *
error_member(const char *name)
{
	return text_of("%s", get_string_or(json_object_get(reply, "error"), name, COMPLETE));
}

/* Returns the code of the error of the whole call. */
static const char *
retry_with(const char *members)
{
	const int error = invoke("task.retry", "{%s}", members);

	ck_assert_int_eq(error != ZKQ_OK, json_object_get(reply, "error") != NULL);
	return error_member("code");
}

static const char *
retry_id(const char *task, const char *members)
{
	return retry_with(text_of("'ids':['%s']%s", task, members));
}

/* ---- the period of a selection ---- */

START_TEST(the_rest_is_retried)
{
	evict(add_task(STATE_FAILED, NULL));
	const char *kept = add_task(STATE_FAILED, NULL);

	ck_assert_str_eq(retry_with(FAILED DRY_RUN), INCOMPLETE);
	ck_assert_str_eq(items_as("id retried_as"), text_of("%s:-", kept));
	ck_assert_str_eq(retry_id(kept, DRY_RUN), COMPLETE);
	ck_assert_str_eq(retry_with(FAILED), INCOMPLETE);
	const char *successor = text_of("%s", items_as("retried_as")), *since = error_member("complete_since");

	check_answer(error_member("message"), text_of("--since=%s", since));
	ck_assert_str_eq(describe(successor, "state"), "waiting");
	ck_assert_str_eq(retry_with(text_of(FAILED ",'since':'%s'", since)), COMPLETE);
	ck_assert_str_eq(items_as("id existed"), text_of("%s:true", kept));

	ck_assert_int_eq(invoke("task.list", "{'scope':'failed'}"), ZKQ_OK);
	ck_assert_str_eq(reply_as("evicted.queue evicted.complete_since"), text_of("default:%s", since));
	ck_assert_int_eq(invoke("task.list", "{'scope':'failed','since':'%s'}", since), ZKQ_OK);
	ck_assert_str_eq(reply_as("evicted"), "-");
	ck_assert_int_eq(invoke("task.dismiss", "{" FAILED "}"), ZKQ_OK);
}
END_TEST

START_TEST(selectors_and_notes)
{
	static const struct {
		const char *field;
		int age_days;
		const char *selector, *code;
	} rows[] = {
		{ "evicted_ms", 29, FAILED, INCOMPLETE },
		{ "evicted_ms", 31, FAILED, COMPLETE },
		{ "evicted_ms", 1, "'name':'x'", INCOMPLETE },
		{ "evicted_ms", 1, "'states':['lost']", INCOMPLETE },
		{ "evicted_ms", 1, "'states':['cancelled']", INCOMPLETE },
		{ "evicted_ms", 1, "'states':['skipped']", COMPLETE },
		{ "evicted_skipped_ms", 1, "'states':['skipped']", INCOMPLETE },
		{ "evicted_skipped_ms", 31, "'states':['skipped']", COMPLETE },
		{ "evicted_skipped_ms", 1, FAILED, COMPLETE },
		{ "spilled_ms", 1, FAILED, COMPLETE },
		{ "spilled_ms", 1, FAILED AGAIN, INCOMPLETE },
		{ "spilled_ms", 1, "'states':['cancelled']", INCOMPLETE },
		{ "horizon_ms", 6, "'states':['cancelled']", INCOMPLETE },
		{ "horizon_ms", 8, "'states':['cancelled']", COMPLETE },
	};

	EACH_ROW (row, rows) {
		note("default", row->field, link_wall_ms() - row->age_days * DAY);
		ck_assert_msg(strcmp(retry_with(row->selector), row->code) == 0, "%s of %d days ago, %s", row->field,
		    row->age_days, row->selector);
	}
}
END_TEST

START_TEST(bounds_and_queues)
{
	const int64_t evicted_ms = link_wall_ms() - DAY;

	make_queue("long", "{\"v\":1,\"retain_age\":7776000}");
	make_queue("other", "{\"v\":1}");
	note("default", "evicted_ms", evicted_ms - DAY);
	note("long", "evicted_ms", evicted_ms - 60 * DAY);
	note("other", "evicted_ms", evicted_ms);
	ck_assert_str_eq(retry_with(FAILED), INCOMPLETE);
	check_answer(error_member("message"), "queue other");
	ck_assert_str_eq(error_member("complete_since"), format_time(evicted_ms + 1));
	ck_assert_str_eq(retry_with(text_of("'since':'%s'", format_time(evicted_ms))), INCOMPLETE);
	ck_assert_str_eq(retry_with(text_of("'queue':'default','since':'%s'", format_time(evicted_ms))), COMPLETE);
	ck_assert_str_eq(retry_with("'queue':'long'"), INCOMPLETE);
	ck_assert_str_eq(retry_with(text_of("'queue':'other','until':'%s'", format_time(evicted_ms - DAY))),
	    INCOMPLETE);
	ck_assert_str_eq(retry_with(text_of("'queue':'other','until':'%s'", format_time(evicted_ms - 30 * DAY))),
	    COMPLETE);
}
END_TEST

/* ---- dependencies ---- */

START_TEST(skipped_task_has_left)
{
	const char *failed = add_task(STATE_FAILED, NULL), *done = add_task(STATE_DONE, NULL);
	const char *skipped = add_task(STATE_SKIPPED, failed), *kept = add_task(STATE_SKIPPED, failed);
	const char *later = add_task(STATE_FAILED, NULL);

	note("default", "evicted_skipped_ms", ended_ms(skipped));
	expire_result(skipped);
	ck_assert_str_eq(retry_id(later, ""), COMPLETE);
	ck_assert_str_eq(retry_id(done, ""), COMPLETE);
	ck_assert_str_eq(retry_id(failed, ",'from':['x']"), COMPLETE);
	ck_assert_str_eq(items_as("error.code may_lack_dependents"), "Invalid:- Invalid:-");
	ck_assert_str_eq(retry_id(failed, DRY_RUN ",'no_deps':true"), COMPLETE);
	ck_assert_str_eq(retry_with("'states':['failed','skipped']" DRY_RUN), INCOMPLETE);
	check_answer(error_member("message"), "submitted again. Also, the selection");
	ck_assert_str_eq(retry_id(failed, ""), INCOMPLETE);
	check_answer(error_member("message"), text_of("since %s failed", failed));
	ck_assert_str_eq(items_as("id may_lack_dependents error"), text_of("%s:true:- %s:-:-", failed, kept));
	ck_assert_str_eq(retry_id(failed, ""), COMPLETE);
	ck_assert_str_eq(items_as("existed"), "true");
}
END_TEST

START_TEST(task_was_skipped_while_the_job_ran)
{
	set_job("nightly", "@yearly", STAGES);
	check_answer(start_job("nightly", ""), ACCEPTED);
	pass_ms(1000);
	note("default", "evicted_skipped_ms", link_wall_ms());
	pass_ms(1000);
	end_run(created, STATE_FAILED);
	ck_assert_str_eq(retry_id(created, ""), INCOMPLETE);
}
END_TEST

/* A task that has started shows that its dependency had succeeded. */
START_TEST(dependency_may_be_an_evicted_failure)
{
	const char *source = add_task(STATE_DONE, NULL);
	const char *cancelled = add_task(STATE_CANCELLED, source), *failed = add_task(STATE_FAILED, source);

	evict(source);
	retry_id(cancelled, DRY_RUN);
	ck_assert_str_eq(items_as("error.code"), "-");
	for (int skipped = 0; skipped < 2; skipped++) {
		note("default", skipped ? "evicted_skipped_ms" : "evicted_ms", link_wall_ms());
		retry_id(cancelled, "");
		check_answer(items_as("error.message"), "no longer exists; to run it anyway, retry it with --no-deps");
	}
	retry_id(failed, DRY_RUN);
	ck_assert_str_eq(items_as("error.code"), "-");
}
END_TEST

/* cancel_job_from() leaves no results of members. */
START_TEST(cancelled_members_have_left)
{
	ck_assert_int_eq(
	    invoke("job.submit",
		"{'job':{'tasks':[{'label':'build','argv':['x']},{'label':'deploy','argv':['y'],'array':'1-3'}]}}"),
	    ZKQ_OK);
	const char *job = text_of("%s", get_string(reply, "id"));

	cancel_job_from(job, 2);
	ck_assert_str_eq(retry_id(job, DRY_RUN ",'no_deps':true"), COMPLETE);
	ck_assert_str_eq(items_as("error warnings"), "-:-");
	ck_assert_str_eq(retry_id(job, ""), COMPLETE);
	ck_assert_str_eq(items_as("error stages.build stages.deploy"), "-:-:3");
	check_answer(items_as("warnings"), "the results of 3 of the cancelled members");
}
END_TEST

/* ---- the problems of schedules ---- */

#define NEW_YEAR "2026-01-01T00:00:00Z"
#define DATED ",'scheduled_time':'" NEW_YEAR "'"

static const char *
fail_run(const char *members)
{
	pass_ms(10);
	check_answer(start_job("refund", members), ACCEPTED);
	end_run(created, STATE_FAILED);
	return created;
}

/* Summarizes the problem of the schedule, as zkq status, zkq doctor and the console get it. */
static const char *
problem(const char *paths)
{
	json_auto_t *found = json_array();

	ck_assert_int_eq(invoke("cluster.overview", "{}"), ZKQ_OK);
	EACH_ITEM (each, json_object_get(reply, "problems"))
		if (has_string(each, "kind", "schedule"))
			json_array_append(found, each);
	return text_of("%s", members_of(found, paths));
}

START_TEST(problem_lasts_until_a_repetition_succeeds)
{
	set_job("refund", "@yearly", TASK);
	const char *run = fail_run(DATED);

	evict(run);
	ck_assert_str_eq(problem("code id evicted action.method"), text_of("ScheduleFailed:%s:true:schedule.run", run));
	check_answer(problem("detail"), text_of("zkq dismiss %s", run));
	check_answer(problem("command"), NEW_YEAR);
	retry_id(run, "");
	check_answer(items_as("error.message"), "again: zkq cron run refund -Q default --date " NEW_YEAR);
	check_answer(start_job("refund", DATED), ACCEPTED);
	end_run(created, STATE_DONE);
	ck_assert_str_eq(problem("code"), "");
}
END_TEST

START_TEST(problem_lasts_until_it_is_dismissed)
{
	store(TASK, REFUND);
	const char *first = fail_run(ORDER_1), *second = fail_run(ORDER_2);

	evict(first);
	evict(second);
	ck_assert_str_eq(problem("count action.method"), "2:task.dismiss");
	retry_id(first, "");
	check_answer(items_as("error.message"), "with the same values if it had any: zkq cron run refund -Q default");
	ck_assert_int_eq(invoke("task.select", "{'scope':'failed','ids':['%s']}", first), ZKQ_OK);
	ck_assert_str_eq(items_as("state evicted"), "failed:true");
	ck_assert_int_eq(invoke("task.select", "{'ids':['%s']}", first), ZKQ_OK);
	ck_assert_str_eq(items_as("error.code"), "NotFound");

	ck_assert_int_eq(invoke("task.dismiss", "{'ids':['%s','default.0.aaaaaaaaaaaa']}", first), ZKQ_OK);
	ck_assert_str_eq(items_as("dismissed error.code"), "false:NotFound true:-");
	ck_assert_str_eq(list_open_failures(), second);
	ck_assert_int_eq(invoke("task.dismiss", "{'schedule':'other'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("task.dismiss", "{'members':true," FAILED "}"), ZKQ_OK);
	ck_assert_int_eq(invoke("task.select", "{'scope':'failed'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), second);
	ck_assert_int_eq(invoke("task.dismiss", "{" FAILED "}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id dismissed"), text_of("%s:true", second));
	ck_assert_str_eq(problem("code"), "");
}
END_TEST

START_TEST(problem_expires)
{
	store(TASK, "");
	evict(fail_run(""));
	pass_ms(29 * DAY);
	note("default", "evicted_ms", link_wall_ms());
	ck_assert_str_eq(problem("code"), "ScheduleFailed");
	pass_ms(2 * DAY);
	ck_assert_str_eq(problem("code"), "");
}
END_TEST

/* The leader keeps the labels until its table has them. */
START_TEST(closed_failure_does_not_come_back)
{
	store(TASK, REFUND);
	const char *dismissed = fail_run(ORDER_1), *retried = fail_run(ORDER_2);

	ck_assert_int_eq(invoke("task.dismiss", "{'ids':['%s']}", dismissed), ZKQ_OK);
	retry(retried, "");
	ck_assert_str_eq(list_open_failures(), retried);
	evict(dismissed);
	evict(retried);
	ck_assert_str_eq(list_open_failures(), "");
	/* No eviction explains the absence of a later result. */
	expire_result(fail_run(ENV("'ORDER':'3'")));
	ck_assert_str_eq(list_open_failures(), "");
}
END_TEST

static void
evict_before_label(const struct zk_request *request)
{
	if (request->kind != REQ_MULTI)
		return;
	on_send = NULL;
	evict(created);
}

START_TEST(eviction_during_a_dismissal)
{
	store(TASK, "");
	fail_run("");
	on_send = evict_before_label;
	ck_assert_int_eq(invoke("task.dismiss", "{'ids':['%s']}", created), ZKQ_OK);
	ck_assert_str_eq(items_as("dismissed"), "true");
	ck_assert(!on_send);
	ck_assert_str_eq(list_open_failures(), "");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("evicted", the_rest_is_retried, selectors_and_notes, bounds_and_queues, skipped_task_has_left,
	    task_was_skipped_while_the_job_ran, dependency_may_be_an_evicted_failure, cancelled_members_have_left,
	    problem_lasts_until_a_repetition_succeeds, problem_lasts_until_it_is_dismissed, problem_expires,
	    closed_failure_does_not_come_back, eviction_during_a_dismissal);
}
