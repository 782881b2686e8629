/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/timestamp_writer.h"

#include <stdlib.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/clock.h"

static void
put_marks(struct timestamp_writer *marker, const struct timestamp_mark *marks, size_t count)
{
	size_t size = count * sizeof *marks;

	if (marker->failed || count == 0)
		return;
	if (marker->file < 0)
		marker->file = marker->make_file(marker->context);
	marker->failed = marker->file < 0 || write(marker->file, marks, size) != (ssize_t)size;
	/* No time is better than that of the last mark for all that follows. */
	if (marker->failed && marker->file >= 0 && ftruncate(marker->file, 0) != 0)
		return;
}

/*
 * The first mark is written together with the second one, or when something is kept behind the head. A file whose bytes
 * all came at once needs none.
 */
static void
put_first_mark(struct timestamp_writer *marker)
{
	if (marker->waits)
		put_marks(marker, &marker->last, 1);
	marker->waits = false;
}

static bool
time_is_due(const struct timestamp_writer *marker, int64_t now_ms)
{
	int64_t since_ms = now_ms - marker->last.value;

	return since_ms < 0 || since_ms >= TIMESTAMP_MS;
}

void
timestamp_writer_head(struct timestamp_writer *marker, uint64_t at, uint64_t number)
{
	int64_t now_ms = clock_wall_ms();
	struct timestamp_mark mark = { at, now_ms };

	if (marker->count < marker->max && (marker->count == 0 || time_is_due(marker, now_ms))) {
		put_first_mark(marker);
		marker->waits = marker->count++ == 0;
		if (marker->count == marker->max)
			mark.value = 0;
		marker->last = mark;
		if (!marker->waits)
			put_marks(marker, &mark, 1);
	}
	/* The last of all marks is that of a time which is not known. */
	if (number != marker->number && marker->count + 1 < marker->max) {
		put_first_mark(marker);
		marker->count++;
		put_marks(marker, &(struct timestamp_mark){ at | TIMESTAMP_NUMBER, (int64_t)number }, 1);
	}
}

/* Bytes for the end come now; the first of them always get a mark. */
void
timestamp_writer_end(struct timestamp_writer *marker, uint64_t at, uint64_t number)
{
	int64_t now_ms = clock_wall_ms();

	if (marker->end_total > 0 && number == marker->number && !time_is_due(marker, now_ms))
		return;
	put_first_mark(marker);
	if (!marker->end)
		marker->end = xcalloc(marker->end_size, sizeof *marker->end);
	marker->last = (struct timestamp_mark){ at, now_ms };
	marker->end[marker->end_total++ % marker->end_size] = (struct end_mark){ at, number, now_ms };
}

/* Marks of the kept end on their way to the file. */
struct batch {
	struct timestamp_writer *marker;
	struct timestamp_mark marks[256];
	size_t count;
	uint64_t at, number; /* of the last one */
	bool any;
};

static void
add_end_mark(struct batch *batch, uint64_t at, uint64_t number, int64_t wall_ms)
{
	if (batch->count + 2 > sizeof batch->marks / sizeof *batch->marks) {
		put_marks(batch->marker, batch->marks, batch->count);
		batch->count = 0;
	}
	batch->marks[batch->count++] = (struct timestamp_mark){ at, wall_ms };
	if (!batch->any || number - batch->number != at - batch->at)
		batch->marks[batch->count++] = (struct timestamp_mark){ at | TIMESTAMP_NUMBER, (int64_t)number };
	batch->at = at;
	batch->number = number;
	batch->any = true;
}

void
timestamp_writer_put_end(struct timestamp_writer *marker, uint64_t line, uint64_t at, uint64_t lost)
{
	uint64_t i = marker->end_total > marker->end_size ? marker->end_total - marker->end_size : 0;
	struct batch batch = { .marker = marker };

	if (!marker->end)
		return;
	/* What holds for the first kept byte: its time is not known when that mark was one too many. */
	struct end_mark first = marker->end[i % marker->end_size];
	if (first.at > lost)
		first.wall_ms = 0;
	else
		while (++i < marker->end_total && marker->end[i % marker->end_size].at <= lost)
			first = marker->end[i % marker->end_size];
	first.number += lost - first.at;
	/* The line about what was dropped: nobody wrote it at any time. */
	if (lost > 0)
		add_end_mark(&batch, line, first.number, 0);
	add_end_mark(&batch, at, first.number, first.wall_ms);
	for (; i < marker->end_total; i++) {
		const struct end_mark *next = &marker->end[i % marker->end_size];

		add_end_mark(&batch, at + next->at - lost, next->number, next->wall_ms);
	}
	put_marks(marker, batch.marks, batch.count);
}

struct timestamp_writer
timestamp_writer_new(uint64_t head_bytes, size_t end_bytes, int (*make_file)(void *context), void *context)
{
	return (struct timestamp_writer){
		.make_file = make_file,
		.context = context,
		.file = -1,
		.max = head_bytes / TIMESTAMP_PER_BYTES,
		.end_size = end_bytes / TIMESTAMP_PER_BYTES + 1,
	};
}

void
timestamp_writer_free(struct timestamp_writer *marker)
{
	if (marker->file >= 0)
		close(marker->file);
	marker->file = -1;
	free(marker->end);
	marker->end = NULL;
}
