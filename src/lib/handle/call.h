/* SPDX-License-Identifier: Apache-2.0 */
/*
 * call.h: a running method.
 *
 * A method is ordinary sequential code that blocks in the functions of this file, requests.h and submission.h. To make
 * it asynchronous, each call runs as a coroutine (coroutine.h) that zkq_dispatch() resumes. So methods need no locks,
 * and they run in a deterministic order. Threads would be too slow: on a busy machine, passing control between them
 * costs several times as much as submitting a task.
 *
 * Every function that blocks returns ZKQ_OK or an error that the method should return: ZKQ_ECANCELLED, ZKQ_ETIMEOUT,
 * ZKQ_EUNREACHABLE, or the reason why the handle refuses the tree. Callbacks for replies and answers must not block.
 */
#pragma once

#include <poll.h>
#include <stdatomic.h>

#include "base/conf.h"
#include "base/members.h"
#include "codec/json.h"
#include "codec/path.h"
#include "core/model/plan.h"
#include "zk/link.h"
#include "zkq.h"

/* For json_bytes: the state and the item that a method keeps for each task or id in its request. */
#define ITEM_MEMORY_BYTES 1024

struct zkq_call {
	/* For methods: */
	struct zkq *handle;
	char *by;            /* the author that the call writes into records */
	char *person;        /* the name that zkq-web has authenticated, or NULL */
	json_t *request;     /* validated against the parameters of the method */
	json_t *reply;       /* the method adds its members */
	json_t *error;       /* members of the error object, if the method fails: "message", "hint", "id" ... */
	json_t *jobs;        /* the cache of reader/member_names.c, or NULL */
	struct arena arena;  /* freed when the call ends */
	uint64_t json_bytes; /* memory outside the arena that grows with the request; see call_check_memory() */
	struct plan plan;    /* the requests that call_read() sends next */
	int outstanding;     /* requests without a reply */
	bool cancelled;      /* by the caller */
	int64_t timeout_ms;  /* the longest time without progress; NEVER = no limit */
	int64_t deadline_ms; /* when the call times out, by link_now_ms() */
	int64_t grace_ms;    /* while there is a connection, the call times out this much later */
	bool reads;          /* the call changes nothing; see struct method */
	bool reads_history;  /* lookups may find records of the history; see struct method */
	bool any_root;       /* see struct method */
	bool queue_deleting; /* submit_tasks() has got ZKQ_ENOQUEUE for a queue that is still being deleted */
	/* submit_prepare() is given a stored definition again, which keeps the old defaults (codec/json_defaults.h) */
	bool keeps_old_defaults;
	/* the transactions that call_read() and call_send() have sent */
	enum {
		WRITES_NONE,
		WRITES_PENDING, /* the last one has been neither confirmed nor refused */
		WRITES_ANSWERED,
	} writes;
	bool polling;      /* replies do not restart the timeout; see call_sleep() */
	bool sets_watches; /* call_read() leaves a watch with every read */
	bool watch_fired;  /* set when a watch of the handle fires or may have been lost */
	/* If set, gets each EV_WATCH of the handle, and each EV_CONNECTED, before which events may have been lost. */
	void (*on_watch)(void *context, const struct core_event *event);
	void *watch_context;
	/* a server has been too busy for a request, or the link too slow for its body; see store_client/window.h */
	bool is_throttled;
	/* this call is one repetition (round) of cluster.watch; setting watch_fired asks for another round */
	bool watched;
	enum {
		READ_DIRECT,
		READ_CACHED, /* through the cache of the handle; see cache.h */
		READ_PACED,  /* likewise, and subject to the handle's rate limit; see budget_available() */
	} source;
	int unsent;                    /* requests that call_read() has yet to send in its current pass */
	int64_t busy_ms;               /* with watched: how long the method has computed */
	struct history_cache *history; /* of reader/history.c, or NULL */
	void (*free_history)(struct history_cache *history);

	/* Private: */
	int snapshots; /* unless READ_DIRECT: the number of snapshots that the call holds */
	int listeners; /* submissions and reads from the cache that are passing answers to the method's callbacks */
	int64_t resumed_ms;      /* when its current time slice began */
	uint64_t next_cycle;     /* the cycle of the handle in which it may run again */
	bool submitted;          /* it has passed work to the submitter or to zkq-web */
	uint64_t snapshot_bytes; /* see call_count_snapshot() */
	uint64_t pooled_bytes;   /* its part of the memory that large calls share */
	int64_t paused_ms;       /* with paused: since when */
	struct zkq_call *prev, *next;
	const struct method *method;
	int (*run)(struct zkq_call *call);
	int (*forward)(struct zkq_call *call); /* if set, it runs in place of the method; see api/forward.c */
	zkq_json_item_fn *on_item;
	zkq_json_reply_fn *on_reply;
	void *context;
	json_t *items; /* emitted items that were not delivered to the caller yet */
	bool paused;   /* by zkq_call_pause() */
	int failure;   /* if not 0, the call must end with this error */
	int result;
	enum {
		CALL_QUEUED, /* it has no coroutine yet; see call_start() */
		CALL_WAITING,
		CALL_RUNNING,
		CALL_DETACHED, /* in call_blocking() */
		CALL_FINISHED,
	} state;
	atomic_bool woken;
	int64_t wake_ms;
	int wake_outstanding; /* the argument of call_drain() */
	bool draining;        /* in call_drain() */
	struct executor *executor;
};

/*
 * Adds an item to the reply, or streams it to the caller. Takes ownership. May be used in callbacks. If no callback of
 * the method is pending, other calls may run meanwhile, as in call_yield().
 */
void call_emit(struct zkq_call *call, json_t *item);
/* Sets the message of the error object, and returns error. Without it, the message is that of zkq_strerror(). */
int call_fail(struct zkq_call *call, int error, const char *format, ...) __attribute__((format(printf, 3, 4)));

/*
 * Blocks until call_wake() is called, the connection state changes, or until_ms (by link_now_ms(), or NEVER) is
 * reached. It may return early, so use it in a loop: while (!condition && !error) error = call_wait(call, NEVER).
 */
int call_wait(struct zkq_call *call, int64_t until_ms);
void call_wake(struct zkq_call *call);
/*
 * Lets the event loop run if the call has used up its time slice, and returns call_check(). Computing does not use up
 * the timeout.
 */
int call_yield(struct zkq_call *call);
/*
 * Compares call->arena and call->json_bytes with the limits of zkq_options.call_memory, and then acts as call_yield().
 * Use it in every loop that expands a request, before anything is written.
 */
int call_check_memory(struct zkq_call *call);
/*
 * Reports that the call's copies of the cluster state have grown or shrunk. Their size is not the fault of the request,
 * so it only limits how many large calls run at once. May be used in callbacks.
 */
void call_count_snapshot(struct zkq_call *call, int64_t bytes);
/* Blocks for ms milliseconds between two polls. From then on, only call_progress() restarts the timeout. */
int call_sleep(struct zkq_call *call, int64_t ms);
/* Waits briefly for another call of the handle. While there is a connection, this does not use up the timeout. */
int call_wait_turn(struct zkq_call *call);
/* Returns whether the call must fail with ZKQ_ENOTREE, because the root has no record of zkq. */
bool call_refuses_root(const struct zkq_call *call);
/* Returns the error that call_wait() would return now. Use it before starting work that cannot be taken back. */
int call_check(const struct zkq_call *call);
/* Returns ZKQ_EUNKNOWN if error is a timeout or an outage that hides whether a write was applied; otherwise error. */
int call_outcome(const struct zkq_call *call, int error);
/* Sets and restarts the timeout. A negative value means no limit. */
void call_set_timeout(struct zkq_call *call, int64_t timeout_ms);
/* Restarts the timeout. Replies to call_read() and call_send() do so implicitly. */
void call_progress(struct zkq_call *call);
/* Like call_wait(), but also returns when one of the sockets is ready, and fills in their revents. */
int call_poll(struct zkq_call *call, struct pollfd *fds, int count, int64_t until_ms);
/*
 * Runs a function that blocks in the system, such as getaddrinfo(), while other calls continue. The function must not
 * use the handle or the call. It cannot be cancelled, so it must end in bounded time.
 */
void call_blocking(struct zkq_call *call, void (*function)(void *context), void *context);

/* ---- for the event loop ---- */

/*
 * Queues the call. calls_run() starts call->run once few enough calls are busy, and frees the call after on_reply.
 * If the call is cancelled first, or the queue does not advance for call->timeout_ms, call->run is called with
 * call->failure set, and must not block.
 */
void call_start(struct zkq_call *call);
/*
 * Resumes the calls that can continue, and runs the caller's callbacks. If that takes long, it returns early, and the
 * remaining calls have their turn before the others run again.
 */
void calls_run(struct zkq *handle);
/* Frees the stacks that ended calls have left for reuse, except for keep of them. */
void calls_trim(struct zkq *handle, int keep);
/* Returns when calls_run() is needed next, by link_now_ms(), or NEVER. */
int64_t calls_due_ms(const struct zkq *handle);
