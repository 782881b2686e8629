/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios with hooks. hooks.h checks each transaction; these check which hook tasks are created, and when. */
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/time.h"
#include "hooks.h"
#include "story.h"

#define HOOKS SIM_ROOT "/queues/default/hooks"
#define FAILS "\"ends\":\"1\","
#define SCHEDULE(fields) "{\"v\":1,\"times\":\"@every 10s\",\"task\":{\"argv\":[\"true\"]," fields "}}"
#define SEEN_MAX 128

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct actor *user;
/* The hook tasks that have been created. */
static struct arena arena;
static struct seen {
	const char *path;
	struct task_spec spec;
} seen[SEEN_MAX];
static int seen_count;

static void
note_task(const struct znode *task)
{
	const char *why;

	if (!task->blob || !strstr(task->blob->data, "\"hook_of\":"))
		return;
	for (int i = 0; i < seen_count; i++)
		if (strcmp(seen[i].path, task->path) == 0)
			return;
	ck_assert_int_lt(seen_count, SEEN_MAX);
	seen[seen_count].path = arena_string(&arena, task->path);
	ck_assert(task_decode_strict(&arena, task->blob->data, task->blob->len, &seen[seen_count++].spec, &why));
}

static void
on_commit(void *context, struct actor *actor)
{
	const struct znode *tasks = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/tasks");

	(void)context;
	if (actor_kind(actor) != ACTOR_DISPATCHER || !tasks)
		return;
	for (const struct znode *segment = tasks->children; segment; segment = segment->next)
		for (const struct znode *task = segment->children; task; task = task->next)
			if (task->name[0] == '9')
				note_task(task);
}

static void
begin_as_configured(void)
{
	story = story_begin(&conf);
	cluster = story_cluster(story);
	cluster->on_commit = on_commit;
	user = story_actor(story, "s1");
	seen_count = 0;
}

static void
begin(void)
{
	story_conf(&conf);
	conf.task_min_us = conf.task_max_us = 100000;
	begin_as_configured();
}

static void
end(void)
{
	story_end(story);
	arena_free(&arena);
}

/* Counts the hook tasks for that command or target whose input contains text. */
static int
count_tasks(const char *action, const char *text)
{
	int count = 0;

	for (int i = 0; i < seen_count; i++)
		count += strcmp(seen[i].spec.argv[2], action) == 0 && strstr(seen[i].spec.input, text);
	return count;
}

static int64_t
count_events(const char *action)
{
	int64_t count = 0;

	for (int i = 0; i < seen_count; i++)
		count += strcmp(seen[i].spec.argv[2], action) == 0 ? hooks_count_events(seen[i].spec.input) : 0;
	return count;
}

static bool
has_records(void)
{
	const struct znode *hooks = tree_find(ensemble_tree(cluster->ensemble), HOOKS);

	return hooks && hooks->children;
}

static bool
has_hook_task(void)
{
	return seen_count > 0;
}

/* Stops at the moment of the commit, before anyone has a reply. */
static void
run_until(bool (*condition)(void))
{
	for (int64_t limit_us = cluster->agenda.now_us + 200 * SECOND_US; !condition(); agenda_step(&cluster->agenda))
		ck_assert(cluster->agenda.now_us < limit_us && !cluster_broken(cluster));
}

START_TEST(each_end_fires_its_hooks)
{
	const char *hooks = "\"on_fail\":\"F\",\"on_done\":\"D\",\"on_end\":\"E\"";
	char past[25];

	begin();
	time_write(ensemble_time_ms(cluster->ensemble) + 1000, past);
	user_submit_fields(user, 2, true, hooks);
	user_submit_fields(user, 1, false, arena_printf(&arena, FAILS "%s", hooks));
	user_submit_fields(user, 1, false, arena_printf(&arena, FAILS "\"retries\":2,%s", hooks));
	user_submit_fields(user, 1, false, arena_printf(&arena, "\"ends\":\"t\",\"time_limit\":1.0,%s", hooks));
	const uint64_t cancelled =
	    user_submit_fields(user, 1, false, arena_printf(&arena, "\"start_in\":50,%s", hooks));
	user_submit_as(user,
	    &(struct wanted){
		.count = 1, .hold = true, .asks = arena_printf(&arena, ",\"start_by\":\"%s\",%s", past, hooks) });
	story_run_ms(story, 3000);
	ck_assert(user_cancel(user, cancelled));
	story_drain(story);
	ck_assert_int_eq(count_tasks("D", "\"state\":\"done\""), 2);
	ck_assert_int_eq(count_tasks("F", "RetriesExhausted"), 1);
	ck_assert_int_eq(count_tasks("F", "\"state\":\"timeout\""), 1);
	ck_assert_int_eq(count_tasks("F", "\"state\":\"expired\""), 1);
	ck_assert_int_eq(count_tasks("F", ""), 4);
	ck_assert_int_eq(count_tasks("E", ""), 6);
	ck_assert_int_eq(seen_count, 12);
	end();
}
END_TEST

START_TEST(lost_worker_fires_the_hook)
{
	begin();
	cluster->conf.task_min_us = cluster->conf.task_max_us = 20 * SECOND_US;
	user_submit_as(user, &(struct wanted){ .count = 1, .class = CLASS_ONCE, .asks = ",\"on_fail\":\"F\"" });
	story_run_ms(story, 1000);
	actor_kill_both(story_actor(story, story_count(story, "w1: starts t1") ? "w1" : "w2"));
	story_run_ms(story, 90000);
	ck_assert_int_eq(count_tasks("F", "\"state\":\"lost\""), 1);
	cluster_heal(cluster);
	story_drain(story);
	end();
}
END_TEST

/* The leader is killed or loses its connection, right after the record or right after the hook task was created. */
START_TEST(hook_task_is_created_once)
{
	begin();
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\",\"notify\":[\"mailto:a\"]");
	run_until(_i & 1 ? has_hook_task : has_records);
	if (_i & 2)
		actor_kill(cluster_leader(cluster));
	else
		client_cut(actor_client(cluster_leader(cluster)));
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_tasks("F", ""), 1);
	ck_assert_int_eq(count_tasks("mailto:a", ""), 1);
	ck_assert(!has_records());
	end();
}
END_TEST

/* Both the setting and its removal reach the workers. Hook tasks that fail fire nothing. */
START_TEST(queue_hooks_cover_all_tasks)
{
	begin();
	user_submit_fields(user, 4, false, FAILS "\"name\":\"before\"");
	story_drain(story);
	person_configure(cluster, "default", "{\"on_fail\":\"Q\"}");
	story_run_ms(story, 100);
	cluster->conf.fail_ppm = 1000000;
	user_submit_fields(user, 3, true, FAILS "\"on_fail\":\"F\"");
	/* For these, the worker creates a hook record only if it knows the queue's hook. */
	user_submit_fields(user, 2, false, FAILS "\"name\":\"during\"");
	story_run_ms(story, 60000);
	person_configure(cluster, "default", "{}");
	story_run_ms(story, 100);
	user_submit_fields(user, 4, false, FAILS "\"name\":\"after\"");
	story_drain(story);
	ck_assert_int_eq(count_tasks("Q", ""), 5);
	ck_assert_int_eq(count_tasks("F", ""), 3);
	ck_assert_int_eq(seen_count, 8);
	end();
}
END_TEST

START_TEST(hook_runs_in_a_paused_and_full_queue)
{
	begin();
	cluster->conf.task_min_us = cluster->conf.task_max_us = 5 * SECOND_US;
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\"");
	user_submit_fields(user, 1, false, "\"start_in\":3");
	story_run_ms(story, 1000);
	person_pause(cluster, "{}");
	person_configure(cluster, "default", "{\"waiting_max\":1}");
	story_run_ms(story, 20000);
	ck_assert_int_eq(seen_count, 1);
	ck_assert_ptr_null(tree_find(ensemble_tree(cluster->ensemble), seen[0].path));
	ck_assert_str_eq(user_knows(user, 2), "accepted");
	person_configure(cluster, "default", "{}");
	person_pause(cluster, "");
	story_drain(story);
	end();
}
END_TEST

/* In the second run, the leader is killed while it holds a digest. */
START_TEST(storm_gives_a_digest)
{
	begin();
	for (int i = 0; i < 4; i++)
		user_submit_fields(user, 100, true,
		    FAILS "\"name\":\"x\","
			  "\"notify\":[\"mailto:a\",\"https://b\"]");
	run_until(has_records);
	story_run_ms(story, 100);
	ck_assert_int_eq(seen_count, 2);
	story_run_ms(story, 5000);
	ck_assert(has_records());
	if (_i)
		actor_kill(cluster_leader(cluster));
	story_run_ms(story, 300000);
	ck_assert(!has_records());
	ck_assert_int_eq(count_events("mailto:a"), 400);
	ck_assert_int_eq(count_events("https://b"), 400);
	ck_assert_int_ge(count_tasks("mailto:a", "\"omitted\""), 1);
	ck_assert_int_le(count_tasks("mailto:a", ""), _i ? 7 : 5);
	/* After a quiet time, the next failure is sent at once. */
	story_run_ms(story, 900000);
	user_submit_fields(user, 1, false, FAILS "\"notify\":[\"mailto:a\"]");
	story_run_ms(story, 1000);
	ck_assert_int_eq(count_events("mailto:a"), 401);
	end();
}
END_TEST

static void
end_schedule(void)
{
	person_schedule(cluster, "s", "{\"times\":\"@yearly\",\"task\":{\"argv\":[\"true\"]},\"removed\":true}");
	story_run_ms(story, 300000);
	ck_assert(!has_records());
	end();
}

/* The failure is remembered across a change of the leader, and removed with the schedule. */
START_TEST(schedule_reports_recovery)
{
	begin();
	person_schedule(cluster, "s", SCHEDULE("\"notify\":[\"mailto:a\"]"));
	story_run_ms(story, 25000);
	ck_assert_int_eq(seen_count, 0);
	person_schedule(cluster, "s", SCHEDULE(FAILS "\"notify\":[\"mailto:a\"]"));
	run_until(has_hook_task);
	person_schedule(cluster, "s", SCHEDULE("\"notify\":[\"mailto:a\"]"));
	actor_stop(cluster_leader(cluster));
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_tasks("mailto:a", "\"state\":\"failed\""), 1);
	ck_assert_int_eq(count_tasks("mailto:a", "{\"event\":\"recovered\",\"queue\":\"default\",\"schedule\":\"s\""),
	    1);
	ck_assert_int_eq(count_events("mailto:a"), 2);
	person_schedule(cluster, "s", SCHEDULE(FAILS "\"notify\":[\"mailto:a\"]"));
	story_run_ms(story, 11000);
	run_until(has_records);
	story_run_ms(story, 1000);
	ck_assert(strstr(tree_find(ensemble_tree(cluster->ensemble), HOOKS)->children->name, "s.ScheduleFailed."));
	end_schedule();
}
END_TEST

START_TEST(schedule_reports_missed_runs)
{
	begin();
	person_configure(cluster, "default", "{\"notify\":[\"mailto:q\"]}");
	story_run_ms(story, 15000 - ensemble_time_ms(cluster->ensemble) % 10000);
	person_schedule(cluster, "s", SCHEDULE("\"on_fail\":\"F\""));
	story_run_ms(story, 10000);
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	story_run_ms(story, 40000);
	actor_start(story_actor(story, "d1"));
	story_run_ms(story, 4000);
	ck_assert_int_eq(count_tasks("mailto:q",
			     "\"event\":\"missed\",\"queue\":\"default\",\"schedule\":\"s\",\"missed\":3,"),
	    1);
	story_run_ms(story, 20000);
	ck_assert_int_eq(count_tasks("mailto:q", "\"recovered\""), 1);
	ck_assert_int_eq(count_events("mailto:q"), 2);
	end_schedule();
}
END_TEST

/* ---- problems ---- */

#define NOTIFY "\"notify\":[\"mailto:a\"]"
#define DAY_MS 86400000LL

static void
set_run_time(int64_t ms)
{
	cluster->conf.task_min_us = cluster->conf.task_max_us = ms * 1000;
}

static void
change_leader(void)
{
	struct actor *leader = cluster_leader(cluster);

	actor_kill(leader);
	story_run_ms(story, 30000);
	actor_start(leader);
	story_run_ms(story, 30000);
}

static bool
has_recovery(void)
{
	return count_tasks("mailto:a", "\"recovered\"");
}

/* Runs until the condition holds, and replaces the leader before it has the reply. */
static void
change_leader_at(bool (*condition)(void))
{
	run_until(condition);
	change_leader();
}

START_TEST(failing_schedule_is_reported_once_to_each_target)
{
	begin();
	person_schedule(cluster, "s", SCHEDULE(FAILS NOTIFY));
	change_leader_at(has_hook_task);
	story_run_ms(story, 900000); /* it becomes overdue too */
	ck_assert_int_eq(count_tasks("mailto:a", "\"ended\""), 1);
	ck_assert_int_eq(count_tasks("mailto:a", "\"problem\""), 1);
	person_schedule(cluster, "s", SCHEDULE(FAILS "\"notify\":[\"mailto:a\",\"mailto:b\"]"));
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_tasks("mailto:a", "\"ended\""), 2); /* the change has ended the silence */
	ck_assert_int_eq(count_events("mailto:b"), 1);
	person_schedule(cluster, "s", SCHEDULE(NOTIFY));
	story_run_ms(story, 65000); /* until the middle between two runs */
	ck_assert(has_recovery() && !has_records());
	ck_assert_int_eq(count_events("mailto:b"), 1);
	end_schedule();
}
END_TEST

/* The failures have made the schedule overdue long before a run hangs. */
START_TEST(hang_after_failures_is_reported)
{
	begin();
	person_schedule(cluster, "s", "{\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]," FAILS NOTIFY "}}");
	story_run_ms(story, 900000);
	ck_assert_int_eq(count_tasks("mailto:a", "ScheduleOverdue"), 1);
	set_run_time(1000000);
	story_run_ms(story, 61000);
	set_run_time(100);
	story_run_ms(story, 900000);
	ck_assert_int_eq(count_tasks("mailto:a", "ScheduleOverdue"), 2);
	story_run_ms(story, 100000);
	end_schedule();
}
END_TEST

/* A run hangs. The leader changes when the record has been written, or when it has become a task. */
START_TEST(hanging_run_is_reported_once)
{
	begin();
	set_run_time(550000);
	person_schedule(cluster, "s", "{\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]," NOTIFY "}}");
	story_run_ms(story, 61000);
	set_run_time(100);
	story_run_ms(story, 200000);
	ck_assert_int_eq(seen_count, 0);
	change_leader_at(_i ? has_hook_task : has_records);
	change_leader();
	ck_assert_int_eq(count_tasks("mailto:a", "\"ScheduleOverdue\""), 1);
	ck_assert_int_eq(count_tasks("mailto:a", "\"worker\":\"w"), 1);
	change_leader_at(has_recovery);
	story_run_ms(story, 900000);
	ck_assert_int_eq(count_events("mailto:a"), 2);
	end_schedule();
}
END_TEST

START_TEST(hanging_run_is_reported_after_missed_ones)
{
	begin();
	person_schedule(cluster, "s", SCHEDULE(NOTIFY));
	story_run_ms(story, 25000 - ensemble_time_ms(cluster->ensemble) % 10000);
	actor_kill(story_actor(story, "d1"));
	actor_kill(story_actor(story, "d2"));
	story_run_ms(story, 40000);
	set_run_time(300000);
	actor_start(story_actor(story, "d1"));
	story_run_ms(story, 120000);
	ck_assert_int_eq(count_tasks("mailto:a", "\"event\":\"missed\""), 1);
	ck_assert_int_eq(count_tasks("mailto:a", "\"ScheduleOverdue\""), 1);
	set_run_time(100);
	story_run_ms(story, 300000);
	ck_assert(has_recovery());
	end_schedule();
}
END_TEST

START_TEST(crash_loop_and_its_end_are_reported_once)
{
	begin();
	user_submit_fields(user, 1, false, FAILS "\"restart\":\"always\"," NOTIFY);
	change_leader_at(_i ? has_hook_task : has_records);
	for (int i = 0; i < 5; i++)
		change_leader();
	/* A held service no longer crashes, but it has not recovered. */
	ck_assert(user_hold(user, 1));
	story_run_ms(story, 200000);
	ck_assert(user_release(user, 1));
	ck_assert_int_eq(count_tasks("mailto:a", "\"exit\":1"), 1);
	ck_assert_int_eq(count_events("mailto:a"), 1);
	set_run_time(DAY_MS);
	run_until(has_recovery);
	set_run_time(100);
	change_leader();
	change_leader();
	ck_assert_int_eq(count_events("mailto:a"), 2);
	ck_assert(!has_records() && user_cancel(user, 1));
	end();
}
END_TEST

START_TEST(store_without_an_instance_is_reported)
{
	begin();
	person_configure(cluster, "default", "{" NOTIFY "}");
	person_write(cluster, "/zkq/store", "{}");
	person_make(cluster, "/zkq/store/s1", "{}");
	story_run_ms(story, 60000);
	ck_assert_int_eq(count_events("mailto:a"), 0);
	person_delete(cluster, "/zkq/store/s1");
	change_leader_at(has_hook_task);
	ck_assert_int_eq(count_tasks("mailto:a", "\"StoreDown\""), 1);
	person_delete(cluster, "/zkq/store");
	person_make(cluster, "/zkq/store", "");
	story_run_ms(story, 100000);
	ck_assert(!has_records());
	end();
}
END_TEST

/* The list of problems shows only the first task of the class, which has no target. */
START_TEST(task_without_a_worker_is_reported)
{
	begin();
	user_submit_fields(user, 1, false, "\"where\":\"gone\"");
	user_submit_fields(user, 2, true, "\"where\":\"gone\"," NOTIFY);
	change_leader_at(has_hook_task);
	story_run_ms(story, 300000);
	ck_assert_int_eq(count_events("mailto:a"), 2);
	for (uint64_t task = 1; task <= 3; task++)
		ck_assert(user_cancel(user, task));
	story_run_ms(story, 100000);
	ck_assert(!has_records());
	ck_assert_int_eq(count_events("mailto:a"), 2);
	end();
}
END_TEST

/* A task that fits beside no service is reported. A reservation that keeps slots idle is a problem without an alert. */
START_TEST(task_without_room_is_reported_only_beside_a_service)
{
	struct arena problems = { 0 };

	story_conf(&conf);
	conf.workers = 1;
	conf.slots = 2;
	conf.task_min_us = conf.task_max_us = 120 * MINUTE_US;
	begin_as_configured();
	person_configure(cluster, "default", "{\"v\":1," NOTIFY "}");
	user_submit_fields(user, 1, false, _i ? "\"restart\":\"always\"" : "\"name\":\"endless\"");
	story_run_ms(story, 1000);
	cluster->conf.task_min_us = cluster->conf.task_max_us = SECOND_US;
	user_submit_fields(user, 1, false, "\"cpus\":2");
	story_run_ms(story, 10 * 60000);
	user_submit_fields(user, 1, false, "\"name\":\"small\"");
	story_run_ms(story, 60 * 60000);
	struct actor *leader = cluster_leader(cluster);
	const struct problem *problem = dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader), &problems);

	ck_assert(problem && !problem->next);
	ck_assert_str_eq(problem_code_word(problem->code), _i ? "NoMatch" : "ReservationStalled");
	ck_assert_int_eq(count_events("mailto:a"), _i);
	ck_assert(user_cancel(user, 1));
	story_run_ms(story, 100000);
	arena_free(&problems);
	end();
}
END_TEST

static int
count_running(void)
{
	struct worker_view view;
	int count = 0;

	for (int i = 1; i <= conf.workers; i++) {
		worker_view(actor_worker(story_actor(story, arena_printf(&arena, "w%d", i))), &view);
		count += (int)view.running;
	}
	return count;
}

/* More notifications than the workers take, and hook commands, are due in a full cluster. */
START_TEST(notifications_run_beyond_the_slots)
{
	char soon[25];

	begin();
	set_run_time(60000);
	user_submit_fields(user, conf.workers * conf.slots, true, "\"name\":\"long\"");
	story_run_ms(story, 5000);
	time_write(ensemble_time_ms(cluster->ensemble) + 1000, soon);
	const int count = conf.workers * NOTIFICATIONS_PER_WORKER + 1;

	for (int i = 0; i < count; i++)
		user_submit_fields(user, 1, false,
		    arena_printf(&arena, "\"start_by\":\"%s\",\"on_fail\":\"F\",\"notify\":[\"mailto:%d\"]", soon, i));
	story_run_ms(story, 40000);
	ck_assert_int_eq(seen_count, 2 * count);
	ck_assert_int_eq(count_running(), conf.workers * (conf.slots + NOTIFICATIONS_PER_WORKER));
	set_run_time(100);
	end();
}
END_TEST

/*
 * The worker is lost twice while it sends a notification. In the first run, it restarts at once and returns its claims;
 * in the second, the leader revokes them. A suspect could not run beside the service.
 */
START_TEST(notification_is_never_a_suspect)
{
	story_conf(&conf);
	conf.workers = 1;
	conf.task_min_us = conf.task_max_us = 600 * MINUTE_US;
	begin_as_configured();
	struct actor *worker = story_actor(story, "w1");

	user_submit_as(user,
	    &(struct wanted){
		.count = 1, .priority = PRIORITY_DEFAULT, .asks = ",\"restart\":\"always\"", .says_class = true });
	user_submit_fields(user, 1, false, "\"time_limit\":1,\"notify\":[\"mailto:a\"]");
	story_run_ms(story, 20000);
	ck_assert_int_eq(seen_count, 1);
	for (int losses = 0; losses < 2; losses++) {
		ck_assert_int_eq(count_running(), 2);
		actor_kill_both(worker);
		story_run_ms(story, _i ? 90000 : 100);
		actor_start(worker);
		story_run_ms(story, 10000);
	}
	ck_assert_int_eq(count_running(), 2);
	story_leave(story);
	arena_free(&arena);
}
END_TEST

/* A storm of one name leaves room for other names. A storm of names is counted, and waits for its interval. */
START_TEST(full_digest_counts)
{
	const int names = _i ? 600 : 20;

	begin();
	user_submit_fields(user, 200, true, FAILS NOTIFY ",\"name\":\"x\"");
	for (int i = 0; i < names; i++)
		user_submit_fields(user, 1, false, arena_printf(&arena, FAILS NOTIFY ",\"name\":\"n%d-%080d\"", i, 0));
	story_run_ms(story, 1200000);
	for (int i = 0; i < names && !_i; i++)
		ck_assert_int_eq(count_tasks("mailto:a", arena_printf(&arena, "\"n%d-", i)), 1);
	ck_assert_int_eq(count_events("mailto:a"), 200 + names);
	ck_assert_int_le(seen_count, 5);
	end();
}
END_TEST

/* ---- the last message ---- */

#define SLOW "\"notify\":[\"mailto:slow\"]"

/* Counts the results that contain text. */
static int
count_results(const char *text)
{
	const struct znode *done = tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/done");
	int count = 0;

	for (const struct znode *segment = done->children; segment; segment = segment->next)
		for (const struct znode *result = segment->children; result; result = result->next)
			count += result->blob && strstr(result->blob->data, text);
	return count;
}

/* One digest has the failures of two schedules and of a task. One schedule recovers before that is delivered. */
START_TEST(newer_message_replaces_undelivered_one)
{
	begin();
	story_run_ms(story, 20000 - ensemble_time_ms(cluster->ensemble) % 10000 - 1000);
	person_schedule(cluster, "s", SCHEDULE(FAILS SLOW));
	person_schedule(cluster, "t", SCHEDULE(FAILS SLOW));
	user_submit_fields(user, 1, false, FAILS SLOW);
	run_until(has_hook_task);
	user_submit_fields(user, 1, false, FAILS SLOW ",\"name\":\"plain\"");
	story_run_ms(story, 4000);
	ck_assert_int_eq(seen_count, 2);
	ck_assert_int_eq(hooks_count_events(seen[1].spec.input), 3);
	person_schedule(cluster, "s", SCHEDULE(SLOW));
	if (_i)
		actor_kill(cluster_leader(cluster));
	story_run_ms(story, 200000);
	ck_assert_int_eq(count_results("replaced by a newer message"), 1);
	ck_assert_int_eq(seen_count, 4);
	ck_assert_int_eq(hooks_count_events(seen[2].spec.input), 2);
	ck_assert(strstr(seen[2].spec.input, "\"plain\"") && strstr(seen[2].spec.input, "\"schedule\":\"t\""));
	ck_assert(strstr(seen[3].spec.input, "\"recovered\""));
	person_schedule(cluster, "t", "{\"times\":\"@yearly\",\"task\":{\"argv\":[\"true\"]},\"removed\":true}");
	end_schedule();
}
END_TEST

/* More schedules fail than a digest holds. Each is named, and no message starts before its interval has ended. */
START_TEST(schedules_are_never_only_counted)
{
	const int count = 150;
	int delayed = 0;

	begin();
	for (int i = 0; i < count; i++)
		person_schedule(cluster, arena_printf(&arena, "s%d-%055d", i, 0),
		    "{\"v\":1,\"times\":\"@every 100s\",\"task\":{\"argv\":[\"true\"]," FAILS NOTIFY "}}");
	story_run_ms(story, 190000);
	ck_assert_int_eq(count_events("mailto:a"), count);
	ck_assert_int_eq(count_tasks("mailto:a", "\"omitted\""), 0);
	for (int i = 0; i < seen_count; i++)
		delayed += seen[i].spec.when.at_ms != 0;
	ck_assert_int_gt(delayed, 0);
	ck_assert_int_le(seen_count - delayed, 4);
	person_end_schedules(cluster);
	end_schedule();
}
END_TEST

/* The job goes on, or is cancelled after its report, or before. The leader changes in between. */
START_TEST(job_notifies_once_at_its_first_failure)
{
	begin();
	const uint64_t job = user_submit_job(user,
	    "{'notify':['mailto:a'],'on_fail':'F','stages':[{'numbers':'0','task':{'label':'backup','ends':'1'}},"
	    "{'numbers':'1','task':{'ends':'1,1,0','retries':2,'retry_delay':100,'retry_max_delay':100}}]}");

	story_run_ms(story, _i == 2 ? 500 : 7000);
	ck_assert_int_eq(count_tasks("mailto:a", "\"stage\":\"backup\""), _i != 2);
	if (_i != 2)
		change_leader();
	ck_assert_int_eq(count_tasks("F", ""), 0);
	if (_i)
		ck_assert(user_cancel(user, job));
	story_run_ms(story, 400000);
	ck_assert_int_eq(count_events("mailto:a"), 1);
	ck_assert_int_eq(count_tasks("F", ""), 1);
	ck_assert(!has_records());
	end();
}
END_TEST

/* Each run fails with one of several errors. */
START_TEST(new_cause_is_reported_once_an_hour)
{
	begin();
	cluster->conf.fail_ppm = 1000000;
	cluster->conf.fails_variously = true;
	person_schedule(cluster, "s", "{\"v\":1,\"times\":\"@every 60s\",\"task\":{\"argv\":[\"true\"]," NOTIFY "}}");
	story_run_ms(story, 3000000);
	ck_assert_int_eq(count_events("mailto:a"), 3);
	ck_assert_int_eq(count_tasks("mailto:a", "ScheduleOverdue"), 1);
	change_leader();
	ck_assert_int_eq(count_events("mailto:a"), 3);
	story_run_ms(story, 3000000);
	ck_assert_int_eq(count_events("mailto:a"), 4);
	end_schedule();
}
END_TEST

/* The user dismisses the run that was reported, which is no longer the last one. */
START_TEST(dismissal_ends_the_silence)
{
	struct task_id id;
	char path[PATH_BUFFER];

	begin();
	person_schedule(cluster, "s", SCHEDULE(FAILS NOTIFY));
	story_run_ms(story, 45000);
	ck_assert_int_eq(count_events("mailto:a"), 1);
	ck_assert(id_parse(seen[0].spec.hook_of, &id));
	const struct node label = node_label(&id, LABEL_DISMISSED);

	path_write(SIM_ROOT, &label, false, path, sizeof path);
	person_make(cluster, path, "");
	story_run_ms(story, 100000);
	ck_assert_int_eq(count_events("mailto:a"), 2);
	end_schedule();
}
END_TEST

/* In the second run, the schedule is not created again, and its cursor must go. */
START_TEST(recreated_schedule_waits)
{
	const char *cursor = SIM_ROOT "/queues/default/cursors/s";

	begin();
	set_run_time(200000);
	person_schedule(cluster, "s", SCHEDULE(NOTIFY));
	story_run_ms(story, 15000);
	set_run_time(100);
	person_schedule(cluster, "s", "{\"times\":\"@yearly\",\"task\":{\"argv\":[\"true\"]},\"removed\":true}");
	change_leader();
	ck_assert_ptr_null(tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default/schedules/s"));
	if (!_i)
		person_schedule(cluster, "s", SCHEDULE("\"name\":\"new\""));
	story_run_ms(story, 100000);
	ck_assert_int_eq(count_results("\"new\""), 0);
	story_run_ms(story, 150000);
	ck_assert_int_eq(count_results("\"new\"") > 0, !_i);
	ck_assert_int_eq(tree_find(ensemble_tree(cluster->ensemble), cursor) != NULL, !_i);
	end_schedule();
}
END_TEST

START_TEST(full_store_is_reported)
{
	const char *path = _i ? "/zkq/queues/default/storekeys" : "/zkq/store/s1";

	begin();
	person_configure(cluster, "default", "{" NOTIFY "}");
	person_write(cluster, "/zkq/store", "{}");
	person_make(cluster, "/zkq/store/s1", "{}");
	story_run_ms(story, 60000);
	person_write(cluster, path, "{\"problem\":\"the disk is full\"}");
	change_leader_at(has_hook_task);
	ck_assert_int_eq(count_tasks("mailto:a", "the disk is full"), 1);
	person_write(cluster, path, "{}");
	story_run_ms(story, 100000);
	ck_assert(!has_records());
	end();
}
END_TEST

/* ---- damage and forgery ---- */

/* A record that is invalid or cannot be deleted, and a missing parent, only delay the others. */
START_TEST(damaged_hooks_do_not_block)
{
	begin();
	person_make(cluster, HOOKS "/0.aaaaaaaaaaaa", "nonsense");
	story_run_ms(story, 1000);
	ck_assert(!has_records());
	person_delete(cluster, HOOKS);
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\"");
	story_run_ms(story, 70000);
	ck_assert_int_eq(count_tasks("F", ""), 1);
	actor_freeze(cluster_leader(cluster), cluster->agenda.now_us + 2 * SECOND_US);
	person_make(cluster, HOOKS "/0.bbbbbbbbbbbb", "{\"events\":[{\"id\":\"x\"}]}");
	person_make(cluster, HOOKS "/0.bbbbbbbbbbbb/child", "");
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\"");
	story_run_ms(story, 10000);
	ck_assert_int_eq(count_tasks("F", ""), 2);
	person_delete(cluster, HOOKS "/0.bbbbbbbbbbbb/child");
	story_run_ms(story, 61000);
	ck_assert(!has_records());
	end();
}
END_TEST

static void
refuse_signing_key(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	if (actor_kind(actor) == ACTOR_DISPATCHER && request->kind == REQ_GET && request->node.kind == NODE_SIGNING_KEY)
		*mishap = (struct mishap){ .kind = MISHAP_REFUSED, .rc = *(enum rc *)context, .failed_op = -1 };
}

/*
 * A leader that cannot read the signing key still assigns tasks, but it neither creates unsigned ones (signatures.h
 * checks that) nor rejects genuine hook records. It catches up when the key is readable again.
 */
START_TEST(leader_waits_for_the_signing_key)
{
	enum rc errors[] = { RC_NOAUTH, RC_INVALID, RC_NONODE };

	begin();
	cluster->on_request = refuse_signing_key;
	cluster->request_context = &errors[_i];
	actor_kill(cluster_leader(cluster));
	story_run_ms(story, 40000);
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\"");
	const uint64_t held = user_submit_held(user, 1, false);
	person_inbox(cluster, true);
	person_schedule(cluster, "s", SCHEDULE("\"on_done\":\"D\""));
	story_run_ms(story, 1000);
	ck_assert(user_update(user, held, -1, 60000));
	story_run_ms(story, 25000);
	ck_assert_str_ne(user_update_knows(user, held), "updated");
	ck_assert(has_records());
	ck_assert_int_eq(seen_count, 0);
	cluster->on_request = NULL;
	ck_assert(user_release(user, held));
	story_run_ms(story, 15000);
	ck_assert_int_eq(count_tasks("F", ""), 1);
	ck_assert_int_gt(count_tasks("D", ""), 0);
	end_schedule();
}
END_TEST

/* Creates a hook record, as a stolen worker key could. actions are JSON members; id is that of the event. */
static void
forge_record(const char *name, const char *actions, const char *id)
{
	person_make(cluster, arena_printf(&arena, HOOKS "/%s", name),
	    arena_printf(&arena, "{%s,\"state\":\"failed\",\"events\":[{\"id\":\"%s\"}]}", actions, id));
}

START_TEST(worker_forges_hook)
{
	begin();
	user_submit_fields(user, 1, false, FAILS "\"on_fail\":\"F\"");
	run_until(has_records);
	const struct znode *genuine = tree_find(ensemble_tree(cluster->ensemble), HOOKS)->children;
	const char *name = arena_string(&arena, genuine->name), *sig = strstr(genuine->blob->data, "\"sig\":");

	sig = arena_copy(&arena, sig, strlen(sig) - 1);
	story_drain(story);
	forge_record("0.aaaaaaaaaaaa", "\"commands\":[\"evil\"]", "default.0.aaaaaaaaaaaa");
	forge_record("0.bbbbbbbbbbbb", "\"notify\":[\"mailto:evil\"]", "default.0.bbbbbbbbbbbb");
	/* A genuine signature, for another task and for another command. */
	forge_record("0.cccccccccccc", arena_printf(&arena, "\"commands\":[\"F\"],%s", sig), "default.0.cccccccccccc");
	forge_record(name, arena_printf(&arena, "\"commands\":[\"evil\"],%s", sig),
	    arena_printf(&arena, "default.%s", name));
	story_run_ms(story, 10000);
	ck_assert_int_eq(seen_count, 1);
	ck_assert_int_eq(count_results("\"Unsigned\""), 4);
	ck_assert_int_eq(count_results("\"task\""), 1);
	end();
}
END_TEST

/* A hook command receives the id in its environment, and may use it as a file name. */
START_TEST(worker_forges_event)
{
	begin();
	person_configure(cluster, "default", "{\"v\":1,\"on_fail\":\"Q\"}");
	forge_record("0.aaaaaaaaaaaa", "\"queue_commands\":true", "../..");
	story_run_ms(story, 10000);
	ck_assert(!has_records() && !has_hook_task());
	end();
}
END_TEST

START_TEST(queue_hook_is_replaced_before_it_fires)
{
	begin();
	person_configure(cluster, "default", "{\"v\":1,\"on_fail\":\"old\"}");
	story_run_ms(story, 1000);
	user_submit_fields(user, 1, false, FAILS "\"name\":\"x\"");
	run_until(has_records);
	actor_freeze(cluster_leader(cluster), cluster->agenda.now_us + SECOND_US);
	person_configure(cluster, "default", "{\"v\":1,\"on_fail\":\"new\"}");
	story_run_ms(story, 10000);
	ck_assert_int_eq(count_tasks("new", ""), 1);
	ck_assert_int_eq(seen_count, 1);
	end();
}
END_TEST

START_TEST(queue_with_hooks_is_deleted)
{
	begin();
	user_submit_fields(user, 20, true, FAILS "\"notify\":[\"mailto:a\"]");
	run_until(has_hook_task);
	person_delete_queue(cluster, "default", _i);
	story_run_ms(story, 120000);
	ck_assert_ptr_null(tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT "/queues/default"));
	end();
}
END_TEST

Suite *story_hook(void);

Suite *
story_hook(void)
{
	Suite *suite = suite_create("hook");
	TCase *tcase = tcase_create("hook");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, each_end_fires_its_hooks);
	tcase_add_test(tcase, lost_worker_fires_the_hook);
	tcase_add_loop_test(tcase, hook_task_is_created_once, 0, 4);
	tcase_add_test(tcase, queue_hooks_cover_all_tasks);
	tcase_add_test(tcase, hook_runs_in_a_paused_and_full_queue);
	tcase_add_loop_test(tcase, storm_gives_a_digest, 0, 2);
	tcase_add_test(tcase, schedule_reports_recovery);
	tcase_add_test(tcase, schedule_reports_missed_runs);
	tcase_add_test(tcase, failing_schedule_is_reported_once_to_each_target);
	tcase_add_test(tcase, hang_after_failures_is_reported);
	tcase_add_loop_test(tcase, hanging_run_is_reported_once, 0, 2);
	tcase_add_test(tcase, hanging_run_is_reported_after_missed_ones);
	tcase_add_loop_test(tcase, crash_loop_and_its_end_are_reported_once, 0, 2);
	tcase_add_test(tcase, store_without_an_instance_is_reported);
	tcase_add_test(tcase, task_without_a_worker_is_reported);
	tcase_add_loop_test(tcase, task_without_room_is_reported_only_beside_a_service, 0, 2);
	tcase_add_test(tcase, notifications_run_beyond_the_slots);
	tcase_add_loop_test(tcase, notification_is_never_a_suspect, 0, 2);
	tcase_add_loop_test(tcase, full_digest_counts, 0, 2);
	tcase_add_loop_test(tcase, newer_message_replaces_undelivered_one, 0, 2);
	tcase_add_test(tcase, schedules_are_never_only_counted);
	tcase_add_loop_test(tcase, job_notifies_once_at_its_first_failure, 0, 3);
	tcase_add_test(tcase, new_cause_is_reported_once_an_hour);
	tcase_add_test(tcase, dismissal_ends_the_silence);
	tcase_add_loop_test(tcase, recreated_schedule_waits, 0, 2);
	tcase_add_loop_test(tcase, full_store_is_reported, 0, 2);
	tcase_add_test(tcase, worker_forges_hook);
	tcase_add_test(tcase, worker_forges_event);
	tcase_add_test(tcase, queue_hook_is_replaced_before_it_fires);
	tcase_add_test(tcase, damaged_hooks_do_not_block);
	tcase_add_loop_test(tcase, leader_waits_for_the_signing_key, 0, 3);
	tcase_add_loop_test(tcase, queue_with_hooks_is_deleted, 0, 2);
	suite_add_tcase(suite, tcase);
	return suite;
}
