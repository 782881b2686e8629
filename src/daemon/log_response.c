/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_response.c: parses a request for output, and builds the response; see log_response.h.
 */
#include "config.h"

#include "daemon/log_response.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/time.h"

#define PIECE HTTP_PIECE_MAX
#define PREFIX_TEXT "25"
#define NUMBER_DIGITS 18 /* any number of this length fits in off_t */
#define LINES_MAX 999999999
#define YEAR_10000_MS 253402300800000 /* timestamps from this time on do not fit in LOG_PREFIX */
#define FRAME 4                       /* length of a frame header */
#define LINES_SPAN (4 * 1024 * 1024)  /* bytes searched for the last lines; the search blocks other clients */

/* ---- the request ---- */

bool
log_path_parse(const char *text, struct log_path *path)
{
	const size_t id_len = strcspn(text, "/");
	const char *rest = text + id_len;
	int used = 0;

	snprintf(path->id, sizeof path->id, "%.*s", (int)id_len, text);
	return id_len <= ID_MAX && id_parse(path->id, &path->task) &&
	    sscanf(rest, "/%10[0-9]/%15[a-z.]%n", path->attempt, path->name, &used) == 2 && !rest[used];
}

bool
log_query_number(const struct http_request *request, const char *name, uint64_t *number)
{
	const char *text = http_query(request, name);

	*number = text ? strtoull(text, NULL, 10) : 0;
	return !text || (*text && strspn(text, "0123456789") == strlen(text) && strlen(text) <= NUMBER_DIGITS);
}

static bool
select_file(struct log_response *response)
{
	const char *name = response->path.name;

	if (strcmp(name, capture_words[CAPTURE_STDERR]) == 0)
		response->parts[CAPTURE_STDERR].name = name;
	else if (strcmp(name, capture_words[CAPTURE_STDOUT]) == 0 || strcmp(name, CAPTURE_FILES_WORD) == 0 ||
	    strcmp(name, CAPTURE_RESULT_WORD) == 0)
		response->parts[CAPTURE_STDOUT].name = name;
	else
		return false;
	return true;
}

int
log_response_parse(struct log_response *response, const struct http_request *request, const char **why)
{
	struct log_part *out = &response->parts[CAPTURE_STDOUT], *err = &response->parts[CAPTURE_STDERR];
	const char *times = http_query(request, "ts");
	uint64_t lines;

	*why = "no such log";
	if (!log_path_parse(http_path(request) + strlen("/log/"), &response->path) || !select_file(response))
		return 404;
	response->times = times && strcmp(times, "1") == 0;
	/* Only together with stdout, because some tokens allow reading nothing but the returned files. */
	response->both =
	    http_query(request, "stderr") && strcmp(response->path.name, capture_words[CAPTURE_STDOUT]) == 0;
	if (response->both)
		err->name = capture_words[CAPTURE_STDERR];
	*why = "the parameters from and stderr must be numbers";
	if (!log_query_number(request, "from", out->name ? &out->offset : &err->offset) ||
	    (response->both && !log_query_number(request, "stderr", &err->offset)))
		return 400;
	*why = "the parameter lines must be a number";
	if (!log_query_number(request, "lines", &lines) || lines > LINES_MAX ||
	    (!lines && http_query(request, "lines")))
		return 400;
	response->lines = (long)lines;
	return 200;
}

/*
 * Returns the offset at which the last lines lines of the file begin, searching at most LINES_SPAN bytes back. A final
 * line without a newline counts as a line. Returns -1 if the file cannot be read.
 */
static off_t
find_last_lines(const struct log_response *response, int part, long lines)
{
	char piece[PIECE];
	off_t size = response->size(response->context, part), end = size;

	if (size <= 0)
		return size;
	while (end > 0 && size - end < LINES_SPAN) {
		size_t want = (size_t)((end - 1) % PIECE) + 1; /* aligned, so that the read is not short */
		ssize_t got = response->read(response->context, part, piece, want, (uint64_t)end - want);

		if (got < 0)
			return -1;
		if (got != (ssize_t)want)
			break;
		for (size_t i = want; i > 0; i--) {
			off_t at = end - (off_t)want + (off_t)i;

			if (piece[i - 1] == '\n' && at < size && --lines == 0)
				return at;
		}
		end -= (off_t)want;
	}
	return end;
}

bool
log_response_seek(struct log_response *response)
{
	for (int i = 0; i < CAPTURE_STREAMS && response->lines; i++) {
		const off_t begin = response->parts[i].name ? find_last_lines(response, i, response->lines) : 0;

		if (begin < 0)
			return false;
		response->parts[i].offset = (uint64_t)begin;
	}
	return true;
}

void
log_response_add_headers(const struct log_response *response, struct http_request *request)
{
	const struct log_part *out = &response->parts[CAPTURE_STDOUT], *err = &response->parts[CAPTURE_STDERR];
	char text[32];

	snprintf(text, sizeof text, "%llu", (unsigned long long)(out->name ? out : err)->offset);
	http_header(request, "Zkq-From", text);
	if (response->both) {
		snprintf(text, sizeof text, "%llu", (unsigned long long)err->offset);
		http_header(request, "Zkq-From-Stderr", text);
		http_header(request, "Zkq-Frames", "1");
	}
	if (response->times)
		http_header(request, "Zkq-Prefix", PREFIX_TEXT);
}

/* ---- the body ---- */

/*
 * Returns the timestamp prefix for the byte at offset at. The last prefix is cached, because lines that were written
 * together share it.
 */
static const char *
format_prefix(struct log_response *response, const struct log_part *part, uint64_t at)
{
	int64_t wall_ms = timestamps_time(part->marks, at);
	char time[LOG_PREFIX] = "-";

	if (response->prefix[0] && response->prefix_ms == wall_ms)
		return response->prefix;
	if (wall_ms > 0 && wall_ms < YEAR_10000_MS)
		time_write(wall_ms, time);
	memset(response->prefix, ' ', LOG_PREFIX);
	memcpy(response->prefix, time, strlen(time));
	response->prefix_ms = wall_ms;
	return response->prefix;
}

/*
 * Copies data, which was read at the part's offset, into piece, and inserts a timestamp before each line if requested.
 * Copies as much as fits in room, which must exceed LOG_PREFIX, and advances the offset. Returns the number of bytes
 * written to piece, and sets *taken to the number consumed from data.
 */
static size_t
copy_lines(struct log_response *response, struct log_part *part, const char *data, size_t len, char *piece, size_t room,
    size_t *taken)
{
	size_t size = 0;

	*taken = 0;
	while (*taken < len && room - size > (response->times ? LOG_PREFIX : 0)) {
		if (response->times && !part->in_line) {
			memcpy(piece + size, format_prefix(response, part, part->offset), LOG_PREFIX);
			size += LOG_PREFIX;
		}
		size_t most = room - size < len - *taken ? room - size : len - *taken;
		const char *end = response->times ? memchr(data + *taken, '\n', most) : NULL;
		size_t length = end ? (size_t)(end + 1 - data) - *taken : most;
		memcpy(piece + size, data + *taken, length);
		part->in_line = !end;
		part->offset += length;
		*taken += length;
		size += length;
	}
	return size;
}

/* Bytes that have been read from a stream; those from at to len have not been sent yet. */
struct rest {
	char data[PIECE];
	size_t at, len;
};

/* Fills rest from the stream's current offset. Returns false if the file cannot be opened or read. */
static bool
read_part(struct log_response *response, int stream, struct rest *rest)
{
	const struct log_part *part = &response->parts[stream];
	const ssize_t got = part->name ? response->read(response->context, stream, rest->data, PIECE, part->offset) : 0;

	rest->at = 0;
	rest->len = got > 0 ? (size_t)got : 0;
	return got >= 0;
}

/*
 * Returns the stream whose next buffered byte was written first, and sets *run to the number of bytes that it wrote
 * consecutively. Returns -1 if the buffers are empty, or if the other stream's file may have an older byte that has not
 * been read yet. The caller sets sure if it knows that there is no such byte.
 */
static int
first_stream(struct log_response *response, struct rest rests[CAPTURE_STREAMS], bool sure, uint64_t *run)
{
	uint64_t numbers[CAPTURE_STREAMS], runs[CAPTURE_STREAMS];
	struct log_part *parts = response->parts;
	bool left[CAPTURE_STREAMS];

	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		left[i] = rests[i].at < rests[i].len;
		if (left[i])
			numbers[i] = timestamps_number(parts[i].marks, parts[i].offset, &runs[i]);
	}
	int first =
	    left[0] && (!left[1] || timestamps_before(parts[0].marks, parts[0].offset, parts[1].marks, parts[1].offset))
	    ? 0
	    : 1;
	if (!left[first] || (!left[!first] && !sure && numbers[first] != response->expected))
		return -1;
	size_t most = rests[first].len - rests[first].at;
	*run = runs[first] < most ? runs[first] : most;
	response->expected = numbers[first] + *run;
	return first;
}

/* Writes frames with the buffered bytes of both streams to piece, in their original order. Returns their size. */
static size_t
merge_streams(struct log_response *response, struct rest rests[CAPTURE_STREAMS], char *piece)
{
	const bool sure = !rests[0].len || !rests[1].len;
	size_t size = 0, taken;
	uint64_t run;
	int stream;

	while (PIECE - size > FRAME + LOG_PREFIX && (stream = first_stream(response, rests, sure, &run)) >= 0) {
		struct rest *rest = &rests[stream];
		size_t len = copy_lines(response, &response->parts[stream], rest->data + rest->at, (size_t)run,
		    piece + size + FRAME, PIECE - size - FRAME, &taken);
		const unsigned char frame[FRAME] = { (unsigned char)(stream + 1), (unsigned char)(len >> 16),
			(unsigned char)(len >> 8), (unsigned char)len };

		response->expected -= run - taken;
		rest->at += taken;
		memcpy(piece + size, frame, FRAME);
		size += FRAME + len;
	}
	return size;
}

ssize_t
log_response_next(struct log_response *response, char piece[HTTP_PIECE_MAX])
{
	struct rest rests[CAPTURE_STREAMS];
	size_t taken;

	if (!read_part(response, 0, &rests[0]) || !read_part(response, 1, &rests[1]))
		return -1;
	/* Between the two reads, stdout may have received bytes that are older than those read from stderr. */
	if (response->both && !rests[0].len && rests[1].len && !read_part(response, 0, &rests[0]))
		return -1;
	if (!rests[0].len && !rests[1].len)
		return 0;
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (response->parts[i].marks)
			timestamps_refresh(response->parts[i].marks);
	if (response->both)
		return (ssize_t)merge_streams(response, rests, piece);
	const int i = rests[0].len ? 0 : 1;
	return (ssize_t)copy_lines(response, &response->parts[i], rests[i].data, rests[i].len, piece, PIECE, &taken);
}
