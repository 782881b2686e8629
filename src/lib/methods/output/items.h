/* SPDX-License-Identifier: Apache-2.0 */
/*
 * items.h: turns the output of a task into the items of task.output. By default, an item never ends within a
 * character, and only lines that are not UTF-8 are encoded in base64, unless such lines are frequent.
 */
#pragma once

#include "codec/input.h"
#include "lib/methods/output/lines.h"

#define UTF8_SIZE_MAX 4

extern const char *const output_stream_names[2];

/* The beginning of a stream, as the parameter "resume" describes it. */
struct stream_prefix {
	uint64_t bytes;
	uint32_t crc; /* CRC-32, as zlib computes it */
};

struct output_items {
	struct zkq_call *call;
	const char *file;           /* "files" or "result" for these streams, which require raw; else NULL */
	uint64_t declared_size;     /* if not 0, data beyond this size is discarded */
	uint64_t total_size;        /* with declared_size: of the data so far */
	bool received;              /* any data has been added */
	bool tail;                  /* the data is the end of the output, and does not continue earlier items */
	bool raw;                   /* emit each piece as it is, without looking at its characters */
	struct output_lines *lines; /* if not NULL, the items are numbered lines */
	size_t prefix;              /* with lines: the length of the timestamp before each line of the data */
	uint64_t skip;              /* bytes that are still to be left out */
	void (*sink)(void *context, const char *data, size_t size); /* if set, receives the data in place of call */
	void *context;
	/* For each stream, the start of a character whose rest has not arrived yet. */
	char held[2][UTF8_SIZE_MAX];
	size_t held_len[2];
	/* For each stream, what the caller has from an earlier call, and how much of that has been read again. */
	struct stream_prefix known[2], repeated[2];
};

void stream_prefix_extend(struct stream_prefix *prefix, const char *data, size_t size);

/* stream is 0 for standard output and 1 for standard error. Sets call->failure if the data contradicts items->known. */
void output_items_add(struct output_items *items, int stream, const char *data, size_t size);
/* Emits the bytes that are held back. Call it when the output of an attempt ends. */
void output_items_flush(struct output_items *items);
/* Returns whether the data so far has begun with all of items->known. */
bool output_items_have_resumed(const struct output_items *items);
/* Returns the error for output that does not begin with items->known, after call_fail(). */
int output_items_fail_changed(const struct output_items *items);
