/* SPDX-License-Identifier: Apache-2.0 */
/*
 * piece_request.c: runs a request for a piece in a background call; see piece_request.h.
 *
 * A request is in handle->piece_requests while it has uses. It is freed when it has neither a use nor a call.
 */
#include "config.h"

#include "lib/store_client/piece_request.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/spare.h"
#include "core/util/alloc.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"

/* The least spare memory that a request reserves. It limits the number of connections for small pieces. */
#define RESERVED_MIN_BYTES (1 << 20)
#define THREAD_MIN_BYTES (512 << 10) /* a smaller piece is verified in less time than a thread takes to wake */

int
piece_request_perform(struct store_client *client, enum piece_action action, const char *sha256, const void *data,
    size_t size)
{
	const int error = action == PIECE_UPLOAD ? ZKQ_ENOENT : store_has_piece(client, sha256);

	return error == ZKQ_ENOENT && action != PIECE_CHECK ? store_put_piece(client, sha256, data, size) : error;
}

/* May run in a thread. */
static void
verify_download(void *context)
{
	struct piece_request *request = context;
	char actual[STORE_DIGEST_SIZE];

	sha256_hex(request->data, request->size, actual);
	if (strcmp(actual, request->sha256) != 0)
		request->error = ZKQ_EDAMAGED;
}

static void
download_piece(struct piece_request *request)
{
	struct store_client *client = &request->client;
	const struct piece_source *source = &request->source;
	const size_t capacity = request->size;

	if (request->handle->remote) {
		request->error = store_get_piece(client, request->sha256, request->data, capacity, &request->size);
		return;
	}
	if (!source->download)
		request->error =
		    store_read_unverified(client, request->sha256, request->data, capacity, &request->size);
	else if (!source->download(client, source, request->sha256, request->data, capacity, &request->size))
		request->error = ZKQ_ENOENT;

	if (request->error == ZKQ_OK && request->size >= THREAD_MIN_BYTES)
		call_blocking(request->call, verify_download, request);
	else if (request->error == ZKQ_OK)
		verify_download(request);
}

static int
run_request(struct zkq_call *call, const json_t *parameters)
{
	struct piece_request *request = call->context;

	if (request->action == PIECE_DOWNLOAD)
		download_piece(request);
	else
		request->error = piece_request_perform(&request->client, request->action, request->sha256,
		    request->data, request->size);
	request->is_throttled = call->is_throttled;
	if (request->error != ZKQ_OK)
		request->details = json_copy(call->error);
	return request->error;
}

static const struct method piece_method = { .name = "piece", .run = run_request, .reads = true, .offline = true };

/* Keeps only this much of the data, and of the reservation. */
static void
shrink_data(struct piece_request *request, size_t size)
{
	spare_release(request->reserved_bytes - size);
	request->reserved_bytes = request->size = size;
	if (size > 0) {
		request->data = xrealloc(request->data, size);
	} else {
		free(request->data);
		request->data = NULL;
	}
}

static void
free_request(struct piece_request *request)
{
	shrink_data(request, 0);
	json_decref(request->details);
	free(request);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct piece_request *request = context;
	const bool needs_data = (request->action == PIECE_DOWNLOAD) == (error == ZKQ_OK);

	/* A call can fail without having run. */
	if (error != request->error)
		snprintf(request->client.why, sizeof request->client.why, "%s", zkq_strerror(error));
	request->error = error;
	request->call = request->client.call = NULL;
	shrink_data(request, needs_data ? request->size : 0);
	for (struct piece_use *use = request->uses; use; use = use->next)
		use->on_end(use);
	if (!request->uses)
		free_request(request);
}

bool
piece_request_start(struct piece_use *use, const struct store_client *client, enum piece_action action,
    const char *sha256, const void *data, size_t size, const struct piece_source *source)
{
	struct zkq_call *origin = client->call;
	const size_t reserved_bytes = MAX(size, RESERVED_MIN_BYTES);

	if (!spare_reserve(reserved_bytes))
		return false;
	struct piece_request *request = xmalloc(sizeof *request);

	*request = (struct piece_request){ .action = action,
		.data = size ? xmalloc(size) : NULL,
		.size = size,
		.first_instance = client->current,
		.client = *client,
		.handle = origin->handle,
		.origin = origin,
		.reserved_bytes = reserved_bytes };
	snprintf(request->sha256, sizeof request->sha256, "%s", sha256);
	if (data)
		memcpy(request->data, data, size);
	if (source)
		request->source = *source;
	request->call = method_start(origin->handle, &piece_method,
	    copy_members(json_object(), origin->request, "timeout_seconds"), NULL, on_reply, request);
	request->client.call = request->call;
	request->client.on_progress = NULL;
	request->client.emits_waits = false;
	request->client.tries_once = true;
	DL_APPEND(request->handle->piece_requests, request);
	LL_PREPEND(request->uses, use);
	use->request = request;
	return true;
}

/* A client gets only the pieces that it could have downloaded itself. */
static bool
may_share(const struct piece_request *request, const struct store_client *client)
{
	if (!request->client.space[0])
		return request->origin == client->call;
	return request->client.right == client->right && strcmp(request->client.space, client->space) == 0;
}

bool
piece_request_join(struct piece_use *use, const struct store_client *client, const char *sha256)
{
	struct piece_request *request;

	DL_FOREACH (client->call->handle->piece_requests, request) {
		if (request->action != PIECE_DOWNLOAD || request->error != ZKQ_OK ||
		    strcmp(request->sha256, sha256) != 0 || !may_share(request, client))
			continue;
		LL_PREPEND(request->uses, use);
		use->request = request;
		return true;
	}
	return false;
}

void
piece_request_leave(struct piece_use *use)
{
	struct piece_request *request = use->request;

	if (!request)
		return;
	use->request = NULL;
	LL_DELETE(request->uses, use);
	if (request->uses)
		return;
	DL_DELETE(request->handle->piece_requests, request);
	if (request->call)
		zkq_call_cancel(request->call);
	else
		free_request(request);
}
