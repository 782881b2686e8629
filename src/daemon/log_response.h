/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_response.h: the protocol in which workers and zkq-store serve the output of an attempt.
 *
 *     GET /log/<id>/<attempt>/<stdout|stderr>?from=OFFSET&follow=1     Authorization: Bearer <token>
 *     GET ...?lines=N&follow=1
 *         The last N lines and what follows. The response header Zkq-From is the offset of the first byte.
 *     GET ...&ts=1
 *         With the time before each line and at the start of the response: "2026-11-20T08:31:02.114Z ", or '-' and
 *         spaces when it is unknown. The header Zkq-Prefix is its length. Offsets do not count it.
 *     GET .../stdout?stderr=OFFSET
 *         Both streams, in the order of arrival. The response has the header Zkq-Frames and is a sequence of frames:
 *         one byte 1 (stdout) or 2 (stderr), three bytes of length (big-endian), then the data. With lines, the
 *         header Zkq-From-Stderr is the other offset.
 *     GET /log/<id>/<attempt>/files?piece=SHA256&from=OFFSET
 *         Only on a worker: a piece of the returned files (files/manifest.h), unless they went straight to the store.
 *     GET /log/<id>/<attempt>/result?from=OFFSET
 *         The attempt's result data, if it was withheld from ZooKeeper.
 *
 * The functions that read files block as long as the callbacks do. One thread at a time may use a response.
 */
#pragma once

#include "codec/path.h"
#include "io/capture.h"
#include "io/http.h"
#include "io/timestamps.h"

#define LOG_PREFIX 25 /* length of a line's timestamp, including the space after it */
#define ATTEMPT_DIGITS 10

/* The parts of "<id>/<attempt>/<name>". */
struct log_path {
	struct task_id task;
	char id[ID_MAX + 1];
	char attempt[ATTEMPT_DIGITS + 1];
	char name[16];
};

/* The state of one file within a response. */
struct log_part {
	const char *name; /* "stdout", "stderr", "files" or "result"; NULL = the part is not wanted */
	uint64_t offset;
	/* With times or both: the server opens these before it has read a byte of the file, and closes them. */
	struct timestamps *marks;
	bool in_line; /* offset is in the middle of a line, so no timestamp is due */
};

struct log_response {
	/*
	 * Set by the server. A missing file counts as empty, and a read may stop at a multiple of HTTP_PIECE_MAX. Both
	 * return -1 after an error.
	 */
	ssize_t (*read)(void *context, int part, void *data, size_t len, uint64_t offset);
	off_t (*size)(void *context, int part);
	void *context;

	/* Set by log_response_parse(): */
	struct log_path path;
	struct log_part parts[CAPTURE_STREAMS];
	long lines; /* 0 = start at the offsets */
	bool both;  /* both streams are sent, in frames */
	bool times; /* each line is prefixed with its timestamp */

	/* Private: */
	uint64_t expected;       /* with both: the sequence number that follows the last byte sent */
	char prefix[LOG_PREFIX]; /* the last timestamp that was formatted, for the time prefix_ms */
	int64_t prefix_ms;
};

/* Returns false if text is invalid. The caller must check path->name. */
bool log_path_parse(const char *text, struct log_path *path);
/* Reads a query parameter that is a number, or 0 if it is absent. Returns false if it is invalid. */
bool log_query_number(const struct http_request *request, const char *name, uint64_t *number);

/* Parses a request for "/log/...". Returns the HTTP status, and unless it is 200, sets *why to a static text. */
int log_response_parse(struct log_response *response, const struct http_request *request, const char **why);
/* Moves to the last lines, if they were requested. Returns false after an error of a callback. */
bool log_response_seek(struct log_response *response);
/* Call this after log_response_seek(), and before log_response_next(). */
void log_response_add_headers(const struct log_response *response, struct http_request *request);
/* Writes the next bytes of the body, and returns their number: 0 at the end of the files, or -1 after an error. */
ssize_t log_response_next(struct log_response *response, char piece[HTTP_PIECE_MAX]);
