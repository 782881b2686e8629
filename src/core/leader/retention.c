/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retention.c: removes results by age, number and bytes, oldest first; what moved/ says of them; dead letters;
 * idempotency keys.
 *
 * Most results are of deleted segments: their folders go as a whole. But a single task that is held, or to start next
 * week, keeps its segment for as long, and the results of its neighbours must not stay for that. So a closed segment
 * whose tasks have mostly ended counts, too. Its folder stays.
 *
 * When a limit on number or bytes is reached, the results of a burst go before the older ones of quiet times. Otherwise
 * one large batch would replace the history of a whole week. The times of done/<seg> show this without another read.
 *
 * done/<seg> is marked (data version 2 or more) before anything of it or of dead/<seg> is deleted: who looks for the
 * outcome of a submit must be able to tell "never accepted" from "no longer there". A mark made for dead letters says
 * so ("thinned"), and the results stay; their age then begins anew. For ages, see core/tree/clock.h.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/sweep.h"
#include "core/leader/txn.h"
#include "core/tree/awaited.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/util/alloc.h"

#define PASS_MS 5000                  /* between two looks at the results */
#define SIDE_PASS_MS (10 * 60 * 1000) /* between two looks at moved, dead letters or keys */
#define RESULT_BYTES 500              /* of one, while none have been looked at */
#define LETTERS_LOOKED 4              /* of each folder, to estimate its bytes */
#define STUCK_MS (10 * 60 * 1000)     /* a folder that could not be removed is tried again after that */
#define FRESH_MS 10000 /* a result of a live segment stays for so long: others may wait for what it says */
/* A segment that is in use for this long is not part of a burst. A week of them fits into the default limits. */
#define QUIET_SPAN_MS (3600 * 1000)
#define EARLY_WARNING_MS (3600 * 1000) /* between two warnings that results are removed before their time */

/* done/<seg> of a deleted segment, or of one that only a few tasks keep. */
struct old_results {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct read *stamp;
	bool in_tree, read;
	bool removing;
	int32_t version; /* 0 = not stamped, 2 or more = marked */
	int64_t count, bytes;
	int64_t zxid, time_ms; /* of the last write to the folder's data */
	int64_t not_before_ms;
	bool quiet;     /* its segment was in use for QUIET_SPAN_MS or longer */
	bool by_age;    /* of a live one: only its old results go */
	bool live;      /* the segment is still there; then */
	uint32_t tasks; /* it had so many when count was read */
};

/* dead/<seg> */
struct dead_letters {
	uint32_t seg;
	UT_hash_handle hh;
	struct queue *queue;
	struct read *look, *looks[LETTERS_LOOKED];
	bool live; /* its segment is there: they stay */
	int64_t count;
	int64_t zxid, time_ms; /* of the folder's creation */
	int64_t bytes, looked; /* of so many of them */
};

enum side {
	SIDE_MOVED,
	SIDE_DEAD,
	SIDE_KEYS,
	SIDES
};

struct retention {
	struct queue *queue;
	struct read *done_list;
	struct read *side_lists[SIDES];
	struct old_results *past;
	struct dead_letters *letters;
	struct sweep *sweep;
	struct old_results *removing; /* what the sweep or the mark is about */
	uint32_t reading;             /* stamps not yet read */
	bool marking, passing;
	int64_t pass_at_ms, side_at_ms, letters_at_ms, warn_at_ms;
	enum side side;
	uint32_t lowest; /* segment that still has tasks or results, for moved */
	enum side sweeping;
	uint32_t turns[SIDES]; /* next shard, next directory of keys */
	int letters_left;
	uint32_t thinned; /* segment whose dead letters must go */
	struct read *thinned_stamp;
};

static bool
retention_busy(const struct retention *retention)
{
	return retention->sweep || retention->marking || retention->reading || retention->letters_left ||
	    retention->thinned_stamp;
}

/* ---- the share of ZooKeeper's memory ---- */

/* Results get the memory that tasks leave, but at least a fifth. The queue with the most gives up its results first. */
static bool
results_over_budget(const struct dispatcher *d, const struct queue *queue)
{
	int64_t results = 0, left = d->tree_bytes - d->rules.memory_budget.tasks_bytes;

	for (const struct queue *other = d->tree->queues; other; other = other->hh.next) {
		assert(other->rules->retention.state || !other->rules->retention.results_bytes);
		results += other->rules->retention.results_bytes;
		if (other->rules->retention.results_bytes > queue->rules->retention.results_bytes)
			return false; /* that one first */
	}
	return results > (left > d->tree_bytes / 5 ? left : d->tree_bytes / 5);
}

/* Dead letters get a quarter of the memory. The queue with the most gives up its dead letters first. */
static bool
letters_over_budget(const struct dispatcher *d, const struct queue *queue)
{
	int64_t letters = 0;

	if (!queue->rules->retention.letters_bytes)
		return false;
	for (const struct queue *other = d->tree->queues; other; other = other->hh.next) {
		letters += other->rules->retention.letters_bytes;
		if (other->rules->retention.letters_bytes > queue->rules->retention.letters_bytes)
			return false;
	}
	return letters > d->tree_bytes / 4;
}

/* ---- results ---- */

/* The segment whose results these are, when a few tasks keep it; else NULL. */
static const struct segment *
lingering_segment(const struct queue *queue, uint32_t seg)
{
	const struct segment *segment = segment_find(queue, seg);

	return segment && segment->final && !segment->gone && segment->task_count < SEGMENT_SIZE / 2 ? segment : NULL;
}

/* Those of a live segment become more with each task that ends. */
static int64_t
count_results(const struct old_results *past)
{
	const struct segment *segment = past->live ? segment_find(past->queue, past->seg) : NULL;

	return past->count + (segment && segment->task_count < past->tasks ? past->tasks - segment->task_count : 0);
}

/* The folder is read once more: with the next pass. */
static void
reread_results(struct dispatcher *d, struct old_results *past)
{
	past->read = false;
	read_free(d->tree, past->stamp);
	past->stamp = NULL;
}

static void
free_results(struct dispatcher *d, struct retention *retention, struct old_results *past)
{
	assert(!past->stamp || past->read || retention->reading > 0);
	if (past->stamp && !past->read)
		retention->reading--;
	read_free(d->tree, past->stamp);
	HASH_DEL(retention->past, past);
	if (retention->removing == past)
		retention->removing = NULL;
	free(past);
}

static void expire_results(struct dispatcher *d, struct retention *retention);

static void
on_result_dir_gone(struct dispatcher *d, void *owner, bool gone)
{
	struct retention *retention = owner;
	struct old_results *past = retention->removing;

	assert(retention->sweep);
	sweep_free(d, retention->sweep);
	retention->sweep = NULL;
	retention->removing = NULL;
	if (past && past->live && !gone) {
		past->not_before_ms = d->now_ms + (past->by_age ? STUCK_MS : 2 * FRESH_MS); /* some had to stay */
		reread_results(d, past);
	} else if (past && gone) {
		plan_note(d->plan, NOTE_INFO, "queue %s: %lld results of segment %u removed", retention->queue->name,
		    (long long)past->count, past->seg);
		free_results(d, retention, past);
	} else if (past) {
		past->not_before_ms = d->now_ms + STUCK_MS;
		plan_note(d->plan, NOTE_WARNING, "queue %s: results of segment %u cannot be removed for now",
		    retention->queue->name, past->seg);
	}
	expire_results(d, retention);
}

/* The folder is old, but not everything in it needs to be. */
static bool
result_is_old(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	const struct retention *retention = owner;

	return clock_is_old(d->tree, reply->stat.mzxid, reply->stat.mtime_ms, retention->queue->retain_age_ms);
}

/* Tasks go on ending while those of a live segment are removed, and others may wait for what the newest results say. */
static bool
result_is_settled(struct dispatcher *d, void *owner, const struct zk_reply *reply)
{
	(void)owner;
	return clock_is_old(d->tree, reply->stat.mzxid, reply->stat.mtime_ms, FRESH_MS);
}

static void
remove_results(struct dispatcher *d, struct retention *retention, struct old_results *past)
{
	struct sweep_conf conf = { .folder = node_of_segment(NODE_DONE_SEG, retention->queue->name, past->seg),
		.end = on_result_dir_gone,
		.owner = retention,
		.keep_folder = past->live,
		.test = past->by_age ? result_is_old
		    : past->live     ? result_is_settled
				     : NULL };

	assert(!retention->sweep && !retention->marking);
	retention->removing = past;
	retention->sweep = sweep_new(d, &conf);
}

static void
on_marked(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct retention *retention = txn->owner;
	struct old_results *past = retention->removing;

	assert(retention->marking);
	retention->marking = false;
	retention->removing = NULL;
	if (!past)
		return;
	if (reply->rc == RC_OK) {
		past->version = past->version ? past->version + 1 : 2;
		past->removing = !past->live;
		remove_results(d, retention, past);
		return;
	}
	if (reply->rc == RC_NONODE)
		free_results(d, retention, past);
	else
		reread_results(d, past);
	retention->pass_at_ms = d->now_ms + RETRY_PAUSE_MS;
}

static void
retention_mark(struct dispatcher *d, struct retention *retention, struct old_results *past)
{
	assert(!retention_busy(retention));
	assert(past->read && !past->removing);

	const struct node folder = node_of_segment(NODE_DONE_SEG, retention->queue->name, past->seg);
	struct record record = { .kind = REC_STAMP,
		.stamp = {
		    .count = past->count, .bytes = past->bytes, .removing = !past->live, .thinned = past->live } };
	struct txn *txn = txn_new(d, "mark-results", on_marked, retention);

	txn_set(txn, folder, past->version, &record);
	if (!past->version)
		txn_set(txn, folder, 1, &record); /* only version 2 is a mark */
	retention->marking = true;
	retention->removing = past;
}

static bool
too_old(const struct dispatcher *d, const struct queue *queue, const struct old_results *past)
{
	return clock_is_old(d->tree, past->zxid, past->time_ms, queue->retain_age_ms);
}

static void
warn_of_early_removal(struct dispatcher *d, struct retention *retention, const struct old_results *past, int64_t count)
{
	if (d->now_ms < retention->warn_at_ms)
		return;
	retention->warn_at_ms = d->now_ms + EARLY_WARNING_MS;
	plan_note(d->plan, NOTE_WARNING,
	    "queue %s: history is full with %lld results; removing some after %.1f h instead of %.1f h; "
	    "see MEMORY in zkq(7)",
	    retention->queue->name, (long long)count, (double)(d->wall_ms - past->time_ms) / 3600000,
	    (double)retention->queue->retain_age_ms / 3600000);
}

/* All stamps are read: removes the first that must go, if any; comes by again when that is done. */
static void
expire_results(struct dispatcher *d, struct retention *retention)
{
	const struct queue *queue = retention->queue;
	struct old_results *oldest = NULL, *oldest_burst = NULL, *doomed = NULL;
	int64_t count = 0, bytes = 0, live = 0, quiet = 0;

	if (retention_busy(retention))
		return;
	for (struct old_results *past = retention->past; past; past = past->hh.next) {
		if (!past->read || (past->live ? !count_results(past) : past->version < 1))
			continue;
		if (past->live) {
			live += count_results(past);
		} else if (!past->removing) {
			count += past->count;
			bytes += past->bytes;
		}
		quiet += past->quiet && !past->removing ? count_results(past) : 0;
		const bool older = !past->removing && (!oldest || past->seg < oldest->seg),
			   burst = !past->removing && !past->quiet && (!oldest_burst || past->seg < oldest_burst->seg),
			   first = (past->removing || too_old(d, queue, past)) && (!doomed || past->seg < doomed->seg);
		if (past->not_before_ms > d->now_ms || (!older && !burst && !first) ||
		    awaited_needs(d->tree, queue, past->seg))
			continue;
		oldest = older ? past : oldest;
		oldest_burst = burst ? past : oldest_burst;
		doomed = first ? past : doomed;
	}
	bytes += live * (count ? bytes / count : RESULT_BYTES);
	count += live;
	retention->queue->rules->retention.results_bytes = bytes + count * ZNODE_BYTES;
	const bool by_age = doomed && !doomed->removing;
	if (!doomed && oldest &&
	    (count > queue->retain_count || bytes > queue->retain_bytes || results_over_budget(d, queue))) {
		/* A burst may use at least half of the room, because its results are still being waited for. */
		doomed = oldest_burst && quiet <= count / 2 ? oldest_burst : oldest;
		warn_of_early_removal(d, retention, doomed, count);
	}
	if (!doomed)
		return;
	doomed->by_age = by_age && doomed->live;
	if (doomed->removing)
		remove_results(d, retention, doomed);
	else
		retention_mark(d, retention, doomed);
}

static void
on_stamp_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct old_results *past = read->owner;
	struct retention *retention = past->queue->rules->retention.state;

	assert(past->stamp == read && !past->read);
	assert(retention->reading > 0);
	if (reply->rc == RC_OK) {
		past->version = reply->stat.version;
		past->removing = reply->bad ? past->version > 1 : reply->record.stamp.removing;
		past->zxid = reply->stat.mzxid;
		past->time_ms = reply->stat.mtime_ms;
		past->count = reply->bad ? 0 : reply->record.stamp.count;
		past->bytes = reply->bad ? 0 : reply->record.stamp.bytes;
		const struct segment *segment = lingering_segment(past->queue, past->seg);
		past->live = segment != NULL;
		past->quiet = (segment ? d->wall_ms : reply->stat.mtime_ms) - reply->stat.ctime_ms >= QUIET_SPAN_MS;
		if (segment) {
			past->removing = false;
			past->count = reply->stat.children;
			past->tasks = segment->task_count;
		}
	} else {
		past->version = 0;
	}
	past->read = true;
	retention->reading--;
	if (!retention->reading)
		expire_results(d, retention);
}

static void
want_stamp(struct dispatcher *d, struct retention *retention, struct old_results *past)
{
	if (past->stamp && !past->read)
		return; /* on its way */
	if (past->read && (past->live ? lingering_segment(past->queue, past->seg) != NULL : past->version > 0))
		return; /* known */
	if (!past->stamp)
		past->stamp =
		    read_new(d->tree, REQ_GET, node_of_segment(NODE_DONE_SEG, retention->queue->name, past->seg),
			REC_STAMP, false, on_stamp_read, past);
	if (!past->stamp)
		return;
	past->stamp->late = true; /* there may be many, and a new leader has more urgent things to read */
	past->read = false;
	retention->reading++;
	read_want(d->tree, past->stamp);
}

static void
on_done_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct retention *retention = read->owner;
	struct old_results *past, *next;

	assert(retention->done_list == read && retention->passing);
	retention->passing = false;
	if (reply->rc != RC_OK)
		return;
	HASH_ITER (hh, retention->past, past, next)
		past->in_tree = false;
	for (int i = 0; i < reply->child_count; i++) {
		uint32_t seg = reply->children[i].seg;

		if (reply->children[i].kind != NODE_DONE_SEG ||
		    (segment_find(retention->queue, seg) && !lingering_segment(retention->queue, seg)))
			continue;
		HASH_FIND(hh, retention->past, &seg, sizeof seg, past);
		if (!past) {
			past = xcalloc(1, sizeof *past);
			past->seg = seg;
			past->queue = retention->queue;
			HASH_ADD(hh, retention->past, seg, sizeof past->seg, past);
		}
		past->in_tree = true;
		want_stamp(d, retention, past);
	}
	HASH_ITER (hh, retention->past, past, next)
		if (!past->in_tree && retention->removing != past)
			free_results(d, retention, past);
	expire_results(d, retention);
}

/* ---- moved, dead letters, keys ---- */

static void
on_side_swept(struct dispatcher *d, void *owner, bool gone)
{
	struct retention *retention = owner;
	bool more = gone || sweep_is_worthwhile(retention->sweep);

	assert(((const struct retention *)owner)->sweep);
	sweep_free(d, retention->sweep);
	retention->sweep = NULL;
	if (more) { /* the next of its kind may be due, too */
		retention->side = retention->sweeping;
		retention->side_at_ms = d->now_ms + (gone ? 0 : RETRY_PAUSE_MS);
	}
}

static void
start_sweep(struct dispatcher *d, struct retention *retention, struct node folder, sweep_test *test,
    enum record_kind record_kind, bool keep_folder)
{
	struct sweep_conf conf = { .folder = folder,
		.test = test,
		.record_kind = record_kind,
		.end = on_side_swept,
		.owner = retention,
		.keep_folder = keep_folder,
		.turn = (uint32_t)rng_below(&d->rng, SHARD_SIZE * 16) };

	assert(!retention->sweep);
	retention->sweep = sweep_new(d, &conf);
}

/* The lowest segment of which tasks or results are there. */
static uint32_t
lowest_segment(const struct retention *retention)
{
	uint32_t lowest = UINT32_MAX;

	for (const struct segment *segment = retention->queue->segments; segment; segment = segment->hh.next)
		if (segment->seg < lowest)
			lowest = segment->seg;
	for (const struct old_results *past = retention->past; past; past = past->hh.next)
		if (past->seg < lowest)
			lowest = past->seg;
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

/* The next shard or directory in turn: the lowest not below turn, else the lowest. */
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

static void
free_dead_letters(struct dispatcher *d, struct retention *retention)
{
	struct dead_letters *letters, *next;

	HASH_ITER (hh, retention->letters, letters, next) {
		read_free(d->tree, letters->look);
		for (int i = 0; i < LETTERS_LOOKED; i++)
			read_free(d->tree, letters->looks[i]);
		HASH_DEL(retention->letters, letters);
		free(letters);
	}
	retention->letters_left = 0;
}

static void
remove_dead_letters(struct dispatcher *d, struct retention *retention)
{
	retention->sweeping = SIDE_DEAD;
	start_sweep(d, retention, node_of_segment(NODE_DEAD_SEG, retention->queue->name, retention->thinned), NULL,
	    REC_NONE, false);
}

static void
on_letters_marked(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct retention *retention = txn->owner;
	struct old_results *past;

	assert(retention->marking);
	retention->marking = false;
	if (reply->rc != RC_OK)
		return; /* the next look begins anew */
	HASH_FIND(hh, retention->past, &retention->thinned, sizeof retention->thinned, past);
	if (past)
		past->version = 2;
	remove_dead_letters(d, retention);
}

/* What done/<seg> says decides whether these letters may go yet. */
static void
on_letters_stamp_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct retention *retention = read->owner;
	struct record record = reply->record;
	struct txn *txn;

	assert(retention->thinned_stamp == read);
	read_free(d->tree, read);
	retention->thinned_stamp = NULL;
	if (reply->rc == RC_NONODE || (reply->rc == RC_OK && reply->stat.version > 1)) {
		remove_dead_letters(d, retention);
		return;
	}
	if (reply->rc != RC_OK || reply->stat.version != 1)
		return;
	txn = txn_new(d, "mark-results", on_letters_marked, retention);
	if (reply->bad)
		memset(&record.stamp, 0, sizeof record.stamp);
	record.kind = REC_STAMP;
	record.stamp.thinned = true;
	txn_set(txn, node_of_segment(NODE_DONE_SEG, retention->queue->name, retention->thinned), 1, &record);
	retention->marking = true;
}

/* Removes the oldest letters when they are too old or there are too many. The folder's age is that of its segment's
 * opening: what is older than the limit by that and by thirty days more is old by its letters, too. */
static void
expire_dead_letters(struct dispatcher *d, struct retention *retention)
{
	const char *name = retention->queue->name;
	struct dead_letters *oldest = NULL;
	int64_t count = 0, bytes = 0;
	int64_t kept_ms = retention->queue->retain_age_ms,
		longest = kept_ms > RETAIN_DEAD_AGE_MS ? kept_ms : RETAIN_DEAD_AGE_MS;

	assert(!retention->letters_left && !retention->thinned_stamp);
	for (struct dead_letters *letters = retention->letters; letters; letters = letters->hh.next) {
		bytes += letters->count * (ZNODE_BYTES + (letters->looked ? letters->bytes / letters->looked : 0));
		if (letters->live)
			continue;
		count += letters->count;
		if ((!oldest || letters->seg < oldest->seg) && !awaited_needs(d->tree, retention->queue, letters->seg))
			oldest = letters;
	}
	retention->queue->rules->retention.letters_bytes = bytes;
	d->tree->size_changed = true;
	int64_t here = oldest ? oldest->count : 0;
	bool doomed = oldest &&
	    (count > RETAIN_DEAD_COUNT || here == 0 || letters_over_budget(d, retention->queue) ||
		clock_is_old(d->tree, oldest->zxid, oldest->time_ms, RETAIN_DEAD_AGE_MS + longest));
	if (doomed)
		retention->thinned = oldest->seg;
	free_dead_letters(d, retention);
	if (!oldest && letters_over_budget(d, retention->queue))
		segment_roll_queue(d, retention->queue); /* they lie in the open segment: only then they can go */
	if (!doomed)
		return;
	if (here == 0) {
		remove_dead_letters(d, retention);
		return;
	}
	plan_note(d->plan, NOTICE, "queue %s: %lld dead letters of segment %u are removed", name, (long long)here,
	    retention->thinned);
	retention->thinned_stamp =
	    read_start(d->tree, REQ_GET, node_of_segment(NODE_DONE_SEG, name, retention->thinned), REC_STAMP, false,
		on_letters_stamp_read, retention);
}

static void
on_letter_seen(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct dead_letters *letters = read->owner;
	struct retention *retention = letters->queue->rules->retention.state;

	assert(retention->letters_left > 0);
	if (reply->rc == RC_OK) {
		letters->looked++;
		letters->bytes += reply->stat.length;
	}
	if (!--retention->letters_left)
		expire_dead_letters(d, retention);
}

static void
on_letters_seen(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct dead_letters *letters = read->owner;
	struct retention *retention = letters->queue->rules->retention.state;
	int count = reply->rc == RC_OK ? reply->child_count : 0;

	assert(letters->look == read);
	assert(retention->letters_left > 0);
	letters->count = count;
	letters->zxid = reply->rc == RC_OK ? reply->stat.czxid : 0;
	letters->time_ms = reply->rc == RC_OK ? reply->stat.ctime_ms : 0;
	for (int i = 0; i < LETTERS_LOOKED && i < count; i++) {
		letters->looks[i] = read_start(d->tree, REQ_EXISTS, reply->children[i * count / LETTERS_LOOKED],
		    REC_NONE, false, on_letter_seen, letters);
		retention->letters_left++;
	}
	if (!--retention->letters_left)
		expire_dead_letters(d, retention);
}

static void
on_dead_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct retention *retention = read->owner;

	if (reply->rc != RC_OK || retention_busy(retention))
		return;
	assert(!retention->letters);
	retention->letters_at_ms = tree->now_ms + PASS_MS;
	retention->queue->rules->retention.failed_before =
	    retention->queue->counts.failed + retention->queue->counts.dead;
	for (int i = 0; i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_DEAD_SEG)
			continue;
		struct dead_letters *letters = xcalloc(1, sizeof *letters);
		letters->seg = child->seg;
		letters->queue = retention->queue;
		letters->live = child->seg >= retention->queue->tail_seg || segment_find(retention->queue, child->seg);
		HASH_ADD(hh, retention->letters, seg, sizeof letters->seg, letters);
		letters->look = read_start(tree, REQ_LIST, *child, REC_NONE, false, on_letters_seen, letters);
		retention->letters_left++;
	}
}

/* ---- passes ---- */

void
retention_run(struct dispatcher *d, struct queue *queue)
{
	struct retention *retention = queue->rules->retention.state;

	assert(retention);
	/* until enough have gone */
	if (queue->rules->retention.letters_due ||
	    (d->now_ms >= retention->letters_at_ms && letters_over_budget(d, queue))) {
		retention->side = SIDE_DEAD;
		retention->side_at_ms = d->now_ms;
	}
	if (queue->rules->retention.results_due && retention->pass_at_ms > d->now_ms + RETRY_PAUSE_MS)
		retention->pass_at_ms = d->now_ms + RETRY_PAUSE_MS;
	queue->rules->retention.letters_due = queue->rules->retention.results_due = false;
	if (d->now_ms >= retention->pass_at_ms && !retention->passing && !retention_busy(retention)) {
		retention->pass_at_ms = d->now_ms + PASS_MS;
		retention->passing = true;
		read_want(d->tree, retention->done_list);
	} else if (d->now_ms >= retention->side_at_ms && !retention->passing && !retention_busy(retention)) {
		retention->side_at_ms = d->now_ms + SIDE_PASS_MS;
		read_want(d->tree, retention->side_lists[retention->side]);
		retention->side = (retention->side + 1) % SIDES;
	}
	/* While it is busy an answer comes by here anyway. */
	if (!retention_busy(retention) && !retention->passing)
		plan_wake(d->plan,
		    retention->pass_at_ms < retention->side_at_ms ? retention->pass_at_ms : retention->side_at_ms);
}

void
retention_letters_grew(struct queue *queue)
{
	queue->rules->retention.letters_due = true;
}

void
retention_results_grew(struct queue *queue)
{
	queue->rules->retention.results_due = true;
}

void
retention_ignore_letter(struct queue *queue)
{
	queue->rules->retention.failed_before++;
}

bool
retention_idle(const struct queue *queue)
{
	return !queue->rules->retention.state || !retention_busy(queue->rules->retention.state);
}

void
retention_start(struct dispatcher *d, struct queue *queue)
{
	static const enum node_kind kinds[SIDES] = { NODE_MOVED, NODE_DEAD_ALL, NODE_KEYS };
	static read_got *const got[SIDES] = { on_moved_listed, on_dead_listed, on_keys_listed };
	struct retention *retention = xcalloc(1, sizeof *retention);

	assert(!queue->rules->retention.state);
	queue->rules->retention.state = retention;
	retention->queue = queue;
	retention->done_list = read_new(d->tree, REQ_LIST, node_of_queue(NODE_DONE_ALL, queue->name), REC_NONE, false,
	    on_done_listed, retention);
	for (int i = 0; i < SIDES; i++)
		retention->side_lists[i] = read_new(d->tree, REQ_LIST, node_of_queue(kinds[i], queue->name), REC_NONE,
		    false, got[i], retention);
	retention->pass_at_ms = d->now_ms;
	retention->side_at_ms = d->now_ms + PASS_MS;
}

void
retention_end(struct dispatcher *d, struct queue *queue)
{
	struct retention *retention = queue->rules->retention.state;
	struct old_results *past, *next;

	if (!retention)
		return;
	sweep_free(d, retention->sweep);
	free_dead_letters(d, retention);
	read_free(d->tree, retention->thinned_stamp);
	HASH_ITER (hh, retention->past, past, next)
		free_results(d, retention, past);
	read_free(d->tree, retention->done_list);
	for (int i = 0; i < SIDES; i++)
		read_free(d->tree, retention->side_lists[i]);
	free(retention);
	queue->rules->retention.state = NULL;
	queue->rules->retention.results_bytes = 0;
	queue->rules->retention.letters_bytes = 0;
}
