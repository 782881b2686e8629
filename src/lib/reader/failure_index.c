/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_index.c: the index of failures. Calls of one handle share it, so no pointer into it is kept while a call
 * blocks.
 */
#include "config.h"

#include "lib/reader/failure_index.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "core/model/error_line.h"
#include "core/model/numbers.h"
#include "core/model/retry.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/reader/members.h"

/* Retry records change, so every scan reads them again. It counts those beyond this number as unexamined. */
#define RETRY_RECORDS_MAX 500
/* A rate-limited call reads at most this many new results, so that it ends within seconds. */
#define PACED_RESULTS_MAX 1000
/* If the first reply of a watch cannot cover all results anyway, it waits for only this many. */
#define FIRST_RESULTS_MAX 100
#define SEGMENT_KEY_SIZE (QUEUE_NAME_MAX + 12)

/* The indexed results and dead letters of one segment. */
struct segment_index {
	char key[SEGMENT_KEY_SIZE], queue[QUEUE_NAME_MAX + 1];
	UT_hash_handle hh;
	int64_t listed_ms; /* when a scan last found it in the tree, by link_now_ms() */
	int64_t closed_ms; /* when its last task had ended; 0 = it has live tasks */
	int64_t results;   /* in done/<seg> */
	json_t *read;      /* the set of results that were read; NULL once it is closed and all were */
	json_t *letters;   /* the dead letters, each with whether it was read */
	json_t *suspects;  /* the set of members that have failed, and of jobs of which any member may have */
	json_t *successes; /* by schedule or else by name: when a task or job last ended as done */
	struct failure *failures;
	int failure_count, failure_room;
	struct arena arena;
};

struct unread_result {
	struct task_id id;
	bool dead;
	int64_t changed_zxid; /* the last change to its segment */
	int64_t backlog;      /* the unread results of its queue */
};

/* Returns the index of a segment, which is added if necessary. */
static struct segment_index *
segment_of(const struct failure_scan *scan, const char *queue, uint32_t seg)
{
	struct segment_index *segment;
	char key[SEGMENT_KEY_SIZE];

	snprintf(key, sizeof key, "%s.%u", queue, seg);
	HASH_FIND_STR(scan->call->handle->failures, key, segment);
	if (segment)
		return segment;
	segment = xcalloc(1, sizeof *segment);
	*segment = (struct segment_index){ .read = json_object(), .letters = json_object(), .suspects = json_object() };
	segment->successes = json_object();
	strcpy(segment->key, key);
	strcpy(segment->queue, queue);
	HASH_ADD_STR(scan->call->handle->failures, key, segment);
	return segment;
}

static void
free_segment(struct zkq *handle, struct segment_index *segment)
{
	HASH_DEL(handle->failures, segment);
	json_decref(segment->read);
	json_decref(segment->letters);
	json_decref(segment->suspects);
	json_decref(segment->successes);
	free(segment->failures);
	arena_free(&segment->arena);
	free(segment);
}

static void
free_index(struct zkq *handle)
{
	while (handle->failures)
		free_segment(handle, handle->failures);
}

static bool
is_in_scope(const struct failure_scan *scan, const struct segment_index *segment)
{
	return (!scan->queue || strcmp(scan->queue, segment->queue) == 0) &&
	    (!segment->closed_ms || segment->closed_ms >= scan->since_ms);
}

static bool
was_read(const struct segment_index *segment, const char *token, bool dead)
{
	return dead ? get_bool(segment->letters, token) : !segment->read || get_bool(segment->read, token);
}

/* ---- records ---- */

/* Copies the strings of the failure into arena, and sets its hash. */
static struct failure
keep_failure(struct arena *arena, struct failure failure)
{
	failure.line = arena_string(arena, failure.line);
	failure.name = arena_string(arena, failure.name);
	failure.schedule = arena_string(arena, failure.schedule);
	failure.attempt.worker = arena_string(arena, failure.attempt.worker);
	failure.attempt.reason = failure.attempt.error_line = NULL;
	if (failure.line)
		error_hash(failure.line, failure.hash);
	return failure;
}

static void
add_failure(struct segment_index *segment, struct failure failure)
{
	*(struct failure *)array_add(&segment->failures, &segment->failure_count, &segment->failure_room,
	    sizeof failure) = keep_failure(&segment->arena, failure);
}

static void
suspect_members(struct failure_scan *scan, const struct task_id *id, const struct rec_job *summary)
{
	const struct job_info job = { .id = *id, .data = summary->data };
	struct task_id member;
	uint32_t number;

	for (int i = 0; !summary->has_members && i < summary->data.part_count; i++)
		put_bool(segment_of(scan, id->queue, summary->data.parts[i].seg)->suspects, id->token, true);
	for (unsigned state = 0; state < STATES; state++)
		for (struct numbers numbers = { .rest = summary->members[state] };
		     numbers.rest && task_state_is_failure(state) && numbers_next(&numbers, &number);)
			if (job_member_id(&job, number, &member))
				put_bool(segment_of(scan, id->queue, member.seg)->suspects, member.token, true);
}

static void
add_success(struct segment_index *segment, const char *name, int64_t ended_ms)
{
	if (name && ended_ms > get_int(segment->successes, name, 0))
		put_int(segment->successes, name, ended_ms);
}

static void
take_result(struct failure_scan *scan, struct segment_index *segment, const struct zk_reply *reply)
{
	const struct rec_result *result = &reply->record.result;
	const struct outcome *outcome = &result->outcome;
	struct failure failure = { .id = task_id_of(reply->node.queue, reply->node.seg, reply->node.task.token),
		.task_state = outcome->state,
		.name = result->name,
		.schedule = result->schedule };
	char final_hash[ERROR_HASH_SIZE] = "", hash[ERROR_HASH_SIZE];

	if (outcome->state == STATE_DONE && !token_is_member(failure.id.token, NULL, NULL))
		add_success(segment, result->schedule ? result->schedule : result->name,
		    outcome->ended_wall_ms ? outcome->ended_wall_ms : result->at_wall_ms);
	if (result->job && outcome->state != STATE_DONE) {
		add_failure(segment,
		    (struct failure){
			.kind = FAILURE_JOB, .id = failure.id, .has_skipped = result->job->counts[STATE_SKIPPED] > 0 });
		suspect_members(scan, &failure.id, result->job);
	}
	if ((failure.line = result_error_line(&scan->call->arena, result))) {
		error_hash(failure.line, final_hash);
		failure.attempt = attempt_of(result->attempt, ATTEMPT_FAILED, result->worker, outcome);
		if (!failure.attempt.ended_wall_ms)
			failure.attempt.ended_wall_ms = result->at_wall_ms ? result->at_wall_ms : reply->stat.ctime_ms;
		if (outcome->state != STATE_DISCARDED)
			add_failure(segment, failure);
	}
	failure.kind = FAILURE_ATTEMPT;
	for (int i = 0; i < result->attempt_count; i++) {
		failure.attempt = result->attempts[i];
		failure.line = attempt_error_line(&result->attempts[i]);
		failure.done_elsewhere = outcome->state == STATE_DONE && result->worker && failure.attempt.worker &&
		    strcmp(result->worker, failure.attempt.worker) != 0;
		/* An earlier attempt with the same error as the final one is not reported separately. */
		if (failure.line && strcmp(error_hash(failure.line, hash), final_hash) != 0)
			add_failure(segment, failure);
	}
}

static void
take_retry_record(struct failure_scan *scan, const struct zk_reply *reply)
{
	const struct rec_retry *retry = &reply->record.retry;

	for (int i = 0; i < retry->attempt_count; i++) {
		const struct failure failure = { .kind = FAILURE_ATTEMPT,
			.id = task_id_of(reply->node.queue, reply->node.seg, reply->node.task.token),
			.attempt = retry->attempts[i],
			.line = attempt_error_line(&retry->attempts[i]),
			.name = retry->name };

		if (failure.line)
			*(struct failure *)array_add(&scan->live, &scan->live_count, &scan->live_room, sizeof failure) =
			    keep_failure(&scan->call->arena, failure);
	}
}

static void
on_record(void *context, const struct zk_reply *reply)
{
	struct failure_scan *scan = context;
	struct segment_index *segment = segment_of(scan, reply->node.queue, reply->node.seg);
	const bool dead = reply->node.kind == NODE_DEAD;

	if (was_read(segment, reply->node.task.token, dead))
		return;
	put_bool(dead ? segment->letters : segment->read, reply->node.task.token, true);
	if (reply->rc == RC_OK && !reply->bad)
		take_result(scan, segment, reply);
}

/* ---- listings ---- */

static void
plan_segment(struct failure_scan *scan, const struct node *node)
{
	struct segment_index *segment = segment_of(scan, node->queue, node->seg);

	segment->listed_ms = link_now_ms();
	if (is_in_scope(scan, segment) &&
	    (segment->read || (node->kind == NODE_DEAD_SEG && json_object_size(segment->letters))))
		plan_list(&scan->call->plan, 0, 0, *node, false);
}

static void
take_results(struct failure_scan *scan, const struct zk_reply *reply)
{
	struct segment_index *segment = segment_of(scan, reply->node.queue, reply->node.seg);
	const bool dead = reply->node.kind == NODE_DEAD_SEG;
	const int unread_before = scan->unread_count;
	json_t *letters = json_object();

	/* The leader writes done/<seg> after the last task of the segment has ended. */
	if (!dead && reply->stat.version > 0 && !segment->closed_ms)
		segment->closed_ms = reply->stat.mtime_ms;
	for (int i = 0; i < reply->child_count && is_in_scope(scan, segment); i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_DEAD)
			put_bool(letters, child->task.token, was_read(segment, child->task.token, true));
		if (child->kind != NODE_FOREIGN && !was_read(segment, child->task.token, dead))
			*(struct unread_result *)array_add(&scan->unread, &scan->unread_count, &scan->unread_room,
			    sizeof *scan->unread) =
			    (struct unread_result){ .id = task_id_of(child->queue, child->seg, child->task.token),
				    .dead = dead,
				    .changed_zxid = reply->stat.pzxid };
	}
	put_int(scan->backlogs, segment->queue,
	    get_int(scan->backlogs, segment->queue, 0) + scan->unread_count - unread_before);
	json_decref(dead ? segment->letters : letters);
	if (dead) {
		segment->letters = letters;
		return;
	}
	segment->results = reply->child_count;
	if (segment->closed_ms && is_in_scope(scan, segment) && scan->unread_count == unread_before) {
		json_decref(segment->read);
		segment->read = NULL;
	}
}

static void
take_child(struct failure_scan *scan, const struct node *child)
{
	static const enum node_kind parents[] = { NODE_DONE_ALL, NODE_DEAD_ALL, NODE_RETRY_ALL };
	struct plan *plan = &scan->call->plan;
	char token[TOKEN_MAX + 1];
	uint32_t number;

	if (child->kind == NODE_QUEUE && (!scan->queue || strcmp(child->queue, scan->queue) == 0) &&
	    call_sees_queue(scan->call, child->queue)) {
		put_int(scan->backlogs, child->queue, 0);
		for (size_t i = 0; i < sizeof parents / sizeof *parents; i++)
			plan_list(plan, 0, 0, node_of_queue(parents[i], child->queue), false);
	} else if (child->kind == NODE_DONE_SEG || child->kind == NODE_DEAD_SEG || child->kind == NODE_RETRY_SEG) {
		plan_segment(scan, child);
	} else if (child->kind == NODE_RETRY && scan->retry_records++ < RETRY_RECORDS_MAX) {
		plan_get(plan, 0, 0, *child, REC_RETRY, false);
	} else if (child->kind == NODE_RETRY) {
		scan->unexamined_attempts++;
	} else if (child->kind == NODE_MARK && task_state_is_failure(child->state)) {
		for (token_is_member(child->task.token, NULL, &number); number <= child->last; number++) {
			token_of_member(child->task.token, number, token);
			put_bool(segment_of(scan, child->queue, child->seg)->suspects, token, true);
		}
	}
}

static void
on_listing(void *context, const struct zk_reply *reply)
{
	struct failure_scan *scan = context;
	const enum node_kind kind = reply->node.kind;

	/* Teams and workers choose the ACLs of deeper znodes, so a denied one is skipped like an invalid one. */
	if (reply->rc == RC_NOAUTH &&
	    (kind == NODE_QUEUES || kind == NODE_DONE_ALL || kind == NODE_DEAD_ALL || kind == NODE_RETRY_ALL))
		scan->error = ZKQ_ENOAUTH;
	else if (reply->rc == RC_NONODE && kind == NODE_QUEUES)
		scan->error = ZKQ_ENOTREE;
	if (reply->rc != RC_OK || reply->bad)
		return;
	if (kind == NODE_RETRY)
		take_retry_record(scan, reply);
	else if (kind == NODE_DONE_SEG || kind == NODE_DEAD_SEG)
		take_results(scan, reply);
	else
		for (int i = 0; i < reply->child_count; i++)
			take_child(scan, &reply->children[i]);
}

/* ---- the scan ---- */

/* Dead letters first. Then small queues, so that a busy one does not hide their failures; then the newest segments. */
static int
compare_unread(const void *a, const void *b)
{
	const struct unread_result *one = a, *other = b;

	if (one->dead != other->dead)
		return other->dead - one->dead;
	if (one->backlog != other->backlog)
		return one->backlog < other->backlog ? -1 : 1;
	return (one->changed_zxid < other->changed_zxid) - (one->changed_zxid > other->changed_zxid);
}

static bool
may_have_failed(const struct segment_index *segment, const struct unread_result *result)
{
	char job[TOKEN_LEN + 1];

	return result->dead || !token_is_member(result->id.token, job, NULL) ||
	    get_bool(segment->suspects, result->id.token) || get_bool(segment->suspects, job);
}

/* Reads unread results as far as the budget allows, and counts the others. With all, also successful members. */
static int
read_results(struct failure_scan *scan, bool all)
{
	for (int i = 0; i < scan->unread_count; i++) {
		const struct unread_result *result = &scan->unread[i];
		const struct task_id *id = &result->id;
		const struct segment_index *segment = segment_of(scan, id->queue, id->seg);

		if (was_read(segment, id->token, result->dead) || (!all && !may_have_failed(segment, result)))
			continue;
		if (scan->budget > 0) {
			scan->budget--;
			plan_get(&scan->call->plan, 0, 0,
			    node_of_token(result->dead ? NODE_DEAD : NODE_RESULT, id->queue, id->seg, id->token),
			    REC_RESULT, false);
		} else if (all) {
			scan->examined--;
			++*(may_have_failed(segment, result) ? &scan->unexamined : &scan->unexamined_attempts);
		}
	}
	return call_read(scan->call, on_record, scan);
}

/* Scans take turns, because concurrent ones would request the same results and share the request budget. */
static int
read_unread(struct failure_scan *scan)
{
	struct zkq *handle = scan->call->handle;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && scan->unread_count && handle->reading_results)
		error = call_wait_turn(scan->call);
	if (error != ZKQ_OK || !scan->unread_count)
		return error;
	handle->reading_results = true;
	/*
	 * Pass 0 reads the likely failures. The results of jobs among them name more failed members, which pass 1
	 * reads. Pass 2 reads the rest.
	 */
	for (int pass = 0; pass < 3 && error == ZKQ_OK; pass++)
		error = read_results(scan, pass == 2);
	handle->reading_results = false;
	return error;
}

int64_t
failure_scan_budget(const struct zkq_call *call)
{
	return call->cached ? PACED_RESULTS_MAX : INT64_MAX;
}

int
failure_scan_run(struct failure_scan *scan)
{
	struct zkq *handle = scan->call->handle;
	const int64_t began_ms = link_now_ms();
	const bool first = scan->call->watched && !handle->free_failures;
	struct segment_index *segment, *next;

	handle->free_failures = free_index;
	scan->backlogs = json_object();
	plan_list(&scan->call->plan, 0, 0, node_plain(NODE_QUEUES), false);
	int error = call_read(scan->call, on_listing, scan);

	if (error == ZKQ_OK && !scan->error && !scan->queue && !json_object_size(scan->backlogs) &&
	    call_is_limited(scan->call))
		scan->error = call_fail_no_visible_queue(scan->call);
	if (error == ZKQ_OK && !scan->error && scan->queue && !json_object_get(scan->backlogs, scan->queue))
		error = ZKQ_ENOQUEUE;
	HASH_ITER (hh, handle->failures, segment, next) {
		if (error != ZKQ_OK || (scan->queue && strcmp(scan->queue, segment->queue) != 0))
			continue;
		/* Retention has removed the segment, or its queue was deleted. */
		if (segment->listed_ms < began_ms)
			free_segment(handle, segment);
		else if (is_in_scope(scan, segment))
			scan->examined += segment->results + (int64_t)json_object_size(segment->letters);
	}
	for (int i = 0; i < scan->unread_count; i++)
		scan->unread[i].backlog = get_int(scan->backlogs, scan->unread[i].id.queue, 0);
	if (scan->unread_count)
		qsort(scan->unread, (size_t)scan->unread_count, sizeof *scan->unread, compare_unread);
	if (first && scan->unread_count > scan->budget)
		scan->budget = FIRST_RESULTS_MAX;
	if (error == ZKQ_OK)
		error = read_unread(scan);
	free(scan->unread);
	json_decref(scan->backlogs);
	return error != ZKQ_OK ? error : scan->error;
}

void
failure_scan_each(const struct failure_scan *scan, void (*each)(void *context, const struct failure *failure),
    void *context)
{
	for (const struct segment_index *segment = scan->call->handle->failures; segment; segment = segment->hh.next)
		for (int i = 0; i < segment->failure_count && is_in_scope(scan, segment); i++) {
			const struct failure *failure = &segment->failures[i];

			/* A dead letter that is gone was retried or discarded. */
			if (failure->task_state == STATE_DEAD && !get_bool(segment->letters, failure->id.token))
				continue;
			if (failure->kind == FAILURE_JOB || failure->attempt.ended_wall_ms >= scan->since_ms)
				each(context, failure);
		}
	for (int i = 0; i < scan->live_count; i++) {
		const struct failure *failure = &scan->live[i];
		const struct segment_index *segment = segment_of(scan, failure->id.queue, failure->id.seg);

		/* The task may have ended since its retry record was read. */
		if (failure->attempt.ended_wall_ms >= scan->since_ms && !was_read(segment, failure->id.token, false) &&
		    !was_read(segment, failure->id.token, true))
			each(context, failure);
	}
}

int64_t
failure_last_success(const struct zkq *handle, const char *queue, const char *name)
{
	int64_t last_ms = 0;

	for (const struct segment_index *segment = handle->failures; segment; segment = segment->hh.next)
		if (strcmp(segment->queue, queue) == 0 && get_int(segment->successes, name, 0) > last_ms)
			last_ms = get_int(segment->successes, name, 0);
	return last_ms;
}
