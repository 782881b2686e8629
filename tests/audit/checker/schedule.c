/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedule.c: checks the cursors of schedules; see schedule.h.
 */
#include "tests/audit/checker/schedule.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

#define EVERY "@every "

/* The contents of a cursor znode. */
struct cursor_record {
	int64_t at_ms, created, skipped, missed;
	char times[256];
	const json_t *last; /* array of the most recent scheduled times */
};

static struct schedule *
schedule_get(struct audit *audit, const struct node *node)
{
	char name[QUEUE_NAME_MAX + SCHEDULE_NAME_MAX + 2];
	struct schedule *schedule;

	snprintf(name, sizeof name, "%s/%s", node->queue, node->schedule);
	HASH_FIND_STR(audit->schedules, name, schedule);
	if (schedule)
		return schedule;
	schedule = xcalloc(1, sizeof *schedule);
	schedule->name = xstrdup(name);
	HASH_ADD_KEYPTR(hh, audit->schedules, schedule->name, strlen(schedule->name), schedule);
	return schedule;
}

static int64_t
whole_number(const json_t *record, const char *name)
{
	return json_integer_value(json_object_get(record, name));
}

/* Parses the member "at", which has the form 2026-12-24T01:30:00.000Z. */
static bool
parse_at(const json_t *record, int64_t *at_ms)
{
	const char *text = json_string_value(json_object_get(record, "at"));
	struct tm tm = { 0 };
	int ms;

	if (!text ||
	    sscanf(text, "%4d-%2d-%2dT%2d:%2d:%2d.%3dZ", &tm.tm_year, &tm.tm_mon, &tm.tm_mday, &tm.tm_hour, &tm.tm_min,
		&tm.tm_sec, &ms) != 7)
		return false;
	tm.tm_year -= 1900;
	tm.tm_mon--;
	*at_ms = (int64_t)timegm(&tm) * 1000 + ms;
	return true;
}

static bool
read_cursor(struct audit *audit, const struct change *change, struct cursor_record *cursor)
{
	const json_t *record = record_read(audit, change);

	*cursor = (struct cursor_record){ .created = whole_number(record, "created"),
		.skipped = whole_number(record, "skipped"),
		.missed = whole_number(record, "missed"),
		.last = json_object_get(record, "last") };
	return record_string(record, "times", cursor->times, sizeof cursor->times) && parse_at(record, &cursor->at_ms);
}

/*
 * Checks the count scheduled times that this transaction handles, which must be later than from_ms. The rows in "last"
 * are sorted by time. They include runs that users have started, and lack old ones if there are many.
 */
static void
check_runs(struct step *step, struct schedule *schedule, const struct cursor_record *cursor, int64_t count,
    int64_t from_ms)
{
	int64_t at_ms = 0;
	bool has_last = count == 0 || json_array_size(cursor->last) >= RUNS_KEPT;

	for (size_t i = 0; i < json_array_size(cursor->last); i++) {
		const int64_t before_ms = at_ms;

		if (!parse_at(json_array_get(cursor->last, i), &at_ms) || at_ms <= before_ms)
			finding_fault(step, "I17", "schedule %s handles a scheduled time twice", schedule->name);
		has_last |= at_ms == cursor->at_ms;
	}
	if (count && cursor->at_ms <= from_ms)
		finding_fault(step, "I17", "schedule %s handles a scheduled time twice", schedule->name);
	else if (count && cursor->at_ms > step->audit->highest_ms + CLOCK_GRACE_MS)
		finding_fault(step, "I17", "schedule %s handles a scheduled time %lld ms too early", schedule->name,
		    (long long)(cursor->at_ms - step->audit->highest_ms));
	if (!has_last)
		finding_fault(step, "I17",
		    "the cursor of schedule %s is not at the last scheduled time that it handled", schedule->name);
}

static void
check_task(struct step *step, const struct schedule *schedule, const struct change *change, int64_t made)
{
	const struct node *task = step_find(step, CHANGE_CREATE, NODE_TASK, NULL, UINT32_MAX, NULL);
	char text[ID_MAX + 1];
	struct task_id id;

	if ((task != NULL) != (made == 1)) {
		finding_fault(step, "I17", "schedule %s counts %lld tasks, but %s is created", schedule->name,
		    (long long)made, task ? "one" : "none");
		return;
	}
	if (task &&
	    (!record_string(record_read(step->audit, change), "id", text, sizeof text) || !id_parse(text, &id) ||
		/* compare a prefix, because the task may be a member of the job */
		strncmp(id.token, task->task.token, TOKEN_LEN) != 0))
		finding_fault(step, "I17", "schedule %s records a different task id than the one it creates",
		    schedule->name);
}

/* For an interval such as "@every 10s", returns the number of scheduled times between two times. Otherwise -1. */
static int64_t
count_between(const char *times, int64_t from_ms, int64_t to_ms)
{
	char *end;
	const int64_t every_s =
	    strncmp(times, EVERY, strlen(EVERY)) == 0 ? strtoll(times + strlen(EVERY), &end, 10) : 0;

	return every_s > 0 && strcmp(end, "s") == 0 ? to_ms / 1000 / every_s - from_ms / 1000 / every_s : -1;
}

static void
check_cursor(struct step *step, struct schedule *schedule, const struct change *change,
    const struct cursor_record *cursor)
{
	const int64_t made = cursor->created - schedule->last_made, skipped = cursor->skipped - schedule->last_skipped,
		      missed = cursor->missed - schedule->last_missed, count = made + skipped + missed;
	const bool same = strcmp(cursor->times, schedule->times) == 0;

	if (!step_find(step, CHANGE_CHECK, NODE_SCHEDULE, NULL, UINT32_MAX, NULL))
		finding_fault(step, "I17", "%s is written without a check of its schedule", change->path);
	/* A run that has waited for another schedule counts as skipped until it gets its task or is missed. */
	if (made < 0 || made > 1 || skipped < -made - missed || missed < 0) {
		finding_fault(step, "I17", "schedule %s counts %lld made, %lld skipped, %lld missed", schedule->name,
		    (long long)made, (long long)skipped, (long long)missed);
		return;
	}
	schedule->created += made;
	schedule->skipped += skipped;
	schedule->missed += missed;
	check_task(step, schedule, change, made);
	if (cursor->at_ms < schedule->at_ms && same) {
		if (count || cursor->at_ms > step->txn->wall_ms + CLOCK_GRACE_MS ||
		    schedule->at_ms <= step->txn->wall_ms)
			finding_fault(step, "I17", "the cursor of schedule %s moves backwards", schedule->name);
		return;
	}
	check_runs(step, schedule, cursor, count, same ? schedule->at_ms : 0);
	const int64_t expected = same ? count_between(cursor->times, schedule->at_ms, cursor->at_ms) : -1;
	if (expected >= 0 && expected != count)
		finding_fault(step, "I17", "schedule %s advances by %lld scheduled times but counts %lld",
		    schedule->name, (long long)expected, (long long)count);
}

static void
cursor_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct schedule *schedule = schedule_get(step->audit, node);
	struct cursor_record cursor;

	if (step->actor != ACTOR_LEADER && step->actor != ACTOR_IMPORT) {
		session_by_hand(step, NULL, "I6", change->path, change->kind == CHANGE_DELETE ? "deleted" : "written");
		schedule->known = false;
		return;
	}
	if (change->kind == CHANGE_DELETE || !read_cursor(step->audit, change, &cursor) || !cursor.times[0]) {
		schedule->known = false;
		return;
	}
	if (change->kind == CHANGE_CREATE && step->actor == ACTOR_LEADER) {
		schedule->last_made = schedule->last_skipped = schedule->last_missed = 0;
		schedule->times[0] = '\0';
		schedule->known = true;
	}
	if (schedule->known && step->actor == ACTOR_LEADER)
		check_cursor(step, schedule, change, &cursor);
	schedule->known = true;
	schedule->at_ms = cursor.at_ms;
	strcpy(schedule->times, cursor.times);
	schedule->last_made = cursor.created;
	schedule->last_skipped = cursor.skipped;
	schedule->last_missed = cursor.missed;
}

void
schedule_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (node->kind == NODE_CURSOR)
		cursor_changed(step, change, node);
	else if (change->kind == CHANGE_CREATE)
		/* an earlier schedule of this name may have left its cursor */
		schedule_get(step->audit, node)->known = false;
}

void
schedule_invalidate_all(struct audit *audit)
{
	for (struct schedule *schedule = audit->schedules; schedule; schedule = schedule->hh.next)
		schedule->known = false;
}

void
schedule_free_all(struct audit *audit)
{
	struct schedule *schedule, *next;

	HASH_ITER (hh, audit->schedules, schedule, next) {
		HASH_DEL(audit->schedules, schedule);
		free(schedule->name);
		free(schedule);
	}
}
