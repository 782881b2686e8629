/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timestamp_writer.c: writes the timestamp file of a captured stream.
 */
#include "config.h"

#include "io/timestamp_writer.h"

#include <stdlib.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "io/clock.h"

#define BATCH_MARKS 256 /* marks per write: one page */

static void
put_marks(struct timestamp_writer *writer, const struct timestamp_mark *marks, size_t count)
{
	struct timestamp_mark stored[BATCH_MARKS];
	size_t size = count * sizeof *marks;

	if (writer->failed || count == 0)
		return;
	if (writer->file < 0)
		writer->file = writer->make_file(writer->context);
	for (size_t i = 0; i < count; i++)
		stored[i] = timestamp_mark_convert(marks[i]);
	writer->failed = writer->file < 0 || write(writer->file, stored, size) != (ssize_t)size;
	/* Discard all marks after an error; otherwise readers would apply the last one to all later output. */
	if (writer->failed && writer->file >= 0 && ftruncate(writer->file, 0) != 0)
		return;
}

/*
 * Writes the first mark if it is still deferred. It is deferred until a second mark is needed, so that output that
 * arrives all at once needs no timestamp file.
 */
static void
put_first_mark(struct timestamp_writer *writer)
{
	if (writer->waits)
		put_marks(writer, &writer->last, 1);
	writer->waits = false;
}

static bool
time_is_due(const struct timestamp_writer *writer, int64_t now_ms)
{
	int64_t since_ms = now_ms - writer->last.value;

	return since_ms < 0 || since_ms >= TIMESTAMP_MS;
}

void
timestamp_writer_head(struct timestamp_writer *writer, uint64_t at, uint64_t number)
{
	int64_t now_ms = clock_wall_ms();
	struct timestamp_mark mark = { at, now_ms };

	if (writer->count < writer->max && (writer->count == 0 || time_is_due(writer, now_ms))) {
		put_first_mark(writer);
		writer->waits = writer->count++ == 0;
		if (writer->count == writer->max)
			mark.value = 0;
		writer->last = mark;
		if (!writer->waits)
			put_marks(writer, &mark, 1);
	}
	/*
	 * Record a jump in the sequence numbers, unless only one mark is left. That one is reserved for "time unknown",
	 * which the code above writes when the limit is reached.
	 */
	if (number != writer->number && writer->count + 1 < writer->max) {
		put_first_mark(writer);
		writer->count++;
		put_marks(writer, &(struct timestamp_mark){ at | TIMESTAMP_NUMBER, (int64_t)number }, 1);
	}
}

void
timestamp_writer_end(struct timestamp_writer *writer, uint64_t at, uint64_t number)
{
	int64_t now_ms = clock_wall_ms();

	if (writer->end_total > 0 && number == writer->number && !time_is_due(writer, now_ms))
		return;
	put_first_mark(writer);
	if (!writer->end)
		writer->end = xcalloc(writer->end_size, sizeof *writer->end);
	writer->last = (struct timestamp_mark){ at, now_ms };
	writer->end[writer->end_total++ % writer->end_size] = (struct end_mark){ at, number, now_ms };
}

/* A write buffer for the marks of the buffered end. */
struct batch {
	struct timestamp_writer *writer;
	struct timestamp_mark marks[BATCH_MARKS];
	size_t count;
	uint64_t at, number; /* offset and sequence number of the previous mark; valid if any is set */
	bool any;
};

static void
add_end_mark(struct batch *batch, uint64_t at, uint64_t number, int64_t wall_ms)
{
	if (batch->count + 2 > sizeof batch->marks / sizeof *batch->marks) {
		put_marks(batch->writer, batch->marks, batch->count);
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
timestamp_writer_put_end(struct timestamp_writer *writer, uint64_t line, uint64_t at, uint64_t lost)
{
	uint64_t i = writer->end_total > writer->end_size ? writer->end_total - writer->end_size : 0;
	struct batch batch = { .writer = writer };

	if (!writer->end)
		return;
	/* Find the mark that covers the first kept byte. If the ring buffer has overwritten it, the time is unknown. */
	struct end_mark first = writer->end[i % writer->end_size];
	if (first.at > lost)
		first.wall_ms = 0;
	else
		while (++i < writer->end_total && writer->end[i % writer->end_size].at <= lost)
			first = writer->end[i % writer->end_size];
	first.number += lost - first.at;
	/* The "bytes dropped" notice is not task output, so it has no time. */
	if (lost > 0)
		add_end_mark(&batch, line, first.number, 0);
	add_end_mark(&batch, at, first.number, first.wall_ms);
	for (; i < writer->end_total; i++) {
		const struct end_mark *next = &writer->end[i % writer->end_size];

		add_end_mark(&batch, at + next->at - lost, next->number, next->wall_ms);
	}
	put_marks(writer, batch.marks, batch.count);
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
timestamp_writer_free(struct timestamp_writer *writer)
{
	if (writer->file >= 0)
		close(writer->file);
	writer->file = -1;
	free(writer->end);
	writer->end = NULL;
}
