/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that each reason why a task waits has a unique code and a remedy. */
#include <check.h>
#include <stdlib.h>

#include "core/placement/reason.h"

START_TEST(test_every_reason_has_a_code_and_a_remedy)
{
	for (int i = 0; i < REASON_NONE; i++) {
		ck_assert_ptr_nonnull(reason_word((enum reason)i));
		ck_assert_ptr_nonnull(reason_remedy((enum reason)i));
		for (int k = 0; k < i; k++)
			ck_assert_str_ne(reason_word((enum reason)i), reason_word((enum reason)k));
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("reason");
	TCase *tcase = tcase_create("reason");

	tcase_add_test(tcase, test_every_reason_has_a_code_and_a_remedy);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
