/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which a worker pauses an attempt at the end of its lease (PROTOCOL.md, "Paused attempts"). */
#include <check.h>

#include "story.h"

#define RUN_TIME_US (100 * SECOND_US)

static struct cluster_conf conf;

static void
set_up(void)
{
	story_conf(&conf);
	conf.task_min_us = conf.task_max_us = RUN_TIME_US;
}

static int64_t
now_us(struct story *story)
{
	return story_cluster(story)->agenda.now_us;
}

/* Starts t1 on w1. fields: further JSON members of the task. */
static struct story *
start_task(const char *fields)
{
	struct story *story = story_begin(&conf);

	if (conf.workers > 1)
		actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	user_submit_fields(story_actor(story, "s1"), 1, false, fields);
	story_until(story, "w1: starts t1");
	if (conf.workers > 1)
		actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	return story;
}

static void
pause_by_outage(struct story *story, int64_t duration_us)
{
	ensemble_outage(story_cluster(story)->ensemble, now_us(story) + duration_us);
	story_until(story, "w1: pauses t1");
}

/* With the default timeouts, the task is paused after 26 s at most, and its claim is revoked after about 40 s. */
static void
pause_by_partition(struct story *story, int64_t duration_us)
{
	client_silence(actor_client(story_actor(story, "w1")), now_us(story) + duration_us);
	story_until(story, "w1: pauses t1");
}

/* Returns the number of attempts, running or frozen, whose processes exist on w1. */
static int
attempts_on_w1(struct story *story)
{
	struct worker_view view;

	worker_view(actor_worker(story_actor(story, "w1")), &view);
	return view.running;
}

/* Runs to the end, and checks how often w1 started and resumed t1, and the task's final state. */
static void
expect_end(struct story *story, int starts, int resumes, const char *state)
{
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t1"), starts);
	ck_assert_int_eq(story_count(story, "w1: resumes t1"), resumes);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), state);
	story_end(story);
}

/* _i: bit 0 = the worker's session expires, bit 1 = the leader's does, bit 2 = the servers lag. */
START_TEST(outage_is_survived_as_attempt_1)
{
	conf.workers = 2;
	if (_i & 4) {
		conf.ensemble.servers = 3;
		conf.ensemble.lag_us = 500000;
	}
	struct story *story = start_task("\"mode\":\"at-most-once\"");
	int64_t end_us = now_us(story) + 5 * MINUTE_US;

	pause_by_outage(story, 5 * MINUTE_US);
	story_run_ms(story, (end_us - now_us(story)) / 1000);
	ck_assert_int_eq(story_count(story, "w1: resumes t1"), 0);
	if (_i & 1)
		client_expire(actor_client(story_actor(story, "w1")));
	if (_i & 2)
		client_expire(actor_client(story_leader(story)));
	story_until(story, "w1: resumes t1");
	ck_assert_int_lt(now_us(story), end_us + 5 * SECOND_US);
	expect_end(story, 1, 1, "done");
}
END_TEST

START_TEST(second_outage_pauses_again)
{
	struct story *story = start_task("\"retries\":0");

	for (int i = 0; i < 2; i++) {
		pause_by_outage(story, 10 * MINUTE_US - 10 * SECOND_US);
		story_until(story, "w1: resumes t1");
	}
	expect_end(story, 1, 2, "done");
}
END_TEST

/* The new registration renews the lease, although the claim is gone. */
START_TEST(revoked_while_paused)
{
	conf.workers = 2;
	struct story *story = start_task("\"retries\":0");

	pause_by_partition(story, MINUTE_US);
	story_until(story, "w2: starts t1");
	ck_assert_int_eq(attempts_on_w1(story), 1);
	story_until(story, "w1: +worker w1 +folder w1#1 +live w1#1-2");
	story_run_ms(story, 1000);
	ck_assert_int_eq(attempts_on_w1(story), 0);
	expect_end(story, 1, 0, "done");
}
END_TEST

/* The thaw reaches the runner after the claim was revoked. */
START_TEST(late_thaw_is_refused)
{
	conf.workers = 2;
	conf.ensemble.latency_us = 20000;
	struct story *story = start_task("\"retries\":0");
	struct actor *w1 = story_actor(story, "w1");

	pause_by_partition(story, 32 * SECOND_US);
	story_until(story, "w1: +worker w1 +live w1#1-2");
	actor_freeze_runner(w1, now_us(story) + MINUTE_US);
	story_run_ms(story, 1000);
	client_silence(actor_client(w1), now_us(story) + 80 * SECOND_US);
	story_until(story, "w2: starts t1");
	expect_end(story, 1, 0, "done");
}
END_TEST

/* The same with a claim that still exists: the coordinator confirms it again. */
START_TEST(refused_thaw_is_repeated)
{
	conf.ensemble.latency_us = 20000;
	struct story *story = start_task("\"retries\":0");

	pause_by_partition(story, 32 * SECOND_US);
	story_until(story, "w1: +worker w1 +live w1#1-2");
	actor_freeze_runner(story_actor(story, "w1"), now_us(story) + MINUTE_US);
	expect_end(story, 1, 1, "done");
}
END_TEST

/* _i: whether the worker's session survives the partition. */
START_TEST(cancelled_while_paused)
{
	conf.session_timeout_ms = _i ? 40000 : conf.session_timeout_ms;
	conf.lost_after_ms = _i ? 10000 : conf.lost_after_ms;
	struct story *story = start_task("\"retries\":0");

	pause_by_partition(story, 32 * SECOND_US);
	ck_assert(user_cancel(story_actor(story, "s1"), 1));
	expect_end(story, 1, 0, "cancelled");
}
END_TEST

/* _i: the kind of drain, none of which lets the task finish. */
START_TEST(drained_while_paused)
{
	static const char *const drains[] = { "{\"v\":1,\"mode\":\"requeue\"}", "{\"v\":1,\"mode\":\"kill\"}",
		"{\"v\":1,\"deadline\":1.0}" };

	conf.workers = 2;
	struct story *story = start_task("\"retries\":0");

	pause_by_partition(story, 32 * SECOND_US);
	person_make(story_cluster(story), SIM_ROOT "/drain/w1", drains[_i]);
	story_until(story, "w2: starts t1");
	expect_end(story, 1, 0, "done");
}
END_TEST

/* _i: whether the drain begins before the pause. */
START_TEST(drain_lets_a_paused_task_finish)
{
	struct story *story = start_task("\"mode\":\"at-most-once\"");

	if (!_i)
		pause_by_partition(story, 32 * SECOND_US);
	person_make(story_cluster(story), SIM_ROOT "/drain/w1", "{\"v\":1}");
	story_run_ms(story, 1000);
	if (_i)
		pause_by_outage(story, 5 * MINUTE_US);
	story_until(story, "w1: resumes t1");
	expect_end(story, 1, 1, "done");
}
END_TEST

/* _i: bit 0 = the shutdown begins before the pause, bit 1 = the worker's session expires. */
START_TEST(shutdown_lets_a_paused_task_finish)
{
	struct story *story = start_task("\"mode\":\"at-most-once\"");
	struct actor *w1 = story_actor(story, "w1");
	int64_t end_us = now_us(story) + 5 * MINUTE_US;

	worker_set_drain_deadline(actor_worker(w1), -1);
	if (_i & 1)
		actor_stop(w1);
	pause_by_outage(story, 5 * MINUTE_US);
	if (!(_i & 1))
		actor_stop(w1);
	story_run_ms(story, (end_us - now_us(story)) / 1000);
	if (_i & 2)
		client_expire(actor_client(w1));
	story_until(story, "w1: resumes t1");
	story_run_ms(story, RUN_TIME_US / 1000);
	ck_assert(!actor_up(w1));
	expect_end(story, 1, 1, "done");
}
END_TEST

/* A shutdown stops waiting for ZooKeeper. _i: 0 = at the drain deadline, 1 = at the pause limit, 2 = at a signal. */
START_TEST(stopped_while_paused)
{
	conf.workers = 2;
	if (_i == 1)
		conf.pause_limit_ms = 60000;
	struct story *story = start_task("\"retries\":0");
	struct actor *w1 = story_actor(story, "w1");

	worker_set_drain_deadline(actor_worker(w1), _i == 0 ? 60000 : -1);
	pause_by_outage(story, 5 * MINUTE_US);
	actor_stop(w1);
	story_run_ms(story, 59000);
	ck_assert_int_eq(attempts_on_w1(story), 1);
	if (_i == 2)
		actor_stop(w1);
	story_run_ms(story, 2000);
	ck_assert_int_eq(attempts_on_w1(story), 0);
	story_run_ms(story, 15000);
	ck_assert(!actor_up(w1));
	expect_end(story, 1, 0, "done");
}
END_TEST

/* A restart of the coordinator does not extend the limit. */
START_TEST(pause_limit_kills)
{
	conf.pause_limit_ms = 60000;
	struct story *story = start_task("\"retries\":0");

	pause_by_outage(story, 5 * MINUTE_US);
	story_run_ms(story, 30000);
	actor_kill(story_actor(story, "w1"));
	story_run_ms(story, 29000);
	ck_assert_int_eq(attempts_on_w1(story), 1);
	story_run_ms(story, 2000);
	ck_assert_int_eq(attempts_on_w1(story), 0);
	expect_end(story, 2, 0, "done");
}
END_TEST

START_TEST(coordinator_restarts_while_paused)
{
	struct story *story = start_task("\"retries\":0");

	pause_by_outage(story, 5 * MINUTE_US);
	story_run_ms(story, 30000);
	actor_kill(story_actor(story, "w1"));
	expect_end(story, 1, 1, "done");
}
END_TEST

/* _i: whether the task needs longer than its time limit even without the pause. */
START_TEST(pause_does_not_count_towards_the_time_limit)
{
	struct story *story = start_task(_i ? "\"time_limit\":98.0" : "\"time_limit\":102.0");

	pause_by_outage(story, 5 * MINUTE_US);
	expect_end(story, 1, 1, _i ? "timeout" : "done");
}
END_TEST

START_TEST(slow_freeze_is_killed)
{
	conf.workers = 2;
	conf.freeze_max_us = 1000 * MINUTE_US;
	struct story *story = start_task("\"retries\":0");

	client_silence(actor_client(story_actor(story, "w1")), now_us(story) + MINUTE_US);
	story_run_ms(story, conf.lost_after_ms);
	ck_assert_int_eq(story_count(story, "w1: pauses t1"), 0);
	ck_assert_int_eq(attempts_on_w1(story), 0);
	expect_end(story, 1, 0, "done");
}
END_TEST

Suite *story_pause(void);

Suite *
story_pause(void)
{
	Suite *suite = suite_create("pause");
	TCase *tcase = tcase_create("pause");

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, set_up, NULL);
	tcase_add_loop_test(tcase, outage_is_survived_as_attempt_1, 0, 8);
	tcase_add_test(tcase, second_outage_pauses_again);
	tcase_add_test(tcase, revoked_while_paused);
	tcase_add_test(tcase, late_thaw_is_refused);
	tcase_add_test(tcase, refused_thaw_is_repeated);
	tcase_add_loop_test(tcase, cancelled_while_paused, 0, 2);
	tcase_add_loop_test(tcase, drained_while_paused, 0, 3);
	tcase_add_loop_test(tcase, drain_lets_a_paused_task_finish, 0, 2);
	tcase_add_loop_test(tcase, shutdown_lets_a_paused_task_finish, 0, 4);
	tcase_add_loop_test(tcase, stopped_while_paused, 0, 3);
	tcase_add_test(tcase, pause_limit_kills);
	tcase_add_test(tcase, coordinator_restarts_while_paused);
	tcase_add_loop_test(tcase, pause_does_not_count_towards_the_time_limit, 0, 2);
	tcase_add_test(tcase, slow_freeze_is_killed);
	suite_add_tcase(suite, tcase);
	return suite;
}
