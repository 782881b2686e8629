/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.c: downloads the archives that a task receives, from the store or from the workers that have returned them.
 */
#include "config.h"

#include "workerd/receive.h"

#include <stdlib.h>

#include "lib/methods/output/archive.h"
#include "lib/reader/sources.h"

/*
 * A worker that has the only copy may be restarting, but may also be gone for good. With the delays between them, this
 * many attempts take about two minutes. The task then fails.
 */
#define WORKER_WAIT_ATTEMPTS 8

static int
download_archive(struct feed *feed, const struct blob *blob, int fd)
{
	const struct returned_archive *archive = blob->context;
	const int error = archive_download(&feed->store, archive, fd);

	if (error == ZKQ_OK)
		return error;
	return call_fail(feed->call, error, "from %s: %s%s", archive->id, feed->store.why,
	    error == ZKQ_ENOENT || error == ZKQ_EDAMAGED ? "; run that task again" : "");
}

static int
send_archive(struct feed *feed, const struct source *source)
{
	char id[ID_MAX + 1];
	struct returned_archive archive = {
		.id = id,
		.worker = source->worker,
		.sha256 = source->sha256,
		.attempt = (int)source->attempt,
		.started_wall_ms = source->started_wall_ms,
		.bytes = source->bytes,
		.stored = source->stored,
	};
	/*
	 * The archive is cached under its task, whose id is never reused. Otherwise a forged result could name a cached
	 * file of a deleted queue.
	 */
	const struct blob blob = {
		.sha256 = source->sha256, .space = id, .download = download_archive, .context = &archive
	};

	id_write(&source->id, id);
	const int error = feed_begin(feed, OBJECT_RECEIVED, id, source->bytes);
	return error == ZKQ_OK ? feed_send(feed, &blob, source->bytes) : error;
}

int
receive_feed(struct feed *feed, const char *receive, int64_t attempt)
{
	struct sources sources = { .call = feed->call, .queue = feed->store.queue };
	int error = sources_find(&sources, receive);
	uint64_t bytes = 0;

	for (int i = 0; i < sources.count; i++)
		bytes += sources.list[i].bytes;
	if (error == ZKQ_OK)
		error = feed_expect(feed, bytes);
	for (int i = 0; error == ZKQ_OK && i < sources.count; i++)
		error = send_archive(feed, &sources.list[i]);
	free(sources.list);
	return error == ZKQ_EBUSY && attempt >= WORKER_WAIT_ATTEMPTS ? ZKQ_ENOENT : error;
}
