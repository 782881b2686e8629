/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capture.h: captures the stdout and stderr of a task. The pipes are always drained, so a full disk or any other file
 * error never affects the task.
 *
 * For each stream, the first head_bytes are written to a file as they arrive. Of the remaining output, the last
 * end_bytes are kept in memory and appended when the task ends, after a line "[zkq: N bytes dropped]" if anything is
 * missing. A file is created when its first byte arrives, and replaces any file of the same name. Arrival times are
 * stored in a separate file (see timestamps.h), which is the first to be discarded when the disk is full.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct capture;
struct owner;
struct event_base;

enum capture_stream {
	CAPTURE_STDOUT,
	CAPTURE_STDERR,
	CAPTURE_STREAMS
};

extern const char *const capture_words[CAPTURE_STREAMS]; /* "stdout", "stderr" */
#define CAPTURE_FILES_WORD "files"                       /* used like a stream name for the pieces of returned files */
#define CAPTURE_RESULT_WORD "result"                     /* likewise for result data that contains part of a secret */

struct capture_conf {
	int logs_fd;               /* parent of the task's output directory; -1 = write no files */
	const char *subdirectory;  /* name of the output directory, which is the task id */
	const struct owner *owner; /* owner of the output files (copied); NULL = this process */
	const char *prefix;        /* file name prefix: "1" gives "1.stdout" and "1.stderr" */
	/* Per stream: how many of the first and of the last bytes are kept; see the top of this file. */
	uint64_t head_bytes;
	size_t end_bytes;
	size_t tail_bytes; /* size of capture_result.tail, which merges both streams in order of arrival */
	/* Called when the file of a stream has been created; may be NULL. */
	void (*opened)(void *context, enum capture_stream stream);
	void *context;
};

struct capture_result {
	uint64_t bytes[CAPTURE_STREAMS]; /* total written by the task */
	uint64_t dropped;                /* bytes that are missing from the files */
	bool complete;                   /* no byte was dropped and no file operation failed */
	int error;                       /* errno of the first failed file operation; 0 = none */
	const char *tail;                /* the last bytes of output; valid until capture_free() */
	size_t tail_len;
	bool tail_masked; /* set by a caller that has overwritten parts of the tail */
};

/* Creates the pipes and starts reading them. Copies the strings of conf. Returns NULL and sets errno on failure. */
struct capture *capture_new(struct event_base *base, const struct capture_conf *conf);
void capture_free(struct capture *capture);
/*
 * Creates or replaces the file "<prefix>.<word><suffix>" in the output directory. Returns a descriptor open for
 * reading and appending, which the caller closes, or -1.
 */
int capture_create_file(const struct capture *capture, const char *word, const char *suffix);
/* Returns the write end of a stream's pipe, to be passed to the child. The capture owns the descriptor. */
int capture_fd(const struct capture *capture, enum capture_stream stream);
/*
 * Ends the capture after the task has exited: reads what is left in the pipes without waiting for other writers, closes
 * the pipes and files, and fills in result.
 */
void capture_finish(struct capture *capture, struct capture_result *result);
