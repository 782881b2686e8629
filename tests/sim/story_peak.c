/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The peak size of the tree while the leader itself ends a large backlog. These scenarios have the segments and
 * transactions of a real cluster, so they fill the leader's window of operations. See "Back pressure" in PROTOCOL.md.
 * ZKQ_STORY_FIGURES=1 prints each peak, and adds the floods of a client that outruns the leader, which have no limit.
 */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/time.h"
#include "removals.h"
#include "tests/unit/support.h"

#define BUDGET (8 * 1024 * 1024)
#define SEGMENT_TASKS 500
#define PEAK_MAX_PERCENT 150
/* The ends that are in flight are limited by their number, and 512 such results take three quarters of the budget. */
#define LARGE_COMMAND_BYTES 12000
#define LARGE_PEAK_MAX_PERCENT 200
#define MEDIUM_COMMAND_BYTES 1500 /* the results of an array exceed its reservation */
#define ARRAY_MEMBERS 2400
#define BACKLOG_SEGMENTS 18
#define EXPIRY_MS 10000
#define END_SECONDS_MAX 600
#define FLOOD_SECONDS 20
#define FLOOD_STEP_MS 25 /* for each segment: 20,000 tasks a second */
#define CANCEL_EVERY_MS 3000

enum ending {
	CANCELS_TASKS,
	CANCELS_ARRAY,
	CANCELS_LARGE_ARRAY,
	SKIPS_TASKS,
	SKIPS_ARRAY,
	EXPIRES,
	REMOVES_QUEUE,
	REMOVES_ARRAY,
	CANCELS_AND_REMOVES,
	ENDINGS
};

static const char *const ending_names[ENDINGS] = { "cancelled tasks", "cancelled array", "cancelled large array",
	"skipped tasks", "skipped array", "expired tasks", "removed queue", "removed large array",
	"cancelled tasks of a removed queue" };

/* The network delays of the dispatchers. */
static const int distances_ms[] = { 100, 20, 400 };
#define DISTANCES (int)(sizeof distances_ms / sizeof *distances_ms)

static struct story *story;
static struct cluster *cluster;
static struct actor *user, *quiet_user;
static struct store *store;
static struct removals *removals;

static void
begin(int run, bool has_store)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.seed = story_seed(80000 + 10 * (uint64_t)run);
	conf.tree_bytes = BUDGET;
	conf.segment_size = SEGMENT_TASKS;
	conf.workers = 2;
	conf.slots = 16;
	conf.ensemble.latency_us = conf.ensemble.commit_us = 4000;
	conf.task_min_us = 500;
	conf.task_max_us = 1000;
	conf.stop_ms = 100;
	conf.submitters = 2;
	conf.several_queues = true;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	quiet_user = story_actor(story, "s2");
	store = store_new(cluster);
	store_set_state(store, has_store ? STORE_RUNNING : STORE_STOPPED);
	removals = removals_new(cluster, store);
	person_create_queue(cluster, "second");
	story_run_ms(story, 1000);
}

static void
end(void)
{
	removals_free(removals);
	store_free(store);
	story_leave(story);
}

static void
run_ms(int64_t ms)
{
	story_run_ms(story, ms);
	story_forget(story);
}

static uint64_t
submit(struct actor *submitter, const char *queue, int count, const char *fields)
{
	return user_submit_as(submitter,
	    &(struct wanted){ .count = count,
		.batch = count > 1,
		.priority = PRIORITY_DEFAULT,
		.queue = queue,
		.asks = fields,
		.unwatched = true });
}

/* Runs until these tasks have ended, and returns how long that took. */
static int
wait_for_end(uint64_t first, uint64_t last)
{
	int ms = 0;

	for (uint64_t serial = first; serial <= last; serial++) {
		for (; !story_has_ended(cluster, serial); ms += 100) {
			ck_assert_msg(ms < END_SECONDS_MAX * 1000, "t%llu has not ended", (unsigned long long)serial);
			run_ms(100);
		}
	}
	return ms;
}

static void
print_peak(const char *load, bool has_store, int distance_ms, int ms)
{
	if (!getenv("ZKQ_STORY_FIGURES"))
		return;
	printf("%s, %s store, %d ms away: peak %d %% in %d s\n", load, has_store ? "a" : "no", distance_ms,
	    removals_count(removals).peak_percent, ms / 1000);
}

/* ---- backlogs ---- */

/* Submits tasks that take more than half of the budget, and whose results would take far more than all of it. */
static uint64_t
submit_backlog(const char *condition)
{
	const uint64_t first = cluster->next_serial + 1;
	const int segments = *condition ? BACKLOG_SEGMENTS * 2 / 3 : BACKLOG_SEGMENTS;
	char fields[500];

	snprintf(fields, sizeof fields, ",\"description\":\"%0200d\"%s", 0, condition);
	for (int i = 0; i < segments; i++) {
		submit(user, "default", SEGMENT_TASKS, fields);
		run_ms(200);
	}
	ck_assert_str_eq(user_knows(user, cluster->next_serial), "accepted");
	return first;
}

/* The members share their command, but the result of each has a copy. They all need the first member. */
static uint64_t
submit_array(int command_bytes)
{
	static char text[LARGE_COMMAND_BYTES + 300];

	snprintf(text, sizeof text,
	    "{'unwatched':true,'stages':[{'numbers':'1','task':{}},"
	    "{'numbers':'2-%d','task':{'needs':'1','argv':['{}','%0*d']}}]}",
	    ARRAY_MEMBERS, command_bytes, 0);
	const uint64_t job = user_submit_job(user, text);

	run_ms(3000);
	ck_assert_str_eq(user_knows(user, job), "accepted");
	return job;
}

static bool
has_large_command(enum ending ending)
{
	return ending == CANCELS_LARGE_ARRAY || ending == REMOVES_ARRAY;
}

/* Returns the serial number of the first task. */
static uint64_t
fill_queue(enum ending ending)
{
	char condition[100] = "", text[64];

	if (ending == CANCELS_ARRAY || ending == SKIPS_ARRAY || has_large_command(ending))
		return submit_array(has_large_command(ending) ? LARGE_COMMAND_BYTES : MEDIUM_COMMAND_BYTES);
	const uint64_t first = submit(user, "default", 1, NULL);

	run_ms(500);
	if (ending == SKIPS_TASKS) {
		ck_assert(invariant_accepted(cluster->invariant, first, text));
		snprintf(condition, sizeof condition, ",\"after\":[\"%s\"]", text);
	} else if (ending == EXPIRES) {
		time_write(ensemble_time_ms(cluster->ensemble) + EXPIRY_MS, text);
		snprintf(condition, sizeof condition, ",\"start_by\":\"%s\"", text);
	}
	submit_backlog(condition);
	return first;
}

static void
end_backlog(enum ending ending, uint64_t first)
{
	if (ending == CANCELS_TASKS || ending == CANCELS_AND_REMOVES)
		ck_assert(user_cancel_many(user, first, (int)(cluster->next_serial - first + 1)));
	else if (ending == SKIPS_ARRAY)
		ck_assert(user_cancel(user, first + 1));
	else if (ending != REMOVES_QUEUE && ending != REMOVES_ARRAY)
		ck_assert(user_cancel(user, first));
	if (ending == CANCELS_AND_REMOVES)
		run_ms(1000);
	if (ending == REMOVES_QUEUE || ending == REMOVES_ARRAY || ending == CANCELS_AND_REMOVES)
		person_delete_queue(cluster, "default", true);
}

/* Fills the tree with results of another queue, which may make room. */
static void
add_old_results(bool has_store)
{
	if (!has_store)
		person_configure(cluster, "second", "{\"v\":1,\"keep_history\":0}");
	for (int i = 0; i < 3; i++) {
		submit(quiet_user, "second", SEGMENT_TASKS, ",\"ends\":\"l\"");
		run_ms(6000);
	}
}

static void
check_peak(enum ending ending, bool has_store, int distance_ms)
{
	begin(ending, has_store);
	add_old_results(has_store);
	person_pause(cluster, "{\"v\":1}");
	const uint64_t first = fill_queue(ending);

	story_set_distance(story, distance_ms * 1000);
	end_backlog(ending, first);
	const int ms = wait_for_end(first, cluster->next_serial);

	print_peak(ending_names[ending], has_store, distance_ms, ms);
	ck_assert_int_le(removals_count(removals).peak_percent,
	    has_large_command(ending) ? LARGE_PEAK_MAX_PERCENT : PEAK_MAX_PERCENT);
	end();
}

/* Each ending runs with a store and without one, at each distance. The default tests have only the first cell. */
START_TEST(peak_does_not_depend_on_the_distance)
{
	const enum ending ending = _i % ENDINGS;

	check_peak(ending, (ending + _i / ENDINGS) % 2, distances_ms[_i / ENDINGS / 2]);
}
END_TEST

/* Neither the order to stop a running task nor the task of another queue waits behind a mass cancellation. */
START_TEST(mass_cancel_delays_no_other_work)
{
	begin(0, _i);
	const uint64_t running = submit(user, "default", 1, ",\"ends\":\"h\"");

	run_ms(1000);
	person_pause(cluster, "{\"v\":1}");
	const uint64_t first = submit_backlog("");

	story_set_distance(story, 100000);
	end_backlog(CANCELS_TASKS, first);
	run_ms(1000);
	const uint64_t other = submit(quiet_user, "second", 1, NULL);

	ck_assert(user_cancel(user, running));
	const int other_ms = wait_for_end(other, other);

	ck_assert_int_le(other_ms + wait_for_end(running, running), 3000);
	end();
}
END_TEST

/* ---- a client that submits as fast as the queue accepts tasks ---- */

enum flood {
	FLOOD_SUCCEEDS,
	FLOOD_IS_CANCELLED, /* all accepted tasks, again and again */
	FLOOD_HAS_LARGE_RESULTS,
	FLOODS
};

static void
run_flood(enum flood kind)
{
	uint64_t uncancelled = 1;
	int resume_ms = 0;

	for (int ms = 0; ms < FLOOD_SECONDS * 1000; ms += FLOOD_STEP_MS) {
		const char *last = user_knows(user, cluster->next_serial);
		const bool is_pending = strcmp(last, "pending") == 0;

		if (!resume_ms && strcmp(last, "refused") == 0)
			resume_ms = ms + 200;
		for (; kind == FLOOD_IS_CANCELLED && ms % CANCEL_EVERY_MS == 0 &&
		     uncancelled + (is_pending ? SEGMENT_TASKS : 0) < cluster->next_serial;
		     uncancelled += SEGMENT_TASKS)
			user_cancel_many(user, uncancelled, SEGMENT_TASKS);
		if (!is_pending && ms >= resume_ms) {
			submit(user, "default", SEGMENT_TASKS,
			    kind == FLOOD_HAS_LARGE_RESULTS ? ",\"ends\":\"m\"" : NULL);
			resume_ms = 0;
		}
		run_ms(FLOOD_STEP_MS);
	}
}

/* Only a leader that is near can stop the client in time; see MEMORY in zkq-limits(7). */
START_TEST(near_leader_stops_a_fast_client)
{
	static const char *const names[FLOODS] = { "flood", "cancelled flood", "flood with larger results" };
	static const int flood_distances_ms[] = { 0, 20, 100, 400 };
	const int distance_ms = flood_distances_ms[_i / FLOODS / 2];
	const bool has_store = _i / FLOODS % 2;

	begin(_i, has_store);
	story_set_distance(story, distance_ms * 1000);
	run_flood(_i % FLOODS);
	print_peak(names[_i % FLOODS], has_store, distance_ms, FLOOD_SECONDS * 1000);
	if (distance_ms == 0)
		ck_assert_int_le(removals_count(removals).peak_percent, PEAK_MAX_PERCENT);
	end();
}
END_TEST

Suite *story_peak(void);

Suite *
story_peak(void)
{
	Suite *suite = suite_create("peak");
	TCase *tcase = tcase_create("peak");
	const int flood_distances = getenv("ZKQ_STORY_FIGURES") ? 4 : test_all();

	tcase_set_timeout(tcase, 300);
	tcase_add_loop_test(tcase, peak_does_not_depend_on_the_distance, 0, test_all() ? 2 * ENDINGS * DISTANCES : 1);
	tcase_add_loop_test(tcase, mass_cancel_delays_no_other_work, 0, test_all() ? 2 : 1);
	tcase_add_loop_test(tcase, near_leader_stops_a_fast_client, 0, 2 * FLOODS * flood_distances);
	suite_add_tcase(suite, tcase);
	return suite;
}
