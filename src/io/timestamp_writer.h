/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamp_writer.h: writes the timestamp file of a captured stream, an array of marks that timestamps.h describes.
 * After a write error the stream has no timestamps, but its capture continues.
 *
 * As in capture.h, the "head" is the first part of a stream, which is written to its file immediately. The "end" is the
 * last part, which is buffered in memory and appended when the task ends.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "io/timestamps.h"

/* Arrival time and sequence number of a byte in the buffered end of a stream. at is its offset after the head. */
struct end_mark {
	uint64_t at, number;
	int64_t wall_ms;
};

struct timestamp_writer {
	int (*make_file)(void *context); /* creates the timestamp file; returns a descriptor or -1 */
	void *context;
	int file;                   /* -1 = not open */
	bool failed;                /* a write failed, usually on a full disk, and the file was truncated */
	uint64_t count, max;        /* marks recorded for the head, and their limit */
	struct timestamp_mark last; /* the most recent time mark */
	bool waits;                 /* last is the first mark and is still unwritten, because it may not be needed */
	uint64_t number;            /* sequence number of the next byte, unless the other stream writes first */
	struct end_mark *end;       /* ring buffer of end_size marks; end_total have been added */
	size_t end_size;
	uint64_t end_total;
};

/* Returns an initialized writer for a stream with the given size limits (see struct capture_conf). */
struct timestamp_writer timestamp_writer_new(uint64_t head_bytes, size_t end_bytes, int (*make_file)(void *context),
    void *context);
void timestamp_writer_free(struct timestamp_writer *writer);
/*
 * Records that data for the head arrives now, at file offset at. number is the sequence number of its first byte,
 * counted over stdout and stderr together.
 */
void timestamp_writer_head(struct timestamp_writer *writer, uint64_t at, uint64_t number);
/* Like timestamp_writer_head(), for data that is buffered for the end of the file. at is the offset after the head. */
void timestamp_writer_end(struct timestamp_writer *writer, uint64_t at, uint64_t number);
/*
 * Writes the marks of the buffered end when that is appended to the output file at offset at. lost is the number of
 * bytes dropped between head and end, and line is the file offset of the "bytes dropped" notice.
 */
void timestamp_writer_put_end(struct timestamp_writer *writer, uint64_t line, uint64_t at, uint64_t lost);
