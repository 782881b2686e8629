/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamps.c: reads the timestamp file of a captured stream.
 */
#include "config.h"

#include "io/timestamps.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/directory.h"

#define BUFFER 256
/*
 * If an output file without marks was modified more than this long after its creation, its marks were lost to a full
 * disk. The value exceeds TIMESTAMP_MS because a busy machine can delay the first write.
 */
#define AT_ONCE_MS 200

struct timestamps {
	timestamps_read_fn *source;
	void *context;
	int directory_fd, file_fd;
	int fd;                       /* the timestamp file; -1 = it does not exist yet */
	char *subdirectory, *name;    /* NULL = the marks are not in a local file */
	int64_t wall_ms;              /* arrival time at the current offset */
	struct timestamp_mark number; /* the last sequence number mark, with TIMESTAMP_NUMBER cleared */
	bool numbered;                /* a sequence number mark has been seen */
	struct timestamp_mark buffer[BUFFER];
	size_t used, filled;
	uint64_t read; /* number of marks read from the file */
	bool all;      /* end of file was reached since the last refresh */
};

struct timestamp_mark
timestamp_mark_convert(struct timestamp_mark mark)
{
	return (struct timestamp_mark){ htole64(mark.at), (int64_t)htole64((uint64_t)mark.value) };
}

struct timestamps *
timestamps_new(timestamps_read_fn *source, void *context, int64_t wall_ms)
{
	struct timestamps *marks = xmalloc(sizeof *marks);

	*marks = (struct timestamps){ .source = source, .context = context, .fd = -1, .wall_ms = wall_ms };
	return marks;
}

static ssize_t
read_local_file(void *context, void *data, size_t len, uint64_t offset)
{
	const struct timestamps *marks = context;

	return marks->fd < 0 ? 0 : pread(marks->fd, data, len, (off_t)offset);
}

struct timestamps *
timestamps_open(int directory_fd, const char *subdirectory, const char *name, int fd)
{
	struct timestamps *marks = timestamps_new(read_local_file, NULL, 0);

	marks->context = marks;
	marks->directory_fd = directory_fd;
	marks->file_fd = fd;
	marks->subdirectory = xstrdup(subdirectory);
	marks->name = xasprintf("%s" TIMESTAMPS_SUFFIX, name);
	return marks;
}

void
timestamps_close(struct timestamps *marks)
{
	if (!marks)
		return;
	if (marks->fd >= 0)
		close(marks->fd);
	free(marks->subdirectory);
	free(marks->name);
	free(marks);
}

static int64_t
ms_of(const struct statx_timestamp *time)
{
	return time->tv_sec * 1000 + time->tv_nsec / 1000000;
}

int64_t
timestamps_of_file(int fd)
{
	struct statx stat;

	if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME | STATX_MTIME, &stat) != 0 || !(stat.stx_mask & STATX_BTIME))
		return 0;
	int64_t made = ms_of(&stat.stx_btime);
	return ms_of(&stat.stx_mtime) - made <= AT_ONCE_MS ? made : 0;
}

void
timestamps_refresh(struct timestamps *marks)
{
	marks->all = false;
	if (!marks->name)
		return;
	if (marks->fd < 0)
		marks->fd = directory_open_file(marks->directory_fd, marks->subdirectory, marks->name);
	if (marks->fd < 0)
		marks->wall_ms = timestamps_of_file(marks->file_fd);
	else if (!marks->read)
		marks->wall_ms = 0;
}

static const struct timestamp_mark *
next_mark(struct timestamps *marks)
{
	if (marks->used == marks->filled && !marks->all) {
		ssize_t got = marks->source(marks->context, marks->buffer, sizeof marks->buffer,
		    marks->read * sizeof(struct timestamp_mark));

		marks->used = 0;
		marks->filled = got > 0 ? (size_t)got / sizeof(struct timestamp_mark) : 0;
		for (size_t i = 0; i < marks->filled; i++)
			marks->buffer[i] = timestamp_mark_convert(marks->buffer[i]);
		marks->read += marks->filled;
		marks->all = marks->filled == 0;
		/* After a read error, later marks may exist, so the previous time cannot be trusted. */
		if (got < 0)
			marks->wall_ms = 0;
	}
	return marks->used < marks->filled ? &marks->buffer[marks->used] : NULL;
}

/* Consumes all marks up to and including offset at. Returns the next mark, or NULL if there is none. */
static const struct timestamp_mark *
seek_to(struct timestamps *marks, uint64_t at)
{
	const struct timestamp_mark *next;

	for (; (next = next_mark(marks)) && (next->at & ~TIMESTAMP_NUMBER) <= at; marks->used++) {
		if (next->at & TIMESTAMP_NUMBER) {
			marks->number = (struct timestamp_mark){ next->at & ~TIMESTAMP_NUMBER, next->value };
			marks->numbered = true;
		} else {
			marks->wall_ms = next->value;
		}
	}
	return next;
}

int64_t
timestamps_time(struct timestamps *marks, uint64_t at)
{
	seek_to(marks, at);
	return marks->wall_ms;
}

static uint64_t
number_of(const struct timestamps *marks, uint64_t at)
{
	return (uint64_t)marks->number.value + at - marks->number.at;
}

uint64_t
timestamps_number(struct timestamps *marks, uint64_t at, uint64_t *len)
{
	const struct timestamp_mark *next = seek_to(marks, at);

	*len = next ? (next->at & ~TIMESTAMP_NUMBER) - at : UINT64_MAX;
	return number_of(marks, at);
}

bool
timestamps_before(const struct timestamps *one, uint64_t at, const struct timestamps *other, uint64_t other_at)
{
	if (one->numbered || other->numbered)
		return number_of(one, at) <= number_of(other, other_at);
	return one->wall_ms <= other->wall_ms;
}
