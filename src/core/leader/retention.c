/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retention.c: removes results that exceed the queue's limits on age, number and size, oldest first. Also removes old
 * idempotency keys and entries of moved/.
 *
 * Most results belong to deleted segments, whose done/<seg> is removed as a whole. However, a single task that is held,
 * or that starts next week, keeps its segment alive, and must not keep the other results with it. Results are therefore
 * also removed from a closed segment in which most tasks have ended, but its done/<seg> stays.
 *
 * When a limit on number or size is reached, the results of a burst are removed before older ones from quiet periods.
 * Otherwise one large batch would replace the history of a whole week. The timestamps of done/<seg> identify a burst
 * without further reads.
 *
 * Results whose files an unfinished task is to receive (CONDITION_KEEP) are exempt from the limits of the queue, and do
 * not count towards them. Only the memory budget can remove them, because any team can write such a condition.
 *
 * Open failures, which have been neither retried nor dismissed, stay when the other results of their segment go. They
 * then count towards bounds of their own. Only labels decide which failures are open, so a new leader finds them by
 * sweeping the segment again.
 *
 * done/<seg> is "stamped" with the number and size of its results when the segment is deleted (data version 1). It is
 * "marked" (data version 2 or more) before any child of it is deleted, so that a submitter resolving an unknown outcome
 * can distinguish "never accepted" from "already removed". For how ages are measured, see core/tree/clock.h.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/leader/sweep.h"
#include "core/leader/txn.h"
#include "core/model/numbers.h"
#include "core/tree/awaited.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/util/alloc.h"

#define PASS_MS 5000 /* the interval between checks of the results */
/* the interval between checks of moved/ and keys, which take turns */
#define SIDE_PASS_MS (15 * 60 * 1000)
#define RESULT_BYTES 500 /* the assumed size of a result when no sample is available */
#define REVIEW_MS 100    /* added for each segment with open failures to the interval between checks of their labels */
#define STUCK_MS (10 * 60 * 1000) /* the retry delay after a failed removal */
#define FRESH_MS 10000 /* the minimum lifetime of a result in a live segment, so that waiting clients can read it */
/*
 * A segment that was in use for this long is from a quiet period, not from a burst of tasks. A week of such
 * segments fits into the default limits.
 */
#define QUIET_SPAN_MS (3600 * 1000)
#define EARLY_WARNING_MS (3600 * 1000) /* the minimum interval between warnings that results are removed early */

#define REMOVALS_MAX 16 /* ranges of segments in the data of done */

/* The results in done/<seg>, for a segment that has been deleted or that only a few tasks keep alive. */
struct old_results {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct read *stamp;
	bool in_tree, read;
	bool removing;
	int32_t version; /* data version of done/<seg>: 0 = no totals written yet, 2 or more = marked for removal */
	int64_t count, bytes;
	int64_t zxid, time_ms; /* the last write to the data of done/<seg> */
	int64_t not_before_ms;
	bool quiet;     /* the segment was in use for QUIET_SPAN_MS or longer */
	bool kept;      /* an unfinished task has a CONDITION_KEEP for the segment; set by find_kept_results() */
	bool by_age;    /* for a live segment: remove only the results that exceed the age limit */
	bool live;      /* the segment still exists */
	uint32_t tasks; /* if live: the segment's number of tasks when count was read */
	struct swept_failures failures; /* those that the last sweep has left */
	bool evicted;                   /* the next sweep removes open failures too, because they exceed their bounds */
};

enum side {
	SIDE_MOVED,
	SIDE_KEYS,
	SIDES
};

struct retention {
	struct queue *queue;
	struct read *done_list;
	struct read *side_lists[SIDES];
	struct old_results *old;
	struct sweep *sweep;
	struct old_results *removing; /* the results whose removal is in progress */
	uint32_t reading;             /* the number of pending reads of the data of done/<seg> znodes */
	bool marking, passing;
	int64_t pass_at_ms, side_at_ms, review_at_ms, warn_at_ms;
	enum side side;
	uint32_t lowest; /* the lowest segment with tasks or results; entries of moved/ for lower ones are removed */
	enum side sweeping;
	uint32_t turns[SIDES]; /* the next shard of moved/, and the next parent znode of keys, to sweep */
	struct removal {
		uint32_t first, last;
		const char *limit; /* NULL = unused */
	} removals[REMOVALS_MAX];  /* the newest first */
};

static bool
retention_busy(const struct retention *retention)
{
	return retention->sweep || retention->marking || retention->reading;
}

/* ---- memory budget ---- */

/*
 * Returns whether this queue must remove results to save memory. Results may use the part of the budget that tasks
 * leave, but at least a fifth. Only the queue with the largest share removes any.
 */
static bool
results_over_budget(const struct dispatcher *d, const struct queue *queue)
{
	int64_t results = 0, left = d->tree_bytes - d->rules.memory_budget.tasks_bytes;

	for (const struct queue *other = d->tree->queues; other; other = other->hh.next) {
		assert(other->rules->retention.state || !other->rules->retention.results_bytes);
		results += other->rules->retention.results_bytes;
		if (other->rules->retention.results_bytes > queue->rules->retention.results_bytes)
			return false;
	}
	return results > (left > d->tree_bytes / 5 ? left : d->tree_bytes / 5);
}

/*
 * Returns whether this queue must give up open failures to save memory. They may use a quarter of the budget. Only the
 * queue with the largest share gives up any.
 */
static bool
failures_over_budget(const struct dispatcher *d, const struct queue *queue)
{
	int64_t bytes = 0;

	for (const struct queue *other = d->tree->queues; other; other = other->hh.next) {
		bytes += other->rules->retention.failure_bytes;
		if (other->rules->retention.failure_bytes > queue->rules->retention.failure_bytes)
			return false;
	}
	return bytes > d->tree_bytes / 4;
}

/* ---- results ---- */

/*
 * Returns the segment if it accepts no more tasks and holds fewer than half of the tasks that fit into it; otherwise
 * NULL.
 */
static const struct segment *
lingering_segment(const struct queue *queue, uint32_t seg)
{
	const struct segment *segment = segment_find(queue, seg);

	return segment && segment->final && !segment->gone && segment->task_count < SEGMENT_SIZE / 2 ? segment : NULL;
}

/*
 * Returns the number of ordinary results, including those of tasks that have ended in a live segment since it was read.
 */
static int64_t
count_results(const struct old_results *old)
{
	const struct segment *segment = old->live ? segment_find(old->queue, old->seg) : NULL;

	return old->count - old->failures.count +
	    (segment && segment->task_count < old->tasks ? old->tasks - segment->task_count : 0);
}

/* Returns whether the number of results is known, and there is something to remove. */
static bool
is_counted(const struct old_results *old)
{
	return old->read && (old->live ? count_results(old) > 0 : old->version >= 1 && !old->failures.count);
}

/* Makes the next pass read done/<seg> again. */
static void
reread_results(struct dispatcher *d, struct old_results *old)
{
	old->read = false;
	read_free(d->tree, old->stamp);
	old->stamp = NULL;
}

static void
free_results(struct dispatcher *d, struct retention *retention, struct old_results *old)
{
	assert(!old->stamp || old->read || retention->reading > 0);
	if (old->stamp && !old->read)
		retention->reading--;
	read_free(d->tree, old->stamp);
	HASH_DEL(retention->old, old);
	if (retention->removing == old)
		retention->removing = NULL;
	free(old);
}

static void expire_results(struct dispatcher *d, struct retention *retention);

static void
on_result_dir_gone(struct dispatcher *d, void *owner, bool gone)
{
	struct retention *retention = owner;
	struct old_results *old = retention->removing;

	assert(retention->sweep);
	if (old) {
		old->failures = sweep_open_failures(retention->sweep);
		old->evicted = false;
	}
	sweep_free(d, retention->sweep);
	retention->sweep = NULL;
	retention->removing = NULL;
	if (old && old->live && !gone) {
		/* some results were too new to remove */
		old->not_before_ms = d->now_ms + (old->by_age ? STUCK_MS : 2 * FRESH_MS);
		reread_results(d, old);
	} else if (old && gone) {
		plan_note(d->plan, NOTE_INFO, "queue %s: %lld results of segment %u removed", retention->queue->name,
		    (long long)old->count, old->seg);
		free_results(d, retention, old);
	} else if (old && old->failures.count) {
		plan_note(d->plan, NOTE_DEBUG, "queue %s: results of segment %u removed, except for %d open failures",
		    retention->queue->name, old->seg, old->failures.count);
	} else if (old) {
		old->not_before_ms = d->now_ms + STUCK_MS;
		plan_note(d->plan, NOTE_WARNING, "queue %s: cannot remove the results of segment %u; retrying later",
		    retention->queue->name, old->seg);
	}
	expire_results(d, retention);
}

/*
 * Sweep test: returns whether a result exceeds the age limit. In a live segment, results can be much newer than their
 * parent.
 */
static bool
result_is_old(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	const struct retention *retention = owner;

	return clock_is_old(d->tree, reply->stat.mzxid, reply->stat.mtime_ms, retention->queue->retain_age_ms);
}

/*
 * Sweep test: returns whether a result is at least FRESH_MS old. Tasks of a live segment keep ending during the sweep,
 * and clients may be waiting to read the newest results.
 */
static bool
result_is_settled(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	(void)owner;
	return clock_is_old(d->tree, reply->stat.mzxid, reply->stat.mtime_ms, FRESH_MS);
}

static void
remove_results(struct dispatcher *d, struct retention *retention, struct old_results *old)
{
	struct sweep_conf conf = { .parent_znode = node_of_segment(NODE_DONE_SEG, retention->queue->name, old->seg),
		.end = on_result_dir_gone,
		.owner = retention,
		.keeps_failures = !old->evicted,
		.keep_parent = old->live };

	assert(!retention->sweep && !retention->marking);
	if (old->by_age)
		conf.test = result_is_old;
	else if (old->live)
		conf.test = result_is_settled;
	retention->removing = old;
	retention->sweep = sweep_new(d, &conf);
}

static void
on_marked(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct retention *retention = txn->owner;
	struct old_results *old = retention->removing;

	assert(retention->marking);
	retention->marking = false;
	retention->removing = NULL;
	if (!old)
		return;
	if (reply->rc == RC_OK) {
		old->version = old->version ? old->version + 1 : 2;
		old->removing = !old->live;
		remove_results(d, retention, old);
		return;
	}
	if (reply->rc == RC_NONODE)
		free_results(d, retention, old);
	else
		reread_results(d, old);
	retention->pass_at_ms = d->now_ms + RETRY_PAUSE_MS;
}

/* Publishes which limit removes the results of a segment, for the message of a client that asks for one. */
static void
record_removal(struct txn *txn, struct retention *retention, struct arena *arena, uint32_t seg, const char *limit)
{
	struct removal *removals = retention->removals;
	const char *list = "";

	if (!removals->limit || strcmp(removals->limit, limit) != 0 || seg < removals->first ||
	    seg > removals->last + 1) {
		memmove(removals + 1, removals, (REMOVALS_MAX - 1) * sizeof *removals);
		*removals = (struct removal){ seg, seg, limit };
	}
	removals->last = MAX(removals->last, seg);
	for (int i = 0; i < REMOVALS_MAX && removals[i].limit; i++)
		list = arena_printf(arena, "%s%s[%u,%u,\"%s\"]", list, i ? "," : "", removals[i].first,
		    removals[i].last, removals[i].limit);
	list = arena_printf(arena, "{\"v\":1,\"removed\":[%s]}", list);
	txn_set(txn, node_of_queue(NODE_DONE_ALL, retention->queue->name), ANY_VERSION,
	    &(struct record){ .kind = REC_BYTES, .bytes = { list, strlen(list) } });
}

static void
retention_mark(struct dispatcher *d, struct retention *retention, struct old_results *old, const char *limit)
{
	assert(!retention_busy(retention));
	assert(old->read && !old->removing);

	const struct node parent_znode = node_of_segment(NODE_DONE_SEG, retention->queue->name, old->seg);
	struct record record = { .kind = REC_STAMP,
		.stamp = {
		    .count = old->count, .bytes = old->bytes, .removing = !old->live, .results_intact = old->live } };
	struct txn *txn = txn_new(d, "mark-results", on_marked, retention);

	txn_set(txn, parent_znode, old->version, &record);
	if (!old->version)
		/* a second write, because the removal mark is a data version of at least 2 */
		txn_set(txn, parent_znode, 1, &record);
	record_removal(txn, retention, &d->plan->arena, old->seg, limit);
	retention->marking = true;
	retention->removing = old;
}

static bool
too_old(const struct dispatcher *d, const struct queue *queue, const struct old_results *old)
{
	return clock_is_old(d->tree, old->zxid, old->time_ms, queue->retain_age_ms);
}

/* Returns whether a dependency or the table of a schedule has yet to learn an outcome from these results. */
static bool
is_needed(const struct dispatcher *d, const struct queue *queue, const struct old_results *old)
{
	return awaited_needs(d->tree, queue, old->seg) || schedule_needs_results(queue, old->seg);
}

static void
warn_of_early_removal(struct dispatcher *d, struct retention *retention, const struct old_results *old, int64_t count)
{
	if (d->now_ms < retention->warn_at_ms)
		return;
	retention->warn_at_ms = d->now_ms + EARLY_WARNING_MS;
	plan_note(d->plan, NOTE_WARNING,
	    "queue %s: history is full with %lld results; removing some after %.1f h instead of %.1f h; "
	    "see MEMORY in zkq(7)",
	    retention->queue->name, (long long)count, (double)(d->wall_ms - old->time_ms) / 3600000,
	    (double)retention->queue->retain_age_ms / 3600000);
}

static void
find_kept_results(const struct retention *retention)
{
	const char *previous = "";
	uint32_t first, last;

	for (struct old_results *old = retention->old; old; old = old->hh.next)
		old->kept = false;
	for (const struct condition_znode *znode = retention->queue->keeps; znode; znode = znode->waiting_next) {
		/* Many consecutive tasks often receive from the same source. */
		if (!znode->conditions->task || strcmp(znode->value.text, previous) == 0)
			continue;
		previous = znode->value.text;
		segment_range_parse(previous, &first, &last);
		for (struct old_results *old = retention->old; old; old = old->hh.next)
			old->kept |= old->seg >= first && old->seg <= last && !old->removing;
	}
}

/*
 * Returns the memory that kept results use. Sets *oldest to those of them that would be removed first, or to NULL if
 * none can be removed now.
 */
static int64_t
measure_kept_results(const struct dispatcher *d, const struct retention *retention, struct old_results **oldest)
{
	int64_t bytes = 0;

	*oldest = NULL;
	for (struct old_results *old = retention->old; old; old = old->hh.next) {
		if (!old->kept || !is_counted(old))
			continue;
		bytes +=
		    count_results(old) * ZNODE_BYTES + (old->live ? count_results(old) * RESULT_BYTES : old->bytes);
		if ((!*oldest || old->seg < (*oldest)->seg) && old->not_before_ms <= d->now_ms &&
		    !is_needed(d, retention->queue, old))
			*oldest = old;
	}
	return bytes;
}

/*
 * Applies the bounds for open failures, oldest segment first. The failures of a segment whose count is reset are
 * ordinary results until the next sweep decides about each of them again.
 */
static void
limit_failures(struct dispatcher *d, struct retention *retention)
{
	struct queue *queue = retention->queue;
	struct old_results *oldest = NULL;
	int64_t count = 0, bytes = 0;

	for (struct old_results *old = retention->old; old; old = old->hh.next) {
		if (old->failures.count &&
		    clock_is_old(d->tree, old->failures.zxid, old->failures.time_ms, RETAIN_FAILURE_AGE_MS))
			old->failures.count = 0;
		if (!old->failures.count)
			continue;
		count += old->failures.count;
		bytes += old->failures.count * old->failures.mean_bytes;
		if ((!oldest || old->seg < oldest->seg) && !old->kept)
			oldest = old;
	}
	d->tree->size_changed |= queue->rules->retention.failure_bytes != bytes;
	queue->rules->retention.failure_bytes = bytes;
	if (!oldest || (count <= RETAIN_FAILURE_COUNT && !failures_over_budget(d, queue)))
		return;
	plan_note(d->plan, NOTICE, "queue %s: too many open failures; no longer keeping the %d of segment %u",
	    queue->name, oldest->failures.count, oldest->seg);
	oldest->failures.count = 0;
	oldest->evicted = true;
}

/*
 * Starts to remove the results of one segment, if a retention limit is exceeded. Runs when all done/<seg> znodes have
 * been read, and again after each removal.
 */
static void
expire_results(struct dispatcher *d, struct retention *retention)
{
	const struct queue *queue = retention->queue;
	struct old_results *oldest = NULL, *oldest_burst = NULL, *victim = NULL, *oldest_kept;
	int64_t count = 0, bytes = 0, live = 0, quiet = 0;

	if (retention_busy(retention))
		return;
	find_kept_results(retention);
	limit_failures(d, retention);
	const int64_t kept_bytes = measure_kept_results(d, retention, &oldest_kept);
	for (struct old_results *old = retention->old; old; old = old->hh.next) {
		if (old->kept || !is_counted(old))
			continue;
		if (old->live) {
			live += count_results(old);
		} else if (!old->removing) {
			count += old->count;
			bytes += old->bytes;
		}
		quiet += old->quiet && !old->removing ? count_results(old) : 0;
		const bool older = !old->removing && (!oldest || old->seg < oldest->seg),
			   burst = !old->removing && !old->quiet && (!oldest_burst || old->seg < oldest_burst->seg),
			   first = (old->removing || too_old(d, queue, old)) && (!victim || old->seg < victim->seg);
		if (old->not_before_ms > d->now_ms || (!older && !burst && !first) || is_needed(d, queue, old))
			continue;
		oldest = older ? old : oldest;
		oldest_burst = burst ? old : oldest_burst;
		victim = first ? old : victim;
	}
	bytes += live * (count ? bytes / count : RESULT_BYTES);
	count += live;
	retention->queue->rules->retention.results_bytes = kept_bytes + bytes + count * ZNODE_BYTES;
	const bool by_age = victim && !victim->removing;
	const char *limit = by_age ? "age" : "memory";
	if (!victim && oldest_kept && kept_bytes > bytes + count * ZNODE_BYTES && results_over_budget(d, queue)) {
		victim = oldest_kept;
		plan_note(d->plan, NOTE_WARNING,
		    "queue %s: removing the results of segment %u, although a task is to receive their files; "
		    "raise --tree-memory",
		    queue->name, victim->seg);
	}
	if (!victim && oldest &&
	    (count > queue->retain_count || bytes > queue->retain_bytes || results_over_budget(d, queue))) {
		/*
		 * Remove the results of a burst first, unless quiet periods have more than half of all results: clients
		 * are still waiting for those of the burst.
		 */
		victim = oldest_burst && quiet <= count / 2 ? oldest_burst : oldest;
		if (count > queue->retain_count || bytes > queue->retain_bytes)
			limit = count > queue->retain_count ? "count" : "bytes";
		warn_of_early_removal(d, retention, victim, count);
	}
	if (!victim)
		return;
	victim->by_age = by_age && victim->live;
	if (victim->removing)
		remove_results(d, retention, victim);
	else
		retention_mark(d, retention, victim, limit);
}

static void
on_stamp_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct old_results *old = read->owner;
	struct retention *retention = old->queue->rules->retention.state;

	assert(old->stamp == read && !old->read);
	assert(retention->reading > 0);
	const struct segment *segment = lingering_segment(old->queue, old->seg);

	/* If the segment has changed since the request, the next pass sends the other kind of request. */
	old->live = reply->rc == RC_OK && segment && reply->kind == REQ_LIST;
	if (old->live || (reply->rc == RC_OK && !segment && reply->kind == REQ_GET)) {
		old->version = reply->stat.version;
		old->zxid = reply->stat.mzxid;
		old->time_ms = reply->stat.mtime_ms;
		old->quiet = (segment ? d->wall_ms : reply->stat.mtime_ms) - reply->stat.ctime_ms >= QUIET_SPAN_MS;
		if (segment) {
			old->removing = false;
			old->count = reply_count_children(reply, NODE_RESULT);
			old->tasks = segment->task_count;
			old->failures.count = MIN(old->failures.count, sweep_count_open_failures(d, reply));
		} else {
			/* A new child is a label, which may close a failure. */
			if (reply->stat.children != old->failures.children || reply->bad ||
			    !reply->record.stamp.removing)
				old->failures.count = 0;
			old->removing = reply->bad ? old->version > 1 : reply->record.stamp.removing;
			old->count = reply->bad ? 0 : reply->record.stamp.count;
			old->bytes = reply->bad ? 0 : reply->record.stamp.bytes;
		}
	} else {
		old->version = 0;
		old->failures.count = 0;
	}
	old->read = true;
	retention->reading--;
	if (!retention->reading)
		expire_results(d, retention);
}

static void
want_stamp(struct dispatcher *d, struct retention *retention, struct old_results *old)
{
	if (old->stamp && !old->read)
		return; /* a read is pending */
	if (old->read && (old->live ? lingering_segment(old->queue, old->seg) != NULL : old->version > 0))
		return; /* the data of done/<seg> is already known */
	/* A live segment has no totals yet, and only a listing distinguishes its results from their labels. */
	const bool live = lingering_segment(old->queue, old->seg) != NULL;

	read_free(d->tree, old->stamp);
	old->stamp = read_new(d->tree, live ? REQ_LIST : REQ_GET,
	    node_of_segment(NODE_DONE_SEG, retention->queue->name, old->seg), live ? REC_NONE : REC_STAMP, false,
	    on_stamp_read, old);
	old->stamp->late = true; /* low priority: there may be many segments, and a new leader has more urgent reads */
	old->read = false;
	retention->reading++;
	read_want(d->tree, old->stamp);
}

static void
on_done_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct retention *retention = read->owner;
	struct old_results *old, *next;

	assert(retention->done_list == read && retention->passing);
	retention->passing = false;
	if (reply->rc != RC_OK)
		return;
	const bool review = d->now_ms >= retention->review_at_ms;

	if (review)
		retention->review_at_ms = d->now_ms;
	HASH_ITER (hh, retention->old, old, next) {
		old->in_tree = false;
		if (review && old->read && old->failures.count) {
			reread_results(d, old);
			retention->review_at_ms += REVIEW_MS;
		}
	}
	for (int i = 0; i < reply->child_count; i++) {
		uint32_t seg = reply->children[i].seg;

		if (reply->children[i].kind != NODE_DONE_SEG ||
		    (segment_find(retention->queue, seg) && !lingering_segment(retention->queue, seg)))
			continue;
		HASH_FIND(hh, retention->old, &seg, sizeof seg, old);
		if (!old) {
			old = xcalloc(1, sizeof *old);
			old->seg = seg;
			old->queue = retention->queue;
			HASH_ADD(hh, retention->old, seg, sizeof old->seg, old);
		}
		old->in_tree = true;
		want_stamp(d, retention, old);
	}
	HASH_ITER (hh, retention->old, old, next)
		if (!old->in_tree && retention->removing != old)
			free_results(d, retention, old);
	expire_results(d, retention);
}

/* ---- moved, keys ---- */

static void
on_side_swept(struct dispatcher *d, void *owner, bool gone)
{
	struct retention *retention = owner;
	bool more = gone || sweep_is_worthwhile(retention->sweep);

	assert(((const struct retention *)owner)->sweep);
	sweep_free(d, retention->sweep);
	retention->sweep = NULL;
	if (more) { /* the next znode of this kind may need a sweep too */
		retention->side = retention->sweeping;
		retention->side_at_ms = d->now_ms + (gone ? 0 : RETRY_PAUSE_MS);
	}
}

static void
start_sweep(struct dispatcher *d, struct retention *retention, struct node parent_znode, sweep_test *test,
    enum record_kind record_kind, bool keep_parent)
{
	struct sweep_conf conf = { .parent_znode = parent_znode,
		.test = test,
		.record_kind = record_kind,
		.end = on_side_swept,
		.owner = retention,
		.keep_parent = keep_parent,
		.turn = (uint32_t)rng_below(&d->rng, SHARD_SIZE * 16) };

	assert(!retention->sweep);
	retention->sweep = sweep_new(d, &conf);
}

/* Returns the lowest segment that still has tasks or ordinary results. */
static uint32_t
lowest_segment(const struct retention *retention)
{
	uint32_t lowest = UINT32_MAX;

	for (const struct segment *segment = retention->queue->segments; segment; segment = segment->hh.next)
		if (segment->seg < lowest)
			lowest = segment->seg;
	for (const struct old_results *old = retention->old; old; old = old->hh.next)
		if (old->seg < lowest && !old->removing)
			lowest = old->seg;
	return lowest;
}

static bool
moved_is_expired(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	const struct retention *retention = owner;

	(void)d;
	return !reply->bad && reply->record.moved.seg < retention->lowest;
}

static bool
key_is_old(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	const struct retention *retention = owner;
	int64_t ttl = retention->queue->retain_age_ms > KEY_TTL_MS ? retention->queue->retain_age_ms : KEY_TTL_MS;

	return clock_is_old(d->tree, reply->stat.mzxid, reply->stat.mtime_ms, ttl);
}

/*
 * Chooses the next child of moved/ or of the idempotency key directory to clean, round-robin: the lowest whose number
 * is at least turn, or else the lowest of all.
 */
static const struct node *
next_child(const struct zk_reply *reply, enum node_kind kind, uint32_t turn)
{
	const struct node *next = NULL, *first = NULL;

	assert(kind == NODE_SHARD || kind == NODE_KEY_DIR);
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];
		uint64_t number = kind == NODE_SHARD ? child->seg : child->hash >> 56;

		if (child->kind != kind)
			continue;
		if (!first || number < (kind == NODE_SHARD ? first->seg : first->hash >> 56))
			first = child;
		if (number >= turn && (!next || number < (kind == NODE_SHARD ? next->seg : next->hash >> 56)))
			next = child;
	}
	return next ? next : first;
}

static void
on_moved_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct retention *retention = read->owner;
	const struct node *child =
	    reply->rc == RC_OK ? next_child(reply, NODE_SHARD, retention->turns[SIDE_MOVED]) : NULL;

	retention->lowest = lowest_segment(retention);
	if (!child || retention_busy(retention) || retention->lowest == 0)
		return;
	retention->sweeping = SIDE_MOVED;
	retention->turns[SIDE_MOVED] = child->seg + 1;
	start_sweep(d, retention, *child, moved_is_expired, REC_MOVED, false);
}

static void
on_keys_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct retention *retention = read->owner;
	const struct node *child =
	    reply->rc == RC_OK ? next_child(reply, NODE_KEY_DIR, retention->turns[SIDE_KEYS]) : NULL;

	if (!child || retention_busy(retention))
		return;
	retention->sweeping = SIDE_KEYS;
	retention->turns[SIDE_KEYS] = (uint32_t)(child->hash >> 56) + 1;
	start_sweep(d, retention, *child, key_is_old, REC_NONE, true);
}

/* ---- passes ---- */

void
retention_run(struct dispatcher *d, struct queue *queue)
{
	struct retention *retention = queue->rules->retention.state;

	assert(retention);
	if (queue->rules->retention.results_due && retention->pass_at_ms > d->now_ms + RETRY_PAUSE_MS)
		retention->pass_at_ms = d->now_ms + RETRY_PAUSE_MS;
	queue->rules->retention.results_due = false;
	if (d->now_ms >= retention->pass_at_ms && !retention->passing && !retention_busy(retention)) {
		retention->pass_at_ms = d->now_ms + PASS_MS;
		retention->passing = true;
		read_want(d->tree, retention->done_list);
	} else if (d->now_ms >= retention->side_at_ms && !retention->passing && !retention_busy(retention)) {
		retention->side_at_ms = d->now_ms + SIDE_PASS_MS;
		read_want(d->tree, retention->side_lists[retention->side]);
		retention->side = (retention->side + 1) % SIDES;
	}
	/* No timer is needed while a reply is pending, because the reply runs this rule again. */
	if (!retention_busy(retention) && !retention->passing)
		plan_wake(d->plan,
		    retention->pass_at_ms < retention->side_at_ms ? retention->pass_at_ms : retention->side_at_ms);
}

void
retention_results_grew(struct queue *queue)
{
	queue->rules->retention.results_due = true;
}

bool
retention_idle(const struct queue *queue)
{
	return !queue->rules->retention.state || !retention_busy(queue->rules->retention.state);
}

void
retention_start(struct dispatcher *d, struct queue *queue)
{
	static const enum node_kind kinds[SIDES] = { NODE_MOVED, NODE_KEYS };
	static read_callback *const callbacks[SIDES] = { on_moved_listed, on_keys_listed };
	struct retention *retention = xcalloc(1, sizeof *retention);

	assert(!queue->rules->retention.state);
	queue->rules->retention.state = retention;
	retention->queue = queue;
	retention->done_list = read_new(d->tree, REQ_LIST, node_of_queue(NODE_DONE_ALL, queue->name), REC_NONE, false,
	    on_done_listed, retention);
	for (int i = 0; i < SIDES; i++)
		retention->side_lists[i] = read_new(d->tree, REQ_LIST, node_of_queue(kinds[i], queue->name), REC_NONE,
		    false, callbacks[i], retention);
	retention->pass_at_ms = d->now_ms;
	retention->side_at_ms = d->now_ms + PASS_MS;
}

void
retention_end(struct dispatcher *d, struct queue *queue)
{
	struct retention *retention = queue->rules->retention.state;
	struct old_results *old, *next;

	if (!retention)
		return;
	sweep_free(d, retention->sweep);
	HASH_ITER (hh, retention->old, old, next)
		free_results(d, retention, old);
	read_free(d->tree, retention->done_list);
	for (int i = 0; i < SIDES; i++)
		read_free(d->tree, retention->side_lists[i]);
	free(retention);
	queue->rules->retention.state = NULL;
	queue->rules->retention.results_bytes = 0;
	queue->rules->retention.failure_bytes = 0;
}

void
retention_add_rejection(struct dispatcher *d, struct queue *queue, size_t bytes)
{
	queue->rules->retention.rejections++;
	queue->rules->retention.rejected_bytes += (int64_t)bytes;
	d->tree->size_changed = true;
}
