/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamps.h: reads the arrival times of captured output, and its order relative to the other stream.
 *
 * Next to a file such as "1.stdout" is "1.stdout.times", an array of marks. A time mark gives the arrival time of the
 * bytes from offset `at` up to the next time mark. All bytes of an attempt, in both streams, also have consecutive
 * sequence numbers. A mark with TIMESTAMP_NUMBER set in `at` gives the sequence number of that byte, and the following
 * bytes continue from it. timestamp_writer.c writes each mark before the bytes that it describes, so a reader that has
 * seen the bytes also finds their marks.
 *
 * No timestamp file is written if all bytes arrived within TIMESTAMP_MS and are numbered from 0. The creation time of
 * the output file then serves as their time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define TIMESTAMPS_SUFFIX ".times"
#define TIMESTAMP_MS 10 /* resolution of the timestamps; limits continuous output to 100 time marks per second */
/*
 * At most one mark is stored per this many bytes that the output file may hold, so the marks add at most 25 % to that
 * limit.
 */
#define TIMESTAMP_PER_BYTES 64

/* On disk, a mark is little-endian, because zkq-store reads it on another machine. */
struct timestamp_mark {
	uint64_t at;
	int64_t value; /* wall clock time in ms (0 = unknown), or the sequence number */
};
#define TIMESTAMP_NUMBER (1ULL << 63)

struct timestamps;

/* Converts a mark from the byte order of the host to that of the file, or back. */
struct timestamp_mark timestamp_mark_convert(struct timestamp_mark mark);

/*
 * Creates a reader for the marks of the output file subdirectory/name below directory_fd, which is open as fd. The
 * timestamp file need not exist yet. Copies the strings, and borrows both descriptors until timestamps_close().
 */
struct timestamps *timestamps_open(int directory_fd, const char *subdirectory, const char *name, int fd);
/* Like pread(2) for a timestamp file. */
typedef ssize_t timestamps_read_fn(void *context, void *data, size_t len, uint64_t offset);
/* Creates a reader for marks that are not in a local file. wall_ms is the time of the output if there are none. */
struct timestamps *timestamps_new(timestamps_read_fn *read, void *context, int64_t wall_ms);
/* Returns the creation time in ms of an output file if all of it was written at once, otherwise 0. */
int64_t timestamps_of_file(int fd);
void timestamps_close(struct timestamps *marks);
/* Looks for new marks. Call this after reading output and before querying its times. */
void timestamps_refresh(struct timestamps *marks);
/* Returns the arrival time in ms of the byte at offset at, or 0 if unknown. at must not decrease between calls. */
int64_t timestamps_time(struct timestamps *marks, uint64_t at);
/*
 * Returns the sequence number of the byte at offset at, and sets *len to a number of bytes from there that are known to
 * be consecutive. at must not decrease between calls.
 */
uint64_t timestamps_number(struct timestamps *marks, uint64_t at, uint64_t *len);
/*
 * Returns true if byte at of one stream arrived no later than byte other_at of the other. Compares sequence numbers, or
 * times for files of older versions that have none. Both offsets must have been queried with a function above.
 */
bool timestamps_before(const struct timestamps *one, uint64_t at, const struct timestamps *other, uint64_t other_at);
