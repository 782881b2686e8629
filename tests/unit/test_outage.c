/* SPDX-License-Identifier: Apache-2.0 */
/* Tests when a ZooKeeper outage, its reason and its end are logged. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "zk/outage.h"

static char line[512];

START_TEST(short_outages_are_not_logged)
{
	struct outage outage;

	outage_begin(&outage, 1000);
	ck_assert(!outage_due(&outage, "zk1", 1000 + OUTAGE_FIRST_MS - 1, line, sizeof line));
	ck_assert(!outage_state(&outage, ZK_CONNECTED, NULL, 3000, line, sizeof line));
	ck_assert_int_eq(outage_wait_ms(&outage, 3000), -1);
	ck_assert(!outage_due(&outage, "zk1", 1000000, line, sizeof line));
}
END_TEST

START_TEST(long_outages_and_their_end_are_logged)
{
	struct outage outage;

	outage_begin(&outage, 0);
	ck_assert(!outage_state(&outage, ZK_UNRESOLVED, "nosuch: unknown name", 10, line, sizeof line));
	ck_assert_int_eq(outage_wait_ms(&outage, 0), OUTAGE_FIRST_MS);
	ck_assert(outage_due(&outage, "nosuch:2181", OUTAGE_FIRST_MS, line, sizeof line));
	ck_assert_ptr_nonnull(strstr(line, "nosuch:2181"));
	ck_assert_ptr_nonnull(strstr(line, "unknown name"));
	ck_assert(!outage_due(&outage, "nosuch:2181", OUTAGE_FIRST_MS + 1, line, sizeof line));
	ck_assert(outage_due(&outage, "nosuch:2181", OUTAGE_FIRST_MS + OUTAGE_REPEAT_MS, line, sizeof line));
	ck_assert(outage_state(&outage, ZK_CONNECTED, NULL, 90000, line, sizeof line));
	ck_assert_str_eq(line, "ZooKeeper: connected after 90 s");
	ck_assert(!outage_state(&outage, ZK_DISCONNECTED, NULL, 100000, line, sizeof line));
	ck_assert(outage_due(&outage, "zk1", 100000 + OUTAGE_FIRST_MS, line, sizeof line));
	ck_assert_ptr_null(strstr(line, "unknown name"));
}
END_TEST

START_TEST(a_new_reason_is_logged)
{
	struct outage outage;

	outage_begin(&outage, 0);
	outage_set_cause(&outage, NULL, OUTAGE_FIRST_MS);
	ck_assert(outage_due(&outage, "zk1", OUTAGE_FIRST_MS, line, sizeof line));
	ck_assert_int_eq(outage_wait_ms(&outage, OUTAGE_FIRST_MS), OUTAGE_POLL_MS);
	outage_set_cause(&outage, "full", 7000);
	ck_assert(outage_due(&outage, "zk1", 7000, line, sizeof line));
	ck_assert_ptr_nonnull(strstr(line, "full"));
	/* Once: it may come and go. */
	outage_set_cause(&outage, NULL, 8000);
	outage_set_cause(&outage, "full", 9000);
	ck_assert(!outage_due(&outage, "zk1", 9000, line, sizeof line));
	/* After a plain refusal, too, which is said with the rest and is no news by itself. */
	outage_begin(&outage, 0);
	outage_set_cause(&outage, "connection refused", 100);
	ck_assert(outage_due(&outage, "zk1", OUTAGE_FIRST_MS, line, sizeof line));
	ck_assert_ptr_nonnull(strstr(line, "for 3 s: connection refused; retrying"));
	outage_set_cause(&outage, "connection refused", 6000);
	ck_assert(!outage_due(&outage, "zk1", 6000, line, sizeof line));
	outage_set_cause(&outage, "full", 7000);
	ck_assert(outage_due(&outage, "zk1", 7000, line, sizeof line));
	/* Known in time it is said with the rest. */
	outage_begin(&outage, 0);
	outage_set_cause(&outage, "full", 100);
	ck_assert(!outage_due(&outage, "zk1", 100, line, sizeof line));
	ck_assert(outage_due(&outage, "zk1", OUTAGE_FIRST_MS, line, sizeof line));
	ck_assert_ptr_nonnull(strstr(line, "full"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("outage");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tests, short_outages_are_not_logged);
	tcase_add_test(tests, long_outages_and_their_end_are_logged);
	tcase_add_test(tests, a_new_reason_is_logged);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
