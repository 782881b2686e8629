/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls.c: POST /v1/calls/METHOD, through which libzkq runs its methods if it has a URL; see base/message.h.
 *
 * Items and replies are passed on exactly as libzkq delivers them. The client relies on this rule: the method has not
 * run unless the status is 200.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/message.h"
#include "core/util/alloc.h"
#include "web/access.h"
#include "web/handlers.h"
#include "web/request.h"
#include "web/settings.h"
#include "web/spec.h"

static bool
build_request(struct draft *draft)
{
	struct message message = { 0 };

	draft->method = get_string(draft->parameters, "method");
	if (!spec_serves_method(draft->method) && !rules_of_method(draft->method)->for_libzkq)
		return draft_fail(draft, "NotFound", "%.80s: no such method", draft->method);
	if (message_find(draft->body, draft->body_len, &message) != draft->body_len || message.kind != MESSAGE_CALL)
		return draft_fail(draft, "Usage", "this route is for libzkq; use POST /v1/%s", draft->method);
	if (!draft_check_json(draft, message.json, message.json_len))
		return false;
	draft->request = message_parse(&message);
	return draft->request ? request_prepare(draft) : draft_fail(draft, "Usage", "the request is not a JSON object");
}

static void
send_message(struct exchange *exchange, enum message_kind kind, const json_t *object)
{
	size_t len;
	char *text = xcheck(message_format(kind, object, &len));

	if (exchange_stream(exchange, MESSAGES_TYPE))
		exchange_send(exchange, text, len);
	free(text);
}

static void
on_silence(struct exchange *exchange)
{
	if (exchange_stream(exchange, MESSAGES_TYPE))
		exchange_send(exchange, "\n", 1);
}

static void
on_item(struct exchange *exchange, json_t *item)
{
	send_message(exchange, MESSAGE_ITEM, item);
}

/* A call that was cancelled because the server stops gets no reply, so that the client repeats or resumes it. */
static void
on_reply(struct exchange *exchange, json_t *reply)
{
	json_auto_t *object = json_pack("{si sO}", "result", exchange->result, "reply", reply);

	if (has_string(json_object_get(reply, "error"), "code", "ReadOnly"))
		put_string(json_object_get(reply, "error"), "hint", "use an access key instead of the link");
	if (exchange_is_stopping())
		on_silence(exchange);
	else
		send_message(exchange, MESSAGE_REPLY, object);
	exchange_end(exchange, true);
}

static void
start_call(struct exchange *exchange, const char *method, json_t *request, exchange_step_fn *next_step)
{
	if (exchange_is_stopping()) {
		json_decref(request);
		exchange_fail(exchange, "Overloaded", "zkq-web is stopping");
		return;
	}
	if (exchange->caller != CALLER_ACCESS_KEY && rules_of_method(method)->dry_without_key)
		put_bool(request, "dry_run", true);
	exchange->by = access_format_user(exchange);
	exchange->on_item = on_item;
	exchange_keep_alive(exchange, MESSAGES_HEARTBEAT_MS, on_silence);
	exchange_call(exchange, method, request, next_step);
}

void
serve_library_call(struct exchange *exchange)
{
	draft_start(exchange, build_request, start_call, on_reply);
}
