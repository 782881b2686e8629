/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manual runs and backfills, and a reference for the table of runs. The reference is built from the requests, tasks and
 * results; the cursor shows only when the leader admits a try and records its outcome. The rules are R1 to R5 of "Runs"
 * in src/PROTOCOL.md. The simulated runs are too short to reach the limits of a table, which test_run_table.c covers.
 */
#include <string.h>

#include "core/model/turn.h"
#include "core/util/array.h"
#include "parts.h"

#define PAST_MAX_S 300 /* dates are this recent, so that they meet each other and the regular runs */

/* A run without a date may count as a retry, but only of a time that has failed. It takes the trigger of that try. */
static void
check_undated_run(struct library *library, struct known_task *try, const json_t *definition)
{
	struct turn turn;

	if (!turn_parse(get_string_or(definition, "turn", ""), &turn) || turn.trigger == RUN_MANUAL)
		return;
	try->is_manual = false;
	try->is_dated = turn.trigger == RUN_DATED;
	EACH_KNOWN_TASK (library, other)
		if (other->schedule == try->schedule && other->at_ms == try->at_ms &&
		    task_state_is_failure(other->end) && other->is_dated == try->is_dated)
			return;
	VIOLATION(library, "%s has no date, but repeats a time that has not failed", try->id);
}

/* Returns the call of act_run() that has submitted a try, or NULL. */
static const struct operation *
find_call(const struct library *library, const json_t *definition)
{
	const json_t *corrections = json_object_get(json_object_get(definition, "lineage"), "corrections");
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(corrections, "env"), name, value)
		if (json_is_null(value))
			return operation_of_label(library, name);
	return NULL;
}

void
runs_on_created(struct library *library, struct known_task *try, const struct known_task *old, const json_t *definition)
{
	const struct operation *call = find_call(library, definition);

	try->at_ms = get_time(definition, "scheduled_time");
	try->is_dated = old ? old->is_dated : call != NULL;
	try->is_manual = old ? old->is_manual : try->is_own && !call;
	try->backfill = !old && call && get_string(call->request, "since") ? call : NULL;
	if (!old && try->is_manual)
		check_undated_run(library, try, definition);
}

/* A schedule that is created again does not know the earlier runs. */
static bool
is_run_of_present_schedule(const struct known_task *try)
{
	const struct known_task *first = try;

	while (first->retry_of)
		first = first->retry_of;
	return try->schedule && try->schedule->exists.value &&
	    first->accepted_zxid > try->schedule->exists.changed_zxid;
}

void
runs_on_assigned(struct library *library, struct known_task *task)
{
	if (is_run_of_present_schedule(task) && !task->is_live)
		VIOLATION(library, "R1: the run %s is assigned although it is not live", task->id);
	task->has_run = true;
	if (!task->is_live || library->overlap == OVERLAP_ALLOW)
		return;
	EACH_KNOWN_TASK (library, other)
		if (other != task && other->schedule == task->schedule && other->is_live && other->has_run &&
		    !other->end && (!task->backfill || task->backfill != other->backfill))
			VIOLATION(library, "R4: the runs %s and %s overlap", other->id, task->id);
}

/* ---- the reference ---- */

static struct known_run *
find_run(const struct known_schedule *schedule, int64_t at_ms)
{
	for (int i = 0; i < schedule->run_count; i++)
		if (schedule->runs[i].at_ms == at_ms)
			return &schedule->runs[i];
	return NULL;
}

static void
record_outcome(struct known_schedule *schedule, const struct known_task *try, int64_t at_ms)
{
	struct known_run *run = find_run(schedule, at_ms);
	const bool failed = task_state_is_failure(try->end);

	if (!run)
		run = array_add(&schedule->runs, &schedule->run_count, &schedule->run_room, sizeof *run);
	else if (task_state_is_failure(run->try->end) && !failed && try->end != STATE_DONE)
		return;
	*run = (struct known_run){ at_ms, try, failed };
	for (struct known_run *other = schedule->runs; other < schedule->runs + schedule->run_count; other++) {
		if (try->end == STATE_DONE && !try->is_dated && other->at_ms < at_ms && !other->try->is_dated)
			other->open = false;
		if (!try->is_own && other->at_ms > at_ms && other->try->end == STATE_DONE && !other->try->is_dated)
			run->open = false;
	}
}

static const struct rec_run *
find_row(const struct rec_cursor *table, int64_t at_ms)
{
	for (int i = 0; i < table->run_count; i++)
		if (table->runs[i].at_ms == at_ms)
			return &table->runs[i];
	return NULL;
}

/* The tries of a removed schedule do not delay retention, so the leader may find no result for its successor. */
static bool
is_outcome_lost(const struct known_schedule *schedule, const struct known_task *try, const struct rec_run *row)
{
	return try->accepted_zxid < schedule->exists.changed_zxid && tasks_is_removed(try) && row &&
	    row->state == STATE_WAITING;
}

/* R2: a try that is cancelled or skipped leaves a missed time missed. row is the one from before its end. */
static bool
leaves_miss(const struct known_task *try, const struct rec_run *row)
{
	if (!row || try->end == STATE_DONE || task_state_is_failure(try->end))
		return false;
	return row->reason == NO_TASK_LATE || row->reason == NO_TASK_QUEUE_FULL || row->reason == NO_TASK_INVALID;
}

/* The leader notices a dismissal at a time of its own choice. */
static void
accept_dismissals(struct known_schedule *schedule, const struct rec_cursor *table)
{
	for (struct known_run *run = schedule->runs; run < schedule->runs + schedule->run_count; run++) {
		const struct rec_run *row = find_row(table, run->at_ms);

		if ((run->try->dismissed.changed_zxid || !run->try->has_result.value) &&
		    (!row || !row->open || !row->id || strcmp(row->id, run->try->id) != 0))
			run->open = false;
	}
}

static void
compare_tables(struct library *library, const struct known_schedule *schedule, const struct rec_cursor *table)
{
	for (const struct known_run *run = schedule->runs; run < schedule->runs + schedule->run_count; run++) {
		const struct rec_run *row = find_row(table, run->at_ms);

		/* A jump of the clock fills the table with missed times. A new try adds a forgotten row again. */
		if (run->at_ms <= table->forgotten_ms && (!row || (!row->reason && row->state == STATE_WAITING)))
			continue;
		if (!row ? run->try->is_manual : !row->id && !row->reason && row->state == run->try->end)
			continue;
		if (!row || !row->id || strcmp(row->id, run->try->id) != 0 || row->state != run->try->end)
			VIOLATION(library, "R2: the table lacks the outcome of %s", run->try->id);
		else if (row->open != run->open)
			VIOLATION(library, "R3: the failure of %s is %s in the table", run->try->id,
			    row->open ? "open" : "not open");
	}
}

/* ---- admission ---- */

static struct rec_cursor
decode_cursor(struct arena *arena, const struct blob *blob)
{
	struct record record;
	const char *why;

	return blob && record_decode(arena, REC_CURSOR, blob->data, blob->len, &record, &why)
	    ? record.cursor
	    : (struct rec_cursor){ 0 };
}

static void
check_admission(struct library *library, const struct known_task *try)
{
	const bool may_overlap = library->overlap == OVERLAP_ALLOW;
	int peers = 0;

	EACH_KNOWN_TASK (library, other) {
		const bool is_peer = try->backfill && other->backfill == try->backfill;

		if (other->schedule != try->schedule || !other->is_live)
			continue;
		peers += is_peer;
		if (try->is_own &&
		    (!(may_overlap || is_peer) || (!try->is_manual && !other->is_manual && other->at_ms == try->at_ms)))
			VIOLATION(library, "R5: %s gets its turn beside %s", try->id, other->id);
		if (!try->is_own && other->is_own && !may_overlap && try->conditions & 1u << CONDITION_START_BY &&
		    !invariant_has_jumped(library->cluster->invariant))
			VIOLATION(library, "R4: %s can expire while it waits for %s", try->id, other->id);
	}
	if (try->backfill && peers >= get_count(try->backfill->request, "max_running"))
		VIOLATION(library, "R5: %s exceeds the limit of its backfill", try->id);
}

static void
check_skips(struct library *library, const struct known_schedule *schedule, const struct rec_cursor *old,
    const struct rec_cursor *new)
{
	EACH_KNOWN_TASK (library, try)
		if (try->schedule == schedule && try->is_live && !try->is_own)
			return;
	for (const struct rec_run *row = new->runs; row < new->runs + new->run_count; row++)
		if (row->reason == NO_TASK_OVERLAP && !find_row(old, row->at_ms))
			VIOLATION(library, "R4: a regular run is skipped although no other is unfinished");
}

/* ---- transactions ---- */

static struct known_task *
find_try(const struct library *library, const struct rec_try *try)
{
	char id[ID_MAX + 1];

	id_write(&try->id, id);
	return need(tasks_find(library, id));
}

static bool
lists_try(const struct rec_cursor *table, const struct rec_try *try)
{
	for (int i = 0; i < table->live_count; i++)
		if (strcmp(table->live[i].id.token, try->id.token) == 0)
			return true;
	return false;
}

void
runs_on_ended(struct library *library, const struct known_task *try)
{
	const struct known_schedule *schedule = try->schedule;
	struct arena arena = { 0 };

	if (try->end != STATE_CANCELLED || try->is_live || try->is_manual || !schedule->exists.value ||
	    try->accepted_zxid < schedule->exists.changed_zxid)
		return;
	/* A retry gets no turn if its client has found no schedule, even if one is created before the retry is. */
	if (!is_run_of_present_schedule(try) && !(try->conditions & 1u << CONDITION_TURN))
		return;
	const struct znode *cursor = tree_find(ensemble_tree(library->cluster->ensemble),
	    arena_printf(&arena, QUEUE_PATH "/cursors/own%d", (int)(schedule - library->schedules)));
	const struct rec_cursor table = decode_cursor(&arena, cursor ? cursor->blob : NULL);

	if (try->at_ms > table.forgotten_ms && !find_row(&table, try->at_ms))
		VIOLATION(library, "R2: %s is cancelled before its turn, and its time has no row", try->id);
	arena_free(&arena);
}

void
runs_on_cursor(struct library *library, const struct txn *txn, const struct change *change, const struct node *node)
{
	struct known_schedule *schedule = schedules_find(library, node->schedule);
	struct arena arena = { 0 };

	if (!schedule)
		return;
	const struct rec_cursor old = decode_cursor(&arena, change->old), new = decode_cursor(&arena, change->blob);
	/* The cursor of a removed schedule keeps only the unfinished tries. */
	const bool removed = !new.times || !new.times[0];

	if (removed)
		schedule->run_count = 0;
	accept_dismissals(schedule, &new);
	for (const struct rec_try *live = old.live; live < old.live + old.live_count; live++) {
		struct known_task *try = find_try(library, live);

		try->is_live = lists_try(&new, live);
		if (try->is_live || removed)
			continue;
		if (!try->end)
			VIOLATION(library, "R1: %s is no longer live, but has not ended", try->id);
		const int64_t at_ms = try->is_manual ? live->at_ms : try->at_ms;

		if (!is_outcome_lost(schedule, try, find_row(&new, at_ms)) && !leaves_miss(try, find_row(&old, at_ms)))
			record_outcome(schedule, try, at_ms);
	}
	accept_dismissals(schedule, &new);
	compare_tables(library, schedule, &new);
	check_skips(library, schedule, &old, &new);
	for (const struct rec_try *live = new.live; live < new.live + new.live_count; live++) {
		struct known_task *try = find_try(library, live);

		if (!try->is_live)
			check_admission(library, try);
		try->is_live = true;
	}
	arena_free(&arena);
}

/* ---- actions ---- */

/* Runs a schedule for one past time or for a range. */
void
act_run(struct library *library, struct program *program, struct rng *rng)
{
	const int number = (int)pick(rng, 0, SCHEDULE_NAMES - 1);
	const struct known_schedule *schedule = &library->schedules[number];

	if (!schedule->exists.value) {
		schedules_start_change(library, program, rng, number);
		return;
	}
	const int64_t interval_ms =
	    1000 * json_integer_value(json_array_get(schedule->intervals, json_array_size(schedule->intervals) - 1));
	const int64_t at_ms = ensemble_time_ms(library->cluster->ensemble) - 1000 * pick(rng, 1, PAST_MAX_S);
	/* The label is an unset variable, which is no part of the variant. */
	json_t *request = make_json("{'name':'own%d','env':{'L%d':null}}", number, library->operation_count);

	if (odds(rng, 50)) {
		put_time(request, "scheduled_time", at_ms - at_ms % interval_ms);
	} else {
		put_time(request, "since", at_ms);
		put_time(request, "until", at_ms + pick(rng, 1, 5) * interval_ms);
		put_int(request, "max_running", pick(rng, 1, 3));
		put_bool(request, "again", odds(rng, 30));
	}
	operation_start(library, program, rng, "schedule.run", request, NULL);
}
