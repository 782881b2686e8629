/* SPDX-License-Identifier: Apache-2.0 */
/* The leader and the workers for the runs of schedules; see runs.h. */
#include "config.h"

#include "tests/lib/runs.h"

#include <stdarg.h>
#include <stdlib.h>

#include "core/model/job.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"

#define PARTS_MAX 32 /* znodes of one run in its segment */

static struct arena arena;

const char *
text_of(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *text = xvasprintf(format, list);
	va_end(list);

	const char *copy = arena_string(&arena, text);

	free(text);
	return copy;
}

/* ---- znodes ---- */

const char *
path_of(struct node node)
{
	char path[PATH_BUFFER];

	if (path_write("/zkq", &node, false, path, sizeof path) <= 0)
		ck_abort_msg("a node of kind %d has no path", node.kind);
	return arena_string(&arena, path);
}

static const struct znode *
find_znode(struct node node)
{
	return tree_find(ensemble_tree(ensemble), path_of(node));
}

static struct record
read_record(struct node node, enum record_kind kind)
{
	const struct znode *znode = find_znode(node);
	struct record record;
	const char *why;

	ck_assert_msg(znode, "%s is missing", path_of(node));
	ck_assert(record_decode(&arena, kind, znode->blob->data, znode->blob->len, &record, &why));
	return record;
}

static void
delete_node(struct node node)
{
	ck_assert_int_eq(do_op(OP_DELETE, path_of(node), NULL, 0), RC_OK);
}

static struct task_id
parse_id(const char *run)
{
	struct task_id parsed;

	ck_assert_msg(id_parse(run, &parsed), "'%s' is not an id", run);
	return parsed;
}

/* Lists the tasks and conditions of a run and of its members, and returns their number. */
static int
list_parts(const char *run, struct node parts[PARTS_MAX])
{
	const struct task_id task = parse_id(run);
	const struct node segment = node_of_segment(NODE_SEGMENT, task.queue, task.seg);
	int count = 0;

	for (const struct znode *child = find_znode(segment)->children; child; child = child->next) {
		if (!strstr(child->name, task.token))
			continue;
		ck_assert_int_lt(count, PARTS_MAX);
		name_parse(&segment, arena_string(&arena, child->name), &parts[count++]);
	}
	return count;
}

/* ---- tables ---- */

static struct rec_cursor
read_table(const char *schedule)
{
	const struct node cursor = node_schedule(NODE_CURSOR, "default", schedule);
	const struct node node = node_schedule(NODE_SCHEDULE, "default", schedule);
	const struct record record = read_record(node, REC_SCHEDULE);
	const struct record stored = find_znode(cursor) ? read_record(cursor, REC_CURSOR) : (struct record){ 0 };
	struct rec_cursor table = run_table_copy(&arena, find_znode(cursor) ? &stored.cursor : NULL);

	schedule_restart_cursor(&record.schedule, find_znode(node)->stat.mtime_ms, false, &table);
	return table;
}

static void
write_table(const char *schedule, struct rec_cursor *table)
{
	const struct node cursor = node_schedule(NODE_CURSOR, "default", schedule);
	const struct record record = read_record(node_schedule(NODE_SCHEDULE, "default", schedule), REC_SCHEDULE);
	struct calendar calendar;
	char why[CRON_EXPR_WHY_SIZE];
	size_t len;

	ck_assert(schedule_calendar(&record.schedule, schedule, &calendar.times, &calendar.zone, why));
	run_table_trim(&arena, table, &calendar);

	const char *text = record_encode(&arena, &(struct record){ .kind = REC_CURSOR, .cursor = *table }, &len);

	ck_assert_int_eq(do_op(find_znode(cursor) ? OP_SET : OP_CREATE, path_of(cursor), text, 0), RC_OK);
}

/* Adds a try that has no znodes. */
static void
add_row(struct rec_cursor *table, struct rec_try try, enum task_state state)
{
	static int serial;

	try.id = parse_id(text_of("default.0.row%09d", ++serial));
	run_table_start_try(&arena, table, &try);
	if (state != STATE_RUNNING)
		run_table_end_try(&arena, table, try.id.token, state, link_wall_ms(), 1, NULL);
}

void
add_other_runs(const char *schedule, int count, enum task_state state)
{
	static int64_t variant;
	struct rec_cursor table = read_table(schedule);

	for (int i = 0; i < count; i++) {
		agenda_run(&agenda, agenda.now_us + 2000);
		variant++;
		add_row(&table,
		    (struct rec_try){
			.at_ms = link_wall_ms() | 1, .trigger = RUN_MANUAL, .by_user = true, .variant = variant },
		    state);
	}
	write_table(schedule, &table);
}

void
add_regular_run(const char *schedule, int64_t at_ms, enum task_state state)
{
	struct rec_cursor table = read_table(schedule);

	if (state == STATE_WAITING)
		run_table_add_no_task(&arena, &table, at_ms, NO_TASK_LATE, "no dispatcher was running");
	else
		add_row(&table, (struct rec_try){ .at_ms = at_ms, .trigger = RUN_REGULAR }, state);
	write_table(schedule, &table);
}

void
delete_schedule(const char *schedule)
{
	delete_node(node_schedule(NODE_SCHEDULE, "default", schedule));
	delete_node(node_schedule(NODE_CURSOR, "default", schedule));
}

/* ---- turns ---- */

static bool
find_condition(const char *run, struct node *condition, struct turn *turn)
{
	struct node parts[PARTS_MAX];

	for (int i = list_parts(run, parts) - 1; i >= 0; i--) {
		if (parts[i].kind != NODE_CONDITION || parts[i].condition.kind != CONDITION_TURN)
			continue;
		*condition = parts[i];
		ck_assert(turn_parse(condition->condition.text, turn));
		return true;
	}
	return false;
}

struct turn
find_turn(const char *run)
{
	struct node condition;
	struct turn turn;

	ck_assert_msg(find_condition(run, &condition, &turn), "%s does not wait for its turn", run);
	return turn;
}

void
admit_run(const char *run)
{
	struct node condition;
	struct turn turn;

	if (!find_condition(run, &condition, &turn))
		return;
	ck_assert_msg(!turn_is_unchecked(&turn), "the leader would skip %s", run);

	struct rec_cursor table = read_table(turn.schedule);

	run_table_start_try(&arena, &table,
	    &(struct rec_try){ .id = parse_id(run),
		.at_ms = run_table_row_time(&table, &turn),
		.trigger = turn.trigger,
		.by_user = true,
		.variant = turn.variant });
	write_table(turn.schedule, &table);
	delete_node(condition);
}

/* ---- results ---- */

/* Ends the members of a job, and returns the summary for its result. */
static const struct rec_job *
end_members(const char *run, enum task_state state, uint32_t first_unsuccessful)
{
	const struct task_id job = parse_id(run);
	struct rec_job *summary = arena_alloc(&arena, sizeof *summary);
	struct number_list unsuccessful = { 0 };
	struct node parts[PARTS_MAX];
	const int count = list_parts(run, parts);
	bool exists[PARTS_MAX] = { false };
	uint32_t number;

	*summary = read_record(node_job(NODE_JOB, "default", job.token), REC_JOB).job;
	summary->data = read_record(node_job(NODE_JOB_DATA, "default", job.token), REC_JOB_DATA).job_data;
	for (int i = 0; i < count; i++) {
		if (!token_is_member(parts[i].task.token, NULL, &number))
			continue;
		exists[number] = true;
		delete_node(parts[i]);
	}

	for (number = 1; number < PARTS_MAX; number++) {
		const enum task_state own = number < first_unsuccessful ? STATE_DONE : state;

		summary->counts[own] += exists[number];
		if (exists[number] && own != STATE_DONE)
			numbers_add(&arena, &unsuccessful, number, number);
	}
	summary->has_members = true;
	summary->members[state] = unsuccessful.text;
	if (state == STATE_DONE)
		summary->data.shared = summary->data.stages = NULL;
	return summary;
}

static void
write_result(const char *run, enum task_state state, bool has_started, uint32_t first_unsuccessful)
{
	admit_run(run);

	const struct node task = find_task(run);
	const struct node job = node_job(NODE_JOB, "default", task.task.token);
	const char *text = read_record(task, REC_TASK).task.text;
	json_auto_t *definition = json_loads(text, 0, NULL);
	const char *schedule = get_string(definition, "schedule");
	struct record record = { .kind = REC_RESULT,
		.result = { .id = parse_id(run),
		    .outcome = { .state = state, .started_wall_ms = has_started ? link_wall_ms() : 0 },
		    .schedule = schedule,
		    .at_wall_ms = link_wall_ms(),
		    .priority = -1 } };
	const struct node result = node_result(&record.result.id);

	if (find_znode(job))
		record.result.job = end_members(run, state, first_unsuccessful);
	if (record.result.job || state != STATE_DONE)
		record.result.task = text;
	make_record(&result, &record);
	delete_node(task);
	if (record.result.job) {
		delete_node(job);
		delete_node(node_job(NODE_JOB_DATA, "default", task.task.token));
	}

	if (!schedule)
		return;
	struct rec_cursor table = read_table(schedule);

	run_table_end_try(&arena, &table, task.task.token, state, find_znode(result)->stat.ctime_ms,
	    run_table_duration_ms(&record.result), NULL);
	write_table(schedule, &table);
}

void
end_run(const char *run, enum task_state state)
{
	write_result(run, state, true, 1);
}

void
end_unstarted_run(const char *run, enum task_state state)
{
	write_result(run, state, false, 1);
}

void
fail_job_from(const char *run, uint32_t first_failed)
{
	write_result(run, STATE_FAILED, true, first_failed);
}

void
cancel_job_from(const char *job, uint32_t first_cancelled)
{
	write_result(job, STATE_CANCELLED, true, first_cancelled);
}

void
expire_result(const char *run)
{
	const struct task_id task = parse_id(run);

	delete_node(node_result(&task));
}
