/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamps.h: when the bytes of a captured file came, and in which order with those of the other stream. Beside the
 * file "1.stdout" lies "1.stdout.times", a row of marks: from byte `at` of the file on, what is there came at a time,
 * up to the next such mark. All bytes of an attempt are numbered as they come, whichever stream they are of: a mark
 * with TIMESTAMP_NUMBER in `at` tells the number of that byte; those behind it have the next ones. timestamp_writer.c
 * writes the marks, each before the bytes that it speaks of, so who has read bytes finds their marks.
 *
 * A file whose bytes all came within TIMESTAMP_MS and have the numbers from 0 has none: the time when it was made says
 * the rest.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define TIMESTAMPS_SUFFIX ".times"
#define TIMESTAMP_MS 10        /* times are as exact as that; so a flood of output costs 100 marks a second */
#define TIMESTAMP_PER_BYTES 64 /* no more than one mark per so many bytes that may be kept: a quarter of their space */

/* As it lies in the file, in the machine's own order: nobody else reads it. */
struct timestamp_mark {
	uint64_t at;
	int64_t value; /* wall_ms, 0 = not known; or the number */
};
#define TIMESTAMP_NUMBER (1ULL << 63)

struct timestamps;

/*
 * Reads the marks of the file, open as fd, that is folder/name below folder_fd, whether they are there yet or not.
 * Keeps folder_fd and fd, copies the strings.
 */
struct timestamps *timestamps_open(int folder_fd, const char *folder, const char *name, int fd);
void timestamps_close(struct timestamps *marks);
/* To be called after bytes have been read and before their times are asked for. */
void timestamps_refresh(struct timestamps *marks);
/* When the byte came, 0 = not known. at must not become smaller from call to call. */
int64_t timestamps_time(struct timestamps *marks, uint64_t at);
/* The number of the byte; *len: so many bytes from it on, at least, came in a row. at as above. */
uint64_t timestamps_number(struct timestamps *marks, uint64_t at, uint64_t *len);
/*
 * Whether the one byte came before the other, or at the same time: by their numbers, or by their times in files of a
 * version that knew none. Both have been asked for.
 */
bool timestamps_before(const struct timestamps *one, uint64_t at, const struct timestamps *other, uint64_t other_at);
