/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how a task's conditions are derived from the listings of its segment. */
#include <check.h>
#include <stdlib.h>

#include "core/model/plan.h"
#include "core/tree/condition.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define TOKEN "aaaaaaaaaaa1"

/* An existing condition counts as unchanged; otherwise its task would be evaluated again after every listing. */
START_TEST(repeated_listing_changes_nothing)
{
	struct plan plan = { 0 };
	struct tree tree = { .plan = &plan };
	struct segment segment = { 0 };
	struct task task = { .segment = &segment, .token = TOKEN };
	const struct node nodes[] = { node_hold("default", 0, TOKEN),
		node_condition("default", 0, TOKEN, (struct condition){ CONDITION_TO, 0, "w1" }),
		{ .kind = NODE_CONDITION, .task.token = TOKEN, .condition.text = "before.x" },
		{ .kind = NODE_CONDITION, .task.token = TOKEN, .condition.text = "before.y" } };
	struct zk_reply reply = { .children = nodes, .child_count = 4 };

	condition_all_listed(&tree, &segment, &reply);
	condition_task_known(&task);
	condition_all_listed(&tree, &segment, &reply);
	ck_assert(condition_holds(&task));
	ck_assert(!task.conditions->changed);
	reply.child_count = 3; /* one that is unknown is left */
	condition_all_listed(&tree, &segment, &reply);
	ck_assert(task.conditions->changed);
	ck_assert_str_eq(condition_find(task.conditions, CONDITION_UNKNOWN)->text, "before.x");
	condition_all_listed(&tree, &segment, &reply);
	reply.child_count = 1;
	condition_all_listed(&tree, &segment, &reply);
	ck_assert_ptr_null(condition_bound_worker(&task));
	reply.child_count = 0;
	condition_all_listed(&tree, &segment, &reply);
	ck_assert(!condition_holds(&task));
	condition_free_all(&tree, &segment);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("condition");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tests, repeated_listing_changes_nothing);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failures = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failures ? EXIT_FAILURE : EXIT_SUCCESS;
}
