/* SPDX-License-Identifier: Apache-2.0 */
/*
 * results.c: searches the results.
 *
 * Tasks of any segment can end at any time, so segment numbers do not order the results. However, no child of a znode
 * is newer than its pzxid. A search for the newest results therefore reads the parents in that order, and holds each
 * match back until the unread parents can only have older ones.
 *
 * A search lists the parents, done/<seg>, and takes the results whose names allow a match as candidates. For a batch of
 * parents at a time, it reads the candidates that have no summary yet, and applies the filter to the summaries. The
 * matches are then sorted, completed and passed on in pages.
 */
#include "config.h"

#include "lib/reader/results.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "core/model/error_line.h"
#include "core/model/retry.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/util/date.h"
#include "lib/handle/handle.h"
#include "lib/handle/parse.h"
#include "lib/reader/describe.h"
#include "lib/reader/members.h"
#include "lib/reader/retry_key.h"

/* Each batch of results waits for round trips, so batches grow from a size for short lists to one for long searches. */
#define BATCH_MIN 100
#define BATCH_MAX 4000
/* The most matches that are held back with their objects, of several kB each. Further ones are read a second time. */
#define OBJECTS_MAX 10000
#define HELD_DIVISOR 8 /* their definitions may take this part of the memory of a call */
#define PAGE_MAX 1000  /* matches that are completed together; they fit in memory even with a large environment each */
/* The handle forgets the summaries that no search has used for this long, such as those of removed segments. */
#define SUMMARIES_KEPT_MS 600000
#define PROGRESS_MS 500 /* the interval between progress items, and the time before the first */

#define COMPARE(one, other) (((one) > (other)) - ((one) < (other)))

struct summary_entry {
	UT_hash_handle hh;
	char token[TOKEN_MAX + 1];
	struct result_summary summary;
};

/* The summaries of the children of one done/<seg>. */
struct summary_set {
	UT_hash_handle hh;
	char key[2 * ID_MAX];
	struct summary_entry *entries;
	int users; /* searches that point to it */
	int64_t used_ms;
	struct arena arena;
};

/* A result whose name and label allow a match. */
struct candidate {
	char token[TOKEN_MAX + 1];
	bool certain;          /* it matches, whatever its record contains */
	bool retried;          /* it has LABEL_RETRIED */
	struct parent *parent; /* set when its batch is read */
};

/* A done/<seg> that has candidates. */
struct parent {
	struct node node;
	int64_t changed_zxid;
	int first, count; /* in the candidates of the scan */
	struct summary_set *set;
};

struct scan {
	struct result_search *search;
	struct summary_set **sets; /* those of the handle, or private ones */
	struct task_id *segments;  /* SEARCH_BY_ID lists them one at a time; their tokens are empty */
	int segment_count, segment_room;
	struct parent *parents;
	int parent_count, parent_room;
	struct candidate *candidates;
	int candidate_count, candidate_room;
	struct found_result *matches; /* not passed on yet */
	int match_count, match_room;
	json_t *dismissals;             /* by queue: a set of tokens */
	int64_t too_old_zxid;           /* this zxid is known to precede filter->since_ms */
	int64_t unread_zxid, unread_ms; /* no result of the parents after the current batch is newer than these */
	uint64_t held_bytes;            /* of the definitions from describe_early() */
	uint64_t definition_bytes;      /* since the last page; see call_count_definition() */
};

/* ---- summaries ---- */

static void
free_unused_sets(struct summary_set **sets, int64_t before_ms)
{
	struct summary_set *set, *next;

	HASH_ITER (hh, *sets, set, next) {
		if (set->users || set->used_ms >= before_ms)
			continue;
		HASH_DEL(*sets, set);
		HASH_CLEAR(hh, set->entries);
		arena_free(&set->arena);
		free(set);
	}
}

static void
free_summaries(struct zkq *handle)
{
	free_unused_sets(&handle->summaries, NEVER);
}

/* The key includes the czxid and the last restore, because an import or a restore can replace results. */
static struct summary_set *
use_set(struct scan *scan, const struct zk_reply *listing)
{
	struct summary_set *set;
	char key[sizeof set->key];

	snprintf(key, sizeof key, "%s.%u.%lld.%lld", listing->node.queue, listing->node.seg,
	    (long long)listing->stat.czxid, (long long)zk_keys(link_zk(scan->search->call->handle->link))->restored_ms);
	HASH_FIND_STR(*scan->sets, key, set);
	if (!set) {
		set = xcalloc(1, sizeof *set);
		strcpy(set->key, key);
		HASH_ADD_STR(*scan->sets, key, set);
	}

	set->users++;
	set->used_ms = link_now_ms();
	return set;
}

static const struct result_summary *
find_summary(const struct candidate *candidate)
{
	const struct summary_entry *entry;

	HASH_FIND_STR(candidate->parent->set->entries, candidate->token, entry);
	return entry ? &entry->summary : NULL;
}

static void
summarize_attempts(struct arena *arena, struct result_summary *summary, const struct rec_result *result)
{
	summary->last = attempt_of(result->attempt, ATTEMPT_FAILED, summary->facts.worker, &result->outcome);
	summary->last.ended_wall_ms = summary->facts.time_ms;
	summary->last.reason = NULL;
	summary->last.error_line = arena_string(arena, result_error_line(arena, result));
	if (summary->last.error_line)
		summary->facts.error_hash = error_hash(summary->last.error_line, arena_alloc(arena, ERROR_HASH_SIZE));
	summary->earlier_count = result->attempt_count;
	summary->earlier = arena_alloc(arena, (size_t)result->attempt_count * sizeof *summary->earlier);
	for (int i = 0; i < result->attempt_count; i++) {
		summary->earlier[i] = result->attempts[i];
		summary->earlier[i].reason = NULL;
		summary->earlier[i].worker = arena_string(arena, result->attempts[i].worker);
		summary->earlier[i].error_line = arena_string(arena, result->attempts[i].error_line);
	}
}

void
summarize_result(struct arena *arena, const struct zk_reply *reply, struct result_summary *summary)
{
	const struct rec_result *result = &reply->record.result;
	struct task_facts *facts = &summary->facts;

	summary->created_zxid = reply->stat.czxid;
	summary->created_ms = facts->time_ms = reply->stat.ctime_ms;
	if (reply->bad) {
		facts->state = "unknown";
		return;
	}

	json_auto_t *definition = result->task ? parse_json(result->task, 0, NULL) : NULL;

	summary->state = result->outcome.state;
	summary->has_skipped = result->job && result->job->counts[STATE_SKIPPED] > 0;
	if (task_state_is_failure(summary->state))
		summary->stage = job_name_stage_member(arena, definition);
	if (result->scheduled_time)
		date_parse_time(result->scheduled_time, &summary->scheduled_ms);
	facts->state = task_state_word(summary->state);
	facts->is_job = result->job != NULL;
	facts->name = arena_string(arena, result->name);
	facts->worker = arena_string(arena, result->worker);
	facts->schedule = arena_string(arena, result->schedule ? result->schedule : get_string(definition, "schedule"));
	facts->submitter = arena_string(arena, result->submitter ? result->submitter : get_string(definition, "by"));
	facts->person = arena_string(arena, result->person);
	if (result->outcome.ended_wall_ms)
		facts->time_ms = result->outcome.ended_wall_ms;
	else if (result->at_wall_ms)
		facts->time_ms = result->at_wall_ms;
	summarize_attempts(arena, summary, result);
}

static void
add_summary(struct summary_set *set, const struct zk_reply *reply)
{
	struct summary_entry *entry = arena_alloc(&set->arena, sizeof *entry);

	strcpy(entry->token, reply->node.task.token);
	HASH_ADD_STR(set->entries, token, entry);
	summarize_result(&set->arena, reply, &entry->summary);
}

/* ---- listings ---- */

/* Narrows the bounds of the scan with the time of one transaction. */
static void
learn_time(struct scan *scan, int64_t zxid, int64_t time_ms)
{
	if (time_ms < scan->search->filter->since_ms)
		scan->too_old_zxid = MAX(scan->too_old_zxid, zxid);
	if (zxid >= scan->unread_zxid)
		scan->unread_ms = MIN(scan->unread_ms, time_ms);
}

/*
 * Records a segment or result that this client may not read. It is not an error, because a team or a worker can create
 * such a znode with any ACL, which must not break the lists of other users.
 */
static void
skip_denied(struct result_search *search, const struct node *node)
{
	if (search->unreadable && !json_object_get(search->unreadable, node->queue))
		put_format(search->unreadable, node->queue, "done/%u%s%s", (unsigned)node->seg,
		    node->task.token[0] ? "/" : "", node->task.token);
}

/* label is as of result_label(). */
static enum name_match
evaluate_name(const struct result_search *search, const struct node *node, uint32_t label)
{
	if (search->kind != SEARCH_FAILURES)
		return filter_evaluate_name(search->filter, node, label);
	return label == LABEL_NONE || label == STATE_SKIPPED ? MATCH_NO : MATCH_MAYBE;
}

static void
add_candidates(struct scan *scan, const struct zk_reply *reply)
{
	json_auto_t *labels = json_object();
	json_auto_t *retries = json_object();
	json_t *dismissals = json_object_get(scan->dismissals, reply->node.queue);
	const int first = scan->candidate_count;

	EACH_CHILD (child, reply, NODE_LABEL) {
		if (child->state == LABEL_RETRIED)
			put_bool(retries, child->task.token, true);
		else if (child->state == LABEL_DISMISSED)
			put_int(dismissals, child->task.token, child->state);
		else
			put_int(labels, child->task.token, child->state);
	}

	EACH_CHILD (child, reply, NODE_RESULT) {
		const int64_t label = get_int(labels, child->task.token, LABEL_NONE);
		const enum name_match match = evaluate_name(scan->search, child, (uint32_t)label);

		if (match == MATCH_NO)
			continue;
		struct candidate *added =
		    array_add(&scan->candidates, &scan->candidate_count, &scan->candidate_room, sizeof *added);
		strcpy(added->token, child->task.token);
		added->retried = get_bool(retries, child->task.token);
		added->certain = match == MATCH_YES && !(added->retried && scan->search->filter->latest_tries);
	}

	learn_time(scan, reply->stat.mzxid, reply->stat.mtime_ms);
	if (scan->candidate_count == first)
		return;
	struct parent *parent = array_add(&scan->parents, &scan->parent_count, &scan->parent_room, sizeof *parent);
	*parent = (struct parent){
		.node = reply->node,
		.changed_zxid = reply->stat.pzxid,
		.first = first,
		.count = scan->candidate_count - first,
		.set = use_set(scan, reply),
	};
}

static void
on_listing(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	struct result_search *search = scan->search;

	if (reply->node.kind == NODE_DONE_SEG) {
		if (reply->rc == RC_OK)
			add_candidates(scan, reply);
		else if (reply->rc == RC_NOAUTH)
			skip_denied(search, &reply->node);
		return;
	}

	search->denied |= reply->rc == RC_NOAUTH;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind == NODE_FOREIGN || !filter_allows_id(search->filter, child->queue, child->seg, NULL))
			continue;
		if (search->kind == SEARCH_BY_ID)
			*(struct task_id *)array_add(&scan->segments, &scan->segment_count, &scan->segment_room,
			    sizeof *scan->segments) = task_id_of(child->queue, child->seg, "");
		else
			plan_list(&search->call->plan, 0, 0, *child, false);
	}
}

static int
compare_parents(const void *a, const void *b, void *context)
{
	const struct parent *one = a;
	const struct parent *other = b;
	const struct result_search *search = context;
	const int by_queue = strcmp(one->node.queue, other->node.queue);

	if (search->kind == SEARCH_AS_STORED)
		return by_queue ? by_queue : COMPARE(one->node.seg, other->node.seg);
	/* A flood of failures must not use up the budget before the rare ones are read. */
	if (search->kind == SEARCH_FAILURES && one->count != other->count)
		return COMPARE(one->count, other->count);
	return COMPARE(other->changed_zxid, one->changed_zxid);
}

static int
list_parents(struct scan *scan)
{
	struct result_search *search = scan->search;

	EACH_ITEM (queue, search->queues) {
		put_value(scan->dismissals, json_string_value(queue), json_object());
		plan_list(&search->call->plan, 0, 0, node_of_queue(NODE_DONE_ALL, json_string_value(queue)), false);
	}

	const int error = call_read(search->call, on_listing, scan);

	if (scan->parent_count)
		qsort_r(scan->parents, (size_t)scan->parent_count, sizeof *scan->parents, compare_parents, search);
	return error;
}

/* ---- reading ---- */

static struct found_result
result_of(const struct candidate *candidate)
{
	const struct node *parent = &candidate->parent->node;

	return (struct found_result){ .id = task_id_of(parent->queue, parent->seg, candidate->token),
		.retried = candidate->retried,
		.summary = find_summary(candidate) };
}

static void
fetch_result(struct zkq_call *call, int index, const struct found_result *result)
{
	plan_get(&call->plan, 0, (uint64_t)index, node_result(&result->id), REC_RESULT, false);
}

/* The dismissal of a job covers its members, which may be in other segments. */
static bool
is_dismissed(const struct scan *scan, const struct task_id *id)
{
	const json_t *tokens = json_object_get(scan->dismissals, id->queue);
	char job[TOKEN_MAX + 1];

	return json_object_get(tokens, id->token) ||
	    (token_is_member(id->token, job, NULL) && json_object_get(tokens, job));
}

/* Returns a new object for a match that is held back, or NULL if it must be read a second time. */
static json_t *
describe_early(struct scan *scan, const struct zk_reply *reply)
{
	if (scan->match_count == 0)
		scan->held_bytes = 0;
	if (scan->match_count >= OBJECTS_MAX ||
	    scan->held_bytes > scan->search->call->handle->call_memory / HELD_DIVISOR)
		return NULL;
	json_t *task = describe_ended(reply);
	scan->held_bytes += estimate_memory(json_object_get(task, "task"));
	return task;
}

/* Keeps the result if it matches. reply has its record, or is NULL. */
static void
examine(struct scan *scan, struct found_result result, const struct zk_reply *reply)
{
	struct result_search *search = scan->search;
	char id[ID_MAX + 1];

	assert(result.summary);
	search->examined++;
	learn_time(scan, result.summary->created_zxid, result.summary->created_ms);
	if (!filter_matches_facts(search->filter, &result.summary->facts))
		return;
	if (search->filter->latest_tries && result.retried && result.summary->facts.is_job)
		return;
	id_write(&result.id, id);
	result.dismissed = is_dismissed(scan, &result.id);
	if (json_object_get(search->excluded, id) || (result.dismissed && search->filter->not_dismissed))
		return;
	search->matching++;
	if (search->wanted == 0)
		return;
	if (reply && search->kind != SEARCH_FAILURES)
		result.task = describe_early(scan, reply);
	struct found_result *match = array_add(&scan->matches, &scan->match_count, &scan->match_room, sizeof *match);
	*match = result;
}

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	const struct candidate *candidate = &scan->candidates[reply->arg];

	if (reply->rc == RC_NOAUTH) {
		skip_denied(scan->search, &reply->node);
		scan->search->budget++; /* it gets no summary, and must not keep later searches from advancing */
	}

	if (reply->rc != RC_OK)
		return;
	if (!find_summary(candidate))
		add_summary(candidate->parent->set, reply);
	examine(scan, result_of(candidate), reply);
}

/* Examines each candidate of a parent, or requests it, or only counts it. */
static void
visit_parent(struct scan *scan, struct parent *parent)
{
	struct result_search *search = scan->search;
	const bool satisfied = search->wanted == 0 && !search->count_all;

	for (int i = parent->first; i < parent->first + parent->count; i++) {
		scan->candidates[i].parent = parent;
		const struct found_result result = result_of(&scan->candidates[i]);

		if (satisfied && scan->candidates[i].certain) {
			search->matching++;
		} else if (result.summary) {
			examine(scan, result, NULL);
		} else if (satisfied || search->budget == 0) {
			search->unexamined++;
		} else {
			search->budget--;
			fetch_result(search->call, i, &result);
		}
	}
}

/* ---- passing on ---- */

static void
on_detail(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	struct found_result *match = &scan->matches[reply->arg];

	if (reply->node.kind == NODE_LABEL) {
		const struct task_id retried_as = retry_key_read(reply, &match->id);

		put_id(match->task, "retried_as", &retried_as);
	} else if (reply->rc == RC_OK && !scan->search->call->failure) {
		match->task = describe_ended(reply);
		call_count_definition(scan->search->call, match->task, &scan->definition_bytes);
	}
}

/* Completes the objects of the matches. One that retention has removed meanwhile gets none. */
static int
read_details(struct scan *scan, int count)
{
	struct zkq_call *call = scan->search->call;
	const struct found_result *matches = scan->matches;

	for (int i = 0; i < count; i++)
		if (!matches[i].task)
			fetch_result(call, i, &matches[i]);
	const int error = call_read(call, on_detail, scan);

	scan->definition_bytes = 0;
	if (error != ZKQ_OK)
		return error;

	for (int i = 0; i < count; i++)
		if (matches[i].task && matches[i].retried)
			retry_label_fetch(&call->plan, (uint64_t)i, &matches[i].id);
	return call_read(call, on_detail, scan);
}

/* The results of one transaction have the same zxid. */
static int
compare_creation(const struct found_result *one, const struct found_result *other)
{
	if (one->summary->created_zxid != other->summary->created_zxid)
		return COMPARE(one->summary->created_zxid, other->summary->created_zxid);
	return strverscmp(one->id.token, other->id.token);
}

int
compare_tied_ids(const struct task_id *one, const struct task_id *other)
{
	const int by_queue = strcmp(one->queue, other->queue);

	if (by_queue)
		return by_queue;
	if (one->seg != other->seg)
		return COMPARE(other->seg, one->seg);
	return strverscmp(other->token, one->token);
}

static int
compare_newest_first(const void *a, const void *b, void *context)
{
	const struct result_search *search = context;
	const struct found_result *one = a;
	const struct found_result *other = b;

	if (one->summary->facts.time_ms != other->summary->facts.time_ms)
		return COMPARE(other->summary->facts.time_ms, one->summary->facts.time_ms);
	return search->breaks_ties_by_id ? compare_tied_ids(&one->id, &other->id) : compare_creation(other, one);
}

static int
compare_as_stored(const void *a, const void *b)
{
	const struct found_result *one = a;
	const struct found_result *other = b;
	const int by_queue = strcmp(one->id.queue, other->id.queue);

	if (by_queue)
		return by_queue;
	if (one->id.seg != other->id.seg)
		return COMPARE(one->id.seg, other->id.seg);
	return compare_creation(one, other);
}

static int
compare_ids(const void *a, const void *b)
{
	return filter_compare_ids(a, b);
}

static int
compare_matches_by_id(const void *a, const void *b)
{
	return filter_compare_ids(&((const struct found_result *)a)->id, &((const struct found_result *)b)->id);
}

/* Passes on the first count matches, and removes them. */
static int
pass_page(struct scan *scan, int count)
{
	struct result_search *search = scan->search;
	const bool with_objects = search->kind != SEARCH_FAILURES;

	assert(count <= scan->match_count && count <= search->wanted);
	if (with_objects) {
		const int error = read_details(scan, count);

		if (error != ZKQ_OK)
			return error;
	}

	for (const struct found_result *match = scan->matches; match < scan->matches + count; match++) {
		const bool is_removed = with_objects && !match->task;
		const bool is_excluded = search->filter->not_retried && get_string(match->task, "retried_as");

		if (is_removed || is_excluded) {
			search->matching--;
		} else {
			search->wanted--;
			search->each(search->context, match);
		}
		json_decref(match->task);
	}

	scan->match_count -= count;
	memmove(scan->matches, scan->matches + count, (size_t)scan->match_count * sizeof *scan->matches);
	return ZKQ_OK;
}

/* Passes on the matches that have ended at or after since_ms, as far as they are wanted. */
static int
pass_matches(struct scan *scan, int64_t since_ms)
{
	int error = ZKQ_OK;
	int ready = 0;

	for (int i = 0; i < scan->match_count; i++)
		ready += scan->matches[i].summary->facts.time_ms >= since_ms;
	if (ready == 0 || scan->search->wanted == 0)
		return ZKQ_OK;

	if (scan->search->kind == SEARCH_NEWEST_FIRST)
		qsort_r(scan->matches, (size_t)scan->match_count, sizeof *scan->matches, compare_newest_first,
		    scan->search);
	else
		qsort(scan->matches, (size_t)scan->match_count, sizeof *scan->matches,
		    scan->search->kind == SEARCH_BY_ID ? compare_matches_by_id : compare_as_stored);
	while (error == ZKQ_OK && ready && scan->search->wanted) {
		const int count = (int)MIN(MIN(ready, PAGE_MAX), scan->search->wanted);

		error = pass_page(scan, count);
		ready -= count;
	}
	return error;
}

/* ---- the search ---- */

/* Reads the parents from *next on until they have about size candidates, and passes on what is in order. */
static int
search_batch(struct scan *scan, int *next, int size)
{
	int end = *next;

	while (end < scan->parent_count && size > 0)
		size -= scan->parents[end++].count;
	const bool holds_back = scan->search->kind == SEARCH_NEWEST_FIRST && end < scan->parent_count;

	if (holds_back)
		scan->unread_zxid = scan->parents[end].changed_zxid;
	for (; *next < end; ++*next)
		if (scan->parents[*next].changed_zxid > scan->too_old_zxid)
			visit_parent(scan, &scan->parents[*next]);
	const int error = call_read(scan->search->call, on_result, scan);

	if (error != ZKQ_OK)
		return error;
	if (!holds_back)
		return pass_matches(scan, INT64_MIN);
	/* An unread result of the same millisecond may have the id that comes first. */
	if (scan->search->breaks_ties_by_id && scan->unread_ms != NEVER)
		return pass_matches(scan, scan->unread_ms + 1);
	return pass_matches(scan, scan->unread_ms);
}

static int
search_parents(struct scan *scan)
{
	const struct result_search *search = scan->search;
	int64_t progress_ms = link_now_ms() + PROGRESS_MS;
	int size = BATCH_MIN;
	int next = 0;
	int error = list_parents(scan);

	while (error == ZKQ_OK && next < scan->parent_count) {
		if (search->shows_progress && link_now_ms() >= progress_ms) {
			call_emit(search->call,
			    json_pack("{s{sI si}}", "progress", "znodes", (json_int_t)search->examined, "total",
				scan->candidate_count));
			progress_ms = link_now_ms() + PROGRESS_MS;
		}
		error = search_batch(scan, &next, size);
		size = MIN(2 * size, BATCH_MAX);
	}
	return error;
}

static int
compare_tokens(const void *a, const void *b)
{
	return strverscmp(((const struct candidate *)a)->token, ((const struct candidate *)b)->token);
}

/* Reads the candidates of a parent in the order of their ids, in slices that grow while too few of them match. */
static int
search_slices(struct scan *scan, const struct parent *parent)
{
	struct result_search *search = scan->search;
	struct parent slice = *parent;
	const int end = parent->first + parent->count;
	int error = ZKQ_OK;

	qsort(scan->candidates + parent->first, (size_t)parent->count, sizeof *scan->candidates, compare_tokens);
	for (; error == ZKQ_OK && search->wanted > 0 && slice.first < end; slice.first += slice.count) {
		slice.count = (int)MIN(end - slice.first, MAX(search->wanted, search->examined - search->matching));
		visit_parent(scan, &slice);
		error = call_read(search->call, on_result, scan);
		if (error == ZKQ_OK)
			error = pass_matches(scan, INT64_MIN);
	}
	return error;
}

static int
search_by_id(struct scan *scan)
{
	struct result_search *search = scan->search;
	int error = list_parents(scan);

	if (scan->segment_count > 0)
		qsort(scan->segments, (size_t)scan->segment_count, sizeof *scan->segments, compare_ids);
	for (int i = 0; error == ZKQ_OK && search->wanted > 0 && i < scan->segment_count; i++) {
		const struct task_id *segment = &scan->segments[i];
		const int index = scan->parent_count;

		plan_list(&search->call->plan, 0, 0, node_of_segment(NODE_DONE_SEG, segment->queue, segment->seg),
		    false);
		error = call_read(search->call, on_listing, scan);
		if (error == ZKQ_OK && index < scan->parent_count &&
		    scan->parents[index].changed_zxid > scan->too_old_zxid)
			error = search_slices(scan, &scan->parents[index]);
	}
	return error;
}

static void
free_scan(struct scan *scan)
{
	for (int i = 0; i < scan->match_count; i++)
		json_decref(scan->matches[i].task);
	for (int i = 0; i < scan->parent_count; i++) {
		assert(scan->parents[i].set->users > 0);
		scan->parents[i].set->users--;
	}
	json_decref(scan->dismissals);
	free(scan->matches);
	free(scan->candidates);
	free(scan->parents);
	free(scan->segments);
}

int
search_results(struct result_search *search)
{
	struct zkq_call *call = search->call;
	const bool uses_cache = call->source != READ_DIRECT;
	struct summary_set *private_sets = NULL;
	struct scan scan = { .search = search,
		.sets = uses_cache ? &call->handle->summaries : &private_sets,
		.dismissals = json_object(),
		.unread_zxid = INT64_MAX,
		.unread_ms = NEVER };

	assert(search->wanted >= 0 && search->budget >= 0);
	call->handle->free_summaries = free_summaries;
	const int error = search->kind == SEARCH_BY_ID ? search_by_id(&scan) : search_parents(&scan);

	/* The next round of a watch continues the search. */
	if (search->budget == 0 && search->unexamined > 0)
		call->watch_fired = true;

	free_scan(&scan);
	free_unused_sets(scan.sets, uses_cache ? link_now_ms() - SUMMARIES_KEPT_MS : NEVER);
	return error;
}
