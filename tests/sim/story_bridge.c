/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios of prefetching (core/leader/prefetch.c). Two workers prefetch enough short tasks to keep working when the
 * leader's machine disappears, and this must not delay other tasks.
 */
#include <stdio.h>
#include <string.h>

#include "story.h"

#define TASK_MS 50
#define TASKS 1000 /* 25 s of work */

static void
set_task_ms(struct story *story, int64_t ms)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = ms * 1000;
}

static int
waits_at(struct story *story, const char *worker)
{
	struct worker_view view;

	worker_view(actor_worker(story_actor(story, worker)), &view);
	return view.unstarted;
}

/* Many tasks were just submitted. */
static struct story *
begin_line(int slots)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.workers = 3;
	conf.dispatchers = 2;
	conf.slots = slots;
	conf.session_timeout_ms = 3000;
	conf.lost_after_ms = 5000;
	struct story *story = story_begin(&conf);
	actor_stop(story_actor(story, "w3"));
	set_task_ms(story, TASK_MS);
	for (int i = 0; i < TASKS * slots; i += 250)
		user_submit(story_actor(story, "s1"), 250, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	return story;
}

/* ... and the workers have had the time to get theirs. */
static struct story *
begin_bridge(int slots)
{
	struct story *story = begin_line(slots);

	story_run_ms(story, 3000);
	ck_assert_int_ge(waits_at(story, "w1"), 75 * slots);
	ck_assert_int_ge(waits_at(story, "w2"), 75 * slots);
	return story;
}

static int
starts_in(struct story *story, int64_t ms)
{
	int count = 0;

	story_forget(story);
	story_run_ms(story, ms);
	for (int i = 0; i < story_lines(story); i++)
		count += strstr(story_line(story, i), ": starts ") != NULL;
	return count;
}

START_TEST(workers_keep_running_without_a_leader)
{
	struct story *story = begin_bridge(1);

	actor_kill(story_leader(story));
	for (int second = 0; second < 10; second++) {
		int count = starts_in(story, 1000);

		ck_assert_msg(count >= 30, "only %d tasks were started in second %d", count, second);
	}
	story_end(story);
}
END_TEST

static void
expect_start(struct story *story, const struct wanted *wanted, int64_t ms)
{
	char line[2][32];

	story_forget(story);
	uint64_t serial = user_submit_as(story_actor(story, "s1"), wanted);
	story_run_ms(story, ms);
	for (int i = 0; i < 2; i++)
		snprintf(line[i], sizeof line[i], "w%d: starts t%llu", i + 1, (unsigned long long)serial);
	ck_assert_int_eq(story_count(story, line[0]) + story_count(story, line[1]), 1);
}

/* The workers return their prefetched tasks, so that newly submitted tasks get their turn. */
START_TEST(prefetch_does_not_delay_other_tasks)
{
	static const struct {
		int priority;
		const char *asks;
		/* workers are given a second's work at a time, and have more at one moment than at another */
		int64_t after_ms;
	} others[] = { { 5, ",\"group\":\"other\"", 0 }, { 9, ",\"group\":\"other\"", 0 }, { 9, NULL, 0 },
		{ 9, NULL, 250 }, { 9, NULL, 500 }, { 9, NULL, 750 } };
	const struct wanted wanted = {
		.count = 1, .priority = others[_i].priority, .asks = others[_i].asks, .says_class = others[_i].asks
	};
	struct story *story = begin_bridge(2);

	story_run_ms(story, others[_i].after_ms);
	expect_start(story, &wanted, 200);
	story_end_large(story);
}
END_TEST

/* Tasks that arrive while the workers are still being assigned prefetched tasks are not delayed either. */
START_TEST(other_tasks_arrive_during_prefetch)
{
	const struct wanted wanted = { .count = 1, .priority = 5, .asks = ",\"group\":\"other\"", .says_class = true };
	struct story *story = begin_line(2);

	story_run_ms(story, 30 + 2 * _i);
	expect_start(story, &wanted, 500);
	story_leave(story);
}
END_TEST

START_TEST(queue_pause_stops_prefetched_tasks)
{
	struct story *story = begin_bridge(1);

	person_pause(story_cluster(story), "{}");
	story_run_ms(story, 1500);
	ck_assert_int_eq(starts_in(story, 5000), 0);
	person_pause(story_cluster(story), "");
	story_end(story);
}
END_TEST

/* A new worker must not start tasks from the end of the queue before those that other workers have prefetched. */
START_TEST(new_worker_keeps_the_queue_order)
{
	struct story *story = begin_bridge(1);

	actor_start(story_actor(story, "w3"));
	story_until(story, "w3: +worker w3 +folder w3#2 +live w3#2-1");
	story_run_ms(story, 500);
	ck_assert_int_le(waits_at(story, "w1"), 2);
	ck_assert_int_le(waits_at(story, "w2"), 2);
	story_end(story);
}
END_TEST

/* One prefetched task is long, so the tasks behind it move to the other worker. */
START_TEST(tasks_behind_a_long_task_move)
{
	struct story *story = begin_bridge(1);

	set_task_ms(story, 300000);
	while (starts_in(story, 10) == 0)
		;
	set_task_ms(story, TASK_MS);
	story_run_ms(story, 12000);
	ck_assert_int_le(waits_at(story, "w1") < waits_at(story, "w2") ? waits_at(story, "w1") : waits_at(story, "w2"),
	    2);
	story_end(story);
}
END_TEST

static void
no_segments_yet(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if (actor && actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_LIST &&
	    request->node.kind == NODE_TASKS)
		*mishap = (struct mishap){ .kind = MISHAP_REFUSED, .rc = RC_OTHER, .failed_op = -1 };
}

/*
 * The next leader has read a segment in advance and found a claim in it. The claim is returned before the leader
 * processes the segment.
 */
START_TEST(task_is_returned_during_takeover)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.segment_size = 2;
	struct story *story = story_one_ahead(&conf);
	struct cluster *cluster = story_cluster(story);

	cluster->conf.task_min_us = cluster->conf.task_max_us = 5000;
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_MIN, CLASS_EXCLUSIVE); /* closes the segment of t42 */
	story_run_ms(story, 35000);
	cluster->on_request = no_segments_yet;
	actor_kill(story_leader(story));
	story_run_ms(story, 15000);
	actor_stop(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	cluster->on_request = NULL;
	actor_start(story_actor(story, "w2"));
	story_until(story, "w2: starts t42");
	story_leave(story);
}
END_TEST

Suite *story_bridge(void);

Suite *
story_bridge(void)
{
	Suite *suite = suite_create("bridge");
	TCase *tcase = tcase_create("bridge");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, workers_keep_running_without_a_leader);
	tcase_add_loop_test(tcase, prefetch_does_not_delay_other_tasks, 0, 6);
	tcase_add_loop_test(tcase, other_tasks_arrive_during_prefetch, 0, 25);
	tcase_add_test(tcase, queue_pause_stops_prefetched_tasks);
	tcase_add_test(tcase, new_worker_keeps_the_queue_order);
	tcase_add_test(tcase, tasks_behind_a_long_task_move);
	tcase_add_test(tcase, task_is_returned_during_takeover);
	suite_add_tcase(suite, tcase);
	return suite;
}
