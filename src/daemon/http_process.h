/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_process.h: the HTTP process as the daemon's main process sees it: started, started again when it ends or hangs,
 * and given a snapshot whenever it asks, and now and then to see that it reads. Nothing of it makes the main loop wait.
 *
 * What the HTTP process says: HTTP_PROCESS_READ, it has read a snapshot; HTTP_PROCESS_ASKS, it wants one now.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#define HELPER_HTTP "--http-server"

#define HTTP_PROCESS_READ "r"
#define HTTP_PROCESS_ASKS "?"

#define HTTP_PROCESS_EVERY_MS 15000 /* a snapshot that nobody asked for: each costs both processes a wake-up */
#define HTTP_PROCESS_STUCK_MS 30000 /* it has not read one for so long: it hangs, and is replaced */
/* when we come so late ourselves the machine slept, or has no time for anybody: then it need not hang */
#define HTTP_PROCESS_LATE_MS 3000

struct channel;
struct event_base;
struct http_process;
struct snapshot;

struct http_process_conf {
	const char *owner; /* "dispatcher": begins lines of the log; kept by the caller */
	int listener;      /* to accept on; stays the caller's */
	void *context;
	char **(*arguments)(void *context, int *count);            /* as of struct helper_conf */
	void (*collect)(void *context, struct snapshot *snapshot); /* puts in what there is to tell */
	/* How a snapshot goes out; 0, or -1 when memory runs out. NULL = as a frame of its own. */
	int (*send)(void *context, struct channel *channel, const char *data, size_t len);
	/*
	 * The process was started (again); may send what it must know first, or call http_process_replace(). May be
	 * NULL.
	 */
	void (*started)(void *context, struct channel *channel);
	void (*asked)(void *context); /* it wants to know how we are: others may have to say so, too. May be NULL */
};

struct http_process *http_process_new(struct event_base *base, const struct http_process_conf *conf);
/* Does not end the process: it does that by itself when it loses us. */
void http_process_free(struct http_process *feed);
pid_t http_process_pid(const struct http_process *feed); /* 0 = not running */
/* The process has been waited for. */
void http_process_ended(struct http_process *feed, int status);
/* No new one when this one ends. */
void http_process_leave(struct http_process *feed);
/* Gives it a snapshot now: what it goes by has changed. */
void http_process_send_snapshot(struct http_process *feed);
/* To say something else to it; NULL = not there. */
struct channel *http_process_channel(struct http_process *feed);
/* It does not do what it should: SIGKILL; another follows. */
void http_process_replace(struct http_process *feed);
