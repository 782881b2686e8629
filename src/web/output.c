/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: streams the output and the returned files of a task.
 *
 * The status line is sent before the end is known. A failure after that is signalled by closing the connection without
 * the last chunk, which every HTTP client reports as an error.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "core/util/alloc.h"
#include "io/timer.h"
#include "web/handlers.h"
#include "web/settings.h"

#define TEXT "text/plain; charset=utf-8"
/* A silent task is queried after this time, and then at doubling intervals, so that short tasks cost no query. */
#define QUERY_FIRST_MS 3000
#define QUERY_INTERVAL_MAX_MS 30000
/* The reasons for waiting that pass within moments, and are not worth a line. */
#define TRANSIENT_REASONS "Cancelling Inbox NotStarted Ready Submitting TakingOver Unknown"

/* Reports why a followed task waits. It outlives its exchange while a query is running. */
struct reporter {
	struct exchange *exchange; /* NULL = stopped */
	struct session *session;
	struct zkq_call *query;
	struct timer *timer;
	int64_t interval_ms;
	char reason[32]; /* the code that was reported last */
};

struct download {
	const char *type;
	bool mid_line; /* the last byte sent was not a newline */
	bool active;   /* data was sent since the reporter last ran */
	char id[ZKQ_ID_SIZE];
	struct reporter *reporter;
};

bool
require_chunks(struct exchange *exchange)
{
	return http_has_chunks(exchange->http) ||
	    exchange_fail(exchange, "Usage", "streams need HTTP/1.1; in nginx, set proxy_http_version 1.1");
}

/* The stream begins with the first data, so that an earlier error still gets its status. */
static void
on_data(struct exchange *exchange, json_t *item)
{
	struct download *download = exchange->state;
	size_t len;
	char *data = get_bytes(item, "data", &len);

	if (len && exchange_stream(exchange, download->type)) {
		http_stream_send(exchange->http, data, len);
		download->mid_line = data[len - 1] != '\n';
		download->active = true;
	}
	free(data);
}

static struct download *
begin_download(struct exchange *exchange, const char *type)
{
	struct download *download = exchange->state = xcalloc(1, sizeof *download);

	download->type = type;
	exchange->on_item = on_data;
	return download;
}

/* ---- GET output and files ---- */

static void
on_download_end(struct exchange *exchange, json_t *reply)
{
	const struct download *download = exchange->state;
	json_t *incomplete = json_object_get(reply, "incomplete");

	if (incomplete)
		put_value(reply, "error", json_incref(incomplete));
	if (exchange->streaming)
		exchange_end(exchange, reply_status(reply) == 200);
	else if (!exchange_pass_error(exchange, reply))
		exchange_reply_as(exchange, 200, download->type, "", 0);
}

void
serve_output(struct exchange *exchange)
{
	if (!require_chunks(exchange))
		return;
	if (has_string(exchange->parameters, "stream", "files")) {
		exchange_fail(exchange, "Usage", "stream: expected stdout, stderr or result");
		return;
	}
	json_t *request = json_copy(exchange->parameters);
	put_bool(request, "raw", true);
	begin_download(exchange, TEXT);
	exchange_call(exchange, "task.output", request, on_download_end);
}

void
serve_files(struct exchange *exchange)
{
	if (!require_chunks(exchange))
		return;
	put_string(exchange->parameters, "stream", "files");
	begin_download(exchange, "application/x-tar");
	exchange_call(exchange, "task.output", json_copy(exchange->parameters), on_download_end);
}

/* ---- submit and follow ---- */

static void __attribute__((format(printf, 2, 3))) send_line(struct exchange *exchange, const char *format, ...)
{
	struct download *download = exchange->state;
	va_list list;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	/* The reason of a task may have several lines, and scripts rely on the last one. */
	for (char *at = message; (at = strpbrk(at, "\r\n"));)
		*at = ' ';
	char *line = xasprintf("%szkq: task %s: %s\n", download->mid_line ? "\n" : "", download->id, message);
	http_stream_send(exchange->http, line, strlen(line));
	download->mid_line = false;
	free(line);
	free(message);
}

static void
free_reporter(struct reporter *reporter)
{
	timer_free(reporter->timer);
	session_release(reporter->session, 0);
	free(reporter);
}

static void
stop_reporter(struct exchange *exchange)
{
	struct download *download = exchange->state;
	struct reporter *reporter = download->reporter;

	if (!reporter)
		return;
	download->reporter = NULL;
	reporter->exchange = NULL;
	if (reporter->query)
		session_cancel(reporter->session, reporter->query);
	else
		free_reporter(reporter);
}

static void
on_explained(void *context, int error, json_t *reply)
{
	struct reporter *reporter = context;
	const json_t *task = json_array_get(json_object_get(reply, "items"), 0);
	const char *remedy = get_string(task, "remedy"), *reason = remedy ? get_string(task, "reason_code") : NULL;

	reporter->query = NULL;
	if (!reporter->exchange) {
		free_reporter(reporter);
		return;
	}
	if (reason && reporter->exchange->http && !has_word(TRANSIENT_REASONS, reason) &&
	    strcmp(reason, reporter->reason) != 0)
		send_line(reporter->exchange, "waiting (%s): %s", reason, remedy);
	if (error == ZKQ_OK)
		snprintf(reporter->reason, sizeof reporter->reason, "%s", reason ? reason : "");
	reporter->interval_ms = MIN(2 * reporter->interval_ms, QUERY_INTERVAL_MAX_MS);
	timer_set(reporter->timer, reporter->interval_ms);
}

static void
on_query_due(void *context)
{
	struct reporter *reporter = context;
	struct download *download = reporter->exchange->state;

	if (!download->active)
		reporter->query = session_call(reporter->session, "task.explain",
		    json_pack("{s[s] sb}", "ids", download->id, "brief", true), NULL, on_explained, reporter);
	if (!reporter->query)
		timer_set(reporter->timer, reporter->interval_ms);
	download->active = false;
}

static void
start_reporter(struct exchange *exchange)
{
	struct reporter *reporter = xmalloc(sizeof *reporter);

	*reporter = (struct reporter){ .exchange = exchange,
		.session = session_retain(exchange->session),
		.timer = timer_new(settings.base, on_query_due, reporter),
		.interval_ms = QUERY_FIRST_MS };
	timer_set(reporter->timer, reporter->interval_ms);
	((struct download *)exchange->state)->reporter = reporter;
	exchange->on_free = stop_reporter;
}

static void
on_task_end(struct exchange *exchange, json_t *reply)
{
	const json_t *task = json_object_get(reply, "task"), *incomplete = json_object_get(reply, "incomplete");
	const char *reason = get_string(task, "reason");
	/* As for zkq run, success includes the complete output. A job has none of its own. */
	const bool output_lost = incomplete && !json_object_get(task, "job");
	const int code = output_lost && task_exit_code(task) == EXIT_OK ? EXIT_ZKQ_ERROR : task_exit_code(task);

	stop_reporter(exchange);
	if (output_lost)
		send_line(exchange, "%s", get_string(incomplete, "message"));
	if (reason && code != EXIT_OK && !has_string(task, "state", reason))
		send_line(exchange, "%s", reason);
	if (task)
		send_line(exchange, "%s, exit code %d", get_string(task, "state"), code);
	else
		send_line(exchange, "cannot follow the task (%s), exit code %d",
		    get_string(json_object_get(reply, "error"), "message"), code);
	exchange_end(exchange, code == EXIT_OK);
}

/* An attempt that ends within moments may not be shown at all, so the line also says where the others are. */
static void
on_followed_item(struct exchange *exchange, json_t *item)
{
	const struct download *download = exchange->state;
	const int attempt = (int)get_int(item, "attempt", 0);

	if (attempt)
		send_line(exchange, "started again, attempt %d; /v1/tasks/%s/output?attempt=%d has the previous one",
		    attempt, download->id, attempt - 1);
	on_data(exchange, item);
}

void
follow_submitted(struct exchange *exchange, const char *id, bool existed)
{
	snprintf(begin_download(exchange, TEXT)->id, ZKQ_ID_SIZE, "%s", id);
	if (!exchange_stream(exchange, TEXT))
		return;
	send_line(exchange, existed ? "submitted earlier with this idempotency key" : "submitted");
	start_reporter(exchange);
	exchange->on_item = on_followed_item;
	exchange_call(exchange, "task.output", json_pack("{ss sb sb}", "id", id, "follow", true, "raw", true),
	    on_task_end);
}
