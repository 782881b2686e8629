/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h: the private state and internal functions of the submitter. Only files in this directory include it.
 *
 * A file calls only files below it in this list:
 *
 *     submitter.c     dispatches events and calls
 *     submit.c        CALL_SUBMIT: the order in which tasks are sent, and refusals
 *     outcome.c       determines whether a group whose reply was lost was stored
 *     group.c         the tasks of one submit transaction
 *     submit_queue.c  cached state of a queue: its open segment and free capacity
 *     submission.c    the tasks of one call
 *     wait.c          waiting for results
 *     abandon.c       cleanup of jobs whose submission has failed
 *     answer.c, series.c             shared helpers
 */
#pragma once

#include "core/submitter.h"
#include "core/util/rng.h"

/*
 * A tag identifies the sender of a ZooKeeper request and is echoed in the reply. The order matters, because replies are
 * routed by ranges of tags.
 */
enum {
	TAG_QUEUE_SYNC,
	TAG_QUEUE_TAIL,
	TAG_QUEUE_CONFIG,
	TAG_QUEUE_BUDGET,
	TAG_QUEUE_SIGNING_KEY,
	TAG_QUEUE_SEGMENTS,
	TAG_QUEUE_COUNT,
	TAG_QUEUE_EXISTS,
	TAG_QUEUE_ROOT,
	TAG_QUEUE_LEADER,
	TAG_QUEUE_ROLL,
	TAG_SUBMIT,
	TAG_CLASS_ROOM,
	TAG_CLASS_CREATE,
	TAG_CLASS_GET,
	TAG_CREATE_PARENT,
	TAG_KEY_GET,
	TAG_CLOSE,
	TAG_LOOK_SYNC,
	TAG_LOOK_TASKS,
	TAG_LOOK_RESULT,
	TAG_LOOK_PARENT,
	TAG_LOOK_KEY,
	TAG_WAIT_RESULT,
	TAG_WAIT_LIST,
	TAG_WAIT_PARENT,
	TAG_WAIT_GET,
	TAG_WAIT_SYNC,
	TAG_WAIT_TASKS,
	TAG_ABANDON,
};

#define WAIT_SEGMENT_BUCKETS 256

struct submitter {
	struct rng rng;
	bool connected;
	int64_t session;
	int32_t session_timeout_ms;
	int64_t pause_until_ms; /* no request is sent before this time */
	uint64_t last_series;
	int in_flight; /* number of submit transactions in flight (groups in GROUP_SENT) */
	struct submission *submissions;
	struct submit_queue *queues;
	struct wait_segment *wait_segments[WAIT_SEGMENT_BUCKETS];
	int wait_task_count;
	int result_watches;  /* upper bound on the watches that this session has on single results */
	int64_t wait_due_ms; /* earliest time at which wait_pump() has work */
	struct abandoned *abandoned;
};

/* ---- series.c ---- */

/*
 * Returns a new series id. ZooKeeper requests that belong together carry the same id in their arg. Each new attempt
 * uses a new id, so a late reply to an earlier attempt matches no owner and is dropped.
 */
uint64_t series_new(struct submitter *s);
/* Suspends all requests briefly, so that a persistent error cannot cause a tight retry loop. */
void series_pause(struct submitter *s, const struct core_event *event);
/* Returns true if the request was not sent or its reply was lost. In that case, also calls series_pause(). */
bool series_unanswered(struct submitter *s, const struct core_event *event);

/*
 * ---- component entry points ----
 *
 * submitter.c calls these functions of each component x:
 *
 *     x_call     starts event->call, whose kind belongs to the component
 *     x_reply    handles event->reply, the reply to a request of the component
 *     x_watch    handles event->watch, which may belong to another component
 *     x_recheck  schedules new reads after a reconnect, because a watch event may have been missed
 *     x_pump     sends the requests that are due; called only while connected and not paused
 *     x_forget   ends call_id, whose caller has given up, with the final answers specified for CALL_FORGET
 *     x_free     frees the component's state in s
 */
void submit_call(struct submitter *s, const struct core_event *event, struct plan *plan);
void submit_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
void submit_pump(struct submitter *s, const struct core_event *event, struct plan *plan);
void submit_forget(struct submitter *s, uint64_t call_id, struct plan *plan);
void submit_free(struct submitter *s);

void abandon_job(struct submitter *s, const char *queue, const char *token);
void abandon_pump(struct submitter *s, struct plan *plan);
void abandon_reply(struct submitter *s, const struct core_event *event);
void abandon_free(struct submitter *s);

void wait_call(struct submitter *s, const struct core_event *event);
void wait_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
void wait_watch(struct submitter *s, const struct core_event *event);
void wait_recheck(struct submitter *s);
void wait_pump(struct submitter *s, const struct core_event *event, struct plan *plan);
void wait_forget(struct submitter *s, uint64_t call_id);
void wait_free(struct submitter *s);
