/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader's side of "The history of results" in PROTOCOL.md. Every removal of a result is checked against the
 * invariants A1 and A4, and against removals.h.
 */
#include "story.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/json.h"
#include "codec/path.h"
#include "core/model/horizon.h"
#include "core/model/problem.h"
#include "ledger.h"
#include "removals.h"
#include "tests/unit/support.h"
#include "truth.h"

#define QUEUE SIM_ROOT "/queues/default"
#define BUDGET 1000000
#define SEGMENT_TASKS 10
#define TICK_MS 100
#define MINUTE_MS 60000
#define STORE_WAIT_SECONDS 20
#define PEAK_MAX_PERCENT 130 /* a flood of 100 tasks a second adds a tenth of the budget each second */
#define RESULTS_MAX 20000

#define SHORT_KEEP "\"retain_age\":60"
#define HISTORY "\"keep_history\":34560000"

static struct story *story;
static struct cluster *cluster;
static struct actor *user;
static struct store *store;
static struct removals *removals;

/* What has been observed since begin(). */
static struct {
	bool needs_note; /* a removal without a record violates A1 unless it is noted */
	struct {
		int64_t zxid, time_ms;
	} results[RESULTS_MAX]; /* their creations, in order */
	int result_count;
	int removed, unrecorded; /* results */
	int writes;              /* below the queue */
	int64_t horizon_ms;      /* after the last transaction */
	int peak_percent;
	int paused_seconds; /* in which a client has found the reason HistoryBehind */
} seen;

static const struct znode *
find(const char *path)
{
	return tree_find(ensemble_tree(cluster->ensemble), path);
}

/* The list is valid until the next call. */
static struct rec_gaps
read_note(void)
{
	static struct arena arena;
	const struct blob *blob = find(QUEUE "/cursors")->blob;
	struct record record = { 0 };
	const char *why;

	arena_free(&arena);
	if (blob && blob->len > 0)
		ck_assert(record_decode(&arena, REC_GAPS, blob->data, blob->len, &record, &why));
	return record.gaps;
}

static bool
is_noted(int64_t time_ms)
{
	const struct rec_gaps note = read_note();

	for (int i = 0; i < note.count; i++)
		if (note.list[i].from_ms <= time_ms && time_ms <= note.list[i].until_ms)
			return true;
	return false;
}

static int64_t
find_creation_ms(int64_t zxid)
{
	int i = 0;

	while (i < seen.result_count && seen.results[i].zxid != zxid)
		i++;
	ck_assert_int_lt(i, seen.result_count);
	return seen.results[i].time_ms;
}

static int64_t
read_horizon(void)
{
	const struct znode *done = find(QUEUE "/done");
	struct zk_reply reply = { .rc = RC_OK, .stat = done->stat };
	struct arena arena = { 0 };
	const char *why;

	if (done->blob && done->blob->len > 0)
		ck_assert(record_decode(&arena, REC_REMOVALS, done->blob->data, done->blob->len, &reply.record, &why));
	arena_free(&arena);
	return horizon_of(&reply);
}

static void
on_txn(void *context, const struct txn *txn)
{
	const int64_t horizon_ms = read_horizon();

	(void)context;
	if (horizon_ms < seen.horizon_ms)
		invariant_break(cluster->invariant, "A4: the horizon has decreased");
	seen.horizon_ms = horizon_ms;
	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		struct node node;

		seen.writes += strncmp(change->path, QUEUE, strlen(QUEUE)) == 0;
		if (!path_parse(SIM_ROOT, change->path, &node) || node.kind != NODE_RESULT)
			continue;
		if (change->kind == CHANGE_CREATE) {
			ck_assert_int_lt(seen.result_count, RESULTS_MAX);
			seen.results[seen.result_count].zxid = txn->zxid;
			seen.results[seen.result_count++].time_ms = txn->time_ms;
			continue;
		}
		seen.removed++;
		if (find_creation_ms(change->czxid) > horizon_ms)
			invariant_break(cluster->invariant, "A4: %s is newer than the horizon", change->path);
		if (change->czxid <= store_recorded_zxid(store, "default"))
			continue;
		seen.unrecorded++;
		if (seen.needs_note && !is_noted(find_creation_ms(change->czxid)))
			invariant_break(cluster->invariant, "A1: %s is removed without a record or a note",
			    change->path);
	}
}

static void
run_ms(int64_t ms)
{
	story_run_ms(story, ms);
	story_forget(story);
}

static void
configure(const char *settings)
{
	char text[200];

	snprintf(text, sizeof text, "{\"v\":1,%s}", settings);
	person_configure(cluster, "default", text);
	run_ms(15000);
}

static void
begin(int run, bool has_store, const char *settings)
{
	struct cluster_conf conf;

	story_conf(&conf);
	conf.seed = story_seed(79000 + 10 * (uint64_t)run);
	conf.tree_bytes = BUDGET;
	conf.segment_size = SEGMENT_TASKS;
	conf.slots = 64;
	story = story_begin(&conf);
	cluster = story_cluster(story);
	user = story_actor(story, "s1");
	memset(&seen, 0, sizeof seen);
	store = store_new(cluster);
	store_set_state(store, has_store ? STORE_RUNNING : STORE_STOPPED);
	cluster->on_txn = on_txn;
	removals = removals_new(cluster, store);
	configure(settings);
	seen.needs_note = strstr(settings, HISTORY) != NULL;
}

static void
end(void)
{
	removals_free(removals);
	store_free(store);
	cluster->on_txn = NULL;
	story_leave(story);
}

static uint64_t
submit(int count, bool hold)
{
	return user_submit_as(user,
	    &(struct wanted){ .count = count, .batch = count > 1, .hold = hold, .priority = PRIORITY_DEFAULT });
}

static bool
has_problem(void)
{
	const struct actor *leader = cluster_leader(cluster);
	struct arena arena = { 0 };
	const struct problem *problem = dispatcher_problems(actor_dispatcher(leader), actor_now_ms(leader), &arena);

	while (problem && problem->code != PROBLEM_HISTORY_INCOMPLETE)
		problem = problem->next;
	arena_free(&arena);
	return problem != NULL;
}

static bool
client_names_the_store(void)
{
	struct truth truth = { 0 };
	bool named = false;

	if (!strstr(find(SIM_ROOT "/queues")->blob->data, "awaits_store") || !truth_look(cluster, &truth))
		return false;
	for (int i = 0; i < truth.count; i++)
		named |= truth.list[i].observer == REASON_HISTORY_BEHIND;
	truth_free(&truth);
	return named;
}

/* Submits 100 tasks a second. With keeps_segments, each segment has a held task, so its results go one by one. */
static void
flood(int seconds, bool keeps_segments)
{
	for (int second = 0; second < seconds; second++) {
		for (int i = 0; i < 1000 / TICK_MS; i++) {
			if (keeps_segments)
				submit(1, true);
			submit(SEGMENT_TASKS - keeps_segments, false);
			run_ms(TICK_MS);
		}
		const int percent = (int)(ledger_measure_tree(cluster) * 100 / BUDGET);

		seen.peak_percent = MAX(seen.peak_percent, percent);
		seen.paused_seconds += client_names_the_store();
	}
}

/* Cancels 100 tasks a second before they start, so that their results are expendable. */
static void
cancel_tasks(int seconds)
{
	for (int i = 0; i < seconds * 1000 / TICK_MS; i++) {
		const uint64_t first = submit(SEGMENT_TASKS, true);

		run_ms(TICK_MS);
		user_cancel_many(user, first, SEGMENT_TASKS);
	}
}

static void
check_queue_runs(void)
{
	const uint64_t serial = submit(1, false);

	run_ms(3000);
	ck_assert_str_eq(user_knows(user, serial), "done");
}

/* A store that is slower than the flood slows the queue down, and loses nothing. */
START_TEST(flood_waits_for_a_slow_store)
{
	begin(_i, true, HISTORY);
	store_set_delay(store, 12000); /* the flood fills the budget in 11 seconds */
	flood(40, _i % 2);
	ck_assert_int_gt(seen.removed, 0);
	ck_assert_int_gt(seen.paused_seconds, 0);
	ck_assert_int_le(seen.peak_percent, PEAK_MAX_PERCENT);
	run_ms(3 * MINUTE_MS);
	ck_assert_int_eq(seen.unrecorded, 0);
	ck_assert_int_eq(read_note().count, 0);
	ck_assert(!has_problem());
	check_queue_runs();
	end();
}
END_TEST

START_TEST(flood_pauses_once_for_a_hung_store)
{
	begin(_i, true, HISTORY);
	store_set_state(store, STORE_HUNG);
	flood(3 * STORE_WAIT_SECONDS, _i % 2);
	ck_assert_int_gt(seen.paused_seconds, 0);
	ck_assert_int_le(seen.paused_seconds, STORE_WAIT_SECONDS + 1);
	ck_assert_int_le(seen.peak_percent, PEAK_MAX_PERCENT);
	ck_assert_int_eq(seen.removed, 0);
	store_set_state(store, STORE_RUNNING);
	run_ms(MINUTE_MS);
	check_queue_runs();
	ck_assert_int_eq(seen.unrecorded, 0);
	ck_assert_int_eq(read_note().count, 0);
	ck_assert(!has_problem());
	end();
}
END_TEST

/* The store is stopped in the first run, and hangs in the second. */
START_TEST(expendable_results_leave_a_reported_gap)
{
	begin(_i, true, HISTORY ",\"notify\":[\"mailto:a\"]");
	store_set_state(store, _i % 2 ? STORE_HUNG : STORE_STOPPED);
	cancel_tasks(10);
	ck_assert_int_eq(seen.removed, 0);
	ck_assert(!has_problem());
	cancel_tasks(2 * STORE_WAIT_SECONDS);
	ck_assert_int_le(removals_count(removals).peak_percent, PEAK_MAX_PERCENT);
	ck_assert_int_gt(seen.unrecorded, 0);
	ck_assert(has_problem());
	ck_assert_int_eq(read_note().count, 1);
	ck_assert(read_note().list[0].lost);

	/* The loss ends with the store's return, and its note outlasts the leader. */
	store_set_state(store, STORE_RUNNING);
	run_ms(5000);
	const int unrecorded = seen.unrecorded;

	story_replace_leader(story);
	flood(15, false);
	run_ms(MINUTE_MS);
	ck_assert_int_eq(seen.unrecorded, unrecorded);
	ck_assert_int_eq(read_note().count, 1);
	ck_assert(has_problem());
	/* The target has been notified. */
	const struct znode *marker = find(QUEUE "/hooks")->children;

	while (marker && !strstr(marker->name, "HistoryIncomplete"))
		marker = marker->next;
	ck_assert_ptr_nonnull(marker);
	check_queue_runs();
	end();
}
END_TEST

START_TEST(every_loss_is_noted_under_faults)
{
	begin(_i, true, HISTORY);
	ensemble_conf(cluster->ensemble)->lose_reply_ppm = 2000;
	for (int round = 0; round < 3; round++) {
		store_set_state(store, round == 1 ? STORE_RUNNING : STORE_STOPPED);
		flood(2, _i % 2);
		cancel_tasks(round == 1 ? 5 : 30 + _i % 3);
		story_replace_leader(story);
	}
	ensemble_conf(cluster->ensemble)->lose_reply_ppm = 0;
	run_ms(2 * MINUTE_MS);
	ck_assert_int_gt(seen.unrecorded, 0);
	ck_assert(has_problem());
	end();
}
END_TEST

/* The second case has a mark of another tree, as after an import by version 1.0, and the third one from the future. */
START_TEST(expired_results_wait_for_the_store)
{
	begin(_i, true, SHORT_KEEP "," HISTORY);
	store_set_state(store, STORE_STOPPED);
	submit(2 * SEGMENT_TASKS, false);
	run_ms(5000);
	const struct znode_stat done = find(QUEUE "/done")->stat;

	if (_i == 1)
		store_publish_mark(store, "default",
		    (struct archive_mark){ seen.results[seen.result_count - 1].zxid, done.czxid + 1, 0 });
	else if (_i == 2)
		store_publish_mark(store, "default", (struct archive_mark){ INT64_MAX / 2, done.czxid, 0 });
	run_ms(5 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, 0);
	check_queue_runs();
	store_set_state(store, STORE_RUNNING);
	run_ms(3 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, seen.result_count);
	ck_assert_int_eq(seen.unrecorded, 0);
	end();
}
END_TEST

START_TEST(quiet_queue_has_one_pass_a_day)
{
	begin(0, true, HISTORY);
	sim_day_ms = 10 * MINUTE_MS;
	const int first = store_count_passes(store);

	for (int minute = 0; minute < 20; minute++) {
		submit(1, false);
		run_ms(MINUTE_MS);
	}
	ck_assert_int_ge(store_count_passes(store) - first, 1);
	ck_assert_int_le(store_count_passes(store) - first, 2);
	run_ms(sim_day_ms + MINUTE_MS);
	ck_assert_int_ge(store_recorded_zxid(store, "default"), seen.results[seen.result_count - 1].zxid);

	const int writes = seen.writes;

	run_ms(2 * sim_day_ms);
	ck_assert_int_eq(seen.writes, writes);
	end();
}
END_TEST

START_TEST(results_last_no_longer_than_their_records_would)
{
	begin(0, true, SHORT_KEEP ",\"keep_history\":420");
	seen.needs_note = true;
	store_set_state(store, STORE_STOPPED);
	submit(SEGMENT_TASKS, false);
	run_ms(6 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, 0);
	run_ms(2 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, SEGMENT_TASKS);
	end();
}
END_TEST

static void
run_until_removed(void)
{
	submit(SEGMENT_TASKS, false);
	run_ms(3 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, seen.result_count);
}

/* In the second case, a held task keeps the segment, so that its results are examined one by one. */
START_TEST(horizon_stays_behind_the_removals)
{
	begin(_i, true, SHORT_KEEP "," HISTORY);
	ck_assert_int_eq(read_horizon(), 0);
	for (int round = 0; round < 2; round++) {
		if (_i == 1)
			submit(1, true);
		run_until_removed();
		ck_assert_int_le(read_horizon(), find(QUEUE "/done")->stat.mtime_ms - MINUTE_MS);
		story_replace_leader(story);
	}
	end();
}
END_TEST

/* Older leaders write done without the horizon. */
START_TEST(horizon_starts_from_the_last_removal)
{
	begin(0, true, SHORT_KEEP "," HISTORY);
	submit(SEGMENT_TASKS, false);
	run_ms(MINUTE_MS / 2);
	person_write(cluster, QUEUE "/done", "{\"v\":1,\"removed\":[]}");
	story_replace_leader(story);
	run_ms(1000);
	const int64_t written_ms = find(QUEUE "/done")->stat.mtime_ms;

	run_ms(3 * MINUTE_MS);
	ck_assert_int_eq(seen.removed, SEGMENT_TASKS);
	ck_assert_int_eq(read_horizon(), written_ms);
	end();
}
END_TEST

START_TEST(history_without_a_store_delays_nothing)
{
	begin(0, false, SHORT_KEEP "," HISTORY);
	run_until_removed();
	ck_assert(!read_note().list[0].lost);
	ck_assert(!has_problem());
	end();
}
END_TEST

/* The setting is removed in the first case, set to 0 in the second, and unreadable in the third. */
START_TEST(periods_without_a_history_are_noted)
{
	static const char *const settings[] = { SHORT_KEEP, SHORT_KEEP ",\"keep_history\":0",
		SHORT_KEEP ",\"keep_history\":\"400d\"" };

	begin(_i, false, SHORT_KEEP);
	run_until_removed();
	ck_assert_ptr_null(find(QUEUE "/cursors")->blob);

	store_set_state(store, STORE_RUNNING);
	configure(SHORT_KEEP "," HISTORY);
	seen.needs_note = true;
	ck_assert(is_noted(seen.results[0].time_ms));
	run_until_removed();
	const int64_t recorded_ms = seen.results[seen.result_count - 1].time_ms;

	run_until_removed();
	store_set_state(store, STORE_STOPPED);
	configure(settings[_i]);
	story_replace_leader(story);
	run_until_removed();
	ck_assert_int_eq(seen.unrecorded, 2 * SEGMENT_TASKS);

	store_set_state(store, STORE_RUNNING);
	configure(SHORT_KEEP "," HISTORY);
	run_until_removed();
	ck_assert_int_eq(seen.unrecorded, 2 * SEGMENT_TASKS);
	ck_assert(!is_noted(recorded_ms));
	ck_assert(!is_noted(seen.results[seen.result_count - 1].time_ms));
	ck_assert(!has_problem());
	end();
}
END_TEST

START_TEST(full_note_forgets_no_gap)
{
	struct history_gap gaps[HISTORY_GAPS_MAX];
	const struct record note = { .kind = REC_GAPS, .gaps = { gaps, HISTORY_GAPS_MAX } };
	struct arena arena = { 0 };
	size_t len;

	begin(0, true, SHORT_KEEP "," HISTORY);
	for (int i = 0; i < HISTORY_GAPS_MAX; i++)
		gaps[i] = (struct history_gap){ 1000 * (2 * i + 1), 1000 * (2 * i + 2), false };
	person_write(cluster, QUEUE "/cursors", record_encode(&arena, &note, &len));
	arena_free(&arena);
	store_set_state(store, STORE_STOPPED);
	configure(SHORT_KEEP);
	story_replace_leader(story);
	run_until_removed();
	ck_assert_int_eq(read_note().count, HISTORY_GAPS_MAX);
	for (int i = 0; i < HISTORY_GAPS_MAX; i++)
		ck_assert(is_noted(gaps[i].from_ms) && is_noted(gaps[i].until_ms));
	end();
}
END_TEST

Suite *story_archive(void);

Suite *
story_archive(void)
{
	Suite *suite = suite_create("archive");
	TCase *tcase = tcase_create("archive");
	const int runs = test_all() ? 6 : 2;

	tcase_set_timeout(tcase, 120);
	tcase_add_loop_test(tcase, flood_waits_for_a_slow_store, 0, runs);
	tcase_add_loop_test(tcase, flood_pauses_once_for_a_hung_store, 0, runs / 2);
	tcase_add_loop_test(tcase, expendable_results_leave_a_reported_gap, 0, runs);
	tcase_add_loop_test(tcase, every_loss_is_noted_under_faults, 0, runs / 2);
	tcase_add_loop_test(tcase, expired_results_wait_for_the_store, 0, 3);
	tcase_add_test(tcase, quiet_queue_has_one_pass_a_day);
	tcase_add_test(tcase, results_last_no_longer_than_their_records_would);
	tcase_add_loop_test(tcase, horizon_stays_behind_the_removals, 0, 2);
	tcase_add_test(tcase, horizon_starts_from_the_last_removal);
	tcase_add_test(tcase, history_without_a_store_delays_nothing);
	tcase_add_loop_test(tcase, periods_without_a_history_are_noted, 0, 3);
	tcase_add_test(tcase, full_note_forgets_no_gap);
	suite_add_tcase(suite, tcase);
	return suite;
}
