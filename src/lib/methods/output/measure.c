/* SPDX-License-Identifier: Apache-2.0 */
/*
 * measure.c: the method task.measure, which asks a worker for the process id, CPU time and memory of a running attempt.
 *
 * The caller has already read the task, and names its worker and attempt. The method therefore reads only one znode,
 * however large the queue is. workerd/unprivileged/http/log_server.c describes the request to the worker.
 */
#include "config.h"

#include <string.h>
#include <sys/param.h>

#include "lib/handle/method.h"
#include "lib/methods/output/fetch.h"

#define WORKER_TIMEOUT_MS 2000 /* enough for a TLS handshake with a distant worker, while a user waits */
#define BODY_MAX 1024          /* the response has three numbers; later versions may add a few */

struct body {
	char text[BODY_MAX];
	size_t len;
};

/* A body that is too long is cut, and is then no valid JSON object. */
static void
on_body(void *context, const void *data, size_t size)
{
	struct body *body = context;
	const size_t kept = MIN(size, sizeof body->text - body->len);

	memcpy(body->text + body->len, data, kept);
	body->len += kept;
}

/* Leaves the body empty unless the worker responds in time. Returns ZKQ_OK or an error of call_poll(). */
static int
request_figures(struct zkq_call *call, const struct http_endpoint *endpoint, const char *path, struct body *body)
{
	const int64_t until_ms = link_now_ms() + WORKER_TIMEOUT_MS;
	struct http http;
	int error = ZKQ_OK;

	http_start(&http, call->handle, endpoint, &(struct http_message){ .method = "GET", .path = path });
	while (error == ZKQ_OK && http_open_now(&http) && link_now_ms() < until_ms) {
		struct pollfd ready = { .fd = http.fd, .events = http_events(&http) };

		error = call_poll(call, &ready, 1, until_ms);
		if (ready.revents)
			http_work(&http, on_body, body);
	}
	if (http.state != HTTP_END)
		body->len = 0;
	http_close(&http);
	return error;
}

/* A worker can send anything, so only the known members with plausible values are copied. */
static json_t *
copy_figures(const json_t *figures)
{
	json_t *process = json_object();

	if (get_int(figures, "pid", 0) > 0)
		copy_members(process, figures, "pid");
	if (json_is_number(json_object_get(figures, "cpu_seconds")) && get_real(figures, "cpu_seconds") >= 0)
		copy_members(process, figures, "cpu_seconds");
	if (get_int(figures, "memory_bytes", -1) >= 0)
		copy_members(process, figures, "memory_bytes");
	return process;
}

static int
run_measure(struct zkq_call *call, const json_t *request)
{
	const char *text = get_string(request, "id");
	struct http_endpoint endpoint;
	struct body body = { .len = 0 };
	struct task_id id;

	if (!id_parse(text, &id))
		return call_fail(call, ZKQ_EREQUEST, "id: must be the complete id of a task");
	int error = fetch_read_endpoint(call, node_logkey(id.queue, get_string(request, "worker")), &endpoint);
	if (error != ZKQ_OK || !endpoint.address[0])
		return error;

	const char *path = arena_printf(&call->arena, "/log/%s/%lld/process", text, get_count(request, "attempt"));
	error = request_figures(call, &endpoint, path, &body);

	json_auto_t *figures = parse_json_bytes(body.text, body.len, 0, NULL);
	if (json_is_object(figures))
		put_value(call->reply, "process", copy_figures(figures));
	return error;
}

const struct method method_task_measure = {
	.name = "task.measure",
	.params =
	    (const struct param[]){
		{ "id", PARAM_STRING, .required = true },
		{ "worker", PARAM_STRING, .required = true, .check = check_worker_name },
		{ "attempt", PARAM_INTEGER, .required = true, .min = 1, .max = INT32_MAX },
		{ 0 },
	    },
	.run = run_measure,
	.reads = true,
	.console = true,
};
