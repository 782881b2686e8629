/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the order in which the core's tree issues its reads. */
#include <check.h>
#include <stdlib.h>

#include "core/model/plan.h"
#include "core/tree/read.h"

static void
ignore(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	(void)tree;
	(void)read;
	(void)reply;
}

static struct read *
read_of(struct tree *tree, const char *queue, bool late)
{
	struct read *read = read_new(tree, REQ_GET, node_of_queue(NODE_QUEUE, queue), REC_QUEUE, false, ignore, NULL);

	read->late = late;
	read_want(tree, read);
	return read;
}

/* The sizes of thousands of znodes are read after everything that a new leader needs, whenever that need arises. */
START_TEST(low_priority_reads_come_last)
{
	struct plan plan = { 0 };
	struct tree tree = { .plan = &plan, .connected = true, .reads_max = 10 };
	static const char *const expected[] = { "a", "b", "c", "x", "z" };

	read_of(&tree, "a", false);
	read_of(&tree, "x", true);
	read_of(&tree, "b", false);
	struct read *gone = read_of(&tree, "y", true);
	read_of(&tree, "z", true);
	read_free(&tree, gone);
	read_of(&tree, "c", false);
	read_run(&tree);
	ck_assert_int_eq(plan.count, 5);
	for (int i = 0; i < 5; i++)
		ck_assert_str_eq(plan.effects[i].request.node.queue, expected[i]);
	read_of(&tree, "d", false);
	read_run(&tree);
	ck_assert_str_eq(plan.effects[5].request.node.queue, "d");
	read_free_all(&tree);
	plan_free(&plan);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tests, low_priority_reads_come_last);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failures = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failures ? EXIT_FAILURE : EXIT_SUCCESS;
}
