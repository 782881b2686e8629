/* SPDX-License-Identifier: Apache-2.0 */
/* What users do with a stored job; see stored_jobs.h. */
#include "config.h"

#include "tests/lib/stored_jobs.h"

const char *const forms[2] = { TASK, STAGES };
const char *situation = "";
const char *created;

void
begin_row(const char *description)
{
	reset_fixture();
	situation = description;
}

void
set_job(const char *name, const char *times, const char *definition)
{
	ck_assert_msg(invoke("schedule.set", "{'name':'%s','times':'%s','zone':'UTC',%s}", name, times, definition) ==
		ZKQ_OK,
	    "%s: %s", situation, zkq_last_error());
}

void
store(const char *definition, const char *members)
{
	set_job("refund", "never", text_of("%s%s", definition, members));
}

void
add_worker(const char *name)
{
	static const char *const queues[] = { "default" };
	const struct record worker = { .kind = REC_WORKER,
		.worker = { .inc = "abcdefgh",
		    .r = 1,
		    .slots = 1,
		    .queues = queues,
		    .queue_count = 1,
		    .process = { .host = "host", .boot = "b", .pid = 1 } } };
	const struct node node = node_of_worker(NODE_ROSTER_WORKER, name);

	make_record(&node, &worker);
}

void
add_workers(void)
{
	add_worker("w1");
	add_worker("w2");
	add_worker("w3");
}

const char *
start_job(const char *name, const char *members)
{
	if (invoke("schedule.run", "{'name':'%s'%s}", name, members) != ZKQ_OK)
		return text_of("%s", zkq_last_error());
	created = text_of("%s", get_string_or(reply, "id", ""));
	return ACCEPTED;
}

const char *
try_start(const char *members)
{
	return start_job("refund", members);
}

const char *
start(const char *members)
{
	check_answer(try_start(members), ACCEPTED);
	return created;
}

const char *
run_until(const char *members, enum task_state state)
{
	const char *run = start(members);

	end_run(run, state);
	return run;
}

const char *
try_retry(const char *run, const char *members)
{
	if (invoke("task.retry", "{'ids':['%s']%s}", run, members) != ZKQ_OK)
		return text_of("%s", zkq_last_error());
	if (json_object_get(item_at(0), "error"))
		return text_of("%s", items_as("error.message"));
	created = text_of("%s", get_string_or(item_at(0), "retried_as", ""));
	return ACCEPTED;
}

const char *
retry(const char *run, const char *members)
{
	check_answer(try_retry(run, members), ACCEPTED);
	return created;
}

const char *
reply_as(const char *paths)
{
	json_auto_t *array = json_pack("[O]", reply);

	return members_of(array, paths);
}

const char *
describe(const char *run, const char *paths)
{
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", run), ZKQ_OK);
	return items_as(paths);
}

const char *
list_open_failures(void)
{
	ck_assert_int_eq(invoke("schedule.list", "{'name':'refund'}"), ZKQ_OK);
	return members_of(json_object_get(item_at(0), "open_failures"), "id");
}
