/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remote.c: sends a call to zkq-web, interprets the response, and repeats the request after an outage.
 */
#include "config.h"

#include "lib/remote/remote.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/message.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/handle/silence.h"
#include "lib/remote/https.h"

#define LINK_KEY_MARK "#key="
#define FIRST_DELAY_MS 50
#define LAST_DELAY_MS 1000
#define SILENCE_MAX_MS 60000  /* however patient the caller is, a connection that is silent for this long is dead */
#define BODY_BYTES_PER_MS 128 /* at 1 Mbit/s, a body that has been written may still be on its way */
#define REFUSAL_MAX 65536     /* bytes that are read of a response without messages */

struct remote {
	char *url; /* without the link key and a final slash */
	struct https_client *client;
	bool has_link_key;
	bool reached; /* zkq-web has accepted a request */
};

/* The state of one HTTP request. A call may need several. */
struct exchange {
	struct zkq_call *call;
	struct remote_call *remote;
	struct https_request *https;
	enum {
		EXCHANGE_RUNNING,
		EXCHANGE_ENDED,   /* error is the outcome of the call */
		EXCHANGE_REFUSED, /* the method has not run, but a later request may succeed */
		EXCHANGE_LOST,    /* the method may have run */
	} state;
	int error;
	int64_t silent_ms; /* if the request has timed out: for how long the server had been silent */
	size_t scanned;    /* the length of the complete messages at the start of https->data */
	bool delivered;    /* an item has been passed on */
	bool is_cut;       /* the server has responded, but then the connection was closed */
	bool is_throttled; /* the server exists, but has too many requests */
	char why[HTTPS_MESSAGE_SIZE];
};

/* ---- the server ---- */

/* Returns a new header line. A line break would end it, so the access keys are separated by spaces. */
static char *
format_header(const char *start, const char *value)
{
	char *line = xasprintf("%s%s", start, value);

	for (char *at = line; *at; at++)
		if ((unsigned char)*at < ' ')
			*at = ' ';
	return line;
}

int
remote_open(struct zkq *handle, const char *url, const char *ca_file)
{
	struct remote *remote = handle->remote = xcalloc(1, sizeof *remote);
	const char *mark = strstr(url, LINK_KEY_MARK);
	size_t len = mark ? (size_t)(mark - url) : strlen(url);

	while (len > 0 && url[len - 1] == '/')
		len--;
	remote->url = xstrndup(url, len);
	remote->has_link_key = mark != NULL;
	const char *problem = https_check_url(remote->url);

	/* An invalid URL may contain a password, so the message omits it. */
	if (problem)
		return error_remember(ZKQ_ECONFIG, "cannot use the URL: %s", problem);
	if (ca_file && access(ca_file, R_OK) != 0)
		return error_remember(ZKQ_ECONFIG, "cannot read the CA certificates in %s: %m", ca_file);
	char *token = format_header("Authorization: Bearer ", mark ? mark + strlen(LINK_KEY_MARK) : handle->auth);
	char *user = format_header("Zkq-User: ", handle->by);

	remote->client = https_client_new(remote->url, ca_file,
	    (const char *[]){ token, user, "Content-Type: " MESSAGES_TYPE, NULL });
	free(user);
	free(token);
	if (!remote->client)
		return error_remember(ZKQ_ECONFIG,
		    "a URL requires libcurl.so.4, which cannot be loaded; install libcurl");
	return ZKQ_OK;
}

void
remote_free(struct remote *remote)
{
	if (!remote)
		return;
	https_client_free(remote->client);
	free(remote->url);
	free(remote);
}

/* ---- one request ---- */

static void
end_exchange(struct exchange *exchange, int error)
{
	exchange->state = EXCHANGE_ENDED;
	exchange->error = error;
}

static void
refuse_exchange(struct exchange *exchange, const char *why)
{
	exchange->state = EXCHANGE_REFUSED;
	snprintf(exchange->why, sizeof exchange->why, "%s", why);
}

static void
lose_exchange(struct exchange *exchange, const char *why)
{
	refuse_exchange(exchange, why);
	if (exchange->https->sent)
		exchange->state = EXCHANGE_LOST;
}

static void
fail_configuration(struct exchange *exchange, const char *problem, const char *hint)
{
	put_string(exchange->call->error, "hint", hint);
	end_exchange(exchange,
	    call_fail(exchange->call, ZKQ_ECONFIG, "%s: %s", exchange->call->handle->remote->url, problem));
}

static void
take_reply(struct exchange *exchange, json_t *object)
{
	json_t *reply = json_object_get(object, "reply");
	json_t *error = json_object_get(reply, "error");
	const int result = (int)get_int(object, "result", ZKQ_ESYSTEM);

	if (has_string(error, "code", "Overloaded") && get_bool(error, "retry_safe")) {
		refuse_exchange(exchange, get_string_or(error, "message", ""));
		return;
	}
	if (result == ZKQ_OK)
		exchange->remote->reply = json_incref(reply);
	else
		json_object_update(exchange->call->error, error);
	end_exchange(exchange, result);
}

static void
take_message(struct exchange *exchange, const struct message *message)
{
	struct remote_call *remote = exchange->remote;
	json_auto_t *object = message_parse(message);

	if (object && message->kind == MESSAGE_REPLY) {
		take_reply(exchange, object);
	} else if (object && message->kind == MESSAGE_ITEM && remote->on_item) {
		const int error = remote->on_item(remote, object);

		exchange->delivered = true;
		if (error != ZKQ_OK)
			end_exchange(exchange, error);
	} else {
		lose_exchange(exchange, "the response is invalid");
		remote->repeat = REPEAT_NEVER; /* its items may have been delivered */
	}
}

/* Delivers the messages that have arrived, unless they are held back. */
static void
read_messages(struct exchange *exchange)
{
	struct https_request *https = exchange->https;
	struct message message;
	bool has_reply = false;

	for (;;) {
		const size_t len =
		    message_find(https->data + exchange->scanned, https->len - exchange->scanned, &message);

		if (len == 0)
			break;
		exchange->scanned += len;
		has_reply |= message.kind == MESSAGE_REPLY;
	}
	if (exchange->remote->repeat == REPEAT_WHOLE && !has_reply)
		return;

	for (size_t at = 0; at < exchange->scanned && exchange->state == EXCHANGE_RUNNING;) {
		at += message_find(https->data + at, exchange->scanned - at, &message);
		take_message(exchange, &message);
	}

	while (exchange->scanned < https->len && https->data[exchange->scanned] == '\n')
		exchange->scanned++;
	https_consume(https, exchange->scanned);
	exchange->scanned = 0;
}

/* zkq-web has refused the request before it has started the method. */
static void
take_refusal(struct exchange *exchange, json_t *error)
{
	struct zkq_call *call = exchange->call;
	const char *message = get_string_or(error, "message", "");

	if (has_any(error, "code", "Cancelled NoAnswer Overloaded Unreachable")) {
		refuse_exchange(exchange, message);
		exchange->is_throttled = has_string(error, "code", "Overloaded");
	} else if (has_string(error, "code", "Unauthorized")) {
		const bool has_token = call->handle->remote->has_link_key || *call->handle->auth;

		put_string(call->error, "hint", has_token ? message : call->handle->key_advice);
		end_exchange(exchange, ZKQ_ENOAUTH);
	} else if (has_string(error, "code", "NotFound")) {
		fail_configuration(exchange, "the server does not know this request",
		    "check the path of the URL; if zkq-web is older than version " PACKAGE_VERSION ", upgrade it");
	} else if (has_string(error, "code", "Forbidden")) {
		fail_configuration(exchange, message, NULL);
	} else {
		json_object_update(call->error, error);
		end_exchange(exchange, error_of_code(get_string(error, "code")));
	}
}

/* Interprets a response without messages, which may also come from a proxy or from another program. */
static void
read_other_response(struct exchange *exchange)
{
	const struct https_request *https = exchange->https;
	json_auto_t *body = https->len ? parse_json_bytes(https->data, https->len, 0, NULL) : NULL;
	json_t *error = json_object_get(body, "error");
	char status[64];

	snprintf(status, sizeof status, "HTTP status %ld, which is not from zkq-web", https->status);
	if (has_string(body, "schema", "zkq.error/1") && get_string(error, "code")) {
		take_refusal(exchange, error);
	} else if (https->status >= 500 || https->state == HTTPS_BROKEN || (https->status < 300 && !https->len)) {
		/* libcurl takes a response that ends within its header for a complete one without a body. */
		lose_exchange(exchange, https->status >= 500 ? status : https->why);
	} else if (https->status == 408 || https->status == 429) {
		refuse_exchange(exchange, status);
		exchange->is_throttled = https->status == 429;
	} else if (https->status == 413) {
		put_string(exchange->call->error, "hint", "raise its limit, in nginx with 'client_max_body_size 36m'");
		end_exchange(exchange,
		    call_fail(exchange->call, ZKQ_ESIZE, "%s: the request is too large for the proxy",
			exchange->call->handle->remote->url));
	} else {
		fail_configuration(exchange, status,
		    https->status / 100 == 3 ? "redirects are not followed, so give the final URL"
					     : "check the URL and the configuration of the proxy");
	}
}

static void
advance_exchange(struct exchange *exchange, int64_t silence_ms)
{
	struct https_request *https = exchange->https;
	const int error = https_advance(exchange->call, https, https->active_ms + silence_ms);
	const bool has_messages = https->status == 200 && has_prefix(https->type, MESSAGES_TYPE);
	/* Delivering items can block for any time, as with a pager, so silence is measured before that. */
	const bool is_silent = link_now_ms() >= https->active_ms + silence_ms;

	if (error != ZKQ_OK) {
		if (https->sent)
			exchange->remote->lost++;
		end_exchange(exchange, error);
		return;
	}
	exchange->call->handle->remote->reached |= has_messages;
	if (has_messages && https->len)
		read_messages(exchange);
	if (exchange->state != EXCHANGE_RUNNING)
		return;

	if (https->state == HTTPS_UNTRUSTED)
		fail_configuration(exchange, https->why, "to trust a private CA, give its certificate with --ca-file");
	else if (!has_messages && https->status >= 200 && (https->state != HTTPS_RUNNING || https->len > REFUSAL_MAX))
		read_other_response(exchange);
	else if (https->state != HTTPS_RUNNING)
		lose_exchange(exchange, https->why);
	else if (is_silent)
		lose_exchange(exchange, "no response in time");
	exchange->is_cut = has_messages && https->state != HTTPS_RUNNING;
	if (is_silent && https->state == HTTPS_RUNNING)
		exchange->silent_ms = silence_ms;
}

static void
run_exchange(struct exchange *exchange)
{
	struct zkq_call *call = exchange->call;
	char path[64];
	size_t len;
	char *body = message_format(MESSAGE_CALL, exchange->remote->request, &len);

	if (!body) {
		end_exchange(exchange, call_fail(call, ZKQ_EINVAL, "the request contains text that is not UTF-8"));
		return;
	}
	const int64_t silence_ms = MIN(exchange->remote->patience_ms, SILENCE_MAX_MS) + 2 * MESSAGES_HEARTBEAT_MS +
	    (int64_t)len / BODY_BYTES_PER_MS;

	snprintf(path, sizeof path, "/v1/calls/%s", exchange->remote->method);
	exchange->https = https_begin(call->handle->remote->client, path, body, len);
	while (exchange->state == EXCHANGE_RUNNING)
		advance_exchange(exchange, silence_ms);
	/* The connection can be reused only after the end of the response, which usually comes with the reply. */
	if (exchange->remote->reply && exchange->https->state == HTTPS_RUNNING)
		https_advance(call, exchange->https, link_now_ms() + FIRST_DELAY_MS);
	https_end(exchange->https);
	free(body);
}

/* ---- repetition ---- */

static int
give_up(const struct exchange *exchange)
{
	struct zkq_call *call = exchange->call;
	const struct remote_call *remote = exchange->remote;

	if (!remote->lost)
		put_format(call->error, "hint", "%stry again, or specify another server (--url, ZKQ_URL)",
		    remote->reads ? "" : "nothing was sent: ");
	return call_fail(call, ZKQ_EUNREACHABLE, "%s %s: %s", remote->lost ? "no reply from" : "cannot reach",
	    call->handle->remote->url, exchange->why);
}

/* A change is worth waiting for the restart of the server, but a mistyped URL should fail at once. */
static bool
fails_fast(const struct zkq_call *call)
{
	return call->handle->flags & ZKQ_FAIL_FAST && call->reads && !call->handle->remote->reached &&
	    !get_ms(call->request, "wait_seconds", 0);
}

static int
repeat_exchanges(struct zkq_call *call, struct remote_call *remote)
{
	const struct remote *server = call->handle->remote;
	int64_t outage_ms = NEVER; /* when it began */

	for (int64_t delay_ms = FIRST_DELAY_MS;; delay_ms = MIN(2 * delay_ms, LAST_DELAY_MS)) {
		struct exchange exchange = { .call = call, .remote = remote };

		run_exchange(&exchange);
		if (remote->reply || exchange.delivered)
			silence_end(call->handle, server->url);
		if (exchange.state == EXCHANGE_ENDED)
			return exchange.error;
		if (exchange.state == EXCHANGE_LOST || exchange.delivered)
			remote->lost++;
		if (outage_ms == NEVER || exchange.delivered)
			outage_ms = link_now_ms() - exchange.silent_ms;
		silence_note(call->handle, server->url, server->reached);
		call->is_throttled |= exchange.is_throttled;

		const bool is_patient = link_now_ms() + delay_ms - outage_ms < remote->patience_ms ||
		    (remote->downloads && !exchange.is_cut && silence_extends(call, server->url)) ||
		    (remote->waits && server->reached);

		if (!is_patient || (remote->repeat == REPEAT_NEVER && remote->lost) ||
		    (!remote->lost && !exchange.is_throttled && fails_fast(call)))
			return give_up(&exchange);
		const int error = call_sleep(call, delay_ms);

		if (error != ZKQ_OK)
			return error;
		if (remote->on_repeat && !remote->on_repeat(remote))
			return give_up(&exchange);
	}
}

int
remote_run(struct zkq_call *call, struct remote_call *remote)
{
	const int64_t timeout_ms = call->timeout_ms;

	if (remote->patience_ms <= 0)
		remote->patience_ms = NEVER;
	call_set_timeout(call, -1); /* the server applies the timeout of the method */
	const int error = repeat_exchanges(call, remote);

	call_set_timeout(call, timeout_ms);
	return error;
}
