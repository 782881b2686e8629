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

/* The source in random runs is missing or too frequent. story_following.c checks the sources that can be followed. */
static void
check_source(struct invariant *invariant, const struct znode *schedule)
{
	if (strstr(schedule->blob->data, "\"follows\":\"s0\""))
		invariant_break(invariant, "R6: %s runs although its source cannot be followed", schedule->name);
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
	if (made)
		check_source(invariant, schedule);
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

#define LIVE_MAX 200 /* as in rule R1 of PROTOCOL.md */

/* Returns whether this is the oldest regular try of a full cursor, which R1 exempts. */
static bool
may_be_dropped(const struct rec_cursor *cursor, int index)
{
	for (int i = 0; i < cursor->live_count && cursor->live_count >= LIVE_MAX; i++)
		if (!cursor->live[i].by_user)
			return i == index;
	return false;
}

/* Later runs wait for the tries in the cursor, even after the schedule has been removed and created again. */
static void
check_tries_stay(struct invariant *invariant, const struct tree *tree, const char *root, const struct change *change)
{
	const struct rec_cursor *old = cursor_in(change->old);

	for (int i = 0; old && i < old->live_count; i++)
		if (is_in_tasks(tree, root, &old->live[i].id) &&
		    !(change->kind != CHANGE_DELETE && may_be_dropped(old, i)) &&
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
		/* A changed task is deleted and created in one transaction. A user's try waits for its turn. */
		made |= change->kind == CHANGE_CREATE && change->blob && !strstr(change->path, "/hooks/") &&
		    !strstr(change->path, "/schedules/") && strstr(change->blob->data, "\"schedule\":\"") &&
		    !strstr(change->blob->data, "\"turn\":");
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
	}
	return count;
}
