/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.c: finds the instances of zkq-store, and sends each request to one that works.
 */
#include "config.h"

#include "lib/store_client/client.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/handle/silence.h"
#include "lib/remote/remote.h"
#include "lib/store_client/records.h"

#define CONNECT_MS 4000   /* allows for two lost packets */
#define STALL_MS 20000    /* allows the store to pass one piece to a slow backend */
#define FIRST_DELAY_MS 20 /* between two rounds over all instances; tokens are usually replaced this fast */
#define LAST_DELAY_MS 1000
#define BUSY_PATIENCE_MS 600000 /* for a store that is overloaded, or whose bucket throttles it */
#define BUSY_SILENT_MS 3000     /* a shorter wait is not worth a message */
#define REUSE_MS 1000 /* a series of calls shares a discovery, and hardly ever tries an instance that has gone */
#define SMALL_BODY_MAX (2 << 20) /* small files share pieces of at most this size, which need no turn */
#define TURN_PROGRESS_MS 1000
#define MISSING_TEXT "missing from the file store"
#define VERIFY "?verify=1"
#define PATH_SIZE (sizeof "/in//" VERIFY + QUEUE_NAME_MAX + STORE_DIGEST_SIZE)

/* Sets client->why, and evaluates to error. */
#define FAIL(client, error, ...) (snprintf((client)->why, sizeof(client)->why, __VA_ARGS__), (error))

void
store_client_init(struct store_client *client, struct zkq_call *call, const char *queue, enum store_right right)
{
	assert(strlen(queue) <= QUEUE_NAME_MAX);
	*client = (struct store_client){ .call = call, .patience_ms = STORE_PATIENCE_MS, .right = right };
	strcpy(client->queue, queue);
}

static int
fail_plainly(struct store_client *client, int error)
{
	return FAIL(client, error, "%s", zkq_strerror(error));
}

int
store_fail(const struct store_client *client, int error, const char *object)
{
	put_format(client->call->error, "store_error", "%s", client->why);
	return call_fail(client->call, error, "%s: %s", object, client->why);
}

/* ---- discovery ---- */

static int
read_endpoints(struct store_client *client)
{
	struct zkq_call *call = client->call;
	const enum node_kind kind = STORE_TOKEN_KIND(client->right);
	const struct zk_reply *store = call_get(call, node_plain(NODE_STORE), REC_BYTES);
	const struct zk_reply *queue = call_exists(call, node_of_queue(NODE_QUEUE, client->queue));
	const struct zk_reply *space = call_get(call, node_of_queue(NODE_STOREKEYS, client->queue), REC_BYTES);
	const struct zk_reply *listing = call_list(call, space->node);
	int error = call_await_optional(call, store);

	if (error != ZKQ_OK)
		return error;
	if (!store->record.bytes.len)
		return ZKQ_ENOSTORE;
	if (queue->rc == RC_NONODE)
		return ZKQ_ENOQUEUE;

	store_record_space(space, client->space);
	const struct zk_reply **tokens = call_get_children(call, listing, kind, REC_BYTES);
	error = call_await(call);
	if (error != ZKQ_OK)
		return error;

	const int count = reply_count_children(listing, kind);
	const int64_t first = link_now_ms(); /* spreads the clients over the instances */
	error = listing->rc == RC_NOAUTH ? ZKQ_ENOAUTH : ZKQ_ESTOREDOWN;
	if (!client->space[0])
		return error;
	for (int i = 0; i < count && client->count < STORE_ENDPOINTS_MAX; i++) {
		json_auto_t *record = store_record_parse(tokens[(first + i) % count]);

		if (http_read_endpoint(record, "address", &client->endpoints[client->count]))
			client->count++;
		if (tokens[i]->rc == RC_NOAUTH)
			error = ZKQ_ENOAUTH;
	}
	if (client->count == 0)
		return error;

	client->discovered_ms = link_now_ms();
	free(call->handle->last_store);
	call->handle->last_store = xmemdup(client, sizeof *client);
	return ZKQ_OK;
}

static void
reuse_endpoints(struct store_client *client)
{
	const struct store_client *last = client->call->handle->last_store;

	if (client->count > 0 || !last)
		return;
	const bool has_same_access = last->right == client->right && strcmp(last->queue, client->queue) == 0;

	if (!has_same_access || link_now_ms() > last->discovered_ms + REUSE_MS)
		return;
	memcpy(client->space, last->space, sizeof client->space);
	memcpy(client->endpoints, last->endpoints, sizeof client->endpoints);
	client->count = last->count;
	client->current = 0;
	client->discovered_ms = last->discovered_ms;
}

int
store_discover(struct store_client *client)
{
	struct zkq_call *call = client->call;
	const struct arena_mark mark = arena_mark(&call->arena);
	const int64_t timeout_ms = call->timeout_ms;

	assert(call->plan.count == 0);
	client->count = client->current = 0;
	call_set_timeout(call, call->handle->timeout_ms);
	const int error = read_endpoints(client);
	call_set_timeout(call, timeout_ms);
	arena_release(&call->arena, mark);
	if (error == ZKQ_ESTOREDOWN)
		return FAIL(client, error,
		    "the file store is unavailable: no zkq-store is running for this queue; see 'zkq doctor'");
	return fail_plainly(client, error);
}

int
store_find_instances(struct store_client *client)
{
	reuse_endpoints(client);
	return client->count > 0 ? ZKQ_OK : store_discover(client);
}

/* ---- turns for large uploads ---- */

struct upload_turn {
	struct zkq_call *call; /* NULL if the request needs no turn */
	struct upload_turn *prev, *next;
};

static bool
has_turn(const struct upload_turn *turn)
{
	const struct upload_turn *other = turn->call->handle->upload_turns;

	for (int i = 0; i < STORE_UPLOADS_MAX; i++, other = other->next)
		if (other == turn)
			return true;
	return false;
}

/* Call end_turn() even after an error. Earlier requests end if they stall, so the wait counts as progress. */
static int
await_turn(struct store_client *client, struct upload_turn *turn, size_t body_size)
{
	int error = ZKQ_OK;

	*turn = (struct upload_turn){ 0 };
	if (body_size <= SMALL_BODY_MAX)
		return ZKQ_OK;
	turn->call = client->call;
	DL_APPEND(client->call->handle->upload_turns, turn);
	while (error == ZKQ_OK && !has_turn(turn)) {
		error = call_wait(client->call, link_now_ms() + TURN_PROGRESS_MS);
		call_progress(client->call);
		if (client->on_progress)
			client->on_progress(client->context);
	}
	return fail_plainly(client, error);
}

static void
end_turn(struct upload_turn *turn)
{
	if (!turn->call)
		return;
	struct zkq *handle = turn->call->handle;

	DL_DELETE(handle->upload_turns, turn);
	for (const struct upload_turn *next = handle->upload_turns; next && has_turn(next); next = next->next)
		call_wake(next->call);
}

/* ---- one request to one instance ---- */

static void
on_body(void *context, const void *data, size_t size)
{
	struct store_request *request = context;

	if (request->buffer && request->received + size <= request->capacity)
		memcpy((char *)request->buffer + request->received, data, size);
	if (request->hasher)
		hasher_update(request->hasher, data, size);
	request->received += size;
}

/* Runs the request until it ends or stalls, or until its body begins if give is NULL. */
static int
transfer(struct store_client *client, struct store_request *request, struct http *http, http_data_fn *give)
{
	int64_t until_ms = link_now_ms() + CONNECT_MS;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && http_open_now(http) && (give || http->state != HTTP_BODY)) {
		const uint64_t transferred = http->transferred;
		const size_t sent = http->body_sent;
		const size_t received = request->received;

		http_work(http, give, request);
		if (request->buffer && request->received > request->capacity)
			return ZKQ_EDAMAGED;
		if (client->on_progress && (http->body_sent != sent || request->received != received))
			client->on_progress(client->context);
		if (http->transferred != transferred || !http_open_now(http)) {
			until_ms = link_now_ms() + (http->transferred ? STALL_MS : CONNECT_MS);
			error = call_yield(client->call);
		} else if (link_now_ms() < until_ms) {
			error = call_poll(client->call, &(struct pollfd){ .fd = http->fd, .events = http_events(http) },
			    1, until_ms);
		} else {
			http_fail(http, ETIMEDOUT);
		}
	}
	return error;
}

static int
error_of_status(int status)
{
	switch (status) {
	case 403:
		return ZKQ_ENOAUTH;
	case 404:
	case 410:
		return ZKQ_ENOENT;
	case 409:
		return ZKQ_EEXIST;
	case 422:
		return ZKQ_EDAMAGED;
	case 429:
		return ZKQ_EBUSY;
	case 507:
		return ZKQ_ESTOREFULL;
	default:
		return status == 401 || status == 408 || status >= 500 ? ZKQ_ESTOREDOWN : ZKQ_EINVAL;
	}
}

static int
try_instance(struct store_client *client, struct store_request *request, struct http *http, http_data_fn *give)
{
	const struct http_endpoint endpoint = client->endpoints[client->current];
	const struct http_message message = {
		.method = request->method, .path = request->path, .body = request->body, .body_size = request->body_size
	};

	request->received = 0;
	if (request->hasher)
		hasher_init(request->hasher, request->capacity);
	http_start(http, client->call->handle, &endpoint, &message);
	int error = transfer(client, request, http, give);
	if (error != ZKQ_OK) {
		http_close(http);
		return fail_plainly(client, error);
	}
	http_note_source(http, STORE_SOURCE);
	request->status = http->status;
	if (http->state == HTTP_BODY || http->state == HTTP_END)
		return ZKQ_OK;

	error = http->state == HTTP_REFUSED ? error_of_status(http->status) : ZKQ_ESTOREDOWN;
	if (error == ZKQ_EBUSY || (http->body_sent > 0 && (http->status == 408 || http->socket_error == ETIMEDOUT)))
		client->call->is_throttled = true;
	if (error == ZKQ_ENOENT)
		return FAIL(client, error, MISSING_TEXT);
	if (!http->reason[0])
		snprintf(http->reason, sizeof http->reason, "HTTP status %d", http->status);
	if (error == ZKQ_ESTOREDOWN)
		return FAIL(client, error, "the file store is unavailable: %s: %s; see 'zkq doctor'", endpoint.address,
		    http->reason);
	return FAIL(client, error, "file store %s: %s", endpoint.address, http->reason);
}

/* ---- failover ---- */

/* Tries each known instance once. Returns ZKQ_EBUSY if none has served the request, but one is only overloaded. */
static int
try_instances(struct store_client *client, struct store_request *request, struct http *http, http_data_fn *give)
{
	int outcome = ZKQ_ESTOREDOWN;

	for (int i = 0; i < client->count; i++) {
		struct upload_turn turn;
		int error = await_turn(client, &turn, request->body_size);

		if (error == ZKQ_OK)
			error = try_instance(client, request, http, give);
		end_turn(&turn);
		if (error == ZKQ_EBUSY)
			outcome = error;
		else if (error != ZKQ_ESTOREDOWN)
			return error;
		client->current = (client->current + 1) % client->count;
	}
	return outcome;
}

static int
pause_until(struct store_client *client, int64_t until_ms)
{
	int error = ZKQ_OK;

	while (error == ZKQ_OK && link_now_ms() < until_ms)
		error = call_wait(client->call, until_ms);
	return fail_plainly(client, error);
}

static void
report_wait(const struct store_client *client)
{
	client->call->is_throttled = true;
	if (client->emits_waits)
		call_emit(client->call, json_pack("{sb}", "waiting", true));
	else
		silence_report_busy(client->call->handle, STORE_SOURCE);
}

static int
run_request(struct store_client *client, struct store_request *request, struct http *http, http_data_fn *give)
{
	const int64_t timeout_ms = client->call->timeout_ms;
	const int64_t began_ms = link_now_ms();
	int64_t give_up_ms = NEVER;

	call_set_timeout(client->call, -1);
	reuse_endpoints(client);
	/* A failure of remembered instances does not count, because their pins and tokens may be outdated. */
	int error = try_instances(client, request, http, give);
	const int64_t busy_until_ms = link_now_ms() + BUSY_PATIENCE_MS;
	int delay_ms = error == ZKQ_EBUSY ? FIRST_DELAY_MS : 0;

	while (!client->tries_once && (error == ZKQ_EBUSY || (error == ZKQ_ESTOREDOWN && link_now_ms() < give_up_ms))) {
		if (error == ZKQ_EBUSY && link_now_ms() > began_ms + BUSY_SILENT_MS)
			report_wait(client);
		error = pause_until(client, MIN(link_now_ms() + delay_ms, give_up_ms));
		if (error == ZKQ_OK)
			error = store_discover(client);
		if (error == ZKQ_OK)
			error = try_instances(client, request, http, give);
		if (error == ZKQ_EBUSY && link_now_ms() > busy_until_ms) {
			error = ZKQ_ESTOREDOWN;
			break;
		}
		give_up_ms = error == ZKQ_EBUSY ? NEVER : MIN(give_up_ms, link_now_ms() + client->patience_ms);
		delay_ms = MIN(2 * delay_ms + FIRST_DELAY_MS, LAST_DELAY_MS);
	}
	if (error == ZKQ_ESTOREDOWN)
		client->count = 0;
	call_set_timeout(client->call, timeout_ms);
	return error;
}

int
store_send(struct store_client *client, struct store_request *request)
{
	struct http http;

	return run_request(client, request, &http, on_body);
}

int
store_open(struct store_client *client, const char *path, struct http *http)
{
	*http = (struct http){ .fd = -1 };
	return run_request(client, &(struct store_request){ .method = "GET", .path = path }, http, NULL);
}

/* ---- pieces, through zkq-web ---- */

struct forwarded_piece {
	struct remote_call remote; /* must be first */
	const struct store_client *client;
};

static int
on_remote_wait(struct remote_call *remote, json_t *item)
{
	report_wait(((struct forwarded_piece *)remote)->client);
	return ZKQ_OK;
}

/* Takes ownership of data, which may be NULL. After ZKQ_OK, *reply belongs to the caller. */
static int
forward_piece(struct store_client *client, const char *method, const char *sha256, json_t *data, json_t **reply)
{
	struct zkq_call *call = client->call;
	json_auto_t *request = json_pack("{ss ss so*}", "queue", client->queue, "sha256", sha256, "data", data);
	struct forwarded_piece piece = { .client = client,
		.remote = { .method = method,
		    .request = request,
		    .repeat = REPEAT_STREAM,
		    .downloads = client->right == STORE_READ,
		    .patience_ms = MAX(call->timeout_ms, STORE_PATIENCE_MS),
		    .on_item = on_remote_wait } };
	struct upload_turn turn;
	int error = await_turn(client, &turn, json_string_length(data));

	if (data)
		put_bool(request, "report_waits", true);
	if (error == ZKQ_OK)
		error = remote_run(call, &piece.remote);
	end_turn(&turn);
	*reply = piece.remote.reply;
	return FAIL(client, error, "%s",
	    get_string_or(call->error, "store_error", get_string_or(call->error, "message", zkq_strerror(error))));
}

static int
put_remote_piece(struct store_client *client, const char *sha256, json_t *data)
{
	json_auto_t *reply = NULL;
	const int error = forward_piece(client, "input.put", sha256, data, &reply);

	if (error == ZKQ_OK && !get_bool(reply, "stored"))
		return FAIL(client, ZKQ_ENOENT, MISSING_TEXT);
	return error;
}

static int
get_remote_piece(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	char actual[SHA256_HEX_SIZE] = "";
	json_auto_t *reply = NULL;
	const int error = forward_piece(client, "input.read", sha256, NULL, &reply);
	char *data = get_bytes(reply, "data", size);

	if (data && *size <= capacity)
		sha256_hex(memcpy(buffer, data, *size), *size, actual);
	free(data);
	if (error == ZKQ_OK && strcmp(actual, sha256) != 0)
		return fail_plainly(client, ZKQ_EDAMAGED);
	return error;
}

bool
store_is_available(struct store_client *client)
{
	char sha256[SHA256_HEX_SIZE];

	if (!client->call->handle->remote)
		return store_discover(client) == ZKQ_OK;
	sha256_hex("", 0, sha256);
	const int error = put_remote_piece(client, sha256, NULL);

	json_object_clear(client->call->error);
	return error == ZKQ_OK || error == ZKQ_ENOENT;
}

/* ---- pieces ---- */

static const char *
format_piece_path(const struct store_client *client, const char *sha256, char path[PATH_SIZE])
{
	snprintf(path, PATH_SIZE, "/in/%s/%.64s", client->queue, sha256);
	return path;
}

int
store_has_piece(struct store_client *client, const char *sha256)
{
	char path[PATH_SIZE];
	struct store_request request = { .method = "HEAD", .path = format_piece_path(client, sha256, path) };

	if (client->call->handle->remote)
		return put_remote_piece(client, sha256, NULL);
	return store_send(client, &request);
}

int
store_put_piece(struct store_client *client, const char *sha256, const void *data, size_t size)
{
	char path[PATH_SIZE];
	struct store_request request = {
		.method = "PUT", .path = format_piece_path(client, sha256, path), .body = data, .body_size = size
	};

	if (client->call->handle->remote)
		return put_remote_piece(client, sha256, xcheck(json_stringn_nocheck(data, size)));
	return store_send(client, &request);
}

static int
read_piece(struct store_client *client, const char *sha256, struct store_request request, size_t *size)
{
	char path[PATH_SIZE];

	request.method = "GET";
	request.path = format_piece_path(client, sha256, path);
	const int error = store_send(client, &request);

	if (error == ZKQ_OK)
		*size = request.received;
	return error;
}

int
store_read_unverified(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	return read_piece(client, sha256, (struct store_request){ .buffer = buffer, .capacity = capacity }, size);
}

int
store_read_piece(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	char actual[STORE_DIGEST_SIZE];
	struct hasher hasher;
	const struct store_request request = { .buffer = buffer, .capacity = capacity, .hasher = &hasher };
	const int error = read_piece(client, sha256, request, size);

	if (error != ZKQ_OK)
		return error;
	hasher_finish(&hasher, actual);
	if (strcmp(actual, sha256) != 0)
		return fail_plainly(client, ZKQ_EDAMAGED);
	return ZKQ_OK;
}

int
store_get_piece(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	char path[PATH_SIZE];

	if (client->call->handle->remote)
		return get_remote_piece(client, sha256, buffer, capacity, size);
	int error = store_read_piece(client, sha256, buffer, capacity, size);

	if (error != ZKQ_EDAMAGED)
		return error;
	format_piece_path(client, sha256, path);
	error = store_send(client, &(struct store_request){ .method = "HEAD", .path = strcat(path, VERIFY) });
	if (error == ZKQ_OK)
		return store_read_piece(client, sha256, buffer, capacity, size); /* only the first read was bad */
	if (error == ZKQ_ENOENT)
		return fail_plainly(client, ZKQ_EDAMAGED);
	return error;
}
