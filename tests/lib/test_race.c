/* SPDX-License-Identifier: Apache-2.0 */
/* Races that the random runs of tests/sim hit only rarely: changes at each moment of a call, and lagging servers. */
#include "config.h"

#include <stdlib.h>

#include "tests/lib/fixture.h"

#define QUEUE "/zkq/queues/default"
#define SCHEDULE QUEUE "/schedules/nightly"
#define SCHEDULE_OF(command) "{\"v\":1,\"times\":\"@daily\",\"zone\":\"UTC\",\"task\":{\"argv\":[\"" command "\"]}}"
#define CALL_US 30000 /* longer than any of these calls */
#define STEP_US 250   /* shorter than a round trip */
#define SESSIONS 10   /* enough that some are on a lagging server */

/* Commits a transaction without waiting until every server has it. */
static void
commit(struct raw_op *ops, int count)
{
	client_send(hand, 0, &(struct raw_request){ .kind = REQ_MULTI, .ops = ops, .op_count = count });
}

static void
let_time_pass(void)
{
	agenda_run(&agenda, agenda.now_us + CALL_US);
}

static void
schedule_change(int delay_us, agenda_fn *change)
{
	agenda_at(&agenda, agenda.now_us + delay_us, change, NULL, NULL, 0);
}

/* ---- tasks that move ---- */

static void
move_znode(struct node from, struct node to)
{
	char old[PATH_BUFFER], new[PATH_BUFFER];

	path_write("/zkq", &from, false, old, sizeof old);
	path_write("/zkq", &to, false, new, sizeof new);
	const struct blob *blob = tree_find(ensemble_tree(ensemble), old)->blob;
	struct raw_op ops[] = { { .kind = OP_DELETE, .path = old },
		{ .kind = OP_CREATE, .path = new, .data = blob->data, .len = blob->len } };

	commit(ops, 2);
}

static void
raise_priority(void *context, void *object, uint64_t arg)
{
	struct node renamed = find_task(id);

	(void)context, (void)object, (void)arg;
	renamed.task.priority++;
	move_znode(find_task(id), renamed);
}

static void
start_with_task(void)
{
	reset_fixture();
	submit_one();
}

START_TEST(get_follows_a_task_that_moves_repeatedly)
{
	for (int gap_us = 0; gap_us < CALL_US / 3; gap_us += STEP_US / 5) {
		start_with_task();
		for (int i = 0; i < 3; i++)
			schedule_change(i * gap_us, raise_priority);
		ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", id), ZKQ_OK);
		ck_assert_str_eq(items_as("state"), "waiting");
	}
}
END_TEST

/* Exports the tree, imports it under another root, and returns the number of tasks that were restored. */
static int64_t
copy_tree(void)
{
	json_auto_t *request = json_object();
	json_t *lines = put_value(request, "lines", json_array());

	ck_assert_int_eq(invoke("admin.export", "{}"), ZKQ_OK);
	for (size_t i = 0; i < item_count(); i++)
		add_string(lines, get_string(item_at(i), "line"));
	zkq_close(handle);
	handle = open_handle("/copy");
	char *text = json_dumps(request, JSON_COMPACT);
	ck_assert_int_eq(invoke("admin.import", "%s", text), ZKQ_OK);
	free(text);
	return get_int(reply, "tasks", 0) + get_int(reply, "results", 0);
}

START_TEST(export_has_a_moving_task_once)
{
	for (int delay_us = 0; delay_us < CALL_US; delay_us += 2 * STEP_US) {
		start_with_task();
		schedule_change(delay_us, raise_priority);
		ck_assert_int_eq(copy_tree(), 1);
	}
}
END_TEST

/* ---- znodes that are created ---- */

static void
recreate_schedule(void *context, void *object, uint64_t arg)
{
	static const char record[] = SCHEDULE_OF("newer");
	struct raw_op ops[] = { { .kind = OP_SET, .path = QUEUE "/schedules", .version = ANY_VERSION },
		{ .kind = OP_DELETE, .path = SCHEDULE, .version = ANY_VERSION },
		{ .kind = OP_CREATE, .path = SCHEDULE, .data = record, .len = sizeof record - 1 } };

	(void)context, (void)object, (void)arg;
	commit(ops, 3);
}

START_TEST(partial_change_notices_a_recreated_schedule)
{
	for (int delay_us = 0; delay_us < CALL_US; delay_us += STEP_US) {
		reset_fixture();
		make(SCHEDULE, SCHEDULE_OF("older"));
		schedule_change(delay_us, recreate_schedule);
		const int error = invoke("schedule.set", "{'name':'nightly','times':'@hourly'}");
		ck_assert(error == ZKQ_OK || error == ZKQ_EBUSY);
		let_time_pass();
		ck_assert_ptr_nonnull(strstr(tree_find(ensemble_tree(ensemble), SCHEDULE)->blob->data, "newer"));
	}
}
END_TEST

static int
add_copy(struct arena *arena, struct raw_op *ops, const struct znode *znode)
{
	int count = 1;

	ops[0] = (struct raw_op){ .kind = OP_CREATE,
		.path = arena_printf(arena, "/zkq/queues/new%s", znode->path + strlen(QUEUE)),
		.data = znode->blob ? znode->blob->data : NULL,
		.len = (size_t)znode->stat.length };
	for (const struct znode *child = znode->children; child; child = child->next)
		count += add_copy(arena, ops + count, child);
	return count;
}

static void
create_queue(void *context, void *object, uint64_t arg)
{
	struct raw_op ops[2 * QUEUE_PARTS];
	struct arena arena = { 0 };

	(void)context, (void)object, (void)arg;
	commit(ops, add_copy(&arena, ops, tree_find(ensemble_tree(ensemble), QUEUE)));
	arena_free(&arena);
}

START_TEST(submit_while_the_queue_is_created)
{
	for (int delay_us = 0; delay_us < CALL_US / 3; delay_us += STEP_US / 5) {
		reset_fixture();
		ensemble_conf(ensemble)->lag_us = 0;
		schedule_change(delay_us, create_queue);
		const int error = invoke("task.submit", "{'queue':'new','tasks':[{'noop':true}]}");
		ck_assert_msg(error == ZKQ_OK || error == ZKQ_ENOQUEUE, "%s", zkq_last_error());
	}
}
END_TEST

/* ---- lagging servers ---- */

/* Opens a new handle, and writes a znode that only one server has for now. */
static void
write_with_lag(enum op_kind kind, const char *path, const char *data)
{
	zkq_close(handle);
	handle = open_handle(NULL);
	ensemble_conf(ensemble)->lag_us = SECOND_US;
	commit(
	    &(struct raw_op){ .kind = kind, .path = path, .data = data, .len = strlen(data), .version = ANY_VERSION },
	    1);
	let_time_pass();
}

START_TEST(change_finds_a_new_schedule)
{
	char path[PATH_BUFFER];

	for (int i = 0; i < SESSIONS; i++) {
		snprintf(path, sizeof path, SCHEDULE "%d", i);
		write_with_lag(OP_CREATE, path, SCHEDULE_OF("true"));
		ck_assert_int_eq(invoke("schedule.pause", "{'name':'nightly%d'}", i), ZKQ_OK);
	}
}
END_TEST

START_TEST(access_keys_are_current)
{
	static const char *const roots[] = { "{\"format\":2,\"cluster\":\"test\"}",
		"{\"format\":2,\"cluster\":\"test\",\"keys\":{\"admin\":[\"admin:hash\"]}}" };

	for (size_t i = 0; i < SESSIONS; i++) {
		write_with_lag(OP_SET, "/zkq", roots[i % 2]);
		ck_assert_int_eq(invoke("admin.keys", "{}"), ZKQ_OK);
		ck_assert_uint_eq(item_count(), i % 2);
	}
}
END_TEST

START_TEST(new_session_sees_the_writes_of_the_old_one)
{
	ensemble_conf(ensemble)->lag_us = SECOND_US;
	for (size_t i = 1; i <= SESSIONS; i++) {
		submit_one();
		client_new_session(library_client());
		ck_assert_int_eq(invoke("task.list", "{}"), ZKQ_OK);
		ck_assert_uint_eq(item_count(), i);
		ck_assert_int_eq(invoke("schedule.set",
				     "{'name':'s%zu','times':'@daily','zone':'UTC','task':{'noop':true}}", i),
		    ZKQ_OK);
		client_new_session(library_client());
		ck_assert_int_eq(invoke("schedule.list", "{}"), ZKQ_OK);
		ck_assert_uint_eq(item_count(), i);
	}
}
END_TEST

int
main(void)
{
	return RUN_TESTS("race", get_follows_a_task_that_moves_repeatedly, export_has_a_moving_task_once,
	    partial_change_notices_a_recreated_schedule, submit_while_the_queue_is_created, change_finds_a_new_schedule,
	    access_keys_are_current, new_session_sees_the_writes_of_the_old_one);
}
