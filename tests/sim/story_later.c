/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of start times and start deadlines. */
#include "story.h"

#include <string.h>

#include "codec/path.h"
#include "codec/time.h"

static struct cluster_conf conf;

static struct story *
begin(void)
{
	story_conf(&conf);
	conf.slots = 1;
	return story_begin(&conf);
}

static int64_t
servers_ms(struct story *story)
{
	return ensemble_time_ms(story_cluster(story)->ensemble);
}

/* "\"start_at\":\"...\"": in so many ms by the servers' clock. */
static const char *
in_ms(struct story *story, const char *field, int64_t ms)
{
	static char text[64];
	char time[25];

	time_write(servers_ms(story) + ms, time);
	snprintf(text, sizeof text, "\"%s\":\"%s\"", field, time);
	return text;
}

/* The leader dies in the second in which the task is due. The next leader starts the task once. */
START_TEST(leader_dies_at_the_start_time)
{
	struct story *story = begin();

	user_submit_fields(story_actor(story, "s1"), 1, false, in_ms(story, "start_at", 60000));
	story_run_ms(story, 59000);
	actor_kill(story_leader(story));
	story_run_ms(story, 900);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w2: starts t1"), 0);
	story_run_ms(story, 30000);
	story_drain(story);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w2: starts t1"), 1);
	story_end(story);
}
END_TEST

/* The task starts according to the servers' clock. After a forward jump of hours, it starts a minute later. */
START_TEST(server_clock_changes_while_a_task_waits)
{
	struct story *story = begin();
	const int64_t jump_ms = _i ? 6 * 3600000 : -20000;

	user_submit_fields(story_actor(story, "s1"), 1, false, in_ms(story, "start_at", _i ? 5 * 3600000 : 60000));
	story_run_ms(story, 1000);
	ensemble_jump(story_cluster(story)->ensemble, jump_ms);
	invariant_jumped(story_cluster(story)->invariant);
	/* reports tell of the new time */
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, _i ? 50000 : 75000);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w2: starts t1"), 0);
	story_run_ms(story, _i ? 90000 : 10000);
	ck_assert_int_eq(story_count(story, "w1: starts t1") + story_count(story, "w2: starts t1"), 1);
	story_drain(story);
	story_end(story);
}
END_TEST

/*
 * No worker is free in time, and there is no leader at the deadline. The next leader ends the task without assigning
 * it.
 */
START_TEST(start_deadline_passes_without_a_leader)
{
	struct story *story = begin();
	struct actor *leader = story_leader(story), *s1 = story_actor(story, "s1");

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 30000000;
	user_submit(s1, 4, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 1000);
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 100000;
	user_submit_fields(s1, 1, false, in_ms(story, "start_by", 10000));
	story_run_ms(story, 9000);
	actor_kill(leader);
	story_run_ms(story, 30000);
	story_drain(story);
	ck_assert_str_eq(user_knows(s1, 5), "expired");
	ck_assert_int_eq(story_count(story, "w1: starts t5") + story_count(story, "w2: starts t5"), 0);
	story_end(story);
}
END_TEST

/*
 * An operator deletes one task's condition and another task entirely, in a closed segment that the leader never
 * watched.
 */
START_TEST(condition_and_task_deleted_by_hand)
{
	struct task_id id;
	char accepted[64], path[PATH_BUFFER];

	story_conf(&conf);
	conf.slots = 1;
	conf.segment_size = 2;
	struct story *story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	struct cluster *cluster = story_cluster(story);

	const int64_t at_ms = servers_ms(story) + 10 * 3600000;
	user_submit_fields(s1, 2, false, in_ms(story, "start_at", 10 * 3600000));
	story_run_ms(story, 500);
	user_submit(s1, 4, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 30000);
	actor_kill(story_leader(story));
	story_run_ms(story, 30000);
	ck_assert(invariant_accepted(cluster->invariant, 1, accepted) && id_parse(accepted, &id));
	const struct node node =
	    node_condition(id.queue, id.seg, id.token, (struct condition){ CONDITION_AT, at_ms, NULL });
	path_write(SIM_ROOT, &node, false, path, sizeof path);
	person_delete(cluster, path);
	story_run_ms(story, 3000);
	ck_assert_str_eq(user_knows(s1, 1), "done");
	person_remove(cluster, 2);
	story_until(story, "other: stamp done default/0 -segment default/0");
	story_end(story);
}
END_TEST

Suite *story_later(void);

Suite *
story_later(void)
{
	Suite *suite = suite_create("later");
	TCase *tcase = tcase_create("later");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, leader_dies_at_the_start_time);
	tcase_add_loop_test(tcase, server_clock_changes_while_a_task_waits, 0, 2);
	tcase_add_test(tcase, start_deadline_passes_without_a_leader);
	tcase_add_test(tcase, condition_and_task_deleted_by_hand);
	suite_add_tcase(suite, tcase);
	return suite;
}
