/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.c: the requests for /out/ (daemon/stored_output.h) and /log/ (daemon/log_response.h).
 *
 * Every block is checked against the manifest before any of it is sent. After an error, a client can therefore
 * continue at the same offset on another instance, or on the worker.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/members.h"
#include "base/sha256.h"
#include "codec/input.h"
#include "core/util/alloc.h"
#include "daemon/log_response.h"
#include "daemon/stored_output.h"
#include "store/routes.h"

#define MANIFEST_MAX (256 * 1024)   /* holds the checksums of far more output than an attempt can have */
#define UNRESERVED_MAX (32 * 1024)  /* a larger block is not kept while the response waits for memory */
#define FILES (2 * CAPTURE_STREAMS) /* the parts of a response, and their timestamps */

struct stored_file {
	struct served_output *download;
	const char *name; /* NULL = not used */
	uint64_t size;
	const json_t *checksums;
	char *block; /* the block that was read last; may be NULL */
	uint64_t block_offset;
	size_t block_len;
};

struct served_output {
	struct log_response response;
	const char *space;
	uint64_t started_wall_ms; /* of the wanted attempt; 0 = any */
	bool distinct;            /* the names of the objects include that time */
	json_t *manifest;
	struct stored_file files[FILES];
	enum backend_status status; /* of the first read that has failed; BACKEND_MISSING if the file is damaged */
	const char *damaged;        /* the name of that file */
};

static void
name_object(char name[OBJECT_NAME_SIZE], const char *space, const struct log_path *path, uint64_t started_wall_ms,
    const char *file, uint64_t piece)
{
	char start[24] = "", number[24] = "";

	if (started_wall_ms)
		snprintf(start, sizeof start, "-%" PRIu64, started_wall_ms);
	if (piece)
		snprintf(number, sizeof number, ".%03" PRIu64, piece);
	snprintf(name, OBJECT_NAME_SIZE, "%s/out/%u/%s/%s%s/%s%s", space, path->task.seg, path->task.token,
	    path->attempt, start, file, number);
}

/* ---- PUT /out/ ---- */

static bool
is_stored_name(const char *name)
{
	for (int i = 0; i < STORED_NAMES; i++)
		if (strcmp(name, stored_names[i]) == 0)
			return true;
	return strcmp(name, STORED_MANIFEST) == 0;
}

static enum backend_status
write_piece(struct exchange *exchange)
{
	return backend_put_once(exchange->name, exchange->data, exchange->len, &exchange->created);
}

static void
on_written(struct exchange *exchange)
{
	if (exchange->status == BACKEND_OK)
		exchange_reply(exchange, 200, "stored");
	else
		exchange_reply(exchange, 409, "the file exists with other contents, and is never replaced");
}

void
output_put(struct exchange *exchange, const char *text)
{
	uint64_t piece, started_wall_ms;
	struct log_path path;

	if (exchange->grant.right != STORE_OUTPUT) {
		exchange_reply(exchange, 403, "this token cannot write output; only workers can");
	} else if (!log_path_parse(text, &path) || !is_stored_name(path.name) ||
	    !log_query_number(exchange->request, "piece", &piece) || piece >= STORED_PIECES_MAX ||
	    !log_query_number(exchange->request, "started", &started_wall_ms)) {
		exchange_reply(exchange, 400, "expected /out/ID/ATTEMPT/NAME?piece=N; see zkq-store(8)");
	} else if (strcmp(path.task.queue, exchange->grant.queue) != 0) {
		exchange_reply(exchange, 403, "this token is valid only for queue %s", exchange->grant.queue);
	} else {
		name_object(exchange->name, exchange->grant.space, &path, started_wall_ms, path.name, piece);
		exchange_receive(exchange, write_piece, on_written);
	}
}

/* ---- reading files, on a thread ---- */

static void
name_piece(char name[OBJECT_NAME_SIZE], const struct served_output *download, const char *file, uint64_t piece)
{
	name_object(name, download->space, &download->response.path, download->distinct ? download->started_wall_ms : 0,
	    file, piece);
}

static enum backend_status
note_damage(struct served_output *download, const char *file)
{
	download->damaged = file;
	return BACKEND_MISSING;
}

static void
drop_block(struct stored_file *file)
{
	free(file->block);
	file->block = NULL;
	file->block_len = 0;
}

static enum backend_status
load_block(struct stored_file *file, uint64_t offset)
{
	const char *expected = json_string_value(json_array_get(file->checksums, offset / STORED_BLOCK));
	char name[OBJECT_NAME_SIZE], actual[SHA256_HEX_SIZE];
	struct object_info info;

	drop_block(file);
	file->block_offset = offset;
	file->block_len = MIN(file->size - offset, STORED_BLOCK);
	file->block = xmalloc(file->block_len);
	name_piece(name, file->download, file->name, offset / STORED_PIECE);
	const enum backend_status status = backend.read(name, offset % STORED_PIECE, file->block, file->block_len);
	if (status == BACKEND_OK) {
		sha256_hex(file->block, file->block_len, actual);
		return expected && strcmp(actual, expected) == 0 ? BACKEND_OK : note_damage(file->download, file->name);
	}
	/* A truncated object is no failure of the backend. */
	if (status == BACKEND_MISSING ||
	    (backend.stat(name, &info) == BACKEND_OK && info.size < offset % STORED_PIECE + file->block_len))
		return note_damage(file->download, file->name);
	return status;
}

/* Like pread(2). After an error, every read of the download fails. */
static ssize_t
read_file(void *context, void *data, size_t len, uint64_t offset)
{
	struct stored_file *file = context;
	struct served_output *download = file->download;
	size_t done = 0;

	while (download->status == BACKEND_OK && done < len && offset < file->size) {
		const size_t at = offset % STORED_BLOCK;

		if (!file->block || file->block_offset != offset - at) {
			download->status = load_block(file, offset - at);
			continue;
		}
		const size_t count = MIN(len - done, file->block_len - at);
		memcpy((char *)data + done, file->block + at, count);
		done += count;
		offset += count;
	}
	return download->status == BACKEND_OK ? (ssize_t)done : -1;
}

/* Stops at the end of the block. The caller may request unused bytes again, which would reload it. */
static ssize_t
read_part(void *context, int part, void *data, size_t len, uint64_t offset)
{
	struct served_output *download = context;

	return read_file(&download->files[part], data, MIN(len, STORED_BLOCK - offset % STORED_BLOCK), offset);
}

static off_t
measure_part(void *context, int part)
{
	return (off_t)((struct served_output *)context)->files[part].size;
}

static enum backend_status
read_manifest(struct served_output *download)
{
	char name[OBJECT_NAME_SIZE];
	struct object_info info;

	name_piece(name, download, STORED_MANIFEST, 0);
	enum backend_status status = backend.stat(name, &info);
	if (status != BACKEND_OK)
		return status;
	if (info.size == 0 || info.size > MANIFEST_MAX)
		return note_damage(download, STORED_MANIFEST);
	char *text = xmalloc(info.size);
	status = backend.read(name, 0, text, info.size);
	json_decref(download->manifest);
	download->manifest = status == BACKEND_OK ? parse_json_bytes(text, info.size, 0, NULL) : NULL;
	free(text);
	if (!download->manifest)
		return status == BACKEND_OK ? note_damage(download, STORED_MANIFEST) : status;
	const uint64_t started_wall_ms = (uint64_t)get_count(download->manifest, "started");
	return !download->started_wall_ms || download->started_wall_ms == started_wall_ms ? BACKEND_OK
											  : BACKEND_MISSING;
}

static void
open_file(struct served_output *download, struct stored_file *file, const char *name)
{
	const json_t *entry = json_object_get(download->manifest, name);
	const int64_t size = get_int(entry, "size", -1);

	*file = (struct stored_file){ .download = download,
		.name = name,
		.size = (uint64_t)size,
		.checksums = json_object_get(entry, "sha256") };
	if (size < 0 || json_array_size(file->checksums) != howmany(file->size, STORED_BLOCK))
		download->status = note_damage(download, STORED_MANIFEST);
}

static enum backend_status
open_download(struct exchange *exchange)
{
	struct served_output *download = exchange->state;
	struct log_response *response = &download->response;

	download->status = read_manifest(download);
	download->distinct = download->status == BACKEND_MISSING && download->started_wall_ms;
	if (download->distinct)
		download->status = read_manifest(download);
	for (int i = 0; i < CAPTURE_STREAMS && download->status == BACKEND_OK; i++) {
		struct stored_file *marks = &download->files[CAPTURE_STREAMS + i];
		struct log_part *part = &response->parts[i];

		if (part->name)
			open_file(download, &download->files[i], part->name);
		if (!part->name || !(response->times || response->both))
			continue;
		open_file(download, marks, stored_names[CAPTURE_STREAMS + i]);
		part->marks = timestamps_new(read_file, marks,
		    get_count(json_object_get(download->manifest, part->name), "time"));
	}
	if (download->status == BACKEND_OK)
		log_response_seek(response);
	/* Read the first blocks now, while damage can still be reported with a status. */
	for (int i = 0; i < FILES; i++) {
		struct stored_file *file = &download->files[i];
		char byte;

		if (file->name)
			read_file(file, &byte, 1, i < CAPTURE_STREAMS ? response->parts[i].offset : 0);
		if (file->block_len > UNRESERVED_MAX)
			drop_block(file);
		exchange->state_bytes += MIN(file->size, STORED_BLOCK);
	}
	return download->status;
}

/* Sends what precedes an error, and reports the error in the next step. */
static enum backend_status
fill_response(struct exchange *exchange)
{
	struct served_output *download = exchange->state;
	const size_t capacity = exchange->len;

	for (exchange->len = 0; capacity - exchange->len >= HTTP_PIECE_MAX;) {
		const ssize_t len = log_response_next(&download->response, exchange->data + exchange->len);

		if (len <= 0 || download->status != BACKEND_OK)
			break;
		exchange->len += (size_t)len;
	}
	return download->status == BACKEND_MISSING && exchange->len > 0 ? BACKEND_OK : download->status;
}

/* ---- GET /log/ ---- */

static void
free_download(void *state)
{
	struct served_output *download = state;

	for (int i = 0; i < FILES; i++)
		drop_block(&download->files[i]);
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		timestamps_close(download->response.parts[i].marks);
	json_decref(download->manifest);
	free(download);
}

static void
on_opened(struct exchange *exchange)
{
	const struct served_output *download = exchange->state;

	if (exchange->status == BACKEND_OK) {
		log_response_add_headers(&download->response, exchange->request);
		if (!get_bool(download->manifest, "complete"))
			http_header(exchange->request, "Zkq-Incomplete", "1");
		exchange_send(exchange, "application/octet-stream", EXCHANGE_CHUNKED, fill_response);
	} else if (download->damaged) {
		exchange_reply(exchange, 422, "its copy of '%s' is damaged", download->damaged);
	} else {
		exchange_reply(exchange, 404, "the output is not in the store");
	}
}

void
output_get(struct exchange *exchange, const char *text)
{
	struct served_output *download = exchange->state = xcalloc(1, sizeof *download);
	const struct log_path *path = &download->response.path;
	const char *why;

	(void)text;
	exchange->release = free_download;
	download->space = exchange->grant.space;
	download->response = (struct log_response){ .read = read_part, .size = measure_part, .context = download };
	if (log_response_parse(&download->response, exchange->request, &why) != 200)
		exchange_reply(exchange, 400, "%s", why);
	else if (!log_query_number(exchange->request, "started", &download->started_wall_ms))
		exchange_reply(exchange, 400, "the parameter started must be a number");
	else if (strcmp(path->task.queue, exchange->grant.queue) != 0)
		exchange_reply(exchange, 403, "this token is valid only for queue %s", exchange->grant.queue);
	else if (exchange->grant.right == STORE_OUTPUT)
		exchange_reply(exchange, 403, "the token of a worker cannot read output");
	else if (!is_stored_name(path->name))
		exchange_reply(exchange, 400, "returned files are below /in/; see zkq-store(8)");
	else
		exchange_run(exchange, open_download, on_opened);
}
