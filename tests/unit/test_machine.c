/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the samples of the machine's load. */
#include "config.h"

#include <check.h>
#include <stdlib.h>

#include "io/machine.h"

/* Neither the first sample nor one in the same clock tick as its predecessor has an interval of its own. */
START_TEST(every_sample_has_cpu_usage)
{
	for (int i = 0; i < 100; i++) {
		struct machine_load load;

		machine_load(&load);
		ck_assert_msg(load.cpu_busy >= 0 && load.cpu_busy <= 1, "sample %d: %g", i, load.cpu_busy);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("machine");
	TCase *cases = tcase_create("machine");

	tcase_add_test(cases, every_sample_has_cpu_usage);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
