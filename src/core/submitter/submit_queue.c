/* SPDX-License-Identifier: Apache-2.0 */
#include "core/submitter/submit_queue.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/submitter/submission.h"
#include "core/util/alloc.h"

/* A full queue is read again after so long. */
#define FULL_AGAIN_MS 1000
/* After so many bytes of ours we read again whether the queue is full. */
#define ROOM_AGAIN_BYTES (1024 * 1024)
/* What was read of a queue is good for so long, also when a segment ends meanwhile. */
#define READ_AGAIN_MS 5000
/*
 * Reading the tail and being refused again: so often in a row means that something is wrong with the tree. When many
 * clients submit at once, it takes one or two times.
 */
#define FRUITLESS_MAX 50

struct submit_queue *
submit_queue_get(struct submitter *s, const char *name)
{
	struct submit_queue **at = &s->queues;

	for (; *at; at = &(*at)->next)
		if (!strcmp((*at)->name, name))
			return *at;
	struct submit_queue *queue = xcalloc(1, sizeof *queue);
	assert(strlen(name) <= QUEUE_NAME_MAX);
	strcpy(queue->name, name);
	queue->last = &queue->first;
	queue->waiting_max = WAITING_DEFAULT_MAX;
	return *at = queue;
}

void
submit_queue_append(struct submit_queue *queue, struct item *item)
{
	assert(!*queue->last && !item->forgotten);
	item->next = NULL;
	*queue->last = item;
	queue->last = &item->next;
}

void
submit_queue_refuse(struct submit_queue *queue, enum refused_code code, const char *text)
{
	assert(code != REFUSED_NONE);
	queue->refused = code;
	queue->refused_text = text;
}

/* series: of the requests that are sent now; 0 = none. */
static void
set_state(struct submit_queue *queue, enum tail_state state, uint64_t series)
{
	assert((series == 0) == (state == TAIL_UNKNOWN || state == TAIL_KNOWN));
	queue->state = state;
	queue->series = series;
}

bool
submit_queue_count_failure(struct submit_queue *queue)
{
	return ++queue->fruitless > FRUITLESS_MAX;
}

void
submit_queue_outdated(struct submit_queue *queue)
{
	queue->roll = false;
	queue->sync = true;
	if (queue->state == TAIL_KNOWN)
		set_state(queue, TAIL_UNKNOWN, 0);
	if (submit_queue_count_failure(queue))
		submit_queue_refuse(queue, REFUSED_OTHER,
		    "parts of the queue are missing or do not match; a dispatcher creates missing parts within "
		    "seconds: try again, "
		    "then see zkq admin fsck");
}

static void
next_tail(struct submit_queue *queue, bool supposed)
{
	assert(queue->state == TAIL_KNOWN);
	queue->tail++;
	queue->tail_version++;
	queue->supposed = supposed;
	queue->roll = false;
}

/*
 * Whoever closes a segment opens the next one in the same transaction. So we try that one without reading the tail:
 * with many clients these reads would be a good part of all requests. The submit itself checks that the segment is
 * open.
 */
void
submit_queue_closed(struct submit_queue *queue, uint32_t seg, const struct core_event *event)
{
	if (seg != queue->tail || queue->state != TAIL_KNOWN)
		return; /* we know it, or are about to read it */
	if (queue->supposed || event->now_ms >= queue->read_ms + READ_AGAIN_MS)
		submit_queue_outdated(queue);
	else
		next_tail(queue, true);
}

void
submit_queue_accepted(struct submit_queue *queue, uint32_t seg, int tasks, size_t bytes, uint32_t last_seq)
{
	assert(tasks >= 0 && tasks <= MULTI_TASKS_MAX);
	queue->fruitless = 0;
	queue->accepted += tasks;
	queue->sent_bytes += (int64_t)bytes;
	if (seg != queue->tail)
		return;
	queue->supposed = false;
	queue->roll |= last_seq >= SEGMENT_SIZE;
}

/* ---- reading ---- */

/* An upper bound of the live tasks: what was counted, and what came since: full segments, or at least our own tasks. */
static int64_t
live_estimate(const struct submit_queue *queue)
{
	int64_t since = ((int64_t)queue->tail - queue->count_tail) * SEGMENT_SIZE;

	return queue->count + (since > queue->accepted ? since : queue->accepted);
}

/*
 * Whether the next item exceeds waiting_max, if the queue has so many tasks. A job asks once, for all of its members:
 * otherwise two large jobs could fill the queue, and both be refused.
 */
static bool
exceeds_waiting_max(const struct submit_queue *queue, int64_t tasks)
{
	const struct job_step *job = queue->first ? &queue->first->job : NULL;

	if (job && job->kind)
		return job->kind == JOB_BEGIN && tasks + job->plan->size > queue->waiting_max;
	return tasks >= queue->waiting_max;
}

/*
 * Whether the tasks may take too much of the servers' memory. The leader knows that better. While nobody leads we
 * assume that all tasks are as large as our next one.
 */
static bool
exceeds_memory_budget(const struct submit_queue *queue)
{
	return queue->first && live_estimate(queue) * (ZNODE_BYTES + (int64_t)queue->first->len) > QUEUE_BYTES;
}

static void
read_tail(struct submitter *s, struct submit_queue *queue, struct plan *plan)
{
	const struct node tasks = node_of_queue(NODE_TASKS, queue->name);
	const int before = plan->count;

	assert(queue->state == TAIL_UNKNOWN || queue->state == TAIL_KNOWN);
	set_state(queue, TAIL_READING, series_new(s));
	queue->trouble = TROUBLE_NONE;
	if (queue->sync)
		plan_sync(plan, TAG_QUEUE_SYNC, queue->series, tasks);
	plan_get(plan, TAG_QUEUE_TAIL, queue->series, tasks, REC_TAIL, false);
	plan_get(plan, TAG_QUEUE_CONFIG, queue->series, node_of_queue(NODE_QUEUE, queue->name), REC_QUEUE, false);
	if (!queue->counted)
		plan_list(plan, TAG_QUEUE_SEGMENTS, queue->series, tasks, false);
	queue->left = plan->count - before;
}

/* The folder of the queue's tasks is not there: is the whole queue missing, or the whole tree? */
static void
check_queue_exists(struct submitter *s, struct submit_queue *queue, struct plan *plan)
{
	set_state(queue, TAIL_MISSING, series_new(s));
	queue->left = 2;
	plan_exists(plan, TAG_QUEUE_THERE, queue->series, node_of_queue(NODE_QUEUE, queue->name), false);
	plan_exists(plan, TAG_QUEUE_ROOT, queue->series, node_plain(NODE_ROOT), false);
}

static void
refuse_for(struct submit_queue *queue, enum tail_trouble trouble)
{
	static const struct {
		enum refused_code code;
		const char *text;
	} refusals[] = {
		[TROUBLE_UNREADABLE] = { REFUSED_OTHER, "the queue's tail cannot be read: see zkq admin fsck" },
		[TROUBLE_FORBIDDEN] = { REFUSED_NOAUTH, NULL },
		[TROUBLE_NO_TASKS] = { REFUSED_OTHER,
		    "somebody has deleted the tasks folder of the queue; a dispatcher creates it again within seconds: "
		    "try again" },
		[TROUBLE_DELETING] = { REFUSED_NOQUEUE, "the queue is being deleted" },
		[TROUBLE_NO_QUEUE] = { REFUSED_NOQUEUE, NULL },
		[TROUBLE_NO_ROOT] = { REFUSED_NOTREE, NULL },
	};

	assert(trouble != TROUBLE_NONE && trouble != TROUBLE_NO_ANSWER);
	submit_queue_refuse(queue, refusals[trouble].code, refusals[trouble].text);
}

/* A segment has about SEGMENT_SIZE tasks at most. If the queue may be full by this estimate, the tasks are counted. */
static void
count_segments(struct submit_queue *queue, const struct zk_reply *reply, struct plan *plan)
{
	int segments = 0;

	assert(queue->state == TAIL_READING && queue->left > 0);
	for (int i = 0; i < reply->child_count; i++)
		segments += reply->children[i].kind == NODE_SEGMENT;
	queue->count = (int64_t)segments * SEGMENT_SIZE;
	if (!exceeds_waiting_max(queue, queue->count) && !queue->alone)
		return;
	queue->count = 0;
	queue->left += segments;
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_SEGMENT)
			plan_exists(plan, TAG_QUEUE_COUNT, queue->series, reply->children[i], false);
}

static void
tail_known(struct submit_queue *queue, const struct core_event *event)
{
	bool full = queue->full;

	set_state(queue, TAIL_KNOWN, 0);
	queue->sync = queue->supposed = false;
	queue->read_ms = event->now_ms;
	queue->sent_bytes = 0;
	if (!queue->counted) {
		queue->counted = true;
		queue->accepted = 0;
		queue->count_tail = queue->tail;
		full |= exceeds_waiting_max(queue, queue->count) || (queue->alone && exceeds_memory_budget(queue));
	}
	if (full)
		queue->full_until_ms = event->now_ms + FULL_AGAIN_MS;
}

static void
reading_done(struct submitter *s, struct submit_queue *queue, const struct core_event *event, struct plan *plan)
{
	const enum tail_trouble trouble = queue->trouble;
	const bool asked_why = queue->state == TAIL_MISSING;

	assert(queue->left == 0);
	set_state(queue, TAIL_UNKNOWN, 0);
	if (trouble == TROUBLE_NONE)
		tail_known(queue, event);
	else if (trouble == TROUBLE_NO_ANSWER)
		return; /* it is read again */
	else if (!asked_why && !queue->sync && (trouble == TROUBLE_NO_TASKS || trouble == TROUBLE_DELETING))
		queue->sync = true; /* perhaps the server lags behind */
	else if (!asked_why && trouble == TROUBLE_NO_TASKS)
		check_queue_exists(s, queue, plan);
	else
		refuse_for(queue, trouble);
}

/* ---- replies ---- */

static void
roll_reply(struct submitter *s, struct submit_queue *queue, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert(queue->state == TAIL_ROLLING);
	set_state(queue, TAIL_KNOWN, 0);
	queue->roll = false;
	if (reply->rc == RC_OK) {
		plan_note(plan, NOTE_INFO, "queue %s: segment %u is full, opened %u", queue->name, queue->tail,
		    queue->tail + 1);
		next_tail(queue, false);
	} else if (reply->rc == RC_NOAUTH) {
		queue->may_not_roll = true; /* the leader does it */
	} else if (reply_refused(reply, OP_SET, NODE_SEGMENT, RC_BADVERSION)) {
		submit_queue_closed(queue, queue->tail, event);
	} else {
		series_unanswered(s, event);
		submit_queue_outdated(queue);
	}
}

/*
 * If there is a candidate, it leads, or soon will. If there is none, we must count all tasks: see
 * exceeds_memory_budget().
 */
static void
leader_reply(struct submitter *s, struct submit_queue *queue, const struct core_event *event)
{
	assert(queue->state == TAIL_READING);
	set_state(queue, TAIL_KNOWN, 0);
	if (series_unanswered(s, event))
		return;
	queue->alone = event->reply.rc == RC_OK && !event->reply.child_count;
	queue->led_until_ms = event->now_ms + READ_AGAIN_MS;
	if (!queue->alone)
		return;
	set_state(queue, TAIL_UNKNOWN, 0);
	queue->counted = false;
}

static void
set_trouble(struct submit_queue *queue, enum tail_trouble trouble)
{
	if (trouble > queue->trouble)
		queue->trouble = trouble;
}

static void
tail_reply(struct submit_queue *queue, const struct zk_reply *reply)
{
	if (reply->rc == RC_NONODE) {
		set_trouble(queue, TROUBLE_NO_TASKS);
	} else if (reply->rc != RC_OK || reply->bad) {
		set_trouble(queue, TROUBLE_UNREADABLE);
	} else {
		queue->tail = reply->record.tail.tail;
		queue->tail_version = reply->stat.version;
		queue->full = reply->record.tail.full;
	}
}

/* If it cannot be read, the defaults hold. */
static void
config_reply(struct submit_queue *queue, const struct zk_reply *reply)
{
	const struct rec_queue *config = &reply->record.queue;

	if (reply->rc != RC_OK || reply->bad)
		return;
	if (config->deleting || config->deleted)
		set_trouble(queue, TROUBLE_DELETING);
	else if (config->waiting_max > 0)
		queue->waiting_max = config->waiting_max;
}

static void
read_reply(struct submitter *s, struct submit_queue *queue, const struct core_event *event, struct plan *plan)
{
	const struct zk_reply *reply = &event->reply;

	assert((queue->state == TAIL_READING || queue->state == TAIL_MISSING) && queue->left > 0);
	if (series_unanswered(s, event))
		set_trouble(queue, TROUBLE_NO_ANSWER);
	else if (reply->rc == RC_NOAUTH)
		set_trouble(queue, TROUBLE_FORBIDDEN);
	else if (reply->tag == TAG_QUEUE_TAIL)
		tail_reply(queue, reply);
	else if (reply->tag == TAG_QUEUE_CONFIG)
		config_reply(queue, reply);
	else if (reply->tag == TAG_QUEUE_SEGMENTS && reply->rc == RC_OK)
		count_segments(queue, reply, plan);
	else if (reply->tag == TAG_QUEUE_COUNT && reply->rc == RC_OK)
		queue->count += reply->stat.children;
	else if (reply->tag == TAG_QUEUE_THERE && reply->rc == RC_NONODE)
		set_trouble(queue, TROUBLE_NO_QUEUE);
	else if (reply->tag == TAG_QUEUE_ROOT && reply->rc == RC_NONODE)
		set_trouble(queue, TROUBLE_NO_ROOT);
	if (--queue->left == 0)
		reading_done(s, queue, event, plan);
}

void
submit_queue_reply(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	struct submit_queue *queue = s->queues;

	while (queue && queue->series != event->reply.arg)
		queue = queue->next;
	if (!queue)
		return;
	if (event->reply.tag == TAG_QUEUE_ROLL)
		roll_reply(s, queue, event, plan);
	else if (event->reply.tag == TAG_QUEUE_LEADER)
		leader_reply(s, queue, event);
	else
		read_reply(s, queue, event, plan);
}

/* ---- asking ---- */

void
submit_queue_add_roll(struct plan *plan, struct zk_request *multi, const char *queue, uint32_t seg, int32_t version)
{
	struct record tail = { .kind = REC_TAIL, .tail.tail = seg + 1 };

	add_set(plan, multi, node_of_segment(NODE_SEGMENT, queue, seg), 0, NULL);
	add_set(plan, multi, node_of_queue(NODE_TASKS, queue), version, &tail);
	add_create(plan, multi, node_of_segment(NODE_SEGMENT, queue, seg + 1), 0, NULL);
	add_create(plan, multi, node_of_segment(NODE_DONE_SEG, queue, seg + 1), 0, NULL);
	add_create(plan, multi, node_of_segment(NODE_DEAD_SEG, queue, seg + 1), 0, NULL);
	add_create(plan, multi, node_of_segment(NODE_RETRY_SEG, queue, seg + 1), 0, NULL);
}

bool
submit_queue_ready(struct submitter *s, struct submit_queue *queue, bool wanted, struct plan *plan)
{
	if (queue->state == TAIL_UNKNOWN && wanted)
		read_tail(s, queue, plan);
	if (queue->state != TAIL_KNOWN)
		return false;
	if (!queue->roll || queue->may_not_roll)
		return true;
	set_state(queue, TAIL_ROLLING, series_new(s));
	submit_queue_add_roll(plan, plan_multi(plan, "roll", TAG_QUEUE_ROLL, queue->series), queue->name, queue->tail,
	    queue->tail_version);
	return false;
}

bool
submit_queue_has_room(struct submitter *s, struct submit_queue *queue, const struct core_event *event,
    struct plan *plan)
{
	bool heavy = exceeds_memory_budget(queue),
	     full = queue->full || exceeds_waiting_max(queue, live_estimate(queue));

	assert(queue->state == TAIL_KNOWN && queue->first);
	if (!full && heavy && event->now_ms >= queue->led_until_ms) {
		set_state(queue, TAIL_READING, series_new(s));
		plan_list(plan, TAG_QUEUE_LEADER, queue->series, node_plain(NODE_CANDIDATES), false);
	} else if (!full && queue->sent_bytes >= ROOM_AGAIN_BYTES) {
		read_tail(s, queue, plan);
	} else if (!full && !(heavy && queue->alone)) {
		return true;
	} else if (event->now_ms < queue->full_until_ms) {
		submit_queue_refuse(queue, REFUSED_FULL, NULL);
	} else {
		queue->counted = false;
		read_tail(s, queue, plan);
	}
	return false;
}
