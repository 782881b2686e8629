/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problem.c: the list of problems, and the rules for schedules and failures.
 */
#include "core/model/problem.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define OTHER_NAMES_SHOWN 4 /* keeps the detail of a problem within about two lines */

struct problem *
problem_add(struct problem_list *list, struct problem problem)
{
	struct problem *added = arena_alloc(list->arena, sizeof *added);

	assert(problem.code < PROBLEM_CODES && (problem.subject || problem.id.token[0]));
	*added = problem;
	DL_APPEND(list->first, added);
	return added;
}

static int
compare_codes(const struct problem *one, const struct problem *other)
{
	return (int)one->code - (int)other->code;
}

void
problem_sort(struct problem_list *list)
{
	DL_SORT(list->first, compare_codes);
}

/* ---- words ---- */

const char *
problem_count_text(struct arena *arena, int64_t count, const char *noun)
{
	return arena_printf(arena, "%lld %s%s", (long long)count, noun, count == 1 ? "" : "s");
}

const char *
problem_error_text(struct arena *arena, const char *line, int exit_code)
{
	/* The line of a task without output already has the code. */
	if (!exit_code || strncmp(line, "exit ", strlen("exit ")) == 0)
		return line;
	return arena_printf(arena, "exit %d: %s", exit_code, line);
}

const char *
problem_subject(struct arena *arena, const struct problem *problem)
{
	if (problem->subject)
		return problem->subject;
	return task_id_format(arena, &problem->id);
}

const char *
problem_title(struct arena *arena, const struct problem *problem)
{
	const struct problem_type *type = &problem_types[problem->code];
	const char *subject = problem_subject(arena, problem);

	if (problem->others)
		subject =
		    arena_printf(arena, "%s and %s", subject, problem_count_text(arena, problem->others, "other"));
	return arena_printf(arena, "%s%s%s", problem->of_schedule ? "A run of " : type->before, subject, type->after);
}

/* Either clause may be NULL. */
static const char *
join_clauses(struct arena *arena, const char *first, const char *second)
{
	if (first && second)
		return arena_printf(arena, "%s; %s", first, second);
	return first ? first : second;
}

const char *
problem_detail(struct arena *arena, const struct problem *problem)
{
	const char *detail = join_clauses(arena, problem->cause, problem->effect);

	return detail ? detail : "the cause is unknown";
}

/* ---- schedules ---- */

static void
note_eviction(struct arena *arena, struct problem *problem, const struct schedule_facts *schedule)
{
	if (!schedule->evicted)
		return;
	problem->evicted = true;
	problem->repeat_ms = schedule->is_stored_job ? 0 : schedule->scheduled_ms;
	problem->effect = join_clauses(arena, problem->effect,
	    arena_printf(arena,
		"its result has left ZooKeeper, so use 'zkq cron run' to repeat it, or 'zkq dismiss %s'",
		task_id_format(arena, &problem->id)));
}

struct problem *
problem_check_schedule(struct problem_list *list, const struct schedule_facts *schedule)
{
	struct problem problem = { .subject = schedule->name,
		.queue = schedule->queue,
		.count = schedule->runs,
		.since_ms = schedule->since_ms,
		.cause = schedule->cause };

	if (schedule->state == SCHEDULE_IS_PAUSED) {
		if (!schedule->runs && (!schedule->since_ms || list->now_ms <= schedule->since_ms + PAUSE_FORGOTTEN_MS))
			return NULL;
		problem.code = PROBLEM_SCHEDULE_PAUSED;
		problem.effect = "its runs are skipped";
	} else if (schedule->state == SCHEDULE_IS_INVALID) {
		problem.code = PROBLEM_SCHEDULE_INVALID;
		problem.effect = "set it again with zkq cron set";
	} else if (schedule->state == SCHEDULE_HAS_FAILED) {
		assert(schedule->runs > 0);
		problem.code =
		    schedule->runs > 1 && !schedule->separate ? PROBLEM_ALWAYS_FAILS : PROBLEM_SCHEDULE_FAILED;
		problem.id = schedule->failed_run;
		problem.whole_schedule = schedule->runs > 1 && schedule->separate;
		problem.of_stored_job = schedule->is_stored_job;
		if (problem.code == PROBLEM_ALWAYS_FAILS)
			problem.effect = arena_printf(list->arena, "%lld runs in a row", (long long)schedule->runs);
		problem.effect = join_clauses(list->arena, problem.effect, schedule->times);
		note_eviction(list->arena, &problem, schedule);
	} else if (schedule->state == SCHEDULE_HAS_MISSED && !schedule->has_live_run) {
		problem.code = PROBLEM_SCHEDULE_MISSED;
		problem.effect = join_clauses(list->arena, schedule->cause ? NULL : "its start deadline had passed",
		    schedule->times);
	} else if (schedule->overdue) {
		problem.code = PROBLEM_SCHEDULE_OVERDUE;
		problem.effect =
		    schedule->has_live_run ? "a run has not ended in time" : "no run has succeeded in time";
	} else {
		return NULL;
	}
	if (schedule->state == SCHEDULE_HAS_FAILED && schedule->overdue && schedule->has_live_run)
		problem.effect = join_clauses(list->arena, problem.effect, "it is overdue, and a run has not ended");
	problem.effect = join_clauses(list->arena, problem.effect, schedule->wait);
	return problem_add(list, problem);
}

/* ---- failures ---- */

/* Consecutive failures of the sorted array that have one cause. */
struct cause {
	const struct failure_facts *first, *end;
	const struct failure_facts *newest;
	const struct failure_facts *example; /* its error is shown */
	bool one_job, one_schedule, one_queue;
};

static int
compare_texts(const char *one, const char *other)
{
	return strcmp(one ? one : "", other ? other : "");
}

static bool
is_same_id(const struct task_id *one, const struct task_id *other)
{
	return one->token[0] && task_id_is(one, other->queue, other->seg, other->token);
}

/* Users know the runs of a schedule by the name of the schedule. */
static const char *
listed_name(const struct failure_facts *failure)
{
	return failure->schedule ? failure->schedule : failure->name;
}

/* The order is total, so that every client names the same examples. */
static int
compare_failures(const void *a, const void *b)
{
	const struct failure_facts *one = a, *other = b;
	int order = strcmp(one->error_hash, other->error_hash);

	if (!order)
		order = compare_texts(listed_name(one), listed_name(other));
	return order ? order : strcmp(one->id.token, other->id.token);
}

static int
compare_causes(const void *a, const void *b)
{
	const struct cause *one = a, *other = b;

	if (one->newest->ended_ms != other->newest->ended_ms)
		return one->newest->ended_ms > other->newest->ended_ms ? -1 : 1;
	return compare_failures(one->first, other->first);
}

static uint32_t
member_number(const struct failure_facts *failure)
{
	uint32_t number = 0;

	token_is_member(failure->id.token, NULL, &number);
	return number;
}

static struct cause
take_cause(const struct failure_facts *first, const struct failure_facts *end)
{
	struct cause cause = { first, first, first, first, true, first->schedule != NULL, true };

	for (; cause.end < end && strcmp(cause.end->error_hash, first->error_hash) == 0; cause.end++) {
		cause.one_job &= is_same_id(&cause.end->job, &first->job);
		cause.one_queue &= strcmp(cause.end->id.queue, first->id.queue) == 0;
		cause.one_schedule &= cause.one_queue && compare_texts(cause.end->schedule, first->schedule) == 0;
		if (cause.end->ended_ms > cause.newest->ended_ms)
			cause.newest = cause.end;
		if (member_number(cause.end) < member_number(cause.example))
			cause.example = cause.end;
	}
	if (!cause.one_job)
		cause.example = cause.newest;
	return cause;
}

/* A job shows the error of its first failed member, as it does in lists of tasks. */
static void
choose_example(struct cause *cause, const struct cause *end)
{
	for (const struct cause *other = cause + 1; cause->one_job && other < end; other++)
		if (other->one_job && is_same_id(&other->first->job, &cause->first->job) &&
		    member_number(other->example) < member_number(cause->example))
			cause->example = other->example;
}

static bool
is_about_failed_run(const struct problem *problem)
{
	return problem->code == PROBLEM_ALWAYS_FAILS || problem->code == PROBLEM_SCHEDULE_FAILED;
}

/* Returns whether the problem of a schedule already reports all failures of the cause. */
static bool
is_reported(const struct problem_list *list, const struct cause *cause)
{
	for (const struct problem *known = list->first; known && cause->one_schedule; known = known->next)
		if (is_about_failed_run(known) && strcmp(known->subject, cause->first->schedule) == 0 &&
		    strcmp(known->queue, cause->first->id.queue) == 0)
			return true;
	return false;
}

/*
 * Removes the problems of the schedules whose last run failed for this cause. Returns one of them, or NULL. The example
 * of the cause is then from that run, because its error may name a stage.
 */
static const struct problem *
remove_schedules(struct problem_list *list, struct cause *cause)
{
	struct problem *known, *next, *removed = NULL;

	for (const struct failure_facts *failure = cause->first; failure < cause->end; failure++)
		for (known = failure->schedule ? list->first : NULL; known; known = next) {
			next = known->next;
			if (!is_about_failed_run(known) ||
			    !is_same_id(&known->id, failure->job.token[0] ? &failure->job : &failure->id))
				continue;
			DL_DELETE(list->first, known);
			removed = known;
			if (!cause->one_job)
				cause->example = failure;
		}
	return removed;
}

/* Counts the names other than the subject in problem->others. Returns "also a, b", or NULL. */
static const char *
list_other_names(struct arena *arena, struct problem *problem, const struct cause *cause)
{
	const char *text = NULL, *previous = NULL;

	for (const struct failure_facts *failure = cause->first; failure < cause->end; failure++) {
		const char *name = listed_name(failure);

		if (compare_texts(name, previous) == 0 || compare_texts(name, problem->subject) == 0)
			continue;
		previous = name;
		if (++problem->others == 1)
			text = arena_printf(arena, "also %s", name);
		else if (problem->others <= OTHER_NAMES_SHOWN)
			text = arena_printf(arena, "%s, %s", text, name);
	}
	return text;
}

/* Adds the failures of the cause to the numbers of the problem, and describes these in its effect. */
static void
count_failures(struct arena *arena, struct problem *problem, const struct cause *cause, const char *remark)
{
	for (const struct failure_facts *failure = cause->first; failure < cause->end; failure++) {
		problem->count++;
		problem->retried += failure->retried;
		problem->input_lost |= failure->input_lost;
		if (failure->ended_ms > problem->newest_ms)
			problem->newest_ms = failure->ended_ms;
		if (!problem->since_ms || failure->ended_ms < problem->since_ms)
			problem->since_ms = failure->ended_ms;
	}
	const char *effect = problem->count > 1 ? problem_count_text(arena, problem->count, "task") : NULL;

	effect = join_clauses(arena, effect, remark);
	problem->effect = join_clauses(arena, effect, problem->retried ? "a retry has not succeeded yet" : NULL);
}

/* Adds the problem of a cause to found. list has the problems of the other rules. Older causes follow until end. */
static void
add_cause(struct problem_list *found, struct problem_list *list, struct cause *cause, const struct cause *end)
{
	const struct failure_facts *newest = cause->newest;
	const bool is_job = newest->job.token[0] != '\0';

	for (struct problem *known = found->first; known && cause->one_job; known = known->next)
		if (!known->error_hash && is_same_id(&known->id, &newest->job)) {
			count_failures(list->arena, known, cause, "not all with this error");
			return;
		}
	choose_example(cause, end);
	const struct problem *schedule = remove_schedules(list, cause);
	struct problem problem = { .code = is_job ? PROBLEM_JOB_FAILED : PROBLEM_TASK_FAILED,
		.subject = listed_name(newest),
		.queue = cause->one_queue ? newest->id.queue : NULL,
		.id = is_job ? newest->job : newest->id,
		.invalid = newest->invalid,
		.cause = problem_error_text(list->arena, cause->example->line, cause->example->exit_code) };

	/* The common problem is as severe as those that it replaces. */
	if (schedule) {
		problem.code = PROBLEM_SCHEDULE_FAILED;
		problem.subject = schedule->subject;
		problem.id = schedule->id;
	}
	if (!cause->one_job && cause->end - cause->first > 1)
		problem.error_hash = newest->error_hash;
	count_failures(list->arena, &problem, cause, list_other_names(list->arena, &problem, cause));
	problem_add(found, problem);
}

void
problem_check_failures(struct problem_list *list, struct failure_facts *failures, int count)
{
	struct problem_list found = { .arena = list->arena };
	size_t cause_count = 0;

	if (count == 0)
		return;
	struct cause *causes = arena_alloc(list->arena, (size_t)count * sizeof *causes);

	qsort(failures, (size_t)count, sizeof *failures, compare_failures);
	for (const struct failure_facts *next = failures; next < failures + count;) {
		const struct cause cause = take_cause(next, failures + count);

		if (!is_reported(list, &cause))
			causes[cause_count++] = cause;
		next = cause.end;
	}
	qsort(causes, cause_count, sizeof *causes, compare_causes);
	for (size_t i = 0; i < cause_count; i++)
		add_cause(&found, list, &causes[i], causes + cause_count);
	DL_CONCAT(list->first, found.first);
}

void
problem_check_down_worker(struct problem_list *list, const char *name, int64_t down_ms)
{
	struct problem *problem;

	if (down_ms < list->now_ms - PROBLEM_PERIOD_MS)
		return;
	DL_SEARCH_SCALAR(list->first, problem, code, PROBLEM_WORKER_DOWN);
	if (problem)
		problem->others++;
	else
		problem = problem_add(list, (struct problem){ .code = PROBLEM_WORKER_DOWN, .subject = name });
	problem->effect = "start it again, or dismiss it with zkq worker remove";
	if (down_ms > problem->since_ms) {
		problem->subject = name;
		problem->since_ms = down_ms;
	}
}

struct problem *
problem_add_left_files(struct problem_list *list, const char *queue, const char *schedule, const struct left_note *note)
{
	const char *id = task_id_format(list->arena, &note->id);

	return problem_add(list,
	    (struct problem){ .code = PROBLEM_FILES_LEFT,
		.subject = schedule ? schedule : queue,
		.of_schedule = schedule != NULL,
		.queue = queue,
		.id = note->id,
		.since_ms = note->at_ms,
		.cause = "it did not return them, so its worker will delete them",
		.effect = arena_printf(list->arena, "to fetch them, see 'zkq show %s'", id) });
}

void
problem_add_store_down(struct problem_list *list)
{
	problem_add(list,
	    (struct problem){ .code = PROBLEM_STORE_DOWN,
		.subject = "store",
		.cause = "no zkq-store is running, so tasks with large files wait",
		.effect = "if it is gone for good, run zkq admin reset-store" });
}

void
problem_check_store_limit(struct problem_list *list, const char *queue, const char *cause)
{
	if (cause)
		problem_add(list,
		    (struct problem){ .code = PROBLEM_STORE_LIMIT, .subject = queue, .queue = queue, .cause = cause });
}
