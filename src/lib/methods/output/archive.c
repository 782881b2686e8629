/* SPDX-License-Identifier: Apache-2.0 */
/*
 * archive.c: downloads an archive of returned files; see archive.h.
 */
#include "config.h"

#include "lib/methods/output/archive.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/methods/output/fetch.h"

struct file_sink {
	struct store_client *store;
	int fd, error;
};

/* Sets store->why to "BEFORE worker NAME AFTER", followed by the causes and any advice. */
static int
explain(const struct fetch *fetch, int error, const char *before, const char *after)
{
	struct store_client *store = fetch->options->store;
	const char *causes = fetch_describe_causes(store->call, fetch);

	snprintf(store->why, sizeof store->why, "%sworker %s%s%s%s", before, fetch->worker, after, causes,
	    error == ZKQ_EBUSY ? "; start the worker or check it with 'zkq doctor'" : "");
	if (fetch->store_error == ZKQ_EDAMAGED && fetch->http.status != 503)
		return ZKQ_EDAMAGED;
	return fetch_store_has_failed(fetch) ? ZKQ_ESTOREDOWN : error;
}

int
archive_read(struct store_client *store, const struct returned_archive *archive, struct output_items *items)
{
	const struct fetch_options options = { .id = archive->id, .wanted = { true }, .store = store };
	const struct fetch_facts facts = { .stored = archive->stored,
		.started_wall_ms = archive->started_wall_ms,
		.sizes = (uint64_t[2]){ archive->bytes } };
	struct fetch fetch = { .options = &options, .items = items, .attempt = archive->attempt };
	char sha256[SHA256_HEX_SIZE];

	snprintf(fetch.worker, sizeof fetch.worker, "%s", archive->worker);
	sha256_init(&items->hash);
	items->declared_size = archive->bytes;
	const int error = fetch_rest(store->call, &fetch, &facts);
	if (error != ZKQ_OK) {
		snprintf(store->why, sizeof store->why, "%s", zkq_strerror(error));
		return error;
	}
	sha256_finish(&items->hash, sha256);
	if (fetch_is_complete(&fetch) && strcmp(sha256, archive->sha256) == 0)
		return ZKQ_OK;
	if (fetch_is_complete(&fetch) || fetch.http.state == HTTP_END)
		return explain(&fetch, ZKQ_EDAMAGED, "its files are missing or damaged on ", "");
	if (fetch.http.status == 503)
		return explain(&fetch, ZKQ_ESTOREDOWN, "", WORKER_BUSY_TEXT);
	if (fetch.http.status == 404)
		return explain(&fetch, ZKQ_ENOENT, "", " does not have its files any more");
	if (fetch_store_has_failed(&fetch))
		return explain(&fetch, ZKQ_ESTOREDOWN, "", " cannot be reached");
	return explain(&fetch, ZKQ_EBUSY, "its files are on ", ", which has stopped or cannot be reached");
}

static void
write_file(void *context, const char *data, size_t size)
{
	struct file_sink *sink = context;

	for (ssize_t done; size > 0 && !sink->error; data += done, size -= (size_t)done) {
		if ((done = write(sink->fd, data, size)) < 0) {
			sink->error = errno;
			return;
		}
	}
	if (sink->store->on_progress)
		sink->store->on_progress(sink->store->context);
}

int
archive_download(struct store_client *store, const struct returned_archive *archive, int fd)
{
	struct file_sink sink = { .store = store, .fd = fd };
	const int error = archive_read(store, archive,
	    &(struct output_items){ .file = "files", .sink = write_file, .context = &sink });

	if (!sink.error)
		return error;
	snprintf(store->why, sizeof store->why, "cannot write the download: %s", strerror(sink.error));
	return ZKQ_ESYSTEM;
}
