/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that thread_call_new() releases its resources when it fails. */
#include <check.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "io/loop.h"
#include "io/thread_call.h"

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *context);

int
__wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *context)
{
	(void)thread, (void)attr, (void)run, (void)context;
	return EAGAIN;
}

START_TEST(failure_closes_the_descriptors)
{
	struct event_base *base = loop_new();
	const int first = dup(STDERR_FILENO), second = dup(STDERR_FILENO);

	close(first);
	close(second);
	ck_assert(!thread_call_new(base, NULL, NULL, NULL) && errno == EAGAIN);
	ck_assert_int_eq(dup(STDERR_FILENO), first);
	ck_assert_int_eq(dup(STDERR_FILENO), second);
	loop_free(base);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("thread_call");
	TCase *cases = tcase_create("thread_call");

	tcase_add_test(cases, failure_closes_the_descriptors);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
