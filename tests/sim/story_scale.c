/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of autoscaling: slots_wanted and idle-exit. */
#include "story.h"

#define IDLE_MS 60000
#define HOUR_US (3600 * SECOND_US)

static struct cluster_conf conf;

/* Begins without workers. w1 has 4 slots and 2 GPUs when it starts. */
static struct story *
begin(void)
{
	story_conf(&conf);
	conf.workers = 1;
	conf.slots = 4;
	conf.task_min_us = conf.task_max_us = HOUR_US;
	struct story *story = story_begin(&conf);
	actor_stop(story_actor(story, "w1"));
	story_run_ms(story, 1000);
	return story;
}

static void
submit(struct story *story, int count, const char *fields)
{
	user_submit_fields(story_actor(story, "s1"), count, true, fields);
}

static void
keep_wanted(void *wanted, const struct queue_view *view)
{
	*(int64_t *)wanted = view->slots_wanted;
}

static int64_t
slots_wanted(struct story *story)
{
	int64_t wanted = -1;

	story_run_ms(story, 2000);
	dispatcher_each_queue(actor_dispatcher(story_leader(story)), 0, keep_wanted, &wanted);
	return wanted;
}

static const struct {
	const char *fields;
	int without_worker, with_worker;
} demands[] = {
	{ "\"nice\":1", 10, 6 },
	{ "\"cpus\":3", 30, 27 },
	{ "\"cpus\":0.25", 3, 0 },
	{ "\"cpus\":8", 80, 80 },
	{ "\"resources\":{\"gpu\":1}", 10, 8 },
	{ "\"spread\":{\"worker\":1}", 10, 9 },
	{ "\"limits\":{\"db\":3},\"cpus\":2", 6, 2 },
	{ "\"mutex\":[\"db\"]", 1, 0 },
	{ "\"start_in\":3600", 0, 0 },
	{ "\"where\":\"worker==w1\"", 0, 0 },
	{ "\"where\":\"zone==asia\"", 10, 10 },
};

START_TEST(slots_wanted_by_ten_tasks)
{
	struct story *story = begin();

	ck_assert_int_eq(slots_wanted(story), 0);
	submit(story, 10, demands[_i].fields);
	ck_assert_int_eq(slots_wanted(story), demands[_i].without_worker);
	actor_start(story_actor(story, "w1"));
	ck_assert_int_eq(slots_wanted(story), demands[_i].with_worker);
	story_leave(story);
}
END_TEST

START_TEST(classes_share_limits)
{
	struct story *story = begin();

	submit(story, 2, "\"limits\":{\"db\":3},\"cpus\":2");
	submit(story, 2, "\"limits\":{\"db\":3},\"cpus\":2,\"group\":\"b\"");
	submit(story, 5, "\"cpus\":2");
	ck_assert_int_eq(slots_wanted(story), 2 * (3 + 5));
	person_make(story_cluster(story), SIM_ROOT "/limits/db", "{\"v\":1,\"max\":1}");
	ck_assert_int_eq(slots_wanted(story), 2 * (1 + 5));
	person_configure(story_cluster(story), "default", "{\"v\":1,\"limit\":3}");
	ck_assert_int_eq(slots_wanted(story), 2 * 3);
	actor_start(story_actor(story, "w1"));
	ck_assert_int_eq(slots_wanted(story), 2 * 1);
	person_pause(story_cluster(story), "{}");
	ck_assert_int_eq(slots_wanted(story), 0);
	story_leave(story);
}
END_TEST

START_TEST(held_and_pinned_tasks_want_no_slots)
{
	struct story *story = begin();
	struct actor *user = story_actor(story, "s1");

	actor_start(story_actor(story, "w1"));
	submit(story, 7, "\"nice\":1");
	ck_assert_int_eq(slots_wanted(story), 3);
	ck_assert(user_hold(user, 7));
	ck_assert_int_eq(slots_wanted(story), 2);
	ck_assert(user_migrate(user, 6, "w1"));
	ck_assert_int_eq(slots_wanted(story), 1);
	story_leave(story);
}
END_TEST

START_TEST(a_task_stuck_behind_another_wants_a_slot)
{
	story_conf(&conf);
	struct story *story = story_one_ahead(&conf);

	ck_assert_int_eq(slots_wanted(story), 1);
	actor_start(story_actor(story, "w2"));
	ck_assert_int_eq(slots_wanted(story), 0);
	story_end(story);
}
END_TEST

START_TEST(pending_uploads_are_not_idle_time)
{
	struct story *story = begin();
	struct actor *worker = story_actor(story, "w1");

	story_cluster(story)->conf.idle_exit_ms = IDLE_MS;
	actor_start(worker);
	story_run_ms(story, IDLE_MS - 1000);
	worker_set_uploads(actor_worker(worker), UPLOADS_STALLED);
	story_run_ms(story, 3 * IDLE_MS);
	ck_assert(actor_up(worker));
	worker_set_uploads(actor_worker(worker), UPLOADS_NONE);
	actor_event(worker, &(struct core_event){ .kind = EV_TICK });
	story_run_ms(story, IDLE_MS + 1000);
	ck_assert(!actor_up(worker));
	story_end(story);
}
END_TEST

START_TEST(idle_time_counts_from_the_last_task)
{
	struct story *story = begin();
	struct actor *worker = story_actor(story, "w1");

	story_cluster(story)->conf.idle_exit_ms = IDLE_MS;
	actor_start(worker);
	story_run_ms(story, IDLE_MS - 1000);
	submit(story, 1, "\"nice\":1");
	story_run_ms(story, HOUR_US / 1000 + IDLE_MS - 1000);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "done");
	ck_assert(actor_up(worker));
	story_run_ms(story, 2000);
	ck_assert(!actor_up(worker));
	ck_assert_ptr_null(tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/workers/w1"));
	ck_assert_ptr_null(tree_find(ensemble_tree(story_cluster(story)->ensemble), SIM_ROOT "/roster/w1"));
	story_end(story);
}
END_TEST

/* A task is submitted in each millisecond around the exit. It runs exactly once, before the exit or after it. */
START_TEST(idle_exit_loses_no_task)
{
	int before = 0, returned = 0, after = 0;

	for (int offset_ms = -40; offset_ms < 40; offset_ms++) {
		struct story *story = begin();
		struct cluster *cluster = story_cluster(story);
		struct actor *worker = story_actor(story, "w1");

		cluster->conf.task_min_us = cluster->conf.task_max_us = 1000;
		cluster->conf.idle_exit_ms = 5000;
		actor_start(worker);
		story_run_ms(story, 5000 + offset_ms);
		submit(story, 1, "\"mode\":\"at-most-once\"");
		story_run_ms(story, 2000);
		before += actor_up(worker);
		after += !actor_up(worker);
		returned += !actor_up(worker) && story_count(story, "leader: +claim w1#2 t1");
		if (!actor_up(worker))
			actor_start(worker);
		story_run_ms(story, 2000);
		ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "done");
		ck_assert_int_eq(story_count(story, "w1: starts t1"), 1);
		story_end(story);
	}
	ck_assert_msg(before && returned && after > returned, "%d %d %d", before, returned, after);
}
END_TEST

/* A worker with a key for one queue registers once a leader has created its assignment znode. */
START_TEST(queue_worker_waits_for_a_leader)
{
	struct story *story = begin();
	struct cluster *cluster = story_cluster(story);
	const struct znode *assign = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/assign");

	cluster->conf.with_queue_key = "w1";
	cluster->conf.task_min_us = cluster->conf.task_max_us = 1000;
	for (int i = 0; i < conf.dispatchers; i++)
		actor_stop(cluster->actors[i]);
	story_run_ms(story, 1000);
	actor_start(story_actor(story, "w1"));
	submit(story, 1, "\"nice\":1");
	story_run_ms(story, 5000);
	ck_assert_ptr_null(assign->children);
	actor_start(cluster->actors[0]);
	story_run_ms(story, 2000);
	ck_assert_str_eq(user_knows(story_actor(story, "s1"), 1), "done");
	story_end(story);
}
END_TEST

Suite *story_scale(void);

Suite *
story_scale(void)
{
	Suite *suite = suite_create("scale");
	TCase *tests = tcase_create("all");

	tcase_set_timeout(tests, 60);
	tcase_add_loop_test(tests, slots_wanted_by_ten_tasks, 0, sizeof demands / sizeof *demands);
	tcase_add_test(tests, classes_share_limits);
	tcase_add_test(tests, queue_worker_waits_for_a_leader);
	tcase_add_test(tests, held_and_pinned_tasks_want_no_slots);
	tcase_add_test(tests, a_task_stuck_behind_another_wants_a_slot);
	tcase_add_test(tests, pending_uploads_are_not_idle_time);
	tcase_add_test(tests, idle_time_counts_from_the_last_task);
	tcase_add_test(tests, idle_exit_loses_no_task);
	suite_add_tcase(suite, tests);
	return suite;
}
