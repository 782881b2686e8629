/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_server.c: the worker's HTTP process: it serves the output of this worker's tasks, and what daemon/web.h answers.
 * It has no session with ZooKeeper and cannot change anything about tasks; the runner tells it which ones run.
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

#define PIECE HTTP_PIECE_MAX
#define PREFIX 25 /* a time and a space */
#define PREFIX_TEXT "25"
#define YEAR_10000_MS 253402300800000 /* no such time fits */
#define FRAME 4                       /* what a frame begins with */
#define LINES_SPAN (4 * 1024 * 1024)  /* lines are looked for in so many bytes: others wait meanwhile */
#define ENDED_MAX 4096                /* ends remembered: a task that wrote nothing has no files to be known by */
#define LOOK_MS 500                   /* a person who reads along sees little of that */

#define ATTEMPT_DIGITS 10
#define KEY_SIZE (ID_MAX + 1 + ATTEMPT_DIGITS + 1) /* <id>/<attempt> */

struct attempt_log {
	char key[KEY_SIZE];
	bool running;
	UT_hash_handle hh; /* in order of begin, then of end */
};

/* What a reader gets of one stream. */
struct part {
	bool wanted;
	char file[32];
	int fd;     /* -1 = the file is not there (yet) */
	int number; /* of its growth, or -1 */
	uint64_t offset;
	struct timestamps *marks; /* once the file is open, where they are needed */
	bool in_line;             /* no prefix is due */
};

struct reader {
	struct log_server *server;
	struct http_request *request;
	char key[KEY_SIZE];
	char folder[ID_MAX + 1];
	struct part parts[CAPTURE_STREAMS];
	bool both;         /* in frames */
	uint64_t expected; /* then: the number behind that of the last byte which was sent */
	bool follow;
	bool times;          /* each line gets a prefix */
	char prefix[PREFIX]; /* the last one, of prefix_ms */
	int64_t prefix_ms;
	bool sending; /* a piece is on its way, or the answer has been broken off */
	struct reader *prev, *next;
};

struct log_server {
	struct event_base *base;
	struct web *web;
	struct file_watch *growth; /* NULL = the system has none for us: files are looked at instead */
	struct timer *look;        /* at files that are followed and not watched */
	const char *state_dir;
	int logs_fd; /* -1 = it could not be opened yet */
	char *token;
	struct attempt_log *attempts;
	struct reader *readers;
	struct arena arena;
};

static struct attempt_log *
log_server_find(const struct log_server *server, const char *key)
{
	struct attempt_log *found;

	HASH_FIND_STR(server->attempts, key, found);
	return found;
}

static bool
running(const struct log_server *server, const char *key)
{
	const struct attempt_log *found = log_server_find(server, key);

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

/* False with errno when the file may be there and cannot be opened now. */
static bool
open_part(struct reader *reader, struct part *part)
{
	const struct log_server *server = reader->server;

	part->fd = directory_open_file(server->logs_fd, reader->folder, part->file);
	if (part->fd < 0)
		return errno == ENOENT;
	if (reader->follow && running(server, reader->key)) {
		part->number = server->growth ? file_watch_add(server->growth, part->fd) : -1;
		if (part->number < 0)
			timer_set(server->look, LOOK_MS);
	}
	if (!reader->times && !reader->both)
		return true;
	part->marks = timestamps_open(server->logs_fd, reader->folder, part->file, part->fd);
	return true;
}

/* Lines that came together share their prefix, so it is kept. */
static const char *
prefix_of(struct reader *reader, const struct part *part, uint64_t at)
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
 * Puts what is at the part's offset into the piece, with the times of its lines when they are wanted: as much of it as
 * there is room for, which is more than PREFIX. Returns the bytes put; *taken: of data.
 */
static size_t
put_lines(struct reader *reader, struct part *part, const char *data, size_t len, char *piece, size_t room,
    size_t *taken)
{
	size_t size = 0;

	*taken = 0;
	while (*taken < len && room - size > (reader->times ? PREFIX : 0)) {
		if (reader->times && !part->in_line) {
			memcpy(piece + size, prefix_of(reader, part, part->offset), PREFIX);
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

/* What was read of a stream and not yet sent. */
struct rest {
	char data[PIECE];
	size_t at, len;
};

/* False when it cannot be read now. */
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
 * The stream whose next byte came first, or -1; *run: so many bytes came in a row. sure: all that is older than what
 * has been read has been read, too.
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

/* Sends what was read of both streams in the order in which it came: as much of it as gives a piece. */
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
		size_t len = put_lines(reader, &reader->parts[stream], rest->data + rest->at, (size_t)run,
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
	size_t size = put_lines(reader, part, rest->data, rest->len, piece, sizeof piece, &taken);
	http_stream_send(reader->request, piece, size);
}

/* Sends the next piece, ends the answer, or waits for more to be written. What cannot be read is no end. */
static void
send_next(struct reader *reader)
{
	static struct rest rests[CAPTURE_STREAMS];
	const struct log_server *server = reader->server;

	if (reader->sending)
		return;
	/* This must be asked before the files are read, or the last output could be missed. */
	bool more = reader->follow && running(server, reader->key);
	bool good = read_part(reader, 0, &rests[0]) && read_part(reader, 1, &rests[1]);
	/* Between the two reads something may have come that is older than what the second one found. */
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

/* A file of it grows and nobody tells. */
static bool
needs_polling(const struct reader *reader)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (reader->follow && reader->parts[i].fd >= 0 && reader->parts[i].number < 0)
			return true;
	return false;
}

/*
 * Some systems allow few inotify watches, and other programs may have taken them all. So these files are read again and
 * again.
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
		timer_set(server->look, LOOK_MS);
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

/* Reads "/log/<id>/<attempt>/<stream>". */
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
	snprintf(reader->folder, sizeof reader->folder, "%.*s", ID_MAX, id);
	snprintf(reader->key, sizeof reader->key, "%.*s/%s", ID_MAX, id, attempt);
	bool known = false;
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct part *part = &reader->parts[i];

		snprintf(part->file, sizeof part->file, "%s.%s", attempt, capture_words[i]);
		part->wanted = strcmp(stream, capture_words[i]) == 0;
		known = known || part->wanted;
	}
	if (strcmp(stream, CAPTURE_FILES_WORD) != 0)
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

/* Offsets into the files, and whether both are wanted. */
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
 * Where the last lines of the file begin, or what of them is in the last LINES_SPAN bytes. A last line without an end
 * is one. -1 with errno when that cannot be read.
 */
static off_t
begin_of_lines(int fd, long lines)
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

/* Opens what is asked for and finds where to begin. False with errno: not now. */
static bool
find_begin(struct reader *reader, long lines)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		struct part *part = &reader->parts[i];

		if (!part->wanted)
			continue;
		if (!open_part(reader, part))
			return false;
		if (!lines)
			continue;
		off_t begin = part->fd >= 0 ? begin_of_lines(part->fd, lines) : 0;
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

/* Opens the directory of the output if it is not open yet. Metrics and health are served without it. */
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
		http_reply(request, 400, "from, stderr: not a number\n");
	} else if (!parse_lines(http_query(request, "lines"), &lines)) {
		http_reply(request, 400, "lines: not a number\n");
	} else if (!find_begin(reader, lines)) {
		snprintf(text, sizeof text, "cannot be read now: %s\n", strerror(errno));
		http_reply(request, 503, text);
	} else if (reader->parts[0].fd < 0 && reader->parts[1].fd < 0 && !log_server_find(server, reader->key)) {
		http_reply(request, 404, "no such log\n");
	} else {
		add_headers(reader);
		if (http_stream(request, "application/octet-stream", &callbacks, reader)) {
			send_next(reader);
			return;
		}
	}
	free_reader(reader);
}

static void
on_request(void *context, struct http_request *request)
{
	struct log_server *server = context;

	if (!server->token || !http_bearer_is(request, server->token))
		http_reply(request, 401, "a bearer token is needed\n");
	else
		serve_log(server, request);
}

/* ---- what the runner tells ---- */

static void
log_server_put(struct log_server *server, const char *key, bool is_running)
{
	struct attempt_log *entry = log_server_find(server, key), *oldest, *next;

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

/* Disconnects the readers that presented the previous token. Those that can read the new one resume. */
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
	snprintf(key, sizeof key, "%s/%u", message.log.folder ? message.log.folder : "", message.log.run);
	if (message.kind != MSG_LOG_FILE)
		log_server_put(server, key, message.kind == MSG_LOG_BEGIN);
	wake(server, key);
}

static void
on_closed(void *context)
{
	struct log_server *server = context;

	loop_stop(server->base);
}

/* ---- life ---- */

int
log_server_run(const char *state_dir, int fd, int listener)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };
	static struct log_server only; /* lives as long as the process, as all it holds */
	struct log_server *server = &only;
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
	/* Open what only root can reach before we give up root's rights. */
	open_logs(server);
	if (!self_confine(USERS_OWN, false))
		log_info("HTTP process: keeps root's rights, as it cannot become the user " USERS_OWN ": %s",
		    strerror(errno));
	server->base = loop_new();
	if (!server->base || !(web.channel = channel_new(server->base, fd, &callbacks, server)) ||
	    !(server->web = web_new(server->base, listener, &web))) {
		log_error("HTTP process: the system does not let it start");
		return EXIT_SYSTEM;
	}
	server->look = timer_new(server->base, on_poll, server);
	server->growth = file_watch_new(server->base, on_grown, server);
	web_enter_sandbox(true);
	return loop_run(server->base) == 0 ? EXIT_OK : EXIT_SYSTEM;
}
