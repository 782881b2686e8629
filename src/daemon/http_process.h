/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_process.h: supervises the HTTP process from the daemon's main process, without ever blocking the main loop. The
 * HTTP process is restarted when it exits or hangs. It is sent a snapshot of the daemon's metrics and readiness
 * (snapshot.h) on request, and also periodically to verify that it still reads its input.
 *
 * The HTTP process sends two messages: HTTP_PROCESS_ACK acknowledges a snapshot, and HTTP_PROCESS_REQUEST requests one.
 * If it serves TLS, its first message is instead the pin of its key, with the NUL.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#define HELPER_HTTP "--http-server"

#define HTTP_PROCESS_ACK "r"
#define HTTP_PROCESS_REQUEST "?"

#define HTTP_PROCESS_PING_MS 15000  /* interval of unrequested snapshots; each wakes both processes */
#define HTTP_PROCESS_STUCK_MS 30000 /* restart the process if a snapshot stays unacknowledged this long */
/*
 * If the main loop's own timer is this late, the machine was suspended or is overloaded. A missing acknowledgement then
 * does not prove that the HTTP process hangs.
 */
#define HTTP_PROCESS_LATE_MS 3000

struct channel;
struct event_base;
struct http_process;
struct snapshot;

struct http_process_conf {
	const char *owner; /* prefix of log messages, such as "dispatcher"; borrowed */
	int listener;      /* listening socket; the caller keeps ownership */
	void *context;
	char **(*arguments)(void *context, int *count);            /* as in struct helper_conf */
	void (*collect)(void *context, struct snapshot *snapshot); /* adds the daemon's checks and metrics */
	/* Sends an encoded snapshot; returns 0, or -1 if out of memory. NULL = send it as a plain frame. */
	int (*send)(void *context, struct channel *channel, const char *data, size_t len);
	/*
	 * Called after each start, before the first snapshot. The callback can send initial data, or call
	 * http_process_replace(). May be NULL.
	 */
	void (*started)(void *context, struct channel *channel);
	/* Called when a snapshot is requested, so that other processes can be asked for theirs. May be NULL. */
	void (*on_request)(void *context);
	/* Called once after each start, with text that is not validated. NULL = the process does not serve TLS. */
	void (*on_pin)(void *context, const char *pin);
};

struct http_process *http_process_new(struct event_base *base, const struct http_process_conf *conf);
/* Frees the supervisor; process may be NULL. The HTTP process exits by itself when its channel closes. */
void http_process_free(struct http_process *process);
pid_t http_process_pid(const struct http_process *process); /* 0 = not running */
/* Call this after waitpid() has returned the HTTP process with status. */
void http_process_ended(struct http_process *process, int status);
/* Disables restarts. The running process is not affected. */
void http_process_disable_restart(struct http_process *process);
/* Sends a snapshot immediately, for example because the log settings that it carries have changed. */
void http_process_send_snapshot(struct http_process *process);
/* Returns the channel to the HTTP process, for other messages, or NULL if the process is not connected. */
struct channel *http_process_channel(struct http_process *process);
/* Kills a misbehaving HTTP process with SIGKILL. It is then restarted. */
void http_process_replace(struct http_process *process);
