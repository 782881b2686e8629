/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failures.c: the method failure.list.
 *
 * Failures are grouped by the hash of their error line. Failed attempts go into their groups at once. Tasks and jobs
 * that have ended as failures are first followed to their retries, and count only if their fate is not closed.
 */
#include "config.h"

#include "lib/methods/view/failures.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "core/model/error_line.h"
#include "core/time/cron_expr.h"
#include "core/time/run_table.h"
#include "core/util/array.h"
#include "core/util/utf8.h"
#include "lib/handle/connect.h"
#include "lib/history/coverage.h"
#include "lib/history/reach.h"
#include "lib/methods/view/row.h"
#include "lib/reader/failure_index.h"
#include "lib/reader/member_names.h"
#include "lib/reader/members.h"
#include "lib/reader/retry_key.h"
#include "lib/reader/schedule_table.h"

/* These limits keep the reply below 100 kB. */
#define GROUPS_SHOWN 20
#define NAMES_SHOWN 5
#define OUTPUT_LINES 5
#define OUTPUT_BYTES 600
#define HISTOGRAM_STEPS 48 /* in a period; the histogram has one more, because the steps are aligned */
/* This many failed attempts, all on one worker, point to that worker once one of the tasks succeeds on another. */
#define DRAIN_FAILURES_MIN 3
/* Cancelled or partial retries of one task that are followed. Labels that were written by hand can form a cycle. */
#define RETRIES_FOLLOWED 100
/* The table of each costs a few round trips. The failures of further schedules stay open. */
#define SCHEDULES_READ_MAX 100

/* The present state of a failure. A member takes the fate of its job if that comes later in this list. */
enum fate {
	FAILURE_IS_OPEN,
	FAILURE_IS_RETRIED, /* it has a retry, which has not ended or was cancelled */
	FAILURE_IS_CLOSED,  /* it was dismissed or repaired, or its retry is a failure of its own */
};

/* A task or job that has ended as a failure. */
struct ended {
	UT_hash_handle hh;
	char key[ID_MAX + 1];   /* for a job: job_lookup_key() */
	struct failure failure; /* the strings are in the arena of the call */
	enum fate fate;
	struct task_id latest; /* the task itself, or its last retry that was found */
	int retries;
	/* If failed retries of a job have left members out: those members, and the last such retry. Otherwise NULL. */
	const char *left_out;
	struct task_id failed_retry;
	bool follows_members; /* the job is a problem only as long as its failed members are */
};

struct group {
	UT_hash_handle hh;
	struct failure last; /* the strings are in the arena of the call */
	bool lines_differ;   /* the error lines have only their pattern in common */
	bool done_elsewhere; /* as in struct failure, for any of them */
	int64_t count;
	int64_t done, live; /* failures whose task has succeeded since, or has not ended */
	int64_t first_ms;
	json_t *names, *workers, *schedules; /* sets */
	int histogram[HISTOGRAM_STEPS + 1];
};

struct grouping {
	struct zkq_call *call;
	const char *queue;         /* NULL = all */
	int64_t period_ms;         /* 0 = the request has a start time instead */
	int64_t start_ms, step_ms; /* of the histograms */
	int64_t until_ms;          /* later failures are not listed, but they affect the fate of earlier ones */
	struct group *groups[2];   /* by FAILURE_FINAL and FAILURE_ATTEMPT: a hash by error hash */
	struct ended *ended;
	int ended_count, ended_room;
	struct ended *jobs; /* a hash of the jobs among them */
};

/* ---- tasks that were retried by hand ---- */

/* Notes a retry that has failed. Returns whether it has left out members, whose failures then remain open. */
static bool
keeps_failures(struct arena *arena, struct ended *ended, const struct rec_result *retry)
{
	const char *left_out = retry->job ? job_list_left_out(arena, &retry->job->data) : NULL;

	ended->left_out = ended->left_out ? intersect_numbers(arena, ended->left_out, left_out) : left_out;
	ended->failed_retry = ended->latest;
	return ended->left_out != NULL;
}

/* Follows a label to the result of the retry, and from a cancelled or partial retry to the next label. */
static void
on_retry(void *context, const struct zk_reply *reply)
{
	struct grouping *grouping = context;
	struct plan *plan = &grouping->call->plan;
	struct ended *ended = &grouping->ended[reply->arg];

	assert(reply->arg < (uint64_t)grouping->ended_count);
	if (reply->node.kind == NODE_LABEL) {
		ended->latest = retry_key_read(reply, &ended->latest);
		if (!ended->latest.token[0])
			return;
		ended->fate = FAILURE_IS_RETRIED;
		plan_get(plan, 0, reply->arg, node_result(&ended->latest), REC_RESULT, false);
	} else if (has_record(reply)) {
		const enum task_state state = reply->record.result.outcome.state;

		if (state == STATE_DONE)
			ended->fate = FAILURE_IS_CLOSED;
		else if (task_state_is_failure(state))
			ended->fate = keeps_failures(&grouping->call->arena, ended, &reply->record.result)
			    ? FAILURE_IS_OPEN
			    : FAILURE_IS_CLOSED;
		if (ended->fate != FAILURE_IS_CLOSED && ++ended->retries < RETRIES_FOLLOWED)
			retry_label_fetch(plan, reply->arg, &ended->latest);
	}
}

static int
read_fates(struct grouping *grouping)
{
	for (int i = 0; i < grouping->ended_count; i++) {
		struct ended *ended = &grouping->ended[i];
		const struct task_id *id = &ended->failure.id;

		job_lookup_key(id, ended->key);
		if (ended->failure.kind == FAILURE_JOB)
			HASH_ADD_STR(grouping->jobs, key, ended);
		if (ended->failure.retried)
			retry_label_fetch(&grouping->call->plan, (uint64_t)i, id);
	}

	const int error = call_read(grouping->call, on_retry, grouping);

	for (int i = 0; i < grouping->ended_count; i++)
		if (grouping->ended[i].failure.dismissed)
			grouping->ended[i].fate = FAILURE_IS_CLOSED;
	return error;
}

/* Returns the ended job that the task is a member of, or NULL. */
static struct ended *
find_job(const struct grouping *grouping, const struct task_id *id)
{
	struct ended *job;
	char key[ID_MAX + 1];

	job_lookup_key(id, key);
	HASH_FIND_STR(grouping->jobs, key, job);
	return job;
}

/* Returns the try that stands for the failed members of a job: the last retry that has left them out, or itself. */
static struct ended *
find_last_try(const struct grouping *grouping, struct ended *job)
{
	struct ended *retry = job && job->left_out ? find_job(grouping, &job->failed_retry) : NULL;

	return retry ? retry : job;
}

/* ---- runs that their schedules have repaired ---- */

/* Returns whether the table shows that a failed run is no longer open, or that a later try has taken its place. */
static bool
is_repaired(const struct rec_cursor *table, const struct ended *run)
{
	const struct task_id *id = run->left_out ? &run->failed_retry : &run->failure.id;
	char text[ID_MAX + 1];

	id_write(id, text);
	for (const struct rec_run *row = table->runs; row < table->runs + table->run_count; row++)
		if (row->id && strcmp(row->id, text) == 0)
			return !row->open && task_state_is_failure(row->state);

	const struct rec_run *row = run_table_find(table, run->failure.scheduled_ms);

	return row && row->state == STATE_DONE && row->ended_ms >= run->failure.attempt.ended_wall_ms;
}

/* Members take the fate of their job. */
static bool
is_open_run(const struct ended *ended)
{
	return ended->fate != FAILURE_IS_CLOSED && ended->failure.schedule && worker_name_ok(ended->failure.schedule) &&
	    !token_is_member(ended->failure.id.token, NULL, NULL);
}

static int
close_repaired_runs(struct grouping *grouping)
{
	struct zkq_call *call = grouping->call;
	struct rec_cursor *tables = arena_alloc(&call->arena, SCHEDULES_READ_MAX * sizeof *tables);
	json_auto_t *positions = json_object(); /* in tables, by QUEUE/SCHEDULE */

	for (struct ended *run = grouping->ended; run < grouping->ended + grouping->ended_count; run++) {
		if (!is_open_run(run))
			continue;

		const char *key = arena_printf(&call->arena, "%s/%s", run->failure.id.queue, run->failure.schedule);
		const int64_t position = get_int(positions, key, (int64_t)json_object_size(positions));

		if (position == SCHEDULES_READ_MAX)
			continue;
		if (!json_object_get(positions, key)) {
			struct loaded_schedule schedule;
			const int error = schedule_load(call, run->failure.id.queue, run->failure.schedule, &schedule);

			if (error != ZKQ_OK && error != ZKQ_ENOAUTH && error != ZKQ_ENOQUEUE)
				return error;
			tables[position] = error == ZKQ_OK ? schedule.table : (struct rec_cursor){ 0 };
			put_int(positions, key, position);
		}
		if (is_repaired(&tables[position], run))
			run->fate = FAILURE_IS_CLOSED;
	}
	return ZKQ_OK;
}

/* ---- groups ---- */

static void
add_to_set(json_t *set, const char *text)
{
	if (text)
		put_bool(set, text, true);
}

static void
add_to_group(struct grouping *grouping, const struct failure *failure)
{
	struct arena *arena = &grouping->call->arena;
	const int64_t ended_ms = failure->attempt.ended_wall_ms;
	const int64_t step = MAX(0, ended_ms - grouping->start_ms) / grouping->step_ms;
	struct group *group;

	assert(failure->kind != FAILURE_JOB);
	if (ended_ms >= grouping->until_ms)
		return;
	HASH_FIND_STR(grouping->groups[failure->kind], failure->hash, group);
	if (!group) {
		group = arena_alloc(arena, sizeof *group);
		*group = (struct group){ .last = *failure,
			.first_ms = ended_ms,
			.names = json_object(),
			.workers = json_object(),
			.schedules = json_object() };
		HASH_ADD_STR(grouping->groups[failure->kind], last.hash, group);
	}

	group->lines_differ |= strcmp(group->last.line, failure->line) != 0;
	if (ended_ms >= group->last.attempt.ended_wall_ms)
		group->last = *failure;
	if (ended_ms < group->first_ms)
		group->first_ms = ended_ms;
	group->count++;
	group->done_elsewhere |= failure->done_elsewhere;
	group->done += failure->task_state == STATE_DONE;
	group->live += failure->task_state == STATE_WAITING;
	group->histogram[MIN(step, HISTOGRAM_STEPS)]++;
	add_to_set(group->names, failure->name);
	add_to_set(group->workers, failure->attempt.worker);
	add_to_set(group->schedules, failure->schedule);
}

static void
keep_failure(struct grouping *grouping, const struct failure *failure)
{
	if (failure->kind == FAILURE_ATTEMPT) {
		add_to_group(grouping, failure);
		return;
	}

	struct ended *ended = array_add(&grouping->ended, &grouping->ended_count, &grouping->ended_room, sizeof *ended);

	*ended = (struct ended){ .failure = *failure, .latest = failure->id };
}

/* Returns whether the failure is an invalid inbox entry, which has no task that could be retried. */
static bool
is_invalid(const struct failure *failure)
{
	return failure->attempt.reason_code == END_INVALID && !failure->attempt.worker;
}

/* job may be NULL. */
static void
add_open_failure(struct arena *arena, struct open_failures *open, const struct ended *ended, const struct ended *job,
    const char *hash)
{
	const struct failure *failure = &ended->failure;
	struct failure_facts *facts = array_add(&open->list, &open->count, &open->room, sizeof *facts);

	*facts = (struct failure_facts){ .id = failure->id,
		.name = job ? job->failure.name : failure->name,
		.schedule = failure->schedule,
		.line = ended == job ? "not all of its members have succeeded" : failure->line,
		.error_hash = arena_string(arena, hash),
		.exit_code = failure->attempt.has_exit ? failure->attempt.exit_code : 0,
		.ended_ms = failure->attempt.ended_wall_ms,
		.invalid = is_invalid(failure),
		.input_lost = failure->attempt.reason_code == END_INPUT_LOST,
		.retried = ended->fate == FAILURE_IS_RETRIED };
	if (job)
		facts->job = job->failure.id;
	if (!failure->stage)
		return;
	facts->line = arena_printf(arena, "stage %s: %s", failure->stage,
	    problem_error_text(arena, facts->line, facts->exit_code));
	facts->exit_code = 0;
}

/* Returns whether a retry that has left out other members has repeated this one. */
static bool
was_repeated(const struct ended *job, const struct ended *member)
{
	const char *rest = job->left_out;
	struct number_range range;
	uint32_t number;

	if (!rest || !token_is_member(member->failure.id.token, NULL, &number))
		return false;
	while (numbers_read(&rest, &range) && range.first <= number)
		if (number <= range.last)
			return (number - range.first) % range.step != 0;
	return true;
}

/* Passes the fate of each job on to its failed members, and decides whether these stand for the job. */
static void
link_members_to_jobs(struct grouping *grouping)
{
	for (int i = 0; i < grouping->ended_count; i++) {
		struct ended *member = &grouping->ended[i];
		struct ended *job = find_job(grouping, &member->failure.id);

		if (!job || job == member)
			continue;
		if (was_repeated(job, member)) {
			member->fate = FAILURE_IS_CLOSED;
			continue;
		}

		struct ended *last = find_last_try(grouping, job);

		if (member->fate != FAILURE_IS_CLOSED || !job->failure.has_skipped)
			last->follows_members = true;
		member->fate = MAX(member->fate, MAX(job->fate, last->fate));
	}
}

static void
collect_open_failures(struct grouping *grouping, struct open_failures *open)
{
	struct arena *arena = &grouping->call->arena;

	link_members_to_jobs(grouping);
	for (int i = 0; i < grouping->ended_count; i++) {
		const struct ended *ended = &grouping->ended[i];
		const struct ended *job = find_last_try(grouping, find_job(grouping, &ended->failure.id));

		if (ended->failure.kind == FAILURE_JOB || ended->fate == FAILURE_IS_CLOSED)
			continue;
		add_to_group(grouping, &ended->failure);
		add_open_failure(arena, open, ended, job, ended->failure.hash);
	}

	/* The members of a long job may have failed before the period, and skipped ones need a retry of the job. */
	for (const struct ended *job = grouping->jobs; job; job = job->hh.next)
		if (!job->follows_members && !job->left_out && job->fate != FAILURE_IS_CLOSED &&
		    task_state_is_failure(job->failure.task_state))
			add_open_failure(arena, open, job, job, job->key);
}

static int
compare_groups(const struct group *one, const struct group *other)
{
	if (one->count != other->count)
		return one->count > other->count ? -1 : 1;
	return strcmp(one->last.hash, other->last.hash);
}

static void
describe_set(json_t *object, const char *key, const char *count_key, json_t *set)
{
	json_t *shown = put_value(object, key, json_array());
	json_t *value;
	const char *text;

	json_object_foreach (set, text, value)
		if (json_array_size(shown) < NAMES_SHOWN)
			add_string(shown, text);
	put_int(object, count_key, (int64_t)json_object_size(set));
}

static json_t *
describe_last(const struct grouping *grouping, const struct failure *last)
{
	const struct ended *job = find_job(grouping, &last->id);
	json_t *object = describe_attempt(&last->attempt);

	put_id(object, "id", &last->id);
	if (job) {
		put_id(object, "job_id", &job->failure.id);
		put_string(object, "job_name", job->failure.name);
	}

	describe_member(object, &last->id);
	put_string(object, "name", last->name);
	put_string(object, "queue", last->id.queue);
	put_string(object, "schedule", last->schedule);
	put_string(object, "error_line", last->line);
	if (last->kind == FAILURE_FINAL)
		put_string(object, "state", task_state_word(last->task_state));
	return object;
}

static void
propose_retry(const struct grouping *grouping, const struct group *group, json_t *object)
{
	json_t *request = json_pack("{ss ss*}", "error", group->last.hash, "queue", grouping->queue);

	put_time(request, "since", group->first_ms);
	put_time(request, "until", group->last.attempt.ended_wall_ms + 1);
	put_failure_step(object, is_invalid(&group->last), request, group->count);
}

static void
propose_drain(const struct group *group, json_t *object)
{
	const char *worker = group->last.attempt.worker;
	const char *reason = "tasks fail here";
	/* A limited key can write any text as the name, including an option of the command. */
	const bool one_worker = worker && worker_name_ok(worker) && json_object_size(group->workers) == 1;

	if (!one_worker || group->count < DRAIN_FAILURES_MIN || !group->done_elsewhere ||
	    group->last.attempt.end == ATTEMPT_LOST)
		return;
	PUT_COMMAND(object, "zkq", "worker", "drain", "--reason", reason, worker);
	put_action(object, "worker.drain", json_pack("{s[s] ss}", "workers", worker, "reason", reason), 0);
}

static json_t *
describe_group(const struct grouping *grouping, const struct group *group)
{
	json_t *object = json_object();
	json_t *histogram = json_array();
	char pattern[ERROR_PATTERN_SIZE];

	error_line_pattern(group->last.line, pattern);
	put_string(object, "error_hash", group->last.hash);
	put_string(object, "title", group->lines_differ ? pattern : group->last.line);
	put_int(object, "count", group->count);
	put_time(object, "first", group->first_ms);
	describe_set(object, "names", "name_count", group->names);
	describe_set(object, "workers", "worker_count", group->workers);
	describe_set(object, "schedules", "schedule_count", group->schedules);
	for (int i = 0; i <= HISTOGRAM_STEPS; i++)
		add_value(histogram, json_integer(group->histogram[i]));
	put_value(object, "histogram", histogram);
	put_value(object, "last", describe_last(grouping, &group->last));
	if (group->last.kind == FAILURE_ATTEMPT) {
		put_int(object, "done", group->done);
		put_int(object, "live", group->live);
		propose_drain(group, object);
	} else if (token_is_member(group->last.id.token, NULL, NULL) && !find_job(grouping, &group->last.id)) {
		/* A member cannot be retried before its job has ended. */
		PUT_COMMAND(object, "zkq", "show", get_string(json_object_get(object, "last"), "id"));
	} else if (group->last.attempt.reason_code == END_INPUT_LOST) {
		PUT_COMMAND(object, "zkq", "explain", get_string(json_object_get(object, "last"), "id"));
	} else {
		propose_retry(grouping, group, object);
	}
	return object;
}

/* Adds the largest groups of one kind and their totals to the reply, and frees all groups of that kind. */
static void
describe_groups(struct grouping *grouping, enum failure_kind kind, json_t *reply)
{
	static const struct {
		const char *groups, *failure_count, *group_count;
	} keys[] = {
		[FAILURE_FINAL] = { "groups", "tasks", "causes" },
		[FAILURE_ATTEMPT] = { "retried", "retried_attempts", "retried_causes" },
	};

	assert(kind == FAILURE_FINAL || kind == FAILURE_ATTEMPT);
	json_t *shown = put_value(reply, keys[kind].groups, json_array());
	int64_t total = 0;

	HASH_SORT(grouping->groups[kind], compare_groups);
	for (struct group *group = grouping->groups[kind]; group; group = group->hh.next) {
		if (json_array_size(shown) < GROUPS_SHOWN)
			add_value(shown, describe_group(grouping, group));
		total += group->count;
		json_decref(group->names);
		json_decref(group->workers);
		json_decref(group->schedules);
	}

	put_int(reply, keys[kind].failure_count, total);
	put_int(reply, keys[kind].group_count, HASH_COUNT(grouping->groups[kind]));
	HASH_CLEAR(hh, grouping->groups[kind]);
}

/* ---- the end of the output ---- */

/* Returns the offset of the last OUTPUT_LINES lines, or of the last OUTPUT_BYTES if those are fewer. */
static size_t
find_last_lines(const char *text, size_t len)
{
	assert(len > 0);
	size_t start = len - 1; /* a newline at the very end begins no line */
	int lines = 0;

	while (start > 0 && len - start < OUTPUT_BYTES) {
		if (text[start - 1] == '\n')
			lines++;
		if (lines == OUTPUT_LINES)
			break;
		start--;
	}
	return start;
}

static void
on_last_result(void *groups, const struct zk_reply *reply)
{
	const struct outcome *outcome = &reply->record.result.outcome;
	char text[OUTPUT_BYTES + 1];

	if (!has_record(reply) || !outcome->tail_len)
		return;
	const size_t start = find_last_lines(outcome->tail, outcome->tail_len);
	utf8_copy(outcome->tail + start, outcome->tail_len - start, text, sizeof text);
	put_string(json_object_get(json_array_get(groups, reply->arg), "last"), "output", text);
}

static int
read_outputs(struct zkq_call *call, json_t *groups)
{
	struct task_id id;

	EACH_ITEM (group, groups) {
		const json_t *last = json_object_get(group, "last");

		if (id_parse(get_string(last, "id"), &id))
			plan_get(&call->plan, 0, group_index, node_result(&id), REC_RESULT, false);
	}
	return call_read(call, on_last_result, groups);
}

/* ---- the method ---- */

static void
name_last_members(struct zkq_call *call, const json_t *groups)
{
	struct task_id id;

	EACH_ITEM (group, groups) {
		json_t *last = json_object_get(group, "last");

		if (id_parse(get_string(last, "id"), &id) && names_load_for_member(call, &id))
			names_describe(names_find(call, &id), last);
	}
}

static void
on_schedule(void *groups, const struct zk_reply *reply)
{
	if (has_record(reply) && strcmp(reply->record.schedule.times, CRON_EXPR_NEVER) == 0)
		put_stored_job_step(json_array_get(groups, reply->arg), reply->node.queue, reply->node.schedule);
}

/* Replaces the step of each group whose last failure is the run of a stored job. */
static int
propose_stored_jobs(struct zkq_call *call, json_t *groups)
{
	EACH_ITEM (group, groups) {
		const json_t *last = json_object_get(group, "last");
		const char *name = get_string(last, "schedule");

		if (name && worker_name_ok(name))
			plan_get(&call->plan, 0, group_index,
			    node_schedule(NODE_SCHEDULE, get_string(last, "queue"), name), REC_SCHEDULE, false);
	}
	return call_read(call, on_schedule, groups);
}

/* A start time may lie long before all results, so the histograms then begin at about the first failure. */
static void
scale_histograms(struct grouping *grouping, struct failure_scan *scan)
{
	const int64_t end_ms = MIN(grouping->until_ms, ensemble_clock_now(grouping->call->handle));
	int64_t span_ms = grouping->period_ms;
	int64_t start_ms = scan->since_ms;

	if (!span_ms) {
		int64_t earliest_ms = end_ms;

		for (int i = 0; i < scan->count; i++)
			earliest_ms = MIN(earliest_ms, scan->failures[i].attempt.ended_wall_ms);
		span_ms = ((end_ms - earliest_ms) / HOUR_MS + 1) * HOUR_MS;
		start_ms = end_ms - span_ms;
	}

	grouping->step_ms = span_ms / HISTOGRAM_STEPS;
	grouping->start_ms = start_ms - start_ms % grouping->step_ms;
}

/* The range begins period_ms ago, or at since_ms if period_ms is 0. */
static int
read_failures(struct zkq_call *call, int64_t period_ms, int64_t since_ms, int64_t until_ms, struct open_failures *open)
{
	const char *queue = get_string(call->request, "queue");
	json_t *reply = open->reply;
	struct failure_scan scan = { .call = call,
		.queue = queue,
		.since_ms = period_ms ? ensemble_clock_now(call->handle) - period_ms : since_ms };
	struct grouping grouping = { .call = call, .queue = queue, .period_ms = period_ms, .until_ms = until_ms };
	int error = failure_scan_run(&scan);
	const bool denied = error == ZKQ_ENOAUTH;

	scale_histograms(&grouping, &scan);
	/* A queue that may not be read must not hide the failures of the others. */
	if (error == ZKQ_OK || denied) {
		for (int i = 0; i < scan.count; i++)
			keep_failure(&grouping, &scan.failures[i]);
		error = read_fates(&grouping);
	}
	if (error == ZKQ_OK)
		error = close_repaired_runs(&grouping);

	collect_open_failures(&grouping, open);
	describe_groups(&grouping, FAILURE_FINAL, reply);
	describe_groups(&grouping, FAILURE_ATTEMPT, reply);
	put_int(reply, "examined", scan.examined);
	put_int(reply, "unexamined", scan.unexamined + denied);
	put_int(reply, "retried_unexamined", scan.unexamined + scan.unexamined_attempts);
	put_time(reply, "histogram_start", grouping.start_ms);
	put_ms(reply, "histogram_step_seconds", grouping.step_ms);
	HASH_CLEAR(hh, grouping.jobs);
	free(grouping.ended);
	free(scan.failures);
	if (error == ZKQ_OK && denied)
		return ZKQ_ENOAUTH;
	return error;
}

/* A denial is no error here: the reply counts it as unexamined. */
static int
read_recent_failures(struct zkq_call *call, struct open_failures *failures)
{
	failures->reply = json_object();
	const int error = read_failures(call, PROBLEM_PERIOD_MS, 0, INT64_MAX, failures);

	if (error != ZKQ_ENOAUTH)
		return error;

	json_object_clear(call->error);
	return ZKQ_OK;
}

int
failures_load_with_snapshot(struct zkq_call *call, struct open_failures *failures, struct tree_snapshot *snapshot)
{
	/*
	 * The scan usually takes longest, so the snapshot is newer if it comes afterwards. A call that fills the cache
	 * starts with the snapshot, though. After a scan, every second listing of the snapshot would be cached, and
	 * would have to wait for the reply to the one before it, which costs one round trip for each segment.
	 */
	const bool snapshot_first = call->source == READ_CACHED;
	int error = ZKQ_OK;

	if (snapshot_first)
		error = tree_snapshot_load(call, snapshot);
	if (error == ZKQ_OK)
		error = read_recent_failures(call, failures);
	if (error == ZKQ_OK && !snapshot_first)
		error = tree_snapshot_load(call, snapshot);
	return error;
}

void
open_failures_free(struct open_failures *failures)
{
	json_decref(failures->reply);
	free(failures->list);
}

/* The history does not show which failures are open, so this method never reads it. */
static int
note_omitted_history(struct zkq_call *call, int64_t since_ms)
{
	const char *only = get_string(call->request, "queue");
	const struct zk_reply *queues = call_list(call, node_plain(NODE_QUEUES));
	int error = call_await(call);
	int64_t horizon_ms = 0;

	if (error != ZKQ_OK)
		return error;
	json_auto_t *selected = json_array(), *recorded = json_array();

	EACH_CHILD (child, queues, NODE_QUEUE)
		if ((!only || strcmp(child->queue, only) == 0) && call_sees_queue(call, child->queue))
			add_string(selected, child->queue);
	error = reach_find_queues(call, selected, recorded);
	EACH_ITEM (name, recorded)
		if (error == ZKQ_OK && !horizon_ms)
			error = history_find_horizon(call, json_string_value(name), since_ms, &horizon_ms);
	if (horizon_ms)
		put_bool(call->reply, "history_omitted", true);
	return error;
}

static int
list_failures(struct zkq_call *call, const json_t *request)
{
	struct open_failures open = { .reply = json_incref(call->reply) };
	const int64_t period_ms =
	    get_string(request, "since") ? 0 : get_ms(request, "period_seconds", PROBLEM_PERIOD_MS);
	const int64_t until_ms = get_string(request, "until") ? get_time(request, "until") : INT64_MAX;
	const int64_t since_ms = get_time(request, "since");
	int error = read_failures(call, period_ms, since_ms, until_ms, &open);

	open_failures_free(&open);
	if (error == ZKQ_OK)
		error = note_omitted_history(call, since_ms ? since_ms : ensemble_clock_now(call->handle) - period_ms);
	if (error != ZKQ_OK)
		return error;

	name_last_members(call, json_object_get(call->reply, "groups"));
	name_last_members(call, json_object_get(call->reply, "retried"));
	error = propose_stored_jobs(call, json_object_get(call->reply, "groups"));
	if (error != ZKQ_OK)
		return error;
	return read_outputs(call, json_object_get(call->reply, "groups"));
}

const struct method method_failure_list = {
	.name = "failure.list",
	.params =
	    (const struct param[]){
		{ "period_seconds", PARAM_SECONDS, .min = 60000, .max = 30LL * 24 * HOUR_MS },
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "since", .type = PARAM_TIME },
		{ "until", .type = PARAM_TIME },
		{ 0 },
	    },
	.run = list_failures,
	.reads = true,
	.console = true,
};
