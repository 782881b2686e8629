/* SPDX-License-Identifier: Apache-2.0 */
/* The field "receive": what a submission accepts, and which results a worker uses. */
#include "config.h"

#include <stdlib.h>

#include "core/model/job.h"
#include "core/model/numbers.h"
#include "lib/handle/method.h"
#include "lib/reader/sources.h"
#include "tests/lib/fixture.h"

#define RETURNS "'argv':['true'],'return':['out']"
#define PARTS "{'label':'parts','array':'1-3'," RETURNS "}"
#define FROM_PARTS "'receive_stages':[{'numbers':'1-3'}]"
#define MERGE_STAGE "{'numbers':'4','task':{'argv':['true'],'job_size':4," FROM_PARTS "}}"
#define check_contains(text, part) ck_assert_msg(strstr(text, part), "'%s' is not in '%s'", part, text)

struct test_job {
	const char *name;
	struct task_id id;
	struct rec_job_data data;
};

static struct arena arena;
static const char *fields, *outcome; /* of find() */

static const char *
path_of(struct node node)
{
	char path[PATH_BUFFER];

	ck_assert(path_write("/zkq", &node, false, path, sizeof path));
	return arena_string(&arena, path);
}

static const char *
error_message(void)
{
	return get_string_or(json_object_get(reply, "error"), "message", "no error");
}

static struct test_job
submit_job(const char *retry_of, const char *members)
{
	struct test_job job;
	struct record record;
	const char *why;

	invoke("job.submit", "{'job':{%s%s}}", retry_of ? arena_printf(&arena, "'retry_of':'%s',", retry_of) : "",
	    members);
	ck_assert_str_eq(error_message(), "no error");
	job.name = arena_string(&arena, get_string(reply, "id"));
	ck_assert(id_parse(job.name, &job.id));
	const struct znode *znode =
	    tree_find(ensemble_tree(ensemble), path_of(node_job(NODE_JOB_DATA, "default", job.id.token)));
	ck_assert(record_decode(&arena, REC_JOB_DATA, znode->blob->data, znode->blob->len, &record, &why));
	job.data = record.job_data;
	return job;
}

static struct node
result_of(const struct test_job *job, uint32_t number, enum node_kind kind)
{
	char token[TOKEN_MAX + 1];

	token_of_member(job->id.token, number, token);
	return node_of_token(kind, "default", job_segment_of(&job->data, number), token);
}

/* Writes results. The size of each archive is base plus the member's number, which shows in find(). */
static void
end_members(const struct test_job *job, const char *numbers, enum task_state state, uint64_t base)
{
	uint32_t number;

	for (struct numbers each = { .rest = numbers }; numbers_next(&each, &number);) {
		const struct node node = result_of(job, number, NODE_RESULT);
		struct record record = { .kind = REC_RESULT,
			.result = { .id = task_id_of("default", node.seg, node.task.token),
			    .attempt = 1,
			    .worker = "w1",
			    .outcome = { .state = state, .files_bytes = base + number } } };

		strcpy(record.result.outcome.files_sha256, SIGNING_KEY);
		make_record(&node, &record);
	}
}

static int
run_find(struct zkq_call *call, const json_t *request)
{
	struct sources sources = { .call = call, .queue = "default" };
	const int error = sources_find(&sources, fields);
	uint64_t bytes = 0;

	(void)request;
	for (int i = 0; i < sources.count; i++)
		bytes += sources.list[i].bytes;
	outcome = error ? arena_string(&arena, get_string(call->error, "message"))
			: arena_printf(&arena, "%d with %d bytes", sources.count, (int)bytes);
	free(sources.list);
	return error;
}

/* Returns what a member of the job would receive, or the error. */
static const char *
find(const char *job, const char *members)
{
	static const struct method method = { .name = "test", .run = run_find, .reads = true };
	char *text = arena_printf(&arena, "{'job_id':'%s',%s}", job, members);

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	fields = text;
	outcome = NULL;
	method_start(handle, &method, NULL, NULL, NULL, NULL);
	while (!outcome)
		invoke("queue.list", "{}");
	return outcome;
}

static bool
has_condition(const char *task, struct condition condition)
{
	struct task_id parsed;

	ck_assert(id_parse(task, &parsed));
	return tree_find(ensemble_tree(ensemble),
	    path_of(node_condition("default", parsed.seg, parsed.token, condition)));
}

START_TEST(mistakes_in_a_graph_are_refused)
{
	static const char *const rows[][2] = {
		{ "'receive':['typo']", "neither the label" },
		{ "'receive':'parts'", "must be an array" },
		{ "'receive':[7]", "must be" },
		{ "'receive':['plain']", "plain returns no files" },
		{ "'label':'self','receive':['self']", "cycle" },
		{ "'receive_each':['parts']", "only for arrays" },
		{ "'array':'1-4','receive_each':['parts']", "same indexes" },
		{ "'array':'0-2','receive_each':['parts']", "same indexes" },
		{ "'final':true,'receive':['default.0.aaaaaaaaaaaa']", "contradicts final" },
		{ "'receive':['default.0.aaaaaaaaaaaa']", "no such task" },
		{ "'receive_optional':['plain']", "plain returns no files" },
		{ "'receive_optional':['default.0.aaaaaaaaaaaa']", "takes only labels" },
		{ "'receive_optional':['parts'],'final':true", "also runs after a failure" },
		{ "'receive_optional':['parts'],'receive':['parts']", "is also in receive;" },
		{ "'receive_optional':['parts'],'after':['parts']", "is also in after;" },
		{ "'receive_optional':['parts'],'after_any':['parts']", "is also in after_any;" },
		{ "'receive_optional':['parts'],'array':'1-2'", "no error" },
		{ FROM_PARTS, "is set by zkq" },
		{ "'write_back':'no'", "write_back" },
		{ "'items':['a','b','c'],'receive_each':['parts']", "no error" },
		{ "'final':true,'receive':['parts']", "no error" },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		invoke("job.submit",
		    "{'job':{'tasks':[{'argv':['true'],%s},{'label':'plain','argv':['true']}," PARTS "]}}", rows[i][0]);
		check_contains(error_message(), rows[i][1]);
	}
	invoke("job.submit", "{'job':{'defaults':{'write_back':false},'tasks':[" PARTS "]}}");
	check_contains(error_message(), "write_back: cannot be a default");
	invoke("task.submit", "{'tasks':[{'argv':['true'],'write_back':false}]}");
	check_contains(error_message(), "write_back: applies only to a stage");
}
END_TEST

START_TEST(sources_are_checked_at_submission)
{
	const struct test_job plain = submit_job(NULL, "'tasks':[{'array':'1-3','argv':['true']}]");
	const struct test_job parts = submit_job(NULL, "'tasks':[" PARTS "]");

	make_queue("other", "{\"v\":1}");
	invoke("task.submit", "{'queue':'other','tasks':[{'argv':['true'],'receive':['%s']}]}", parts.name);
	check_contains(error_message(), "not a task of queue other");
	invoke("task.submit", "{'tasks':[{'argv':['true'],'receive':['%s']}]}", plain.name);
	check_contains(error_message(), "returns no files");
	invoke("job.submit", "{'job':{'tasks':[{'argv':['true'],'array':'1-2','receive_each':['%s']}]}}", parts.name);
	check_contains(error_message(), "not an array of 2");
	invoke("job.submit", "{'job':{'tasks':[{'argv':['true'],'array':'2-4','receive_each':['%s']}]}}", parts.name);
	check_contains(error_message(), "has no member 4");
	submit_one();
	for (int ended = 0; ended <= 1; ended++) {
		if (ended)
			finish(id, STATE_DONE, 0, "", 1);
		invoke("task.submit", "{'tasks':[{'argv':['true'],'receive':['%s']}]}", id);
		check_contains(error_message(), "returns no files");
	}
}
END_TEST

START_TEST(a_merge_of_thousands_keeps_and_finds_all_results)
{
	const struct test_job parts = submit_job(NULL, "'tasks':[{'array':'1-5999:2'," RETURNS "}]");
	const char *from = arena_printf(&arena, "'receive':['%s','%s']", parts.name, parts.name);
	const struct test_job merge =
	    submit_job(NULL, arena_printf(&arena, "'defaults':{%s},'tasks':[" PARTS "]", from));

	submit_json(from);
	ck_assert_uint_gt(parts.id.seg, parts.data.parts[0].seg);
	for (int i = 0; i < 2; i++) {
		ck_assert(has_condition(i ? id : merge.name, (struct condition){ CONDITION_AFTER, 0, parts.name }));
		ck_assert(has_condition(i ? id : merge.name, (struct condition){ CONDITION_KEEP, 0, parts.name }));
	}
	end_members(&parts, "1-5997:2", STATE_DONE, 0);
	check_contains(find("", from), "5999 has no result");
	end_members(&parts, "5999", STATE_DONE, 0);
	ck_assert_str_eq(find("", from), "3000 with 9000000 bytes");
}
END_TEST

START_TEST(a_retry_never_receives_a_stale_result)
{
	const struct test_job first = submit_job(NULL, "'tasks':[" PARTS ",{'argv':['true'],'receive':['parts']}]");

	end_members(&first, "1-3", STATE_DONE, 10);
	const struct test_job second =
	    submit_job(first.name, "'stages':[{'numbers':'2','task':{" RETURNS "}}," MERGE_STAGE "]");
	check_contains(find(second.name, FROM_PARTS), "has no result");
	end_members(&second, "2", STATE_DONE, 100);
	const struct test_job third = submit_job(second.name, "'stages':[" MERGE_STAGE "]");
	ck_assert_str_eq(find(first.name, FROM_PARTS), "3 with 36 bytes");
	ck_assert_str_eq(find(third.name, FROM_PARTS), "3 with 126 bytes");
	ck_assert_str_eq(find(third.name, "'index':1,'receive_stages':[{'numbers':'1-3','offset':1}]"),
	    "1 with 102 bytes");

	ck_assert_int_eq(do_op(OP_DELETE, path_of(result_of(&second, 2, NODE_RESULT)), NULL, 0), RC_OK);
	check_contains(find(third.name, FROM_PARTS), "has no result");
	ck_assert_int_eq(invoke("job.submit", "{'job':{'retry_of':'%s','stages':[" MERGE_STAGE "]}}", third.name),
	    ZKQ_EINVAL);
}
END_TEST

START_TEST(only_optional_sources_may_have_failed)
{
	const struct test_job job = submit_job(NULL, "'tasks':[" PARTS "]");

	end_members(&job, "1", STATE_FAILED, 0);
	end_members(&job, "2", STATE_DONE, 0);
	end_members(&job, "3", STATE_TIMEOUT, 0);
	check_contains(find(job.name, FROM_PARTS), "has not succeeded");
	ck_assert_str_eq(find(job.name, "'receive_stages':[{'numbers':'1-3','optional':true}]"), "3 with 6 bytes");
	check_contains(find(job.name, "'receive_stages':[{'numbers':'2-3','may_be_empty':true}]"),
	    "member 3 of its job did not succeed");
	check_contains(find("other.0.aaaaaaaaaaaa", FROM_PARTS), "not a task of queue default");
}
END_TEST

static int data_reads;

static void
count_data_reads(const struct zk_request *request)
{
	data_reads += request->kind == REQ_GET && request->node.kind == NODE_JOB_DATA;
}

static void
check_found(const struct test_job *job, const char *expected, int reads)
{
	data_reads = 0;
	check_contains(find(job->name, FROM_PARTS), expected);
	ck_assert_int_eq(data_reads, reads);
}

START_TEST(a_job_is_read_again_only_if_it_has_changed_or_others_came_between)
{
	struct test_job jobs[9];

	for (int i = 0; i < 9; i++) {
		jobs[i] = submit_job(NULL, "'tasks':[" PARTS "]");
		end_members(&jobs[i], "1-3", STATE_DONE, 10 * i);
	}
	on_send = count_data_reads;
	for (int reads = 1; reads >= 0; reads--)
		for (int i = 0; i < 8; i++)
			check_found(&jobs[i], arena_printf(&arena, "3 with %d bytes", 30 * i + 6), reads);
	check_found(&jobs[8], "3 with 246 bytes", 1);
	check_found(&jobs[0], "3 with 6 bytes", 1);

	const char *path = path_of(node_job(NODE_JOB_DATA, "default", jobs[0].id.token));
	const struct znode *data = tree_find(ensemble_tree(ensemble), path);

	ck_assert_int_eq(do_op(OP_SET, path, arena_copy(&arena, data->blob->data, data->blob->len), 0), RC_OK);
	check_found(&jobs[0], "3 with 6 bytes", 1);
	check_found(&jobs[0], "3 with 6 bytes", 0);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
	check_found(&jobs[0], NO_JOB_MESSAGE, 1);
	on_send = NULL;
}
END_TEST

int
main(void)
{
	return RUN_TESTS("receive", mistakes_in_a_graph_are_refused, sources_are_checked_at_submission,
	    a_merge_of_thousands_keeps_and_finds_all_results, a_retry_never_receives_a_stale_result,
	    only_optional_sources_may_have_failed, a_job_is_read_again_only_if_it_has_changed_or_others_came_between);
}
