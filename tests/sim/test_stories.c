/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs all scenarios, or only the one named by ZKQ_SCENARIO; ZKQ_RUN=N then selects one run of its loop.
 * ZKQ_STORY_VERBOSE=1 prints a trace, and ZKQ_SEED_SHIFT=N selects other seeds.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *story_faults(void);
Suite *story_others(void);
Suite *story_races(void);
Suite *story_refused(void);
Suite *story_pause(void);
Suite *story_submit(void);
Suite *story_health(void);
Suite *story_load(void);
Suite *story_bridge(void);
Suite *story_preempt(void);
Suite *story_priority(void);
Suite *story_queue(void);
Suite *story_recall(void);
Suite *story_update(void);
Suite *story_hold(void);
Suite *story_hook(void);
Suite *story_job(void);
Suite *story_later(void);
Suite *story_after(void);
Suite *story_move(void);
Suite *story_pinned(void);
Suite *story_activity(void);
Suite *story_retention(void);
Suite *story_budget(void);
Suite *story_archive(void);
Suite *story_flood(void);
Suite *story_peak(void);
Suite *story_spill(void);
Suite *story_stuck(void);
Suite *story_restore(void);
Suite *story_retry(void);
Suite *story_service(void);
Suite *story_share(void);
Suite *story_scale(void);
Suite *story_schedule(void);
Suite *story_following(void);
Suite *story_truth(void);

void __real__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_code, int start, int end);
void __wrap__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_code, int start, int end);

/* libcheck can select a suite but not a single test, so the linker routes tcase_add_test() through this filter. */
void
__wrap__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_code, int start, int end)
{
	const char *only = getenv("ZKQ_SCENARIO"), *run = getenv("ZKQ_RUN");

	if (only && run) {
		start = atoi(run);
		end = start + 1;
	}
	if (!only || strcmp(only, test->name) == 0)
		__real__tcase_add_test(tcase, test, signal, exit_code, start, end);
}

int
main(void)
{
	SRunner *runner = srunner_create(story_faults());

	srunner_add_suite(runner, story_others());
	srunner_add_suite(runner, story_races());
	srunner_add_suite(runner, story_refused());
	srunner_add_suite(runner, story_pause());
	srunner_add_suite(runner, story_submit());
	srunner_add_suite(runner, story_health());
	srunner_add_suite(runner, story_load());
	srunner_add_suite(runner, story_bridge());
	srunner_add_suite(runner, story_preempt());
	srunner_add_suite(runner, story_priority());
	srunner_add_suite(runner, story_queue());
	srunner_add_suite(runner, story_recall());
	srunner_add_suite(runner, story_update());
	srunner_add_suite(runner, story_hold());
	srunner_add_suite(runner, story_hook());
	srunner_add_suite(runner, story_job());
	srunner_add_suite(runner, story_later());
	srunner_add_suite(runner, story_after());
	srunner_add_suite(runner, story_move());
	srunner_add_suite(runner, story_pinned());
	srunner_add_suite(runner, story_activity());
	srunner_add_suite(runner, story_retention());
	srunner_add_suite(runner, story_budget());
	srunner_add_suite(runner, story_flood());
	srunner_add_suite(runner, story_archive());
	srunner_add_suite(runner, story_peak());
	srunner_add_suite(runner, story_spill());
	srunner_add_suite(runner, story_stuck());
	srunner_add_suite(runner, story_restore());
	srunner_add_suite(runner, story_retry());
	srunner_add_suite(runner, story_service());
	srunner_add_suite(runner, story_share());
	srunner_add_suite(runner, story_scale());
	srunner_add_suite(runner, story_schedule());
	srunner_add_suite(runner, story_following());
	srunner_add_suite(runner, story_truth());
	setvbuf(stdout, NULL, _IOLBF, 0); /* a failed check exits without writing the rest of a trace */
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	int run = srunner_ntests_run(runner);
	srunner_free(runner);
	return failed || !run ? 1 : 0;
}
