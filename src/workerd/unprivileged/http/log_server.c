/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_server.c: the worker's HTTP process. It serves the output of this worker's tasks, and the metrics and health
 * endpoints of daemon/web.h. It has no ZooKeeper session and cannot modify tasks. The runner reports which attempts are
 * running.
 *
 * daemon/log_response.h describes the requests for output. One further request needs the same token:
 *
 *     GET /log/<id>/<attempt>/process
 *         A JSON object with the members pid, cpu_seconds and memory_bytes of a running attempt. Unknown values are
 *         left out, so the object is empty if the attempt has no main process.
 */
#include "config.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>
#include <uthash.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/members.h"
#include "base/tls.h"
#include "codec/path.h"
#include "core/util/alloc.h"
#include "daemon/log_response.h"
#include "daemon/web.h"
#include "io/cgroup.h"
#include "io/channel.h"
#include "io/directory.h"
#include "io/file_watch.h"
#include "io/http.h"
#include "io/loop.h"
#include "io/self.h"
#include "io/timer.h"
#include "workerd/common/message.h"
#include "workerd/common/piece_file.h"
#include "workerd/common/processes.h"
#include "workerd/unprivileged/http/log_server.h"
#include "zk/trust.h"

#define ENDED_MAX 4096 /* ended attempts that are remembered, so that one without output is not a 404 */
#define POLL_MS 500    /* polling interval for followed files; barely noticeable to a user */

#define KEY_SIZE (ID_MAX + 1 + ATTEMPT_DIGITS + 1) /* <id>/<attempt> */

/* The main process of an attempt, as MSG_PROCESS describes it. A zeroed struct means that there is none. */
struct attempt_process {
	pid_t pid;
	char *cgroup; /* owned; may be NULL */
	int64_t cpu_before_us;
};

struct attempt_log {
	char key[KEY_SIZE];
	bool running;
	bool has_file[CAPTURE_STREAMS]; /* the file has been created */
	struct attempt_process process;
	UT_hash_handle hh; /* ordered by the time of the last begin or end message */
};

/* The file of a struct log_part. */
struct part {
	int fd;     /* -1 = the file does not exist, or not yet */
	int number; /* the file's watch number in log_server.growth, or -1 */
};

struct reader {
	struct log_server *server;
	struct http_request *request;
	struct log_response response;
	char key[KEY_SIZE];
	struct part parts[CAPTURE_STREAMS];
	off_t piece_offset; /* the place of the requested piece of returned files; 0 = the whole file is sent */
	size_t piece_size;
	bool follow;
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
	if (part->fd >= 0)
		close(part->fd);
}

static void
free_reader(struct reader *reader)
{
	DL_DELETE(reader->server->readers, reader);
	for (int i = 0; i < CAPTURE_STREAMS; i++) {
		timestamps_close(reader->response.parts[i].marks);
		close_part(reader->server, &reader->parts[i]);
	}
	free(reader);
}

/* Opens the file of a stream. A missing file is not an error. Returns false with errno for any other failure. */
static bool
open_part(struct reader *reader, int stream)
{
	const struct log_server *server = reader->server;
	struct log_response *response = &reader->response;
	struct part *part = &reader->parts[stream];
	char file[32];

	snprintf(file, sizeof file, "%s.%s", response->path.attempt, response->parts[stream].name);
	part->fd = directory_open_file(server->logs_fd, response->path.id, file);
	if (part->fd < 0)
		return errno == ENOENT;
	if (reader->follow && running(server, reader->key)) {
		part->number = server->growth ? file_watch_add(server->growth, part->fd) : -1;
		if (part->number < 0)
			timer_set(server->poll_timer, POLL_MS);
	}
	if (response->times || response->both)
		response->parts[stream].marks = timestamps_open(server->logs_fd, response->path.id, file, part->fd);
	return true;
}

static ssize_t
read_part(void *context, int stream, void *data, size_t len, uint64_t offset)
{
	struct reader *reader = context;
	const struct part *part = &reader->parts[stream];

	if (part->fd < 0 && !open_part(reader, stream))
		return -1;
	if (reader->piece_offset)
		len = MIN(len, reader->piece_size - MIN(offset, reader->piece_size));
	return part->fd < 0 ? 0 : pread(part->fd, data, len, reader->piece_offset + (off_t)offset);
}

static off_t
measure_part(void *context, int stream)
{
	const int fd = ((struct reader *)context)->parts[stream].fd;

	return fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
}

/*
 * Sends the next chunk, ends the response, or waits for more output. A read error aborts the response, so that the
 * client does not mistake it for the end of the output.
 */
static void
send_next(struct reader *reader)
{
	static char piece[HTTP_PIECE_MAX];
	const struct log_server *server = reader->server;

	if (reader->sending)
		return;
	/* Check whether the attempt is running before reading its files, or its last output could be missed. */
	bool more = reader->follow && running(server, reader->key);
	const ssize_t len = log_response_next(&reader->response, piece);
	reader->sending = len != 0;
	if (len < 0) {
		http_stream_break(reader->request);
	} else if (len > 0) {
		http_stream_send(reader->request, piece, (size_t)len);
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

/* Opens the requested files, and moves to the requested lines. Returns false with errno. */
static bool
open_parts(struct reader *reader)
{
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		if (reader->response.parts[i].name && !open_part(reader, i))
			return false;
	return log_response_seek(&reader->response);
}

/* Returns false if the attempt is unknown, or a requested file has been removed and would look like empty output. */
static bool
has_output(const struct reader *reader)
{
	const struct attempt_log *attempt = find_attempt(reader->server, reader->key);

	for (int i = 0; attempt && i < CAPTURE_STREAMS; i++)
		if (reader->response.parts[i].name && attempt->has_file[i] && reader->parts[i].fd < 0)
			return false;
	return attempt || reader->parts[0].fd >= 0 || reader->parts[1].fd >= 0;
}

/* Returns false if a piece of returned files is requested that the worker does not have. */
static bool
select_piece(struct reader *reader)
{
	const char *sha256 = http_query(reader->request, "piece");

	if (strcmp(reader->response.path.name, CAPTURE_FILES_WORD) != 0)
		return true;
	reader->piece_offset = piece_file_find(reader->parts[0].fd, sha256 ? sha256 : "", &reader->piece_size);
	return reader->piece_offset > 0;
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
	const char *follow = http_query(request, "follow"), *why;
	char text[128];

	open_logs(server);
	reader->server = server;
	reader->request = request;
	for (int i = 0; i < CAPTURE_STREAMS; i++)
		reader->parts[i].fd = reader->parts[i].number = -1;
	reader->follow = follow && strcmp(follow, "1") == 0;
	reader->response = (struct log_response){ .read = read_part, .size = measure_part, .context = reader };
	DL_APPEND(server->readers, reader);
	const int status = log_response_parse(&reader->response, request, &why);
	snprintf(reader->key, sizeof reader->key, "%s/%s", reader->response.path.id, reader->response.path.attempt);
	if (status != 200) {
		snprintf(text, sizeof text, "%s\n", why);
		http_reply(request, status, text);
	} else if (!open_parts(reader)) {
		snprintf(text, sizeof text, "the output cannot be read now: %s\n", strerror(errno));
		http_reply(request, 503, text);
	} else if (!has_output(reader) || !select_piece(reader)) {
		http_reply(request, 404, "no such log\n");
	} else {
		log_response_add_headers(&reader->response, request);
		if (http_stream(request, 200, "application/octet-stream", &callbacks, reader)) {
			send_next(reader);
			return;
		}
	}
	free_reader(reader);
}

/* Reads only the files of the cgroup. Those below /proc can block, which would stop the output of all tasks. */
static json_t *
measure_process(const struct attempt_process *process)
{
	json_t *figures = json_object();

	if (process->pid)
		put_int(figures, "pid", process->pid);
	if (!process->cgroup)
		return figures;

	const int64_t cpu_us = cgroup_read_cpu_us(process->cgroup);
	const int64_t memory_bytes = cgroup_read_resident_bytes(process->cgroup);

	if (process->cpu_before_us >= 0 && cpu_us >= process->cpu_before_us)
		put_ms(figures, "cpu_seconds", (cpu_us - process->cpu_before_us) / 1000);
	if (memory_bytes >= 0)
		put_int(figures, "memory_bytes", memory_bytes);
	return figures;
}

static void
serve_process(const struct log_server *server, struct http_request *request, const struct log_path *path)
{
	char key[KEY_SIZE];

	snprintf(key, sizeof key, "%s/%s", path->id, path->attempt);
	const struct attempt_log *attempt = find_attempt(server, key);
	json_auto_t *figures = attempt ? measure_process(&attempt->process) : json_object();
	char *text = xcheck(json_dumps(figures, JSON_COMPACT | JSON_REAL_PRECISION(15)));

	http_reply_as(request, 200, "application/json", text, strlen(text));
	free(text);
}

/* Returns the first segment that the request's token claims to be valid for; see core/worker/log_tokens.h. */
static unsigned
find_first_segment(const struct http_request *request)
{
	const char *header = http_request_header(request, "Authorization"), *dot = header ? strchr(header, '.') : NULL;

	return dot ? (unsigned)strtoul(dot + 1, NULL, 10) : 0;
}

/* kind is "" or FILES_TOKEN_SUFFIX. */
static bool
has_token(const struct log_server *server, const struct http_request *request, const char *queue, const char *kind)
{
	const unsigned first_segment = find_first_segment(request);
	char suffix[sizeof ".4294967295"] = "", token[TRUST_MAC_SIZE + sizeof suffix];
	char scope[QUEUE_NAME_MAX + sizeof FILES_TOKEN_SUFFIX + sizeof suffix];

	if (!server->token)
		return false;
	if (first_segment)
		snprintf(suffix, sizeof suffix, ".%u", first_segment);
	snprintf(scope, sizeof scope, "%s%s%s", queue, kind, suffix);
	trust_output_token(server->token, scope, token);
	return http_bearer_is(request, strcat(token, suffix));
}

/* Returns whether the request has a token of its task's queue that is valid for the requested file. */
static bool
is_authorized(const struct log_server *server, struct http_request *request, const char *queue)
{
	if (has_token(server, request, queue, ""))
		return true;
	return fnmatch("/log/*/*/files", http_path(request), FNM_PATHNAME) == 0 && !http_query(request, "stderr") &&
	    has_token(server, request, queue, FILES_TOKEN_SUFFIX);
}

static void
on_request(void *context, struct http_request *request)
{
	struct log_server *server = context;
	char queue[QUEUE_NAME_MAX + 1] = "";
	unsigned long long segment = 0;
	struct log_path path;

	sscanf(http_path(request), "/log/%32[^.].%18llu", queue, &segment);
	if (!is_authorized(server, request, queue))
		http_reply(request, 401, "the bearer token of the task's queue is needed\n");
	else if (segment < find_first_segment(request))
		http_reply(request, 404, "no such log\n");
	else if (log_path_parse(http_path(request) + strlen("/log/"), &path) && strcmp(path.name, "process") == 0)
		serve_process(server, request, &path);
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
		free(oldest->process.cgroup);
		free(oldest);
	}
}

static void
record_process(struct log_server *server, const struct message *message)
{
	char key[KEY_SIZE];

	snprintf(key, sizeof key, "%s/%u", message->process.id ? message->process.id : "", message->process.run);
	struct attempt_log *attempt = find_attempt(server, key);
	if (!attempt)
		return;
	free(attempt->process.cgroup);
	attempt->process = (struct attempt_process){ .pid = message->process.pid,
		.cgroup = xstrdup(message->process.cgroup),
		.cpu_before_us = message->process.cpu_before_us };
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
	if (message.kind == MSG_PROCESS) {
		record_process(server, &message);
		return;
	}
	if (message.kind != MSG_LOG_BEGIN && message.kind != MSG_LOG_FILE && message.kind != MSG_LOG_END)
		return;
	snprintf(key, sizeof key, "%s/%u", message.log.subdirectory ? message.log.subdirectory : "", message.log.run);
	struct attempt_log *attempt = find_attempt(server, key);
	if (message.kind != MSG_LOG_FILE)
		record_attempt(server, key, message.kind == MSG_LOG_BEGIN);
	else if (attempt && message.log.stream < CAPTURE_STREAMS)
		attempt->has_file[message.log.stream] = true;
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
		.tls = true,
		.prefix = "/log/",
		.context = server,
		.other = on_request,
		.paths = "/log/...          output of tasks, with TLS and a token; see zkq-logs(1)\n",
	};
	char pin[TLS_PIN_SIZE] = "";

	web_confine();
	const char *why = tls_generate_key(pin);
	if (why)
		log_error("HTTP process: cannot serve task output: %s", why);
	server->state_dir = state_dir;
	server->logs_fd = -1;
	/* Open the output directory before dropping privileges, because its path may be accessible only to root. */
	open_logs(server);
	const char *why_root = self_drop_privileges(WORKER_USER, false);
	if (why_root)
		log_info("HTTP process: keeps running as root, because it cannot switch to the user " WORKER_USER
			 ": %s",
		    why_root);
	server->base = loop_new();
	if (!server->base || !(web.channel = channel_new(server->base, fd, &callbacks, server)) ||
	    !(server->web = web_new(server->base, listener, &web))) {
		log_error(
		    "HTTP process: cannot start: out of system resources; check the limits on open files and memory");
		return EXIT_SYSTEM;
	}
	channel_send(web.channel, pin, sizeof pin);
	server->poll_timer = timer_new(server->base, on_poll, server);
	server->growth = file_watch_new(server->base, on_grown, server);
	web_enter_sandbox(true);
	return loop_run(server->base) == 0 ? EXIT_OK : EXIT_SYSTEM;
}
