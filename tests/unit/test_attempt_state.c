/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the state machine of an attempt: its invariants in every reachable state, its verdicts and its timeouts.
 */
#include "config.h"

#include <check.h>
#include <signal.h>
#include <sys/wait.h>

#include "workerd/root/runner/attempt/attempt_state.h"

static bool visited[ATTEMPT_ENDED + 1][STOP_FENCED + 1][VERDICT_ALWAYS + 1];

static void explore(struct attempt_state state);

static void
check_step(const struct attempt_state *before, struct attempt_state after)
{
	ck_assert(after.stop >= before->stop && after.verdict.condition >= before->verdict.condition);
	ck_assert(after.phase >= before->phase || before->phase == ATTEMPT_PAUSED);
	ck_assert(after.phase != ATTEMPT_PAUSED || after.stop < STOP_KILLED);
	ck_assert(after.phase >= ATTEMPT_RUNNING || after.verdict.condition == VERDICT_NONE);
	explore(after);
}

static void
explore_stop(const struct attempt_state *state, bool at_once)
{
	struct attempt_state next = *state;
	const enum attempt_action action = attempt_state_stop(&next, STATE_LOST, END_DRAINED, at_once);

	/* Only an attempt without a process may end at once, and a frozen process cannot handle SIGTERM. */
	ck_assert((action == ACTION_END) == (state->phase < ATTEMPT_RUNNING));
	ck_assert((action == ACTION_KILL || action == ACTION_TERMINATE) == attempt_state_has_processes(state));
	ck_assert(action != ACTION_TERMINATE || (state->phase != ATTEMPT_PAUSED && !at_once));
	check_step(state, next);
}

static void
explore(struct attempt_state state)
{
	struct attempt_state next;

	if (visited[state.phase][state.stop][state.verdict.condition])
		return;
	visited[state.phase][state.stop][state.verdict.condition] = true;
	for (enum attempt_phase phase = 0; phase <= ATTEMPT_ENDED; phase++) {
		if (!attempt_state_may_enter(&state, phase))
			continue;
		ck_assert(!attempt_state_has_main(&state) || phase <= ATTEMPT_CLEARING);
		next = state;
		attempt_state_enter(&next, phase);
		check_step(&state, next);
	}
	explore_stop(&state, false);
	explore_stop(&state, true);
	if (state.phase < ATTEMPT_RUNNING || state.phase == ATTEMPT_ENDED)
		return;
	for (enum stop_level level = 0; level <= STOP_FENCED; level++) {
		next = state;
		attempt_state_escalate(&next, level);
		check_step(&state, next);
	}
	for (enum verdict_condition condition = 0; condition <= VERDICT_ALWAYS; condition++) {
		next = state;
		attempt_state_impose(&next, (struct verdict){ .condition = condition });
		check_step(&state, next);
	}
}

START_TEST(invariants_hold_in_every_state)
{
	explore((struct attempt_state){ 0 });
	for (enum attempt_phase phase = 0; phase <= ATTEMPT_ENDED; phase++)
		ck_assert(visited[phase][STOP_NONE][VERDICT_NONE]);
}
END_TEST

START_TEST(verdict_depends_on_exit_status)
{
	struct attempt_state state = { .phase = ATTEMPT_CLEARING };

	ck_assert_ptr_null(attempt_state_verdict(&state, SIGKILL));
	attempt_state_impose(&state, (struct verdict){ VERDICT_IF_KILLED, STATE_TIMEOUT, END_TIME_LIMIT });
	ck_assert_ptr_nonnull(attempt_state_verdict(&state, SIGKILL));
	ck_assert_ptr_nonnull(attempt_state_verdict(&state, W_EXITCODE(128 + SIGKILL, 0)));
	ck_assert_ptr_null(attempt_state_verdict(&state, W_EXITCODE(1, 0)));
	attempt_state_impose(&state, (struct verdict){ VERDICT_IF_FAILED, STATE_LOST, END_DRAINED });
	ck_assert_int_eq(attempt_state_verdict(&state, W_EXITCODE(1, 0))->reason, END_DRAINED);
	/* A command that has ended by itself keeps its success. */
	attempt_state_stop(&state, STATE_LOST, END_REVOKED, true);
	ck_assert_ptr_null(attempt_state_verdict(&state, 0));
}
END_TEST

START_TEST(first_stop_gives_the_reason)
{
	struct attempt_state state = { .phase = ATTEMPT_RUNNING };

	attempt_state_stop(&state, STATE_TIMEOUT, END_TIME_LIMIT, false);
	attempt_state_stop(&state, STATE_LOST, END_DRAINED, true);
	attempt_state_enter(&state, ATTEMPT_CLEARING);
	ck_assert_int_eq(attempt_state_verdict(&state, 0)->reason, END_TIME_LIMIT);
}
END_TEST

/* Neither repeated kills nor the end of the main process postpone the report. */
START_TEST(unkillable_process_is_reported_once)
{
	struct attempt_state state = { .phase = ATTEMPT_RUNNING };

	for (int second = 1; second < 200; second++) {
		attempt_state_escalate(&state, second < 20 ? STOP_KILLED : STOP_FENCED);
		if (second == 30)
			attempt_state_enter(&state, ATTEMPT_CLEARING);
		ck_assert_int_eq(attempt_state_poll(&state), second == 60 ? ACTION_REPORT_UNKILLABLE : ACTION_KILL);
		ck_assert(attempt_state_is_unkillable(&state) == (second >= 60));
	}
}
END_TEST

/* A task can run su(1) at any time, even during its grace period. */
START_TEST(marks_are_restored_within_seconds)
{
	struct attempt_state state = { .phase = ATTEMPT_RUNNING };

	for (int second = 1, last = 0; second < 1000; second++) {
		if (second == 500)
			attempt_state_escalate(&state, STOP_TERMINATED);
		if (attempt_state_poll(&state) == ACTION_RESTORE_MARKS)
			last = second;
		ck_assert_int_lt(second - last, 2);
	}
}
END_TEST

/* In the second case, a drain stops the attempt after 100 seconds. */
START_TEST(packing_is_repeated_for_ten_minutes)
{
	struct attempt_state state = { .phase = ATTEMPT_PACKING };
	int tries = 1;

	for (; attempt_state_postpone_packing(&state); tries++) {
		do {
			if (_i && state.polls == 100)
				ck_assert(attempt_state_stop(&state, STATE_LOST, END_DRAINED, false) == ACTION_NONE);
			ck_assert_int_lt(state.polls, 700);
		} while (attempt_state_poll(&state) != ACTION_PACK);
	}
	ck_assert(_i ? state.polls == 101 : state.polls >= 600);
	ck_assert(tries > 10 && tries < 50);
}
END_TEST

/* Returns the number of polls until the background processes are to be stopped, or 0 if that takes more than 1000. */
static int
count_polls_of_wait(struct attempt_state *state)
{
	for (int polls = 1; polls <= 1000; polls++)
		if (attempt_state_poll(state) == ACTION_STOP_BACKGROUND)
			return polls;
	return 0;
}

START_TEST(wait_for_background_is_bounded_unless_paused)
{
	struct attempt_state state = { .phase = ATTEMPT_RUNNING };

	ck_assert_int_eq(count_polls_of_wait(&state), 0);
	attempt_state_begin_wait(&state, 120);
	ck_assert(attempt_state_is_waiting(&state) && attempt_state_has_processes(&state));
	ck_assert(!attempt_state_has_main(&state));
	/* The first poll can come at once, so 120 polls are not yet 120 seconds. */
	ck_assert_int_eq(count_polls_of_wait(&state), 121);
	attempt_state_enter(&state, ATTEMPT_PAUSED);
	ck_assert_int_eq(count_polls_of_wait(&state), 0);
	attempt_state_enter(&state, ATTEMPT_RUNNING);
	ck_assert_int_eq(count_polls_of_wait(&state), 121);
	attempt_state_enter(&state, ATTEMPT_CLEARING);
	ck_assert_int_eq(count_polls_of_wait(&state), 0);
}
END_TEST

START_TEST(any_verdict_applies_to_a_wait_that_was_cut_short)
{
	struct attempt_state state = { .phase = ATTEMPT_RUNNING };

	attempt_state_begin_wait(&state, 120);
	if (_i > VERDICT_NONE)
		attempt_state_impose(&state, (struct verdict){ _i, STATE_LOST, END_LEASE_EXPIRED });
	attempt_state_enter(&state, ATTEMPT_CLEARING);
	ck_assert_int_eq(attempt_state_verdict(&state, 0) != NULL, _i == VERDICT_ALWAYS);
	attempt_state_cut_short(&state);
	ck_assert_int_eq(attempt_state_verdict(&state, 0) != NULL, _i != VERDICT_NONE);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("attempt_state");
	TCase *tcase = tcase_create("attempt_state");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tcase, invariants_hold_in_every_state);
	tcase_add_test(tcase, verdict_depends_on_exit_status);
	tcase_add_test(tcase, first_stop_gives_the_reason);
	tcase_add_test(tcase, unkillable_process_is_reported_once);
	tcase_add_test(tcase, marks_are_restored_within_seconds);
	tcase_add_loop_test(tcase, packing_is_repeated_for_ten_minutes, 0, 2);
	tcase_add_test(tcase, wait_for_background_is_bounded_unless_paused);
	tcase_add_loop_test(tcase, any_verdict_applies_to_a_wait_that_was_cut_short, 0, VERDICT_ALWAYS + 1);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
