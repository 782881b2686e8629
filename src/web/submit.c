/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submit.c: POST /v1/queues/QUEUE/tasks and /run. The body is a script, an archive, a job, or tasks.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/text_line.h"
#include "core/util/alloc.h"
#include "files/manifest_tar.h"
#include "web/access.h"
#include "web/handlers.h"
#include "web/request.h"
#include "web/settings.h"
#include "zkq_private.h"

/* The parameters that control the request. All others are fields of the task. */
#define CONTROL_PARAMETERS "queue dry_run wait follow"

/* Returns the definitions in the body as a new array, or NULL after draft_fail(). */
static json_t *
read_definitions(struct draft *draft)
{
	const char *body = draft->body;
	const size_t len = draft->body_len;
	const size_t mark_len = text_line_measure_mark(body, len);
	const bool is_script = len >= mark_len + 2 && memcmp(body + mark_len, "#!", 2) == 0;
	size_t offset = 0;
	json_t *definitions = json_array();
	json_error_t error;

	if (tar_is_archive(body, len)) {
		add_value(definitions, json_object());
		return definitions;
	}
	if (is_script && mark_len == 0) {
		put_bytes(add_value(definitions, json_object()), "script", body, len);
		return definitions;
	}
	if (len == 0 || is_script) {
		draft_fail(draft, "Usage",
		    len ? "the script begins with a byte order mark, which hides the #! line; "
			  "save it as UTF-8 without BOM"
			: "the body is empty; with curl, check that the file after --data-binary @ exists");
		json_decref(definitions);
		return NULL;
	}
	do {
		json_t *definition = parse_json_file(body + offset, len - offset,
		    JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES | JSON_DISABLE_EOF_CHECK, &error);

		if (!json_is_object(definition)) {
			draft_fail(draft, "Usage",
			    "the body must be a script that begins with #!, a tar archive, or JSON objects; "
			    "object %zu: %s",
			    json_array_size(definitions) + 1, definition ? "found an array" : error.text);
			json_decref(definition);
			json_decref(definitions);
			return NULL;
		}
		add_value(definitions, definition);
		offset += (size_t)error.position;
		while (offset < len && body[offset] && strchr(" \t\r\n", body[offset]))
			offset++;
	} while (offset < len);
	return definitions;
}

/* Returns the definition with the fields of the query applied. For a job with tasks, they are options. */
static json_t *
apply_query(json_t *definition, json_t *query)
{
	const bool has_tasks = json_object_get(definition, "tasks");
	json_t *weaker = has_tasks ? json_object_get(definition, "options") : definition;

	/* libzkq reports options that are not an object. */
	if (json_object_size(query) == 0 || (weaker && !json_is_object(weaker) && !json_is_null(weaker)))
		return json_incref(definition);
	json_auto_t *layers = json_pack("[O* O]", weaker, query);
	json_t *merged = zkq_merge(layers, ZKQ_MERGE_PARTIAL);
	if (!has_tasks)
		return merged;
	put_value(definition, "options", merged);
	return json_incref(definition);
}

/* Returns whether a task has an idempotency key, or a job in any of its layers. */
static bool
has_key(const json_t *definition)
{
	json_auto_t *defaults = request_merge_defaults(definition);

	return json_object_get(definition, "idempotency_key") || json_object_get(defaults, "idempotency_key");
}

/* Applies the query and the Idempotency-Key header. Returns false after draft_fail(). */
static bool
apply_request(struct draft *draft, json_t *definitions)
{
	const char *key = draft->idempotency_key;
	const json_t *parameters = draft->parameters;
	const bool waits = json_object_get(parameters, "wait"), follows = get_bool(parameters, "follow");
	const size_t added_bytes = estimate_memory(parameters) + (key ? strlen(key) : 0);
	json_auto_t *query = json_copy(draft->parameters);

	if (waits && get_bool(parameters, "dry_run"))
		return draft_fail(draft, "Usage", "wait cannot be combined with dry_run");
	if ((waits || follows) && json_array_size(definitions) > 1)
		return draft_fail(draft, "Usage", "only one task can be awaited; submit several tasks as a job");
	delete_members(query, CONTROL_PARAMETERS);
	EACH_ITEM (definition, definitions) {
		if (!draft_charge(draft, added_bytes))
			return false;
		json_array_set_new(definitions, definition_index, definition = apply_query(definition, query));
		if (key && has_key(definition))
			return draft_fail(draft, "Usage",
			    "use either the header Idempotency-Key or the member idempotency_key");
		/* The first line has the key itself, so it does not matter how many lines follow. */
		if (key &&
		    json_object_set_new(definition, "idempotency_key",
			definition_index ? json_sprintf("%s/%zu", key, definition_index) : json_string(key)))
			return draft_fail(draft, "Usage", "Idempotency-Key: expected UTF-8 text");
	}
	return true;
}

/* The response is kept in the parameters while the task is awaited. */
static void
send_submission(struct exchange *exchange)
{
	exchange_reply(exchange, exchange->stream_status, json_object_get(exchange->parameters, "submission"));
}

/* The task has been accepted, so the response says so even if its state cannot be read. */
static void
on_task(struct exchange *exchange, json_t *reply)
{
	json_t *task = get_element(reply, "items", 0);

	if (get_string(task, "state"))
		put_value(json_object_get(exchange->parameters, "submission"), "task", json_incref(task));
	send_submission(exchange);
}

/* Gives the replies of task.submit and job.submit one form. The first error of an item becomes that of the reply. */
static void
summarize_items(json_t *reply)
{
	const json_t *items = json_object_get(reply, "items");

	EACH_ITEM (item, items) {
		json_t *error = json_object_get(item, "error");

		if (error && !json_object_get(reply, "error")) {
			error = put_value(reply, "error", json_copy(error));
			put_int(error, "index", (int64_t)item_index);
			put_string(error, "id", get_string(item, "id"));
			/* Other tasks may have been accepted. */
			put_bool(error, "retry_safe", false);
		}
		if (json_object_get(item, "existed"))
			put_bool(reply, "existed",
			    get_bool(item, "existed") && (item_index == 0 || get_bool(reply, "existed")));
	}
	if (json_array_size(items) == 1)
		put_string(reply, "id", get_string(json_array_get(items, 0), "id"));
	put_string(reply, "schema", "zkq.submission/1");
}

static void
on_submitted(struct exchange *exchange, json_t *reply)
{
	summarize_items(reply);
	if (exchange_pass_error(exchange, reply))
		return;
	json_array_extend(exchange->warnings, json_object_get(reply, "warnings"));
	if (json_array_size(exchange->warnings))
		put_value(reply, "warnings", json_incref(exchange->warnings));
	const char *id = get_string(reply, "id");
	if (id) {
		const char *root = access_find_root(http_request_header(exchange->http, "Host"));
		char *location = xasprintf("%s/v1/tasks/%s", root, id);

		http_header(exchange->http, "Location", location);
		free(location);
	}
	put_value(exchange->parameters, "submission", json_incref(reply));
	if (get_bool(exchange->parameters, "follow")) {
		follow_submitted(exchange, id, get_bool(reply, "existed"));
		return;
	}
	if (json_is_false(json_object_get(reply, "existed")))
		exchange->stream_status = 201;
	if (json_object_get(exchange->parameters, "wait"))
		await_task(exchange, id, get_ms(exchange->parameters, "wait", 0), on_task);
	else
		send_submission(exchange);
}

/* The body is an archive, and the query has the command. */
static bool
prepare_archive_task(struct draft *draft, json_t *task)
{
	if (!json_object_get(task, "args"))
		return draft_fail(draft, "Usage",
		    "an archive needs a command to run in it, such as ?arg=make&arg=check");
	json_object_set(task, "argv", json_object_get(task, "args"));
	json_object_del(task, "args");
	return request_prepare(draft) && request_set_archive(draft, task, draft->body, draft->body_len);
}

static bool
build_submission(struct draft *draft)
{
	const bool is_archive = tar_is_archive(draft->body, draft->body_len);
	char text[BODY_LIMIT_TEXT];

	if (!is_archive && draft->body_len > settings.max_body)
		return draft_fail(draft, "TooLarge", "%s", describe_body_limit(text));
	json_auto_t *definitions = read_definitions(draft);
	if (!definitions || !apply_request(draft, definitions))
		return false;
	json_t *first = json_array_get(definitions, 0);
	const size_t count = json_array_size(definitions);
	const bool is_job = count == 1 && (json_object_get(first, "tasks") || json_object_get(first, "stages"));

	draft->method = is_job ? "job.submit" : "task.submit";
	draft->request = json_pack("{sO sb sO}", "queue", json_object_get(draft->parameters, "queue"), "dry_run",
	    get_bool(draft->parameters, "dry_run"), is_job ? "job" : "tasks", is_job ? first : definitions);
	return is_archive ? prepare_archive_task(draft, first) : request_prepare(draft);
}

void
serve_submit(struct exchange *exchange)
{
	draft_start(exchange, build_submission, exchange_call, on_submitted);
}

void
serve_run(struct exchange *exchange)
{
	put_bool(exchange->parameters, "follow", true);
	if (require_chunks(exchange))
		serve_submit(exchange);
}
