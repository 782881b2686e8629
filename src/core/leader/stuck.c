/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.c: reads each unrecorded result once, because a listing does not show whether it is expendable.
 *
 * The leader creates a regular run in one transaction, so all results of a run are in one set, where they are adjacent.
 */
#include "core/leader/stuck.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"
#include "core/util/array.h"

#define READS_MAX (READS_IN_FLIGHT_MAX / 2) /* the leader's other reads must not queue behind thousands of results */
#define LATER_TASKS 10 /* this many protect a week of a daily task, but only the latest run of a daily array */

struct examiner {
	struct queue *queue;
	struct result_set *const *sets;
	void (*on_examined)(struct dispatcher *d, struct queue *queue);
	struct read *reads[READS_MAX]; /* the first read_count are pending */
	int read_count;
	uint32_t next_seg; /* the set and the index of the next result to consider */
	int next_index;
	struct arena arena;      /* holds with_files */
	const char **with_files; /* the sorted names for which stuck_has_files() is true */
	int with_files_count;
};

/* The results of one regular run: that of a task, or those of a job and its members. */
struct run {
	struct result_set *set;
	struct known_result *results;
	int count;
	int task_count; /* without the job itself */
	bool has_files;
};

/* ---- reading ---- */

static bool
is_examined(const struct result_set *set)
{
	return archive_is_stalled(set->queue) && archive_protects(set);
}

/* A task that has never started has done no work, and its end could not be refused. */
static bool
has_never_started(const struct rec_result *result)
{
	const struct outcome *outcome = &result->outcome;

	if (outcome->started_wall_ms || result->attempt_count > 0)
		return false;
	return result->attempt == 0 || outcome->state == STATE_CANCELLED || outcome->state == STATE_EXPIRED;
}

static struct result_facts *
extract_facts(const struct zk_reply *reply)
{
	const struct rec_result *result = reply->rc == RC_OK && !reply->bad ? &reply->record.result : NULL;
	/* A client names the submitter of a manual run, a backfill or a retry. */
	const char *schedule = result && result->schedule && !result->submitter ? result->schedule : "";
	struct result_facts *facts = xcalloc(1, sizeof *facts + strlen(schedule) + 1);

	strcpy(facts->schedule, schedule);
	facts->creation = (struct creation){ reply->stat.czxid, reply->stat.ctime_ms };
	/* A result with an ACL of its own must not escape the bounds. */
	facts->is_expendable = reply->rc != RC_OK;
	if (!result)
		return facts;
	facts->submitted_ms = result->submitted_wall_ms;
	facts->has_files = result->outcome.files_bytes > 0;
	facts->is_expendable = result->hook_of || has_never_started(result);
	return facts;
}

static struct result_set *
find_set(const struct examiner *examiner, uint32_t seg)
{
	struct result_set *set;

	HASH_FIND(hh, *examiner->sets, &seg, sizeof seg, set);
	return set;
}

static void read_more(struct dispatcher *d, struct examiner *examiner);

static void
on_result_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct examiner *examiner = read->owner;
	const struct result_set *set = find_set(examiner, read->node.seg);
	struct known_result *result = set ? result_set_find(set, read->node.task.token) : NULL;
	int index = 0;

	if (result && !result->facts)
		result->facts = extract_facts(reply);
	while (examiner->reads[index] != read)
		index++;
	examiner->reads[index] = examiner->reads[--examiner->read_count];
	read_free(tree, read);
	read_more(tree->leader, examiner);
	if (examiner->read_count == 0)
		examiner->on_examined(tree->leader, examiner->queue);
}

/* A result that is missed because its set has changed meanwhile is found by the next classification. */
static void
read_more(struct dispatcher *d, struct examiner *examiner)
{
	for (const struct result_set *set = find_set(examiner, examiner->next_seg); set; set = set->hh.next) {
		if (set->seg != examiner->next_seg)
			examiner->next_index = 0;
		examiner->next_seg = set->seg;
		for (; examiner->next_index < set->count && is_examined(set); examiner->next_index++) {
			const struct known_result *result = &set->results[examiner->next_index];

			if (examiner->read_count == READS_MAX)
				return;
			if (result->facts)
				continue;
			examiner->reads[examiner->read_count++] = read_start(d->tree, REQ_GET,
			    node_of_token(NODE_RESULT, set->queue->name, set->seg, result->token), REC_RESULT, false,
			    on_result_read, examiner);
		}
	}
}

/* ---- regular runs ---- */

/* Returns the number of adjacent results that belong to the same task or job as the one at this index. */
static int
count_results_of_task(const struct result_set *set, int index)
{
	int end = index + 1;

	while (end < set->count && set->results[end].job >= 0 &&
	    strncmp(set->results[end].token, set->results[index].token, TOKEN_LEN) == 0)
		end++;
	return end - index;
}

/* Fills in the rest of a run. Returns false unless it is a regular one whose results are all known. */
static bool
describe_run(struct run *run)
{
	const struct job *job = job_find(run->set->queue, run->results->token);

	if (!run->results->facts || !run->results->facts->schedule[0])
		return false;
	/* The result of a job is its last, so a listing with that result has those of all members. */
	if ((job && job->entry) || (run->results->job >= 0 && run->set->state != SET_COMPLETE))
		return false;
	for (const struct known_result *result = run->results; result < run->results + run->count; result++) {
		if (!result->facts)
			return false;
		run->has_files |= result->facts->has_files;
		run->task_count += result->job >= 0 || run->count == 1;
	}
	return true;
}

static const char *
schedule_of(const struct run *run)
{
	return run->results->facts->schedule;
}

/* Sorts by schedule, and then the latest run first. */
static int
compare_runs(const void *a, const void *b)
{
	const struct run *one = a, *other = b;
	const int64_t one_ms = one->results->facts->submitted_ms, other_ms = other->results->facts->submitted_ms;
	const int order = strcmp(schedule_of(one), schedule_of(other));

	if (order != 0)
		return order;
	if (one->set != other->set)
		return one->set->seg > other->set->seg ? -1 : 1;
	if (one_ms != other_ms)
		return one_ms > other_ms ? -1 : 1;
	return strcmp(one->results->token, other->results->token);
}

/* Returns the *count regular runs that have ended, in the order of compare_runs(). The caller frees the array. */
static struct run *
list_runs(const struct examiner *examiner, int *count)
{
	struct run *runs = NULL;
	int room = 0;

	*count = 0;
	for (struct result_set *set = *examiner->sets; set; set = set->hh.next) {
		for (int i = 0; i < set->count && is_examined(set);) {
			struct run run = { set, &set->results[i], .count = count_results_of_task(set, i) };

			if (describe_run(&run))
				*(struct run *)array_add(&runs, count, &room, sizeof run) = run;
			i += run.count;
		}
	}
	if (*count > 0)
		qsort(runs, (size_t)*count, sizeof *runs, compare_runs);
	return runs;
}

/* ---- classifying ---- */

static bool
has_expired(const struct dispatcher *d, const struct result_set *set, const struct result_facts *facts)
{
	const struct creation since = { facts->creation.zxid, MAX(facts->creation.time_ms, set->since_ms) };

	return result_set_is_expired(d, set->queue, since, 1);
}

static void
classify_results(const struct dispatcher *d, struct result_set *set)
{
	for (struct known_result *result = set->results; result < set->results + set->count; result++) {
		const struct result_facts *facts = result->facts;

		result->is_free = facts &&
		    (facts->is_expendable || facts->creation.zxid <= archive_mark(set->queue) ||
			has_expired(d, set, facts));
	}
}

/*
 * A run with files stays whole, even if some of its results have records. The rest would otherwise look like a run
 * without files.
 */
static void
classify_run(const struct dispatcher *d, const struct run *run, int later_tasks)
{
	for (struct known_result *result = run->results; result < run->results + run->count; result++) {
		if (run->has_files)
			result->is_free = has_expired(d, run->set, result->facts);
		else if (later_tasks >= LATER_TASKS)
			result->is_free = true;
	}
}

static void
classify_runs(const struct dispatcher *d, struct examiner *examiner)
{
	int count, later_tasks = 0;
	struct run *runs = list_runs(examiner, &count);

	arena_free(&examiner->arena);
	examiner->with_files = arena_alloc(&examiner->arena, ((size_t)count + 1) * sizeof *examiner->with_files);
	examiner->with_files_count = 0;
	for (int i = 0; i < count; i++) {
		const char *schedule = schedule_of(&runs[i]);
		const bool is_latest = i == 0 || strcmp(schedule, schedule_of(&runs[i - 1])) != 0;

		if (is_latest)
			later_tasks = 0;
		if (is_latest && runs[i].has_files)
			examiner->with_files[examiner->with_files_count++] = arena_string(&examiner->arena, schedule);
		classify_run(d, &runs[i], later_tasks);
		later_tasks += runs[i].task_count;
	}
	free(runs);
}

static void
count_stuck(struct result_set *set)
{
	for (const struct known_result *result = set->results; result < set->results + set->count; result++) {
		const int64_t bytes = result_set_result_bytes(set, result);

		/* A kept result stays however old it is. */
		if (result_set_is_kept(set, result)) {
			set->stuck.kept_bytes += bytes;
			continue;
		}
		if (result->is_free)
			continue;
		set->stuck.count++;
		set->stuck.bytes += bytes;
		set->stuck.unread_bytes += result->facts ? 0 : bytes;
	}
	set->stuck.bytes = MIN(set->stuck.bytes, result_set_ordinary_bytes(set));
}

void
stuck_classify(struct dispatcher *d, struct examiner *examiner)
{
	for (struct result_set *set = *examiner->sets; set; set = set->hh.next) {
		set->stuck = (struct stuck_size){ 0 };
		if (is_examined(set))
			classify_results(d, set);
	}
	classify_runs(d, examiner);
	for (struct result_set *set = *examiner->sets; set; set = set->hh.next)
		if (is_examined(set))
			count_stuck(set);
	if (examiner->read_count > 0 || !*examiner->sets)
		return;
	examiner->next_seg = (*examiner->sets)->seg;
	examiner->next_index = 0;
	read_more(d, examiner);
}

bool
stuck_is_reading(const struct examiner *examiner)
{
	return examiner->read_count > 0;
}

static int
compare_with_name(const void *name, const void *element)
{
	return strcmp(name, *(const char *const *)element);
}

bool
stuck_has_files(const struct examiner *examiner, const char *schedule)
{
	return examiner->with_files_count > 0 &&
	    bsearch(schedule, examiner->with_files, (size_t)examiner->with_files_count, sizeof *examiner->with_files,
		compare_with_name);
}

struct examiner *
stuck_new(struct queue *queue, struct result_set *const *sets,
    void (*on_examined)(struct dispatcher *d, struct queue *queue))
{
	struct examiner *examiner = xcalloc(1, sizeof *examiner);

	examiner->queue = queue;
	examiner->sets = sets;
	examiner->on_examined = on_examined;
	return examiner;
}

void
stuck_free(struct dispatcher *d, struct examiner *examiner)
{
	for (int i = 0; i < examiner->read_count; i++)
		read_free(d->tree, examiner->reads[i]);
	arena_free(&examiner->arena);
	free(examiner);
}
