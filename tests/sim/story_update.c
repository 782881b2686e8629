/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of updates to a task's priority or time limit, and of the races with such updates. */
#include "story.h"

#include <string.h>

static struct cluster_conf conf;

/* One slot, and a task that keeps it busy: what is submitted then waits. */
static struct story *
begin_busy(int64_t run_ms)
{
	struct story *story = story_begin(&conf);

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = run_ms * 1000;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100000;
	return story;
}

static void
submit(struct story *story, int count, bool batch)
{
	user_submit(story_actor(story, "s1"), count, batch, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 500);
}

static void
configure(void)
{
	story_conf(&conf);
	conf.slots = 1;
}

/* A task that waits gets a higher priority and starts before those that came earlier. */
START_TEST(priority_of_a_waiting_task)
{
	configure();
	struct story *story = begin_busy(10000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2, false);
	story_forget(story);
	user_update(s1, 3, 9, -1);
	story_drain(story);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	story_expect(story,
	    "s1: +request t3 priority\n"
	    "leader: -task t3 +task t3!9\n"
	    "leader: -request t3\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n"
	    "leader: +claim w1#1 t3\n"
	    "w1: starts t3\n"
	    "w1: -claim w1#1 t3 -task t3 +result t3 done\n"
	    "leader: +claim w1#1 t2\n"
	    "w1: starts t2\n"
	    "w1: -claim w1#1 t2 -task t2 +result t2 done\n");
	story_end(story);
}
END_TEST

/* A task that is changed back to its old priority regains its old position. */
START_TEST(priority_change_keeps_the_position)
{
	configure();
	struct story *story = begin_busy(10000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 3, false);
	user_update(s1, 2, 1, -1);
	story_run_ms(story, 500);
	user_update(s1, 2, 5, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 2), "updated");
	story_until(story, "w1: starts t2");
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	story_end(story);
}
END_TEST

/* A new time limit changes the task's data in place, and reaches the runner. An invariant checks what is started. */
START_TEST(time_limit_of_a_waiting_task)
{
	configure();
	struct story *story = begin_busy(5000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 1, false);
	story_forget(story);
	user_update(s1, 2, -1, 60000);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(s1, 2), "updated");
	story_expect(story,
	    "s1: +request t2 limit\n"
	    "leader: =task t2\n"
	    "leader: -request t2\n");
	story_end(story);
}
END_TEST

/*
 * The updated task gets its own copy of the payload. The other tasks are unchanged, and the batch remains until all
 * have ended.
 */
START_TEST(time_limit_of_one_task_in_a_batch)
{
	configure();
	struct story *story = begin_busy(5000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 3, true);
	user_update(s1, 3, -1, 60000);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	user_update(s1, 4, 7, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 4), "updated");
	story_until(story, "w1: starts t4");
	story_until(story, "w1: starts t2");
	story_until(story, "w1: starts t3");
	story_end(story);
}
END_TEST

/* The task is already on a worker, so the request is dropped and the task runs unchanged. */
START_TEST(update_of_a_running_task)
{
	configure();
	struct story *story = begin_busy(5000);
	struct actor *s1 = story_actor(story, "s1");

	story_run_ms(story, 500);
	story_forget(story);
	user_update(s1, 1, 9, -1);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(s1, 1), "busy");
	story_drain(story);
	story_expect(story,
	    "s1: +request t1 priority\n"
	    "leader: -request t1\n"
	    "w1: -claim w1#1 t1 -task t1 +result t1 done\n");
	user_update(s1, 1, 9, -1);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(s1, 1), "ended");
	story_end(story);
}
END_TEST

/*
 * A task of 40 s with a limit of 10 s gets a limit of 60 s, and then one of 50 s or 30 s. In half of the cases, the
 * leader dies in between.
 */
START_TEST(time_limit_of_a_running_task)
{
	const bool shortened = _i & 1;

	configure();
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 40 * SECOND_US;
	user_submit_fields(s1, 1, false, "\"time_limit\":10.0");
	story_until(story, "w1: starts t1");
	user_update(s1, 1, -1, 60000);
	story_run_ms(story, 1000);
	if (_i & 2)
		actor_kill(story_leader(story));
	user_update(s1, 1, -1, shortened ? 30000 : 50000);
	story_until(story,
	    shortened ? "w1: -claim w1#1 t1 -task t1 +result t1 timeout"
		      : "w1: -claim w1#1 t1 -task t1 +result t1 done");
	cluster_heal(story_cluster(story));
	story_end(story);
}
END_TEST

/* The task already has the requested values, so no action is needed. */
START_TEST(redundant_update_of_a_running_task)
{
	configure();
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	user_update(s1, 1, PRIORITY_DEFAULT, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 1), "updated");
	user_update(s1, 1, PRIORITY_DEFAULT, 0);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 1), "updated");
	story_end(story);
}
END_TEST

/* A waiting task that already has the requested values starts as usual. */
START_TEST(redundant_update_of_a_waiting_task)
{
	configure();
	struct story *story = begin_busy(5000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2, true);
	story_forget(story);
	user_update(s1, 3, PRIORITY_DEFAULT, -1);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	user_update(s1, 3, PRIORITY_DEFAULT, 0);
	story_run_ms(story, 500);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	story_until(story, "w1: starts t2");
	story_until(story, "w1: starts t3");
	story_end(story);
}
END_TEST

/* The task is assigned while the request is in flight. It is claimed unchanged, and the request is dropped. */
START_TEST(update_while_it_is_being_assigned)
{
	configure();
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	char id[64];
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	person_ask(story_cluster(story), id, "{\"v\":1,\"priority\":8}");
	story_until(story, "p: +request t1 priority");
	story_until(story, "leader: -request t1");
	story_drain(story);
	ck_assert_int_eq(story_count(story, "leader: -task t1 +task t1!8"), 0);
	story_end(story);
}
END_TEST

/* The leader loses the reply to its multi, and learns the outcome from the segment's listing. */
START_TEST(outcome_of_an_update_is_unknown)
{
	configure();
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2, false);
	story_forget(story);
	user_update(s1, 3, 9, -1);
	story_until(story, "leader: -task t3 +task t3!9");
	client_cut(actor_client(story_leader(story)));
	story_run_ms(story, 5000);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	/* The same once more, but this time it was never sent. */
	ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 1000000;
	user_update(s1, 3, 2, -1);
	story_run_ms(story, 1000);
	ensemble_conf(story_cluster(story)->ensemble)->lose_request_ppm = 0;
	story_run_ms(story, 5000);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	ck_assert_int_eq(story_count(story, "leader: -task t3 +task t3!2"), 1);
	story_until(story, "w1: starts t2");
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	story_end(story);
}
END_TEST

/* The leader dies at the moment of the update. The next leader finds the task under its new name. */
START_TEST(leader_lost_after_an_update)
{
	configure();
	struct story *story = begin_busy(60000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2, false);
	user_update(s1, 3, 9, -1);
	story_until(story, "leader: -task t3 +task t3!9");
	actor_kill(story_leader(story));
	story_until(story, "other: +claim w1#1 t3");
	ck_assert_int_eq(story_count(story, "other: +claim w1#1 t2"), 0);
	story_end(story);
}
END_TEST

/* The next leader applies the update before it assigns the task. */
START_TEST(update_without_a_leader)
{
	configure();
	struct story *story = begin_busy(1000);
	struct actor *s1 = story_actor(story, "s1");

	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	submit(story, 3, false);
	user_update(s1, 4, 9, 30000);
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_update_knows(s1, 4), "requested");
	cluster_heal(story_cluster(story));
	story_until(story, "w1: starts t4");
	ck_assert_int_eq(story_count(story, "w1: starts t3"), 0);
	ck_assert_str_eq(user_update_knows(s1, 4), "updated");
	story_end(story);
}
END_TEST

/* A task that is both updated and cancelled ends, and no trace of the update request remains. */
START_TEST(update_and_cancel_at_once)
{
	configure();
	struct story *story = begin_busy(20000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 2, false);
	user_update(s1, 2, 9, -1);
	user_cancel(s1, 2);
	user_cancel(s1, 3);
	user_update(s1, 3, 9, -1);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 2), "cancelled");
	ck_assert_str_eq(user_knows(s1, 3), "cancelled");
	ck_assert_int_eq(story_count(story, "w1: starts t2") + story_count(story, "w1: starts t3"), 0);
	story_end(story);
}
END_TEST

/* After an unknown outcome, the submitter finds its token under either name and does not send the task again. */
START_TEST(submit_lookup_during_an_update)
{
	configure();
	struct story *story = begin_busy(30000);
	struct actor *s1 = story_actor(story, "s1");
	char id[64];

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t2");
	client_silence(actor_client(s1), story_cluster(story)->agenda.now_us + 3 * SECOND_US);
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 2, id));
	for (int i = 0; i < 20; i++) {
		person_ask(story_cluster(story), id, i % 2 ? "{\"v\":1,\"priority\":8}" : "{\"v\":1,\"priority\":2}");
		story_run_ms(story, 500);
	}
	ck_assert_str_eq(user_knows(s1, 2), "accepted");
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	story_end(story);
}
END_TEST

/* An update is the only create allowed in a closed segment. The segment is later deleted as usual. */
START_TEST(update_in_a_closed_segment)
{
	configure();
	conf.segment_size = 2;
	struct story *story = begin_busy(10000);
	struct actor *s1 = story_actor(story, "s1");

	submit(story, 4, false);
	user_update(s1, 3, 1, 5000);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(s1, 3), "updated");
	story_until(story, "w1: starts t3");
	ck_assert_int_eq(story_count(story, "w1: starts t5"), 1);
	story_end(story);
}
END_TEST

/* An updated task keeps the record of its earlier attempts. */
START_TEST(update_of_a_task_that_ran_before)
{
	configure();
	struct story *story = begin_busy(40000);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, "w1")); /* it drains, and gives t1 back when its time is over */
	story_run_ms(story, 60000);
	user_update(s1, 1, 7, 30000);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_update_knows(s1, 1), "updated");
	actor_start(story_actor(story, "w1"));
	story_until(story, "w1: starts t1");
	story_until(story, "w1: -claim w1#2 t1 -task t1 -retry t1 +result t1 done");
	story_end(story);
}
END_TEST

/* Requests that change nothing are dropped without any effect. */
START_TEST(empty_updates_are_dropped)
{
	configure();
	struct story *story = begin_busy(5000);
	char id[64];

	submit(story, 1, false);
	person_ask(story_cluster(story), "default.0.abcdefghijkl", "{\"v\":1,\"priority\":8}");
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 2, id));
	static const char *const empty[] = { "", "{\"v\":1}", "{\"v\":1,\"priority\":5}" };
	for (size_t i = 0; i < sizeof empty / sizeof *empty; i++) {
		person_ask(story_cluster(story), id, empty[i]);
		story_run_ms(story, 400);
	}
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t2"), 1);
	ck_assert_int_eq(story_count(story, "leader: -request t2"), 3);
	ck_assert_int_eq(story_count(story, "leader: =task t2"), 1);
	story_end(story);
}
END_TEST

Suite *story_update(void);

Suite *
story_update(void)
{
	Suite *suite = suite_create("update");
	TCase *tcase = tcase_create("update");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, priority_of_a_waiting_task);
	tcase_add_test(tcase, priority_change_keeps_the_position);
	tcase_add_test(tcase, time_limit_of_a_waiting_task);
	tcase_add_loop_test(tcase, time_limit_of_a_running_task, 0, 4);
	tcase_add_test(tcase, time_limit_of_one_task_in_a_batch);
	tcase_add_test(tcase, update_of_a_running_task);
	tcase_add_test(tcase, redundant_update_of_a_running_task);
	tcase_add_test(tcase, redundant_update_of_a_waiting_task);
	tcase_add_test(tcase, update_while_it_is_being_assigned);
	tcase_add_test(tcase, outcome_of_an_update_is_unknown);
	tcase_add_test(tcase, leader_lost_after_an_update);
	tcase_add_test(tcase, update_without_a_leader);
	tcase_add_test(tcase, update_and_cancel_at_once);
	tcase_add_test(tcase, submit_lookup_during_an_update);
	tcase_add_test(tcase, update_in_a_closed_segment);
	tcase_add_test(tcase, update_of_a_task_that_ran_before);
	tcase_add_test(tcase, empty_updates_are_dropped);
	suite_add_tcase(suite, tcase);
	return suite;
}
