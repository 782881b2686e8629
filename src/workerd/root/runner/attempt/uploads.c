/* SPDX-License-Identifier: Apache-2.0 */
/*
 * uploads.c: schedules the uploads of output; see uploads.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/uploads.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/metrics.h"
#include "io/directory.h"
#include "io/timer.h"
#include "workerd/common/stager_protocol.h"
#include "workerd/root/runner/attempt/stager_client.h"

#define RUNNING_MAX 8        /* hides the latency of the backend, and bounds the stager's memory */
#define POLL_MS 1000         /* times are counted in polls, so that a stalled runner does not count */
#define STALL_POLLS 60       /* outlasts a restart of the store */
#define PAUSE_POLLS_MAX 3    /* the longest pause after a failure */
#define FILES_MIN_BYTES 4096 /* the least disk space that the files of an attempt take */

enum upload_state {
	UPLOAD_AWAITED, /* queued, and an attempt waits for it */
	UPLOAD_BACKGROUND,
	UPLOAD_RUNNING,
	UPLOAD_STATES
};

struct upload {
	struct upload_marker marker;
	struct upload_queue *queue;
	enum upload_state state;
	int64_t pieces;     /* the most that any try has reported */
	int64_t queued_at;  /* in polls */
	int64_t failed_at;  /* the poll of its first failure since it last advanced; 0 = none */
	bool is_over_limit; /* the store has refused the current try because of --max-stored */
	void (*on_over)(void *context);
	void *context;
	struct upload *prev, *next;
};

/* The uploads of one queue of tasks. A queue that has reached its limit in the store must not delay the others. */
struct upload_queue {
	char name[QUEUE_NAME_MAX + 1];
	struct upload *lists[UPLOAD_STATES];
	int count;
	int failures;                  /* since the last success */
	bool is_over_limit;            /* the last upload that has ended was refused because of --max-stored */
	int64_t advanced_at, retry_at; /* in polls */
	struct upload_queue *prev, *next;
};

static struct upload_queue *queues; /* the one whose turn it is comes first */
static struct timer *poll_timer;    /* set while there are queues */
static int64_t polls = 1;
static int running;
static uint64_t backlog_bytes;
static enum upload_status status;
static void (*report_change)(void);

/* ---- one upload ---- */

static void start_calls(void);

static uint64_t
estimate_bytes(const struct upload *upload)
{
	return FILES_MIN_BYTES + upload->marker.output_bytes;
}

static void
set_state(struct upload *upload, enum upload_state state)
{
	DL_DELETE(upload->queue->lists[upload->state], upload);
	upload->state = state;
	DL_APPEND(upload->queue->lists[state], upload);
}

void
upload_detach(struct upload *upload)
{
	if (!upload)
		return;
	upload->on_over = NULL;
	if (upload->state == UPLOAD_AWAITED)
		set_state(upload, UPLOAD_BACKGROUND);
}

static void
release_attempt(struct upload *upload)
{
	void (*on_over)(void *context) = upload->on_over;

	upload_detach(upload);
	if (on_over)
		on_over(upload->context);
}

/* Queues that only wait for their turn have not stalled either. */
static void
note_progress(struct upload *upload)
{
	upload->failed_at = 0;
	for (struct upload_queue *queue = queues; queue; queue = queue->next)
		if (queue == upload->queue || !queue->failures)
			queue->advanced_at = polls;
}

static void
on_item(void *context, const json_t *item)
{
	struct upload *upload = context;
	const int64_t pieces = get_count(item, "pieces");

	upload->is_over_limit = get_bool(item, "over_limit");
	if (upload->is_over_limit)
		return;
	/* After a failure, sending bytes is no progress until the store has accepted new ones. */
	if (pieces > upload->pieces || (!upload->failed_at && !upload->queue->failures))
		note_progress(upload);
	upload->pieces = MAX(upload->pieces, pieces);
}

static void
postpone(struct upload *upload, const char *why)
{
	struct upload_queue *queue = upload->queue;

	if (!queue->failures++ && !upload->failed_at)
		log_warning("task %s: cannot upload its output, and will try again: %s", upload->marker.id, why);
	if (!upload->failed_at)
		upload->failed_at = polls;
	if (queue->retry_at <= polls)
		queue->retry_at = polls + MIN(queue->failures, PAUSE_POLLS_MAX);
	set_state(upload, upload->on_over ? UPLOAD_AWAITED : UPLOAD_BACKGROUND);
}

static void
on_done(void *context, int error, const char *message)
{
	struct upload *upload = context;
	struct upload_queue *queue = upload->queue;

	assert(upload->state == UPLOAD_RUNNING);
	running--;
	queue->is_over_limit = upload->is_over_limit;
	upload->is_over_limit = false;
	if (error) {
		postpone(upload, message);
	} else {
		note_progress(upload);
		queue->failures = 0;
		queue->count--;
		backlog_bytes -= estimate_bytes(upload);
		DL_DELETE(queue->lists[UPLOAD_RUNNING], upload);
		release_attempt(upload);
		free(upload);
	}
	start_calls();
}

/* ---- scheduling ---- */

/* Returns the upload to start next, or NULL. A failing queue tries only one at a time. */
static struct upload *
choose_upload(void)
{
	for (enum upload_state state = 0; state < UPLOAD_RUNNING; state++)
		for (const struct upload_queue *queue = queues; queue; queue = queue->next)
			if (queue->lists[state] &&
			    (!queue->failures || (polls >= queue->retry_at && !queue->lists[UPLOAD_RUNNING])))
				return queue->lists[state];
	return NULL;
}

static void
start_calls(void)
{
	for (struct upload *upload; running < RUNNING_MAX && (upload = choose_upload()); running++) {
		char name[MARKER_SIZE];
		const struct stager_request request = { .method = UPLOAD_METHOD,
			.params = json_pack("{ss}", "marker", upload_marker_format(&upload->marker, name)),
			.on_item = on_item,
			.on_done = on_done,
			.context = upload };

		if (!stager_call_start(&request))
			return; /* the next poll tries again */
		set_state(upload, UPLOAD_RUNNING);
		DL_DELETE(queues, upload->queue);
		DL_APPEND(queues, upload->queue);
	}
}

static bool
has_stalled(const struct upload_queue *queue)
{
	return polls > queue->advanced_at + STALL_POLLS;
}

static void
release_stalled(struct upload *list)
{
	struct upload *upload, *next;

	DL_FOREACH_SAFE (list, upload, next) {
		if (has_stalled(upload->queue) || (upload->failed_at && polls > upload->failed_at + STALL_POLLS))
			release_attempt(upload);
	}
}

static void
update_status(void)
{
	const enum upload_status before = status;

	status = queues ? UPLOADS_STALLED : UPLOADS_NONE;
	for (const struct upload_queue *queue = queues; queue; queue = queue->next)
		if (!has_stalled(queue))
			status = UPLOADS_ADVANCING;
	if (status != before)
		report_change();
}

static void
on_poll(void *context)
{
	struct upload_queue *queue, *next;

	(void)context;
	polls++;
	DL_FOREACH_SAFE (queues, queue, next) {
		release_stalled(queue->lists[UPLOAD_AWAITED]);
		release_stalled(queue->lists[UPLOAD_RUNNING]);
		if (queue->count == 0) {
			DL_DELETE(queues, queue);
			free(queue);
		}
	}
	if (queues)
		timer_set(poll_timer, POLL_MS);
	update_status();
	start_calls();
}

static struct upload_queue *
find_queue(const char *id)
{
	struct upload_queue *queue;
	struct task_id task;

	id_parse(id, &task);
	for (queue = queues; queue; queue = queue->next)
		if (strcmp(queue->name, task.queue) == 0)
			return queue;
	if (!queues)
		timer_set(poll_timer, POLL_MS);
	queue = xcalloc(1, sizeof *queue);
	strcpy(queue->name, task.queue);
	queue->advanced_at = polls;
	DL_PREPEND(queues, queue);
	return queue;
}

struct upload *
upload_start(const struct upload_marker *marker, void (*on_over)(void *context), void *context)
{
	struct upload *upload = xmalloc(sizeof *upload);

	*upload = (struct upload){ .marker = *marker,
		.queue = find_queue(marker->id),
		.state = on_over ? UPLOAD_AWAITED : UPLOAD_BACKGROUND,
		.queued_at = polls,
		.on_over = on_over,
		.context = context };
	backlog_bytes += estimate_bytes(upload);
	DL_APPEND(upload->queue->lists[upload->state], upload);
	upload->queue->count++;
	update_status();
	start_calls();
	return upload;
}

enum upload_status
uploads_status(void)
{
	return status;
}

uint64_t
uploads_backlog_bytes(void)
{
	return backlog_bytes;
}

void
uploads_each(bool over_limit, void (*visit)(void *context, const struct upload_marker *marker), void *context)
{
	for (const struct upload_queue *queue = queues; queue; queue = queue->next)
		for (enum upload_state state = 0; state < UPLOAD_STATES && queue->is_over_limit == over_limit; state++)
			for (const struct upload *upload = queue->lists[state]; upload; upload = upload->next)
				visit(context, &upload->marker);
}

void
uploads_collect(struct metrics *metrics)
{
	int64_t count = 0, oldest = polls;

	for (const struct upload_queue *queue = queues; queue; queue = queue->next) {
		count += queue->count;
		for (enum upload_state state = 0; state < UPLOAD_STATES; state++)
			for (const struct upload *upload = queue->lists[state]; upload; upload = upload->next)
				oldest = MIN(oldest, upload->queued_at);
	}
	metrics_value(metrics, METRIC_UPLOADS_PENDING, (double)count);
	metrics_value(metrics, METRIC_UPLOAD_WAIT, (double)(polls - oldest) * POLL_MS / 1000);
}

void
uploads_begin(struct event_base *base, int logs_fd, void (*on_change)(void))
{
	DIR *markers = directory_list(logs_fd, LOG_UPLOADS);
	struct upload_marker marker;

	poll_timer = timer_new(base, on_poll, NULL);
	report_change = on_change;
	if (!markers)
		return;
	for (const struct dirent *entry; (entry = readdir(markers));)
		if (upload_marker_parse(entry->d_name, &marker))
			upload_start(&marker, NULL, NULL);
	closedir(markers);
}

void
uploads_end(void)
{
	for (const struct upload_queue *queue = queues; queue; queue = queue->next)
		if (queue->count)
			log_warning("queue %s: the output of %d attempts has not reached the store; keep the state "
				    "directory, and start the worker again to upload it",
			    queue->name, queue->count);
	timer_free(poll_timer);
}
