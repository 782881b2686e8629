/* SPDX-License-Identifier: Apache-2.0 */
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

#define REST_MAX (4 * 1024 * 1024) /* after the end: a pipe holds 1 MiB at most, so more is somebody else's doing */
#define PIECE_MAX (64 * 1024)

const char *const capture_words[CAPTURE_STREAMS] = { "stdout", "stderr" };

/* The last bytes of something long. */
struct rest {
	struct evbuffer *kept;
	size_t max;
	uint64_t total; /* bytes ever put in */
};

struct stream {
	struct capture *capture;
	enum capture_stream kind;
	int file; /* -1 = not open */
	uint64_t bytes, in_file, dropped;
	bool failed;     /* the file is given up; what it has stays */
	struct rest end; /* what came behind the head */
	struct timestamp_writer marker;
};

struct capture {
	struct capture_conf conf;
	struct owner owner; /* conf.owner */
	struct pipes *pipes;
	struct stream streams[CAPTURE_STREAMS];
	uint64_t bytes; /* of both: the number of the next one */
	struct rest tail;
	int error;
};

static void
append_tail(struct rest *rest, const char *data, size_t len)
{
	rest->total += len;
	if (len > rest->max) {
		data += len - rest->max;
		len = rest->max;
	}
	size_t there = evbuffer_get_length(rest->kept);
	if (there + len > rest->max)
		evbuffer_drain(rest->kept, there + len - rest->max);
	if (evbuffer_add(rest->kept, data, len) != 0)
		out_of_memory();
}

static void
give_up(struct stream *stream, int error)
{
	stream->failed = true;
	if (!stream->capture->error)
		stream->capture->error = error;
}

int
capture_create_file(const struct capture *capture, const char *word, const char *suffix)
{
	const struct capture_conf *conf = &capture->conf;
	int flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC | O_APPEND;
	char name[64], times[80];
	int folder = conf->logs_fd < 0 ? -1 : directory_given(conf->logs_fd, conf->folder, conf->owner);

	if (folder < 0)
		return -1;
	snprintf(name, sizeof name, "%s.%s%s", conf->prefix, word, suffix);
	int file = openat(folder, name, flags, 0600);
	/* A run that was given back without being counted left it, and perhaps times that would not be ours. */
	if (file < 0 && errno == EEXIST && unlinkat(folder, name, 0) == 0) {
		snprintf(times, sizeof times, "%s" TIMESTAMPS_SUFFIX, name);
		unlinkat(folder, times, 0);
		file = openat(folder, name, flags, 0600);
	}
	/* Who cannot be given it does not read it. */
	if (file >= 0)
		directory_set_owner(file, conf->owner);
	int error = errno;
	close(folder);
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

	errno = ENOENT; /* when no files are kept */
	stream->file = capture_create_file(stream->capture, capture_words[stream->kind], "");
	if (stream->file < 0) {
		give_up(stream, errno);
		return false;
	}
	if (conf->opened)
		conf->opened(conf->context, stream->kind);
	return true;
}

/* Writes to the file as long as that works; returns how much of it is there now. */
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
			give_up(stream, wrote < 0 ? errno : EIO);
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
	/* The file comes before its marks: when it replaces an old one, that one's marks are removed, too. */
	if (head > 0 && !stream->failed && (stream->file >= 0 || open_file(stream)))
		timestamp_writer_head(&stream->marker, stream->in_file, capture->bytes);
	size_t done = write_to_file(stream, data, head);
	stream->in_file += done;
	/* After a failure nothing more is kept: a file with a hole that is not marked would lie. */
	if (stream->failed) {
		stream->dropped += len - done;
	} else if (len > head) {
		timestamp_writer_end(&stream->marker, stream->end.total, capture->bytes + head);
		append_tail(&stream->end, data + head, len - head);
	}
	capture->bytes += len;
	stream->marker.number = capture->bytes;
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
	capture->tail = (struct rest){ .kept = xcheck(evbuffer_new()), .max = conf->tail_bytes };
	capture->conf.folder = xstrdup(conf->folder);
	capture->conf.prefix = xstrdup(conf->prefix);
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct stream *stream = &capture->streams[i];

		*stream = (struct stream){ .capture = capture,
			.kind = (enum capture_stream)i,
			.file = -1,
			.end = { .kept = xcheck(evbuffer_new()), .max = conf->end_bytes },
			.marker = timestamp_writer_new(conf->head_bytes, conf->end_bytes, make_timestamps, stream) };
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
		timestamp_writer_free(&stream->marker);
		if (stream->end.kept)
			evbuffer_free(stream->end.kept);
	}
	if (capture->tail.kept)
		evbuffer_free(capture->tail.kept);
	free((char *)capture->conf.folder);
	free((char *)capture->conf.prefix);
	free(capture);
}

int
capture_fd(const struct capture *capture, enum capture_stream stream)
{
	return pipes_end(capture->pipes, (int)stream);
}

/* Puts the kept end behind the head, with a mark where something is missing. */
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

		timestamp_writer_put_end(&stream->marker, stream->in_file, stream->in_file + (uint64_t)len, lost);
		write_to_file(stream, line, (size_t)len);
		stream->dropped += lost;
		while ((len = evbuffer_remove(kept, piece, sizeof piece)) > 0)
			stream->dropped += (size_t)len - write_to_file(stream, piece, (size_t)len);
	}
	/* Some file systems say only here that the disk is full. */
	if (stream->file >= 0 && close(stream->file) != 0 && errno != EINTR)
		give_up(stream, errno);
	stream->file = -1;
	timestamp_writer_free(&stream->marker);
}

void
capture_finish(struct capture *capture, struct capture_result *result)
{
	memset(result, 0, sizeof *result);
	pipes_close_ends(capture->pipes);
	result->complete = true;
	pipes_drain(capture->pipes, REST_MAX);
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
