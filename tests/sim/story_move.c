/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of tasks that move to another worker: rebalancing, migration and preemption. */
#include "small.h"
#include "story.h"

static struct cluster_conf conf;

/*
 * w1 prefetched two tasks while tasks were short. Now one of them is long, and another worker is idle. In the second
 * run, a waiting task that fits nowhere must not prevent the move.
 */
START_TEST(prefetched_task_behind_a_long_task_moves)
{
	story_conf(&conf);
	struct story *story = story_one_ahead(&conf);

	ck_assert_int_eq(story_count(story, "leader: +claim w1#1 t41 +claim w1#1 t42"), 1);
	if (_i)
		user_submit_fields(story_actor(story, "s1"), 1, false, "\"resources\":{\"gpu\":9}");
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 2500);
	ck_assert_int_eq(story_count(story, "w2: starts t42"), 1);
	if (_i)
		user_cancel(story_actor(story, "s1"), 43);
	story_end(story);
}
END_TEST

/* A worker that starts while tasks are waiting gets one within a second, including its registration. */
START_TEST(a_joining_worker_takes_work_within_a_second)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.slots = 1;
	conf.task_min_us = conf.task_max_us = 60 * SECOND_US;
	struct story *story = story_begin(&conf);

	actor_stop(story_actor(story, "w2"));
	user_submit(story_actor(story, "s1"), 9, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t1");
	story_run_ms(story, 5000);
	actor_start(story_actor(story, "w2"));
	story_run_ms(story, 1000);
	ck_assert_int_eq(story_count(story, "w2: starts t2") + story_count(story, "w2: starts t3"), 1);
	story_end(story);
}
END_TEST

/* A prefetched task does not move to a slot that is reserved for a migrating task. */
START_TEST(prefetched_task_does_not_move_to_a_reserved_slot)
{
	story_conf(&conf);
	conf.workers = 3;
	conf.slots = 1;
	conf.task_min_us = conf.task_max_us = 5000;
	struct story *story = story_begin(&conf);
	struct cluster *cluster = story_cluster(story);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, "w2"));
	actor_stop(story_actor(story, "w3"));
	user_submit(s1, 40, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	cluster->conf.task_min_us = cluster->conf.task_max_us = 60 * SECOND_US;
	user_submit(s1, 2, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "w1: starts t41");
	actor_start(story_actor(story, "w3"));
	story_until(story, "w3: starts t42");
	user_submit(s1, 1, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "s1: +task t43");
	user_migrate(s1, 42, "w2");
	story_run_ms(story, 500);
	story_forget(story);
	actor_start(story_actor(story, "w2"));
	story_until(story, "leader: +order w3#2 requeue");
	/* Shorter than the session timeout, because the loss of w3 would end the reservation. */
	actor_freeze(story_actor(story, "w3"), cluster->agenda.now_us + 5 * SECOND_US);
	story_run_ms(story, 4500);
	ck_assert_int_eq(story_count(story, "leader: +order w1#1 release"), 0);
	story_run_ms(story, 7000);
	ck_assert_int_eq(story_count(story, "w2: starts t42"), 1);
	ck_assert_int_eq(story_count(story, "w3: starts t43"), 1);
	story_end(story);
}
END_TEST

/* ---- moved by somebody ---- */

/* Two workers, and a long task on one of them: its name; *other is that of the other one. */
static struct story *
begin_moving(int slots, const char **on, const char **other)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.slots = slots;
	conf.task_min_us = conf.task_max_us = 600 * SECOND_US;
	struct story *story = story_begin(&conf);

	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 2000);
	*on = story_count(story, "w1: starts t1") ? "w1" : "w2";
	*other = (*on)[1] == '1' ? "w2" : "w1";
	return story;
}

static int
starts(struct story *story, const char *worker, int serial)
{
	char line[32];

	snprintf(line, sizeof line, "%s: starts t%d", worker, serial);
	return story_count(story, line);
}

static int
orders_back(struct story *story)
{
	return story_count(story, "leader: +order w1#1 requeue") + story_count(story, "leader: +order w2#1 requeue");
}

/* The task is stopped, returned and started on the target without using up an attempt. The request is then deleted. */
START_TEST(running_task_moves)
{
	const char *on, *other;
	struct story *story = begin_moving(1, &on, &other);
	struct actor *s1 = story_actor(story, "s1");

	char moved[32];
	snprintf(moved, sizeof moved, "leader: -to.%s t1", other);
	user_migrate(s1, 1, other);
	story_until(story, moved);
	story_run_ms(story, 1000);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "moved");
	ck_assert_int_eq(starts(story, other, 1), 1);
	story_run_ms(story, 60000);
	ck_assert_int_eq(starts(story, on, 1), 1);
	ck_assert_int_eq(starts(story, other, 1), 1);
	story_end(story);
}
END_TEST

/* The task is not stopped while the target worker is absent. It moves when the worker returns, under any leader. */
START_TEST(move_waits_for_an_absent_worker)
{
	const char *on, *other;
	struct story *story = begin_moving(1, &on, &other);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, other));
	story_run_ms(story, 2000);
	user_migrate(s1, 1, other);
	story_run_ms(story, 20000);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "requested");
	ck_assert_int_eq(orders_back(story), 0);
	actor_kill(story_leader(story));
	story_run_ms(story, 30000);
	actor_start(story_actor(story, other));
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "moved");
	ck_assert_int_eq(starts(story, other, 1), 1);
	story_end(story);
}
END_TEST

/*
 * The task is not stopped while the target is full. The next free slot there is reserved for it, ahead of waiting
 * tasks.
 */
START_TEST(moves_to_the_next_free_slot)
{
	const char *on, *other;
	struct story *story = begin_moving(1, &on, &other);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 4, false, 9, CLASS_EXCLUSIVE);
	story_run_ms(story, 2000);
	ck_assert_int_eq(starts(story, other, 2), 1);
	user_migrate(s1, 1, other);
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "requested");
	ck_assert_int_eq(orders_back(story), 0);
	user_cancel(s1, 2);
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_migrate_knows(s1, 1), "moved");
	ck_assert_int_eq(starts(story, other, 1), 1);
	ck_assert_int_eq(starts(story, on, 3), 1); /* where it was */
	for (uint64_t i = 3; i <= 5; i++)
		user_cancel(s1, i);
	story_end(story);
}
END_TEST

/* A waiting task waits for its target although another worker is idle, until the move is withdrawn or redirected. */
START_TEST(waiting_task_is_bound_to_its_target)
{
	const char *on, *other;
	struct story *story = begin_moving(1, &on, &other);
	struct actor *s1 = story_actor(story, "s1");

	actor_stop(story_actor(story, other));
	story_run_ms(story, 2000);
	user_submit(s1, 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	for (uint64_t i = 2; i <= 4; i++)
		user_migrate(s1, i, other);
	story_run_ms(story, 1000);
	user_cancel(s1, 1);
	story_run_ms(story, 20000);
	ck_assert_int_eq(starts(story, on, 2) + starts(story, on, 3) + starts(story, on, 4), 0);
	user_migrate(s1, 3, NULL);
	story_run_ms(story, 2000);
	ck_assert_int_eq(starts(story, on, 3), 1);
	user_cancel(s1, 3);
	user_migrate(s1, 4, on);
	story_run_ms(story, 10000);
	ck_assert_str_eq(user_migrate_knows(s1, 4), "moved");
	ck_assert_int_eq(starts(story, on, 4), 1);
	actor_start(story_actor(story, other));
	story_run_ms(story, 10000);
	ck_assert_int_eq(starts(story, other, 2), 1);
	story_end(story);
}
END_TEST

/* A held task does not move until it is released. */
START_TEST(held_task_moves_later)
{
	const char *on, *other;
	struct story *story = begin_moving(1, &on, &other);
	struct actor *s1 = story_actor(story, "s1");

	user_hold(s1, 1);
	story_run_ms(story, 1000);
	user_migrate(s1, 1, other);
	story_run_ms(story, 10000);
	ck_assert_int_eq(starts(story, other, 1), 0);
	user_release(s1, 1);
	story_run_ms(story, 10000);
	ck_assert_int_eq(starts(story, other, 1), 1);
	story_end(story);
}
END_TEST

/* ---- giving way ---- */

/* One worker, full of long tasks that give way; one of them is more urgent than the others. */
static struct story *
begin_full(void)
{
	story_conf(&conf);
	conf.workers = 1;
	conf.slots = 3;
	conf.task_min_us = conf.task_max_us = 200 * SECOND_US;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT, CLASS_PREEMPTIBLE);
	user_submit(s1, 1, false, PRIORITY_DEFAULT - 1, CLASS_PREEMPTIBLE);
	user_submit(s1, 1, false, PRIORITY_DEFAULT - 2, CLASS_EXCLUSIVE);
	story_run_ms(story, 2000);
	ck_assert_int_eq(starts(story, "w1", 1) + starts(story, "w1", 2) + starts(story, "w1", 3), 3);
	return story;
}

/*
 * A task that has waited long gets the slot of the least urgent preemptible task only. The preempted task runs again
 * later.
 */
START_TEST(least_urgent_task_is_preempted)
{
	struct story *story = begin_full();
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, 9, CLASS_EXCLUSIVE);
	story_run_ms(story, PREEMPT_AFTER_MS - 1000);
	ck_assert_int_eq(orders_back(story), 0);
	story_run_ms(story, 12000);
	ck_assert_int_eq(starts(story, "w1", 4), 1);
	ck_assert_int_eq(story_count(story, "leader: +order w1#1 requeue"), 1);
	ck_assert_int_eq(story_count(story, "w1: -claim w1#1 t2 -order w1#1 requeue +retry t2"), 1);
	story_drain(story);
	ck_assert_int_eq(starts(story, "w1", 1), 1);
	ck_assert_int_eq(starts(story, "w1", 2), 2);
	ck_assert_str_eq(user_knows(s1, 2), "done");
	story_end(story);
}
END_TEST

/* The time that a task waited under the previous leader counts towards preemption. */
START_TEST(waiting_time_survives_a_failover)
{
	struct story *story = begin_full();
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, 9, CLASS_EXCLUSIVE);
	story_run_ms(story, PREEMPT_AFTER_MS - 2000);
	actor_kill(story_leader(story));
	story_run_ms(story, PREEMPT_AFTER_MS + 4000); /* the session of the old one ends after ten seconds */
	ck_assert_int_eq(story_count(story, "other: +order w1#1 requeue"), 1);
	story_run_ms(story, 8000);
	ck_assert_int_eq(starts(story, "w1", 4), 1);
	story_drain(story);
	story_end(story);
}
END_TEST

/* No task is preempted for a task of equal priority, or for one that would still not fit. */
START_TEST(no_useless_preemption)
{
	struct story *story = begin_full();
	struct actor *s1 = story_actor(story, "s1");

	user_submit(s1, 1, false, PRIORITY_DEFAULT - 1, CLASS_EXCLUSIVE);
	story_run_ms(story, 2 * PREEMPT_AFTER_MS);
	ck_assert_int_eq(orders_back(story), 0);
	story_drain(story);
	story_end(story);
}
END_TEST

Suite *story_move(void);

Suite *
story_move(void)
{
	Suite *suite = suite_create("move");
	TCase *tcase = tcase_create("move");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, prefetched_task_behind_a_long_task_moves, 0, 2);
	tcase_add_test(tcase, a_joining_worker_takes_work_within_a_second);
	tcase_add_test(tcase, prefetched_task_does_not_move_to_a_reserved_slot);
	tcase_add_test(tcase, running_task_moves);
	tcase_add_test(tcase, move_waits_for_an_absent_worker);
	tcase_add_test(tcase, moves_to_the_next_free_slot);
	tcase_add_test(tcase, waiting_task_is_bound_to_its_target);
	tcase_add_test(tcase, held_task_moves_later);
	tcase_add_test(tcase, least_urgent_task_is_preempted);
	tcase_add_test(tcase, waiting_time_survives_a_failover);
	tcase_add_test(tcase, no_useless_preemption);
	suite_add_tcase(suite, tcase);
	return suite;
}
