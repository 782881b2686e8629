/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the invariants of schedules; see instants.h. */
#include "instants.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"

/* a leader knows the servers' clock no better: its own runs too fast, and it asks twice a minute */
#define EARLY_MS 100
#define OVERDUE_MS 5000

static struct arena arena; /* of the functions below, one at a time */

static const struct rec_cursor *
cursor_in(const struct blob *blob)
{
	struct record *record = arena_alloc(&arena, sizeof *record);
	const char *why;

	return blob && record && record_decode(&arena, REC_CURSOR, blob->data, blob->len, record, &why)
	    ? &record->cursor
	    : NULL;
}

static bool
is_every(const char *times)
{
	return strncmp(times, "@every ", 7) == 0;
}

/* "@every 10s": so many there are until then. Those of a calendar are counted by their story. */
static int64_t
count_until(const char *times, int64_t at_ms)
{
	return is_every(times) ? at_ms / 1000 / strtoll(times + strlen("@every "), NULL, 10) : 0;
}

static const struct change *
created_task(const struct txn *txn, const char *root, int *count)
{
	const struct change *found = NULL;
	struct node node;

	*count = 0;
	for (int i = 0; i < txn->change_count; i++)
		if (txn->changes[i].kind == CHANGE_CREATE && path_parse(root, txn->changes[i].path, &node) &&
		    node.kind == NODE_TASK && !token_is_member(node.task.token, NULL, NULL)) {
			found = &txn->changes[i];
			++*count;
		}
	return found;
}

static bool
is_in_tasks(const struct tree *tree, const char *root, const struct task_id *id)
{
	char path[PATH_BUFFER];

	snprintf(path, sizeof path, "%s/queues/%s/tasks/%u", root, id->queue, id->seg);
	const struct znode *segment = id->token[0] ? tree_find(tree, path) : NULL;
	for (const struct znode *child = segment ? segment->children : NULL; child; child = child->next)
		if (strncmp(child->name, "c.", 2) != 0 && strstr(child->name, id->token))
			return true;
	return false;
}

static bool
waits_for(const struct txn *txn, const char *token)
{
	const char *condition;

	for (int i = 0; i < txn->change_count; i++)
		if ((condition = strstr(txn->changes[i].path, ".after-any.")) && strstr(condition, token))
			return true;
	return false;
}

static const struct rec_run *
find_row(const struct rec_cursor *cursor, int64_t at_ms)
{
	for (int i = 0; i < cursor->run_count; i++)
		if (cursor->runs[i].at_ms == at_ms)
			return &cursor->runs[i];
	return NULL;
}

static bool
was_waiting(const struct rec_cursor *cursor, int64_t at_ms)
{
	const struct rec_run *row = find_row(cursor, at_ms);

	return row && row->reason == NO_TASK_WAITING;
}

/* ---- lost times ---- */

/* Returns whether a scheduled time gets no task, although its user has not asked for that. */
static bool
is_lost(const struct rec_run *row)
{
	if (!row || !row->reason || row->at_ms % 1000)
		return false;
	return row->reason != NO_TASK_OVERLAP && row->reason != NO_TASK_PAUSED && row->reason != NO_TASK_WAITING;
}

/* Returns the number of missed times in the hook records that the transaction creates. */
static int64_t
count_reported(const struct txn *txn)
{
	int64_t count = 0;

	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		if (change->kind != CHANGE_CREATE || !change->blob || !strstr(change->path, "/hooks/"))
			continue;
		json_auto_t *record = json_loadb(change->blob->data, change->blob->len, 0, NULL);

		count +=
		    json_integer_value(json_object_get(json_array_get(json_object_get(record, "events"), 0), "missed"));
	}
	return count;
}

/* R7. hooks.c checks that the record reaches its targets. */
static void
check_reported(struct invariant *invariant, const struct txn *txn, const struct znode *schedule,
    const struct rec_cursor *old, const struct rec_cursor *new)
{
	const bool has_target = strstr(schedule->blob->data, "\"notify\":") != NULL;
	int lost = 0;

	for (const struct rec_run *row = new->runs; row < new->runs + new->run_count; row++)
		lost += is_lost(row) && !is_lost(find_row(old, row->at_ms));
	if (new->missed - old->missed < lost || (has_target && count_reported(txn) < lost))
		invariant_break(invariant, "R7: %s loses a scheduled time without a report", schedule->path);
}

/* ---- followers ---- */

/* A schedule of the form "@every 10s", as the tree has it. */
struct stored {
	const struct rec_cursor *table; /* NULL = there is no such schedule */
	const char *follows;
	int64_t interval_ms, changed_ms;
	bool paused;
};

static struct stored
read_stored(const struct tree *tree, const char *root, const char *name)
{
	struct record record;
	const char *why;

	if (!name)
		return (struct stored){ 0 };
	const char *path = arena_printf(&arena, "%s/queues/default/schedules/%s", root, name);
	const struct znode *znode = tree_find(tree, path);
	const struct znode *cursor = tree_find(tree, arena_printf(&arena, "%s/queues/default/cursors/%s", root, name));

	if (!znode || !znode->blob || !cursor ||
	    !record_decode(&arena, REC_SCHEDULE, znode->blob->data, znode->blob->len, &record, &why) ||
	    record.schedule.removed || !is_every(record.schedule.times))
		return (struct stored){ 0 };
	return (struct stored){ .table = cursor_in(cursor->blob),
		.follows = record.schedule.follows,
		.interval_ms = 1000 * strtoll(record.schedule.times + strlen("@every "), NULL, 10),
		.changed_ms = znode->stat.mtime_ms,
		.paused = tree_find(tree, arena_printf(&arena, "%s.paused", path)) != NULL };
}

/* Returns whether both schedules have had their present times for all that the follower's run at at_ms depends on. */
static bool
have_steady_times(const struct stored *follower, const struct stored *followed, int64_t at_ms)
{
	if (!follower->table || !followed->table)
		return false;
	const int64_t previous_ms = at_ms - follower->interval_ms, needed_ms = at_ms - at_ms % followed->interval_ms;

	return follower->changed_ms < previous_ms && followed->changed_ms < previous_ms &&
	    followed->changed_ms < needed_ms;
}

static bool
has_success(const struct rec_cursor *table, int64_t first_ms, int64_t last_ms)
{
	for (const struct rec_run *row = table->runs; row < table->runs + table->run_count; row++)
		if (row->at_ms >= first_ms && row->at_ms <= last_ms && row->trigger != RUN_MANUAL &&
		    row->state == STATE_DONE)
			return true;
	return false;
}

/* Returns whether the rows and the regular tries of the followed schedule let the follower's run at at_ms start. */
static bool
may_start(const struct stored *follower, const struct stored *followed, int64_t at_ms)
{
	const struct rec_cursor *table = followed->table;
	const int64_t needed_ms = at_ms - at_ms % followed->interval_ms;

	for (int64_t time_ms = needed_ms; time_ms > at_ms - follower->interval_ms; time_ms -= followed->interval_ms) {
		const struct rec_run *row = find_row(table, time_ms);

		if (is_lost(row) || was_waiting(table, time_ms) || (row && task_state_is_failure(row->state)))
			return false;
		for (int i = 0; i < table->live_count; i++)
			if (table->live[i].at_ms == time_ms && !table->live[i].by_user)
				return false;
	}
	const struct rec_run *needed = find_row(table, needed_ms);

	if (needed && needed->reason == NO_TASK_OVERLAP &&
	    needed_ms - followed->interval_ms > at_ms - follower->interval_ms)
		return has_success(table, needed_ms, at_ms + follower->interval_ms - followed->interval_ms);
	return needed && needed->state == STATE_DONE;
}

/* R6. A user's try does not count, because the leader may have admitted it at the same moment. */
static void
check_followed_times(struct invariant *invariant, const struct tree *tree, const char *root,
    const struct znode *schedule, int64_t at_ms)
{
	const struct stored follower = read_stored(tree, root, schedule->name);
	const struct stored followed = read_stored(tree, root, follower.follows);

	if (have_steady_times(&follower, &followed, at_ms) && !may_start(&follower, &followed, at_ms))
		invariant_break(invariant, "R6: %s runs for %lld although a time of %s is incomplete", schedule->name,
		    (long long)at_ms, follower.follows);
}

int
instants_count_needless_waits(const struct tree *tree, const char *root, const char *name)
{
	const struct stored follower = read_stored(tree, root, name);
	const struct stored followed = read_stored(tree, root, follower.follows);
	int count = 0;

	if (!follower.table || follower.paused || follower.table->live_count > 0)
		return 0;
	for (int i = 0; i < follower.table->run_count; i++) {
		const struct rec_run *row = &follower.table->runs[i];

		if (row->reason == NO_TASK_WAITING && have_steady_times(&follower, &followed, row->at_ms))
			count += may_start(&follower, &followed, row->at_ms);
	}
	return count;
}

/* ---- transactions ---- */

static void
look_at_cursor(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn,
    const struct change *change, bool jumped)
{
	const struct rec_cursor *new = cursor_in(change->blob), *old = cursor_in(change->old), none = { 0 };
	char path[PATH_BUFFER];
	int tasks;
	struct node node;

	path_parse(root, change->path, &node);
	node.kind = NODE_SCHEDULE;
	path_write(root, &node, false, path, sizeof path);
	const struct znode *schedule = tree_find(tree, path);
	const struct change *task = created_task(txn, root, &tasks);
	if (new && !schedule && !new->times[0])
		return; /* the schedule has been removed */
	if (!new || !schedule) {
		invariant_break(invariant, "a leader wrote %s, which is no cursor of a schedule", change->path);
		return;
	}
	const bool goes_on = old && strcmp(old->times, new->times) == 0;
	const int64_t from_ms = goes_on ? old->at_ms : schedule->stat.mtime_ms;
	old = old ? old : &none;
	const int64_t made = new->created - old->created, skipped = new->skipped - old->skipped,
		      missed = new->missed - old->missed;
	/* A run that has waited for another schedule counts as skipped until it gets its task or is missed. */
	if (made < 0 || made > 1 || skipped < -made - missed || missed < 0 || tasks != made) {
		invariant_break(invariant, "%s: %lld made, %lld skipped, %lld missed, and %d tasks created",
		    change->path, (long long)made, (long long)skipped, (long long)missed, tasks);
		return;
	}
	if (made && (!strstr(task->path, new->id.token) || !strstr(task->blob->data, "\"schedule\":")))
		invariant_break(invariant, "%s names another task than %s", change->path, task->path);
	for (int i = 0; made && i < old->live_count && !strstr(schedule->blob->data, "\"overlap\":\"allow\""); i++)
		if (is_in_tasks(tree, root, &old->live[i].id) && !waits_for(txn, old->live[i].id.token))
			invariant_break(invariant, "%s makes another task although the last one has not ended",
			    change->path);
	const int64_t made_ms = made ? new->live[new->live_count - 1].at_ms : 0;
	if (made && (skipped + missed < 0 || (made_ms <= from_ms && !jumped)) && !was_waiting(old, made_ms))
		invariant_break(invariant, "%s makes a second task for one scheduled time", change->path);
	check_reported(invariant, txn, schedule, old, new);
	if (made && !jumped)
		check_followed_times(invariant, tree, root, schedule, made_ms);
	if (jumped && (new->at_ms < from_ms || schedule->stat.ctime_ms > from_ms))
		return; /* set back, or to the creation of the schedule, which seemed to be in the future before */
	if (is_every(new->times) &&
	    count_until(new->times, new->at_ms) - count_until(new->times, from_ms) != made + skipped + missed)
		invariant_break(invariant, "%s moves from %lld to %lld, and counts %lld instants of %s", change->path,
		    (long long)from_ms, (long long)new->at_ms, (long long)(made + skipped + missed), new->times);
	if (new->at_ms > txn->time_ms + EARLY_MS && !jumped)
		invariant_break(invariant, "%s: the instant %lld is settled at %lld", change->path,
		    (long long)new->at_ms, (long long)txn->time_ms);
}

static bool
is_queue_deleted(const struct tree *tree, const char *root)
{
	const struct znode *queue = tree_find(tree, arena_printf(&arena, "%s/queues/default", root));

	return !queue || (queue->blob && strstr(queue->blob->data, "\"deleted\":true"));
}

/* Later runs wait for the tries in the cursor, even after the schedule has been removed and created again. */
static void
check_tries_stay(struct invariant *invariant, const struct tree *tree, const char *root, const struct change *change)
{
	const struct rec_cursor *old = cursor_in(change->old);

	for (int i = 0; old && i < old->live_count; i++)
		if (is_in_tasks(tree, root, &old->live[i].id) &&
		    (change->kind == CHANGE_DELETE || !strstr(change->blob->data, old->live[i].id.token)))
			invariant_break(invariant, "%s forgets an unfinished run", change->path);
}

/* The outcome of a try must be in the table before retention removes its result. */
static void
check_recorded(struct invariant *invariant, const struct tree *tree, const char *root, const struct change *change)
{
	const char *name = change->old ? strstr(change->old->data, "\"schedule\":\"") : NULL;
	struct node node;

	if (!name || !path_parse(root, change->path, &node) || node.kind != NODE_RESULT)
		return;
	name += strlen("\"schedule\":\"");
	name = arena_copy(&arena, name, strcspn(name, "\""));
	const char *queue = arena_printf(&arena, "%s/queues/%s", root, node.queue);
	const struct znode *schedule = tree_find(tree, arena_printf(&arena, "%s/schedules/%s", queue, name));
	const struct znode *znode = tree_find(tree, arena_printf(&arena, "%s/cursors/%s", queue, name));
	/* A schedule that is created again inherits the tries, but not their results. */
	const struct rec_cursor *cursor =
	    schedule && znode && schedule->stat.czxid < change->czxid ? cursor_in(znode->blob) : NULL;

	for (int i = 0; cursor && i < cursor->live_count; i++)
		if (strcmp(cursor->live[i].id.token, node.task.token) == 0)
			invariant_break(invariant, "%s is removed before its outcome is in the table of %s",
			    change->path, name);
}

void
instants_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn, bool jumped)
{
	bool settles = false, made = false;
	struct node node;

	for (int i = 0; i < txn->change_count; i++) {
		const struct change *change = &txn->changes[i];

		if (strstr(change->path, "/cursors/") && !is_queue_deleted(tree, root))
			check_tries_stay(invariant, tree, root, change);
		if (change->kind == CHANGE_DELETE && strstr(change->path, "/done/") && !is_queue_deleted(tree, root))
			check_recorded(invariant, tree, root, change);
		if (strstr(change->path, "/cursors/") && change->kind != CHANGE_DELETE &&
		    path_parse(root, change->path, &node) && node.kind == NODE_CURSOR) {
			look_at_cursor(invariant, tree, root, txn, change, jumped);
			settles = true;
		}
		/* A changed task is deleted and created in one transaction. */
		made |= change->kind == CHANGE_CREATE && change->blob && !strstr(change->path, "/hooks/") &&
		    strstr(change->blob->data, "\"schedule\":\"");
		settles |= change->kind == CHANGE_DELETE;
	}
	if (made && !settles)
		invariant_break(invariant, "a task of a schedule is created, and no cursor moves");
	arena_reset(&arena);
}

struct rec_cursor
instants_cursor(const struct tree *tree, const char *root, const char *name)
{
	char path[PATH_BUFFER];

	arena_reset(&arena);
	snprintf(path, sizeof path, "%s/queues/default/cursors/%s", root, name);
	const struct znode *znode = tree_find(tree, path);
	const struct rec_cursor *cursor = znode ? cursor_in(znode->blob) : NULL;
	return cursor ? *cursor : (struct rec_cursor){ 0 };
}

int
instants_schedules(const struct tree *tree, const char *root, int64_t now_ms, int *overdue)
{
	char path[PATH_BUFFER];
	struct node node;
	int count = 0;

	*overdue = 0;
	snprintf(path, sizeof path, "%s/queues/default/schedules", root);
	const struct znode *folder = tree_find(tree, path);
	for (const struct znode *child = folder ? folder->children : NULL; child; child = child->next) {
		if (!path_parse(root, child->path, &node) || node.kind != NODE_SCHEDULE)
			continue;
		const struct rec_cursor cursor = instants_cursor(tree, root, node.schedule);
		count++;
		const int64_t late = cursor.times
		    ? count_until(cursor.times, now_ms - OVERDUE_MS) - count_until(cursor.times, cursor.at_ms)
		    : 1;
		*overdue += late > 1000 ? 1000 : late > 0 ? (int)late : 0; /* more are never made up for */
		*overdue += instants_count_needless_waits(tree, root, node.schedule);
	}
	return count;
}
