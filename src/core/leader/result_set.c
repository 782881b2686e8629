/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result_set.c: measures the results of a segment. It reads done/<seg>, lists it if its children have changed, and
 * then reads the sizes of a few results.
 */
#include "core/leader/result_set.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/util/alloc.h"
#include "core/util/array.h"

#define MEMBERS_PER_SAMPLE 16 /* small jobs get fewer samples, because a segment can have hundreds of them */

/* ---- ages ---- */

int64_t
result_set_age_step_ms(const struct queue *queue)
{
	return MIN(queue->retain_age_ms / 32, RETENTION_DAY_MS / 12);
}

bool
result_set_is_expired(const struct dispatcher *d, const struct queue *queue, struct creation creation, int steps)
{
	return clock_is_old(d->tree, creation.zxid, creation.time_ms,
	    queue->retain_age_ms + steps * result_set_age_step_ms(queue));
}

/* ---- kinds and sizes ---- */

static int
compare_with_token(const void *token, const void *result)
{
	return strcmp(token, ((const struct known_result *)result)->token);
}

struct known_result *
result_set_find(const struct result_set *set, const char *token)
{
	if (set->count == 0)
		return NULL;
	return bsearch(token, set->results, (size_t)set->count, sizeof *set->results, compare_with_token);
}

static bool
is_unfinished_job(const struct queue *queue, const char *token)
{
	const struct job *job = job_find(queue, token);

	return job && job->entry;
}

static enum result_group
find_group(const struct queue *queue, const struct listed_result *result)
{
	const char *token = result->node->task.token;
	uint32_t number;

	if (!token_is_member(token, NULL, &number))
		return result->unsuccessful ? GROUP_FAILED_TASKS : GROUP_TASKS;
	const struct job *job = job_find(queue, token);

	/* A cancelled member has no label. */
	if (result->unsuccessful || (job && job_has_end_mark(job, number)))
		return GROUP_FAILED_MEMBERS;
	return GROUP_MEMBERS;
}

static bool
is_wanted(const struct result_set *set, const char *token, size_t len)
{
	const struct wanted_token *wanted;

	HASH_FIND(hh, *set->wanted, token, len, wanted);
	return wanted != NULL;
}

static bool
keeps_successful_members(const struct result_set *set, const char *token)
{
	return is_unfinished_job(set->queue, token) || is_wanted(set, token, TOKEN_LEN);
}

/* A retry needs the successful members of the earlier tries, but not their failures. */
static bool
keeps_failed_members(const struct result_set *set, const char *token)
{
	return is_unfinished_job(set->queue, token) && is_wanted(set, token, TOKEN_LEN);
}

const struct job_results *
result_set_find_job(const struct result_set *set, const char *token)
{
	for (int i = 0; i < set->job_count; i++)
		if (strncmp(set->jobs[i].token, token, TOKEN_LEN) == 0)
			return &set->jobs[i];
	return NULL;
}

bool
result_set_keeps_member(const struct result_set *set, const struct listed_result *result)
{
	const enum result_group group = find_group(set->queue, result);
	const char *token = result->node->task.token;

	if (group == GROUP_FAILED_MEMBERS)
		return keeps_failed_members(set, token);
	if (group != GROUP_MEMBERS)
		return false;
	const struct job_results *job = result_set_find_job(set, token);

	return (job && job->keeps_succeeded) || keeps_successful_members(set, token);
}

bool
result_set_keeps(const struct result_set *set, const struct listed_result *result)
{
	const char *token = result->node->task.token;

	return is_wanted(set, token, strlen(token)) || result_set_keeps_member(set, result);
}

static int64_t
count_group_bytes(const struct result_set *set, enum result_group group)
{
	return set->groups[group].count * (ZNODE_BYTES + set->groups[group].mean_bytes);
}

static void
add_kept(struct result_set *set, struct kept_size *part, int count, int64_t mean_bytes)
{
	const int64_t bytes = count * (ZNODE_BYTES + mean_bytes);

	part->count += count;
	part->bytes += bytes;
	set->kept_count += count;
	set->kept_bytes += bytes;
}

static void
count_kept_members(struct result_set *set, struct job_results *job)
{
	const bool was_kept = job->keeps_succeeded;

	job->keeps_succeeded = job->succeeded.count > 0 && keeps_successful_members(set, job->token);
	job->keeps_failed = job->failed > 0 && keeps_failed_members(set, job->token);
	job->kept = (struct kept_size){ 0 };
	if (job->keeps_succeeded)
		add_kept(set, &job->kept, job->succeeded.count, job->succeeded.mean_bytes);
	else if (was_kept)
		set->released = true;
	if (job->keeps_succeeded && is_unfinished_job(set->queue, job->token))
		set->job_bytes += job->kept.bytes;
	/* Each failure also has a label. */
	if (job->keeps_failed)
		add_kept(set, &job->kept, job->failed, ZNODE_BYTES + set->groups[GROUP_FAILED_MEMBERS].mean_bytes);
}

static bool
is_kept_with_job(const struct result_set *set, const struct known_result *result)
{
	if (result->group == GROUP_MEMBERS)
		return set->jobs[result->job].keeps_succeeded;
	return result->group == GROUP_FAILED_MEMBERS && set->jobs[result->job].keeps_failed;
}

bool
result_set_is_kept(const struct result_set *set, const struct known_result *result)
{
	if (set->kept_count == 0)
		return false;
	return is_kept_with_job(set, result) || (set->is_named && is_wanted(set, result->token, strlen(result->token)));
}

static void
count_named_results(struct result_set *set)
{
	for (const struct known_result *result = set->results; result < set->results + set->count; result++)
		if (!is_kept_with_job(set, result) && is_wanted(set, result->token, strlen(result->token)))
			add_kept(set, &set->named, 1, set->groups[result->group].mean_bytes);
}

void
result_set_update_kept(const struct dispatcher *d, struct result_set *set)
{
	int keepers = 0;

	set->kept_count = 0;
	set->kept_bytes = set->job_bytes = 0;
	set->named = (struct kept_size){ 0 };
	if (set->stamp.removing || set->listed_pzxid == 0)
		return;
	for (int i = 0; i < set->job_count; i++) {
		count_kept_members(set, &set->jobs[i]);
		keepers += set->jobs[i].kept.count > 0;
	}
	if (set->is_named)
		count_named_results(set);
	keepers += set->named.count > 0;
	if (keepers < set->keepers || set->released)
		set->since_ms = MAX(set->since_ms, clock_now(d->tree));
	set->keepers = keepers;
	set->released = false;
}

void
result_set_forget_failures(struct result_set *set)
{
	set->failures.count = 0;
	set->oldest = (struct creation){ 0 };
}

int64_t
result_set_bytes(const struct result_set *set)
{
	int64_t bytes = set->label_count * (int64_t)ZNODE_BYTES;

	for (enum result_group group = 0; group < RESULT_GROUPS; group++)
		bytes += count_group_bytes(set, group);
	return bytes;
}

int64_t
result_set_result_bytes(const struct result_set *set, const struct known_result *result)
{
	const bool has_label = result->group == GROUP_FAILED_MEMBERS || result->group == GROUP_FAILED_TASKS;
	const struct group_size *group =
	    result->group == GROUP_MEMBERS ? &set->jobs[result->job].succeeded : &set->groups[result->group];

	return ZNODE_BYTES + group->mean_bytes + (has_label ? ZNODE_BYTES : 0);
}

int
result_set_ordinary_count(const struct result_set *set)
{
	/* A failure can also be kept. */
	return MAX(set->count - set->kept_count - set->failures.count, 0);
}

int64_t
result_set_ordinary_bytes(const struct result_set *set)
{
	const int count = result_set_ordinary_count(set);
	const int64_t bytes = result_set_bytes(set) - set->kept_bytes - set->failures.count * set->failures.mean_bytes;

	if (count == 0)
		return 0;
	return MAX(bytes, count * (int64_t)ZNODE_BYTES);
}

/* ---- measuring ---- */

static enum set_state
find_state(const struct result_set *set)
{
	const struct segment *segment = segment_find(set->queue, set->seg);

	if (set->seg >= set->queue->tail_seg)
		return SET_OPEN;
	if (!segment || segment->gone)
		return SET_COMPLETE;
	return segment->final ? SET_LIVE : SET_OPEN;
}

static uint32_t
count_ended_tasks(const struct result_set *set)
{
	const struct segment *segment = segment_find(set->queue, set->seg);

	return segment ? segment->tasks_gone : 0;
}

bool
result_set_is_known(const struct result_set *set)
{
	return set->measure == MEASURE_DONE && set->state == find_state(set);
}

bool
result_set_is_current(const struct result_set *set)
{
	return result_set_is_known(set) && set->tasks_gone == count_ended_tasks(set);
}

/*
 * The reads of the first pass have a low priority, because there may be many segments, and a new leader has more urgent
 * reads. Later ones do not, because a busy leader would then never notice that it must remove results.
 */
static struct read *
start_read(struct tree *tree, struct result_set *set, enum zk_request_kind kind, struct node node,
    read_callback *callback)
{
	struct read *read = read_new(tree, kind, node, kind == REQ_GET ? REC_STAMP : REC_NONE, false, callback, set);

	read->late = !set->queue->rules->retention.counted;
	read_want(tree, read);
	return read;
}

/* Returns the groups of the set and then those of its jobs, for consecutive indexes from 0; finally NULL. */
static struct group_size *
get_group(struct result_set *set, int index)
{
	if (index < RESULT_GROUPS)
		return &set->groups[index];
	if (index - RESULT_GROUPS < set->job_count)
		return &set->jobs[index - RESULT_GROUPS].succeeded;
	return NULL;
}

static void
free_reads(struct tree *tree, struct result_set *set)
{
	struct group_size *group;

	read_free(tree, set->read);
	set->read = NULL;
	for (int index = 0; (group = get_group(set, index)); index++) {
		for (int i = 0; i < RESULT_SAMPLES; i++) {
			read_free(tree, group->reads[i]);
			group->reads[i] = NULL;
		}
	}
}

/* Successful members are sampled for each job, so that no job is blamed for the large results of another. */
static void
average_members(struct result_set *set)
{
	struct group_size *members = &set->groups[GROUP_MEMBERS];
	int64_t bytes = 0;

	for (int i = 0; i < set->job_count; i++)
		bytes += set->jobs[i].succeeded.count * set->jobs[i].succeeded.mean_bytes;
	if (members->count > 0)
		members->mean_bytes = bytes / members->count;
}

static void
finish_measurement(struct tree *tree, struct result_set *set, bool succeeded)
{
	assert(set->measure == MEASURE_RUNNING && set->samples_left == 0);
	free_reads(tree, set);
	average_members(set);
	set->measure = succeeded ? MEASURE_DONE : MEASURE_DUE;
	set->on_measured(tree->leader, set);
}

static void
on_sampled(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct result_set *set = read->owner;
	struct group_size *group;

	for (int index = 0; (group = get_group(set, index)); index++) {
		for (int i = 0; i < RESULT_SAMPLES; i++) {
			if (group->reads[i] != read || reply->rc != RC_OK)
				continue;
			group->sampled++;
			group->mean_bytes += (reply->stat.length - group->mean_bytes) / group->sampled;
		}
	}
	if (--set->samples_left == 0)
		finish_measurement(tree, set, true);
}

static struct group_size *
find_sampled_group(struct result_set *set, const struct known_result *result)
{
	if (result->group == GROUP_MEMBERS)
		return &set->jobs[result->job].succeeded;
	return &set->groups[result->group];
}

/* Takes the size that was sampled when the segment was deleted, if all results are alike. Returns whether they are. */
static bool
reuse_stamp_size(struct result_set *set)
{
	if (set->stat.version != 1 || set->count == 0 || set->count != set->stamp.count || set->label_count > 0)
		return false;
	struct group_size *group = find_sampled_group(set, &set->results[0]);

	if (group->count != set->count)
		return false;
	group->mean_bytes = MIN(set->stamp.bytes / set->count, REQUEST_BYTES_MAX);
	return true;
}

/* Reads the sizes of results at even distances within each group. */
static void
start_samples(struct tree *tree, struct result_set *set, const struct listed_result *results)
{
	for (int i = 0; i < set->count; i++) {
		struct group_size *group = find_sampled_group(set, &set->results[i]);
		int samples = RESULT_SAMPLES;

		if (set->results[i].group == GROUP_MEMBERS)
			samples = MIN(samples, 1 + group->count / MEMBERS_PER_SAMPLE);
		struct read **read = &group->reads[group->visited++ * samples / group->count];

		if (*read)
			continue;
		*read = start_read(tree, set, REQ_EXISTS, *results[i].node, on_sampled);
		set->samples_left++;
	}
}

/* Returns the index of the job. Its members must be added one after another. */
static int
add_member(struct result_set *set, const char *token, bool succeeded)
{
	if (set->job_count == 0 || strncmp(set->jobs[set->job_count - 1].token, token, TOKEN_LEN) != 0) {
		struct job_results *job = array_add(&set->jobs, &set->job_count, &set->job_room, sizeof *job);

		*job = (struct job_results){ 0 };
		memcpy(job->token, token, TOKEN_LEN);
	}
	struct job_results *job = &set->jobs[set->job_count - 1];

	if (succeeded) {
		job->succeeded.count++;
		job->keeps_succeeded = keeps_successful_members(set, token);
	} else {
		job->failed++;
	}
	return set->job_count - 1;
}

static void
free_results(struct result_set *set)
{
	for (int i = 0; i < set->count; i++)
		free(set->results[i].facts);
	free(set->results);
}

/* Replaces the known results by those of a listing. A result never changes, so its facts remain valid. */
static void
replace_results(struct result_set *set, const struct listed_result *results, int count)
{
	struct known_result *known = xcalloc((size_t)count + 1, sizeof *known);

	for (int i = 0; i < count; i++) {
		struct known_result *old = result_set_find(set, results[i].node->task.token);

		memcpy(known[i].token, results[i].node->task.token, sizeof known[i].token);
		if (!old)
			continue;
		known[i].facts = old->facts;
		old->facts = NULL;
	}
	free_results(set);
	set->results = known;
	set->count = count;
}

static void
count_results(struct result_set *set, const struct listed_result *results)
{
	int open_failures = 0;

	set->job_count = 0;
	for (int i = 0; i < RESULT_GROUPS; i++)
		set->groups[i].count = set->groups[i].visited = set->groups[i].sampled = 0;
	for (int i = 0; i < set->count; i++) {
		struct known_result *known = &set->results[i];

		known->group = find_group(set->queue, &results[i]);
		known->job = -1;
		set->groups[known->group].count++;
		open_failures += results[i].open_failure;
		if (known->group == GROUP_MEMBERS || known->group == GROUP_FAILED_MEMBERS)
			known->job = add_member(set, known->token, known->group == GROUP_MEMBERS);
	}
	if (open_failures < set->failures.open_count)
		result_set_forget_failures(set);
	set->failures.open_count = open_failures;
}

static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct result_set *set = read->owner;

	if (reply->rc != RC_OK) {
		finish_measurement(tree, set, false);
		return;
	}
	/* Otherwise a job that is new in the listing could hide the end of another. */
	result_set_update_kept(tree->leader, set);
	int count;
	const struct listed_result *results = sweep_list_results(&tree->plan->arena, reply, &count);

	replace_results(set, results, count);
	set->listed_pzxid = reply->stat.pzxid;
	set->listed_children = reply->stat.children;
	set->label_count = reply_count_children(reply, NODE_LABEL);
	count_results(set, results);
	if (!reuse_stamp_size(set))
		start_samples(tree, set, results);
	if (set->samples_left == 0)
		finish_measurement(tree, set, true);
}

static void
take_stamp(struct result_set *set, const struct zk_reply *reply)
{
	const struct segment *segment = segment_find(set->queue, set->seg);

	set->stat = reply->stat;
	if (reply->bad)
		set->stamp = (struct rec_stamp){ .removing = reply->stat.version > 1 };
	else
		set->stamp = reply->record.stamp;
	if (set->state != SET_COMPLETE)
		set->stamp.removing = false;
	if (set->stamp.since_ms == 0)
		set->stamp.since_ms = segment ? segment->closed_ms : reply->stat.mtime_ms;
	set->since_ms = MAX(set->since_ms, set->stamp.since_ms);
	/* If fewer keepers are found than the previous leader has recorded, one of them has just ended. */
	if (set->listed_pzxid == 0)
		set->keepers = set->stamp.keepers;
}

static void
on_stamp_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct result_set *set = read->owner;

	if (reply->rc != RC_OK) {
		finish_measurement(tree, set, false);
		return;
	}
	take_stamp(set, reply);
	if (reply->stat.children == 0 && set->count + set->label_count == 0)
		set->listed_pzxid = reply->stat.pzxid;
	/* ClickHouse Keeper does not change the pzxid when a child is deleted. */
	if (reply->stat.pzxid == set->listed_pzxid && reply->stat.children == set->listed_children) {
		finish_measurement(tree, set, true);
		return;
	}
	set->read = start_read(tree, set, REQ_LIST, read->node, on_listed);
	read_free(tree, read);
}

void
result_set_measure(struct dispatcher *d, struct result_set *set)
{
	assert(set->measure != MEASURE_RUNNING && set->on_measured);
	set->measure = MEASURE_RUNNING;
	set->state = find_state(set);
	set->tasks_gone = count_ended_tasks(set);
	set->read = start_read(d->tree, set, REQ_GET, node_of_segment(NODE_DONE_SEG, set->queue->name, set->seg),
	    on_stamp_read);
}

void
result_set_free(struct dispatcher *d, struct result_set *set)
{
	free_reads(d->tree, set);
	free(set->jobs);
	free_results(set);
	free(set);
}
