/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios in which no store takes the results of a full tree, so that they are stuck. See "Spilling" in PROTOCOL.md.
 * removals.h checks that none of them is removed.
 */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "core/model/problem.h"
#include "ledger.h"
#include "removals.h"
#include "tests/unit/support.h"

#define BUDGET 1000000
#define QUEUES 3
#define SHARE_TASKS (BUDGET / 5 / QUEUES / RESULT_TYPICAL_BYTES) /* whose results fit into the share of a queue */
#define BATCH_TASKS 10
#define BACKLOG_TASKS 1300 /* they fit into the budget, and their results do not */
#define STORE_WAIT_MS 20000
#define RELIEF_MS 10000
#define FAILOVER_MS (SESSION_TIMEOUT_MS + 10000)
#define MINUTE_MS 60000
#define TYPICAL ",\"ends\":\"m\""
#define NOTIFY "\"notify\":[\"mailto:a\"]"

static struct story *story;
static struct cluster *cluster;
static struct actor *user;
static struct store *store;
static struct removals *removals;
static struct arena arena; /* until the end of the scenario */

static void
run_ms(int64_t ms)
{
	story_run_ms(story, ms);
	story_forget(story);
}

static void
begin(int run)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.seed = story_seed(81000 + 10 * (uint64_t)run);
	conf.tree_bytes = BUDGET;
	conf.segment_size = 20;
	conf.slots = 8;
	conf.stop_ms = 100;
	conf.several_queues = true;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	store = store_new(cluster);
	removals = removals_new(cluster, store);
	person_create_queue(cluster, "second");
	person_create_queue(cluster, "third");
	run_ms(15000);
}

static void
end(void)
{
	ck_assert_int_le(removals_count(removals).peak_percent, 150);
	removals_free(removals);
	store_free(store);
	arena_free(&arena);
	story_leave(story);
}

static uint64_t
submit(const char *queue, int count, const char *fields)
{
	return user_submit_as(user,
	    &(struct wanted){ .count = count,
		.batch = count > 1,
		.priority = PRIORITY_DEFAULT,
		.queue = queue,
		.asks = fields,
		.says_class = true });
}

/* Returns what the user knows of the last task after a second. */
static const char *
try_tasks(const char *queue, int count)
{
	const uint64_t first = submit(queue, count, TYPICAL);

	run_ms(1000);
	return user_knows(user, first + (uint64_t)count - 1);
}

/* Adds about 1% of the budget each second, until the queue refuses tasks. Calls observe, if any, before each batch. */
static void
fill_queue(const char *queue, void (*observe)(void))
{
	for (int count = 0; strcmp(try_tasks(queue, BATCH_TASKS), "refused") != 0; count += BATCH_TASKS) {
		ck_assert_int_lt(count, 2 * BUDGET / RESULT_TYPICAL_BYTES);
		if (observe)
			observe();
	}
}

/* Runs a backlog in the queue "default" until it stalls. Returns the serial number of its first task. */
static uint64_t
stall_backlog(void)
{
	person_pause(cluster, "{}");
	run_ms(500);
	const uint64_t first = submit("default", BACKLOG_TASKS, TYPICAL), last = first + BACKLOG_TASKS - 1;

	run_ms(2000);
	person_pause(cluster, "");
	run_ms(MINUTE_MS);
	ck_assert_str_eq(user_knows(user, first), "done");
	ck_assert_str_eq(user_knows(user, last), "accepted");
	return first;
}

static uint64_t
count_starts(void)
{
	struct invariant_counts counts;

	invariant_counts(cluster->invariant, &counts);
	return counts.starts;
}

static void
add_schedule(const char *queue, const char *name, int interval_s, const char *ends)
{
	person_schedule_in(cluster, queue, name,
	    arena_printf(&arena,
		"{\"v\":1,\"times\":\"@every %ds\",\"task\":{\"argv\":[\"true\"],\"ends\":\"%s\"," NOTIFY "}}",
		interval_s, ends));
}

static struct rec_cursor
read_cursor(const char *queue, const char *name)
{
	return story_read_cursor(cluster, queue, name, &arena);
}

/* Returns the leader's first problem with this code, or NULL. queue may be NULL for any. */
static const struct problem *
find_problem(const char *code, const char *queue)
{
	const struct actor *leader = cluster_leader(cluster);
	const struct problem *problem = dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader), &arena);

	for (; problem; problem = problem->next)
		if (strcmp(problem_code_word(problem->code), code) == 0 &&
		    (!queue || (problem->queue && strcmp(problem->queue, queue) == 0)))
			return problem;
	return NULL;
}

static bool
is_reported(const char *queue, const char *code)
{
	const struct znode *marker = story_find_znode(cluster, node_of_queue(NODE_HOOKS, queue))->children;

	while (marker && !strstr(marker->name, code))
		marker = marker->next;
	return marker != NULL;
}

/* ---- refusals ---- */

static void
check_no_throttling(void)
{
	ck_assert(!story_is_throttled(cluster, "default"));
}

/* The runs have no store, one of version 1.2, and one that makes no progress. */
START_TEST(stuck_results_refuse_tasks_until_they_expire)
{
	static const enum store_state states[] = { STORE_STOPPED, STORE_OLD, STORE_HUNG };

	begin(_i);
	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":600}");
	store_set_state(store, states[_i]);
	fill_queue("default", _i == 0 ? check_no_throttling : NULL);
	run_ms(STORE_WAIT_MS + RELIEF_MS);
	for (int round = 0; round < 2; round++) {
		check_no_throttling();
		ck_assert_str_eq(try_tasks("default", 1), "refused");
		ck_assert_str_eq(try_tasks("second", 1), "done");
		story_replace_leader(story);
		run_ms(FAILOVER_MS + STORE_WAIT_MS);
	}
	ck_assert_int_ge(removals_count(removals).peak_percent, 60);
	ck_assert_int_le(removals_count(removals).peak_percent, 100);
	run_ms(12 * MINUTE_MS);
	ck_assert_str_eq(try_tasks("default", 1), "done");
	end();
}
END_TEST

enum remedy {
	START_STORE,
	SHORTEN_HISTORY_QUEUE, /* shorten --keep of a queue with a history whose store is down */
	UPGRADE_STORE,
	SHORTEN_KEEP,
};

START_TEST(stalled_backlog_continues_after_a_remedy)
{
	const bool gets_store = _i == START_STORE || _i == UPGRADE_STORE;
	const char *history = _i == SHORTEN_HISTORY_QUEUE ? ",\"keep_history\":34560000" : "";

	begin(_i);
	person_configure(cluster, "default", arena_printf(&arena, "{\"v\":1%s}", history));
	store_set_state(store, _i == UPGRADE_STORE || _i == SHORTEN_HISTORY_QUEUE ? STORE_OLD : STORE_STOPPED);
	run_ms(RELIEF_MS);
	if (_i == SHORTEN_HISTORY_QUEUE)
		store_set_state(store, STORE_STOPPED);
	const uint64_t last = stall_backlog() + BACKLOG_TASKS - 1, starts = count_starts();

	if (gets_store)
		store_set_state(store, STORE_RUNNING);
	else
		person_configure(cluster, "default", arena_printf(&arena, "{\"v\":1,\"retain_age\":60%s}", history));
	run_ms(gets_store ? RELIEF_MS : 2 * MINUTE_MS);
	ck_assert_uint_gt(count_starts(), starts);
	run_ms(gets_store ? MINUTE_MS : 10 * MINUTE_MS);
	ck_assert_str_eq(user_knows(user, last), "done");
	ck_assert_ptr_null(find_problem("ResultsStuck", NULL));
	end();
}
END_TEST

/* ---- shares ---- */

START_TEST(other_queues_keep_their_share)
{
	begin(0);
	person_configure(cluster, "third", "{\"v\":1,\"keep_history\":0}");
	stall_backlog();
	for (int count = BATCH_TASKS; count < SHARE_TASKS; count += BATCH_TASKS)
		ck_assert_str_eq(try_tasks("second", BATCH_TASKS), "done");
	fill_queue("second", NULL);
	/* Expendable results use no share. */
	for (int count = 0; count < 20 * SHARE_TASKS; count += 2 * BATCH_TASKS)
		ck_assert_str_eq(try_tasks("third", 2 * BATCH_TASKS), "done");
	person_delete_queue(cluster, "default", true);
	run_ms(RELIEF_MS);
	ck_assert_str_eq(try_tasks("second", BATCH_TASKS), "done");
	end();
}
END_TEST

/* One task of each kind becomes due when the backlog has stalled. */
START_TEST(stalled_queue_starts_only_runs_hooks_and_services)
{
	begin(0);
	const uint64_t hooked = submit("default", 1, ",\"ends\":\"d90000\",\"on_end\":\"E\"");

	submit("default", 1, ",\"restart\":\"always\",\"ends\":\"h\",\"start_in\":120");
	run_ms(1000);
	stall_backlog();
	/* The tree must be so full that no error of the leader's estimate ends the stall. */
	try_tasks("second", SHARE_TASKS);
	try_tasks("third", SHARE_TASKS);
	const uint64_t starts = count_starts();

	ck_assert_str_eq(user_knows(user, hooked), "accepted");
	run_ms(40000);
	ck_assert_uint_eq(count_starts(), starts + 1);
	run_ms(30000);
	ck_assert_uint_eq(count_starts(), starts + 2);
	add_schedule("default", "beat", 10, "0");
	run_ms(MINUTE_MS + 500);
	const struct rec_cursor cursor = read_cursor("default", "beat");

	ck_assert_int_ge(cursor.created, 6);
	ck_assert_int_eq(cursor.missed + cursor.skipped, 0);
	ck_assert_uint_le(count_starts(), starts + 2 + (uint64_t)cursor.created);
	ck_assert(truth_check(cluster, &(uint64_t){ 0 }));
	end();
}
END_TEST

/* The leader changes in the second run. */
START_TEST(stalled_backlog_can_be_cancelled)
{
	begin(_i);
	const uint64_t first = stall_backlog();

	ck_assert(user_cancel_many(user, first, BACKLOG_TASKS));
	run_ms(200);
	if (_i == 1)
		story_replace_leader(story);
	run_ms(MINUTE_MS);
	for (int i = 0; i < BACKLOG_TASKS; i++)
		ck_assert(story_has_ended(cluster, first + (uint64_t)i));
	end();
}
END_TEST

/* The last resort would remove these results. The first run starts a store, and the second cancels the job. */
START_TEST(job_with_oversized_results_pauses)
{
	begin(_i);
	const uint64_t job = user_submit_job(user, "{'stages':[{'numbers':'1-400','task':{'env':{'ends':'l'}}}]}");

	run_ms(2 * MINUTE_MS);
	ck_assert_str_eq(user_knows(user, job), "accepted");
	ck_assert_ptr_nonnull(find_problem("ResultsStuck", "default"));

	/* The age of these results counts from the end of their job, so a shorter --keep frees none of them. */
	const uint64_t starts = count_starts();

	person_configure(cluster, "default", "{\"v\":1,\"retain_age\":60}");
	run_ms(MINUTE_MS);
	ck_assert_uint_eq(count_starts(), starts);
	ck_assert_ptr_nonnull(strstr(problem_detail(&arena, find_problem("ResultsStuck", "default")), "cancel"));
	ck_assert_str_eq(try_tasks("second", 1), "done");
	if (_i == 0)
		store_set_state(store, STORE_RUNNING);
	else
		ck_assert(user_cancel(user, job));
	run_ms(2 * MINUTE_MS);
	ck_assert_str_eq(user_knows(user, job), _i == 0 ? "done" : "cancelled");
	end();
}
END_TEST

/* ---- schedules ---- */

/* The runs would fill the rest of the tree twice. removals.h checks that the only run of "rare" stays. */
START_TEST(frequent_runs_go_on_beside_stuck_results)
{
	begin(0);
	add_schedule("default", "rare", 10, "2");
	run_ms(11000);
	person_make(cluster, SIM_ROOT "/queues/default/schedules/rare.paused", "");
	add_schedule("default", "beat", 2, "l");
	add_schedule("default", "fails", 2, "2");
	person_schedule(cluster, "pipeline",
	    "{\"v\":1,\"times\":\"@every 4s\",\"job\":{\"stages\":["
	    "{\"numbers\":\"1-4\",\"task\":{\"schedule\":\"pipeline\",\"argv\":[\"false\"],\"env\":{\"ends\":\"2\"}}},"
	    "{\"numbers\":\"5-6\",\"task\":{\"schedule\":\"pipeline\",\"argv\":[\"true\"],\"needs\":\"1\"}}]}}");
	fill_queue("default", NULL);
	run_ms(4 * MINUTE_MS);
	ck_assert_int_ge(read_cursor("default", "pipeline").created, 60);
	ck_assert_int_eq(read_cursor("default", "pipeline").missed, 0);
	ck_assert_int_eq(read_cursor("default", "beat").missed, 0);
	ck_assert_int_eq(read_cursor("default", "fails").missed, 0);
	ck_assert_int_gt(removals_count(removals).expended, 0);
	ck_assert_int_le(removals_count(removals).peak_percent, 110);
	ck_assert_str_eq(try_tasks("second", 1), "done");
	end();
}
END_TEST

/* The last ten runs of each schedule are not expendable, and those of all schedules would take the whole budget. */
START_TEST(regular_runs_stop_far_above_the_budget)
{
	const int schedules = 22;
	int64_t missed = 0;

	begin(0);
	fill_queue("default", NULL);
	for (int i = 0; i < schedules; i++)
		add_schedule("default", arena_printf(&arena, "s%d", i), 20, "l");
	for (int round = 0; missed == 0; round++) {
		ck_assert_int_lt(round, 12);
		run_ms(20000);
		for (int i = 0; i < schedules; i++)
			missed += read_cursor("default", arena_printf(&arena, "s%d", i)).missed;
	}
	ck_assert_int_ge(removals_count(removals).peak_percent, 110);
	run_ms(2 * MINUTE_MS);
	end();
}
END_TEST

/* Runs with returned files are not expendable, except in the second run, whose queue has keep_history 0. */
START_TEST(runs_with_files_stop_only_their_schedule)
{
	begin(_i);
	if (_i == 1)
		person_configure(cluster, "default", "{\"v\":1,\"keep_history\":0}");
	add_schedule("default", "files", 1, "lf");
	add_schedule("default", "plain", 10, "0");
	add_schedule("second", "other", 10, "0");
	run_ms(5 * MINUTE_MS);
	ck_assert_int_eq(read_cursor("default", "files").missed > 0, _i == 0);
	ck_assert_int_eq(is_reported("default", "ScheduleMissed"), _i == 0);
	ck_assert_int_eq(read_cursor("default", "plain").missed, 0);
	ck_assert_int_eq(read_cursor("second", "other").missed + read_cursor("second", "other").skipped, 0);
	ck_assert_str_eq(try_tasks("second", BATCH_TASKS), "done");
	ck_assert_int_le(removals_count(removals).peak_percent, 110);

	store_set_state(store, STORE_RUNNING);
	run_ms(RELIEF_MS);
	const int64_t missed = read_cursor("default", "files").missed;

	run_ms(MINUTE_MS);
	ck_assert_int_eq(read_cursor("default", "files").missed, missed);
	end();
}
END_TEST

/* ---- messages ---- */

static bool was_reported;

static void
observe_report(void)
{
	was_reported = is_reported("second", "ResultsStuck");
}

static void
check_advice(const struct problem *problem, const char *queue)
{
	ck_assert_ptr_nonnull(problem);
	const char *text =
	    arena_printf(&arena, "%s: %s", problem_title(&arena, problem), problem_detail(&arena, problem));

	ck_assert_msg(strstr(text, queue) && strstr(text, "store") && strstr(text, "--keep") &&
		strstr(text, "--tree-memory") && !strstr(text, "--keep-history") && !strstr(text, "cancel"),
	    "%s", text);
}

/* The queue "default" has fewer stuck results, and is refused because of the other. */
START_TEST(stuck_results_alert_before_the_first_refusal)
{
	begin(_i);
	store_set_state(store, _i == 0 ? STORE_STOPPED : STORE_OLD);
	person_configure(cluster, "second", "{\"v\":1," NOTIFY "}");
	try_tasks("default", 3 * SHARE_TASKS);
	run_ms(MINUTE_MS);
	ck_assert_ptr_null(find_problem("ResultsStuck", NULL));
	fill_queue("second", observe_report);
	ck_assert(was_reported);
	run_ms(RELIEF_MS);
	fill_queue("default", NULL);
	check_advice(find_problem("ResultsStuck", NULL), "second");
	check_advice(find_problem("QueueFull", "default"), "second");

	store_set_state(store, STORE_RUNNING);
	run_ms(RELIEF_MS);
	ck_assert_ptr_null(find_problem("ResultsStuck", NULL));
	ck_assert_str_eq(try_tasks("second", 1), "done");
	end();
}
END_TEST

/* The budget is far from full, so the store is not asked, and its absence is no problem. */
START_TEST(small_cluster_records_nothing)
{
	begin(_i);
	store_set_state(store, _i == 0 ? STORE_STOPPED : STORE_RUNNING);
	while (ledger_measure_tree(cluster) < BUDGET * 42 / 100)
		ck_assert_str_eq(try_tasks("default", BATCH_TASKS), "done");
	story_replace_leader(story);
	run_ms(5 * MINUTE_MS);
	ck_assert_int_eq(store_count_passes(store), 0);
	ck_assert_ptr_null(find_problem("ResultsStuck", NULL));
	end();
}
END_TEST

Suite *story_stuck(void);

Suite *
story_stuck(void)
{
	Suite *suite = suite_create("stuck");
	TCase *tcase = tcase_create("stuck");
	const int runs = test_all() ? 2 : 1;

	tcase_set_timeout(tcase, 120);
	tcase_add_loop_test(tcase, stuck_results_refuse_tasks_until_they_expire, 0, 3);
	tcase_add_loop_test(tcase, stalled_backlog_continues_after_a_remedy, 0, 2 * runs);
	tcase_add_test(tcase, other_queues_keep_their_share);
	tcase_add_test(tcase, stalled_queue_starts_only_runs_hooks_and_services);
	tcase_add_loop_test(tcase, stalled_backlog_can_be_cancelled, 0, runs);
	tcase_add_loop_test(tcase, job_with_oversized_results_pauses, 0, runs);
	tcase_add_test(tcase, frequent_runs_go_on_beside_stuck_results);
	tcase_add_test(tcase, regular_runs_stop_far_above_the_budget);
	tcase_add_loop_test(tcase, runs_with_files_stop_only_their_schedule, 0, runs);
	tcase_add_loop_test(tcase, stuck_results_alert_before_the_first_refusal, 0, 2);
	tcase_add_loop_test(tcase, small_cluster_records_nothing, 0, 2);
	suite_add_tcase(suite, tcase);
	return suite;
}
