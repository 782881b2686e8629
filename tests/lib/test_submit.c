/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the methods task.submit and task.wait. */
#include "config.h"

#include <stdlib.h>

#include "tests/lib/fixture.h"

#define UNKNOWN_ID "default.0.zzzzzzzzzzzz"

static int
submit(const char *tasks)
{
	return invoke("task.submit", "{'tasks':[%s]}", tasks);
}

static const char *
error_as(const char *paths)
{
	json_t *list = json_pack("[O]", json_object_get(reply, "error"));
	const char *text = members_of(list, paths);

	json_decref(list);
	return text;
}

static int
count_live(void)
{
	ck_assert_int_eq(invoke("task.select", "{'queue':'default','timeout_seconds':600}"), ZKQ_OK);
	return (int)item_count();
}

static const char *
select_as(const char *task, const char *paths)
{
	ck_assert_int_eq(invoke("task.select", "{'ids':['%s']}", task), ZKQ_OK);
	return items_as(paths);
}

/* ---- task.submit ---- */

START_TEST(task_is_accepted)
{
	submit_json("'priority':7");
	ck_assert(!strncmp(id, "default.0.", 10));
	ck_assert_str_eq(items_as("index existed"), "0:false");
	ck_assert_str_eq(select_as(id, "state priority name task.by task.priority"), "waiting:7:true:anna@desk:-");
	submit_json("'hold':true");
	ck_assert_str_eq(select_as(id, "state task.hold"), "held:-");
	ck_assert_int_eq(invoke("task.submit", "{'hold':true,'tasks':[{'noop':true,'start_in':60}]}"), ZKQ_OK);
	ck_assert_str_eq(select_as(strcpy(id, get_string(item_at(0), "id")), "state"), "held");
	ck_assert_int_eq(submit(""), ZKQ_OK);
}
END_TEST

START_TEST(json_string_tasks_get_a_submitter)
{
	static const char *const rows[] = {
		"\\'noop\\':true ",
		"\\'argv\\':[\\'by\\',\\'}\\']",
		"\\'noop\\':true,\\'by\\':null",
		"\\'noop\\':true,\\'\\\\u0062y\\':null",
		"\\'noop\\':true,\\'by\\':\\'ben\\'",
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		ck_assert_int_eq(invoke("task.submit", "{'tasks':['{%s} ']}", rows[i]), ZKQ_OK);
		ck_assert_str_eq(select_as(strcpy(id, get_string(item_at(0), "id")), "task.by"), "anna@desk");
	}
	ck_assert_int_eq(invoke("task.select", "{'submitter':'anna'}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), sizeof rows / sizeof *rows);
}
END_TEST

START_TEST(dry_run)
{
	cut_off();
	ck_assert_int_eq(invoke("task.submit", "{'dry_run':true,'tasks':[{'argv':['/bin/x'],'mutex':'db'},'%s']}",
			     "{\\'noop\\':true}"),
	    ZKQ_OK);
	ck_assert_str_eq(items_as("index id task.name task.limits.db task.kill_grace"), "0:-:x:1:- 1:-:-:-:-");
	ck_assert_int_eq(writes_sent, 0);
}
END_TEST

START_TEST(invalid_submissions_are_refused)
{
	ck_assert_int_eq(invoke("task.submit", "{'queue':'defualt','tasks':[{'noop':true}]}"), ZKQ_ENOQUEUE);
	ck_assert_str_eq(error_as("hint"), "did you mean 'default'?");
	ck_assert_str_eq(items_as("id error.code"), "-:NoQueue");
	ck_assert_int_eq(invoke("task.submit", "{'queue':'No Such','tasks':[]}"), ZKQ_EREQUEST);
	ck_assert_int_eq(submit("{'noop':true},{}"), ZKQ_EINVAL);
	ck_assert_str_eq(error_as("index field message"), "1:argv:argv: missing");
	ck_assert_int_eq(submit("{'noop':true,'own':1}"), ZKQ_EINVAL);
	ck_assert_str_eq(error_as("message"), "own: unknown field; see zkq-task(5)");
	ck_assert_int_eq(submit("7"), ZKQ_EINVAL);
	ck_assert_int_eq(count_live(), 0);
	zkq_close(handle);
	handle = open_handle("/other");
	ck_assert_int_eq(submit("{'noop':true}"), ZKQ_ENOTREE);
	ck_assert_int_eq(invoke("task.wait", "{'ids':['" UNKNOWN_ID "'],'literal_ids':true}"), ZKQ_ENOTREE);
	other_format = 99;
	ck_assert_int_eq(submit("{'noop':true}"), ZKQ_EFORMAT);
	other_format = 0;
}
END_TEST

static int
check_sizes(int argument, int input)
{
	static char escaped[6 * 65537 + 1];

	for (int i = 0; i < input; i++)
		strcpy(escaped + 6 * i, "\\u0001");
	return invoke("task.submit", "{'dry_run':true,'tasks':[{'argv':['true','%*s'],'stdin':'%s'}]}", argument, "",
	    escaped);
}

/* A task may have 64 KiB of JSON and 64 KiB of standard input, however JSON encodes that. More input is stored. */
START_TEST(size_limits)
{
	ck_assert_int_eq(check_sizes(65000, 65536), ZKQ_OK);
	ck_assert_int_eq(check_sizes(65000, 65537), ZKQ_OK);
	ck_assert_int_eq(get_count(get_element(json_object_get(item_at(0), "task"), "inputs", 0), "size"), 65537);
	ck_assert_int_eq(check_sizes(65536, 1), ZKQ_ESIZE);
	ck_assert_ptr_nonnull(strstr(error_as("message"), "at most 65536"));
}
END_TEST

START_TEST(batches_fill_several_segments)
{
	struct task_id last;

	submit_many(2000);
	ck_assert_int_eq(count_live(), 2000);
	ck_assert_str_eq(get_string(item_at(9), "id"), ids[9]);
	ck_assert(id_parse(ids[1999], &last));
	ck_assert_uint_ge(last.seg, 2);
	ck_assert_str_eq(select_as(ids[1234], "state task"),
	    "waiting:{\"argv\":[\"true\"],\"by\":\"anna@desk\",\"lineage\":{\"defaults\":2}}");
}
END_TEST

START_TEST(idempotency_keys)
{
	submit_json("'idempotency_key':'once'");
	ck_assert_int_eq(submit("{'argv':['true'],'idempotency_key':'once','start_in':1},"
				"'{\\'argv\\':[\\'true\\'],\\'idempotency_key\\':\\'once\\'}',"
				"{'argv':['true'],'idempotency_key':'once','retries':1},"
				"{'argv':['true'],'idempotency_key':'other'}"),
	    ZKQ_OK);
	ck_assert_str_eq(items_as("existed state error.code"), "true:waiting:- true:waiting:- -:-:KeyReused false:-:-");
	ck_assert_str_eq(get_string(item_at(1), "id"), id);
	ck_assert_ptr_null(get_string(item_at(2), "id"));
	ck_assert_str_eq(get_string(json_object_get(item_at(2), "error"), "existing_id"), id);
	ck_assert_int_eq(submit("{'argv':['false'],'idempotency_key':'once'}"), ZKQ_EKEYREUSED);
	finish(id, STATE_FAILED, 3, "", 1);
	submit_json("'idempotency_key':'once'");
	ck_assert_str_eq(items_as("state result.exit"), "failed:3");
	ck_assert_int_eq(submit("{'noop':true,'idempotency_key':7}"), ZKQ_EINVAL);
	ck_assert_int_eq(submit("{'noop':true,'idempotency_key':''}"), ZKQ_EINVAL);
	ck_assert_int_eq(submit("{'noop':true,'key':'once'}"), ZKQ_EINVAL);
}
END_TEST

START_TEST(dependencies)
{
	char expected[3 * ZKQ_ID_SIZE], many[101 * (ZKQ_ID_SIZE + 3)] = "";

	submit_many(12);
	finish(ids[3], STATE_DONE, 0, "", 1);
	snprintf(expected, sizeof expected, "[\"%.40s\",\"%.40s\"]", ids[3], ids[4]);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':['{\\'noop\\':true,\\'after\\':[\\'%s\\',\\'%s\\']}']}",
			     ids[3], ids[4]),
	    ZKQ_OK);
	ck_assert_str_eq(select_as(strcpy(id, get_string(item_at(0), "id")), "task.after"), expected);
	ck_assert_int_eq(submit("{'noop':true},{'noop':true,'after':['" UNKNOWN_ID "']}"), ZKQ_ENOENT);
	ck_assert_str_eq(error_as("index id"), "1:" UNKNOWN_ID);
	/* This task is given as text, with an escape in the name "after". */
	ck_assert_int_eq(submit("'{\\'noop\\':true,\\'\\\\u0061fter\\':[\\'" UNKNOWN_ID "\\']}'"), ZKQ_ENOENT);
	submit_json("'after_any':['" UNKNOWN_ID "']");
	ck_assert_str_eq(members_of(json_object_get(reply, "warnings"), "code index"), "DependencyGone:0");
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true,'after':['%s'],'after_fail':['%s']}]}", ids[5],
			     ids[5]),
	    ZKQ_EINVAL);
	submit_many(101);
	for (int i = 0; i < 101; i++)
		sprintf(many + strlen(many), "%s'%.40s'", i ? "," : "", ids[i]);
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true,'after':[%s]}]}", many), ZKQ_EINVAL);
	ck_assert_ptr_nonnull(strstr(error_as("message"), "at most 100"));
}
END_TEST

START_TEST(unreachable)
{
	cut_off();
	ck_assert_int_eq(submit("{'noop':true}"), ZKQ_EUNREACHABLE);
	ck_assert_str_eq(error_as("id retry_safe"), "-:true");
}
END_TEST

START_TEST(unknown_outcome_keeps_the_id)
{
	submit_one(); /* afterwards, a submit is a single request */
	world = cut_after_sending;
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true}],'timeout_seconds':2}"), ZKQ_EUNKNOWN);
	ck_assert_str_eq(error_as("retry_safe message"), "false:outcome unknown: no answer in 2s");
	ck_assert(!strncmp(error_as("id"), "default.0.", 10));
	ck_assert_str_eq(get_string(item_at(0), "id"), error_as("id"));
}
END_TEST

static void
change_format_after_sending(void)
{
	if (!client_outstanding(library_client()))
		return;
	cut_off();
	other_format = 99;
}

/* The tree is refused only after the task was sent, so the caller must not be told to submit it again. */
START_TEST(refused_tree_after_sending)
{
	submit_one();
	world = change_format_after_sending;
	ck_assert_int_eq(submit("{'noop':true}"), ZKQ_EUNKNOWN);
	ck_assert_str_eq(error_as("retry_safe"), "false");
	ck_assert(!strncmp(error_as("id"), "default.0.", 10));
	other_format = 0;
}
END_TEST

/* The connection breaks again and again. Each task exists once, with the id that was returned. */
START_TEST(exactly_once_despite_disconnections)
{
	struct ensemble_conf *now = ensemble_conf(ensemble);

	now->lose_reply_ppm = now->lose_request_ppm = 100000;
	submit_many(2000);
	now->lose_reply_ppm = now->lose_request_ppm = 0;
	for (int i = 0; i < 2000; i++)
		find_task(ids[i]);
	ck_assert_int_eq(count_live(), 2000);
}
END_TEST

/* ---- task.wait ---- */

static int ms_until_finish, items_seen, replies_seen, last_error;

static void
finish_soon(void)
{
	if (--ms_until_finish == 0)
		finish(id, STATE_DONE, 0, "hello\n", 1);
}

static void
count_item(void *context, const char *item)
{
	(void)context, (void)item;
	items_seen++;
}

static void
count_reply(void *context, int error, const char *text)
{
	(void)context, (void)text;
	last_error = error;
	replies_seen++;
}

START_TEST(wait_for_one)
{
	submit_one();
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s'],'timeout_seconds':1}", id), ZKQ_ETIMEOUT);
	ms_until_finish = 30000; /* longer than the timeout of other methods */
	world = finish_soon;
	ck_assert_int_eq(invoke("task.wait", "{'ids':['%s']}", id), ZKQ_OK);
	ck_assert_str_eq(items_as("state exit tail"), "done:0:hello\n");
	ck_assert_int_eq(invoke("task.wait", "{'ids':['x','" UNKNOWN_ID "'],'literal_ids':true}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id error.code"), "x:NotFound " UNKNOWN_ID ":NotFound");
	ck_assert_int_eq(invoke("task.wait", "{}"), ZKQ_EREQUEST);
}
END_TEST

START_TEST(wait_for_a_selection)
{
	submit_many(3);
	finish(ids[0], STATE_FAILED, 2, "", 1);
	ck_assert_int_eq(invoke("task.wait", "{'queue':'default','announce':true,'timeout_seconds':1}"), ZKQ_ETIMEOUT);
	ck_assert_str_eq(items_as("selected state"), "3:- -:failed");
	strcpy(id, ids[2]);
	ms_until_finish = 500;
	world = finish_soon;
	ck_assert_int_eq(invoke("task.wait", "{'queue':'default','any':true,'since':'2999-01-01T00:00:00Z'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), ids[2]);
	ck_assert_int_eq(get_int(reply, "selected", 0), 2);
}
END_TEST

START_TEST(wait_for_many)
{
	submit_many(1000);
	ck_assert_int_eq(zkq_call(handle, "task.wait", "{\"queue\":\"default\"}", count_item, count_reply, NULL, NULL),
	    ZKQ_OK);
	for (int i = 0; i < 1000; i++) {
		finish(ids[i], STATE_DONE, 0, "", 1);
		zkq_dispatch(handle);
	}
	ck_assert_int_gt(items_seen, 0);
	for (int i = 0; i < 5000 && !replies_seen; i++)
		zkq_dispatch(handle);
	ck_assert_int_eq(items_seen, 1000);
	ck_assert_int_eq(replies_seen, 1);
	ck_assert_int_eq(last_error, ZKQ_OK);
}
END_TEST

START_TEST(close_ends_calls)
{
	submit_one();
	replies_seen = 0;
	zkq_call(handle, "task.wait", "{\"queue\":\"default\"}", NULL, count_reply, NULL, NULL);
	for (int i = 0; i < 200; i++)
		zkq_dispatch(handle);
	zkq_call(handle, "task.submit", "{\"tasks\":[{\"noop\":true}]}", NULL, count_reply, NULL, NULL);
	zkq_close(handle);
	ck_assert_int_eq(replies_seen, 2);
	ck_assert_int_eq(last_error, ZKQ_ECANCELLED);
	handle = open_handle(NULL);
	ck_assert_int_eq(count_live(), 1);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("submit", task_is_accepted, json_string_tasks_get_a_submitter, dry_run,
	    invalid_submissions_are_refused, size_limits, batches_fill_several_segments, idempotency_keys, dependencies,
	    unreachable, unknown_outcome_keeps_the_id, refused_tree_after_sending, exactly_once_despite_disconnections,
	    wait_for_one, wait_for_a_selection, wait_for_many, close_ends_calls);
}
