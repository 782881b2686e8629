/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the log server over HTTP as a separate process. The test acts as the runner. */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/tls.h"
#include "codec/path.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/listener.h"
#include "io/timestamps.h"
#include "workerd/common/message.h"
#include "workerd/unprivileged/http/log_server.h"
#include "zk/trust.h"

#define DEADLINE_MS 60000
#define ID "default.4.abcdefghijkl"
#define SNAPSHOT_SIZE 64 /* zeros are one that says nothing */

/* The system has no watches for us: none at all, or not one more. */
static char valid_token[TRUST_MAC_SIZE]; /* for the queue of ID */
static enum {
	WATCHES,
	NO_INOTIFY,
	NO_WATCH
} watches;

int __real_inotify_init1(int flags);
int __wrap_inotify_init1(int flags);
int
__wrap_inotify_init1(int flags)
{
	errno = EMFILE;
	return watches == NO_INOTIFY ? -1 : __real_inotify_init1(flags);
}
int __real_inotify_add_watch(int inotify, const char *path, uint32_t mask);
int __wrap_inotify_add_watch(int inotify, const char *path, uint32_t mask);
int
__wrap_inotify_add_watch(int inotify, const char *path, uint32_t mask)
{
	errno = ENOSPC;
	return watches == NO_WATCH ? -1 : __real_inotify_add_watch(inotify, path, mask);
}

/* Of the disk: a file that is there cannot be opened, another one be read to its end. */
#define UNOPENED "1.stderr"
#define READABLE (1 << 17)
static bool disk_fails;

int __real_openat(int folder, const char *path, int flags, ...);
int __wrap_openat(int folder, const char *path, int flags, ...);
int
__wrap_openat(int folder, const char *path, int flags, ...)
{
	int opened = __real_openat(folder, path, flags, 0600);

	if (!disk_fails || opened < 0 || strcmp(path, UNOPENED) != 0)
		return opened;
	close(opened);
	errno = EMFILE;
	return -1;
}
ssize_t __real_pread(int file, void *data, size_t size, off_t at);
ssize_t __wrap_pread(int file, void *data, size_t size, off_t at);
ssize_t
__wrap_pread(int file, void *data, size_t size, off_t at)
{
	errno = EIO;
	return disk_fails && at + (off_t)size > READABLE ? -1 : __real_pread(file, data, size, at);
}

/* What the compiler makes of pread() when it does not know the size. */
ssize_t __wrap___pread_chk(int file, void *data, size_t size, off_t at, size_t room);
ssize_t
__wrap___pread_chk(int file, void *data, size_t size, off_t at, size_t room)
{
	ck_assert(size <= room);
	return __wrap_pread(file, data, size, at);
}

static char state_dir[] = "/tmp/zkq-logs-XXXXXX";
static int fd, listener;
static pid_t server;
static char address[ADDRESS_SIZE], pin[TLS_PIN_SIZE];
static struct tls *sessions[64]; /* by descriptor */

static void
send_message(const struct message *message)
{
	struct arena arena = { 0 };
	size_t len;
	const char *data = message_encode(&arena, message, &len);
	uint32_t prefix = (uint32_t)len;

	ck_assert_int_eq(write(fd, &prefix, sizeof prefix), sizeof prefix);
	ck_assert_int_eq(write(fd, data, len), (ssize_t)len);
	arena_free(&arena);
}

static void
tell(enum message_kind kind, const char *text)
{
	struct message message = { .kind = kind };

	if (kind == MSG_SERVE) {
		message.serve.token = text;
	} else if (kind == MSG_SNAPSHOT) {
		message.snapshot.data = text;
		message.snapshot.len = SNAPSHOT_SIZE;
	} else {
		message.log.subdirectory = text;
		message.log.run = 1;
	}
	send_message(&message);
}

static void
setup(void)
{
	const char *why;
	int ends[2];

	ck_assert_ptr_nonnull(mkdtemp(state_dir));
	/* The runner creates this directory; the server cannot create anything. */
	const int state = directory_open(state_dir);
	close(directory_open_below(state, "logs"));
	close(state);
	listener = listener_open("127.0.0.1", &why);
	ck_assert_int_ge(listener, 0);
	ck_assert(listener_address(listener, NULL, address));
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	server = fork();
	if (server == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		close(ends[0]);
		_exit(log_server_run(state_dir, ends[1], listener));
	}
	close(ends[1]);
	fd = ends[0];
	uint32_t len;
	ck_assert_int_eq(recv(fd, &len, sizeof len, MSG_WAITALL), sizeof len);
	ck_assert_int_eq(recv(fd, pin, sizeof pin, MSG_WAITALL), len);
	tell(MSG_SERVE, "secret");
	trust_output_token("secret", "default", valid_token);
}

static void
setup_without_inotify(void)
{
	watches = NO_INOTIFY;
	setup();
}

static void
setup_without_watches(void)
{
	watches = NO_WATCH;
	setup();
}

static void
setup_with_bad_disk(void)
{
	disk_fails = true;
	setup();
}

static void
teardown(void)
{
	char command[1100];
	int status;

	close(fd);
	close(listener);
	ck_assert_int_eq(waitpid(server, &status, 0), server);
	ck_assert_int_eq(WEXITSTATUS(status), 0);
	snprintf(command, sizeof command, "rm -rf %s", state_dir);
	ck_assert_int_eq(system(command), 0);
}

/* Sends a request; returns the connection. */
static int
ask(const char *path, const char *token)
{
	struct sockaddr_in name = { .sin_family = AF_INET };
	socklen_t len = sizeof name;
	char request[512];
	const char *why;
	int connection = socket(AF_INET, SOCK_STREAM, 0);

	ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&name, &len), 0);
	ck_assert_int_eq(connect(connection, (struct sockaddr *)&name, len), 0);
	int used =
	    snprintf(request, sizeof request, "GET %s HTTP/1.0\r\nAuthorization: Bearer %s\r\n\r\n", path, token);
	ck_assert_int_lt(connection, sizeof sessions / sizeof *sessions);
	tls_free(sessions[connection]);
	sessions[connection] = tls_connect(connection, pin, &why);
	ck_assert_int_eq(tls_send(sessions[connection], request, (size_t)used), used);
	return connection;
}

/* Reads one record, because the socket is blocking and a larger read would wait for the next one. */
static ssize_t
receive(int connection, char *data, size_t size)
{
	return tls_receive(sessions[connection], data, size < TLS_RECORD_SIZE ? size : TLS_RECORD_SIZE);
}

/* Reads until the answer holds text, or to its end when text is NULL. Returns the answer's code; body may be NULL. */
static int
answer(int connection, const char *text, char *body, size_t size)
{
	static char all[1 << 17];
	size_t len = 0;
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;

	for (;;) {
		struct pollfd poll_fd = { .fd = connection, .events = POLLIN };
		ck_assert_msg(poll(&poll_fd, 1, (int)(deadline - clock_boot_ms())) == 1, "no answer");
		ssize_t got = receive(connection, all + len, sizeof all - 1 - len);
		ck_assert_int_ge(got, 0);
		len += (size_t)got;
		all[len] = '\0';
		if (got == 0 || (text && strstr(all, text)))
			break;
	}
	ck_assert_msg(!text || strstr(all, text) != NULL, "%s", all);
	char *start = strstr(all, "\r\n\r\n");
	if (body)
		snprintf(body, size, "%s", start ? start + 4 : "");
	int code = 0;
	sscanf(all, "HTTP/%*s %d", &code);
	return code;
}

static int
get(const char *path, const char *token, char *body, size_t size)
{
	int connection = ask(path, token);
	int code = answer(connection, NULL, body, size);

	close(connection);
	return code;
}

static void
append(const char *file, const char *text)
{
	char path[1200];

	snprintf(path, sizeof path, "%s/logs/" ID, state_dir);
	close(directory_open(path));
	snprintf(path, sizeof path, "%s/logs/" ID "/%s", state_dir, file);
	FILE *log = fopen(path, "a");
	fputs(text, log);
	fclose(log);
}

START_TEST(rejects_invalid_requests)
{
	char body[256];

	append("1.stdout", "text\n");
	/* The snapshot could become stale during a slow handshake, so it follows the request. */
	const int connection = ask("/livez", "");
	tell(MSG_SNAPSHOT, (char[SNAPSHOT_SIZE]){ 0 });
	ck_assert_int_eq(answer(connection, NULL, body, sizeof body), 200);
	close(connection);
	ck_assert_str_eq(body, "ok\n");
	ck_assert_int_eq(get("/log/" ID "/1/stdout", "", NULL, 0), 401);
	ck_assert_int_eq(get("/log/" ID "/1/stdout", "secreT", NULL, 0), 401);
	ck_assert_int_eq(get("/log/" ID "/1/stdout", "secret1", NULL, 0), 401);
	ck_assert_int_eq(get("/nothing", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/" ID "/2/stdout", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/" ID "/1/stdin", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/" ID "/1/stdout/", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/" ID "/01/../1/stdout", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/../logs/1/stdout", valid_token, NULL, 0), 401);
	ck_assert_int_eq(get("/log/default./../logs/1/stdout", valid_token, NULL, 0), 404);
	ck_assert_int_eq(get("/log/other.4.abcdefghijkl/1/stdout", valid_token, NULL, 0), 401);
	ck_assert_int_eq(get("/log/" ID "/1/stdout", "secret", NULL, 0), 401);
	ck_assert_int_eq(get("//x/log/" ID "/1/stdout", valid_token, NULL, 0), 400);
	ck_assert_int_eq(get("/log/" ID "%00/1/stdout", valid_token, NULL, 0), 400);
	ck_assert_int_eq(get("/log/" ID "/1/stdout?from=-1", valid_token, NULL, 0), 400);
	ck_assert_int_eq(get("/log/" ID "/1/stdout?from=99999999999999999999", valid_token, NULL, 0), 400);
}
END_TEST

START_TEST(serves_output)
{
	char body[256];

	append("1.stdout", "one\ntwo\n");
	ck_assert_int_eq(get("/log/" ID "/1/stdout", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "one\ntwo\n");
	ck_assert_int_eq(get("/log/" ID "/1/stdout?from=4", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "two\n");
	ck_assert_int_eq(get("/log/" ID "/1/stdout?from=1000", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "");
	/* Nothing runs that would write more. */
	ck_assert_int_eq(get("/log/" ID "/1/stdout?follow=1", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "one\ntwo\n");
}
END_TEST

/* The server returns the last lines of a file and the offset at which they begin. */
START_TEST(last_lines)
{
	static char big[5 * 1024 * 1024 + 1];
	char body[256], wanted[64];
	static const struct {
		const char *query, *body;
		int from;
	} rows[] = {
		{ "lines=1", "three", 8 },
		{ "lines=2", "two\nthree", 4 },
		{ "lines=3", "one\ntwo\nthree", 0 },
		{ "lines=999999999", "one\ntwo\nthree", 0 },
		{ "lines=1&follow=1", "three", 8 },
	};

	append("1.stdout", "one\ntwo\nthree");
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		char path[256];

		snprintf(path, sizeof path, "/log/" ID "/1/stdout?%s", rows[i].query);
		snprintf(wanted, sizeof wanted, "\r\nZkq-From: %d\r\n", rows[i].from);
		int connection = ask(path, valid_token);
		ck_assert_int_eq(answer(connection, wanted, NULL, 0), 200);
		close(connection);
		ck_assert_int_eq(get(path, valid_token, body, sizeof body), 200);
		ck_assert_str_eq(body, rows[i].body);
	}
	append("1.stderr", "\n\nend\n");
	ck_assert_int_eq(get("/log/" ID "/1/stderr?lines=1", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "end\n");
	ck_assert_int_eq(get("/log/" ID "/1/stderr?lines=2", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "\nend\n");
	ck_assert_int_eq(get("/log/" ID "/1/stderr?lines=0", valid_token, NULL, 0), 400);
	ck_assert_int_eq(get("/log/" ID "/1/stderr?lines=-1", valid_token, NULL, 0), 400);
	ck_assert_int_eq(get("/log/" ID "/1/stderr?lines=9999999999", valid_token, NULL, 0), 400);
	/* A line that is longer than what is looked at. */
	memset(big, 'x', sizeof big - 1);
	append("2.stdout", big);
	int connection = ask("/log/" ID "/2/stdout?lines=1", valid_token);
	ck_assert_int_eq(answer(connection, "\r\nZkq-From: 1048576\r\n", NULL, 0), 200);
	close(connection);
}
END_TEST

static void
append_mark(const char *file, uint64_t at, int64_t wall_ms)
{
	char path[1200];
	struct timestamp_mark mark = { at, wall_ms };

	snprintf(path, sizeof path, "%s/logs/" ID "/%s", state_dir, file);
	FILE *marks = fopen(path, "a");
	ck_assert_int_eq(fwrite(&mark, sizeof mark, 1, marks), 1);
	fclose(marks);
}

#define T1 "2026-11-20T08:31:02.114Z "
#define T2 "2026-11-20T08:31:03.000Z "
#define NO "-                        "

/* A timestamp precedes each line and the start of the response. A line has the time of its first byte. */
START_TEST(line_timestamps)
{
	static char big[200 * 1024];
	char *body = malloc(sizeof big), path[64];
	static const struct {
		const char *query, *body;
	} rows[] = {
		{ "", T1 "one\n" T1 "two\n" T2 "three\n" NO "\n" NO "end" },
		{ "&from=4", T1 "two\n" T2 "three\n" NO "\n" NO "end" },
		{ "&from=9", NO "hree\n" NO "\n" NO "end" },
		{ "&from=1000", "" },
		{ "&lines=2", NO "\n" NO "end" },
		{ "&lines=3", T2 "three\n" NO "\n" NO "end" },
	};

	append("1.stdout", "one\ntwo\nthree\n\nend");
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 0, 1795163462114);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 6, 1795163463000);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 9, INT64_MAX);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 10, 0);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		snprintf(path, sizeof path, "/log/" ID "/1/stdout?ts=1%s", rows[i].query);
		int connection = ask(path, valid_token);
		ck_assert_int_eq(answer(connection, "\r\nZkq-Prefix: 25\r\n", NULL, 0), 200);
		close(connection);
		ck_assert_int_eq(get(path, valid_token, body, sizeof big), 200);
		ck_assert_str_eq(body, rows[i].body);
	}
	/* Many short lines become much longer than a piece; nothing is lost between the pieces. */
	for (size_t i = 0; i < 8000; i += 2)
		memcpy(big + i, "x\n", 3);
	append("2.stdout", big);
	append_mark("2.stdout" TIMESTAMPS_SUFFIX, 0, 1795163462114);
	ck_assert_int_eq(get("/log/" ID "/2/stdout?ts=1", valid_token, body, sizeof big), 200);
	ck_assert_uint_eq(strlen(body), 4000 * strlen(T1 "x\n"));
	for (const char *line = body; *line; line += strlen(T1 "x\n"))
		ck_assert_int_eq(strncmp(line, T1 "x\n", strlen(T1 "x\n")), 0);
	free(body);
}
END_TEST

static void
append_number(const char *file, uint64_t at, uint64_t number)
{
	append_mark(file, at | TIMESTAMP_NUMBER, (int64_t)number);
}

/* Both streams at once: frames with their stream and length, here as "1:text ". */
static void
both_are(const char *query, const char *wanted)
{
	char path[128], text[512] = "";
	static unsigned char all[4096];
	size_t len = 0, used = 0;
	ssize_t got;

	snprintf(path, sizeof path, "/log/" ID "/%s", query);
	int connection = ask(path, valid_token);
	while ((got = receive(connection, (char *)all + len, sizeof all - len)) > 0)
		len += (size_t)got;
	close(connection);
	const unsigned char *at = memmem(all, len, "\r\n\r\n", 4), *end = all + len;
	ck_assert_ptr_nonnull(memmem(all, len, "\r\nZkq-Frames: 1\r\n", 17));
	for (at += 4; at < end; at += 4 + at[3])
		used +=
		    (size_t)snprintf(text + used, sizeof text - used, "%d:%.*s ", at[0], at[3], (const char *)at + 4);
	ck_assert_str_eq(text, wanted);
}

START_TEST(both_streams)
{
	append("1.stdout", "one\ntwo\nthree\n");
	append("1.stderr", "A\nB\n");
	append_mark("1.stderr" TIMESTAMPS_SUFFIX, 0, 1795163463000);
	append_number("1.stderr" TIMESTAMPS_SUFFIX, 0, 4);
	append_number("1.stderr" TIMESTAMPS_SUFFIX, 2, 10);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 0, 1795163462114);
	append_number("1.stdout" TIMESTAMPS_SUFFIX, 4, 6);
	append_number("1.stdout" TIMESTAMPS_SUFFIX, 8, 12);
	both_are("1/stdout?stderr=0", "1:one\n 2:A\n 1:two\n 2:B\n 1:three\n ");
	both_are("1/stdout?from=6&stderr=2&follow=1", "1:o\n 2:B\n 1:three\n ");
	both_are("1/stdout?lines=1&stderr=0", "2:B\n 1:three\n ");
	both_are("1/stdout?from=4&stderr=2&ts=1", "1:" T1 "two\n 2:" T2 "B\n 1:" T1 "three\n ");
	/* Of a version that knew no numbers: by time. */
	append("2.stdout", "one\ntwo\n");
	append("2.stderr", "A\n");
	append_mark("2.stdout" TIMESTAMPS_SUFFIX, 0, 1000);
	append_mark("2.stdout" TIMESTAMPS_SUFFIX, 4, 3000);
	append_mark("2.stderr" TIMESTAMPS_SUFFIX, 0, 2000);
	both_are("2/stdout?stderr=0", "1:one\n 2:A\n 1:two\n ");
	/* One of them is not there. */
	append("3.stdout", "one\n");
	both_are("3/stdout?stderr=0", "1:one\n ");
	ck_assert_int_eq(get("/log/" ID "/1/stdout?stderr=x", valid_token, NULL, 0), 400);
}
END_TEST

/* The server knows of an attempt, from the runner. */
static void
wait_known(void)
{
	int64_t deadline = clock_boot_ms() + DEADLINE_MS;

	while (get("/log/" ID "/1/stderr", valid_token, NULL, 0) != 200) {
		ck_assert(clock_boot_ms() < deadline);
		poll(NULL, 0, 1);
	}
}

START_TEST(follows_growing_output)
{
	char body[256];

	tell(MSG_LOG_BEGIN, ID);
	wait_known();
	int connection = ask("/log/" ID "/1/stdout?follow=1", valid_token);
	append("1.stdout", "first\n");
	tell(MSG_LOG_FILE, ID);
	answer(connection, "first\n", NULL, 0);
	append("1.stdout", "second\n");
	answer(connection, "second\n", NULL, 0);
	int timed = ask("/log/" ID "/1/stdout?follow=1&ts=1&from=6", valid_token);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 0, 1795163462114);
	append_mark("1.stdout" TIMESTAMPS_SUFFIX, 13, 1795163463000);
	append("1.stdout", "last\n");
	answer(timed, T2 "last\n", NULL, 0);
	close(timed);
	tell(MSG_LOG_END, ID);
	answer(connection, NULL, NULL, 0);
	close(connection);
	/* Silent on this stream, but known to have run. */
	ck_assert_int_eq(get("/log/" ID "/1/stderr?follow=1", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "");
}
END_TEST

START_TEST(readers_disconnect_midway)
{
	char body[256];

	tell(MSG_LOG_BEGIN, ID);
	wait_known();
	append("1.stdout", "first\n");
	for (int i = 0; i < 50; i++) {
		int connection = ask("/log/" ID "/1/stdout?follow=1", valid_token);
		if (i % 2)
			answer(connection, "first\n", NULL, 0);
		close(connection);
	}
	append("1.stdout", "second\n");
	tell(MSG_LOG_END, ID);
	ck_assert_int_eq(get("/log/" ID "/1/stdout?follow=1", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "first\nsecond\n");
}
END_TEST

#define PROCESS_PATH "/log/" ID "/1/process"

/* Reports the main process of the attempt, and waits until the server responds with the expected figures. */
static void
expect_figures(int32_t pid, const char *cgroup, int64_t cpu_before_us, const char *expected)
{
	const int64_t deadline = clock_boot_ms() + DEADLINE_MS;
	char body[256];

	send_message(&(struct message){ .kind = MSG_PROCESS, .process = { ID, 1, pid, cgroup, cpu_before_us } });
	do {
		ck_assert_int_eq(get(PROCESS_PATH, valid_token, body, sizeof body), 200);
	} while (strcmp(body, expected) != 0 && clock_boot_ms() < deadline);
	ck_assert_str_eq(body, expected);
}

/* The directory of the output stands in for the cgroup. */
START_TEST(reports_process)
{
	char cgroup[256], token[TRUST_MAC_SIZE], body[256];

	snprintf(cgroup, sizeof cgroup, "%s/logs/" ID, state_dir);
	ck_assert_int_eq(chmod(state_dir, 0755), 0);
	expect_figures(41, NULL, -1, "{}"); /* the attempt is unknown */
	tell(MSG_LOG_BEGIN, ID);
	expect_figures(42, NULL, -1, "{\"pid\":42}");
	expect_figures(43, cgroup, 0, "{\"pid\":43}");
	append("cpu.stat", "usage_usec 7250999\nuser_usec 7000000\n");
	expect_figures(44, cgroup, 2000000, "{\"pid\":44,\"cpu_seconds\":5.25}");
	append("memory.stat", "anon_thp 1\nanon 4096\nfile 900000\nfile_mapped 8192\ninactive_anon 2\n");
	expect_figures(45, cgroup, -1, "{\"pid\":45,\"memory_bytes\":12288}");

	ck_assert_int_eq(get("/log/" ID "/2/process", valid_token, body, sizeof body), 200);
	ck_assert_str_eq(body, "{}");
	ck_assert_int_eq(get(PROCESS_PATH, "", NULL, 0), 401);
	trust_output_token("secret", "other", token);
	ck_assert_int_eq(get(PROCESS_PATH, token, NULL, 0), 401);
	ck_assert_int_eq(get("/log/other.4.abcdefghijkl/../" ID "/1/process", token, NULL, 0), 404);
	trust_output_token("secret", "default" FILES_TOKEN_SUFFIX, token);
	ck_assert_int_eq(get(PROCESS_PATH, token, NULL, 0), 401);
	expect_figures(0, NULL, 0, "{}");
}
END_TEST

/* An answer of HTTP/1.0 is whole when its connection ends properly. */
static void
breaks_off(const char *path)
{
	struct pollfd connection = { .fd = ask(path, valid_token), .events = POLLIN };
	static char piece[1 << 16];
	ssize_t got;

	do {
		ck_assert_msg(poll(&connection, 1, DEADLINE_MS) == 1, "%s: no answer", path);
		got = receive(connection.fd, piece, sizeof piece);
	} while (got > 0);
	ck_assert_msg(got < 0 && errno == ECONNRESET, "%s: ends as if it were whole", path);
	close(connection.fd);
}

/* A read error must not look like the end of the output, or like missing output. */
START_TEST(read_error_is_reported)
{
	static char big[READABLE + 1000];
	char body[256];

	memset(big, 'x', sizeof big - 1);
	append("1.stdout", big);
	breaks_off("/log/" ID "/1/stdout");
	breaks_off("/log/" ID "/1/stdout?ts=1");
	ck_assert_int_eq(get("/log/" ID "/1/stdout?lines=1", valid_token, body, sizeof body), 503);
	ck_assert_str_eq(body, "the output cannot be read now: Input/output error\n");
	tell(MSG_LOG_BEGIN, ID);
	wait_known();
	int connection = ask("/log/" ID "/1/stderr?follow=1", valid_token);
	answer(connection, "\r\n\r\n", NULL, 0);
	append(UNOPENED, "text\n");
	tell(MSG_LOG_FILE, ID);
	ck_assert_int_lt(receive(connection, body, sizeof body), 0);
	close(connection);
	ck_assert_int_eq(get("/log/" ID "/1/stderr", valid_token, body, sizeof body), 503);
	ck_assert_str_eq(body, "the output cannot be read now: Too many open files\n");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("log server");
	TCase *tcase = tcase_create("log server"), *none = tcase_create("without inotify"),
	      *full = tcase_create("without watches"), *bad = tcase_create("with a bad disk");
	SRunner *runner = srunner_create(suite);

	signal(SIGPIPE, SIG_IGN);
	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, rejects_invalid_requests);
	tcase_add_test(tcase, serves_output);
	tcase_add_test(tcase, last_lines);
	tcase_add_test(tcase, line_timestamps);
	tcase_add_test(tcase, both_streams);
	tcase_add_test(tcase, follows_growing_output);
	tcase_add_test(tcase, readers_disconnect_midway);
	tcase_add_test(tcase, reports_process);
	suite_add_tcase(suite, tcase);
	tcase_add_checked_fixture(none, setup_without_inotify, teardown);
	tcase_add_test(none, follows_growing_output);
	suite_add_tcase(suite, none);
	tcase_add_checked_fixture(full, setup_without_watches, teardown);
	tcase_add_test(full, follows_growing_output);
	suite_add_tcase(suite, full);
	tcase_add_checked_fixture(bad, setup_with_bad_disk, teardown);
	tcase_add_test(bad, read_error_is_reported);
	suite_add_tcase(suite, bad);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
