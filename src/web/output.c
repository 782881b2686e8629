/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: streams the output and the returned files of a task.
 *
 * The status line is sent before the end is known. A failure after that closes the connection without the last chunk,
 * but some proxies hide this from the client. So success also has a positive proof: a download has the length that
 * follows from the result, and a run ends with a line that the task cannot imitate.
 */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/terminal.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "io/timer.h"
#include "status/result.h"
#include "web/handlers.h"
#include "web/settings.h"

#define TEXT "text/plain; charset=utf-8"
#define LINE_START "zkq: task "
/* An unfinished line of output is held back until it has this many bytes. */
#define HELD_MAX (1 << 20)
/* A silent task is queried after this time, and then at doubling intervals, so that short tasks cost no query. */
#define QUERY_FIRST_MS 3000
#define QUERY_INTERVAL_MAX_MS 30000

/* Reports why a followed task waits. It outlives its exchange while a query is running. */
struct reporter {
	struct exchange *exchange; /* NULL = stopped */
	struct session *session;
	struct zkq_call *query;
	struct timer *timer;
	int64_t interval_ms;
	json_t *notices; /* the set of those that were sent */
};

struct http_download {
	const char *type;
	int64_t length;   /* in bytes, according to the result; 0 = unknown */
	int64_t received; /* bytes from task.output */
	char last;        /* the last byte of a download of known length, which is held back until the verdict */
};

struct run {
	char id[ZKQ_ID_SIZE];
	char *held; /* the unfinished line of output, so that zkq's own lines do not split it */
	size_t held_len;
	bool mid_line; /* the last byte sent was not a newline */
	bool active;   /* output has arrived since the reporter last ran */
	struct reporter *reporter;
};

bool
require_chunks(struct exchange *exchange)
{
	return http_has_chunks(exchange->http) ||
	    exchange_fail(exchange, "Usage", "streams need HTTP/1.1; in nginx, set proxy_http_version 1.1");
}

/* ---- GET output and files ---- */

/* The stream begins with the first data, so that an earlier error still gets its status. */
static void
on_data(struct exchange *exchange, json_t *item)
{
	struct http_download *download = exchange->state;

	download->length = get_int(item, "size", download->length);
	const int64_t room = download->length - download->received;
	size_t len;
	char *data = get_bytes(item, "data", &len), number[24];

	download->received += (int64_t)len;
	if (len && download->length && (int64_t)len >= room) {
		download->last = data[len - 1];
		len = (size_t)MAX(room - 1, 0);
	}
	if (len && download->length && !exchange->streaming) {
		snprintf(number, sizeof number, "%" PRId64, download->length);
		http_header(exchange->http, "Content-Length", number);
	}
	if (len && exchange_stream(exchange, download->type))
		exchange_send(exchange, data, len);
	free(data);
}

static void
on_download_end(struct exchange *exchange, json_t *reply)
{
	const struct http_download *download = exchange->state;
	json_t *incomplete = json_object_get(reply, "incomplete");

	if (incomplete)
		put_value(reply, "error", json_incref(incomplete));
	const bool matches = !download->length || download->received == download->length;

	if (reply_status(reply) == 200 && matches)
		exchange_reply_as(exchange, 200, download->type, &download->last, download->length ? 1 : 0);
	else if (exchange->streaming)
		exchange_end(exchange, false);
	else if (!exchange_pass_error(exchange, reply))
		exchange_fail(exchange, "OutputIncomplete",
		    "the output does not have the size that the result records");
}

/* Returns the number of bytes that the request selects, or 0 if the task's result does not determine it. */
static int64_t
find_length(const json_t *request, const json_t *task)
{
	const int64_t attempt = get_int(task, "attempt", 0);

	if (has_string(request, "stream", "result")) {
		size_t len;

		free(get_bytes(task, "result", &len));
		return MAX(get_int(task, "result_withheld_bytes", (int64_t)len) - get_int(request, "from", 0), 0);
	}
	if (!get_string(task, "ended") || get_int(request, "attempt", attempt) != attempt ||
	    get_count(request, "lines") || get_bool(request, "timestamps"))
		return 0;
	const int64_t out = has_string(request, "stream", "stderr") ? 0 : get_count(task, "stdout_bytes");
	const int64_t err = has_string(request, "stream", "stdout") ? 0 : get_count(task, "stderr_bytes");
	return MAX(out + err - get_int(request, "from", 0), 0);
}

/* If the task does not exist, task.output reports that. */
static void
on_task_read(struct exchange *exchange, json_t *reply)
{
	struct http_download *download = exchange->state;

	if (exchange_pass_error(exchange, reply))
		return;
	download->length = find_length(exchange->parameters, get_element(reply, "items", 0));
	exchange->on_item = on_data;
	json_t *request = json_copy(exchange->parameters);
	put_bool(request, "raw", true);
	if (download->length)
		json_object_del(request, "follow"); /* the task has ended */
	exchange_call(exchange, "task.output", request, on_download_end);
}

static void
begin_download(struct exchange *exchange, const char *type)
{
	struct http_download *download = exchange->state = xcalloc(1, sizeof *download);

	download->type = type;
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
	begin_download(exchange, TEXT);
	exchange_call(exchange, "task.get", json_pack("{s[s]}", "ids", get_string(exchange->parameters, "id")),
	    on_task_read);
}

/* Returns a new value for Content-Disposition (RFC 6266). Tasks choose the name, so it is encoded. */
static char *
format_disposition(const char *name)
{
	static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
	char encoded[3 * NAME_MAX + 1] = "", fallback[NAME_MAX + 1] = "", *end = encoded;

	for (size_t i = 0; name[i] && i < NAME_MAX; i++) {
		const bool is_plain = strchr(plain, name[i]);

		end += sprintf(end, is_plain ? "%c" : "%%%02X", (unsigned char)name[i]);
		fallback[i] = is_plain ? name[i] : '_';
	}
	return xasprintf("attachment; filename=\"%s\"; filename*=UTF-8''%s", fallback, encoded);
}

void
serve_files(struct exchange *exchange)
{
	const char *path = get_string(exchange->parameters, "path");

	if (!require_chunks(exchange))
		return;
	char *disposition = path ? format_disposition(basename(path)) : xstrdup("attachment");
	http_header(exchange->http, "Content-Disposition", disposition);
	free(disposition);
	begin_download(exchange, path ? "application/octet-stream" : "application/x-tar");
	exchange->on_item = on_data;
	exchange_call(exchange, "task.files", copy_members(json_object(), exchange->parameters, "id path partial"),
	    on_download_end);
}

/* ---- submit and follow ---- */

/* Returns whether tools take the byte for the end of a line. grep does so for NUL. */
static bool
ends_line(char byte)
{
	return byte == '\n' || byte == '\r' || byte == '\0';
}

/*
 * Sends the first len bytes of the held output. A line that begins like one of zkq's own is quoted, so that it cannot
 * pass for the result even if the connection ends after it.
 */
static void
send_held(struct exchange *exchange, size_t len)
{
	struct run *run = exchange->state;

	if (len == 0)
		return;
	const char *text = run->held, *end = text + len, *unsent = text;
	for (const char *at = text; (at = memmem(at, (size_t)(end - at), LINE_START, strlen(LINE_START))); at++) {
		if (at > text && !ends_line(at[-1]))
			continue;
		exchange_send(exchange, unsent, (size_t)(at - unsent));
		exchange_send(exchange, "> ", 2);
		unsent = at;
	}
	exchange_send(exchange, unsent, (size_t)(end - unsent));
	run->mid_line = end[-1] != '\n';
	run->held_len -= len;
	memmove(run->held, end, run->held_len);
}

static void
flush_held(struct exchange *exchange)
{
	send_held(exchange, ((struct run *)exchange->state)->held_len);
}

static void __attribute__((format(printf, 2, 3))) send_line(struct exchange *exchange, const char *format, ...)
{
	struct run *run = exchange->state;
	va_list list;

	va_start(list, format);
	char *message = xvasprintf(format, list);
	va_end(list);
	/* The reason of a task may have several lines or escape sequences, and scripts rely on the last line. */
	for (size_t at = 0, len = strlen(message), size; at < len; at += size) {
		uint32_t character;
		const size_t valid = utf8_read(message + at, len - at, &character);

		size = valid ? valid : 1;
		if (!valid || !terminal_printable(character))
			memset(message + at, ' ', size);
	}
	char *line = xasprintf("%s" LINE_START "%s: %s\n", run->mid_line ? "\n" : "", run->id, message);
	exchange_send(exchange, line, strlen(line));
	run->mid_line = false;
	free(line);
	free(message);
}

static void
free_reporter(struct reporter *reporter)
{
	timer_free(reporter->timer);
	json_decref(reporter->notices);
	session_release(reporter->session, 0);
	free(reporter);
}

static void
stop_reporter(struct exchange *exchange)
{
	struct run *run = exchange->state;
	struct reporter *reporter = run->reporter;

	if (!reporter)
		return;
	run->reporter = NULL;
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
	const json_t *task = get_element(reply, "items", 0);
	const char *notice = get_string(task, "notice");

	reporter->query = NULL;
	if (!reporter->exchange) {
		free_reporter(reporter);
		return;
	}
	if (error == ZKQ_OK && notice && reporter->exchange->http && !get_bool(reporter->notices, notice)) {
		put_bool(reporter->notices, notice, true);
		send_line(reporter->exchange, "%s", notice);
	}
	reporter->interval_ms = MIN(2 * reporter->interval_ms, QUERY_INTERVAL_MAX_MS);
	timer_set(reporter->timer, reporter->interval_ms);
}

static void
on_query_due(void *context)
{
	struct reporter *reporter = context;
	struct run *run = reporter->exchange->state;

	if (!run->active)
		reporter->query = session_call(reporter->session, "task.explain",
		    json_pack("{s[s] sb}", "ids", run->id, "brief", true), NULL, on_explained, reporter);
	if (!reporter->query)
		timer_set(reporter->timer, reporter->interval_ms);
	run->active = false;
}

static void
start_reporter(struct exchange *exchange)
{
	struct reporter *reporter = xmalloc(sizeof *reporter);

	*reporter = (struct reporter){ .exchange = exchange,
		.session = session_retain(exchange->session),
		.timer = timer_new(settings.base, on_query_due, reporter),
		.interval_ms = QUERY_FIRST_MS,
		.notices = json_object() };
	timer_set(reporter->timer, reporter->interval_ms);
	((struct run *)exchange->state)->reporter = reporter;
}

static void
free_run(struct exchange *exchange)
{
	stop_reporter(exchange);
	free(((struct run *)exchange->state)->held);
}

static void
on_silence(struct exchange *exchange)
{
	send_line(exchange, "has not ended yet");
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
	flush_held(exchange);
	if (output_lost)
		send_line(exchange, "%s", get_string(incomplete, "message"));
	if (get_bool(task, "orphans_killed"))
		send_line(exchange,
		    "warning: processes that outlived the main process were killed, so their work may be "
		    "incomplete; see ORPHANED PROCESSES in zkq-guarantees(7)");
	EACH_ITEM (line, json_object_get(json_object_get(task, "left_files"), "message"))
		send_line(exchange, "%s%s", line_index == 0 ? "warning: " : "", json_string_value(line));
	if (get_bool(task, "given_up"))
		send_line(exchange, "warning: given up in a retry, without running: %s",
		    get_string_or(json_object_get(task, "job"), "given_up_members", "this member"));
	if (reason && code != EXIT_OK && !has_string(task, "state", reason))
		send_line(exchange, "reason: %s", reason);
	if (task)
		send_line(exchange, "%s, exit code %d", get_string(task, "state"), code);
	else
		send_line(exchange, "cannot follow the task (%s), exit code %d",
		    get_string(json_object_get(reply, "error"), "message"), code);
	exchange_end(exchange, task != NULL);
}

/* An attempt that ends within moments may not be shown at all, so the line also says where the others are. */
static void
on_followed_item(struct exchange *exchange, json_t *item)
{
	struct run *run = exchange->state;
	const int attempt = (int)get_int(item, "attempt", 0);
	size_t len;
	char *data = get_bytes(item, "data", &len);

	if (attempt) {
		flush_held(exchange);
		send_line(exchange, "started again, attempt %d; /v1/tasks/%s/output?attempt=%d has the previous one",
		    attempt, run->id, attempt - 1);
	}
	const size_t before = run->held_len;
	if (len) {
		run->held_len += len;
		run->held = xcheck(realloc(run->held, run->held_len));
		memcpy(run->held + before, data, len);
		run->active = true;
	}
	while (len && !ends_line(data[len - 1]))
		len--;
	if (len)
		send_held(exchange, before + len);
	else if (before >= HELD_MAX)
		flush_held(exchange);
	free(data);
}

static void
warn_of_skipped_workers(struct exchange *exchange)
{
	const json_t *submission = json_object_get(exchange->parameters, "submission");

	EACH_ITEM (worker, json_object_get(submission, "left_out"))
		send_line(exchange, "warning: skipping worker %s, which is %s", get_string(worker, "name"),
		    get_string(worker, "reason"));
}

void
follow_submitted(struct exchange *exchange, const char *id, bool existed)
{
	if (!exchange_stream(exchange, TEXT))
		return;
	struct run *run = exchange->state = xcalloc(1, sizeof *run);
	snprintf(run->id, sizeof run->id, "%s", id);
	exchange->on_free = free_run;
	exchange_keep_alive(exchange, HEARTBEAT_MS, on_silence);
	send_line(exchange, existed ? "submitted earlier with this idempotency key" : "submitted");
	EACH_ITEM (warning, exchange->warnings)
		send_line(exchange, "warning: %s", get_string(warning, "message"));
	warn_of_skipped_workers(exchange);
	start_reporter(exchange);
	exchange->on_item = on_followed_item;
	exchange_call(exchange, "task.output", json_pack("{ss sb sb}", "id", id, "follow", true, "raw", true),
	    on_task_end);
}
