/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule_table.c: the client's view of the table of a schedule's runs.
 *
 * Only the leader writes a table, and it may lag behind the results. A client brings its own copy up to date by the
 * same rules, so that a run that a user has seen end is also shown as ended.
 */
#include "config.h"

#include "lib/reader/schedule_table.h"

#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/array.h"
#include "lib/handle/method.h"
#include "lib/reader/evicted.h"

/* ---- tables ---- */

/* The arg of a request is the index of its table. */
struct update {
	struct arena *arena;
	struct rec_cursor *const *tables;
};

static void
on_live_result(void *context, const struct zk_reply *reply)
{
	const struct update *update = context;
	const struct rec_result *result = &reply->record.result;
	struct rec_cursor *table = update->tables[reply->arg];
	const char *token = reply->node.task.token;

	if (!has_record(reply))
		return;
	run_table_note_left_files(table, token, result->outcome.state, result->outcome.left_files != NULL,
	    reply->stat.ctime_ms);
	run_table_end_try(update->arena, table, token, result->outcome.state, reply->stat.ctime_ms,
	    run_table_duration_ms(result), result->date);
}

int
tables_update(struct zkq_call *call, struct arena *arena, struct rec_cursor *const *tables, int count)
{
	struct update update = { arena, tables };

	for (int i = 0; i < count; i++)
		for (int j = 0; j < tables[i]->live_count; j++)
			plan_get(&call->plan, 0, (uint64_t)i, node_result(&tables[i]->live[j].id), REC_RESULT, false);

	const int error = call_read(call, on_live_result, &update);
	if (error != ZKQ_OK)
		return error;
	return evicted_update_tables(call, tables, count);
}

int
schedule_load(struct zkq_call *call, const char *queue, const char *name, struct loaded_schedule *schedule)
{
	const struct zk_reply *znode = call_get(call, node_schedule(NODE_SCHEDULE, queue, name), REC_SCHEDULE);
	const struct zk_reply *cursor = call_get(call, node_schedule(NODE_CURSOR, queue, name), REC_CURSOR);
	const int error = call_await(call);
	struct calendar *calendar = &schedule->calendar;
	char why[CRON_EXPR_WHY_SIZE];

	*schedule = (struct loaded_schedule){ 0 };
	if (error != ZKQ_OK || !has_record(znode) || znode->record.schedule.removed ||
	    !schedule_calendar(&znode->record.schedule, name, &calendar->times, &calendar->zone, why))
		return error;

	schedule->is_valid = true;
	schedule->queue = arena_string(&call->arena, queue);
	schedule->name = arena_string(&call->arena, name);
	schedule->record = znode->record.schedule;
	schedule->created_ms = schedule->record.created_ms ? schedule->record.created_ms : znode->stat.ctime_ms;
	schedule->table = run_table_copy(&call->arena, has_record(cursor) ? &cursor->record.cursor : NULL);
	schedule->table_refusal = cursor->rc == RC_NONODE ? RC_OK : cursor->rc;
	schedule_restart_cursor(&schedule->record, znode->stat.mtime_ms, false, &schedule->table);

	struct rec_cursor *const tables[] = { &schedule->table };
	return tables_update(call, &call->arena, tables, 1);
}

const char *
format_run_time(struct arena *arena, const struct zone *zone, int64_t at_ms)
{
	return arena_printf(arena, "%s %s", schedule_date(arena, zone, at_ms),
	    schedule_time_of_day(arena, zone, at_ms));
}

/* ---- waiting tries ---- */

struct search {
	struct zkq_call *call;
	struct waiting_tries *tries;
};

/* Gets the list of the segments, and then the children of each. */
static void
on_listing(void *context, const struct zk_reply *reply)
{
	const struct search *search = context;
	struct waiting_tries *tries = search->tries;
	struct waiting_try try;

	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		tries->refusal = reply->rc;
	EACH_CHILD (segment, reply, NODE_SEGMENT)
		plan_list(&search->call->plan, 0, 0, *segment, false);

	tries->queue_tasks += reply_count_children(reply, NODE_TASK);
	EACH_CHILD (node, reply, NODE_CONDITION) {
		if (node->condition.kind != CONDITION_TURN || !turn_parse(node->condition.text, &try.turn))
			continue;
		try.id = task_id_of(node->queue, node->seg, node->task.token);
		*(struct waiting_try *)array_add(&tries->list, &tries->count, &tries->room, sizeof try) = try;
	}
}

int
waiting_tries_read(struct zkq_call *call, const char *queue, struct waiting_tries *tries)
{
	plan_list(&call->plan, 0, 0, node_of_queue(NODE_TASKS, queue), false);
	return call_read(call, on_listing, &(struct search){ call, tries });
}

const struct waiting_try *
waiting_tries_find(const struct waiting_tries *tries, const char *name, int64_t at_ms)
{
	for (int i = 0; i < tries->count; i++)
		if (tries->list[i].turn.at_ms == at_ms && strcmp(tries->list[i].turn.schedule, name) == 0)
			return &tries->list[i];
	return NULL;
}

void
table_add_unfinished(struct arena *arena, struct rec_cursor *table, const struct waiting_tries *tries, const char *name)
{
	for (int i = 0; i < table->live_count; i++)
		run_table_ensure_row(arena, table, table->live[i].at_ms, STATE_WAITING);

	for (int i = 0; i < tries->count; i++)
		if (strcmp(tries->list[i].turn.schedule, name) == 0)
			run_table_ensure_row(arena, table, tries->list[i].turn.at_ms, STATE_WAITING);
}

static void
add_id(json_t *ids, const struct task_id *id)
{
	char text[ID_MAX + 1];

	id_write(id, text);
	if (!contains_string(ids, text))
		add_string(ids, text);
}

void
list_unfinished(const struct rec_cursor *table, const struct waiting_tries *tries, const char *name, int64_t at_ms,
    json_t *ids)
{
	for (int i = 0; i < table->live_count; i++)
		if (!at_ms || table->live[i].at_ms == at_ms)
			add_id(ids, &table->live[i].id);
	for (int i = 0; i < tries->count; i++) {
		const struct turn *turn = &tries->list[i].turn;

		if (strcmp(turn->schedule, name) == 0 && (!at_ms || turn->at_ms == at_ms))
			add_id(ids, &tries->list[i].id);
	}
}

int
find_unused_key(struct zkq_call *call, const char *queue, const char *kind, const char *subject, const char **key)
{
	for (int number = 1;; number++) {
		*key = arena_printf(&call->arena, "%s %d of %s", kind, number, subject);

		const struct zk_reply *znode =
		    call_exists(call, node_of_hash(NODE_KEY, queue, text_hash(*key, strlen(*key))));
		const int error = call_await(call);

		if (error != ZKQ_OK || znode->rc != RC_OK)
			return error;
	}
}

/* ---- following ---- */

struct followed
schedule_as_followed(struct arena *arena, const struct loaded_schedule *follower,
    const struct loaded_schedule *schedule, const struct waiting_tries *tries)
{
	const struct follows follows = follows_parse(follower->record.follows);

	if (!schedule->is_valid)
		return (struct followed){ .follows = follows };

	int64_t *times = arena_alloc(arena, ((size_t)tries->count + 1) * sizeof *times);
	int count = 0;

	for (int i = 0; i < tries->count; i++) {
		const struct turn *turn = &tries->list[i].turn;

		if (turn->trigger != RUN_MANUAL && strcmp(turn->schedule, follows.name) == 0)
			times[count++] = turn->at_ms;
	}
	return (struct followed){ follows, &schedule->table, &schedule->calendar, times, count, follower->queue,
		follower->name };
}

const char *
describe_wait(struct arena *arena, const struct loaded_schedule *follower, const struct followed *followed,
    int64_t at_ms)
{
	if (!follower->record.follows)
		return NULL;

	const char *obstacle = followed_describe_obstacle(arena, followed, &follower->calendar, at_ms);

	return obstacle ? arena_printf(arena, "waits for %s", obstacle) : NULL;
}

int
explain_wait(struct zkq_call *call, const char *queue, const struct turn *turn, const char **text)
{
	struct loaded_schedule follower, source;
	struct waiting_tries tries = { 0 };
	int error = schedule_load(call, queue, turn->schedule, &follower);

	*text = NULL;
	if (error != ZKQ_OK || !follower.record.follows || turn->wait != TURN_WAIT)
		return error;
	error = waiting_tries_read(call, queue, &tries);
	if (error == ZKQ_OK)
		error = schedule_load(call, queue, follows_parse(follower.record.follows).name, &source);
	if (error == ZKQ_OK) {
		const struct followed followed = schedule_as_followed(&call->arena, &follower, &source, &tries);
		const char *wait = describe_wait(&call->arena, &follower, &followed, turn->at_ms);
		const char *repair = followed_describe_repair(&call->arena, &followed, &follower.calendar, turn->at_ms);

		*text = repair ? arena_printf(&call->arena, "%s; %s", wait, repair) : wait;
	}
	free(tries.list);
	return error;
}
