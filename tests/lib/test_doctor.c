/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how cluster.doctor gathers facts. tests/unit/test_checks.c tests the findings that follow from them. */
#include "config.h"

#include "lib/diagnosis/finding.h"
#include "tests/lib/fixture.h"

#define LEADER "/zkq/candidates/0123456789abcdef0123456789abcdef-n_0000000003"

/* Runs the method, and summarizes the findings of one check. */
static const char *
examine(const char *check, const char *paths)
{
	json_t *chosen = json_array();

	ck_assert_int_eq(invoke("cluster.doctor", "{'dry_run':true}"), ZKQ_OK);
	EACH_ITEM (finding, json_object_get(reply, "items"))
		if (has_string(finding, "check", check))
			json_array_append(chosen, finding);
	const char *text = members_of(chosen, paths);
	json_decref(chosen);
	return text;
}

START_TEST(damaged_structure)
{
	static const struct {
		const char *path, *data, *finding; /* data NULL: the znode is deleted */
	} rows[] = {
		{ "classes", NULL, "classes" },
		{ "done/0", NULL, "done/0" },
		{ "tasks/0", NULL, "tasks" },
		{ "tasks/0", "", "tasks/0" },
		{ "tasks", "{\"tail\":}", "tasks" },
	};
	char path[100], expected[100];

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		ck_assert_str_eq(examine("structure", "code"), "StructureOk");
		make_queue((char[]){ 'a' + (char)i, '\0' }, "{\"v\":1}");
		snprintf(path, sizeof path, "/zkq/queues/%c/%s", 'a' + (int)i, rows[i].path);
		ck_assert_int_eq(do_op(rows[i].data ? OP_SET : OP_DELETE, path, rows[i].data, 0), RC_OK);
		snprintf(expected, sizeof expected, "StructureDamaged:/zkq/queues/%c/%s", 'a' + (int)i,
		    rows[i].finding);
		ck_assert_str_eq(examine("structure", "code values.path"), expected);
		ck_assert_ptr_nonnull(strstr(examine("structure", "next"), "zkq admin fsck --repair: "));
		ck_assert_int_eq(invoke("admin.fsck", "{'repair':true}"), ZKQ_OK);
	}
	ck_assert_str_eq(examine("structure", "code"), "StructureOk");
}
END_TEST

START_TEST(cost_does_not_grow_with_tasks)
{
	int reads[2];

	for (int i = 0; i < 2; i++) {
		for (int k = 0; k < 20; k++)
			submit_one();
		reads_sent = 0;
		examine("structure", "code");
		reads[i] = reads_sent;
	}
	ck_assert_int_eq(reads[1], reads[0]);
}
END_TEST

/* A draining worker still serves its queues. */
START_TEST(draining_worker)
{
	worker_drains = true;
	make_worker(NULL);
	submit_one();
	ck_assert_str_eq(examine("workers", "code"), "WorkerDraining");
	ck_assert_str_eq(examine("problems", "code values.count"), "NoLeader:- QueueUnserved:1");
	ck_assert_ptr_nonnull(strstr(examine("problems", "value"), "end a drain"));
}
END_TEST

START_TEST(tasks_that_do_not_start)
{
	make(LEADER, "{\"v\":1,\"name\":\"d1\",\"host\":\"h\",\"pid\":1,\"ready\":true}");
	make_worker(NULL);
	submit_json("'where':'gpu'");
	ck_assert_str_eq(examine("leader", "code"), "NoStandby");
	submit_one();
	ck_assert_str_eq(examine("leader", "code values.tasks"), "LeaderStalled:1");
	ck_assert_ptr_nonnull(strstr(examine("leader", "next"), "delete " LEADER));
	ck_assert_str_eq(examine("problems", "code values.count"), "NoMatch:1");
}
END_TEST

START_TEST(schedules_and_foreign_znodes)
{
	make("/zkq/queues/default/schedules/hand", "{}");
	make("/zkq/notes", "");
	ck_assert_str_eq(examine("problems", "code values.subject"),
	    "NoLeader:dispatcher NoWorker:worker ScheduleInvalid:hand");
	ck_assert_str_eq(examine("foreign", "code values.path"), "ForeignZnodes:/zkq/notes");
}
END_TEST

START_TEST(no_session_is_a_finding)
{
	cut_off();
	agenda_run(&agenda, agenda.now_us + 60 * SECOND_US);
	ck_assert_str_eq(examine("session", "level code"), "error:NoSession");
	ck_assert_int_gt(get_int(reply, "errors", 0), 0);
}
END_TEST

/* A standby counts too, because it may lead at any time. tests/unit/test_checks.c has the boundaries. */
START_TEST(old_daemons_are_errors)
{
	make(LEADER, "{\"v\":1,\"name\":\"d1\",\"host\":\"a\",\"pid\":1}");
	ck_assert_str_eq(examine("release", "code"), "");
	make("/zkq/candidates/0123456789abcdef0123456789abcdef-n_0000000004",
	    "{\"v\":1,\"name\":\"standby\",\"host\":\"b\",\"pid\":1,\"version\":\"1.1.0\"}");
	ck_assert_str_eq(examine("release", "level code object"), "error:DaemonTooOld:dispatcher standby");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("doctor", damaged_structure, cost_does_not_grow_with_tasks, draining_worker,
	    tasks_that_do_not_start, schedules_and_foreign_znodes, no_session_is_a_finding, old_daemons_are_errors);
}
