/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file.h: the names and the compression of the files of a queue's history.
 *
 *     SPACE/history/SEGMENT/DAY.N.jsonl.gz        records of tasks that ended on that day, such as 2026-03-01
 *     SPACE/history/SEGMENT/retried.N.jsonl.gz    labels
 *
 * A file has lines of record.h, each with a newline, and never changes. N counts from 0 for each segment and day. A
 * task that has run again after a restore of ZooKeeper has two records, of which that in the later file counts.
 *
 * The functions are thread-safe, but a decompressor belongs to one thread at a time.
 */
#pragma once

#include "lib/history/record.h"

#define HISTORY_DIRECTORY "history/" /* in the space of a queue */
#define HISTORY_NAME_SIZE 48         /* holds "SEGMENT/DAY.N.jsonl.gz" */

/* The limits of GET /history/; see zkq-store(8). */
#define HISTORY_LISTED_MAX 100000     /* files in a listing; they hold up to 50 million records */
#define HISTORY_RANGE_MAX (512 << 10) /* bytes in a download; most files are smaller */

struct history_file {
	uint32_t seg;
	int32_t day; /* as in struct history_line */
	uint32_t number;
};

/* Writes the name of a file, relative to HISTORY_DIRECTORY, and returns name. */
const char *history_write_name(const struct history_file *file, char name[HISTORY_NAME_SIZE]);
/* Returns false unless history_write_name() can write exactly this name. */
bool history_parse_name(const char *name, struct history_file *file);

/* Returns a new buffer with the text in the format of gzip, and sets *size. len must be less than 1 GiB. */
char *history_compress(const char *text, size_t len, size_t *size);

/* Receives a line without its newline. The text is terminated, and valid until the function returns. */
typedef void history_line_fn(void *context, const struct history_key *key, const char *text, size_t len);

/* Decompresses one file, which may arrive in pieces. It needs memory for one line, whatever the file contains. */
struct history_decompressor;

struct history_decompressor *history_decompressor_new(history_line_fn *on_line, void *context);
/*
 * Passes on the lines that the next size bytes of the file complete. They can expand to a thousand times their size.
 * Returns false, now and in all later calls, if the file is damaged: it is not in the format of gzip, or has a line
 * that is too long or lacks a key. The checksum is at the end, so lines that were passed on before may be wrong.
 */
bool history_decompress(struct history_decompressor *decompressor, const void *data, size_t size);
/* Frees the decompressor. Returns whether it has received a complete file without damage. */
bool history_decompressor_finish(struct history_decompressor *decompressor);
