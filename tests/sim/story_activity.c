/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of the activity that the leader records. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/json.h"

static struct cluster_conf conf;
static struct story *story;
static struct arena arena;

/* The sums of all recorded steps. */
static struct {
	int hours, steps, partial, most_queues;
	struct rec_activity all;
	double most_taken;
} sums;

static void
add_step(const struct rec_step *step)
{
	sums.steps++;
	sums.partial += step->partial;
	sums.most_queues = step->queue_count > sums.most_queues ? step->queue_count : sums.most_queues;
	sums.most_taken = step->slots_used > sums.most_taken ? step->slots_used : sums.most_taken;
	for (int i = 0; i < step->queue_count; i++) {
		sums.all.submitted += step->queues[i].submitted;
		sums.all.done += step->queues[i].done;
		sums.all.failed += step->queues[i].failed;
	}
}

static void
read_activity(void)
{
	const struct znode *parent = tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/history");
	struct record record;
	const char *why;

	memset(&sums, 0, sizeof sums);
	for (const struct znode *hour = parent->children; hour; hour = hour->next, sums.hours++) {
		ck_assert(record_decode(&arena, REC_STEPS, hour->blob->data, hour->blob->len, &record, &why));
		for (int i = 0; i < record.activity.step_count; i++) {
			ck_assert(i == 0 || record.activity.steps[i].start_ms > record.activity.steps[i - 1].start_ms);
			add_step(&record.activity.steps[i]);
		}
	}
	arena_reset(&arena);
}

/* Runs until a second after the end of the current step. */
static void
finish_step(void)
{
	story_run_ms(story,
	    ACTIVITY_STEP_MS - ensemble_time_ms(story_cluster(story)->ensemble) % ACTIVITY_STEP_MS + 1000);
	read_activity();
}

/* Two workers with two slots each. Tasks take ten seconds. */
static void
begin(void)
{
	story_conf(&conf);
	conf.workers = conf.slots = 2;
	conf.task_min_us = conf.task_max_us = 10 * SECOND_US;
	story = story_begin(&conf);
	finish_step();
}

static uint64_t
submit(int count, const char *fields)
{
	return user_submit_fields(story_actor(story, "s1"), count, false, fields);
}

START_TEST(each_task_is_counted_once_and_jobs_and_cancels_are_not)
{
	begin();
	const uint64_t cancelled = submit(1, "\"ends\":\"0\"");
	story_run_ms(story, 1000);
	ck_assert(user_cancel(story_actor(story, "s1"), cancelled));
	submit(5, "\"retries\":1,\"retry_delay\":1,\"ends\":\"1,0\"");
	submit(2, "\"ends\":\"1\"");
	user_submit_job(story_actor(story, "s1"), "{'stages':[{'numbers':'0-2','task':{}}]}");
	finish_step();
	finish_step();
	ck_assert_int_eq(sums.steps, 3);
	ck_assert_int_eq(sums.partial, 0);
	ck_assert_int_eq(sums.all.submitted, 11);
	ck_assert_int_eq(sums.all.done, 8);
	ck_assert_int_eq(sums.all.failed, 2);
	ck_assert(sums.most_taken > 0 && sums.most_taken < 1);
	story_end(story);
}
END_TEST

START_TEST(a_new_leader_recovers_the_ended_tasks_and_marks_the_step)
{
	begin();
	submit(4, "\"ends\":\"0\"");
	finish_step();
	submit(20, "\"ends\":\"0\"");
	story_run_ms(story, 25000);
	actor_kill(story_leader(story));
	finish_step();
	finish_step();
	ck_assert_int_eq(sums.steps, 4);
	ck_assert_int_eq(sums.partial, 1);
	ck_assert_int_eq(sums.all.done, 24);
	story_end(story);
}
END_TEST

START_TEST(steps_without_a_leader_are_missing)
{
	begin();
	submit(4, "\"ends\":\"0\"");
	story_run_ms(story, 1000);
	actor_stop(story_actor(story, "d1"));
	actor_stop(story_actor(story, "d2"));
	finish_step();
	finish_step();
	actor_start(story_actor(story, "d1"));
	finish_step();
	ck_assert_int_eq(sums.steps, 2);
	ck_assert_int_eq(sums.partial, 1);
	ck_assert_int_eq(sums.all.done, 0); /* they belong to a missing step */
	story_end(story);
}
END_TEST

static void
lose_first_write(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	int *writes = context;

	(void)actor;
	if (request->kind == REQ_MULTI && strcmp(request->name, "activity") == 0 && ++*writes == 1)
		mishap->kind = MISHAP_CUT_AFTER;
}

START_TEST(a_lost_reply_does_not_repeat_the_step)
{
	static int writes;

	begin();
	story_cluster(story)->on_request = lose_first_write;
	story_cluster(story)->request_context = &writes;
	submit(4, "\"ends\":\"0\"");
	finish_step();
	finish_step();
	ck_assert_int_eq(writes, 2);
	ck_assert_int_eq(sums.steps, 3);
	ck_assert_int_eq(sums.all.done, 4);
	story_end(story);
}
END_TEST

START_TEST(a_step_names_only_the_busiest_queues)
{
	char name[16], path[64];

	begin();
	for (int i = 0; i < ACTIVITY_QUEUES_MAX + 5; i++) {
		snprintf(name, sizeof name, "q%d", i);
		snprintf(path, sizeof path, SIM_ROOT "/queues/%s/inbox/invalid", name);
		person_create_queue(story_cluster(story), name);
		story_run_ms(story, 1000);
		person_make(story_cluster(story), path, "no task");
	}
	finish_step();
	ck_assert_int_eq(sums.most_queues, ACTIVITY_QUEUES_MAX + 1);
	ck_assert_int_eq(sums.all.failed, ACTIVITY_QUEUES_MAX + 5);
	story_leave(story);
}
END_TEST

START_TEST(the_oldest_hours_are_deleted)
{
	char path[64];

	begin();
	for (int i = 0; i < ACTIVITY_HOURS_KEPT - 1; i++) {
		snprintf(path, sizeof path, SIM_ROOT "/history/1971-01-%02dT%02d", 1 + i / 24, i % 24);
		person_make(story_cluster(story), path, "{\"v\":1}");
	}
	story_run_ms(story, 2 * HOUR_MS);
	read_activity();
	ck_assert_int_eq(sums.hours, ACTIVITY_HOURS_KEPT);
	ck_assert_int_eq(sums.steps, 1 + 2 * ACTIVITY_STEPS);
	story_end(story);
}
END_TEST

Suite *story_activity(void);

Suite *
story_activity(void)
{
	Suite *suite = suite_create("activity");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, each_task_is_counted_once_and_jobs_and_cancels_are_not);
	tcase_add_test(tests, a_new_leader_recovers_the_ended_tasks_and_marks_the_step);
	tcase_add_test(tests, steps_without_a_leader_are_missing);
	tcase_add_test(tests, a_lost_reply_does_not_repeat_the_step);
	tcase_add_test(tests, a_step_names_only_the_busiest_queues);
	tcase_add_test(tests, the_oldest_hours_are_deleted);
	suite_add_tcase(suite, tests);
	return suite;
}
