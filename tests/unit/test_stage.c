/* SPDX-License-Identifier: Apache-2.0 */
/* Member numbers, the names of jobs, and how stages become parts and blocks. */
#include <check.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_numbers.h"
#include "codec/path.h"
#include "codec/wire.h"
#include "core/model/job.h"
#include "core/model/numbers.h"
#include "core/model/task_end.h"

#define JOB "p8f3k2m9q1za"

static struct arena arena;
static struct job_plan job;
static int blamed;

static void
free_arena(void)
{
	arena_free(&arena);
}

/* Single quotes stand for double quotes. Returns what is wrong, or NULL. */
static const char *
compile(const char *text)
{
	char *quoted = arena_string(&arena, text);

	for (char *at = quoted; (at = strchr(at, '\''));)
		*at = '"';
	json_t *json = json_loads(quoted, 0, NULL);
	ck_assert_ptr_nonnull(json);
	const char *why = job_compile(&arena, json, 0, &job, &blamed, NULL, NULL);
	json_decref(json);
	return why;
}

static const char *
repeat(const char *text, int count)
{
	char *all = arena_alloc(&arena, strlen(text) * (size_t)count + 1);

	for (int i = 0; i < count; i++)
		memcpy(all + strlen(text) * (size_t)i, text, strlen(text));
	return all;
}

/* Returns the task of a member as its worker finds it. */
static struct task_spec
spec_of(const struct job_part *part, const struct job_member *member)
{
	const char *text = member->text, *why;
	struct task_spec spec;
	struct rec_batch block;

	for (int i = 0; !text && i < part->block_count; i++) {
		if (member->number - part->blocks[i].first >= MULTI_TASKS_MAX)
			continue;
		ck_assert(batch_decode(&arena, part->blocks[i].text, strlen(part->blocks[i].text),
		    (int)(member->number % MULTI_TASKS_MAX), 1, &block, &why));
		text = block.tasks[0].text;
	}
	ck_assert(text && task_decode(&arena, text, strlen(text), &spec, &why));
	return spec;
}

/* Each part must be a valid request, and together they must have each member once, in order. */
static void
check_parts(void)
{
	int64_t last = -1;
	int size = 0;

	for (const struct job_part *part = job.parts; part < job.parts + job.part_count; part++) {
		struct plan plan = { 0 };
		struct zk_request *multi = plan_multi(&plan, "submit", 0, 0);
		struct raw_request raw;

		add_job_part(&plan, multi, "default", 4, JOB, part);
		ck_assert_int_eq(wire_request(&plan.arena, "/zkq", multi, &raw), RC_OK);
		ck_assert_int_le(part->member_count, MULTI_TASKS_MAX);
		for (int i = 0; i < part->member_count; i++, size++) {
			ck_assert_int_gt(part->members[i].number, last);
			last = part->members[i].number;
		}
		plan_free(&plan);
	}
	ck_assert_int_eq(size, job.size);
}

START_TEST(numbers_are_read_and_written)
{
	static const char *const wrong[] = { "", "1,", ",1", "3-1", "1,1", "5,2-9", "1-9:0", "1:2", "-1", "1 ",
		"10000000", "4294967297" };
	struct numbers numbers = { .rest = "0,2-4,5,10-21:5,9999999" };
	struct number_list list = { 0 };
	uint32_t number;

	ck_assert_uint_eq(numbers_count(numbers.rest), 9);
	while (numbers_next(&numbers, &number))
		numbers_add(&arena, &list, number, number);
	ck_assert_str_eq(list.text, "0,2-5,10,15,20,9999999");
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		ck_assert_msg(numbers_count(wrong[i]) == 0, "%s", wrong[i]);
}
END_TEST

START_TEST(names_have_one_encoding)
{
	static const char *const right[] = { "jobs/" JOB, "jobs/" JOB ".data", "tasks/4/b." JOB "_250",
		"tasks/4/5j.878c2267bd76dfe7.-." JOB "-0000000017", "tasks/4/c." JOB "_17.needs.0-9,12",
		"tasks/4/c." JOB ".max-running.8", "retry/4/e." JOB "_17.failed", "retry/4/e." JOB "_17-19.cancelled" };
	static const char *const wrong[] = { "jobs/" JOB "_1", "tasks/4/b." JOB "_1", "done/4/" JOB "_01",
		"done/4/" JOB "_10000000", "tasks/4/5j.878c2267bd76dfe7.-." JOB "_1-0000000017",
		"retry/4/e." JOB ".failed", "retry/4/e." JOB "_17.done", "retry/4/e." JOB "_17-17.failed",
		"retry/4/e." JOB "_0-250.failed" };
	char path[PATH_BUFFER];
	struct node node;

	for (size_t i = 0; i < sizeof right / sizeof *right; i++) {
		const char *given = arena_printf(&arena, "/zkq/queues/q/%s", right[i]);

		ck_assert_msg(path_parse("/zkq", given, &node), "%s", given);
		ck_assert(node.kind != NODE_CONDITION || node.condition.kind != CONDITION_UNKNOWN);
		ck_assert_int_gt(path_write("/zkq", &node, false, path, sizeof path), 0);
		ck_assert_str_eq(path, given);
	}
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		ck_assert_msg(!path_parse("/zkq", arena_printf(&arena, "/zkq/queues/q/%s", wrong[i]), &node), "%s",
		    wrong[i]);
}
END_TEST

START_TEST(consecutive_members_share_a_mark)
{
	static const struct {
		uint32_t number;
		enum task_state state;
	} ends[] = { { 1, STATE_FAILED }, { 2, STATE_FAILED }, { 3, STATE_DONE }, { 4, STATE_FAILED },
		{ 5, STATE_LOST } };
	struct plan plan = { 0 };
	struct zk_request *multi = plan_multi(&plan, "end", 0, 0);
	const char *marks = "";
	char path[PATH_BUFFER];

	for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
		struct task_name name = { .priority = 5 };

		token_of_member(JOB, ends[i].number, name.token);
		const struct rec_result result = { .id = task_id_of("q", 4, name.token),
			.outcome.state = ends[i].state };
		add_task_end(&plan, multi,
		    &(struct task_ending){ .source = node_task("q", 4, &name), .result = &result });
	}
	for (int i = 0; i < multi->op_count; i++)
		if (multi->ops[i].node.kind == NODE_MARK &&
		    path_write("/zkq", &multi->ops[i].node, false, path, sizeof path))
			marks = arena_printf(&arena, "%s %s", marks, strrchr(path, '_') + 1);
	ck_assert_str_eq(marks, " 1-2.failed 4.failed 5.lost");
	plan_free(&plan);
}
END_TEST

START_TEST(an_array_stores_its_template_once_per_block)
{
	ck_assert_pstr_eq(compile("{'stages':[{'numbers':'101-1100','offset':100,'expand':true,"
				  "'task':{'argv':['echo','{}'],'priority':7}}]}"),
	    NULL);
	check_parts();
	ck_assert_int_eq(job.part_count, 5);
	ck_assert_uint_lt(strlen(job.parts[1].blocks[0].text), 200);
	const struct task_spec spec = spec_of(&job.parts[1], &job.parts[1].members[3]);
	ck_assert(spec.has_index && spec.index == 153);
	ck_assert_str_eq(spec.argv[1], "153");
	ck_assert_int_eq(job.parts[1].members[3].stage->priority, 7);
}
END_TEST

/* The items do not fit into one block, and their texts not into one request. */
START_TEST(large_items_get_their_own_texts)
{
	const char *item = arena_printf(&arena, "'%s',", repeat("x", 5000));

	ck_assert_pstr_eq(compile(arena_printf(&arena,
			      "{'stages':[{'numbers':'1-300','expand':true,'task':{'argv':['echo','{}']},"
			      "'items':[%s{'base64':'/w=='}]}]}",
			      repeat(item, 299))),
	    NULL);
	check_parts();
	const struct job_part *last = &job.parts[job.part_count - 1];
	ck_assert_ptr_null(job.parts[0].members[0].text);
	ck_assert_uint_eq(strlen(spec_of(job.parts, job.parts[0].members).argv[1]), 5000);
	ck_assert_ptr_nonnull(last->members[last->member_count - 1].text);
	ck_assert_str_eq(spec_of(last, &last->members[last->member_count - 1]).argv[1], "\xff");
}
END_TEST

START_TEST(long_lists_of_needs_are_split)
{
	const char *needs = "0", *joined = "";

	for (int number = 2; number < 1000; number += 2)
		needs = arena_printf(&arena, "%s,%d", needs, number);
	ck_assert_pstr_eq(
	    compile(arena_printf(&arena,
		"{'max_fails':'10%%','stages':[{'numbers':'1000-1299','task':{'noop':true,'needs':'%s'}}]}", needs)),
	    NULL);
	check_parts();
	const struct job_stage *stage = job.parts[0].members[0].stage;
	ck_assert_int_gt(stage->condition_count, 10);
	for (int i = 0; i < stage->condition_count; i++)
		joined = arena_printf(&arena, "%s,%s", joined, stage->conditions[i].text);
	ck_assert_str_eq(joined + 1, needs);
	ck_assert_str_eq(job.conditions[0].text, "30");
}
END_TEST

START_TEST(jobs_that_could_never_end_are_refused)
{
	static const struct {
		const char *second, *why;
	} rows[] = {
		{ "'numbers':'5','task':{'noop':true}", "numbers: must be above" },
		{ "'numbers':'6-7','task':{'noop':true,'needs':'6'}", "needs: a member can wait only" },
		{ "'numbers':'6','task':{'noop':true,'job_files':true}", "job_files:" },
		{ "'numbers':'6-7','expand':true,'items':['a'],'task':{'noop':true}", "items:" },
		{ "'numbers':'6','expand':true,'items':[{'base64':'AA=='}],'task':{'noop':true}", "items:" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		const char *why = compile(arena_printf(&arena,
		    "{'stages':[{'numbers':'1-5','task':{'noop':true}},{%s}]}", rows[i].second));

		ck_assert_msg(why && strncmp(why, rows[i].why, strlen(rows[i].why)) == 0, "%s: %s", rows[i].second,
		    why);
		ck_assert_int_eq(blamed, 1);
	}
	ck_assert_ptr_nonnull(compile("{'stages':[{'numbers':'1','task':{'noop':true,'final':true}},"
				      "{'numbers':'2','task':{'noop':true}}]}"));
	ck_assert_ptr_nonnull(compile("{'stages':[{'numbers':'0-1000000','task':{'noop':true}}]}"));
	ck_assert_ptr_nonnull(compile("{'stages':[]}"));
}
END_TEST

/* Daemons must enforce the limit too, because a client can write a block directly. */
START_TEST(templates_with_too_many_values_are_refused)
{
	const char *text = arena_printf(&arena, "{\"stages\":[{\"numbers\":\"1-2\",\"task\":{\"argv\":[\"true\"%s]}}]}",
	    repeat(",\"a\"", 10000));
	struct record block;
	const char *why = compile(text);

	ck_assert(why && strstr(why, "at most 10000"));
	ck_assert(!record_decode(&arena, REC_BATCH, text, strlen(text), &block, &why));
	ck_assert_ptr_nonnull(strstr(why, "at most 10000"));
	ck_assert_ptr_null(compile(arena_printf(&arena, "{'stages':[{'numbers':'1-2','task':{'argv':['true'%s]}}]}",
	    repeat(",'a'", 9990))));
}
END_TEST

#define RESULT_START "{\"v\":1,\"id\":\"q.1." JOB "\",\"state\":\"failed\",\"job\":{\"size\":2,"

START_TEST(stored_member_lists_are_bounded)
{
	static const char *const places[][2] = {
		{ "\"members\":{\"failed\":", "}" },
		{ "\"data\":{\"numbers\":", "}" },
		{ "\"data\":{\"shared\":{\"left_out\":", "}}" },
		{ "\"data\":{\"stages\":[{\"numbers\":", "}]}" },
		{ "\"data\":{\"outline\":[{\"numbers\":", "}]}" },
	};
	static const struct {
		const char *numbers;
		bool valid;
	} lists[] = { { "0", true }, { "1-1000000", true }, { "0-9999999:10", true }, { "0-1000000", false },
		{ "1-5,5", false }, { "2,1", false }, { "1-5,x", false }, { "", false } };
	struct record record;
	const char *why;

	for (size_t i = 0; i < sizeof places / sizeof *places; i++)
		for (size_t k = 0; k < sizeof lists / sizeof *lists; k++) {
			const char *text = arena_printf(&arena, RESULT_START "%s\"%s\"%s}}", places[i][0],
			    lists[k].numbers, places[i][1]);
			const bool valid = record_decode(&arena, REC_RESULT, text, strlen(text), &record, &why);

			ck_assert_msg(valid == lists[k].valid, "%s: %s", text, valid ? "accepted" : why);
		}
	ck_assert_ptr_nonnull(compile("{'shared':{'left_out':'1,1'},'stages':[{'numbers':'1','task':{'noop':true}}]}"));
}
END_TEST

static bool
is_valid_table(const char *first, const char *second)
{
	json_auto_t *entry = json_pack("{s{s[{ss}{ss*}]}}", "lineage", "digests", "numbers", first, "numbers", second);

	return member_table_of(entry) != NULL;
}

START_TEST(rows_count_as_one_list)
{
	ck_assert(is_valid_table("1-999999", "9999999"));
	ck_assert(!is_valid_table("0-999999", "9999999"));
	ck_assert(!is_valid_table("1-5", "5"));
	ck_assert(!is_valid_table("1-5", NULL));
}
END_TEST

START_TEST(labels_need_no_quotes)
{
	ck_assert_ptr_null(compile("{'stages':[{'numbers':'1','task':{'noop':true,'label':'aZ-0_.'}}]}"));
	ck_assert_ptr_nonnull(compile("{'stages':[{'numbers':'1','task':{'noop':true,'label':'a;b'}}]}"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("stage");
	TCase *tests = tcase_create("all");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tests, NULL, free_arena);
	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, numbers_are_read_and_written);
	tcase_add_test(tests, names_have_one_encoding);
	tcase_add_test(tests, consecutive_members_share_a_mark);
	tcase_add_test(tests, an_array_stores_its_template_once_per_block);
	tcase_add_test(tests, large_items_get_their_own_texts);
	tcase_add_test(tests, long_lists_of_needs_are_split);
	tcase_add_test(tests, jobs_that_could_never_end_are_refused);
	tcase_add_test(tests, templates_with_too_many_values_are_refused);
	tcase_add_test(tests, stored_member_lists_are_bounded);
	tcase_add_test(tests, rows_count_as_one_list);
	tcase_add_test(tests, labels_need_no_quotes);
	suite_add_tcase(suite, tests);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
