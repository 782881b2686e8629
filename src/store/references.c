/* SPDX-License-Identifier: Apache-2.0 */
/*
 * references.c: reads the parts of a queue in the order in which tasks pass through them, so that a task that moves
 * during the scan is found at least once. A retry moves backwards, but its client asks the store for the inputs.
 */
#include "config.h"

#include "store/references.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/hash.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/util/array.h"
#include "lib/api/daemon.h"

#define DUPLICATES_MIN 1024 /* a set with fewer hashes is not worth sorting */

/* ---- sets ---- */

static int
compare_hashes(const void *a, const void *b)
{
	const uint64_t one = *(const uint64_t *)a, other = *(const uint64_t *)b;

	return (one > other) - (one < other);
}

/* Also removes the duplicates. */
static void
sort_set(struct name_set *set)
{
	qsort(set->hashes, (size_t)set->count, sizeof *set->hashes, compare_hashes);
	set->distinct = 0;
	for (int i = 0; i < set->count; i++)
		if (set->distinct == 0 || set->hashes[i] != set->hashes[set->distinct - 1])
			set->hashes[set->distinct++] = set->hashes[i];
	set->count = set->distinct;
}

void
name_set_add(struct name_set *set, const char *name, size_t len)
{
	/* Any number of records can name the same piece. */
	if (set->count >= 2 * set->distinct + DUPLICATES_MIN)
		sort_set(set);
	uint64_t *hash = array_add(&set->hashes, &set->count, &set->room, sizeof *hash);

	*hash = text_hash(name, len);
}

void
name_set_add_digests(struct name_set *set, const char *data, size_t len)
{
	size_t digits = 0;

	for (size_t i = 0; i < len; i++) {
		digits = isxdigit((unsigned char)data[i]) ? digits + 1 : 0;
		if (digits == STORE_DIGEST_SIZE - 1)
			name_set_add(set, data + i + 1 - digits, digits);
	}
}

bool
name_set_has(struct name_set *set, const char *name, size_t len)
{
	const uint64_t hash = text_hash(name, len);

	if (set->count == 0)
		return false;
	if (set->count > set->distinct)
		sort_set(set);
	return bsearch(&hash, set->hashes, (size_t)set->count, sizeof hash, compare_hashes);
}

void
name_set_free(struct name_set *set)
{
	free(set->hashes);
	*set = (struct name_set){ 0 };
}

/* ---- the scan ---- */

struct scan {
	struct zkq_call *call;
	struct references *references;
	enum rc failure;
	json_t *jobs, *job_ids;     /* by the token of a job: its inputs, and its id once it is known to be live */
	json_t *vanished;           /* the tokens of tasks whose znodes were gone when they were read */
	char in_use[TOKEN_MAX + 1]; /* a token of the given tasks that another task names */
};

bool
references_is_given(struct references *references, const char *token, size_t len)
{
	return name_set_has(&references->given_tokens, token, len) ||
	    (len > TOKEN_LEN && name_set_has(&references->given_tokens, token, TOKEN_LEN));
}

bool
references_covers_given(struct references *references, const char *token, size_t len)
{
	return references_is_given(references, token, len) || name_set_has(&references->given_jobs, token, len);
}

bool
references_is_recent(const struct references *references, const struct rec_result *result)
{
	/* A task that has never started has no other time than that of its result. */
	const int64_t ended_ms = result->outcome.ended_wall_ms ? result->outcome.ended_wall_ms : result->at_wall_ms;

	return ended_ms > references->began_ms - references->keep_ms;
}

void
references_free(struct references *references)
{
	struct name_set *sets[] = { &references->inputs, &references->released, &references->live, &references->ended,
		&references->given_tokens, &references->given_jobs, &references->result_segments,
		&references->needed_files };

	for (size_t i = 0; i < sizeof sets / sizeof *sets; i++)
		name_set_free(sets[i]);
	json_decref(references->schedules);
	json_decref(references->tasks);
	free(references->jobs);
	arena_free(&references->arena);
	*references = (struct references){ 0 };
}

/* Looks for the given tasks among all words of a text, however deeply their ids are nested or quoted. */
static void
find_given(struct scan *scan, const char *text)
{
	for (size_t len; scan->references->given && text && *text; text += len ? len : 1) {
		len = strspn(text, "0123456789abcdefghijklmnopqrstuvwxyz_");
		if (references_covers_given(scan->references, text, len))
			snprintf(scan->in_use, sizeof scan->in_use, "%.*s", (int)len, text);
	}
}

static void
add_needs(json_t *owners, const char *owner, const char *text)
{
	json_t *inputs = ensure_object(owners, owner);

	inputs_find(text, inputs);
	if (!json_object_size(inputs))
		json_object_del(owners, owner);
}

static void
add_needs_of_task(struct scan *scan, const struct node *node, const char *token, const char *text)
{
	const struct task_id id = task_id_of(node->queue, node->seg, token);
	char name[ID_MAX + 1];

	if (token_is_member(token, name, NULL)) {
		add_needs(scan->jobs, name, text);
	} else if (name_set_has(&scan->references->live, token, strlen(token))) {
		id_write(&id, name);
		add_needs(scan->references->tasks, name, text);
	}
}

static void
add_job(struct references *references, const char *token, const struct rec_job_data *data, bool is_recent)
{
	struct job_reference *job =
	    array_add(&references->jobs, &references->job_count, &references->job_room, sizeof *job);
	struct job_place *parts = arena_alloc(&references->arena, (size_t)data->part_count * sizeof *parts);

	for (int i = 0; i < data->part_count; i++)
		parts[i] = data->parts[i];
	*job = (struct job_reference){ .is_recent = is_recent,
		.data = { .parts = parts,
		    .part_count = data->part_count,
		    .retry_of = arena_string(&references->arena, data->retry_of) } };
	snprintf(job->token, sizeof job->token, "%.*s", TOKEN_LEN, token);
}

static void
read_live(struct scan *scan, const struct node *node, const char *text, size_t len)
{
	struct arena arena = { 0 };
	struct rec_batch batch;
	struct record record;
	const char *why;

	find_given(scan, text);
	if (node->kind == NODE_JOB_DATA && record_decode(&arena, REC_JOB_DATA, text, len, &record, &why))
		add_job(scan->references, node->task.token, &record.job_data, true);
	if (node->kind == NODE_SCHEDULE)
		add_needs(scan->references->schedules, node->schedule, text);
	else if (node->kind == NODE_JOB_DATA)
		add_needs(scan->jobs, node->task.token, text);
	else if (node->kind == NODE_TASK)
		add_needs_of_task(scan, node, node->task.token, text);
	else if (node->kind == NODE_BATCH && token_is_member(node->batch, NULL, NULL))
		add_needs_of_task(scan, node, node->batch, text);
	else if (node->kind == NODE_BATCH && batch_decode(&arena, text, len, 0, MULTI_TASKS_MAX, &batch, &why))
		for (int i = 0; i < batch.count; i++)
			add_needs_of_task(scan, node, arena_printf(&arena, "%sx%d", node->batch, i),
			    batch.tasks[i].text);
	arena_free(&arena);
}

/* Does nothing unless the result is that of a job. */
static void
read_ended_job(struct scan *scan, const char *token, bool is_given, const char *text, size_t len)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (record_decode(&arena, REC_RESULT, text, len, &record, &why) && record.result.job) {
		const struct rec_job_data *data = &record.result.job->data;

		add_job(scan->references, token, data, references_is_recent(scan->references, &record.result));
		/* A retry of a job delivers the files of the members that it has not repeated. */
		if (!is_given)
			find_given(scan, data->retry_of);
	}
	arena_free(&arena);
}

static void
add_returned(struct name_set *set, const char *text, size_t len)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (record_decode(&arena, REC_RESULT, text, len, &record, &why))
		name_set_add_digests(set, record.result.outcome.files_sha256, SHA256_HEX_SIZE);
	arena_free(&arena);
}

static bool
may_name_inputs(const struct references *references, const struct node *node)
{
	switch (node->kind) {
	case NODE_TASK:
		return node->task.whole || !token_is_batch(node->task.token, NULL, NULL);
	case NODE_SCHEDULE:
	case NODE_INBOX_TASK:
	case NODE_JOB_DATA:
	case NODE_BATCH:
		return true;
	case NODE_RESULT:
		return references->reads_results;
	default:
		return false;
	}
}

static void
on_data(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	struct references *references = scan->references;
	const char *data = reply->record.bytes.data, *token = reply->node.task.token;
	const size_t len = reply->record.bytes.len;
	const bool is_result = reply->node.kind == NODE_RESULT;

	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		scan->failure = reply->rc;
	if (reply->rc == RC_NONODE && reply->node.kind == NODE_TASK)
		put_bool(scan->vanished, token, true);
	if (reply->rc != RC_OK || !len)
		return;
	const bool is_given = is_result && references_is_given(references, token, strlen(token));

	if (is_given && references->only_returned)
		add_returned(&references->released, data, len);
	else
		name_set_add_digests(is_given ? &references->released : &references->inputs, data, len);
	if (!is_result)
		read_live(scan, &reply->node, data, len);
	else if (!token_is_member(token, NULL, NULL))
		read_ended_job(scan, token, is_given, data, len);
}

static void
add_live(struct scan *scan, const struct node *task)
{
	const struct task_id id = task_id_of(task->queue, task->seg, task->task.token);

	name_set_add(&scan->references->live, id.token, strlen(id.token));
	find_given(scan, id.token);
	if (task->task.job)
		put_id(scan->job_ids, id.token, &id);
}

static void
add_result(struct references *references, const struct node *result)
{
	name_set_add(&references->ended, result->task.token, strlen(result->task.token));
	name_set_add(&references->result_segments, (const char *)&result->seg, sizeof result->seg);
}

/* An update may have renamed a task between the listing of its segment and the read of its data. */
static int
read_renamed(struct scan *scan, struct node segment)
{
	const struct zk_reply *listing = call_list(scan->call, segment);
	const int error = call_await(scan->call);

	if (listing->rc != RC_OK && listing->rc != RC_NONODE)
		scan->failure = listing->rc;
	EACH_CHILD (child, listing, NODE_TASK)
		if (get_bool(scan->vanished, child->task.token))
			plan_get(&scan->call->plan, 0, 0, *child, REC_BYTES, false);
	json_object_clear(scan->vanished);
	return error ? error : call_read(scan->call, on_data, scan);
}

/* Scans one segment at a time, which bounds the memory and the load on the ensemble. */
static int
scan_children(struct scan *scan, struct node parent, bool may_vanish)
{
	struct zkq_call *call = scan->call;
	const struct arena_mark mark = arena_mark(&call->arena);
	const struct zk_reply *listing = call_list(call, parent);
	int error = call_await(call);

	if (listing->rc != RC_OK && (listing->rc != RC_NONODE || !may_vanish))
		scan->failure = listing->rc;
	for (int i = 0; i < listing->child_count && error == ZKQ_OK; i++) {
		const struct node *child = &listing->children[i];

		if (child->kind == NODE_TASK)
			add_live(scan, child);
		if (child->kind == NODE_RESULT)
			add_result(scan->references, child);
		if (child->kind == NODE_SEGMENT || child->kind == NODE_DONE_SEG)
			error = scan_children(scan, *child, true);
		else if (may_name_inputs(scan->references, child))
			plan_get(&call->plan, 0, 0, *child, REC_BYTES, false);
	}
	if (error == ZKQ_OK)
		error = call_read(call, on_data, scan);
	while (error == ZKQ_OK && json_object_size(scan->vanished))
		error = read_renamed(scan, parent);
	arena_release(&call->arena, mark);
	return error;
}

static int64_t
find_record_age(const struct rec_queue *queue, bool has_spill)
{
	/* A record that version 1.0 or another client has written can have --keep above --keep-history. */
	if (queue_has_history(queue))
		return MAX(queue->keep_history.ms, queue->retain_age_ms);
	if (queue->keep_history.state == KEEP_HISTORY_NONE || queue->is_history_unreadable || queue->invalid)
		return 0;
	return has_spill ? queue->retain_age_ms : 0;
}

int
references_scan(struct zkq_call *call, const char *space, struct references *references)
{
	static const enum node_kind parts[] = { NODE_SCHEDULES, NODE_INBOX, NODE_JOBS, NODE_TASKS, NODE_DONE_ALL };
	plan_sync(&call->plan, 0, 0,
	    node_plain(NODE_ROOT)); /* our server must know all tasks that have been accepted */
	const char *queue = arena_copy(&call->arena, space, strcspn(space, "."));
	const struct zk_reply *config = call_get(call, node_of_queue(NODE_QUEUE, queue), REC_QUEUE);
	const struct zk_reply *keys = call_get(call, node_of_queue(NODE_STOREKEYS, queue), REC_BYTES);
	const struct zk_reply *retired = call_exists(call, node_of_queue(NODE_RETIRED, queue));
	json_auto_t *jobs = json_object(), *job_ids = json_object(), *vanished = json_object();
	struct scan scan = { call, references, RC_OK, jobs, job_ids, vanished, "" };
	char current[STORE_SPACE_SIZE], job[TOKEN_LEN + 1];
	const char *token;
	json_t *inputs;
	int error = call_await(call);

	if (error != ZKQ_OK)
		return error;
	const bool has_space = store_record_space(keys, current);
	const bool was_deleted = retired->rc == RC_OK || retired->rc == RC_NOAUTH; /* only the admin may read it */

	references->keep_history.state = KEEP_HISTORY_NONE;
	/* A queue that is merely absent may be about to be restored from an export. */
	references->keep_ms = 0;
	if (was_deleted && (config->rc == RC_NONODE || (has_space && strcmp(current, space) != 0)))
		return ZKQ_OK;
	if (strcmp(current, space) != 0 || !has_record(config))
		return call_fail(call, ZKQ_EINVAL,
		    "no valid queue owns these files; remove them by hand if they are obsolete");
	references->keep_ms = config->record.queue.retain_age_ms;
	references->keep_history = config->record.queue.keep_history;
	references->record_age_ms = find_record_age(&config->record.queue, references->has_spill);
	references->has_queue = true;
	references->began_ms = link_wall_ms();
	references->reads_results |= references->reads_history && queue_has_history(&config->record.queue);
	references->schedules = json_object();
	references->tasks = json_object();
	EACH_ITEM (given, references->given) {
		name_set_add(&references->given_tokens, json_string_value(given), json_string_length(given));
		if (json_is_string(given) && token_is_member(json_string_value(given), job, NULL))
			name_set_add(&references->given_jobs, job, TOKEN_LEN);
	}
	for (size_t i = 0; i < sizeof parts / sizeof *parts && error == ZKQ_OK; i++)
		error = scan_children(&scan, node_of_queue(parts[i], queue), false);
	if (error == ZKQ_OK && scan.failure != RC_OK)
		return call_fail(call, ZKQ_EINVAL, "cannot read all of the queue: %s; see 'zkq admin fsck'",
		    rc_word(scan.failure));
	if (error == ZKQ_OK && scan.in_use[0])
		return call_fail(call, ZKQ_EINVAL, IN_USE_FORMAT, scan.in_use);
	json_object_foreach (jobs, token, inputs)
		if (get_string(job_ids, token))
			json_object_set(references->tasks, get_string(job_ids, token), inputs);
	return error;
}
