/* SPDX-License-Identifier: Apache-2.0 */
/* Tests whether each run of a schedule is created, skipped or missed (core/time/schedule_run.c). */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/plan.h"
#include "core/time/overdue.h"
#include "core/time/schedule.h"
#include "core/time/schedule_run.h"
#include "core/util/rng.h"

static struct arena arena;
static struct rec_schedule schedule;
static struct cron_expr times;
static struct zone zone;
static struct rec_cursor cursor; /* as it was written last */
static struct schedule_run_input facts;
static struct schedule_run_decision decided;

/* Every ten seconds; the schedule is made at the fifth. */
static void
setup(void)
{
	char why[CRON_EXPR_WHY_SIZE];

	schedule = (struct rec_schedule){ .times = "@every 10s" };
	ck_assert(schedule_calendar(&schedule, "s", &times, &zone, why));
	facts = (struct schedule_run_input){ .schedule = &schedule,
		.times = &times,
		.zone = &zone,
		.created_ms = 5000,
		.changed_ms = 5000,
		.next = { "q", 3, "k3v9q7xa2m4t" } };
}

static void
teardown(void)
{
	arena_free(&arena);
}

/* It is looked at when so many seconds have passed, and what is decided is written. */
static void
look_at(int64_t now_s)
{
	facts.now_ms = now_s * 1000;
	schedule_run_decide(&arena, &facts, &decided);
	if (!decided.changed)
		return;
	run_table_trim(&arena, &decided.cursor, &(struct calendar){ times, zone });
	cursor = decided.cursor;
	facts.cursor = &cursor;
}

#define CAME_TO(task_s, upto_s, then_s, m, s, x) \
	do { \
		ck_assert_int_eq(decided.created_run_ms, (task_s)*1000LL); \
		ck_assert_int_eq(decided.cursor.at_ms, (upto_s)*1000LL); \
		ck_assert_int_eq(decided.next_ms, (then_s)*1000LL); \
		ck_assert_int_eq(decided.cursor.created, m); \
		ck_assert_int_eq(decided.cursor.skipped, s); \
		ck_assert_int_eq(decided.cursor.missed, x); \
	} while (0)
#define LAST decided.cursor.runs[decided.cursor.run_count - 1]

START_TEST(test_reported_overlap)
{
	schedule.reports_overlap = true;
	look_at(10);
	facts.live_task = &facts.next;
	look_at(20);
	CAME_TO(0, 20, 30, 1, 0, 1);
	ck_assert(LAST.reason == NO_TASK_OVERRUN && LAST.open);
	ck_assert(decided.newly_missed == 1 && decided.last_missed.at_ms == 20000);
	schedule.overlap = OVERLAP_QUEUE; /* as a client of 1.2 leaves it */
	look_at(30);
	CAME_TO(0, 30, 40, 1, 1, 1);
	ck_assert(LAST.reason == NO_TASK_OVERLAP && !LAST.open && decided.newly_missed == 0);
	facts.live_task = NULL;
	look_at(40);
	ck_assert_int_eq(decided.missed, 1);
}
END_TEST

START_TEST(test_consecutive_runs)
{
	look_at(7);
	ck_assert(decided.changed); /* it counts from its creation on */
	CAME_TO(0, 5, 10, 0, 0, 0);
	look_at(9);
	ck_assert(!decided.changed);
	look_at(10);
	CAME_TO(10, 10, 20, 1, 0, 0);
	ck_assert_str_eq(LAST.id, "q.3.k3v9q7xa2m4t");
	look_at(19);
	CAME_TO(0, 10, 20, 1, 0, 0);
	facts.live_task = &facts.next;
	look_at(21);
	CAME_TO(0, 20, 30, 1, 1, 0);
	ck_assert_str_eq(LAST.why, "q.3.k3v9q7xa2m4t had not ended");
	ck_assert_int_eq(LAST.reason, NO_TASK_OVERLAP);
	schedule.overlap = OVERLAP_QUEUE;
	look_at(30);
	CAME_TO(0, 30, 40, 1, 2, 0); /* the last one has not started */
	facts.started = true;
	look_at(40);
	CAME_TO(40, 40, 50, 2, 2, 0);
	ck_assert_str_eq(decided.after->token, "k3v9q7xa2m4t");
	schedule.overlap = OVERLAP_ALLOW;
	look_at(50);
	CAME_TO(50, 50, 60, 3, 2, 0);
	ck_assert_ptr_null(decided.after);
	facts.paused_ms = 50001;
	look_at(72);
	CAME_TO(0, 70, 80, 3, 4, 0);
	facts.paused_ms = 0;
	facts.error = "the queue was full";
	look_at(82);
	CAME_TO(0, 80, 90, 3, 4, 1);
	ck_assert_str_eq(LAST.why, facts.error);
	ck_assert_int_eq(LAST.reason, facts.queue_full ? NO_TASK_QUEUE_FULL : NO_TASK_INVALID);
	facts.error = NULL;
	look_at(90);
	CAME_TO(90, 90, 100, 4, 4, 1);
	ck_assert_int_eq(decided.missed, 1);
}
END_TEST

/* Runs were missed while there was no leader. */
START_TEST(test_catch_up)
{
	look_at(10);
	look_at(45);
	CAME_TO(40, 40, 50, 2, 0, 2);
	ck_assert_int_eq(decided.missed, 2);
	schedule.catch_up = CATCH_UP_ALL;
	look_at(75);
	CAME_TO(50, 50, 60, 3, 0, 2);
	facts.live_task = &facts.next;
	look_at(76);
	ck_assert(decided.next_ms == 80000 && !decided.changed); /* for its turn */
	facts.live_task = NULL;
	look_at(81);
	CAME_TO(60, 60, 70, 4, 0, 2);
	look_at(91);
	CAME_TO(70, 70, 80, 5, 0, 2);
	facts.live_task = &facts.next;
	look_at(91);
	ck_assert(decided.next_ms == 100000 && !decided.changed); /* 80 and 90 have joined the backlog */
	facts.live_task = NULL;
	schedule.catch_up = CATCH_UP_NONE;
	look_at(185);
	CAME_TO(130, 130, 140, 6, 0, 7);
	schedule.catch_up = CATCH_UP_ALL;
	look_at(130 + 15000);
	CAME_TO(130 + 5010, 130 + 5010, 130 + 5020, 7, 0, 507);
	facts.paused_ms = (130 + 15001) * 1000; /* who pauses it wants no more of these */
	look_at(130 + 15002);
	CAME_TO(0, 130 + 15000, 130 + 15010, 7, 999, 507);
}
END_TEST

/* No run is skipped because of an outage, and the overlap policy applies again once the backlog is gone. */
START_TEST(test_backlog)
{
	schedule.catch_up = CATCH_UP_ALL;
	look_at(10);
	facts.live_task = &facts.next; /* the task from before the outage */
	look_at(25);
	ck_assert(decided.next_ms == 30000 && !decided.created_run_ms && !cursor.skipped);
	facts.live_task = NULL;
	look_at(28);
	CAME_TO(20, 20, 30, 2, 0, 0);
	facts.live_task = &facts.next; /* the last late task */
	look_at(30);
	ck_assert(decided.next_ms == 40000 && !decided.created_run_ms && !cursor.skipped);
	facts.live_task = NULL;
	look_at(33);
	CAME_TO(30, 30, 40, 3, 0, 0);
	look_at(40);
	CAME_TO(40, 40, 50, 4, 0, 0);
	facts.live_task = &facts.next;
	look_at(50);
	CAME_TO(0, 50, 60, 4, 1, 0);
}
END_TEST

START_TEST(test_catch_up_all_waits_for_room)
{
	schedule.catch_up = CATCH_UP_ALL;
	schedule.overlap = _i ? OVERLAP_ALLOW : OVERLAP_SKIP;
	look_at(10);
	facts.error = "the queue was full";
	facts.queue_full = true;
	look_at(20);
	CAME_TO(0, 10, 21, 1, 0, 0);
	facts.error = NULL;
	facts.queue_full = false;
	look_at(35);
	CAME_TO(20, 20, 30, 2, 0, 0);
}
END_TEST

START_TEST(test_replace)
{
	schedule.overlap = OVERLAP_REPLACE;
	schedule.start_within_ms = 3000;
	look_at(10);
	facts.live_task = &facts.next;
	look_at(20);
	CAME_TO(20, 20, 30, 2, 0, 0); /* even a task that has not started */
	facts.blocked = true;
	look_at(30);
	CAME_TO(0, 30, 40, 2, 1, 0);
	facts.blocked = false;
	look_at(45);
	CAME_TO(0, 40, 50, 2, 2, 0); /* the replacement would expire at once */
}
END_TEST

/* A late task that never ends is replaced at the next scheduled time. */
START_TEST(test_replace_in_backlog)
{
	schedule.overlap = OVERLAP_REPLACE;
	schedule.catch_up = CATCH_UP_ALL;
	look_at(10);
	look_at(45);
	CAME_TO(20, 20, 30, 2, 0, 0);
	facts.live_task = &facts.next;
	look_at(46);
	ck_assert(decided.next_ms == 50000 && !decided.changed);
	look_at(50);
	CAME_TO(30, 30, 40, 3, 0, 0);
	ck_assert_ptr_nonnull(decided.after);
}
END_TEST

/*
 * The schedule was paused while there was no leader. Runs due before the pause are still created, and later ones are
 * not.
 */
START_TEST(test_paused_without_a_leader)
{
	look_at(10);
	facts.paused_ms = 30000;
	look_at(55);
	CAME_TO(30, 30, 40, 2, 0, 1);
	look_at(55);
	CAME_TO(0, 50, 60, 2, 2, 1);
	ck_assert_str_eq(LAST.why, "the schedule was paused");
	ck_assert_int_eq(LAST.reason, NO_TASK_PAUSED);
	facts.paused_ms = 90000000; /* by a clock that was set back since */
	look_at(60);
	CAME_TO(0, 60, 70, 2, 3, 1);
}
END_TEST

START_TEST(test_schedule_is_changed)
{
	char why[CRON_EXPR_WHY_SIZE];

	look_at(10);
	schedule.times = "@every 7s";
	ck_assert(schedule_calendar(&schedule, "s", &times, &zone, why));
	facts.changed_ms = 40000;
	look_at(41);
	CAME_TO(0, 40, 42, 1, 0, 0); /* what was overdue is dropped */
	schedule.overlap = OVERLAP_ALLOW;
	facts.changed_ms = 60000;
	look_at(61);
	CAME_TO(56, 56, 63, 2, 0, 2); /* and not when anything else is changed */
	facts.created_ms = 70000;
	look_at(71);
	CAME_TO(0, 70, 77, 2, 0, 2); /* deleted and made again by hand */
}
END_TEST

START_TEST(test_clock_set_back)
{
	do
		look_at(100000);
	while (decided.next_ms <= facts.now_ms);
	look_at(100000 - 3 * 3600);
	ck_assert(!decided.changed && !decided.cursor_in_future);
	CAME_TO(0, 100000, 100010, 1, 0, 9999);
	look_at(50003);
	ck_assert(!decided.changed && decided.cursor_in_future);
	facts.set_back = true;
	look_at(50003);
	ck_assert(decided.changed && !decided.cursor_in_future);
	CAME_TO(0, 50003, 50010, 1, 0, 9999);
}
END_TEST

/* Each run is counted exactly once, in order, and not before its time. */
START_TEST(test_each_run_is_counted_once)
{
	struct rng rng;
	int64_t now_s = 5, last_s = 0, jump_s;

	rng_seed(&rng, 1 + (uint64_t)_i);
	look_at(now_s);
	for (int i = 0; i < 2000; i++) {
		schedule.overlap = rng_below(&rng, 2) ? OVERLAP_SKIP : OVERLAP_ALLOW;
		schedule.catch_up = (enum catch_up)rng_below(&rng, CATCH_UPS);
		facts.live_task = rng_below(&rng, 2) ? &facts.next : NULL;
		facts.error = rng_below(&rng, 8) ? NULL : "full";
		jump_s = rng_below(&rng, 100) ? 8 : rng_below(&rng, 2) ? 300 : 50000;
		now_s += (int64_t)rng_below(&rng, (uint64_t)jump_s);
		facts.paused_ms = rng_below(&rng, 8) ? 0 : now_s * 1000 - (int64_t)rng_below(&rng, 30000);
		look_at(now_s);
		ck_assert_int_eq(cursor.created + cursor.skipped + cursor.missed, cursor.at_ms / 10000);
		ck_assert_int_le(cursor.at_ms, now_s * 1000);
		ck_assert(decided.next_ms > cursor.at_ms && decided.next_ms <= now_s * 1000 + 10000);
		ck_assert(!decided.created_run_ms || (decided.created_run_ms > last_s * 1000 && !facts.error));
		ck_assert(!decided.created_run_ms || !facts.paused_ms || decided.created_run_ms <= facts.paused_ms);
		last_s = decided.created_run_ms ? decided.created_run_ms / 1000 : last_s;
		ck_assert_int_le(cursor.run_count, RUN_TIMES_KEPT + RUNS_KEPT);
		struct arena other = { 0 };
		const struct rec_cursor copy =
		    run_table_copy(&other, &cursor); /* nothing of it belongs to an earlier one */
		arena_free(&arena);
		cursor = run_table_copy(&arena, &copy);
		arena_free(&other);
	}
}
END_TEST

/* Times are minutes since 1970 in UTC. done is the last success, and paused the last scheduled time within a pause. */
START_TEST(test_overdue)
{
	static const struct {
		const char *times;
		int64_t changed, done, paused, overdue;
	} rows[] = {
		{ "@hourly", 30, 0, 0, 120 + 10 }, /* its first task has time until the second */
		{ "@hourly", 30, 61, 0, 180 + 10 }, { "@hourly", 500, 61, 0, 600 + 10 }, /* somebody has mended it */
		{ "@hourly", 30, 61, 600, 720 + 10 }, { "@monthly", 30, 0, 0, 32 * 1440 + 10 }, /* a day, not a month */
	};
	char why[CRON_EXPR_WHY_SIZE];

	schedule.times = rows[_i].times;
	ck_assert(schedule_calendar(&schedule, "s", &times, &zone, why));
	cursor = (struct rec_cursor){ .done_ms = rows[_i].done * 60000, .paused_ms = rows[_i].paused * 60000 };
	ck_assert_int_eq(overdue_deadline_ms(&schedule, &(struct calendar){ times, zone }, &cursor,
			     rows[_i].changed * 60000),
	    rows[_i].overdue * 60000);
}
END_TEST

/* The hourly run for minute 120 is unfinished. Whenever the schedule is changed after that, its deadline stays. */
START_TEST(test_overdue_with_an_unfinished_run)
{
	static const struct {
		enum overlap overlap;
		enum task_state previous;
		int64_t started, limit, overdue;
	} rows[] = {
		{ OVERLAP_SKIP, STATE_DONE, 121, 0, 190 },
		{ OVERLAP_SKIP, STATE_DONE, 121, 30, 190 },
		{ OVERLAP_SKIP, STATE_DONE, 150, 300, 450 },
		{ OVERLAP_SKIP, STATE_DONE, 121, 9000, 190 + 1440 },
		{ OVERLAP_SKIP, STATE_DONE, 0, 300, 190 },
		{ OVERLAP_SKIP, STATE_FAILED, 121, 300, 190 },
		{ OVERLAP_REPLACE, STATE_CANCELLED, 121, 300, 130 },
	};
	struct rec_run runs[] = { { .at_ms = 60 * 60000, .state = rows[_i].previous }, { .at_ms = 120 * 60000 } };
	struct rec_try try = {
		.at_ms = 120 * 60000, .started_ms = rows[_i].started * 60000, .time_limit_ms = rows[_i].limit * 60000
	};
	const struct rec_cursor table = { .at_ms = try.at_ms,
		.done_ms = rows[_i].previous == STATE_DONE ? 61 * 60000 : 0,
		.runs = runs,
		.run_count = 2,
		.live = &try,
		.live_count = 1 };
	const struct rec_schedule hourly = { .times = "@hourly", .overlap = rows[_i].overlap };
	struct calendar calendar;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(schedule_calendar(&hourly, "s", &calendar.times, &calendar.zone, why));
	for (int64_t changed = 120; changed < 3000; changed += 25)
		ck_assert_int_eq(overdue_deadline_ms(&hourly, &calendar, &table, changed * 60000),
		    rows[_i].overdue * 60000);
}
END_TEST

/* Whoever has submitted a try, and whatever has changed or succeeded since, its hang is reported within a day. */
START_TEST(test_nothing_hides_a_hanging_try)
{
	const int64_t hour_ms = 3600 * 1000, admitted_ms = 1000 * hour_ms;
	const struct rec_schedule monthly = { .times = "@monthly", .overlap = _i % 2 ? OVERLAP_ALLOW : OVERLAP_SKIP };
	struct rec_try try = { .at_ms = 31 * 24 * hour_ms,
		.by_user = _i != 1,
		.trigger = _i / 2 % 2 ? RUN_DATED : RUN_REGULAR,
		.variant = _i == 0,
		.admitted_ms = admitted_ms,
		.started_ms = _i < 4 ? admitted_ms : 0 };
	struct rec_cursor table = { .at_ms = try.at_ms, .live = &try, .live_count = 1 };
	struct calendar calendar;
	char why[CRON_EXPR_WHY_SIZE];

	ck_assert(schedule_calendar(&monthly, "s", &calendar.times, &calendar.zone, why));
	for (int hours = -1; hours < 100; hours++) {
		table.done_ms = admitted_ms + hours * hour_ms;
		ck_assert_int_eq(overdue_deadline_ms(&monthly, &calendar, &table, table.done_ms),
		    admitted_ms + 24 * hour_ms + 10 * 60000);
		ck_assert_int_eq(overdue_cause_ms(&calendar, &table, admitted_ms + 100 * hour_ms), admitted_ms);
	}
	/* The hang does not hide that the next month has no success either. */
	ck_assert_int_eq(overdue_cause_ms(&calendar, &table, admitted_ms + 1000 * hour_ms), table.done_ms);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("instant");
	TCase *tcase = tcase_create("instant");

	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, test_consecutive_runs);
	tcase_add_test(tcase, test_reported_overlap);
	tcase_add_test(tcase, test_catch_up);
	tcase_add_test(tcase, test_backlog);
	tcase_add_loop_test(tcase, test_catch_up_all_waits_for_room, 0, 2);
	tcase_add_test(tcase, test_replace);
	tcase_add_test(tcase, test_replace_in_backlog);
	tcase_add_test(tcase, test_paused_without_a_leader);
	tcase_add_test(tcase, test_schedule_is_changed);
	tcase_add_test(tcase, test_clock_set_back);
	tcase_add_loop_test(tcase, test_each_run_is_counted_once, 0, 4);
	tcase_add_loop_test(tcase, test_overdue, 0, 5);
	tcase_add_loop_test(tcase, test_nothing_hides_a_hanging_try, 0, 8);
	tcase_add_loop_test(tcase, test_overdue_with_an_unfinished_run, 0, 7);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
