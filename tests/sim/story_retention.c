/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of the retention of open failures. small.h lowers their maximum age to three hours. */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/path.h"
#include "core/model/eviction.h"
#include "instants.h"

#define FAILS "\"ends\":\"2\""
#define MINUTE_MS 60000

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct actor *user;

/* Ordinary results expire after a minute. */
static void
begin(void)
{
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":60}");
}

static void
submit(int count, const char *fields)
{
	for (int i = 0; i < count; i++) {
		if (fields)
			user_submit_fields(user, 1, false, fields);
		else
			user_submit(user, 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
		story_run_ms(story, 1000);
	}
}

static struct task_id
id_of(uint64_t serial)
{
	char text[64];
	struct task_id id;

	ck_assert(invariant_accepted(cluster->invariant, serial, text) && id_parse(text, &id));
	return id;
}

static bool
exists(struct node node)
{
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	return tree_find(ensemble_tree(cluster->ensemble), path);
}

/* Returns "x" for each of the first count tasks that has a result, and "-" for the others. */
static const char *
results(int count)
{
	static char text[100];

	for (int i = 0; i < count; i++) {
		const struct task_id id = id_of((uint64_t)i + 1);

		text[i] = exists(node_of_token(NODE_RESULT, id.queue, id.seg, id.token)) ? 'x' : '-';
	}
	text[count] = '\0';
	return text;
}

static void
replace_leader(void)
{
	struct actor *leader = cluster_leader(cluster);

	actor_kill(leader);
	actor_start(leader);
}

/* In the second run, a held task keeps the segment alive. */
START_TEST(failure_is_kept_until_it_is_closed_or_old)
{
	char id[64];

	story_conf(&conf);
	conf.segment_size = 6;
	begin();
	submit(3, FAILS);
	submit(1, NULL);
	const uint64_t held = _i ? user_submit_held(user, 1, false) : 0;

	submit(4, NULL);
	story_run_ms(story, 15 * MINUTE_MS);
	ck_assert_str_eq(results(4), "xxx-");
	replace_leader();
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert_str_eq(results(4), "xxx-");
	ck_assert(invariant_accepted(cluster->invariant, 1, id));
	user_retry(user, id);
	ck_assert(user_dismiss(user, 2));
	story_run_ms(story, (_i ? 15 : 1) * MINUTE_MS);
	ck_assert_str_eq(results(4), "--x-");
	story_run_ms(story, 120 * MINUTE_MS);
	ck_assert_str_eq(results(4), "--x-");
	story_run_ms(story, 90 * MINUTE_MS);
	ck_assert_str_eq(results(4), "----");
	if (held)
		user_release(user, held);
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert(!exists(node_of_segment(NODE_DONE_SEG, "default", 0)));
	story_end(story);
}
END_TEST

/* The first run exceeds the bound on the number, and the second a quarter of the memory budget. */
START_TEST(oldest_failures_go_beyond_the_bounds)
{
	story_conf(&conf);
	conf.segment_size = 2;
	if (_i)
		conf.tree_bytes = 40000;
	else
		conf.failure_count = 8;
	begin();
	submit(30, FAILS);
	submit(4, NULL);
	story_run_ms(story, 5 * MINUTE_MS);
	const char *left = results(30);
	const size_t kept = 30 - strspn(left, "-");

	ck_assert_msg(kept >= 4 && kept <= (_i ? 12 : 8) && !strchr(left + 30 - kept, '-'), "results: %s", left);
	story_end(story);
}
END_TEST

/* One label in each segment closes all members of a job there. */
START_TEST(members_follow_the_label_of_their_job)
{
	char path[PATH_BUFFER];

	story_conf(&conf);
	conf.segment_size = 2;
	conf.fail_ppm = 1000000;
	begin();
	user_submit_job(user, "{'stages':[{'numbers':'1-4','task':{}}]}");
	story_run_ms(story, 5000);
	submit(4, NULL);
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert_str_eq(results(5), "xxxxx");
	struct task_id job = id_of(1);

	job.seg = id_of(2).seg;
	const struct node label = node_label(&job, LABEL_DISMISSED);

	path_write(SIM_ROOT, &label, false, path, sizeof path);
	person_make(cluster, path, "");
	story_run_ms(story, MINUTE_MS);
	ck_assert_str_eq(results(5) + 1, "----");
	ck_assert(!exists(label));
	story_end(story);
}
END_TEST

/* The tokens of tasks that were submitted together resemble those of members, which are not kept. */
START_TEST(skipped_tasks_of_a_batch_are_kept_like_failures)
{
	char id[64], fields[100];

	story_conf(&conf);
	begin();
	submit(1, FAILS ",\"start_in\":5");
	ck_assert(invariant_accepted(cluster->invariant, 1, id));
	snprintf(fields, sizeof fields, "\"after\":[\"%s\"]", id);
	user_submit_fields(user, 2, true, fields);
	submit(1, NULL);
	story_run_ms(story, 15 * MINUTE_MS);
	ck_assert_str_eq(results(4), "xxx-");
	story_end(story);
}
END_TEST

/* Rejected entries take no sequence numbers, so they do not fill the segment as tasks do. */
START_TEST(rejected_inbox_entries_are_bounded)
{
	struct invariant_counts counts;

	story_conf(&conf);
	conf.segment_size = 4;
	conf.failure_count = 8;
	begin();
	for (int i = 0; i < 40; i++) {
		person_inbox(cluster, false);
		story_run_ms(story, 500);
	}
	story_run_ms(story, 5 * MINUTE_MS);
	invariant_counts(cluster->invariant, &counts);
	ck_assert_uint_eq(counts.results, 40);
	ck_assert_uint_ge(counts.retention, 40 - 8 - 4);
	ck_assert_uint_lt(counts.retention, 40 - 4);
	story_end(story);
}
END_TEST

static void
lose_cursor_reads(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	if (actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_GET && request->node.kind == NODE_CURSOR)
		mishap->kind = MISHAP_NOTSENT;
}

static struct rec_cursor
table(void)
{
	return instants_cursor(ensemble_tree(cluster->ensemble), SIM_ROOT, "s");
}

/* The leader cannot write the table for longer than the result would be kept. */
START_TEST(result_is_kept_until_the_table_has_its_outcome)
{
	story_conf(&conf);
	conf.segment_size = 2;
	conf.task_min_us = conf.task_max_us = 5 * SECOND_US;
	begin();
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]}}");
	while (table().live_count == 0)
		story_run_ms(story, 1000);
	const struct task_id id = table().live[0].id;

	cluster->on_request = lose_cursor_reads;
	submit(4, NULL);
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert(exists(node_result(&id)));
	cluster->on_request = NULL;
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert(!exists(node_result(&id)));
	ck_assert_int_eq(table().runs[0].state, STATE_DONE);
	person_end_schedules(cluster);
	story_run_ms(story, 10000);
	story_end(story);
}
END_TEST

/* Returns "x" for each of the first count rows that is an open failure, and "-" for the others. */
static const char *
open_rows(int count)
{
	static char text[100];
	const struct rec_cursor cursor = table();

	for (int i = 0; i < count; i++)
		text[i] = cursor.runs[i].open ? 'x' : '-';
	text[count] = '\0';
	return text;
}

static void
make_node(struct node node, const char *data)
{
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	person_make(cluster, path, data);
}

/* Of eight failed runs, the first is evicted and then dismissed, the second evicted, and the last two are closed. */
START_TEST(evicted_run_stays_an_open_failure)
{
	struct task_id runs[8];

	story_conf(&conf);
	conf.segment_size = 2;
	conf.failure_count = 4;
	begin();
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]," FAILS "}}");
	while (table().run_count < 8 || table().live_count > 0)
		story_run_ms(story, 1000);
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@yearly\",\"task\":{\"argv\":[\"true\"]}}");
	for (int i = 0; i < 8; i++)
		ck_assert(id_parse(table().runs[i].id, &runs[i]));
	submit(4, NULL);
	story_run_ms(story, 10 * MINUTE_MS);
	replace_leader();
	story_run_ms(story, 5 * MINUTE_MS);
	ck_assert(!exists(node_result(&runs[0])) && !exists(node_result(&runs[1])));
	ck_assert_str_eq(open_rows(8), "xxxxxxxx");

	make_node(node_label(&runs[6], LABEL_DISMISSED), "");
	make_node(node_label(&runs[7], LABEL_RETRIED), "");
	/* Later evictions would explain the absence of their results. */
	submit(12, FAILS);
	story_run_ms(story, 10 * MINUTE_MS);
	ck_assert(!exists(node_label(&runs[6], LABEL_DISMISSED)) && !exists(node_label(&runs[7], LABEL_RETRIED)));
	ck_assert_str_eq(open_rows(8), "xxxxxx--");

	const struct node key = eviction_dismissal_node(&runs[0]);

	make_node(node_of_hash(NODE_KEY_DIR, "default", key.hash), "");
	make_node(key, "");
	story_run_ms(story, 3 * MINUTE_MS);
	ck_assert_str_eq(open_rows(8), "-xxxxx--");
	story_run_ms(story, 120 * MINUTE_MS);
	ck_assert_str_eq(open_rows(8), "-xxxxx--");
	story_run_ms(story, 60 * MINUTE_MS);
	ck_assert_str_eq(open_rows(8), "--------");
	person_end_schedules(cluster);
	story_run_ms(story, 10000);
	story_end(story);
}
END_TEST

/* The leader learns of the dismissal only from the label, which it must not delete before it has written the table. */
START_TEST(label_is_kept_until_the_table_has_it)
{
	story_conf(&conf);
	conf.segment_size = 2;
	begin();
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 3600s\",\"task\":{\"argv\":[\"true\"]," FAILS "}}");
	while (table().run_count == 0 || table().live_count > 0)
		story_run_ms(story, 5000);
	struct task_id run;

	ck_assert(id_parse(table().runs[0].id, &run));
	const struct node label = node_label(&run, _i ? LABEL_RETRIED : LABEL_DISMISSED);

	submit(4, NULL);
	story_run_ms(story, 5 * MINUTE_MS);
	make_node(label, "");
	while (!exists(label))
		story_run_ms(story, 1);
	for (int i = 0; i < 6000 && exists(label); i++)
		story_run_ms(story, 10);
	ck_assert(!exists(label));
	ck_assert_str_eq(open_rows(1), "-");
	person_end_schedules(cluster);
	story_run_ms(story, 10000);
	story_end(story);
}
END_TEST

Suite *story_retention(void);

Suite *
story_retention(void)
{
	Suite *suite = suite_create("retention");
	TCase *tcase = tcase_create("retention");

	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, failure_is_kept_until_it_is_closed_or_old, 0, 2);
	tcase_add_loop_test(tcase, oldest_failures_go_beyond_the_bounds, 0, 2);
	tcase_add_test(tcase, members_follow_the_label_of_their_job);
	tcase_add_test(tcase, skipped_tasks_of_a_batch_are_kept_like_failures);
	tcase_add_test(tcase, rejected_inbox_entries_are_bounded);
	tcase_add_test(tcase, result_is_kept_until_the_table_has_its_outcome);
	tcase_add_test(tcase, evicted_run_stays_an_open_failure);
	tcase_add_loop_test(tcase, label_is_kept_until_the_table_has_it, 0, 2);
	suite_add_tcase(suite, tcase);
	return suite;
}
