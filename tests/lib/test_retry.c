/* SPDX-License-Identifier: Apache-2.0 */
/* The method task.retry. */
#include "config.h"

#include <stdlib.h>

#include "codec/hash.h"
#include "tests/lib/fixture.h"

#define SIMPLE_TASK "{\"v\":1,\"argv\":[\"x\"]}"
#define MANY 60
#define STEPS 10

static char new_id[ZKQ_ID_SIZE]; /* of the last retry() */

/* Retries one task, with further members of the request. Returns "existed:error code". */
static const char *
retry(const char *task, const char *more)
{
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s'],'timeout_seconds':60%s}", task, more), ZKQ_OK);
	ck_assert_uint_eq(item_count(), 1);
	snprintf(new_id, sizeof new_id, "%s", items_as("retried_as"));
	return items_as("existed error.code");
}

static const char *
get(const char *task, const char *paths)
{
	ck_assert_int_eq(invoke("task.select", "{'ids':['%s']}", task), ZKQ_OK);
	return items_as(paths);
}

START_TEST(ended_task)
{
	char first[ZKQ_ID_SIZE];

	kept_task = "{\"v\":1,\"argv\":[\"x\"],\"idempotency_key\":\"once\",\"more\":7,\"by\":\"bob\"}";
	submit_one();
	ck_assert_str_eq(retry(id, ""), "false:NotEnded");
	finish(id, STATE_FAILED, 3, "", 1);
	ck_assert_str_eq(retry(id, ""), "false:-");
	strcpy(first, new_id);
	ck_assert_str_eq(get(first, "state task.more task.by task.idempotency_key"), "waiting:7:anna@desk:-");
	ck_assert_str_eq(get(first, "task.retry_of"), id);
	/* The result stays, and the retry is remembered. */
	ck_assert_str_eq(get(id, "state"), "failed");
	ck_assert_str_eq(get(id, "retried_as"), first);
	ck_assert_str_eq(retry(id, ""), "true:-");
	ck_assert_str_eq(new_id, first);
	ck_assert_str_eq(retry(id, ",'again':true"), "false:-");
	ck_assert_str_ne(new_id, first);
}
END_TEST

START_TEST(tasks_that_cannot_be_retried)
{
	submit_one();
	finish(id, STATE_DONE, 0, "", 1);
	ck_assert_str_eq(retry(id, ""), "false:Invalid");
	ck_assert_ptr_nonnull(strstr(items_as("error.message"), "submit it again"));
	submit_one();
	kept_task = "{\"argv\":7}";
	finish(id, STATE_FAILED, 0, "", 1);
	ck_assert_str_eq(retry(id, ""), "false:Invalid");
	ck_assert_ptr_nonnull(strstr(items_as("error.message"), "its task is not valid"));
	ck_assert_str_eq(retry("default.0.zzzzzzzzzzzz", ""), "false:NotFound");
	ck_assert_str_eq(retry("x", ""), "-:NotFound");
}
END_TEST

START_TEST(forged_result_is_not_retried)
{
	static const char *const formats[] = { SIMPLE_TASK, "{\"argv\":[\"x\"],\"sig\":\"\"}",
		"{\"v\":1,\"argv\":[\"y\"]%s", "{\"v\":1,\"argv\":[\"x\"],\"cwd\":\"/\"%s" };
	struct task_id task;
	char text[200];

	kept_as_is = true;
	kept_task = text;
	for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
		submit_one();
		ck_assert(id_parse(id, &task));
		const char *signature = strstr(signed_text(&task, SIMPLE_TASK), ",\"sig\"");
		const size_t len = strcspn(formats[i], "%");

		snprintf(text, sizeof text, "%.*s%s", (int)len, formats[i], formats[i][len] ? signature : "");
		finish(id, STATE_FAILED, 3, "", 1);
		ck_assert_str_eq(retry(id, ""), "false:Invalid");
		ck_assert_ptr_nonnull(strstr(items_as("error.message"), "no valid signature"));
	}
	ck_assert_int_eq(invoke("task.retry", "{'states':['failed'],'unsigned':true}"), ZKQ_EINVAL);
	ck_assert_str_eq(retry(id, ",'unsigned':true"), "false:-");
	kept_as_is = false;
}
END_TEST

/* A task that cannot be verified is not reported as forged, and --unsigned is not recommended. */
START_TEST(signing_key_is_missing)
{
	kept_task = SIMPLE_TASK;
	submit_one();
	finish(id, STATE_FAILED, 3, "", 1);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/queues/default/signing-key", NULL, 0), RC_OK);
	ck_assert_str_eq(retry(id, ""), "false:Invalid");
	ck_assert_ptr_nonnull(strstr(items_as("error.message"), "signing-key znode cannot be read"));
}
END_TEST

/* The same text is signed for another token, another segment and another queue. */
START_TEST(old_text_under_new_id)
{
	struct task_id other;

	kept_as_is = true;
	for (int part = 0; part < 3; part++) {
		submit_one();
		ck_assert(id_parse(id, &other));
		other.token[0] ^= part == 0;
		other.seg += part == 1;
		other.queue[0] += part == 2;
		kept_task = signed_text(&other, SIMPLE_TASK);
		finish(id, STATE_FAILED, 3, "", 1);
		ck_assert_str_eq(retry(id, ""), "false:Invalid");
	}
	kept_as_is = false;
}
END_TEST

START_TEST(task_named_twice)
{
	kept_task = SIMPLE_TASK;
	submit_one();
	finish(id, STATE_FAILED, 3, "", 1);
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s','x','%s'],'again':true}", id, id), ZKQ_OK);
	ck_assert_str_eq(items_as("existed error.code"), "false:- -:NotFound true:-");
	ck_assert_str_eq(get_string(item_at(0), "retried_as"), get_string(item_at(2), "retried_as"));
}
END_TEST

/* The key expires after a week, but a result can stay for much longer. */
START_TEST(retry_outlasts_its_key)
{
	char first[ZKQ_ID_SIZE], key[100], path[PATH_BUFFER];

	kept_task = SIMPLE_TASK;
	for (int round = 0; round < 20; round++) {
		submit_one();
		finish(id, STATE_FAILED, 3, "the end", 4);
		ensemble_conf(ensemble)->lose_reply_ppm = round ? 300000 : 0;
		retry(id, "");
		ensemble_conf(ensemble)->lose_reply_ppm = 0;
		ck_assert_str_eq(items_as("error"), "-");
		strcpy(first, new_id);
		snprintf(key, sizeof key, "retry of %s", id);
		const struct node node = node_of_hash(NODE_KEY, "default", text_hash(key, strlen(key)));
		ck_assert_int_gt(path_write("/zkq", &node, false, path, sizeof path), 0);
		ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
		ck_assert_str_eq(get(id, "retried_as"), first);
		ck_assert_str_eq(get(first, "state"), "waiting");
		ck_assert_str_eq(retry(id, ""), "true:-");
		ck_assert_str_eq(new_id, first);
	}
}
END_TEST

/* Each costs three reads, for its label, its key and its result, and all reads are pipelined. */
START_TEST(tasks_that_were_retried)
{
	char list[MANY * (ZKQ_ID_SIZE + 3)] = "";

	kept_task = SIMPLE_TASK;
	for (int i = 0; i < MANY; i++) {
		submit_one();
		finish(id, STATE_FAILED, 3, "", 1);
		sprintf(list + strlen(list), "%s'%s'", i ? "," : "", id);
	}
	writes_sent = 0;
	ck_assert_int_eq(invoke("task.retry", "{'ids':[%s],'literal_ids':true}", list), ZKQ_OK);
	ck_assert_uint_eq(item_count(), MANY);
	ck_assert_ptr_null(strstr(items_as("existed"), "true"));
	ck_assert_int_ge(writes_sent, MANY);
	char *created = strdup(items_as("id retried_as error"));
	const int64_t began_ms = link_now_ms();
	reads_sent = writes_sent = 0;
	ck_assert_int_eq(invoke("task.retry", "{'ids':[%s],'literal_ids':true}", list), ZKQ_OK);
	ck_assert_ptr_null(strstr(items_as("existed"), "false"));
	ck_assert_str_eq(items_as("id retried_as error"), created);
	ck_assert_int_eq(writes_sent, 0);
	ck_assert_int_eq(reads_sent, 3 * MANY + 2); /* and a sync, and the signing key */
	ck_assert_int_lt(link_now_ms() - began_ms, 20);
	free(created);
}
END_TEST

/* Another client retries the task after the library has found no retry. */
static void
retry_elsewhere(void)
{
	char key[100], path[PATH_BUFFER];
	const struct record record = { .kind = REC_KEY, .key = { .seg = 0, .token = "elsewhere000", .key = key } };

	if (reads_sent < 4) /* sync, signing key, label, key */
		return;
	world = NULL;
	snprintf(key, sizeof key, "retry of %s", id);
	const uint64_t hash = text_hash(key, strlen(key));
	const struct node parent = node_of_hash(NODE_KEY_DIR, "default", hash);
	const struct node node = node_of_hash(NODE_KEY, "default", hash);
	ck_assert_int_gt(path_write("/zkq", &parent, false, path, sizeof path), 0);
	make("%s", "", path);
	make_record(&node, &record);
}

START_TEST(concurrent_retry)
{
	kept_task = SIMPLE_TASK;
	submit_one();
	finish(id, STATE_FAILED, 3, "", 1);
	reads_sent = 0;
	world = retry_elsewhere;
	ck_assert_str_eq(retry(id, ""), "true:-");
	ck_assert_ptr_null(world);
	ck_assert_str_eq(new_id, "default.0.elsewhere000");
}
END_TEST

static void
cut_at_write(void)
{
	if (writes_sent)
		cut_off();
}

START_TEST(connection_lost)
{
	kept_task = SIMPLE_TASK;
	submit_many(2);
	for (int i = 0; i < 2; i++)
		finish(ids[i], STATE_FAILED, 3, "", 1);
	writes_sent = 0;
	world = cut_at_write;
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s','%s']}", ids[0], ids[1]), ZKQ_OK);
	ck_assert(has_string(json_object_get(item_at(0), "error"), "code", "OutcomeUnknown"));
	ck_assert_ptr_nonnull(get_string(item_at(0), "unconfirmed_id"));
	ck_assert_str_eq(items_as("retried_as"), "- -");
}
END_TEST

/* ---- pipelines: the tasks are numbered ---- */

static struct step {
	char id[ZKQ_ID_SIZE], new_id[ZKQ_ID_SIZE], code[32], message[300];
	bool reported, dependent;
} steps[STEPS];

/* Replaces "@N" with the quoted id of task N, "#N" with that of its retry, and single quotes with double quotes. */
static const char *
with_ids(const char *pattern)
{
	static char text[1000];
	size_t len = 0;

	for (; *pattern; pattern++)
		if (*pattern == '@' || *pattern == '#') {
			const struct step *step = &steps[pattern[1] - '0'];

			len += (size_t)sprintf(text + len, "\"%s\"", *pattern++ == '@' ? step->id : step->new_id);
		} else {
			text[len++] = *pattern == '\'' ? '"' : *pattern;
		}
	text[len] = '\0';
	return text;
}

/* Submits task n with these fields. It ends in state, unless that is STATE_WAITING. */
static void
add_step(int n, enum task_state state, const char *fields)
{
	char json[1100];

	snprintf(json, sizeof json, "{\"v\":1,\"argv\":[\"x\"]%s%s}", *fields ? "," : "", with_ids(fields));
	submit_json(with_ids(fields));
	steps[n] = (struct step){ 0 };
	strcpy(steps[n].id, id);
	kept_task = json;

	json_auto_t *task = json_loads(json, 0, NULL);
	unreached_start_ms = get_time(task, "start_at");
	if (state != STATE_WAITING)
		finish(id, state, 1, "", state != STATE_SKIPPED);
	kept_task = NULL;
}

static void
copy_member(char *to, size_t size, const json_t *object, const char *key)
{
	snprintf(to, size, "%s", get_string(object, key) ? get_string(object, key) : "");
}

static void
retry_steps(const char *request)
{
	ck_assert_int_eq(invoke("task.retry", "%s", with_ids(request)), ZKQ_OK);
	for (size_t i = 0; i < item_count(); i++) {
		const json_t *item = item_at(i), *error = json_object_get(item, "error");
		struct step *step = steps;

		while (!has_string(item, "id", step->id))
			ck_assert(++step < steps + STEPS);
		step->reported = true;
		step->dependent = get_bool(item, "dependent");
		copy_member(step->new_id, sizeof step->new_id, item, "retried_as");
		copy_member(step->code, sizeof step->code, error, "code");
		copy_member(step->message, sizeof step->message, error, "message");
	}
}

/* The retry of task n is in this state, and its JSON contains text. */
static void
expect_retry(int n, const char *state, const char *text)
{
	ck_assert_msg(steps[n].new_id[0], "task %d: %s: %s", n, steps[n].code, steps[n].message);
	ck_assert_str_eq(get(steps[n].new_id, "state"), state);
	ck_assert_msg(strstr(items_as("task"), with_ids(text)), "task %d: %s", n, items_as("task"));
}

/* Naming only the failed task has the same result as naming all tasks in reverse order. */
START_TEST(order_is_kept)
{
	for (int all = 0; all < 2; all++) {
		add_step(0, STATE_DONE, "");
		add_step(1, STATE_FAILED, "'after':[@0]");
		add_step(2, STATE_SKIPPED, "'after':[@0,@1],'start_at':'2100-01-01T00:00:00.000Z'");
		add_step(3, STATE_SKIPPED, "'after':[@2]");
		add_step(4, STATE_SKIPPED, "'after_fail':[@3]");
		add_step(5, STATE_SKIPPED, "'after_fail':[@0]");
		retry_steps(all ? "{'ids':[@4,@3,@2,@1]}" : "{'ids':[@1]}");
		for (int i = 0; i < 4; i++)
			ck_assert_str_eq(get_string(item_at((size_t)i), "id"), steps[all ? 4 - i : 1 + i].id);
		expect_retry(1, "waiting", "'retry_of':@1");
		expect_retry(2, "blocked", "'after':[#1]");
		expect_retry(2, "blocked", "'start_at':'2100");
		expect_retry(3, "blocked", "'after':[#2]");
		expect_retry(4, "blocked", "'after_fail':[#3]");
		ck_assert_int_eq(steps[3].dependent, !all);
		ck_assert(!steps[5].reported);
	}
}
END_TEST

/* A task that waits for two failed tasks comes back with the second retry, and waits for both new tasks. */
START_TEST(task_with_two_failed_dependencies)
{
	add_step(0, STATE_FAILED, "");
	add_step(1, STATE_FAILED, "");
	add_step(2, STATE_SKIPPED, "'after':[@0,@1]");
	add_step(3, STATE_SKIPPED, "'after':[@2]");
	retry_steps("{'ids':[@2]}");
	ck_assert_str_eq(steps[2].code, "Invalid");
	retry_steps("{'ids':[@0]}");
	ck_assert_str_eq(items_as("error.code"), "- Invalid Invalid");
	ck_assert_ptr_nonnull(strstr(steps[2].message, steps[1].id));
	retry_steps("{'ids':[@1]}");
	expect_retry(2, "blocked", "'after':[#0,#1]");
	expect_retry(3, "blocked", "'after':[#2]");
}
END_TEST

/* A dependency without a result counts as met, unless the task was skipped because of it. */
START_TEST(result_of_a_dependency_is_gone)
{
	for (int named = 0; named < 2; named++) {
		char path[PATH_BUFFER], cause[2 * ZKQ_ID_SIZE];

		add_step(0, STATE_DONE, "");
		snprintf(cause, sizeof cause, "%s%s", id, named ? "" : "0");
		snprintf(path, sizeof path, "/zkq/queues/default/done/0/%s", strrchr(id, '.') + 1);
		skipped_for = cause;
		end_reason = "default.0.aaaaaaaaaaaa has failed"; /* the first task of the chain */
		add_step(1, STATE_SKIPPED, "'after':[@0]");
		end_reason = skipped_for = NULL;
		ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
		retry_steps("{'ids':[@1]}");
		ck_assert_str_eq(steps[1].code, named ? "Invalid" : "");
	}
}
END_TEST

START_TEST(start_deadline_has_passed)
{
	add_step(0, STATE_FAILED, "");
	add_step(1, STATE_SKIPPED, "'after':[@0],'start_by':'2001-01-01T00:00:00.000Z'");
	add_step(2, STATE_SKIPPED, "'after_fail':[@1]");
	retry_steps("{'ids':[@0]}");
	ck_assert_ptr_nonnull(strstr(steps[1].message, "start deadline has passed"));
	ck_assert_str_eq(steps[2].new_id, "");
	retry_steps("{'ids':[@1],'no_deps':true}");
	expect_retry(1, "waiting", "'retry_of':@1");
}
END_TEST

START_TEST(without_dependencies)
{
	add_step(0, STATE_FAILED, "");
	add_step(1, STATE_SKIPPED, "'after':[@0]");
	add_step(2, STATE_SKIPPED, "'after':[@1]");
	retry_steps("{'ids':[@1],'no_deps':true}");
	expect_retry(1, "waiting", "'retry_of':@1");
	ck_assert(!steps[2].reported);
	retry_steps("{'ids':[@2]}");
	expect_retry(2, "blocked", "'after':[#1]");
}
END_TEST

/* No leader has skipped the dependent task yet. A retry now would leave it behind. */
START_TEST(before_the_dependent_is_skipped)
{
	add_step(0, STATE_FAILED, "");
	add_step(1, STATE_WAITING, "'after':[@0]");
	retry_steps("{'ids':[@0]}");
	ck_assert_str_eq(steps[0].code, "NoAnswer");
	ck_assert_ptr_nonnull(strstr(steps[0].message, "has not yet marked its dependent tasks as skipped"));
	ck_assert_str_eq(get(steps[0].id, "retried_as"), "-");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("retry", ended_task, tasks_that_cannot_be_retried, forged_result_is_not_retried,
	    signing_key_is_missing, old_text_under_new_id, task_named_twice, retry_outlasts_its_key,
	    tasks_that_were_retried, concurrent_retry, connection_lost, order_is_kept,
	    task_with_two_failed_dependencies, result_of_a_dependency_is_gone, start_deadline_has_passed,
	    without_dependencies, before_the_dependent_is_skipped);
}
