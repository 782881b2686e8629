/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of dependencies between tasks. */
#include "story.h"

#include <stdio.h>
#include <string.h>

static struct cluster_conf conf;
static struct story *story;

/* Fields of a task that waits for the one with this serial. */
static const char *
waits(const char *word, uint64_t serial)
{
	static char text[100];
	char id[64];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, serial, id));
	snprintf(text, sizeof text, "\"%s\":[\"%s\"]", word, id);
	return text;
}

static void
strike(int how)
{
	struct cluster *cluster = story_cluster(story);
	struct actor *leader = cluster_leader(cluster);

	if (how == 0)
		actor_kill(leader);
	else if (how == 1)
		actor_freeze(leader, cluster->agenda.now_us + 30 * SECOND_US);
	else
		client_cut(actor_client(leader));
}

static void
check_skipped_for(uint64_t serial, uint64_t dependency)
{
	const struct cluster *cluster = story_cluster(story);
	char id[64], text[200];

	ck_assert(invariant_accepted(cluster->invariant, serial, id));
	*strrchr(id, '.') = '/';
	snprintf(text, sizeof text, SIM_ROOT "/queues/default/done/%s", strchr(id, '.') + 1);
	const struct znode *result = tree_find(ensemble_tree(cluster->ensemble), text);

	ck_assert(result && invariant_accepted(cluster->invariant, dependency, id));
	snprintf(text, sizeof text, "\"skipped_for\":\"%s\"", id);
	ck_assert_ptr_nonnull(strstr(result->blob->data, text));
}

/* The leader fails when the first task has ended, or after it deleted a condition but before it received the reply. */
START_TEST(leader_fails_while_dependents_are_released)
{
	story_conf(&conf);
	conf.slots = 1;
	story = story_begin(&conf);
	struct actor *s1 = story_actor(story, "s1");
	char id[64], met[100];

	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = 2 * SECOND_US;
	user_submit_fields(s1, 1, false, "\"ends\":\"0\"");
	story_until(story, "w1: starts t1");
	user_submit_fields(s1, 1, false, waits("after", 1));
	user_submit_fields(s1, 1, false, waits("after_fail", 1));
	story_run_ms(story, 500);
	user_submit_fields(s1, 1, false, waits("after", 3));
	story_run_ms(story, 100);
	user_submit_fields(s1, 1, false, waits("after_any", 4));
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(met, sizeof met, "leader: -after.%s t2", id);
	story_until(story, _i < 3 ? "w1: -claim w1#1 t1 -task t1 +result t1 done" : met);
	strike(_i % 3);
	story_run_ms(story, 60000);
	story_drain(story);
	for (uint64_t serial = 1; serial <= 5; serial++)
		ck_assert_str_eq(user_knows(s1, serial), serial == 3 || serial == 4 ? "skipped" : "done");
	check_skipped_for(3, 1);
	check_skipped_for(4, 3);
	story_end(story);
}
END_TEST

/* A dependency names a missing task, or in the last three runs a missing queue. Only after_any lets the task start. */
START_TEST(dependency_does_not_exist)
{
	static const char *const words[] = { "after", "after_any", "after_fail" };
	const bool starts = _i % 3 == 1;
	char fields[100];

	story_conf(&conf);
	story = story_begin(&conf);
	snprintf(fields, sizeof fields, "\"ends\":\"0\",\"%s\":[\"%s.aaaaaaaaaaaa\"]", words[_i % 3],
	    _i < 3 ? "default.0" : "other.7");
	user_submit_fields(story_actor(story, "s1"), 1, false, fields);
	story_drain(story);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), starts ? "done" : "skipped");
	const struct znode *results =
	    tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/queues/default/done/0");
	const struct znode *result = results->children;
	if (strchr(result->name, '.')) /* its label */
		result = result->next;
	ck_assert(starts || strstr(result->blob->data, "is gone"));
	story_end(story);
}
END_TEST

/* Submits a task with these fields that runs for so many seconds, and waits until it is accepted. */
static void
submit(int seconds, const char *fields)
{
	story_cluster(story)->conf.task_min_us = story_cluster(story)->conf.task_max_us = seconds * SECOND_US;
	user_submit_fields(story_actor(story, "s1"), 1, false, fields);
	story_run_ms(story, 200);
}

static const char *
after_fail_of_two(uint64_t first, uint64_t second)
{
	static char text[200];
	char ids[2][64];

	ck_assert(invariant_accepted(story_cluster(story)->invariant, first, ids[0]));
	ck_assert(invariant_accepted(story_cluster(story)->invariant, second, ids[1]));
	snprintf(text, sizeof text, "\"after_fail\":[\"%s\",\"%s\"]", ids[0], ids[1]);
	return text;
}

static const char *
state_of(uint64_t serial)
{
	return user_knows(story_actor(story, "s1"), serial);
}

/* after_fail waits for both tasks and needs one failure. The leader is killed between their ends in the second half. */
START_TEST(after_fail_needs_all_ends_and_one_failure)
{
	static const struct {
		const char *first, *second, *result;
	} rows[] = {
		{ "\"ends\":\"1\"", "\"ends\":\"0\"", "done" },
		{ "\"ends\":\"0\"", "\"ends\":\"1\"", "done" },
		{ "\"ends\":\"t\"", "\"ends\":\"1\"", "done" },
		{ "\"ends\":\"1\",\"retries\":1,\"retry_delay\":0", "\"ends\":\"0\"", "done" },
		{ "\"ends\":\"0\"", "\"ends\":\"0\"", "skipped" },
	};

	story_conf(&conf);
	conf.slots = 4;
	story = story_begin(&conf);
	submit(60, rows[_i % 5].second);
	submit(2, rows[_i % 5].first);
	submit(1, after_fail_of_two(1, 2));
	story_run_ms(story, 10000);
	if (_i >= 5)
		strike(0);
	story_run_ms(story, 40000);
	ck_assert_str_eq(state_of(3), "accepted");
	story_drain(story);
	ck_assert_str_eq(state_of(3), rows[_i % 5].result);
	story_end(story);
}
END_TEST

/* A rollback must not run for a step that was skipped, or cancelled in the second run. */
START_TEST(skipped_and_cancelled_are_not_failures)
{
	story_conf(&conf);
	story = story_begin(&conf);
	submit(5, "\"ends\":\"1\"");
	submit(1, waits("after", 1));
	submit(1, waits("after_fail", 2));
	submit(1, waits("after_fail", 3));
	if (_i)
		user_cancel(story_actor(story, "s1"), 2);
	story_drain(story);
	ck_assert_str_eq(state_of(2), _i ? "cancelled" : "skipped");
	ck_assert_str_eq(state_of(3), "skipped");
	ck_assert_str_eq(state_of(4), "skipped");
	story_end(story);
}
END_TEST

/* A client that does not expand batches names one in after_any. The task waits for the whole batch. */
START_TEST(after_any_of_a_batch)
{
	char id[64], fields[100];

	story_conf(&conf);
	conf.slots = 2;
	conf.task_min_us = conf.task_max_us = 10 * SECOND_US;
	story = story_begin(&conf);
	user_submit_fields(story_actor(story, "s1"), 3, true, "\"ends\":\"0\"");
	story_run_ms(story, 200);
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 1, id));
	snprintf(fields, sizeof fields, "\"after_any\":[\"%.*s\"]", (int)(strrchr(id, 'x') - id), id);
	submit(10, fields);
	story_until(story, "w1: starts t4");
	story_run_ms(story, 1000);
	ck_assert_str_eq(state_of(3), "done");
	story_end(story);
}
END_TEST

START_TEST(dependencies_are_removed_on_request)
{
	char id[64];

	story_conf(&conf);
	conf.slots = 4;
	story = story_begin(&conf);
	submit(60, "\"ends\":\"0\"");
	submit(60, "\"ends\":\"0\"");
	submit(1, after_fail_of_two(1, 2));
	ck_assert(invariant_accepted(story_cluster(story)->invariant, 3, id));
	person_ask(story_cluster(story), id, "{\"v\":1,\"no_deps\":true}");
	story_run_ms(story, 5000);
	ck_assert_str_eq(state_of(3), "done");
	ck_assert_str_eq(state_of(1), "accepted");
	story_end(story);
}
END_TEST

Suite *story_after(void);

Suite *
story_after(void)
{
	Suite *suite = suite_create("after");
	TCase *tcase = tcase_create("stories");

	tcase_add_loop_test(tcase, leader_fails_while_dependents_are_released, 0, 6);
	tcase_add_loop_test(tcase, dependency_does_not_exist, 0, 6);
	tcase_add_loop_test(tcase, after_fail_needs_all_ends_and_one_failure, 0, 10);
	tcase_add_loop_test(tcase, skipped_and_cancelled_are_not_failures, 0, 2);
	tcase_add_test(tcase, after_any_of_a_batch);
	tcase_add_test(tcase, dependencies_are_removed_on_request);
	tcase_set_timeout(tcase, 60);
	suite_add_tcase(suite, tcase);
	return suite;
}
