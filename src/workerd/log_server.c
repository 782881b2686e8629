/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_server.c: the worker's HTTP process. It serves the output of this worker's tasks, and the metrics and health
 * endpoints of daemon/web.h. It has no ZooKeeper session and cannot modify tasks. The runner reports which attempts are
 * running.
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
 *     GET /log/<id>/<attempt>/files?from=OFFSET
 *         The tar archive of the files that the attempt has returned.
 *     GET /log/<id>/<attempt>/result?from=OFFSET
 *         The attempt's result data, if it was withheld from ZooKeeper.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>
#include <uthash.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "codec/path.h"
#include "codec/time.h"
#include "core/util/alloc.h"
#include "daemon/web.h"
#include "io/capture.h"
#include "io/channel.h"
#include "io/directory.h"
#include "io/file_watch.h"
#include "io/http.h"
#include "io/loop.h"
#include "io/self.h"
#include "io/timer.h"
#include "io/timestamps.h"
#include "workerd/log_server.h"
#include "workerd/message.h"
#include "workerd/users.h"
#include "zk/trust.h"

#define PIECE HTTP_PIECE_MAX
#define PREFIX 25 /* length of a line's timestamp, including the space after it */
#define PREFIX_TEXT "25"
#define YEAR_10000_MS 253402300800000 /* timestamps from this time on do not fit in PREFIX */
#define FRAME 4                       /* length of a frame header */
#define LINES_SPAN (4 * 1024 * 1024)  /* bytes searched for the last lines; the search blocks other clients */
#define ENDED_MAX 4096                /* ended attempts that are remembered, so that one without output is not a 404 */
#define POLL_MS 500                   /* polling interval for followed files; barely noticeable to a user */

#define ATTEMPT_DIGITS 10
#define KEY_SIZE (ID_MAX + 1 + ATTEMPT_DIGITS + 1) /* <id>/<attempt> */

struct attempt_log {
	char key[KEY_SIZE];
	bool running;
	UT_hash_handle hh; /* ordered by the time of the last begin or end message */
};

/* The state of one stream (stdout or stderr) within a response. */
struct part {
	bool wanted;
	char file[32];
	int fd;     /* -1 = the file does not exist, or not yet */
	int number; /* the file's watch number in log_server.growth, or -1 */
	uint64_t offset;
	struct timestamps *marks; /* the file's timestamps; opened with the file if times or both is set */
	bool in_line;             /* offset is in the middle of a line, so no timestamp is due */
};

struct reader {
	struct log_server *server;
	struct http_request *request;
	char key[KEY_SIZE];
	char subdirectory[ID_MAX + 1];
	struct part parts[CAPTURE_STREAMS];
	bool both;         /* both streams are sent, in frames */
	uint64_t expected; /* with both: the sequence number that follows the last byte sent */
	bool follow;
	bool times;          /* each line is prefixed with its timestamp */
	char prefix[PREFIX]; /* the last timestamp that was formatted, for the time prefix_ms */
	int64_t prefix_ms;
	bool sending; /* a chunk is being sent, or the response has been aborted */
	struct reader *prev, *next;
};

struct log_server {
	struct event_base *base;
	struct web *web;
	struct file_watch *growth; /* NULL = inotify is unavailable, so files are polled */
	struct timer *poll_timer;  /* polls the followed files that have no watch */
	const char *state_dir;
	int logs_fd; /* the output directory; -1 = not opened yet */
	char *token;
	struct attempt_log *attempts;
	struct reader *readers;
	struct arena arena;
};

static struct attempt_log *
find_attempt(const struct log_server *server, const char *key)
{
	struct attempt_log *found;

	HASH_FIND_STR(server->attempts, key, found);
	return found;
}

static bool
running(const struct log_server *server, const char *key)
{
	const struct attempt_log *found = find_attempt(server, key);

	return found && found->running;
}

/* ---- readers ---- */

static bool
is_watched(const struct reader *reader, int number)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (reader->parts[i].number == number)
			return true;
	return false;
}

static void
close_part(struct log_server *server, struct part *part)
{
	struct reader *other;
	int number = part->number;

	part->number = -1;
	if (number >= 0) {
		DL_FOREACH (server->readers, other) {
			if (is_watched(other, number))
				break;
		}
		if (!other)
			file_watch_remove(server->growth, number);
	}
	timestamps_close(part->marks);
	if (part->fd >= 0)
		close(part->fd);
}

static void
free_reader(struct reader *reader)
{
	DL_DELETE(reader->server->readers, reader);
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		close_part(reader->server, &reader->parts[i]);
	free(reader);
}

/* Opens the file of a stream. A missing file is not an error. Returns false with errno for any other failure. */
static bool
open_part(struct reader *reader, struct part *part)
{
	const struct log_server *server = reader->server;

	part->fd = directory_open_file(server->logs_fd, reader->subdirectory, part->file);
	if (part->fd < 0)
		return errno == ENOENT;
	if (reader->follow && running(server, reader->key)) {
		part->number = server->growth ? file_watch_add(server->growth, part->fd) : -1;
		if (part->number < 0)
			timer_set(server->poll_timer, POLL_MS);
	}
	if (!reader->times && !reader->both)
		return true;
	part->marks = timestamps_open(server->logs_fd, reader->subdirectory, part->file, part->fd);
	return true;
}

/*
 * Returns the timestamp prefix for the byte at offset at. The last prefix is cached, because lines that were written
 * together share it.
 */
static const char *
format_prefix(struct reader *reader, const struct part *part, uint64_t at)
{
	int64_t wall_ms = timestamps_time(part->marks, at);
	char time[PREFIX] = "-";

	if (reader->prefix[0] && reader->prefix_ms == wall_ms)
		return reader->prefix;
	if (wall_ms > 0 && wall_ms < YEAR_10000_MS)
		time_write(wall_ms, time);
	memset(reader->prefix, ' ', PREFIX);
	memcpy(reader->prefix, time, strlen(time));
	reader->prefix_ms = wall_ms;
	return reader->prefix;
}

/*
 * Copies data, which was read at the part's offset, into piece, and inserts a timestamp before each line if requested.
 * Copies as much as fits in room, which must exceed PREFIX, and advances the offset. Returns the number of bytes
 * written to piece, and sets *taken to the number consumed from data.
 */
static size_t
copy_lines(struct reader *reader, struct part *part, const char *data, size_t len, char *piece, size_t room,
    size_t *taken)
{
	size_t size = 0;

	*taken = 0;
	while (*taken < len && room - size > (reader->times ? PREFIX : 0)) {
		if (reader->times && !part->in_line) {
			memcpy(piece + size, format_prefix(reader, part, part->offset), PREFIX);
			size += PREFIX;
		}
		size_t most = room - size < len - *taken ? room - size : len - *taken;
		const char *end = reader->times ? memchr(data + *taken, '\n', most) : NULL;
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
read_part(struct reader *reader, int stream, struct rest *rest)
{
	struct part *part = &reader->parts[stream];

	rest->at = rest->len = 0;
	if (!part->wanted || (part->fd < 0 && !open_part(reader, part)))
		return !part->wanted;
	ssize_t got = part->fd < 0 ? 0 : pread(part->fd, rest->data, sizeof rest->data, (off_t)part->offset);
	rest->len = got > 0 ? (size_t)got : 0;
	return got >= 0;
}

/*
 * Returns the stream whose next buffered byte was written first, and sets *run to the number of bytes that it wrote
 * consecutively. Returns -1 if the buffers are empty, or if the other stream's file may have an older byte that has not
 * been read yet. The caller sets sure if it knows that there is no such byte.
 */
static int
first_stream(struct reader *reader, struct rest rests[CAPTURE_STREAMS], bool sure, uint64_t *run)
{
	uint64_t numbers[CAPTURE_STREAMS], runs[CAPTURE_STREAMS];
	struct part *parts = reader->parts;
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
	if (!left[first] || (!left[!first] && !sure && numbers[first] != reader->expected))
		return -1;
	size_t most = rests[first].len - rests[first].at;
	*run = runs[first] < most ? runs[first] : most;
	reader->expected = numbers[first] + *run;
	return first;
}

/* Sends one chunk with the buffered bytes of both streams, in the order in which they were written. */
static void
send_both(struct reader *reader, struct rest rests[CAPTURE_STREAMS], bool sure)
{
	static char piece[PIECE];
	size_t size = 0, taken;
	uint64_t run;
	int stream;

	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (reader->parts[i].marks)
			timestamps_refresh(reader->parts[i].marks);
	while (sizeof piece - size > FRAME + PREFIX && (stream = first_stream(reader, rests, sure, &run)) >= 0) {
		struct rest *rest = &rests[stream];
		size_t len = copy_lines(reader, &reader->parts[stream], rest->data + rest->at, (size_t)run,
		    piece + size + FRAME, sizeof piece - size - FRAME, &taken);
		const unsigned char frame[FRAME] = { (unsigned char)(stream + 1), (unsigned char)(len >> 16),
			(unsigned char)(len >> 8), (unsigned char)len };

		reader->expected -= run - taken;
		rest->at += taken;
		memcpy(piece + size, frame, FRAME);
		size += FRAME + len;
	}
	http_stream_send(reader->request, piece, size);
}

static void
send_one(struct reader *reader, struct part *part, const struct rest *rest)
{
	static char piece[PIECE];
	size_t taken;

	if (part->marks)
		timestamps_refresh(part->marks);
	size_t size = copy_lines(reader, part, rest->data, rest->len, piece, sizeof piece, &taken);
	http_stream_send(reader->request, piece, size);
}

/*
 * Sends the next chunk, ends the response, or waits for more output. A read error aborts the response, so that the
 * client does not mistake it for the end of the output.
 */
static void
send_next(struct reader *reader)
{
	static struct rest rests[CAPTURE_STREAMS];
	const struct log_server *server = reader->server;

	if (reader->sending)
		return;
	/* Check whether the attempt is running before reading its files, or its last output could be missed. */
	bool more = reader->follow && running(server, reader->key);
	bool good = read_part(reader, 0, &rests[0]) && read_part(reader, 1, &rests[1]);
	/* Between the two reads, stdout may have received bytes that are older than those read from stderr. */
	if (good && reader->both && !rests[0].len && rests[1].len)
		good = read_part(reader, 0, &rests[0]);
	if (!good) {
		reader->sending = true;
		http_stream_break(reader->request);
	} else if (rests[0].len || rests[1].len) {
		reader->sending = true;
		if (reader->both)
			send_both(reader, rests, !rests[0].len || !rests[1].len);
		else
			send_one(reader, &reader->parts[rests[0].len ? 0 : 1], &rests[rests[0].len ? 0 : 1]);
	} else if (!more) {
		http_stream_end(reader->request);
		free_reader(reader);
	}
}

static void
on_ready(void *context)
{
	struct reader *reader = context;

	reader->sending = false;
	send_next(reader);
}

static void
on_gone(void *context)
{
	free_reader(context);
}

static void
on_grown(void *context, int number)
{
	struct log_server *server = context;
	struct reader *reader, *next;

	DL_FOREACH_SAFE (server->readers, reader, next) {
		if (is_watched(reader, number))
			send_next(reader);
	}
}

/* Returns whether the reader follows a file that has no inotify watch. */
static bool
needs_polling(const struct reader *reader)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (reader->follow && reader->parts[i].fd >= 0 && reader->parts[i].number < 0)
			return true;
	return false;
}

/*
 * Polls the followed files that have no watch. Some systems allow few inotify watches, and other programs may have used
 * them all.
 */
static void
on_poll(void *context)
{
	struct log_server *server = context;
	struct reader *reader, *next;
	bool any = false;

	DL_FOREACH_SAFE (server->readers, reader, next) {
		if (!needs_polling(reader))
			continue;
		any = true;
		send_next(reader);
	}
	if (any)
		timer_set(server->poll_timer, POLL_MS);
}

static void
wake(struct log_server *server, const char *key)
{
	struct reader *reader, *next;

	DL_FOREACH_SAFE (server->readers, reader, next) {
		if (strcmp(reader->key, key) == 0)
			send_next(reader);
	}
}

/* ---- requests ---- */

/* Parses "/log/<id>/<attempt>/<stream>" into reader. Returns false if the path is invalid. */
static bool
parse_path(const char *path, struct reader *reader)
{
	char id[ID_MAX + 2], attempt[ATTEMPT_DIGITS + 1], stream[8], again[PATH_BUFFER];
	struct task_id task_id;
	int used = 0;

	if (sscanf(path, "/log/%61[^/]/%10[0-9]/%7[a-z]%n", id, attempt, stream, &used) != 3 || path[used])
		return false;
	snprintf(again, sizeof again, "/log/%s/%s/%s", id, attempt, stream);
	if (strcmp(again, path) != 0 || !id_parse(id, &task_id) || strlen(id) > ID_MAX)
		return false;
	snprintf(reader->subdirectory, sizeof reader->subdirectory, "%.*s", ID_MAX, id);
	snprintf(reader->key, sizeof reader->key, "%.*s/%s", ID_MAX, id, attempt);
	bool known = false;
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct part *part = &reader->parts[i];

		snprintf(part->file, sizeof part->file, "%s.%s", attempt, capture_words[i]);
		part->wanted = strcmp(stream, capture_words[i]) == 0;
		known = known || part->wanted;
	}
	if (strcmp(stream, CAPTURE_FILES_WORD) != 0 && strcmp(stream, CAPTURE_RESULT_WORD) != 0)
		return known;
	snprintf(reader->parts[0].file, sizeof reader->parts[0].file, "%s.%s", attempt, stream);
	reader->parts[0].wanted = true;
	return true;
}

static bool
parse_from(const char *text, uint64_t *offset)
{
	char *end;

	*offset = 0;
	if (!text)
		return true;
	if (!*text || strspn(text, "0123456789") != strlen(text) || strlen(text) > 18)
		return false;
	*offset = strtoull(text, &end, 10);
	return true;
}

/*
 * Parses the query parameters "from" and "stderr"; the latter requests both streams. Returns false if one is invalid.
 */
static bool
parse_offsets(const struct http_request *request, struct reader *reader)
{
	struct part *out = &reader->parts[CAPTURE_STDOUT], *err = &reader->parts[CAPTURE_STDERR];
	const char *other = http_query(request, "stderr");

	reader->both = other && out->wanted;
	if (reader->both) {
		err->wanted = true;
		return parse_from(http_query(request, "from"), &out->offset) && parse_from(other, &err->offset);
	}
	return parse_from(http_query(request, "from"), out->wanted ? &out->offset : &err->offset);
}

static bool
parse_lines(const char *text, long *lines)
{
	*lines = 0;
	if (!text)
		return true;
	if (!*text || strspn(text, "0123456789") != strlen(text) || strlen(text) > 9)
		return false;
	*lines = strtol(text, NULL, 10);
	return *lines > 0;
}

/*
 * Returns the offset at which the last lines lines of the file begin, searching at most LINES_SPAN bytes back. A final
 * line without a newline counts as a line. Returns -1 with errno if the file cannot be read.
 */
static off_t
find_last_lines(int fd, long lines)
{
	static char piece[PIECE];
	off_t size = lseek(fd, 0, SEEK_END), end = size;

	if (size <= 0)
		return size;
	while (end > 0 && size - end < LINES_SPAN) {
		size_t want = end < PIECE ? (size_t)end : PIECE;
		ssize_t got = pread(fd, piece, want, end - (off_t)want);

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

/* Opens the requested streams and, unless lines is 0, seeks to their last lines. Returns false with errno. */
static bool
open_streams(struct reader *reader, long lines)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct part *part = &reader->parts[i];

		if (!part->wanted)
			continue;
		if (!open_part(reader, part))
			return false;
		if (!lines)
			continue;
		off_t begin = part->fd >= 0 ? find_last_lines(part->fd, lines) : 0;
		if (begin < 0)
			return false;
		part->offset = (uint64_t)begin;
	}
	return true;
}

static void
add_headers(const struct reader *reader)
{
	const struct part *out = &reader->parts[CAPTURE_STDOUT], *err = &reader->parts[CAPTURE_STDERR];
	char text[32];

	snprintf(text, sizeof text, "%llu", (unsigned long long)(out->wanted ? out : err)->offset);
	http_header(reader->request, "Zkq-From", text);
	if (reader->both) {
		snprintf(text, sizeof text, "%llu", (unsigned long long)err->offset);
		http_header(reader->request, "Zkq-From-Stderr", text);
		http_header(reader->request, "Zkq-Frames", "1");
	}
	if (reader->times)
		http_header(reader->request, "Zkq-Prefix", PREFIX_TEXT);
}

/* Opens the output directory if it is not open yet. Metrics and health are served even if this fails. */
static void
open_logs(struct log_server *server)
{
	int state_fd = server->logs_fd < 0 ? open(server->state_dir, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;

	if (state_fd < 0)
		return;
	server->logs_fd = openat(state_fd, "logs", O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	close(state_fd);
}

static void
serve_log(struct log_server *server, struct http_request *request)
{
	static const struct http_stream_callbacks callbacks = { .ready = on_ready, .gone = on_gone };
	struct reader *reader = xcalloc(1, sizeof *reader);
	const char *follow = http_query(request, "follow"), *times = http_query(request, "ts");
	char text[128];
	long lines;

	open_logs(server);
	reader->server = server;
	reader->request = request;
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		reader->parts[i].fd = reader->parts[i].number = -1;
	reader->follow = follow && strcmp(follow, "1") == 0;
	reader->times = times && strcmp(times, "1") == 0;
	DL_APPEND(server->readers, reader);
	if (!parse_path(http_path(request), reader)) {
		http_reply(request, 404, "no such log\n");
	} else if (!parse_offsets(request, reader)) {
		http_reply(request, 400, "the parameters from and stderr must be numbers\n");
	} else if (!parse_lines(http_query(request, "lines"), &lines)) {
		http_reply(request, 400, "the parameter lines must be a number\n");
	} else if (!open_streams(reader, lines)) {
		snprintf(text, sizeof text, "the output cannot be read now: %s\n", strerror(errno));
		http_reply(request, 503, text);
	} else if (reader->parts[0].fd < 0 && reader->parts[1].fd < 0 && !find_attempt(server, reader->key)) {
		http_reply(request, 404, "no such log\n");
	} else {
		add_headers(reader);
		if (http_stream(request, 200, "application/octet-stream", &callbacks, reader)) {
			send_next(reader);
			return;
		}
	}
	free_reader(reader);
}

/* Returns whether the request has the token of the queue that its task belongs to. */
static bool
is_authorized(const struct log_server *server, struct http_request *request, const char *queue)
{
	char token[TRUST_MAC_SIZE];

	if (!server->token)
		return false;
	trust_output_token(server->token, queue, token);
	return http_bearer_is(request, token);
}

static void
on_request(void *context, struct http_request *request)
{
	struct log_server *server = context;
	char queue[QUEUE_NAME_MAX + 1] = "";

	sscanf(http_path(request), "/log/%32[^.]", queue);
	if (!is_authorized(server, request, queue))
		http_reply(request, 401, "the bearer token of the task's queue is needed\n");
	else if (!http_hold(request, queue))
		http_reply(request, 503, "too many downloads are running, in total or for this queue\n");
	else
		serve_log(server, request);
}

/* ---- messages from the runner ---- */

static void
record_attempt(struct log_server *server, const char *key, bool is_running)
{
	struct attempt_log *entry = find_attempt(server, key), *oldest, *next;

	if (entry)
		HASH_DEL(server->attempts, entry);
	else
		entry = xcalloc(1, sizeof *entry);
	snprintf(entry->key, sizeof entry->key, "%s", key);
	entry->running = is_running;
	HASH_ADD_STR(server->attempts, key, entry);
	HASH_ITER (hh, server->attempts, oldest, next) {
		if (HASH_COUNT(server->attempts) <= ENDED_MAX)
			break;
		if (oldest->running)
			continue;
		HASH_DEL(server->attempts, oldest);
		free(oldest);
	}
}

/*
 * Sets the secret of the output tokens, and disconnects the readers that presented an earlier token. Clients that are
 * allowed to read the new token reconnect with it.
 */
static void
set_token(struct log_server *server, const char *token)
{
	struct reader *reader;

	if (token && server->token && strcmp(token, server->token) == 0)
		return;
	DL_FOREACH (server->readers, reader) {
		reader->sending = true;
		http_stream_break(reader->request);
	}
	free(server->token);
	server->token = xstrdup(token);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct log_server *server = context;
	struct message message;
	char key[KEY_SIZE];

	arena_reset(&server->arena);
	if (!message_decode(&server->arena, data, len, &message))
		return;
	if (message.kind == MSG_SERVE) {
		set_token(server, message.serve.token);
		return;
	}
	if (message.kind == MSG_SNAPSHOT && message.snapshot.source < WEB_SOURCES && message.snapshot.data) {
		web_receive_snapshot(server->web, (enum web_source)message.snapshot.source, message.snapshot.data,
		    message.snapshot.len);
		return;
	}
	if (message.kind != MSG_LOG_BEGIN && message.kind != MSG_LOG_FILE && message.kind != MSG_LOG_END)
		return;
	snprintf(key, sizeof key, "%s/%u", message.log.subdirectory ? message.log.subdirectory : "", message.log.run);
	if (message.kind != MSG_LOG_FILE)
		record_attempt(server, key, message.kind == MSG_LOG_BEGIN);
	wake(server, key);
}

static void
on_closed(void *context)
{
	struct log_server *server = context;

	loop_stop(server->base);
}

/* ---- main function ---- */

int
log_server_run(const char *state_dir, int fd, int listener)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };
	static struct log_server instance; /* never freed: it is needed until the process exits */
	struct log_server *server = &instance;
	struct web_conf web = {
		.program = "zkq-worker",
		.second = "coordinator",
		.prefix = "/log/",
		.context = server,
		.other = on_request,
		.paths = "/log/...          output of tasks, with a token; see zkq-logs(1)\n",
	};

	web_confine();
	server->state_dir = state_dir;
	server->logs_fd = -1;
	/* Open the output directory before dropping privileges, because its path may be accessible only to root. */
	open_logs(server);
	if (!self_drop_privileges(WORKER_USER, false))
		log_info("HTTP process: keeps running as root, because it cannot switch to the user " WORKER_USER
			 ": %s",
		    strerror(errno));
	server->base = loop_new();
	if (!server->base || !(web.channel = channel_new(server->base, fd, &callbacks, server)) ||
	    !(server->web = web_new(server->base, listener, &web))) {
		log_error(
		    "HTTP process: cannot start: out of system resources; check the limits on open files and memory");
		return EXIT_SYSTEM;
	}
	server->poll_timer = timer_new(server->base, on_poll, server);
	server->growth = file_watch_new(server->base, on_grown, server);
	web_enter_sandbox(true);
	return loop_run(server->base) == 0 ? EXIT_OK : EXIT_SYSTEM;
}
