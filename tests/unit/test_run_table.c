/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the limits and the encoding of the table of runs (core/time/run_table.c). tests/sim/library/runs.c has the
 * rules.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "core/model/plan.h"
#include "core/time/following.h"
#include "core/util/rng.h"

#define DAY_MS 86400000LL
#define FIRST_MS (19000 * DAY_MS)

static struct arena arena;
static struct rec_cursor table;
static struct calendar calendar;
static const char *encoded;
static int64_t variant;  /* of the next tries */
static const char *date; /* likewise */

static void
teardown(void)
{
	arena_free(&arena);
}

static void
set_times(const char *times)
{
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(schedule_calendar(&(struct rec_schedule){ .times = times,
					.zone = "Europe/Berlin",
					.rule = "CET-1CEST,M3.5.0,M10.5.0/3" },
	    "s", &calendar.times, &calendar.zone, why));
}

static void
setup(void)
{
	table = run_table_copy(&arena, &(struct rec_cursor){ .times = "0 0 * * *" });
	set_times(table.times);
}

/* Some runs have no duration. */
static int64_t
choose_duration(int64_t at_ms)
{
	return at_ms / DAY_MS % 11 * 123457;
}

/* Records a try, and stores and reads the table as the leader does. */
static void
run(int64_t at_ms, enum run_trigger trigger, enum task_state state)
{
	static int number;
	struct rec_try try = { .id = { "default" },
		.at_ms = at_ms,
		.trigger = trigger,
		.by_user = trigger != RUN_REGULAR,
		.variant = variant };
	struct record record = { .kind = REC_CURSOR };
	struct arena next = { 0 };
	const char *why;
	size_t len;

	snprintf(try.id.token, sizeof try.id.token, "%012d", ++number);
	table.at_ms = trigger == RUN_REGULAR ? at_ms : table.at_ms;
	run_table_start_try(&arena, &table, &try);
	run_table_end_try(&arena, &table, try.id.token, state, table.at_ms + number, choose_duration(at_ms), date);
	run_table_trim(&arena, &table, &calendar);
	record.cursor = table;
	encoded = record_encode(&next, &record, &len);
	arena_free(&arena);
	ck_assert_msg(record_decode(&next, REC_CURSOR, encoded, len, &record, &why), "%s", why);
	table = run_table_copy(&next, &record.cursor);
	arena = next;
}

/* The times are irregular, with weekends and changes of the clocks. */
START_TEST(keeps_the_outcomes_of_400_times)
{
	int64_t times[450], at_s = FIRST_MS / 1000;

	set_times("30 2 * * mon-fri");
	for (int i = 0; i < 450; i++) {
		at_s = calendar_next(&calendar.times, &calendar.zone, at_s);
		run(times[i] = at_s * 1000, RUN_REGULAR, i % 7 ? STATE_DONE : STATE_TIMEOUT);
	}
	for (int i = 0; i < 450; i++) {
		const struct rec_run *row = run_table_find(&table, times[i]);

		ck_assert_int_eq(!row && times[i] <= table.forgotten_ms, i < 50);
		ck_assert(i < 50 || (row->state == (i % 7 ? STATE_DONE : STATE_TIMEOUT) && !row->id == (i < 400)));
		ck_assert(i < 50 || row->run_ms == choose_duration(times[i]));
	}
	ck_assert_int_lt(strstr(encoded, "\"last\"") - encoded, 2048);
}
END_TEST

/* The date is older than the table, and many runs follow. */
START_TEST(keeps_the_failure_of_a_date_until_it_ends)
{
	for (int i = 1; i <= 500; i++) {
		run(FIRST_MS + i * DAY_MS, RUN_REGULAR, STATE_DONE);
		if (i == 420)
			run(FIRST_MS, RUN_DATED, STATE_FAILED);
	}
	ck_assert(run_table_open_failure(&table, 0)->at_ms == FIRST_MS && run_table_open_failure(&table, 0)->id);
	run(FIRST_MS, RUN_DATED, STATE_DONE);
	ck_assert_ptr_null(run_table_open_failure(&table, 0));
	ck_assert_int_eq(run_table_find(&table, FIRST_MS)->state, STATE_DONE);
}
END_TEST

START_TEST(a_backfill_does_not_displace_the_latest_failure)
{
	run(FIRST_MS, RUN_REGULAR, STATE_FAILED);
	for (int i = 100; i > 0; i--)
		run(FIRST_MS - i * DAY_MS, RUN_DATED, STATE_DONE);
	ck_assert_ptr_nonnull(run_table_open_failure(&table, 0)->id);
	run(FIRST_MS + 1, RUN_MANUAL, STATE_DONE);
	ck_assert_ptr_null(run_table_open_failure(&table, 0));
	ck_assert_int_eq(run_table_find(&table, FIRST_MS)->state, STATE_FAILED);
}
END_TEST

/* The follower runs at the given times, in the zone of its source. */
static int64_t
find_obstacle(const struct followed *followed, const char *times, int64_t at_ms)
{
	struct calendar own = calendar;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(cron_expr_parse(times, "f", &own.times, why));
	return followed_find_obstacle(followed, &own, at_ms);
}

/* One day of the week has failed, was cancelled, was paused, or has no row. */
START_TEST(weekly_follower_needs_every_day)
{
	const int64_t week_ms = 7 * DAY_MS, previous_ms = (FIRST_MS / week_ms + 1) * week_ms,
		      at_ms = previous_ms + week_ms;
	const int64_t bad_ms = previous_ms + 3 * DAY_MS;
	struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 24h");
	for (int64_t day_ms = previous_ms + DAY_MS; day_ms <= at_ms; day_ms += DAY_MS)
		if (day_ms != bad_ms)
			run(day_ms, RUN_REGULAR, STATE_DONE);
	if (_i < 2)
		run(bad_ms, RUN_DATED, _i ? STATE_CANCELLED : STATE_FAILED);
	else if (_i == 2)
		run_table_add_no_task(&arena, &table, bad_ms, NO_TASK_PAUSED, NULL);
	run(bad_ms + 1, RUN_MANUAL, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), bad_ms);
	ck_assert_int_eq(find_obstacle(&followed, "@every 24h", bad_ms + DAY_MS), 0);
	run(bad_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), 0);
	followed.waiting_ms = &bad_ms;
	followed.waiting_count = 1;
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), bad_ms);
	followed.follows = follows_parse("s@yesterday");
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), previous_ms);
	set_times("@every 12h");
	ck_assert_int_eq(find_obstacle(&followed, "@every 6h", at_ms), NEVER);
}
END_TEST

START_TEST(forgotten_date_releases_no_follower)
{
	const struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 24h");
	for (int i = 0; i < 420; i++)
		run(FIRST_MS + i * DAY_MS, RUN_REGULAR, STATE_DONE);
	for (int i = 0; i < 420; i++)
		ck_assert_int_eq(find_obstacle(&followed, "@every 24h", FIRST_MS + i * DAY_MS) != 0, i < 20);
}
END_TEST

/* The source moves from UTC to Berlin, where 23:00 UTC on 8 January 2022 is on the next day, unlike noon. */
START_TEST(success_counts_only_for_its_own_date)
{
	const struct rec_schedule moved = {
		.times = "@daily", .zone = "Europe/Berlin", .rule = "CET-1CEST,M3.5.0,M10.5.0/3"
	};
	const struct followed followed = { .table = &table, .calendar = &calendar };
	const int64_t noon_ms = FIRST_MS - DAY_MS / 2, late_ms = FIRST_MS + DAY_MS * 23 / 24;

	table.since_ms = 1000;
	run(noon_ms, RUN_REGULAR, STATE_DONE);
	run(late_ms, RUN_REGULAR, STATE_DONE);
	schedule_restart_cursor(&moved, late_ms + DAY_MS, false, &table);
	set_times(moved.times);
	ck_assert_int_eq(find_obstacle(&followed, "@hourly", noon_ms), 0);
	ck_assert_int_eq(find_obstacle(&followed, "@hourly", late_ms), late_ms);
	date = "2022-01-08";
	run(late_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@hourly", late_ms), late_ms);
	date = "2022-01-09";
	run(late_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@hourly", late_ms), 0);
}
END_TEST

/* The source has been moved, and has two times on one day. */
START_TEST(try_that_ended_last_decides_a_date)
{
	static const enum task_state states[] = { STATE_DONE, STATE_FAILED, STATE_CANCELLED };
	const struct followed followed = { .table = &table, .calendar = &calendar };
	const int64_t times_ms[] = { FIRST_MS + DAY_MS / 12, FIRST_MS + DAY_MS / 6 };

	set_times("@daily");
	run(times_ms[0], RUN_REGULAR, STATE_DONE);
	run(times_ms[1], RUN_REGULAR, STATE_DONE);
	run(times_ms[_i % 2], RUN_DATED, states[_i / 2]);
	ck_assert_int_eq(find_obstacle(&followed, "@hourly", times_ms[1]) == 0, states[_i / 2] == STATE_DONE);
}
END_TEST

START_TEST(finds_a_source_that_can_be_later)
{
	static const struct {
		const char *source, *follower;
		int hour;
	} rows[] = {
		{ "0 2 * * *", "0 2 * * *", 0 },
		{ "0 2 * * *", "*/5 2-23 * * *", 0 },
		{ "0 2 * * *", "@hourly", 2 },
		{ "0 2 * * *", "@every 7m", 2 },
		{ "0 22 * * sun", "0 6 * * mon", 22 },
		{ "@every 24h", "30 1 * * *", 2 }, /* only in summer */
		{ "@every 24h", "@every 168h", 0 },
		{ "@every 36h", "0 12 * * *", 14 },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		set_times(rows[i].source);
		const struct calendar source = calendar;

		set_times(rows[i].follower);
		ck_assert_int_eq(follow_find_later_time(&source, &calendar), rows[i].hour * 3600);
	}
}
END_TEST

/* Many runs share a millisecond, and most variants are rare enough for their rows to be among the oldest. */
START_TEST(only_the_same_variant_ends_a_failure)
{
	bool has_failed[30] = { false };
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 400; i++) {
		const int64_t done_ms = table.done_ms;

		variant = i % 4 ? 1 + (int64_t)rng_below(&rng, 29) : 0;
		const struct turn turn = { .at_ms = FIRST_MS + i / 4 * DAY_MS + (variant != 0),
			.trigger = variant ? RUN_MANUAL : RUN_REGULAR,
			.variant = variant };

		has_failed[variant] = rng_below(&rng, 2);
		run(run_table_row_time(&table, &turn), turn.trigger, has_failed[variant] ? STATE_FAILED : STATE_DONE);
		ck_assert(!variant || table.done_ms == done_ms);
		for (int other = 0; other < 30; other++)
			ck_assert_int_eq(run_table_open_failure(&table, other) != NULL, has_failed[other]);
	}
	variant = 0;
}
END_TEST

START_TEST(latest_time_agrees_with_the_next)
{
	static const char *const times[] = { "30 2 * * *", "*/20 * * * *", "@every 7s", "0 0 29 2 *" };
	struct rng rng;

	set_times(times[_i]);
	rng_seed(&rng, 1);
	for (int i = 0; i < 200; i++) {
		const int64_t at_s = calendar_next(&calendar.times, &calendar.zone,
		    FIRST_MS / 1000 + (int64_t)rng_below(&rng, 40000000));
		const int64_t next_s = calendar_next(&calendar.times, &calendar.zone, at_s);

		ck_assert_int_eq(calendar_latest(&calendar.times, &calendar.zone, at_s), at_s);
		ck_assert_int_eq(calendar_latest(&calendar.times, &calendar.zone, next_s - 1), at_s);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("run_table");
	TCase *tcase = tcase_create("run_table");

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, keeps_the_outcomes_of_400_times);
	tcase_add_test(tcase, keeps_the_failure_of_a_date_until_it_ends);
	tcase_add_test(tcase, a_backfill_does_not_displace_the_latest_failure);
	tcase_add_loop_test(tcase, weekly_follower_needs_every_day, 0, 4);
	tcase_add_test(tcase, forgotten_date_releases_no_follower);
	tcase_add_test(tcase, success_counts_only_for_its_own_date);
	tcase_add_loop_test(tcase, try_that_ended_last_decides_a_date, 0, 6);
	tcase_add_test(tcase, finds_a_source_that_can_be_later);
	tcase_add_test(tcase, only_the_same_variant_ends_a_failure);
	tcase_add_loop_test(tcase, latest_time_agrees_with_the_next, 0, 4);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
