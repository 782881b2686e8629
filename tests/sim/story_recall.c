/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios in which the pause of a queue recalls prefetched tasks (core/leader/recall.c). In every run, actor.c checks
 * that no worker starts a task after it has read the recall.
 */
#include <stdio.h>
#include <string.h>

#include "story.h"

#define TASKS 2000
#define SHORT_US 2000 /* a worker prefetches several transactions' worth of such tasks */

static struct cluster_conf conf;
static struct story *story;

static void
set_task_us(int64_t us)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = us;
}

static int
count_lines_with(const char *part)
{
	int count = 0;

	for (int i = 0; i < story_lines(story); i++)
		count += strstr(story_line(story, i), part) != NULL;
	return count;
}

static int
count_prefetched(void)
{
	struct worker_view view;

	worker_view(actor_worker(story_actor(story, "w1")), &view);
	return view.unstarted;
}

static void
submit(const char *queue, int priority, int count, const char *fields)
{
	const struct wanted wanted = { .count = count,
		.batch = true,
		.priority = priority,
		.queue = queue,
		.asks = fields,
		.says_class = fields };

	user_submit_as(story_actor(story, "s1"), &wanted);
}

/* The only worker has run 40 short tasks, and so asks for more than it has slots. Further tasks take a minute. */
static void
begin_prefetching(int slots)
{
	story_conf(&conf);
	conf.slots = slots;
	conf.several_queues = true;
	story = story_begin(&conf);
	person_create_queue(story_cluster(story), "second");
	set_task_us(SHORT_US);
	submit(NULL, PRIORITY_DEFAULT, 40, NULL);
	story_drain(story);
	set_task_us(MINUTE_US);
	story_forget(story);
}

static void
set_dispatchers_up(bool up)
{
	struct cluster *cluster = story_cluster(story);

	for (int i = 0; i < cluster->conf.dispatchers; i++)
		(up ? actor_start : actor_kill)(cluster->actors[i]);
}

/* Short tasks have become slow. The variants lose the leader before the pause, or after its first orders. */
START_TEST(pause_recalls_all_prefetched_tasks)
{
	begin_prefetching(2);
	set_task_us(SHORT_US);
	submit(NULL, PRIORITY_DEFAULT, TASKS, NULL);
	while (count_prefetched() <= 150)
		story_run_ms(story, 1);
	set_task_us(500000);
	if (_i == 1)
		set_dispatchers_up(false);
	person_pause(story_cluster(story), "{}");
	if (_i == 2) {
		for (int steps = 0; steps < 1000 && !count_lines_with(" release"); steps++)
			ck_assert(cluster_run(story_cluster(story), story_cluster(story)->agenda.now_us + 50));
		set_dispatchers_up(false);
	}
	if (_i) {
		story_run_ms(story, 1000);
		ck_assert_int_gt(count_prefetched(), 20);
		set_dispatchers_up(true);
	}
	story_run_ms(story, 2000);
	const int started = count_lines_with(": starts ");

	ck_assert_int_eq(count_prefetched(), 0);
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_lines_with(": starts "), started);

	set_task_us(SHORT_US);
	person_pause(story_cluster(story), "");
	story_drain(story);
	ck_assert_int_eq(count_lines_with(": starts "), TASKS);
	story_end(story);
}
END_TEST

/* Also a task that can run on no other worker, or that is preemptible. The running task gets no order. */
START_TEST(pause_recalls_the_task_behind_a_running_one)
{
	static const char *const fields[] = { NULL, ",\"on\":\"w1\"", ",\"preemptible\":true" };

	begin_prefetching(1);
	submit(NULL, PRIORITY_DEFAULT, 2, fields[_i]);
	story_run_ms(story, 100);
	ck_assert_int_eq(count_prefetched(), 1);
	person_pause(story_cluster(story), "{}");
	story_run_ms(story, 300000);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 41), "done");
	ck_assert_int_eq(count_lines_with(": starts "), 1);
	ck_assert_int_eq(count_lines_with("+order"), 1);
	person_pause(story_cluster(story), "");
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t42"), 1);
	story_end(story);
}
END_TEST

/* An order would keep the running task from being preempted, although it is the least urgent of the claims. */
START_TEST(pause_leaves_running_tasks_and_other_queues_alone)
{
	begin_prefetching(1);
	submit(NULL, 1, 1, ",\"preemptible\":true");
	story_until(story, "w1: starts t41");
	submit("second", 2, 1, NULL);
	story_run_ms(story, 100);
	ck_assert_int_eq(count_prefetched(), 1);
	person_pause(story_cluster(story), "{}");
	story_until(story, "w1: starts t42");
	ck_assert_int_eq(count_lines_with(" release"), 0);
	person_pause(story_cluster(story), "");
	story_end(story);
}
END_TEST

START_TEST(pause_leaves_prefetched_hooks_alone)
{
	begin_prefetching(1);
	user_submit_fields(story_actor(story, "s1"), 1, false, "\"ends\":\"d2\",\"on_done\":\"D\",\"on_end\":\"E\"");
	story_run_ms(story, 500);
	ck_assert_int_eq(count_prefetched(), 1);
	person_pause(story_cluster(story), "{}");
	story_drain(story);
	ck_assert_int_eq(count_lines_with(": starts "), 3);
	ck_assert_int_eq(count_lines_with(" release"), 0);
	story_end(story);
}
END_TEST

Suite *story_recall(void);

Suite *
story_recall(void)
{
	Suite *suite = suite_create("recall");
	TCase *tcase = tcase_create("recall");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, pause_recalls_all_prefetched_tasks, 0, 3);
	tcase_add_loop_test(tcase, pause_recalls_the_task_behind_a_running_one, 0, 3);
	tcase_add_test(tcase, pause_leaves_running_tasks_and_other_queues_alone);
	tcase_add_test(tcase, pause_leaves_prefetched_hooks_alone);
	suite_add_tcase(suite, tcase);
	return suite;
}
