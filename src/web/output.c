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

#include "base/exit_codes.h"
#include "core/util/alloc.h"
#include "web/handlers.h"

#define TEXT "text/plain; charset=utf-8"

struct download {
	const char *type;
	bool mid_line; /* the last byte sent was not a newline */
	char id[ZKQ_ID_SIZE];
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
		exchange_fail(exchange, "Usage", "stream: expected stdout or stderr");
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
on_task_end(struct exchange *exchange, json_t *reply)
{
	const json_t *task = json_object_get(reply, "task"), *incomplete = json_object_get(reply, "incomplete");
	const char *reason = get_string(task, "reason");
	/* As for zkq run, success includes the complete output. A job has none of its own. */
	const bool output_lost = incomplete && !json_object_get(task, "job");
	const int code = output_lost && task_exit_code(task) == EXIT_OK ? EXIT_ZKQ_ERROR : task_exit_code(task);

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

void
follow_submitted(struct exchange *exchange, const char *id, bool existed)
{
	snprintf(begin_download(exchange, TEXT)->id, ZKQ_ID_SIZE, "%s", id);
	if (!exchange_stream(exchange, TEXT))
		return;
	send_line(exchange, existed ? "submitted earlier with this idempotency key" : "submitted");
	exchange_call(exchange, "task.output", json_pack("{ss sb sb}", "id", id, "follow", true, "raw", true),
	    on_task_end);
}
