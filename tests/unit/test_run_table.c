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
#include "core/time/run_table.h"
#include "core/util/rng.h"

#define DAY_MS 86400000LL
#define FIRST_MS (19000 * DAY_MS)

static struct arena arena;
static struct rec_cursor table;
static struct calendar calendar;
static const char *encoded;
static int64_t variant; /* of the next tries */

static void
setup(void)
{
	table = run_table_copy(&arena, &(struct rec_cursor){ .times = "0 0 * * *" });
}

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
	run_table_end_try(&arena, &table, try.id.token, state, table.at_ms + number);
	run_table_trim(&table, NULL);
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

		ck_assert_int_eq(run_table_has_forgotten(&table, times[i]), i < 50 && i % 7 != 0);
		ck_assert(i < 50 || (row->state == (i % 7 ? STATE_DONE : STATE_TIMEOUT) && !row->id == (i < 400)));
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

/* The follower has no rows, and runs at the given times in UTC. */
static int64_t
find_obstacle(const struct followed *followed, const char *times, int64_t at_ms)
{
	struct calendar own;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(schedule_calendar(&(struct rec_schedule){ .times = times }, "f", &own.times, &own.zone, why));
	return followed_find_obstacle(followed, &(struct rec_cursor){ 0 }, &own, at_ms);
}

START_TEST(weekly_follower_sees_every_day)
{
	const int64_t week_ms = 7 * DAY_MS, previous_ms = (FIRST_MS / week_ms + 1) * week_ms,
		      at_ms = previous_ms + week_ms;
	const int64_t bad_ms = previous_ms + 3 * DAY_MS;
	struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 24h");
	for (int64_t day_ms = previous_ms; day_ms <= at_ms; day_ms += DAY_MS)
		run(day_ms, RUN_REGULAR, day_ms == previous_ms || day_ms == bad_ms ? STATE_FAILED : STATE_DONE);
	run(previous_ms + 1, RUN_MANUAL, STATE_FAILED);
	ck_assert_int_eq(run_table_count_gaps(&table), 2);
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), bad_ms);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", bad_ms + DAY_MS), 0);
	run(bad_ms, RUN_DATED, STATE_CANCELLED);
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), bad_ms);
	run(bad_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), 0);
	followed.waiting_ms = &bad_ms;
	followed.waiting_count = 1;
	ck_assert_int_eq(find_obstacle(&followed, "@every 168h", at_ms), bad_ms);
}
END_TEST

/* A day has more times than the table. The number of failures at its beginning is 0, 1 or more than are kept. */
START_TEST(follower_waits_for_old_failures)
{
	const int failures = (const int[]){ 0, 1, 450 }[_i];
	const int64_t step_ms = 100000, at_ms = FIRST_MS + DAY_MS;
	const struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 100s");
	for (int i = 1; i <= DAY_MS / step_ms; i++)
		run(FIRST_MS + i * step_ms, RUN_REGULAR, i <= failures ? STATE_FAILED : STATE_DONE);
	ck_assert_int_le(table.run_count, 800);
	ck_assert_int_eq(run_table_count_gaps(&table), 0);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", at_ms) != 0, failures > 0);
	ck_assert_int_eq(find_obstacle(&followed, "@every 1h", at_ms), 0);
	run(FIRST_MS + step_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", at_ms) != 0, failures > 1);
	run_table_hide_old_rows(&table);
	ck_assert_int_eq(table.run_count, 401);
}
END_TEST

/* The followed schedule has moved from the evening to the morning at noon, and a user makes up for that day. */
START_TEST(follower_needs_a_time_that_has_no_row_yet)
{
	const int64_t moved_ms = FIRST_MS + DAY_MS, at_ms = moved_ms + DAY_MS / 24;
	const struct followed followed = { &table, &calendar, &moved_ms, 1 };

	run(FIRST_MS + DAY_MS * 3 / 4, RUN_REGULAR, STATE_DONE);
	set_times("@every 24h");
	table.at_ms = moved_ms + DAY_MS / 2;
	ck_assert_int_eq(find_obstacle(&followed, "0 1 * * *", at_ms), moved_ms);
}
END_TEST

/* The followed schedule ran at 00:00 UTC, and has other times now. */
START_TEST(follower_needs_the_time_that_was_scheduled_then)
{
	const struct followed followed = { .table = &table, .calendar = &calendar };

	for (int i = 0; i < 3; i++)
		run(FIRST_MS + i * DAY_MS, RUN_REGULAR, i == 1 ? STATE_FAILED : STATE_DONE);
	set_times("0 20 * * *");
	table.at_ms += DAY_MS / 2;
	ck_assert(find_obstacle(&followed, "@every 1s", FIRST_MS + 2 * DAY_MS - 1000));
	ck_assert(!find_obstacle(&followed, "@every 1s", FIRST_MS + 2 * DAY_MS));
	ck_assert(find_obstacle(&followed, "@every 1s", FIRST_MS + 3 * DAY_MS));
}
END_TEST

START_TEST(follower_waits_for_a_queued_repetition)
{
	const int64_t at_ms = FIRST_MS;
	const struct followed followed = { &table, &calendar, &at_ms, 1 };

	set_times("@every 24h");
	run(at_ms, RUN_REGULAR, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", at_ms), at_ms);
}
END_TEST

START_TEST(later_success_stands_for_a_skipped_time)
{
	const int64_t step_ms = DAY_MS / 4;
	const struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 6h");
	run(FIRST_MS - step_ms, RUN_REGULAR, STATE_DONE);
	run_table_add_no_task(&arena, &table, FIRST_MS, NO_TASK_OVERLAP, NULL);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", FIRST_MS), FIRST_MS);
	run(FIRST_MS + step_ms, RUN_REGULAR, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "@daily", FIRST_MS), 0);

	/* These followers have a run for the skipped time alone, or one for the later time. */
	ck_assert_int_eq(find_obstacle(&followed, "0 0,18 * * *", FIRST_MS), FIRST_MS);
	ck_assert_int_eq(find_obstacle(&followed, "0 0,6 * * *", FIRST_MS), FIRST_MS);
}
END_TEST

/* The backfill ran at 02:00 in Berlin. */
START_TEST(follower_accepts_a_backfill_of_former_times)
{
	const int64_t former_ms = FIRST_MS + DAY_MS / 24, at_ms = FIRST_MS + DAY_MS / 2;
	const struct followed followed = { .table = &table, .calendar = &calendar };

	table.since_ms = table.at_ms = FIRST_MS + 30 * DAY_MS;
	set_times((const char *[]){ "0 1 * * *", "0 3 * * *", "0 20 * * *" }[_i]);
	run(former_ms, RUN_DATED, STATE_FAILED);
	ck_assert_int_eq(find_obstacle(&followed, "0 12 * * *", at_ms), former_ms);
	run(former_ms, RUN_DATED, STATE_DONE);
	ck_assert_int_eq(find_obstacle(&followed, "0 12 * * *", at_ms), 0);
	ck_assert_int_ne(find_obstacle(&followed, "0 12 * * *", at_ms + 2 * DAY_MS), 0);
}
END_TEST

START_TEST(backfilled_total_needs_all_its_loads)
{
	const struct followed followed = { .table = &table, .calendar = &calendar };

	set_times("@every 6h");
	run(FIRST_MS, RUN_DATED, STATE_DONE);
	table.since_ms = table.at_ms = FIRST_MS - 1000;
	ck_assert_int_eq(find_obstacle(&followed, "@daily", FIRST_MS), 0);

	table.since_ms = table.at_ms = FIRST_MS + 30 * DAY_MS;
	for (int64_t at_ms = FIRST_MS - DAY_MS * 3 / 4; at_ms < FIRST_MS; at_ms += DAY_MS / 4) {
		ck_assert_int_eq(find_obstacle(&followed, "@daily", FIRST_MS), at_ms);
		run(at_ms, RUN_DATED, STATE_DONE);
	}
	ck_assert_int_eq(find_obstacle(&followed, "@daily", FIRST_MS), 0);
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
	tcase_add_test(tcase, weekly_follower_sees_every_day);
	tcase_add_loop_test(tcase, follower_waits_for_old_failures, 0, 3);
	tcase_add_test(tcase, follower_needs_a_time_that_has_no_row_yet);
	tcase_add_test(tcase, follower_needs_the_time_that_was_scheduled_then);
	tcase_add_test(tcase, follower_waits_for_a_queued_repetition);
	tcase_add_test(tcase, later_success_stands_for_a_skipped_time);
	tcase_add_loop_test(tcase, follower_accepts_a_backfill_of_former_times, 0, 3);
	tcase_add_test(tcase, backfilled_total_needs_all_its_loads);
	tcase_add_test(tcase, only_the_same_variant_ends_a_failure);
	tcase_add_loop_test(tcase, latest_time_agrees_with_the_next, 0, 4);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
