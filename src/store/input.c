/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.c: the requests for /in/QUEUE/SHA256, which are the pieces of input and of returned files. A piece is
 * accepted only under its own checksum, so no writer can alter the files of another.
 *
 * A client that learns that a piece exists does not upload it. So its request sets the modification time, which
 * postpones the deletion. Readers verify pieces, and report a mismatch. The queue's other pieces are then suspect too,
 * so each is verified before a client is next told that it exists. A damaged piece counts as missing, and stays until
 * an upload replaces it.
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
#include "store/cleanup.h"
#include "store/health.h"
#include "store/routes.h"
#include "store/sweep.h"
#include "store/usage.h"

#define CLOCK_MARGIN_S 3600 /* the clock of the backend may be ahead of ours */

struct served_piece {
	struct object_info info;
	uint64_t offset;
	int64_t suspect_s; /* the piece is verified if it is older */
	bool keeps, reported, damaged;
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
matches_name(const char *data, size_t len, const char *name)
{
	char text[SHA256_HEX_SIZE];

	sha256_hex(data, len, text);
	return strcmp(text, strrchr(name, '/') + 1) == 0;
}

/* ---- GET and HEAD ---- */

static enum backend_status
verify_piece(const char *name, uint64_t size)
{
	char *data = xmalloc(MIN(size, PIECE_MAX));
	enum backend_status status = size && size <= PIECE_MAX ? backend.read(name, 0, data, size) : BACKEND_OK;

	if (status == BACKEND_OK && (size > PIECE_MAX || !matches_name(data, size, name)))
		status = BACKEND_MISSING;
	free(data);
	return status;
}

static enum backend_status
find_piece(struct exchange *exchange)
{
	struct served_piece *download = exchange->state;
	enum backend_status status = backend.stat(exchange->name, &download->info);

	if (status == BACKEND_OK && download->info.modified_s < download->suspect_s) {
		status = verify_piece(exchange->name, download->info.size);
		download->damaged = status == BACKEND_MISSING;
	}
	const bool is_young = backend.touch_slack_s && time(NULL) - download->info.modified_s < backend.touch_slack_s;
	return status == BACKEND_OK && download->keeps && !is_young ? sweep_keep_piece(exchange->name) : status;
}

static enum backend_status
read_piece(struct exchange *exchange)
{
	struct served_piece *download = exchange->state;

	download->offset += exchange->len;
	return backend.read(exchange->name, download->offset - exchange->len, exchange->data, exchange->len);
}

static void
on_found(struct exchange *exchange)
{
	const struct served_piece *download = exchange->state;

	if (exchange->status == BACKEND_OK) {
		exchange_send(exchange, "application/octet-stream", download->info.size, read_piece);
		return;
	}
	if (download->damaged && download->reported) {
		health_counters.damaged_pieces++;
		usage_publish(exchange->grant.space, "damaged", json_integer(time(NULL)));
	}
	if (!download->keeps)
		cleanup_check(exchange->grant.space);
	exchange_reply(exchange, 404, "the file is not in the store");
}

void
input_get(struct exchange *exchange, const char *path)
{
	if (!parse_path(exchange, path))
		return;
	struct served_piece *download = exchange->state = xcalloc(1, sizeof *download);
	download->reported = http_query(exchange->request, "verify") != NULL;
	download->keeps = http_is_head(exchange->request) && exchange->grant.right != STORE_READ;
	if (download->reported)
		download->suspect_s = INT64_MAX;
	else if (download->keeps && exchange->grant.damaged_s)
		download->suspect_s = exchange->grant.damaged_s + CLOCK_MARGIN_S;
	exchange_run(exchange, find_piece, on_found);
}

/* ---- PUT ---- */

/* Keeps a piece that has just been found, or replaces it if it is damaged. The body must have been verified. */
static enum backend_status
write_existing_piece(struct exchange *exchange)
{
	enum backend_status status = sweep_keep_piece(exchange->name);
	if (status == BACKEND_OK || status == BACKEND_MISSING)
		status = backend_put_once(exchange->name, exchange->data, exchange->len, &exchange->created);
	if (status != BACKEND_EXISTS)
		return status;
	backend.remove(exchange->name);
	return backend_put_once(exchange->name, exchange->data, exchange->len, &exchange->created);
}

/* Returns BACKEND_MISSING if the body is not the piece that the path names. Most pieces are new. */
static enum backend_status
write_piece(struct exchange *exchange)
{
	const char *name = exchange->name;
	enum backend_status status = BACKEND_MISSING;

	if (backend.put_verified) {
		/* It verifies a new piece while it writes it, and ignores the body for an existing one. */
		status = backend.put_verified(name, exchange->data, exchange->len, strrchr(name, '/') + 1);
		if (status == BACKEND_EXISTS && !matches_name(exchange->data, exchange->len, name))
			return BACKEND_MISSING;
	} else if (matches_name(exchange->data, exchange->len, name)) {
		status = backend.put(name, exchange->data, exchange->len);
		if (status == BACKEND_MISSING)
			return backend_fail(BACKEND_FAILED, "the file was deleted during its upload; try again");
	}
	exchange->created = status == BACKEND_OK;
	return status == BACKEND_EXISTS ? write_existing_piece(exchange) : status;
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
		exchange_receive(exchange, write_piece, on_written);
}
