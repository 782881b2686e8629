/* SPDX-License-Identifier: Apache-2.0 */
/*
 * web.c: serves the health and metrics endpoints from snapshots of the daemon's state; see web.h.
 */
#include "config.h"

#include "daemon/web.h"

#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/http_process.h"
#include "daemon/snapshot.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/connections.h"
#include "io/http.h"
#include "io/loop.h"
#include "io/sandbox.h"
#include "io/self.h"
#include "io/timer.h"

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define ANSWERS_MAX 64 /* distinct pairs of path and status code that are counted; only a few occur */

struct answer_count {
	const char *path;
	int code;
	uint64_t count;
};

struct source {
	struct snapshot snapshot;
	int64_t taken_ms;     /* when the last snapshot was received */
	int64_t requested_ms; /* when the outstanding snapshot was first requested; 0 = none outstanding */
	bool has_snapshot;
};

typedef void web_page(struct web *web, struct http_request *request);

struct page {
	const char *path;
	web_page *page;
	int sources; /* the page needs snapshots from this many sources, in the order of enum web_source */
};

/* A request that is deferred until every source of its page has sent a snapshot or has timed out. */
struct waiting {
	struct http_request *request;
	const struct page *page;
	struct waiting *prev, *next;
};

struct web {
	struct web_conf conf;
	struct http_server *http;
	struct source sources[WEB_SOURCES];
	int64_t requested_ms; /* when snapshots were last requested */
	struct waiting *waiting;
	int waiting_count;
	struct timer *late; /* runs while requests are waiting; fires when a source may have timed out */
	struct answer_count answers[ANSWERS_MAX];
	int answer_count;
};

/* Returns how long a requested snapshot from the source has been outstanding, or 0 if none is. */
static int64_t
silent_ms(const struct web *web, int source)
{
	int64_t requested_ms = web->sources[source].requested_ms;

	return requested_ms ? clock_boot_ms() - requested_ms : 0;
}

static bool
is_responsive(const struct web *web, int source)
{
	return silent_ms(web, source) <= WEB_TIMEOUT_MS;
}

static void
reply_unresponsive(const struct web *web, struct http_request *request)
{
	char text[96];

	snprintf(text, sizeof text, "the main loop has not responded for %lld s\n",
	    (long long)silent_ms(web, WEB_MAIN) / 1000);
	http_reply(request, 503, text);
}

/* ---- pages ---- */

static void
page_root(struct web *web, struct http_request *request)
{
	char text[1024];

	snprintf(text, sizeof text,
	    "%s " PACKAGE_VERSION "\n\n"
	    "/livez            200 while the main loop responds\n"
	    "/readyz           200 when all readiness checks pass; ?verbose shows each check\n"
	    "/metrics          for Prometheus\n"
	    "%s\nSee %s(8).\n",
	    web->conf.program, web->conf.paths ? web->conf.paths : "", web->conf.program);
	http_reply(request, 200, text);
}

static void
page_livez(struct web *web, struct http_request *request)
{
	if (is_responsive(web, WEB_MAIN))
		http_reply(request, 200, "ok\n");
	else
		reply_unresponsive(web, request);
}

static bool
add_checks(const struct web *web, enum web_source source, const char *name, char *text, size_t size)
{
	const struct source *from = &web->sources[source];
	size_t len = strlen(text);

	if (!from->has_snapshot || !is_responsive(web, source)) {
		snprintf(text + len, size - len, "[-]%s %s\n", name,
		    from->has_snapshot ? "is not responding" : "has not started");
		return false;
	}
	snprintf(text + len, size - len, "[+]%s ok\n%s", name, from->snapshot.checks);
	return !from->snapshot.unready;
}

static void
page_readyz(struct web *web, struct http_request *request)
{
	char text[2 * CHECKS_SIZE + 256] = "";
	bool ready = add_checks(web, WEB_MAIN, "loop", text, sizeof text);

	if (web->conf.second && !add_checks(web, WEB_SECOND, web->conf.second, text, sizeof text))
		ready = false;
	if (ready && !http_query(request, "verbose"))
		text[0] = '\0';
	size_t len = strlen(text);
	snprintf(text + len, sizeof text - len, "%s", ready ? "ready\n" : "not ready\n");
	http_reply(request, ready ? 200 : 503, text);
}

static void
add_log(const struct web *web, struct metrics *metrics)
{
	const char *const names[WEB_SOURCES] = { "main", web->conf.second };

	for (int i = 0; i < WEB_SOURCES; i++)
		if (names[i] && web->sources[i].has_snapshot)
			metrics_add(metrics, METRIC_LOG_LINES, (double)web->sources[i].snapshot.log_dropped, names[i],
			    NULL);
	metrics_add(metrics, METRIC_LOG_LINES, (double)log_dropped(), "http", NULL);
}

static void
page_metrics(struct web *web, struct http_request *request)
{
	struct metrics metrics = { 0 };
	char code[16];

	if (!is_responsive(web, WEB_MAIN) || !web->sources[WEB_MAIN].has_snapshot) {
		reply_unresponsive(web, request); /* stale values would be mistaken for current ones */
		return;
	}
	metrics_add(&metrics, METRIC_BUILD_INFO, 1, PACKAGE_VERSION, NULL);
	for (int i = 0; i < web->answer_count; i++) {
		snprintf(code, sizeof code, "%d", web->answers[i].code);
		metrics_add(&metrics, METRIC_HTTP_REQUESTS, (double)web->answers[i].count, web->answers[i].path, code);
	}
	metrics_value(&metrics, METRIC_HTTP_CONNECTIONS, http_server_connections(web->http));
	metrics_value(&metrics, METRIC_HTTP_DROPPED, (double)http_server_dropped(web->http));
	add_log(web, &metrics);
	for (int i = 0; i < WEB_SOURCES; i++) {
		const struct metrics *received = &web->sources[i].snapshot.metrics;

		if (received->text && is_responsive(web, i))
			metrics_text(&metrics, received->text, received->len);
	}
	http_reply_as(request, 200, METRICS_TYPE, metrics.text, metrics.len);
	metrics_free(&metrics);
}

static const struct page pages[] = {
	{ "/", page_root, 0 },
	{ "/livez", page_livez, 1 },
	{ "/healthz", page_livez, 1 },
	{ "/readyz", page_readyz, WEB_SOURCES },
	{ "/metrics", page_metrics, WEB_SOURCES },
};
#define PAGES (sizeof pages / sizeof pages[0])

/* ---- snapshot refresh ---- */

static bool
is_stale(const struct web *web, int source)
{
	const struct source *from = &web->sources[source];

	return (source == WEB_MAIN || web->conf.second) &&
	    (!from->has_snapshot || clock_boot_ms() - from->taken_ms > WEB_FRESH_MS);
}

/* Requests new snapshots if any that the page needs is stale. */
static void
request_snapshots(struct web *web, const struct page *page)
{
	int64_t now_ms = clock_boot_ms();
	bool any = false;

	for (int i = 0; i < page->sources; i++) {
		if (!is_stale(web, i))
			continue;
		any = true;
		if (!web->sources[i].requested_ms)
			web->sources[i].requested_ms = now_ms;
	}
	/*
	 * Repeat an unanswered request, at a limited rate. A request is lost if the process that it was forwarded to
	 * has died.
	 */
	if (!any || (web->requested_ms && now_ms - web->requested_ms < WEB_FRESH_MS))
		return;
	web->requested_ms = now_ms;
	channel_send(web->conf.channel, HTTP_PROCESS_REQUEST, 1);
}

/* Returns true if the page can be served: each of its sources has a fresh snapshot or has timed out. */
static bool
can_serve(const struct web *web, const struct page *page)
{
	for (int i = 0; i < page->sources; i++)
		if (is_stale(web, i) && is_responsive(web, i))
			return false;
	return true;
}

/* Sets the timer to the earliest time at which a source can time out. */
static void
set_late_timer(struct web *web)
{
	int64_t in_ms = WEB_TIMEOUT_MS;

	for (int i = 0; i < WEB_SOURCES; i++) {
		int64_t left_ms = WEB_TIMEOUT_MS - silent_ms(web, i);
		if (left_ms >= 0 && left_ms < in_ms)
			in_ms = left_ms;
	}
	timer_set(web->late, in_ms + 1);
}

static void
answer_waiting(struct web *web)
{
	struct waiting *waiting, *next;

	if (!web->waiting)
		return;
	DL_FOREACH_SAFE (web->waiting, waiting, next) {
		if (!can_serve(web, waiting->page))
			continue;
		DL_DELETE(web->waiting, waiting);
		web->waiting_count--;
		waiting->page->page(web, waiting->request);
		free(waiting);
	}
	if (web->waiting)
		set_late_timer(web);
	else
		timer_stop(web->late);
}

/*
 * A request stays in the list after its connection has been dropped to make room for another. Refusing the new request
 * instead of the oldest would let clients that are already gone make a health check fail.
 */
static void
refuse_oldest(struct web *web)
{
	struct waiting *oldest = web->waiting;

	DL_DELETE(web->waiting, oldest);
	web->waiting_count--;
	http_reply(oldest->request, 503, "too many requests at once\n");
	free(oldest);
}

static void
web_serve(struct web *web, const struct page *page, struct http_request *request)
{
	if (web->conf.channel)
		request_snapshots(web, page);
	if (!web->conf.channel || can_serve(web, page)) {
		page->page(web, request);
		return;
	}
	struct waiting *waiting = xmalloc(sizeof *waiting);
	if (web->waiting_count == WEB_WAITING_MAX)
		refuse_oldest(web);
	waiting->request = request;
	waiting->page = page;
	DL_APPEND(web->waiting, waiting);
	web->waiting_count++;
	set_late_timer(web);
}

static void
on_late(void *context)
{
	answer_waiting(context);
}

/* ---- requests ---- */

static bool
is_other(const struct web *web, const char *path)
{
	return web->conf.prefix && strncmp(path, web->conf.prefix, strlen(web->conf.prefix)) == 0;
}

/* Maps a path to one of a few fixed strings, so that clients cannot create arbitrary metric labels. */
static const char *
path_label(const struct web *web, const char *path)
{
	if (!path)
		return "refused";
	for (size_t i = 0; i < PAGES; i++) {
		if (strcmp(path, pages[i].path) == 0)
			return pages[i].path;
	}
	return is_other(web, path) ? web->conf.prefix : "unknown";
}

static void
on_answer(void *context, const char *path, int code)
{
	struct web *web = context;
	const char *word = path_label(web, path);
	struct answer_count *answer = web->answers, *end = answer + web->answer_count;

	while (answer < end && (answer->path != word || answer->code != code))
		answer++;
	if (answer == end) {
		if (web->answer_count == ANSWERS_MAX)
			return;
		web->answer_count++;
		*answer = (struct answer_count){ word, code, 0 };
	}
	answer->count++;
}

static void
on_request(void *context, struct http_request *request)
{
	struct web *web = context;
	const char *path = http_path(request);
	const bool only_status = web->conf.tls && !http_is_encrypted(request);

	for (size_t i = 0; i < PAGES; i++) {
		if (strcmp(path, pages[i].path) == 0 && (pages[i].sources || !only_status)) {
			web_serve(web, &pages[i], request);
			return;
		}
	}
	if (only_status)
		http_reply(request, 403, HTTP_NEEDS_TLS "\n");
	else if (is_other(web, path))
		web->conf.other(web->conf.context, request);
	else
		http_reply(request, 404, "not found; / lists the pages\n");
}

/* ---- setup and teardown ---- */

struct web *
web_new(struct event_base *base, int fd, const struct web_conf *conf)
{
	const struct http_conf http = { .headers_max = HTTP_HEADERS_MAX,
		.connections_max = CONNECTIONS_MAX,
		.tls = conf->tls ? TLS_OPTIONAL : TLS_OFF };
	struct web *web = xcalloc(1, sizeof *web);

	web->conf = *conf;
	web->http = http_server_new(base, fd, &http, on_request, web);
	web->late = timer_new(base, on_late, web);
	if (!web->http) {
		web_free(web);
		return NULL;
	}
	http_server_on_answer(web->http, on_answer);
	return web;
}

void
web_free(struct web *web)
{
	struct waiting *waiting, *next;

	if (!web)
		return;
	DL_FOREACH_SAFE (web->waiting, waiting, next) {
		http_reply(waiting->request, 503, "shutting down\n");
		free(waiting);
	}
	http_server_free(web->http);
	timer_free(web->late);
	for (int i = 0; i < WEB_SOURCES; i++)
		snapshot_free(&web->sources[i].snapshot);
	free(web);
}

void
web_receive_snapshot(struct web *web, enum web_source source, const char *data, size_t len)
{
	struct source *into = &web->sources[source];
	struct snapshot snapshot;

	if (web->conf.channel && source == WEB_MAIN)
		channel_send(web->conf.channel, HTTP_PROCESS_ACK, 1);
	if (!snapshot_decode(&snapshot, data, len))
		return;
	snapshot_free(&into->snapshot);
	into->snapshot = snapshot;
	into->taken_ms = clock_boot_ms();
	into->requested_ms = 0;
	into->has_snapshot = true;
	answer_waiting(web);
}

void
web_confine(void)
{
	struct rlimit none = { 0, 0 };

	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* treat the file size limit like a full disk */
	prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	setrlimit(RLIMIT_NPROC, &none);
}

void
web_enter_sandbox(bool read_files)
{
	if (!sandbox_enter(read_files))
		log_info("HTTP process: running without a seccomp filter: %s", strerror(errno));
}

/* ---- standalone HTTP process ---- */

struct server {
	struct event_base *base;
	struct web *web;
};

static void
on_frame(void *context, const char *data, size_t len)
{
	struct server *server = context;

	web_receive_snapshot(server->web, WEB_MAIN, data, len);
}

static void
on_closed(void *context)
{
	struct server *server = context;

	loop_stop(server->base);
}

int
web_run(const char *program, int fd, int listener)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };
	struct web_conf conf = { .program = program };
	struct server server = { .base = loop_new() };

	web_confine();
#ifndef SANDBOX_DISABLED
	const char *why_root = self_drop_privileges("nobody", false);
	if (why_root)
		log_info("HTTP process: running as root, because it cannot become the user nobody: %s", why_root);
#endif
	if (server.base)
		conf.channel = channel_new(server.base, fd, &callbacks, &server);
	if (conf.channel)
		server.web = web_new(server.base, listener, &conf);
	if (!server.web) {
		log_error(
		    "HTTP process: cannot start: out of system resources; check the limits on open files and memory");
		return EXIT_SYSTEM;
	}
	web_enter_sandbox(false);
	int code = loop_run(server.base) == 0 ? EXIT_OK : EXIT_SYSTEM;
	web_free(server.web);
	channel_free(conf.channel);
	loop_free(server.base);
	return code;
}
