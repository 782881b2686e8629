/* SPDX-License-Identifier: Apache-2.0 */
/*
 * web.h: the health and metrics endpoints of both daemons. They are served by an unprivileged HTTP process that has no
 * ZooKeeper connection and knows only the snapshots that it requests from the main process. An endpoint that is never
 * queried therefore costs the daemon almost nothing.
 *
 *     GET /            lists the endpoints
 *     GET /livez       200 while the main loop responds, else 503; /healthz is an alias
 *     GET /readyz      200 if all readiness checks pass, else 503; ?verbose shows each check
 *     GET /metrics     metrics for Prometheus
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define WEB_FRESH_MS 1000   /* a snapshot this recent is reused */
#define WEB_TIMEOUT_MS 5000 /* a process that does not send a requested snapshot in this time is unresponsive */
#define WEB_WAITING_MAX 256 /* limit on requests that wait for a snapshot; equals the connection limit */

struct channel;
struct event_base;
struct http_request;
struct web;

enum web_source {
	WEB_MAIN,
	WEB_SECOND,
	WEB_SOURCES
};

/* Configuration for web_new(). The strings are borrowed. */
struct web_conf {
	const char *program;     /* program name, such as "zkq-worker" */
	const char *second;      /* name of a second source of snapshots, such as "coordinator"; NULL = none */
	struct channel *channel; /* to the main process (see http_process.h); NULL = never request snapshots */
	const char *paths;       /* additional lines for the index page, or NULL */
	bool tls;                /* serve everything with TLS, and only health and metrics without it */
	void *context;
	/* Requests whose path starts with prefix are passed to other(). NULL = no additional paths. */
	const char *prefix;
	void (*other)(void *context, struct http_request *request);
};

/* Serves HTTP on the listening stream socket fd, and takes ownership of it (see io/http.h). Returns NULL on failure. */
struct web *web_new(struct event_base *base, int fd, const struct web_conf *conf);
void web_free(struct web *web);
/*
 * Stores a snapshot encoded by snapshot_encode(), and answers the requests that were waiting for it. A malformed
 * snapshot is ignored.
 */
void web_receive_snapshot(struct web *web, enum web_source source, const char *data, size_t len);

/*
 * Restricts the calling process to serving HTTP: it can no longer gain privileges or create processes, and it ignores
 * termination signals, which the main process handles.
 */
void web_confine(void);
/*
 * Restricts the system calls of this process with sandbox_enter() of io/sandbox.h, and logs a failure. With read_files
 * it can still open files for reading. Call this after the process has finished its setup.
 */
void web_enter_sandbox(bool read_files);
/*
 * The main function of an HTTP process that serves only the endpoints above. Reads snapshots from the socket fd, and
 * accepts connections on listener, until the other end of fd is closed. Returns the exit code.
 */
int web_run(const char *program, int fd, int listener);
