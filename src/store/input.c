/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.c: the requests for /in/QUEUE/SHA256, which are the pieces of input and of returned files. A piece is
 * accepted only under its own checksum, so no writer can alter the files of another.
 *
 * A client that learns that a piece exists does not upload it. So its request sets the modification time, which
 * postpones the deletion, and a damaged piece is removed as soon as it is noticed.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/sha256.h"
#include "codec/input.h"
#include "core/util/alloc.h"
#include "store/health.h"
#include "store/routes.h"
#include "store/sweep.h"

struct download {
	struct object_info info;
	uint64_t offset;
	struct hasher hash;
};

/* Sets exchange->name, or replies with an error and returns false. */
static bool
parse_path(struct exchange *exchange, const char *path)
{
	const size_t queue_len = strcspn(path, "/");
	const char *digest = path + queue_len + (path[queue_len] == '/');
	const struct store_grant *grant = &exchange->grant;

	if (!sha256_ok(digest)) {
		exchange_reply(exchange, 400, "expected /in/QUEUE/SHA256, with 64 lowercase hexadecimal digits");
		return false;
	}
	if (queue_len != strlen(grant->queue) || strncmp(path, grant->queue, queue_len) != 0) {
		exchange_reply(exchange, 403, "this token is valid only for queue %s", grant->queue);
		return false;
	}
	snprintf(exchange->name, sizeof exchange->name, "%s/in/%.2s/%s", grant->space, digest, digest);
	return true;
}

static bool
matches_name(struct hasher *hash, const char *name)
{
	char text[SHA256_HEX_SIZE];

	hasher_finish(hash, text);
	return strcmp(text, strrchr(name, '/') + 1) == 0;
}

static void
remove_damaged(const char *name)
{
	health_counters.damaged_pieces++;
	backend.remove(name);
}

/* ---- GET and HEAD ---- */

static enum backend_status
find_piece(struct exchange *exchange)
{
	struct download *download = exchange->state;
	const enum backend_status status = backend.stat(exchange->name, &download->info);

	/* read_piece() is not called for a piece that has been truncated to nothing. */
	if (status != BACKEND_OK || download->info.size > 0 || matches_name(&download->hash, exchange->name))
		return status;
	remove_damaged(exchange->name);
	return BACKEND_MISSING;
}

static enum backend_status
find_and_keep_piece(struct exchange *exchange)
{
	const struct download *download = exchange->state;
	const enum backend_status status = find_piece(exchange);
	const bool is_young = backend.touch_slack_s && time(NULL) - download->info.modified_s < backend.touch_slack_s;

	return status == BACKEND_OK && !is_young ? sweep_keep_piece(exchange->name) : status;
}

/* A piece of returned files has no other copy, so one bad read must not remove it. */
static void
remove_if_damaged(const char *name, uint64_t size)
{
	char *block = xmalloc(backend.read_size);
	struct hasher hash;
	bool readable = true;

	hasher_init(&hash, size);
	for (uint64_t offset = 0, len; readable && offset < size; offset += len) {
		len = MIN(size - offset, backend.read_size);
		readable = backend.read(name, offset, block, len) == BACKEND_OK;
		hasher_update(&hash, block, len);
	}
	if (readable && !matches_name(&hash, name))
		remove_damaged(name);
	free(block);
}

/* A damaged piece is still sent to its end, so that the client reports the damage instead of an outage. */
static enum backend_status
read_piece(struct exchange *exchange)
{
	struct download *download = exchange->state;
	const enum backend_status status =
	    backend.read(exchange->name, download->offset, exchange->data, exchange->len);

	if (status != BACKEND_OK)
		return status;
	hasher_update(&download->hash, exchange->data, exchange->len);
	download->offset += exchange->len;
	if (download->offset == download->info.size && !matches_name(&download->hash, exchange->name))
		remove_if_damaged(exchange->name, download->info.size);
	return BACKEND_OK;
}

static void
on_found(struct exchange *exchange)
{
	const struct download *download = exchange->state;

	if (exchange->status == BACKEND_OK)
		exchange_send(exchange, "application/octet-stream", download->info.size, read_piece);
	else
		exchange_reply(exchange, 404, "the file is not in the store");
}

void
input_get(struct exchange *exchange, const char *path)
{
	const bool keeps = http_is_head(exchange->request) && exchange->grant.right != STORE_READ;

	if (!parse_path(exchange, path))
		return;
	struct download *download = exchange->state = xcalloc(1, sizeof *download);
	hasher_init(&download->hash, 0);
	exchange_run(exchange, keeps ? find_and_keep_piece : find_piece, on_found);
}

/* ---- PUT ---- */

/* Returns BACKEND_MISSING if the body is not the piece that the path names. */
static enum backend_status
write_piece(struct exchange *exchange)
{
	struct hasher hash;

	hasher_init(&hash, exchange->len);
	hasher_update(&hash, exchange->data, exchange->len);
	if (!matches_name(&hash, exchange->name))
		return BACKEND_MISSING;
	enum backend_status status = sweep_keep_piece(exchange->name);
	if (status == BACKEND_OK || status == BACKEND_MISSING)
		status = backend_put_once(exchange->name, exchange->data, exchange->len, &exchange->created);
	if (status != BACKEND_EXISTS)
		return status;
	remove_damaged(exchange->name);
	return backend_put_once(exchange->name, exchange->data, exchange->len, &exchange->created);
}

/* A new piece is verified while it is being written, if the backend can do that. */
static enum backend_status
write_new_piece(struct exchange *exchange)
{
	const enum backend_status status = backend.put_verified
	    ? backend.put_verified(exchange->name, exchange->data, exchange->len, strrchr(exchange->name, '/') + 1)
	    : BACKEND_EXISTS;

	exchange->created = status == BACKEND_OK;
	return status == BACKEND_EXISTS ? write_piece(exchange) : status;
}

static void
on_written(struct exchange *exchange)
{
	if (exchange->status == BACKEND_OK)
		exchange_reply(exchange, 200, "stored");
	else if (exchange->status == BACKEND_MISSING)
		exchange_reply(exchange, 422, "the body does not have the SHA-256 that the path names; send it again");
	else
		exchange_reply(exchange, 502, "cannot replace a damaged file; check the permissions of %s",
		    backend.location);
}

void
input_put(struct exchange *exchange, const char *path)
{
	if (exchange->grant.right == STORE_READ)
		exchange_reply(exchange, 403, "this token cannot write files; use the access key of the queue");
	else if (parse_path(exchange, path))
		exchange_receive(exchange, write_new_piece, on_written);
}
