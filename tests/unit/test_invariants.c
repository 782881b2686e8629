/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how zkq admin fsck evaluates the znodes of a queue, while the queue exists and while it is being deleted. */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "lib/handle/handle.h"
#include "lib/methods/admin/invariants.h"

#define ALL (-1)

static struct zkq handle = { .root = (char[]){ "/zkq" } };
static struct tree_node list[40];
static struct tree tree;
static char seen[8192]; /* "error parent /zkq/queues/q/inbox is missing", one a line */

static void
add(const char *path, const char *data, int version)
{
	struct tree_node *node = &list[tree.count++];

	*node = (struct tree_node){ .path = path, .data = data, .len = strlen(data), .stat.version = version };
	node->known = path_parse("/zkq", path, &node->node);
	ck_assert(node->known);
}

/* A queue with the given record, and as many of its parts as are left; closed: the version of its open segment. */
static void
queue(const char *record, int parts, bool inbox, int closed)
{
	static const char *const folders[] = { "classes", "moved", "retry", "done", "requests", "keys", "tasks",
		"tasks/0", "retry/0", "done/0" };
	static char paths[10][64];

	tree = (struct tree){ .handle = &handle, .list = list };
	add("/zkq", "{\"v\":1,\"format\":2,\"cluster\":\"x\"}", 0);
	add("/zkq/candidates", "", 0);
	add("/zkq/workers", "", 0);
	add("/zkq/assign", "", 0);
	add("/zkq/drain", "", 0);
	add("/zkq/roster", "", 0);
	add("/zkq/store", "", 0);
	add("/zkq/history", "", 0);
	add("/zkq/limits", "", 0);
	add("/zkq/retired", "", 0);
	add("/zkq/queues", "", 0);
	add("/zkq/queues/q", record, 1);
	add("/zkq/queues/q/schedules", "", 0);
	add("/zkq/queues/q/cursors", "", 0);
	add("/zkq/queues/q/pause", "", 0);
	add("/zkq/queues/q/hooks", "", 0);
	add("/zkq/queues/q/signing-key", "", 0);
	add("/zkq/queues/q/jobs", "", 0);
	add("/zkq/queues/q/logkeys", "", 0);
	add("/zkq/queues/q/storekeys", "", 0);
	for (int i = 0; i < (parts == ALL ? 10 : parts); i++) {
		snprintf(paths[i], sizeof paths[i], "/zkq/queues/q/%s", folders[i]);
		add(paths[i], i == 6 ? "{\"v\":1,\"tail\":0}" : "", i == 7 ? closed : 0);
	}
	if (inbox)
		add("/zkq/queues/q/inbox", "", 0);
}

static const char *
check(void)
{
	struct violation_list broken;

	seen[0] = '\0';
	invariants_check(&tree, &broken);
	for (int i = 0; i < broken.count; i++) {
		const struct violation_type *type = &violation_types[broken.list[i].code];
		size_t len = strlen(seen);

		snprintf(seen + len, sizeof seen - len, "%s %s %s %s\n", type->note ? "note" : "error", type->check,
		    broken.list[i].path, broken.list[i].text);
	}
	invariants_free(&broken);
	return seen;
}

START_TEST(parts_of_a_live_queue)
{
	queue("{\"v\":1}", ALL, true, 0);
	ck_assert_str_eq(check(), "");
	queue("{\"v\":1}", ALL, false, 0);
	ck_assert_str_eq(check(), "error parent /zkq/queues/q/inbox is missing\n");
	queue("{\"v\":1}", ALL, true, 1);
	ck_assert_str_eq(check(),
	    "error tail /zkq/queues/q/tasks/0 should be the open segment but is closed, so no task can be submitted\n");
	queue("{\"v\":1}", 6, true, 0);
	ck_assert_str_eq(check(), "error parent /zkq/queues/q/tasks is missing\n");
}
END_TEST

/* The tail can be derived from the last segment, if that is open. */
START_TEST(missing_tail_record)
{
	struct violation_list broken;

	queue("{\"v\":1}", ALL, true, 0);
	for (int i = 0; i < tree.count; i++)
		if (list[i].node.kind == NODE_TASKS) {
			list[i].data = "{\"v\":1,\"tail\":";
			list[i].len = strlen(list[i].data);
		} else if (list[i].node.kind == NODE_SEGMENT) {
			list[i].stat.version = _i;
		}
	add("/zkq/queues/q/tasks/3", "", 1);
	add("/zkq/queues/q/tasks/12", "", _i);
	invariants_check(&tree, &broken);
	ck_assert_int_eq(broken.count, 1);
	ck_assert_str_eq(broken.list[0].path, "/zkq/queues/q/tasks");
	ck_assert_ptr_nonnull(strstr(broken.list[0].text, "cannot be read: "));
	if (_i) { /* none is open: a new one is */
		ck_assert_ptr_nonnull(strstr(broken.list[0].ops[0].data, "\"tail\":13"));
		ck_assert_str_eq(broken.list[0].ops[1].path, "/zkq/queues/q/tasks/13");
	} else {
		ck_assert_int_eq(broken.list[0].op_count, 2);
		ck_assert_str_eq(broken.list[0].ops[0].path, "/zkq/queues/q/tasks/12");
		ck_assert_int_eq(broken.list[0].ops[0].version, 0);
		ck_assert_ptr_nonnull(strstr(broken.list[0].ops[1].data, "\"tail\":12"));
	}
	invariants_free(&broken);
}
END_TEST

/* A sealed queue has no inbox and a closed tail. All other parts must exist until its last task has ended. */
START_TEST(queue_being_deleted)
{
	queue("{\"v\":1,\"deleting\":true}", ALL, true, 0);
	ck_assert_str_eq(check(), "");
	queue("{\"v\":1,\"deleting\":true}", ALL, false, 1);
	ck_assert_str_eq(check(), "");
	queue("{\"v\":1,\"deleting\":true}", 9, false, 1);
	ck_assert_str_eq(check(),
	    "error parent /zkq/queues/q/done/0 is missing, so the tasks of the segment cannot finish\n");
}
END_TEST

/* The parts are removed one by one, and none is reported as missing. Foreign znodes are still reported. */
START_TEST(deleted_queue)
{
	for (int parts = 0; parts <= 10; parts++) {
		queue("{\"v\":1,\"deleted\":true,\"next\":1}", parts, parts % 2, 1);
		ck_assert_str_eq(check(), "");
	}
	queue("{\"v\":1,\"deleted\":true,\"next\":1}", ALL, false, 1);
	add("/zkq/queues/q/tasks/0/5.00000000deadbeef.-.aaaaaaaaaaaa-0000000000", "{}", 0);
	ck_assert_str_eq(check(), "");
	add("/zkq/assign/w1.aaaaaaaa/"
	    "1:q:0:5.00000000deadbeef.-.bbbbbbbbbbbb-0000000001:3:00000000000000000000000000000000",
	    "", 0);
	ck_assert_ptr_nonnull(strstr(check(), "claims a task that does not exist"));
}
END_TEST

#define CLASS "5.00000000deadbeef.-."
#define FENCE "0000000000000007000000000000000"
#define MANY "/zkq/assign/w1.aaaaaaaa/1-3:q:0:" CLASS "bbbbbbbbbbbbx4-0000000005:1:" FENCE "1"
#define TASK(index, seq) "/zkq/queues/q/tasks/0/" CLASS "bbbbbbbbbbbbx" #index "-000000000" #seq
#define FOLDER "/zkq/assign/w1.aaaaaaaa"
#define OTHER "/zkq/assign/w2.aaaaaaaa"

/* What is wrong with claims alone; the repairs of that, too. */
static const char *
check_claims(void)
{
	struct violation_list broken;

	seen[0] = '\0';
	invariants_check(&tree, &broken);
	for (int i = 0; i < broken.count; i++) {
		const struct violation *one = &broken.list[i];
		size_t len = strlen(seen);

		if (strcmp(violation_types[one->code].check, "claim") == 0)
			snprintf(seen + len, sizeof seen - len, "%s %s%s%s\n", one->path, one->text,
			    one->op_count ? ": delete " : "", one->op_count ? one->ops[0].path : "");
	}
	size_t len = strlen(seen);
	snprintf(seen + len, sizeof seen - len, "%d", (int)broken.claims);
	invariants_free(&broken);
	return seen;
}

/* A range claim covers its unfinished tasks, and exists as long as there is one. */
START_TEST(range_claim)
{
	queue("{\"v\":1}", ALL, true, 0);
	add(FOLDER, "{\"v\":1,\"r\":1}", 0);
	add(MANY, "", 0);
	ck_assert_str_eq(check_claims(), MANY " claims tasks that do not exist: delete " MANY "\n0");
	add(TASK(7, 8), "{}", 0); /* the one behind its last */
	ck_assert_str_eq(check_claims(), MANY " claims tasks that do not exist: delete " MANY "\n0");
	add(TASK(6, 7), "{}", 0);
	ck_assert_str_eq(check_claims(), "1");
	add(TASK(4, 5), "{}", 0);
	ck_assert_str_eq(check_claims(), "2");
	/* Another claim is one too many for a live task, and the only one for one that has ended. */
	add(OTHER, "{\"v\":1,\"r\":1}", 0);
	add(OTHER "/1:q:0:" CLASS "bbbbbbbbbbbbx5-0000000006:1:" FENCE "9", "", 0);
	ck_assert_str_eq(check_claims(),
	    OTHER "/1:q:0:" CLASS "bbbbbbbbbbbbx5-0000000006:1:" FENCE
		  "9 claims a task that does not exist: delete " OTHER "/1:q:0:" CLASS
		  "bbbbbbbbbbbbx5-0000000006:1:" FENCE "9\n3");
	tree.count--;
	add(OTHER "/1-2:q:0:" CLASS "bbbbbbbbbbbbx5-0000000006:1:" FENCE "8", "", 0);
	ck_assert_ptr_nonnull(strstr(check_claims(), " task q.0.bbbbbbbbbbbbx6 has two claims: it may run twice\n2"));
	ck_assert_ptr_null(strstr(seen, "not exist"));
}
END_TEST

#define REQUEST "/zkq/queues/q/requests/0.aaaaaaaaaaaa"
#define CONDITION "/zkq/queues/q/tasks/0/c.aaaaaaaaaaaa."

/* Covers requests and conditions that remain after their task has ended, and an empty request. */
START_TEST(stale_requests_and_conditions)
{
	queue("{\"v\":1}", ALL, true, 0);
	add(REQUEST, "{\"v\":1,\"worker\":\"w2\"}", 0);
	ck_assert_str_eq(check(), "note orphan " REQUEST " refers to a task that is not live\n");
	queue("{\"v\":1}", ALL, true, 0);
	add(CONDITION "hold", "", 0);
	ck_assert_str_eq(check(), "note orphan " CONDITION "hold refers to a task that is not live\n");
	/* Its name is that of no task. */
	queue("{\"v\":1}", ALL, true, 0);
	add(REQUEST, "{\"v\":1,\"hold\":true,\"tasks\":[\"bbbbbbbbbbbbx7\"]}", 0);
	ck_assert_str_eq(check(), "");
	queue("{\"v\":1}", ALL, true, 0);
	add(REQUEST, "to w2", 0);
	ck_assert_ptr_nonnull(strstr(check(), "note unknown " REQUEST " prevents its task from starting: not JSON: "));
}
END_TEST

START_TEST(unknown_requests_and_conditions)
{
	queue("{\"v\":1}", ALL, true, 0);
	add("/zkq/queues/q/tasks/0/" CLASS "aaaaaaaaaaaa-0000000000", "{\"argv\":[\"x\"]}", 0);
	check();
	ck_assert_ptr_null(strstr(seen, "from starting"));
	add(CONDITION "hold", "", 0);
	add(REQUEST, "{\"v\":1,\"nice\":5}", 0);
	check();
	ck_assert_ptr_nonnull(strstr(seen,
	    "note unknown " REQUEST " prevents its task from starting: nice: unknown field"));
	ck_assert_ptr_null(strstr(seen, CONDITION));
	add(CONDITION "after.x", "", 0);
	ck_assert_ptr_nonnull(strstr(check(),
	    "note unknown " CONDITION "after.x prevents its task from starting: unknown condition"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("invariants");
	TCase *test = tcase_create("all");

	tcase_add_test(test, parts_of_a_live_queue);
	tcase_add_loop_test(test, missing_tail_record, 0, 2);
	tcase_add_test(test, queue_being_deleted);
	tcase_add_test(test, deleted_queue);
	tcase_add_test(test, range_claim);
	tcase_add_test(test, stale_requests_and_conditions);
	tcase_add_test(test, unknown_requests_and_conditions);
	suite_add_tcase(suite, test);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? 1 : 0;
}
