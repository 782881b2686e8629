/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the decision that follows the end of an attempt: result or retry. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/retry.h"

static struct rng rng;
static struct outcome failed = { .state = STATE_FAILED, .has_exit = true, .exit_code = 2 };

static struct retry_policy
policy(int retries)
{
	return (struct retry_policy){ .retries = retries, .delay_ms = 1000, .max_delay_ms = 10000 };
}

static enum verdict
verdict(const struct retry_policy *policy, uint32_t failures, const struct outcome *outcome)
{
	struct rec_retry past = { .failures = failures };

	return retry_decide(policy, &past, outcome, &rng).verdict;
}

START_TEST(without_a_policy_the_first_attempt_is_final)
{
	struct retry_policy none = { 0 };

	ck_assert_int_eq(verdict(NULL, 0, &failed), VERDICT_END);
	ck_assert_int_eq(verdict(&none, 0, &failed), VERDICT_END);
}
END_TEST

START_TEST(retries_are_used_up)
{
	struct retry_policy two = policy(2);
	struct outcome done = { .state = STATE_DONE, .has_exit = true },
		       timeout = { .state = STATE_TIMEOUT, .signal = 15 };

	ck_assert_int_eq(verdict(&two, 0, &failed), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&two, 1, &timeout), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&two, 2, &failed), VERDICT_EXHAUSTED);
	ck_assert_int_eq(verdict(&two, 3, &failed), VERDICT_EXHAUSTED);
	ck_assert_int_eq(verdict(&two, 2, &done), VERDICT_END);
	/* ends that somebody wanted, or that a worker made, are none of its business */
	for (int state = STATE_CANCELLED; state < STATES; state++) {
		struct outcome other = { .state = (enum task_state)state, .has_exit = true, .exit_code = 2 };

		ck_assert_int_eq(verdict(&two, 0, &other), VERDICT_END);
	}
}
END_TEST

START_TEST(some_ends_are_excluded)
{
	struct retry_policy on = policy(2), not_on = policy(2);
	struct outcome timeout = { .state = STATE_TIMEOUT, .has_exit = true, .exit_code = 2 };
	struct outcome killed = { .state = STATE_FAILED, .signal = 9 }, odd = { .state = STATE_FAILED };
	struct outcome by_shell = { .state = STATE_FAILED, .has_exit = true, .exit_code = 137 };

	on.on = (struct end_set){ .given = true, .exits = { [0] = 1 << 2, [2] = 1 << 9 }, .signals = 1 << 8 };
	ck_assert_int_eq(verdict(&on, 0, &failed), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&on, 2, &failed), VERDICT_EXHAUSTED);
	ck_assert_int_eq(verdict(&on, 0, &killed), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&on, 0, &by_shell), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&on, 0, &timeout), VERDICT_END);
	ck_assert_int_eq(verdict(&on, 0, &odd), VERDICT_END); /* could not be started: no exit code, no signal */
	not_on.not_on = on.on;
	ck_assert_int_eq(verdict(&not_on, 0, &failed), VERDICT_END);
	ck_assert_int_eq(verdict(&not_on, 2, &failed), VERDICT_END);
	ck_assert_int_eq(verdict(&not_on, 0, &timeout), VERDICT_RETRY);
	ck_assert_int_eq(verdict(&not_on, 0, &odd), VERDICT_RETRY);
	on.not_on = on.on; /* what is in both is not tried again */
	ck_assert_int_eq(verdict(&on, 0, &failed), VERDICT_END);
}
END_TEST

START_TEST(delays_double_with_jitter)
{
	struct retry_policy many = policy(1000);
	static const int64_t want[] = { 1000, 2000, 4000, 8000, 10000, 10000 };
	int64_t least = INT64_MAX, most = 0;

	for (uint32_t i = 0; i < 6; i++)
		ck_assert_int_eq(retry_delay_ms(&many, i + 1), want[i]);
	ck_assert_int_eq(retry_delay_ms(&many, UINT32_MAX), 10000);
	many.max_delay_ms = INT64_C(1000000000000);
	ck_assert_int_eq(retry_delay_ms(&many, 1000), many.max_delay_ms);
	for (int i = 0; i < 1000; i++) {
		struct rec_retry past = { .failures = 1 };
		int64_t delay_ms = retry_decide(&many, &past, &failed, &rng).delay_ms;

		least = delay_ms < least ? delay_ms : least;
		most = delay_ms > most ? delay_ms : most;
	}
	ck_assert(least >= 1500 && least < 1550 && most <= 2500 && most > 2450);
	many.delay_ms = many.max_delay_ms = 0;
	ck_assert_int_eq(retry_decide(&many, &(struct rec_retry){ 0 }, &failed, &rng).delay_ms, 0);
}
END_TEST

START_TEST(the_first_and_the_last_attempts_are_kept)
{
	struct arena arena = { 0 };
	struct rec_retry retry = { 0 }, copy;

	for (uint32_t n = 1; n <= 100; n++) {
		struct rec_attempt attempt = attempt_of(n, ATTEMPT_FAILED, "w1", &failed);

		retry_add(&arena, &retry, &attempt, "exit 2", "w1", 5);
		ck_assert_uint_eq(retry.runs, n);
		ck_assert_int_eq(retry.attempt_count, n < 2 * ATTEMPTS_KEPT ? (int)n : 2 * ATTEMPTS_KEPT);
	}
	for (int i = 0; i < ATTEMPTS_KEPT; i++) {
		ck_assert_uint_eq(retry.attempts[i].number, (uint32_t)i + 1);
		ck_assert_uint_eq(retry.attempts[ATTEMPTS_KEPT + i].number, (uint32_t)(100 - ATTEMPTS_KEPT + i + 1));
	}
	ck_assert(retry.attempts[0].exit_code == 2 && retry.attempts[0].has_exit);
	ck_assert_str_eq(retry.error, "exit 2");
	ck_assert(!strcmp(retry.by, "w1") && retry.at_wall_ms == 5);
	retry_copy(&arena, &retry, &copy);
	ck_assert(copy.attempt_count == retry.attempt_count && copy.attempts != retry.attempts &&
	    copy.error != retry.error);
	ck_assert_str_eq(copy.attempts[15].worker, "w1");
	ck_assert_ptr_null(copy.attempts[15].reason);
	arena_free(&arena);
}
END_TEST

/* Covers each rule for a lost attempt, and checks that the first matching rule wins. */
START_TEST(outcomes_of_a_lost_worker)
{
	static const struct {
		struct rec_class class;
		struct rec_retry past;
		enum loss_action unmarked, marked;
	} rows[] = {
		{ { 0 }, { 0 }, FATE_REQUEUE, FATE_REQUEUE },
		{ { .mode = MODE_AT_MOST_ONCE }, { 0 }, FATE_REQUEUE, FATE_LOST },
		{ { .on_lost = ON_LOST_FAIL }, { 0 }, FATE_REQUEUE, FATE_LOST },
		{ { .on_lost = ON_LOST_HOLD }, { 0 }, FATE_REQUEUE, FATE_HOLD },
		{ { 0 }, { .losses = 3, .crashes = 1, .suspect = true }, FATE_REQUEUE, FATE_REQUEUE },
		{ { 0 }, { .losses = 4, .crashes = 2, .suspect = true }, FATE_REQUEUE, FATE_FAIL }, /* the fifth */
		{ { 0 }, { .losses = 9, .crashes = 2 }, FATE_REQUEUE, FATE_REQUEUE },
		{ { .crash_limit = 1 }, { .losses = 1 }, FATE_REQUEUE, FATE_REQUEUE }, /* it was not alone */
		{ { .crash_limit = 1 }, { .losses = 2, .suspect = true }, FATE_REQUEUE, FATE_FAIL },
		{ { .on_lost = ON_LOST_HOLD }, { .crashes = CRASH_LIMIT }, FATE_FAIL, FATE_FAIL },
		{ { .on_lost = ON_LOST_FAIL }, { .crashes = CRASH_LIMIT }, FATE_FAIL, FATE_LOST },
	};
	const struct rec_retry none = { 0 }, crashed = { .crashes = CRASH_LIMIT };

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		ck_assert_int_eq(loss_outcome(&rows[i].class, &rows[i].past, false), rows[i].unmarked);
		ck_assert_int_eq(loss_outcome(&rows[i].class, &rows[i].past, true), rows[i].marked);
	}
	ck_assert_int_eq(loss_outcome(NULL, &none, true), FATE_REQUEUE);
	ck_assert_int_eq(loss_outcome(NULL, &crashed, true), FATE_FAIL);
}
END_TEST

START_TEST(a_service_stays_bounded)
{
	const struct retry_policy service = { .restart = true, .delay_ms = 1000, .max_delay_ms = 60000 };
	const struct outcome cancelled = { .state = STATE_CANCELLED };
	const struct rec_retry crashed = { .suspect = true, .crashes = 100 };
	struct rec_retry past = { 0 };
	struct decision decision;

	for (int i = 0; i < 1000000; i++) {
		decision = retry_decide(&service, &past, &failed, &rng);
		past.backoff = decision.backoff;
	}
	ck_assert_int_eq(decision.verdict, VERDICT_RESTART);
	ck_assert(decision.delay_ms >= 45000 && decision.delay_ms <= 75000 && past.backoff < 100);
	ck_assert_int_eq(verdict(&service, 0, &cancelled), VERDICT_END);
	ck_assert_int_eq(loss_outcome(&(struct rec_class){ .service = true }, &crashed, true), FATE_REQUEUE);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("retry");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	rng_seed(&rng, 1);
	tcase_add_test(tests, without_a_policy_the_first_attempt_is_final);
	tcase_add_test(tests, retries_are_used_up);
	tcase_add_test(tests, some_ends_are_excluded);
	tcase_add_test(tests, delays_double_with_jitter);
	tcase_add_test(tests, the_first_and_the_last_attempts_are_kept);
	tcase_add_test(tests, outcomes_of_a_lost_worker);
	tcase_add_test(tests, a_service_stays_bounded);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failures = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failures ? EXIT_FAILURE : EXIT_SUCCESS;
}
