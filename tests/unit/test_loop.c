/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a lack of descriptors makes loop_new() fail instead of ending the process. */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <event2/event.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "io/loop.h"

/* Leaves at most count descriptors free. Returns the lowest one. */
static int
limit_descriptors(int count)
{
	const int lowest = dup(STDERR_FILENO);
	struct rlimit limit;

	close(lowest);
	getrlimit(RLIMIT_NOFILE, &limit);
	limit.rlim_cur = (rlim_t)(lowest + count);
	setrlimit(RLIMIT_NOFILE, &limit);
	return lowest;
}

START_TEST(too_few_descriptors)
{
	struct rlimit before;

	getrlimit(RLIMIT_NOFILE, &before);
	const int lowest = limit_descriptors(_i);
	ck_assert(!loop_new() && errno == EMFILE);
	setrlimit(RLIMIT_NOFILE, &before);
	ck_assert_int_eq(dup(STDERR_FILENO), lowest);
}
END_TEST

/* Acts like another thread that takes the last descriptors while libevent is at work. */
static void *
allocate_and_take_descriptors(size_t size)
{
	static void *volatile blocks[64]; /* keeps the unfinished loop reachable for the leak checker */
	static size_t count;

	if (count == 0)
		limit_descriptors(0);
	ck_assert_uint_lt(count, sizeof blocks / sizeof *blocks);
	return blocks[count++] = malloc(size);
}

START_TEST(descriptors_taken_meanwhile)
{
	struct rlimit before;

	getrlimit(RLIMIT_NOFILE, &before);
	event_set_mem_functions(allocate_and_take_descriptors, realloc, free);
	ck_assert(!loop_new() && errno == EMFILE);
	setrlimit(RLIMIT_NOFILE, &before);
	struct event_base *base = loop_new();
	ck_assert_ptr_nonnull(base);
	loop_free(base);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("loop");
	TCase *cases = tcase_create("loop");

	tcase_add_loop_test(cases, too_few_descriptors, 0, 4);
	tcase_add_test(cases, descriptors_taken_meanwhile);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
