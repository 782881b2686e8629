/* SPDX-License-Identifier: Apache-2.0 */
/* The deadlines of an attempt: time limit, kill grace, lease and pause limit. */
#include <check.h>
#include <stdlib.h>

#include "core/model/deadlines.h"

#define GRACE_MS 5000
#define PAUSE_MS 60000

/* Freezing begins at 27,000 ms. */
static const struct lease first = { .kill_by_ms = 30000, .freeze_ms = 3000 };
static const struct lease renewed = { .kill_by_ms = 200000, .freeze_ms = 3000 };
static struct deadlines deadlines;

static void
start(bool exclusive, int64_t time_limit_ms, int64_t pause_limit_ms)
{
	deadlines = deadlines_new(exclusive);
	deadlines_start(&deadlines, 0, time_limit_ms, GRACE_MS, pause_limit_ms);
}

/* Checks that the next action comes exactly at at_ms, and that deadlines_wake() announces it. */
static void
expect(const struct lease *lease, int64_t at_ms, enum deadline_action action)
{
	ck_assert_int_eq(deadlines_wake(&deadlines, lease), at_ms);
	ck_assert_int_eq(deadlines_next(&deadlines, lease, at_ms - 1, false), DEADLINE_NONE);
	ck_assert_int_eq(deadlines_next(&deadlines, lease, at_ms, false), action);
	ck_assert_int_eq(deadlines_next(&deadlines, lease, at_ms, false), DEADLINE_NONE);
}

static void
start_and_pause(int64_t time_limit_ms)
{
	start(true, time_limit_ms, PAUSE_MS);
	expect(&first, 27000, DEADLINE_FREEZE);
	ck_assert_int_eq(deadlines_next(&deadlines, &first, 27100, true), DEADLINE_PAUSED);
}

START_TEST(time_limit_then_grace)
{
	start(false, 40000, PAUSE_MS); /* not exclusive, so the lease does not matter */
	expect(&first, 40000, DEADLINE_TIMEOUT);
	expect(&first, 40000 + GRACE_MS, DEADLINE_KILL);
	ck_assert_int_eq(deadlines_wake(&deadlines, &first), INT64_MAX);
}
END_TEST

/* The new limit counts from the start, without the pause of 10 s. */
START_TEST(changed_time_limit)
{
	start_and_pause(40000);
	ck_assert(deadlines_thaw(&deadlines, &renewed, 37000));
	ck_assert(deadlines_set_limit(&deadlines, 0));
	ck_assert_int_eq(deadlines_wake(&deadlines, &renewed), 197000);
	ck_assert(deadlines_set_limit(&deadlines, 60000));
	expect(&renewed, 70000, DEADLINE_TIMEOUT);
	ck_assert(!deadlines_set_limit(&deadlines, 100000));
	expect(&renewed, 70000 + GRACE_MS, DEADLINE_KILL);
}
END_TEST

START_TEST(earliest_stop_wins_and_ends_the_time_limit)
{
	deadlines = deadlines_new(false);
	deadlines_stop(&deadlines, 9000);
	deadlines_start(&deadlines, 0, 1000, GRACE_MS, PAUSE_MS);
	deadlines_stop(&deadlines, 8000);
	deadlines_stop(&deadlines, 10000);
	expect(&first, 8000, DEADLINE_KILL);
}
END_TEST

/* _i: 0 = no process yet, 1 = pause limit 0, 2 = in its kill grace. */
START_TEST(killed_instead_of_paused)
{
	deadlines = deadlines_new(true);
	if (_i > 0)
		deadlines_start(&deadlines, 0, 0, GRACE_MS, _i == 1 ? 0 : PAUSE_MS);
	if (_i == 2)
		deadlines_stop(&deadlines, 50000);
	expect(&first, 30000, DEADLINE_KILL_LEASE);
	ck_assert(!deadlines_thaw(&deadlines, &renewed, 30001));
}
END_TEST

START_TEST(missed_freeze_is_a_kill)
{
	start(true, 0, PAUSE_MS);
	ck_assert_int_eq(deadlines_next(&deadlines, &first, 30000, false), DEADLINE_KILL_LEASE);
}
END_TEST

START_TEST(slow_freeze_is_a_kill)
{
	start(true, 0, PAUSE_MS);
	expect(&first, 27000, DEADLINE_FREEZE);
	ck_assert(!deadlines_thaw(&deadlines, &renewed, 28000));
	expect(&renewed, 30000, DEADLINE_KILL_LEASE);
}
END_TEST

START_TEST(renewed_lease_does_not_thaw)
{
	start_and_pause(40000);
	expect(&renewed, 27000 + PAUSE_MS, DEADLINE_KILL_LEASE);
	ck_assert_int_eq(deadlines.paused_ms, PAUSE_MS);
}
END_TEST

START_TEST(thaw_moves_the_time_limit)
{
	start_and_pause(40000);
	ck_assert(deadlines_thaw(&deadlines, &renewed, 77000));
	ck_assert(!deadlines_thaw(&deadlines, &renewed, 78000));
	ck_assert_int_eq(deadlines.paused_ms, 50000);
	expect(&renewed, 90000, DEADLINE_TIMEOUT);
}
END_TEST

START_TEST(late_thaw_is_refused)
{
	const struct lease ending = { .kill_by_ms = 53000, .freeze_ms = 3000 };

	start_and_pause(0);
	ck_assert(!deadlines_thaw(&deadlines, &first, 50000));
	ck_assert(!deadlines_thaw(&deadlines, &ending, 50000));
	ck_assert(!deadlines_thaw(&deadlines, &renewed, 27000 + PAUSE_MS));
	ck_assert_int_eq(deadlines.state, RUN_PAUSED);
}
END_TEST

START_TEST(stop_kills_a_paused_attempt_at_once)
{
	start_and_pause(0);
	deadlines_stop(&deadlines, 50000 + GRACE_MS);
	ck_assert(!deadlines_thaw(&deadlines, &renewed, 50000));
	ck_assert_int_eq(deadlines_next(&deadlines, &renewed, 50000, true), DEADLINE_KILL);
	ck_assert_int_eq(deadlines.paused_ms, 23000);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("deadlines");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tests, time_limit_then_grace);
	tcase_add_test(tests, changed_time_limit);
	tcase_add_test(tests, earliest_stop_wins_and_ends_the_time_limit);
	tcase_add_loop_test(tests, killed_instead_of_paused, 0, 3);
	tcase_add_test(tests, missed_freeze_is_a_kill);
	tcase_add_test(tests, slow_freeze_is_a_kill);
	tcase_add_test(tests, renewed_lease_does_not_thaw);
	tcase_add_test(tests, thaw_moves_the_time_limit);
	tcase_add_test(tests, late_thaw_is_refused);
	tcase_add_test(tests, stop_kills_a_paused_attempt_at_once);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
