/* SPDX-License-Identifier: Apache-2.0 */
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
#include "io/http.h"
#include "io/loop.h"
#include "io/sandbox.h"
#include "io/self.h"
#include "io/timer.h"

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define ANSWERS_MAX 64 /* kinds of answer that are counted: paths and codes are few */

struct answer_count {
	const char *path;
	int code;
	uint64_t count;
};

struct source {
	struct snapshot snapshot;
	int64_t taken_ms; /* the last one */
	int64_t asked_ms; /* since when it owes us the next one; 0 = it does not */
	bool there;
};

typedef void web_page(struct web *web, struct http_request *request);

struct page {
	const char *path;
	web_page *page;
	int sources; /* it tells of so many */
};

/* A request that is answered when the sources of its page have said how they are, or are silent. */
struct waiting {
	struct http_request *request;
	const struct page *page;
	struct waiting *prev, *next;
};

struct web {
	struct web_conf conf;
	struct http_server *http;
	struct source sources[WEB_SOURCES];
	int64_t asked_ms; /* last */
	struct waiting *waiting;
	int waiting_count;
	struct timer *late; /* while there are any: somebody may have become silent */
	struct answer_count answers[ANSWERS_MAX];
	int answer_count;
};

/* How long it has not said what it was asked. */
static int64_t
silent_ms(const struct web *web, int source)
{
	int64_t asked_ms = web->sources[source].asked_ms;

	return asked_ms ? clock_boot_ms() - asked_ms : 0;
}

static bool
is_responsive(const struct web *web, int source)
{
	return silent_ms(web, source) <= WEB_SILENT_MS;
}

static void
reply_silent(const struct web *web, struct http_request *request)
{
	char text[96];

	snprintf(text, sizeof text, "the main loop has not answered for %lld s\n",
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
	    "/livez            200 while the main loop turns\n"
	    "/readyz           200 when it does what it is for; ?verbose shows each check\n"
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
		reply_silent(web, request);
}

static bool
add_checks(const struct web *web, enum web_source source, const char *name, char *text, size_t size)
{
	const struct source *from = &web->sources[source];
	size_t len = strlen(text);

	if (!from->there || !is_responsive(web, source)) {
		snprintf(text + len, size - len, "[-]%s %s\n", name, from->there ? "gives no sign" : "has not begun");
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
		if (names[i] && web->sources[i].there)
			metrics_add(metrics, METRIC_LOG_LINES, (double)web->sources[i].snapshot.log_dropped, names[i],
			    NULL);
	metrics_add(metrics, METRIC_LOG_LINES, (double)log_dropped(), "http", NULL);
}

static void
page_metrics(struct web *web, struct http_request *request)
{
	struct metrics metrics = { 0 };
	char code[16];

	if (!is_responsive(web, WEB_MAIN) || !web->sources[WEB_MAIN].there) {
		reply_silent(web, request); /* old values would look like present ones */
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
		const struct metrics *told = &web->sources[i].snapshot.metrics;

		if (told->text && is_responsive(web, i))
			metrics_text(&metrics, told->text, told->len);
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

/* ---- asking first ---- */

static bool
is_old(const struct web *web, int source)
{
	const struct source *from = &web->sources[source];

	return (source == WEB_MAIN || web->conf.second) &&
	    (!from->there || clock_boot_ms() - from->taken_ms > WEB_FRESH_MS);
}

/* Asks for what is old of that which the page tells. */
static void
request_snapshots(struct web *web, const struct page *page)
{
	int64_t now_ms = clock_boot_ms();
	bool any = false;

	for (int i = 0; i < page->sources; i++) {
		if (!is_old(web, i))
			continue;
		any = true;
		if (!web->sources[i].asked_ms)
			web->sources[i].asked_ms = now_ms;
	}
	/*
	 * Again, but not at once, while there is no answer: a question can be lost with whom it was to be passed on to.
	 */
	if (!any || (web->asked_ms && now_ms - web->asked_ms < WEB_FRESH_MS))
		return;
	web->asked_ms = now_ms;
	channel_send(web->conf.channel, HTTP_PROCESS_ASKS, 1);
}

/* Nothing of it is still to be told. */
static bool
all_known(const struct web *web, const struct page *page)
{
	for (int i = 0; i < page->sources; i++)
		if (is_old(web, i) && is_responsive(web, i))
			return false;
	return true;
}

/* When the next one may have become silent. */
static void
set_late_timer(struct web *web)
{
	int64_t in_ms = WEB_SILENT_MS;

	for (int i = 0; i < WEB_SOURCES; i++) {
		int64_t left_ms = WEB_SILENT_MS - silent_ms(web, i);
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
		if (!all_known(web, waiting->page))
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
	if (!web->conf.channel || all_known(web, page)) {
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

/* A path as a label: one of few. */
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

	for (size_t i = 0; i < PAGES; i++) {
		if (strcmp(path, pages[i].path) == 0) {
			web_serve(web, &pages[i], request);
			return;
		}
	}
	if (is_other(web, path))
		web->conf.other(web->conf.context, request);
	else
		http_reply(request, 404, "not found; / lists the pages\n");
}

/* ---- life ---- */

struct web *
web_new(struct event_base *base, int fd, const struct web_conf *conf)
{
	struct web *web = xcalloc(1, sizeof *web);

	web->conf = *conf;
	web->http = http_server_new(base, fd, on_request, web);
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
		http_reply(waiting->request, 503, "ends\n");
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
		channel_send(web->conf.channel, HTTP_PROCESS_READ, 1);
	if (!snapshot_decode(&snapshot, data, len))
		return;
	snapshot_free(&into->snapshot);
	into->snapshot = snapshot;
	into->taken_ms = clock_boot_ms();
	into->asked_ms = 0;
	into->there = true;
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
	signal(SIGXFSZ, SIG_IGN); /* a file at our size limit is a full disk */
	prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	setrlimit(RLIMIT_NPROC, &none);
}

void
web_enter_sandbox(bool read_files)
{
	if (!sandbox_enter(read_files))
		log_info("HTTP process: running without a seccomp filter: %s", strerror(errno));
}

/* ---- an HTTP process that does nothing else ---- */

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
	if (!self_confine("nobody", false))
		log_info("HTTP process: running as root, because it cannot become the user nobody: %s",
		    strerror(errno));
#endif
	if (server.base)
		conf.channel = channel_new(server.base, fd, &callbacks, &server);
	if (conf.channel)
		server.web = web_new(server.base, listener, &conf);
	if (!server.web) {
		log_error("HTTP process: the system does not let it start");
		return EXIT_SYSTEM;
	}
	web_enter_sandbox(false);
	int code = loop_run(server.base) == 0 ? EXIT_OK : EXIT_SYSTEM;
	web_free(server.web);
	channel_free(conf.channel);
	loop_free(server.base);
	return code;
}
