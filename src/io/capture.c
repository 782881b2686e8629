/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capture.c: writes a task's stdout and stderr to size-limited files.
 */
#include "config.h"

#include "io/capture.h"

#include <errno.h>
#include <event2/buffer.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/directory.h"
#include "io/pipes.h"
#include "io/timestamp_writer.h"

/* limit of the final drain: a pipe holds at most 1 MiB, so more comes from an orphaned process */
#define FINAL_DRAIN_MAX (4 * 1024 * 1024)
#define PIECE_MAX (64 * 1024)

const char *const capture_words[CAPTURE_STREAMS] = { "stdout", "stderr" };

/* A buffer that keeps only the last max bytes appended to it. */
struct tail_buffer {
	struct evbuffer *kept;
	size_t max;
	uint64_t total; /* bytes appended so far, including those discarded */
};

struct stream {
	struct capture *capture;
	enum capture_stream kind;
	int file; /* -1 = not open */
	uint64_t bytes, in_file, dropped;
	bool failed;            /* a write failed; the file keeps its contents but gets no more */
	struct tail_buffer end; /* output beyond head_bytes */
	struct timestamp_writer timestamps;
};

struct capture {
	struct capture_conf conf;
	struct owner owner; /* the copy that conf.owner points to */
	struct pipes *pipes;
	struct stream streams[CAPTURE_STREAMS];
	uint64_t bytes; /* total of both streams, and thus the sequence number of the next byte */
	struct tail_buffer tail;
	int error;
};

static void
append_tail(struct tail_buffer *buffer, const char *data, size_t len)
{
	buffer->total += len;
	if (len > buffer->max) {
		data += len - buffer->max;
		len = buffer->max;
	}
	size_t buffered = evbuffer_get_length(buffer->kept);
	if (buffered + len > buffer->max)
		evbuffer_drain(buffer->kept, buffered + len - buffer->max);
	if (evbuffer_add(buffer->kept, data, len) != 0)
		out_of_memory();
}

static void
fail_stream(struct stream *stream, int error)
{
	stream->failed = true;
	if (!stream->capture->error)
		stream->capture->error = error;
}

int
capture_create_file(const struct capture *capture, const char *word, const char *suffix)
{
	const struct capture_conf *conf = &capture->conf;
	int flags = O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC | O_APPEND;
	char name[64], times[80];
	int subdirectory =
	    conf->logs_fd < 0 ? -1 : directory_open_for_owner(conf->logs_fd, conf->subdirectory, conf->owner);

	if (subdirectory < 0)
		return -1;
	snprintf(name, sizeof name, "%s.%s%s", conf->prefix, word, suffix);
	int file = openat(subdirectory, name, flags, 0600);
	/*
	 * An existing file is left from an earlier run that had the same attempt number. Replace it, and remove its
	 * timestamps too.
	 */
	if (file < 0 && errno == EEXIST && unlinkat(subdirectory, name, 0) == 0) {
		snprintf(times, sizeof times, "%s" TIMESTAMPS_SUFFIX, name);
		unlinkat(subdirectory, times, 0);
		file = openat(subdirectory, name, flags, 0600);
	}
	/* Ignore a failure here: its only effect is that the owner cannot read the file directly. */
	if (file >= 0)
		directory_set_owner(file, conf->owner);
	int error = errno;
	close(subdirectory);
	errno = error;
	return file;
}

static int
make_timestamps(void *context)
{
	const struct stream *stream = context;

	return capture_create_file(stream->capture, capture_words[stream->kind], TIMESTAMPS_SUFFIX);
}

static bool
open_file(struct stream *stream)
{
	const struct capture_conf *conf = &stream->capture->conf;

	errno = ENOENT; /* the error if logs_fd is -1 */
	stream->file = capture_create_file(stream->capture, capture_words[stream->kind], "");
	if (stream->file < 0) {
		fail_stream(stream, errno);
		return false;
	}
	if (conf->opened)
		conf->opened(conf->context, stream->kind);
	return true;
}

/* Appends data to the stream's file, stopping at the first error. Returns the number of bytes written. */
static size_t
write_to_file(struct stream *stream, const char *data, size_t len)
{
	size_t done = 0;

	if (stream->failed)
		return 0;
	while (done < len) {
		ssize_t wrote = write(stream->file, data + done, len - done);
		if (wrote < 0 && errno == EINTR)
			continue;
		if (wrote <= 0) {
			fail_stream(stream, wrote < 0 ? errno : EIO);
			break;
		}
		done += (size_t)wrote;
	}
	return done;
}

static void
on_data(void *context, int number, const char *data, size_t len)
{
	struct capture *capture = context;
	struct stream *stream = &capture->streams[number];
	uint64_t left = capture->conf.head_bytes - stream->in_file;
	size_t head = len < left ? len : (size_t)left;

	stream->bytes += len;
	append_tail(&capture->tail, data, len);
	/* Open the file before writing timestamps, because replacing an old file also removes its timestamp file. */
	if (head > 0 && !stream->failed && (stream->file >= 0 || open_file(stream)))
		timestamp_writer_head(&stream->timestamps, stream->in_file, capture->bytes);
	size_t done = write_to_file(stream, data, head);
	stream->in_file += done;
	/* Drop everything after a write error, because a file with an unmarked gap would be misleading. */
	if (stream->failed) {
		stream->dropped += len - done;
	} else if (len > head) {
		timestamp_writer_end(&stream->timestamps, stream->end.total, capture->bytes + head);
		append_tail(&stream->end, data + head, len - head);
	}
	capture->bytes += len;
	stream->timestamps.number = capture->bytes;
}

struct capture *
capture_new(struct event_base *base, const struct capture_conf *conf)
{
	struct capture *capture = xcalloc(1, sizeof *capture);

	capture->conf = *conf;
	if (conf->owner) {
		capture->owner = *conf->owner;
		capture->conf.owner = &capture->owner;
	}
	capture->tail = (struct tail_buffer){ .kept = xcheck(evbuffer_new()), .max = conf->tail_bytes };
	capture->conf.subdirectory = xstrdup(conf->subdirectory);
	capture->conf.prefix = xstrdup(conf->prefix);
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct stream *stream = &capture->streams[i];

		*stream = (struct stream){ .capture = capture,
			.kind = (enum capture_stream)i,
			.file = -1,
			.end = { .kept = xcheck(evbuffer_new()), .max = conf->end_bytes },
			.timestamps =
			    timestamp_writer_new(conf->head_bytes, conf->end_bytes, make_timestamps, stream) };
	}
	capture->pipes = pipes_new(base, on_data, capture);
	if (capture->pipes)
		return capture;
	int error = errno;
	capture_free(capture);
	errno = error;
	return NULL;
}

void
capture_free(struct capture *capture)
{
	if (!capture)
		return;
	pipes_free(capture->pipes);
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct stream *stream = &capture->streams[i];

		if (stream->file >= 0)
			close(stream->file);
		timestamp_writer_free(&stream->timestamps);
		if (stream->end.kept)
			evbuffer_free(stream->end.kept);
	}
	if (capture->tail.kept)
		evbuffer_free(capture->tail.kept);
	free((char *)capture->conf.subdirectory);
	free((char *)capture->conf.prefix);
	free(capture);
}

int
capture_fd(const struct capture *capture, enum capture_stream stream)
{
	return pipes_write_fd(capture->pipes, (int)stream);
}

/* Appends the buffered end of the stream to its file, after a notice of any dropped bytes, and closes the file. */
static void
finish_stream(struct stream *stream)
{
	char piece[PIECE_MAX];
	struct evbuffer *kept = stream->end.kept;

	if (stream->end.total > 0) {
		uint64_t lost = stream->end.total - evbuffer_get_length(kept);
		char line[64];
		int len = lost == 0
		    ? 0
		    : snprintf(line, sizeof line, "\n[zkq: %llu bytes dropped]\n", (unsigned long long)lost);

		timestamp_writer_put_end(&stream->timestamps, stream->in_file, stream->in_file + (uint64_t)len, lost);
		write_to_file(stream, line, (size_t)len);
		stream->dropped += lost;
		while ((len = evbuffer_remove(kept, piece, sizeof piece)) > 0)
			stream->dropped += (size_t)len - write_to_file(stream, piece, (size_t)len);
	}
	/* Some file systems report a full disk only on close(). */
	if (stream->file >= 0 && close(stream->file) != 0 && errno != EINTR)
		fail_stream(stream, errno);
	stream->file = -1;
	timestamp_writer_free(&stream->timestamps);
}

void
capture_finish(struct capture *capture, struct capture_result *result)
{
	memset(result, 0, sizeof *result);
	pipes_close_ends(capture->pipes);
	result->complete = true;
	pipes_drain(capture->pipes, FINAL_DRAIN_MAX);
	pipes_free(capture->pipes);
	capture->pipes = NULL;
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct stream *stream = &capture->streams[i];
		finish_stream(stream);
		result->bytes[i] = stream->bytes;
		result->dropped += stream->dropped;
		if (stream->failed || stream->dropped > 0)
			result->complete = false;
	}
	result->error = capture->error;
	result->tail = (const char *)evbuffer_pullup(capture->tail.kept, -1);
	result->tail_len = result->tail ? evbuffer_get_length(capture->tail.kept) : 0;
}
