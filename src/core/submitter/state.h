/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h: what the files of the submitter share. Nobody else includes it.
 *
 * Calls go down this list, never up:
 *
 *     submitter.c     events and calls in
 *     submit.c        CALL_SUBMIT: what is sent when, and what is refused
 *     outcome.c       what became of a group whose answer was lost
 *     group.c         the tasks of one submit transaction
 *     submit_queue.c  what is known of a queue: its open segment, its room
 *     submission.c    the tasks of one call
 *     task_request.c  requests about tasks, and discarding dead letters
 *     wait.c          waiting for results
 *     abandon.c       jobs whose submission has failed
 *     answer.c, series.c             what all of them need
 */
#pragma once

#include "core/submitter.h"
#include "core/util/rng.h"

/* Who sent a request: each reply brings it back. submitter.c tells by these ranges whose reply it is. */
enum {
	TAG_QUEUE_SYNC,
	TAG_QUEUE_TAIL,
	TAG_QUEUE_CONFIG,
	TAG_QUEUE_SEGMENTS,
	TAG_QUEUE_COUNT,
	TAG_QUEUE_THERE,
	TAG_QUEUE_ROOT,
	TAG_QUEUE_LEADER,
	TAG_QUEUE_ROLL,
	TAG_SUBMIT,
	TAG_CLASS_ROOM,
	TAG_CLASS_CREATE,
	TAG_CLASS_GET,
	TAG_KEY_FOLDER,
	TAG_KEY_GET,
	TAG_CLOSE,
	TAG_LOOK_SYNC,
	TAG_LOOK_TASKS,
	TAG_LOOK_RESULT,
	TAG_LOOK_FOLDER,
	TAG_LOOK_KEY,
	TAG_WAIT_RESULT,
	TAG_WAIT_LIST,
	TAG_WAIT_FOLDER,
	TAG_WAIT_GET,
	TAG_WAIT_SYNC,
	TAG_WAIT_TASKS,
	TAG_REQUEST_SYNC,
	TAG_REQUEST_OTHERS,
	TAG_REQUEST_LIST,
	TAG_REQUEST_WRITE,
	TAG_REQUEST_LOOK,
	TAG_REQUEST_DATA,
	TAG_REQUEST_RESULT,
	TAG_REQUEST_DISCARD,
	TAG_ABANDON,
};

#define WAIT_SEGMENT_BUCKETS 256

struct submitter {
	struct rng rng;
	bool connected;
	int64_t session;
	int32_t session_timeout_ms;
	int64_t pause_until_ms; /* ask nothing before */
	uint64_t last_series;
	int in_flight; /* groups in GROUP_SENT */
	struct submission *submissions;
	struct submit_queue *queues;
	struct wait_segment *wait_segments[WAIT_SEGMENT_BUCKETS];
	int wait_task_count;
	int result_watches;  /* that this session holds, at most */
	int64_t wait_due_ms; /* wait_pump() has nothing to do before */
	struct task_request *requests;
	struct abandoned *abandoned;
};

/* ---- series.c ---- */

/* Requests that belong together carry one number, in arg. Who asks anew draws a new one: so a reply to what nobody
 * asks any more is for nobody, and dropped. */
uint64_t series_new(struct submitter *s);
/* Nothing is asked for a moment, so that no mistake makes a loop of requests. */
void series_pause(struct submitter *s, const struct core_event *event);
/* Whether the reply tells nothing, as the request was not sent or the answer was lost. Then there is a pause, too. */
bool series_unanswered(struct submitter *s, const struct core_event *event);

/* ---- the parts: what submitter.c hands to them ----
 *
 * x_call     takes over event->call, of the kinds that are the part's
 * x_reply    event->reply, to a request of the part
 * x_watch    event->watch; the watch may be another part's
 * x_look_again   there was no connection: a watch may have fired unheard
 * x_pump     asks for what is due; there is a connection, and no pause
 * x_forget   the caller of call_id gave up: it gets the answers that struct call promises, and no more
 * x_free     frees all that the part has in s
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
/* For count tasks of a call; indexes: where each stands in it, NULL = in this order. */
void wait_for(struct submitter *s, const struct core_event *event, const struct task_id *ids, const int *indexes,
    int count, uint64_t call_id);
void wait_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
void wait_watch(struct submitter *s, const struct core_event *event);
void wait_recheck(struct submitter *s);
void wait_pump(struct submitter *s, const struct core_event *event, struct plan *plan);
void wait_forget(struct submitter *s, uint64_t call_id);
void wait_free(struct submitter *s);

void task_request_call(struct submitter *s, const struct core_event *event, struct plan *plan);
void task_request_reply(struct submitter *s, const struct core_event *event, struct plan *plan);
void task_request_watch(struct submitter *s, const struct core_event *event, struct plan *plan);
void task_request_recheck(struct submitter *s);
void task_request_pump(struct submitter *s, const struct core_event *event, struct plan *plan);
void task_request_forget(struct submitter *s, uint64_t call_id, struct plan *plan);
void task_request_free(struct submitter *s);
/*
 * Adds the operations of "discard" in zkq-znodes(7). keep: a result stays with all that the dead letter said, and with
 * code, reason (may be NULL), by and at_wall_ms.
 */
void discard_add(struct plan *plan, struct zk_request *multi, const struct rec_result *dead, bool keep,
    enum end_reason code, const char *reason, const char *by, int64_t at_wall_ms);
