/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of tasks for one worker, of the drains that they ask for, and of remembered workers. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#define DAY_MS (24 * 3600 * 1000LL)
#define DRAINED "\"on\":\"w2\",\"drain\":\"restart\",\"mode\":\"at-most-once\""
#define DRAIN_PATH SIM_ROOT "/drain/w2"
#define ROSTER_PATH SIM_ROOT "/roster/w2"

static struct cluster_conf conf;
static struct story *story;

/* Three workers with two slots each. Tasks take ten seconds. */
static void
begin(void)
{
	story_conf(&conf);
	conf.workers = 3;
	conf.slots = 2;
	conf.task_min_us = conf.task_max_us = 10 * SECOND_US;
	story = story_begin(&conf);
}

static uint64_t
submit(int count, const char *fields)
{
	return user_submit_fields(story_actor(story, "s1"), count, false, fields);
}

static const char *
state_of(uint64_t serial)
{
	return user_knows(story_actor(story, "s1"), serial);
}

static const struct znode *
find(const char *path)
{
	return tree_find(ensemble_tree(story_cluster(story)->ensemble), path);
}

static void
replace_leader(void)
{
	struct actor *leader = story_leader(story);

	actor_kill(leader);
	actor_start(leader);
}

/* ---- the condition "on" ---- */

START_TEST(a_pinned_task_stays_with_its_worker)
{
	begin();
	submit(2, "\"where\":\"worker==w2\"");
	story_run_ms(story, 1000);
	const uint64_t task = submit(1, "\"on\":\"w2\",\"retries\":1,\"retry_delay\":1,\"ends\":\"1,0\"");
	story_run_ms(story, 1000);
	ck_assert(user_migrate(story_actor(story, "s1"), task, "w1"));
	story_run_ms(story, 40000);
	ck_assert_str_eq(state_of(task), "done");
	ck_assert_int_eq(story_count(story, "w2: starts t3"), 2);
	story_end(story);
}
END_TEST

START_TEST(a_pinned_task_runs_where_its_command_keeps_failing)
{
	begin();
	story_cluster(story)->conf.command = "work";
	submit(8, "\"on\":\"w2\",\"ends\":\"127\"");
	story_run_ms(story, 5 * 60000);
	const uint64_t task = submit(1, "\"on\":\"w2\"");
	story_run_ms(story, 15000);
	ck_assert_str_eq(state_of(task), "done");
	story_end(story);
}
END_TEST

START_TEST(a_pinned_task_is_lost_when_its_worker_stays_away)
{
	begin();
	actor_stop(story_actor(story, "w2"));
	actor_stop(story_actor(story, "w3"));
	story_run_ms(story, 1000);
	const uint64_t gone = submit(1, "\"on\":\"w2\""), back = submit(1, "\"on\":\"w3\"");
	const uint64_t unsuitable = submit(1, "\"on\":\"w1\",\"cpus\":3");
	story_run_ms(story, LOST_AFTER_MS - 2000);
	ck_assert_str_eq(state_of(gone), "accepted");
	actor_start(story_actor(story, "w3"));
	story_run_ms(story, 15000);
	ck_assert_str_eq(state_of(gone), "lost");
	ck_assert_str_eq(state_of(unsuitable), "lost");
	ck_assert_str_eq(state_of(back), "done");
	story_end(story);
}
END_TEST

/* ---- the condition "drain" ---- */

/* The leader is replaced right after each step. */
START_TEST(a_worker_is_emptied_and_returns_to_service)
{
	static const char *const steps[] = { NULL, "leader: +drain w2", "w2: starts t3",
		"w2: -claim w2#1 t3 -task t3 +result t3 done", "leader: -drain w2" };

	begin();
	submit(1, "\"where\":\"worker==w1\"");
	submit(1, "\"where\":\"worker==w2\"");
	story_run_ms(story, 1000);
	const uint64_t task = submit(1, DRAINED);
	if (steps[_i]) {
		story_until(story, steps[_i]);
		replace_leader();
	}
	story_run_ms(story, 1000);
	const uint64_t later = submit(1, "\"where\":\"worker==w2\"");
	while (strcmp(state_of(task), "done") != 0) {
		ck_assert_int_eq(story_count(story, "w2: starts t4"), 0);
		ck_assert_str_eq(state_of(task), "accepted");
		story_run_ms(story, 1);
	}
	story_run_ms(story, 30000);
	ck_assert_ptr_null(find(DRAIN_PATH));
	ck_assert_str_eq(state_of(later), "done");
	story_end(story);
}
END_TEST

START_TEST(a_failure_keeps_the_drain_for_a_task_with_the_same_tag)
{
	begin();
	const uint64_t first = submit(1, DRAINED ",\"ends\":\"1\"");
	story_run_ms(story, 1000);
	const uint64_t other = submit(1, "\"on\":\"w2\",\"drain\":\"upgrade\"");
	story_run_ms(story, 20000);
	ck_assert_str_eq(state_of(first), "failed");
	replace_leader();
	story_run_ms(story, 60000);
	ck_assert_ptr_nonnull(find(DRAIN_PATH));
	ck_assert_str_eq(state_of(other), "accepted");
	const uint64_t retry = submit(1, DRAINED);
	story_run_ms(story, 25000);
	ck_assert_str_eq(state_of(retry), "done");
	ck_assert_str_eq(state_of(other), "done");
	ck_assert_ptr_null(find(DRAIN_PATH));
	story_end(story);
}
END_TEST

/* The task is cancelled while it waits for the worker to be empty, while it runs, or before it repeats a failure. */
START_TEST(a_cancel_ends_only_the_drain_of_an_untouched_worker)
{
	begin();
	if (_i != 1)
		submit(1, _i ? DRAINED ",\"ends\":\"1\"" : "\"where\":\"worker==w2\"");
	story_run_ms(story, _i == 2 ? 20000 : 1000);
	const uint64_t task = submit(1, DRAINED);
	if (_i == 2) {
		story_until(story, "leader: -drain w2 +drain w2");
		actor_freeze(story_leader(story), story_cluster(story)->agenda.now_us + SECOND_US);
	} else {
		story_run_ms(story, 2000);
	}
	ck_assert_ptr_nonnull(find(DRAIN_PATH));
	ck_assert(user_cancel(story_actor(story, "s1"), task));
	story_run_ms(story, _i == 2 ? 500 : 0);
	replace_leader();
	story_run_ms(story, 60000);
	ck_assert_str_eq(state_of(task), "cancelled");
	ck_assert_int_eq(find(DRAIN_PATH) != NULL, _i != 0);
	ck_assert_int_eq(story_count(story, "w2: starts t2"), 0);
	story_end(story);
}
END_TEST

START_TEST(the_drain_of_an_operator_is_left_alone)
{
	begin();
	person_make(story_cluster(story), DRAIN_PATH, "{\"v\":1}");
	const uint64_t task = submit(1, DRAINED);
	story_run_ms(story, 120000);
	ck_assert_str_eq(state_of(task), "accepted");
	person_delete(story_cluster(story), DRAIN_PATH);
	story_until(story, "w2: starts t1");
	person_delete(story_cluster(story), DRAIN_PATH);
	person_make(story_cluster(story), DRAIN_PATH, "{\"v\":1}");
	story_run_ms(story, 20000);
	ck_assert_str_eq(state_of(task), "done");
	ck_assert_ptr_nonnull(find(DRAIN_PATH));
	story_end(story);
}
END_TEST

START_TEST(a_worker_that_is_lost_stays_drained)
{
	begin();
	const uint64_t task = submit(1, DRAINED);
	story_until(story, "w2: starts t1");
	actor_reboot(story_actor(story, "w2"));
	story_run_ms(story, 60000);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 30000);
	ck_assert_str_eq(state_of(task), "lost");
	ck_assert_int_eq(story_count(story, "w2: starts t1"), 1);
	ck_assert_ptr_nonnull(find(DRAIN_PATH));
	story_end(story);
}
END_TEST

/* The registration from before a reboot looks like that of another machine, but only until its session expires. */
START_TEST(a_rebooted_worker_is_no_duplicate)
{
	begin();
	story_run_ms(story, 1000 * _i);
	story_forget(story);
	actor_reboot(story_actor(story, "w2"));
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 60000);
	for (int i = 0; i < story_lines(story); i++)
		ck_assert_ptr_null(strstr(story_line(story, i), "duplicate"));
	ck_assert_ptr_nonnull(find(SIM_ROOT "/workers/w2"));
	story_end(story);
}
END_TEST

/* ---- rolling runs ---- */

/*
 * The job is t1, and its members on w1 to w3 are t2 to t4. The arguments are more fields for all, and for that on w2.
 */
static void
submit_rolling(const char *all, const char *second)
{
	char job[600];

	snprintf(job, sizeof job,
	    "{'max_running':1,'max_fails':0,'stages':[{'numbers':'1','task':{%s,'on':'w1'}},"
	    "{'numbers':'2','task':{%s,'on':'w2',%s}},{'numbers':'3','task':{%s,'on':'w3'}}]}",
	    all, all, second, all);
	user_submit_job(story_actor(story, "s1"), job);
}

static void
expect_states(const char *expected)
{
	char states[80];

	snprintf(states, sizeof states, "%s %s %s %s", state_of(1), state_of(2), state_of(3), state_of(4));
	ck_assert_str_eq(states, expected);
}

static void
check_one_drain(void *context, struct actor *actor)
{
	const struct znode *first = find(SIM_ROOT "/drain")->children;

	(void)context;
	(void)actor;
	ck_assert(!first || !first->next);
}

/* The first attempt to end a drain fails, so the next member has its turn before the worker is back. */
static void
delay_return(void *delayed, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)actor;
	if (*(bool *)delayed || request->kind != REQ_MULTI || request->ops[request->op_count - 1].kind != OP_DELETE ||
	    request->ops[request->op_count - 1].node.kind != NODE_DRAIN_WORKER)
		return;
	*(bool *)delayed = true;
	mishap->kind = MISHAP_NOTSENT;
}

/* The leader is replaced at each millisecond while the run passes from the first worker to the second. */
START_TEST(a_drained_run_has_one_worker_out_of_service)
{
	for (int offset_ms = 0; offset_ms < 30; offset_ms++) {
		bool delayed = false;

		begin();
		story_cluster(story)->on_commit = check_one_drain;
		story_cluster(story)->on_request = delay_return;
		story_cluster(story)->request_context = &delayed;
		submit_rolling("'mode':'at-most-once','drain':'restart'", _i ? "'ends':'1'" : "'ends':'0'");
		story_until(story, "w1: -claim w1#1 t2 -task t2 +result t2 done");
		story_run_ms(story, offset_ms);
		replace_leader();
		story_run_ms(story, 60000);
		expect_states(_i ? "failed done failed skipped" : "done done done done");
		ck_assert(delayed);
		ck_assert_int_eq(find(DRAIN_PATH) != NULL, _i);
		ck_assert(!find(SIM_ROOT "/drain/w1") && !find(SIM_ROOT "/drain/w3"));
		story_end(story);
	}
}
END_TEST

/* The second worker stops before its turn, or its machine fails while its member runs. */
START_TEST(a_lost_worker_stops_a_rolling_run)
{
	begin();
	submit_rolling("'mode':'at-most-once'", "'ends':'0'");
	story_until(story, _i ? "w2: starts t3" : "w1: starts t2");
	if (_i)
		actor_reboot(story_actor(story, "w2"));
	else
		actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 90000);
	expect_states("failed done lost skipped");
	story_end(story);
}
END_TEST

/* The first worker is down, and the transaction that ends its member is refused once, because done/0 is missing. */
START_TEST(a_member_that_is_being_ended_keeps_its_turn)
{
	begin();
	actor_stop(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	submit_rolling("'mode':'at-most-once'", "'ends':'0'");
	story_run_ms(story, LOST_AFTER_MS - 1000);
	person_delete(story_cluster(story), SIM_ROOT "/queues/default/done/0");
	story_run_ms(story, 60000);
	expect_states("failed lost skipped skipped");
	story_end(story);
}
END_TEST

/* The member comes back unstarted, because an operator drains its worker at that moment. */
START_TEST(a_returned_member_keeps_its_turn)
{
	begin();
	submit_rolling("'mode':'at-most-once'", "'ends':'0'");
	story_until(story, "leader: +claim w2#1 t3");
	actor_freeze(story_actor(story, "w2"), story_cluster(story)->agenda.now_us + SECOND_US);
	person_make(story_cluster(story), DRAIN_PATH, "{\"v\":1}");
	story_run_ms(story, 60000);
	expect_states("accepted done accepted accepted");
	ck_assert_int_eq(story_count(story, "w3: starts t4"), 0);
	person_delete(story_cluster(story), DRAIN_PATH);
	story_run_ms(story, 30000);
	expect_states("done done done done");
	story_end(story);
}
END_TEST

/* ---- the roster ---- */

START_TEST(a_worker_is_remembered_for_seven_days_after_it_stops)
{
	begin();
	ck_assert_int_eq(find(ROSTER_PATH)->stat.version, 0);
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	ck_assert_int_eq(find(ROSTER_PATH)->stat.version, 1);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	ck_assert_int_eq(find(ROSTER_PATH)->stat.version, 0);
	/* Nobody leads while it stops again. */
	actor_stop(story_actor(story, "d1"));
	actor_stop(story_actor(story, "d2"));
	actor_stop(story_actor(story, "w2"));
	actor_stop(story_actor(story, "w3"));
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "d1"));
	story_run_ms(story, 7 * DAY_MS - 60000);
	ck_assert_int_eq(find(ROSTER_PATH)->stat.version, 1);
	story_run_ms(story, DAY_MS / 4);
	ck_assert_ptr_null(find(ROSTER_PATH));
	ck_assert_ptr_nonnull(find(SIM_ROOT "/roster/w1"));
	story_end(story);
}
END_TEST

Suite *story_pinned(void);

Suite *
story_pinned(void)
{
	Suite *suite = suite_create("pinned");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, a_pinned_task_stays_with_its_worker);
	tcase_add_test(tests, a_pinned_task_runs_where_its_command_keeps_failing);
	tcase_add_test(tests, a_pinned_task_is_lost_when_its_worker_stays_away);
	tcase_add_loop_test(tests, a_worker_is_emptied_and_returns_to_service, 0, 5);
	tcase_add_test(tests, a_failure_keeps_the_drain_for_a_task_with_the_same_tag);
	tcase_add_loop_test(tests, a_cancel_ends_only_the_drain_of_an_untouched_worker, 0, 3);
	tcase_add_test(tests, the_drain_of_an_operator_is_left_alone);
	tcase_add_test(tests, a_worker_that_is_lost_stays_drained);
	tcase_add_loop_test(tests, a_rebooted_worker_is_no_duplicate, 0, 4);
	tcase_add_loop_test(tests, a_drained_run_has_one_worker_out_of_service, 0, 2);
	tcase_add_loop_test(tests, a_lost_worker_stops_a_rolling_run, 0, 2);
	tcase_add_test(tests, a_member_that_is_being_ended_keeps_its_turn);
	tcase_add_test(tests, a_returned_member_keeps_its_turn);
	tcase_add_test(tests, a_worker_is_remembered_for_seven_days_after_it_stops);
	suite_add_tcase(suite, tests);
	return suite;
}
