/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the capture of task output: files, quota, tail and failures. The test writes to the pipes itself. */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "io/capture.h"
#include "io/clock.h"
#include "io/timestamps.h"

static char dir[] = "/tmp/zkq-capture-XXXXXX";
static int logs;
static struct event_base *base;
static struct capture_conf conf;

static void
setup(void)
{
	ck_assert_ptr_nonnull(mkdtemp(dir));
	logs = open(dir, O_RDONLY | O_DIRECTORY);
	ck_assert_int_ge(logs, 0);
	base = event_base_new();
	conf = (struct capture_conf){
		.logs_fd = logs,
		.subdirectory = "q.0.t",
		.prefix = "1",
		.head_bytes = 1000,
		.end_bytes = 100,
		.tail_bytes = 10,
	};
}

static void
teardown(void)
{
	unlinkat(logs, "q.0.t/1.stdout", 0);
	unlinkat(logs, "q.0.t/1.stdout.times", 0);
	unlinkat(logs, "q.0.t/1.stderr", 0);
	unlinkat(logs, "q.0.t/1.stderr.times", 0);
	unlinkat(logs, "q.0.t", AT_REMOVEDIR);
	close(logs);
	rmdir(dir);
	event_base_free(base);
}

static void
put(struct capture *capture, enum capture_stream stream, const char *text, size_t len)
{
	ck_assert_int_eq(write(capture_fd(capture, stream), text, len), (ssize_t)len);
	event_base_loop(base, EVLOOP_NONBLOCK);
}

/* The file's content; -1 when it is not there. */
static int
content(const char *name, char *buffer, size_t size)
{
	int fd = openat(logs, name, O_RDONLY);

	if (fd < 0)
		return -1;
	ssize_t len = read(fd, buffer, size);
	close(fd);
	return (int)len;
}

START_TEST(no_output)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	struct stat stat;

	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(result.bytes[0] + result.bytes[1] + result.dropped, 0);
	ck_assert_int_eq(result.tail_len, 0);
	/* A silent task costs no file. */
	ck_assert_int_ne(fstatat(logs, "q.0.t", &stat, 0), 0);
	capture_free(capture);
}
END_TEST

START_TEST(both_streams)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char text[100];
	struct stat stat;

	put(capture, CAPTURE_STDOUT, "one\n", 4);
	put(capture, CAPTURE_STDERR, "oops\n", 5);
	put(capture, CAPTURE_STDOUT, "two\n", 4);
	/* What is still in the pipe at the end counts, too, though somebody holds its other end. */
	int held = dup(capture_fd(capture, CAPTURE_STDOUT));
	ck_assert_int_eq(write(held, "three\n", 6), 6);
	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(result.bytes[CAPTURE_STDOUT], 14);
	ck_assert_int_eq(result.bytes[CAPTURE_STDERR], 5);
	ck_assert_int_eq(result.tail_len, 10);
	ck_assert_int_eq(memcmp(result.tail, "two\nthree\n", 10), 0);
	ck_assert_int_eq(content("q.0.t/1.stdout", text, sizeof text), 14);
	ck_assert_int_eq(memcmp(text, "one\ntwo\nthree\n", 14), 0);
	ck_assert_int_eq(content("q.0.t/1.stderr", text, sizeof text), 5);
	ck_assert_int_eq(fstatat(logs, "q.0.t/1.stderr", &stat, 0), 0);
	ck_assert_int_eq(stat.st_mode & 0777, 0600);
	ck_assert_int_eq(fstatat(logs, "q.0.t", &stat, 0), 0);
	ck_assert_int_eq(stat.st_mode & 0777, 0700);
	close(held);
	capture_free(capture);
}
END_TEST

/*
 * A late reader still gets the output in the order written, for single lines and for one large write. Otherwise the
 * first stream comes first.
 */
START_TEST(late_reader_sees_write_order)
{
	static const struct {
		const char *writes[6], *read; /* to stdout; to stderr with a ! before */
	} rows[] = {
		{ { "1\n", "!2\n3\n", "4\n", "5\n" }, "1\n2\n3\n4\n5\n" },
		{ { "!1\n", "2\n", "!3\n" }, "1\n2\n3\n" },
		{ { "!1\n2\n", "!3\n", "4\n", "5" }, "1\n2\n3\n4\n5" },
		{ { "1\n", "2", "!3\n" }, "1\n23\n" },
		{ { "1", "\n", "!2\n", "3", "\n" }, "1\n2\n3\n" },
	};

	conf.tail_bytes = 100;
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		for (int at_end = 0; at_end < 2; at_end++) {
			struct capture *capture = capture_new(base, &conf);
			struct capture_result result;

			for (const char *const *text = rows[i].writes; *text; text++) {
				bool err = **text == '!';
				size_t len = strlen(*text + err);
				ck_assert_int_eq(write(capture_fd(capture, err ? CAPTURE_STDERR : CAPTURE_STDOUT),
						     *text + err, len),
				    (ssize_t)len);
			}
			if (!at_end)
				event_base_loop(base, EVLOOP_NONBLOCK);
			capture_finish(capture, &result);
			ck_assert_uint_eq(result.tail_len, strlen(rows[i].read));
			ck_assert_msg(memcmp(result.tail, rows[i].read, result.tail_len) == 0, "row %zu: %.*s", i,
			    (int)result.tail_len, result.tail);
			capture_free(capture);
		}
}
END_TEST

/* What a task writes while its pipes are read: to the one, then to the other. */
static struct {
	int reads; /* until then; 0 = nothing */
	int fds[2];
} meanwhile;

/* Instead of the C library's. */
ssize_t
read(int fd, void *buffer, size_t size)
{
	ssize_t got = syscall(SYS_read, fd, buffer, size);
	int error = errno;

	if (meanwhile.reads > 0 && --meanwhile.reads == 0) {
		ck_assert_int_eq(write(meanwhile.fds[0], "2\n", 2), 2);
		ck_assert_int_eq(write(meanwhile.fds[1], "3\n", 2), 2);
	}
	errno = error;
	return got;
}

START_TEST(output_written_during_a_read)
{
	conf.tail_bytes = 100;
	for (int i = 0; i < 16; i++) {
		struct capture *capture = capture_new(base, &conf);
		struct capture_result result;
		int first = i & 1, second = i >> 1 & 1;

		ck_assert_int_eq(write(capture_fd(capture, first), "1\n", 2), 2);
		meanwhile.fds[0] = capture_fd(capture, second);
		meanwhile.fds[1] = capture_fd(capture, !second);
		meanwhile.reads = 1 + (i >> 2);
		event_base_loop(base, EVLOOP_NONBLOCK);
		event_base_loop(base, EVLOOP_NONBLOCK);
		bool missed = meanwhile.reads > 0;
		meanwhile.reads = 0;
		capture_finish(capture, &result);
		ck_assert(!missed || i >= 8);
		ck_assert_uint_eq(result.tail_len, missed ? 2 : 6);
		ck_assert_msg(memcmp(result.tail, "1\n2\n3\n", result.tail_len) == 0, "%d: %.*s", i,
		    (int)result.tail_len, result.tail);
		capture_free(capture);
	}
}
END_TEST

START_TEST(output_beyond_quota_is_dropped)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char chunk[300], text[2000];
	static const char line[] = "\n[zkq: 400 bytes dropped]\n";

	for (int i = 0; i < 5; i++) {
		memset(chunk, 'a' + i, sizeof chunk);
		put(capture, CAPTURE_STDOUT, chunk, sizeof chunk);
	}
	capture_finish(capture, &result);
	ck_assert_int_eq(result.bytes[0], 1500);
	ck_assert_int_eq(result.dropped, 400);
	ck_assert(!result.complete);
	ck_assert_int_eq(result.error, 0);
	int len = content("q.0.t/1.stdout", text, sizeof text);
	ck_assert_int_eq(len, 1000 + (int)strlen(line) + 100);
	ck_assert_int_eq(text[999], 'd');
	ck_assert_int_eq(memcmp(text + 1000, line, strlen(line)), 0);
	ck_assert_int_eq(text[len - 100], 'e');
	ck_assert_int_eq(text[len - 1], 'e');
	capture_free(capture);
}
END_TEST

/* Output that fits into head and tail together is complete, and has no truncation marker. */
START_TEST(output_that_just_fits_is_complete)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char chunk[1100], text[2000];

	memset(chunk, 'x', sizeof chunk);
	chunk[1099] = 'y';
	put(capture, CAPTURE_STDERR, chunk, sizeof chunk);
	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(content("q.0.t/1.stderr", text, sizeof text), 1100);
	ck_assert_int_eq(memcmp(text, chunk, 1100), 0);
	capture_free(capture);
}
END_TEST

/* An existing file, from an earlier run or another user, is replaced and never written to. */
START_TEST(existing_file_is_replaced)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char text[100];
	struct stat stat;

	ck_assert_int_eq(mkdirat(logs, "q.0.t", 0700), 0);
	ck_assert_int_eq(symlinkat("../victim", logs, "q.0.t/1.stdout"), 0);
	put(capture, CAPTURE_STDOUT, "text\n", 5);
	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(content("q.0.t/1.stdout", text, sizeof text), 5);
	ck_assert_int_ne(fstatat(logs, "victim", &stat, 0), 0);
	capture_free(capture);
}
END_TEST

/* If the file cannot be created, the log is abandoned but the tail of the output is kept. */
START_TEST(tail_is_kept_without_a_log_file)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;

	ck_assert_int_eq(mkdirat(logs, "q.0.t", 0700), 0);
	ck_assert_int_eq(mkdirat(logs, "q.0.t/1.stdout", 0700), 0);
	put(capture, CAPTURE_STDOUT, "text\n", 5);
	capture_finish(capture, &result);
	ck_assert(!result.complete);
	ck_assert_int_eq(result.dropped, 5);
	ck_assert_int_ne(result.error, 0);
	ck_assert_int_eq(result.tail_len, 5);
	ck_assert_int_eq(unlinkat(logs, "q.0.t/1.stdout", AT_REMOVEDIR), 0);
	capture_free(capture);
}
END_TEST

/* ---- times ---- */

static int64_t
next_ms(void)
{
	int64_t begin = clock_wall_ms();

	while (clock_wall_ms() < begin + 2 * TIMESTAMP_MS)
		usleep(1000);
	return clock_wall_ms();
}

static struct timestamps *
open_marks_of(const char *name, int *fd)
{
	struct timestamps *marks;
	char path[64];

	snprintf(path, sizeof path, "q.0.t/%s", name);
	*fd = openat(logs, path, O_RDONLY);
	ck_assert_int_ge(*fd, 0);
	ck_assert_ptr_nonnull(marks = timestamps_open(logs, "q.0.t", name, *fd));
	timestamps_refresh(marks);
	return marks;
}

static struct timestamps *
open_marks(int *fd)
{
	return open_marks_of("1.stdout", fd);
}

static bool
between(int64_t time, int64_t first, int64_t last)
{
	/* The kernel's time of a file is some ms late. */
	return time >= first - 10 && time <= last + 10;
}

/* Checks the arrival time of each byte, with and without a file of time marks, while the output grows. */
START_TEST(records_arrival_times)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	struct stat stat;
	int64_t first[3], last[3];
	int fd;

	first[0] = next_ms();
	put(capture, CAPTURE_STDOUT, "one\ntwo\n", 8);
	last[0] = clock_wall_ms();
	ck_assert_int_ne(fstatat(logs, "q.0.t/1.stdout.times", &stat, 0), 0);
	struct timestamps *marks = open_marks(&fd);
	ck_assert(between(timestamps_time(marks, 0), first[0], last[0]));
	ck_assert(between(timestamps_time(marks, 7), first[0], last[0]));
	for (int i = 1; i < 3; i++) {
		first[i] = next_ms();
		put(capture, CAPTURE_STDOUT, "three\n", 6);
		last[i] = clock_wall_ms();
		timestamps_refresh(marks);
		ck_assert(between(timestamps_time(marks, 6 + 6 * (uint64_t)i), first[i], last[i]));
	}
	timestamps_close(marks);
	close(fd);
	marks = open_marks(&fd);
	for (int i = 0; i < 3; i++) {
		ck_assert(between(timestamps_time(marks, i ? 2 + 6 * (uint64_t)i : 0), first[i], last[i]));
		ck_assert(between(timestamps_time(marks, i ? 7 + 6 * (uint64_t)i : 7), first[i], last[i]));
	}
	timestamps_close(marks);
	close(fd);
	ck_assert_int_eq(fstatat(logs, "q.0.t/1.stdout.times", &stat, 0), 0);
	ck_assert_int_eq(stat.st_size, 3 * sizeof(struct timestamp_mark));
	ck_assert_int_eq(stat.st_mode & 0777, 0600);
	capture_finish(capture, &result);
	ck_assert_int_eq(result.bytes[0], 20);
	ck_assert(result.complete);
	capture_free(capture);
}
END_TEST

/* Dropped output loses its time marks too, and the truncation notice has none. */
START_TEST(timestamps_of_the_tail)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char chunk[1000];
	int64_t begin_ms, head_ms, end_ms, last_ms;
	int fd;

	memset(chunk, 'a', sizeof chunk);
	begin_ms = clock_wall_ms();
	put(capture, CAPTURE_STDOUT, chunk, sizeof chunk);
	head_ms = clock_wall_ms();
	next_ms();
	put(capture, CAPTURE_STDOUT, chunk, 60);
	end_ms = next_ms();
	put(capture, CAPTURE_STDOUT, chunk, 60);
	last_ms = clock_wall_ms();
	capture_finish(capture, &result);
	ck_assert_int_eq(result.dropped, 20);
	struct timestamps *marks = open_marks(&fd);
	uint64_t line = 1000 + strlen("\n[zkq: 20 bytes dropped]\n");
	ck_assert(between(timestamps_time(marks, 999), begin_ms, head_ms));
	ck_assert_int_eq(timestamps_time(marks, 1000), 0);
	ck_assert_int_eq(timestamps_time(marks, line - 1), 0);
	ck_assert(between(timestamps_time(marks, line), head_ms + TIMESTAMP_MS, end_ms - TIMESTAMP_MS));
	ck_assert(between(timestamps_time(marks, line + 39), head_ms + TIMESTAMP_MS, end_ms - TIMESTAMP_MS));
	ck_assert(between(timestamps_time(marks, line + 40), end_ms, last_ms));
	timestamps_close(marks);
	close(fd);
	capture_free(capture);
}
END_TEST

/* Of a byte that was written to one of two streams, in turns of so many bytes. */
static uint64_t
number_of(int stream, uint64_t byte, uint64_t size)
{
	return byte / size * 2 * size + (uint64_t)stream * size + byte % size;
}

/* One sequence of numbers runs through both streams, including their tails. */
START_TEST(sequence_numbers_span_both_streams)
{
	static const char *const names[] = { "1.stdout", "1.stderr" };
	struct capture_result result;
	uint64_t len;
	char chunk[400];

	memset(chunk, 'x', sizeof chunk);
	for (int size = 3; size <= 400; size += 397) {
		struct capture *capture = capture_new(base, &conf);

		/* 7 times: of the long pieces head and end hold 1100 bytes. */
		for (int i = 0; i < 14; i++)
			put(capture, i % 2, chunk, (size_t)size);
		capture_finish(capture, &result);
		capture_free(capture);
		for (int i = 0; i < 2; i++) {
			int fd;
			struct timestamps *marks = open_marks_of(names[i], &fd);
			uint64_t kept = size == 3 ? 21 : 1000, lost = 7 * 400 - 1100;

			for (uint64_t byte = 0; byte < kept; byte++)
				ck_assert_uint_eq(timestamps_number(marks, byte, &len),
				    number_of(i, byte, (uint64_t)size));
			uint64_t end = 1000 + strlen("\n[zkq: 1700 bytes dropped]\n");
			for (uint64_t byte = 0; size == 400 && byte < 100; byte++)
				ck_assert_uint_eq(timestamps_number(marks, end + byte, &len),
				    number_of(i, 1000 + lost + byte, 400));
			timestamps_close(marks);
			close(fd);
		}
	}
}
END_TEST

/* No time is reported if there are too many marks, or if the tail has more marks than its ring buffer holds. */
START_TEST(too_many_time_marks)
{
	struct capture *capture;
	struct capture_result result;
	struct stat stat;
	int fd;

	conf.head_bytes = 3 * TIMESTAMP_PER_BYTES;
	conf.end_bytes = TIMESTAMP_PER_BYTES - 1; /* one mark */
	capture = capture_new(base, &conf);
	for (int i = 0; i < 5; i++) {
		put(capture, CAPTURE_STDOUT, "x\n", 2);
		next_ms();
	}
	struct timestamps *marks = open_marks(&fd);
	ck_assert_int_ne(timestamps_time(marks, 2), 0);
	ck_assert_int_eq(timestamps_time(marks, 4), 0);
	ck_assert_int_eq(timestamps_time(marks, 8), 0);
	timestamps_close(marks);
	close(fd);
	static char rest[3 * TIMESTAMP_PER_BYTES - 10];
	put(capture, CAPTURE_STDOUT, rest, sizeof rest);
	for (int i = 0; i < 3; i++) {
		next_ms();
		put(capture, CAPTURE_STDOUT, "y\n", 2);
	}
	capture_finish(capture, &result);
	ck_assert(result.complete);
	marks = open_marks(&fd);
	ck_assert_int_eq(timestamps_time(marks, 3 * TIMESTAMP_PER_BYTES), 0);
	ck_assert_int_eq(timestamps_time(marks, 3 * TIMESTAMP_PER_BYTES + 2), 0);
	ck_assert_int_ne(timestamps_time(marks, 3 * TIMESTAMP_PER_BYTES + 4), 0);
	timestamps_close(marks);
	close(fd);
	ck_assert_int_eq(fstatat(logs, "q.0.t/1.stdout.times", &stat, 0), 0);
	ck_assert_int_eq(stat.st_size, (3 + 2 + 1) * sizeof(struct timestamp_mark)); /* and a number */
	capture_free(capture);
}
END_TEST

/* If the time marks cannot be written, no output is lost and no time is invented. */
START_TEST(unwritable_time_marks)
{
	struct capture *capture = capture_new(base, &conf);
	struct capture_result result;
	char text[100];
	int fd;

	ck_assert_int_eq(mkdirat(logs, "q.0.t", 0700), 0);
	ck_assert_int_eq(mkdirat(logs, "q.0.t/1.stdout.times", 0700), 0);
	put(capture, CAPTURE_STDOUT, "one\n", 4);
	for (int64_t begin = clock_wall_ms(); clock_wall_ms() < begin + 300;)
		next_ms();
	put(capture, CAPTURE_STDOUT, "two\n", 4);
	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(result.error, 0);
	ck_assert_int_eq(content("q.0.t/1.stdout", text, sizeof text), 8);
	ck_assert_int_eq(unlinkat(logs, "q.0.t/1.stdout.times", AT_REMOVEDIR), 0);
	struct timestamps *marks = open_marks(&fd);
	ck_assert_int_eq(timestamps_time(marks, 0), 0);
	ck_assert_int_eq(timestamps_time(marks, 4), 0);
	timestamps_close(marks);
	close(fd);
	capture_free(capture);
}
END_TEST

/* The disk fills up midway. The last mark would apply to all later output, so no time is reported. */
START_TEST(disk_full_invalidates_timestamps)
{
	struct capture *capture = capture_new(base, &conf);
	struct rlimit limit = { 2 * sizeof(struct timestamp_mark), RLIM_INFINITY };
	struct capture_result result;
	struct stat stat;
	int fd;

	signal(SIGXFSZ, SIG_IGN);
	ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
	for (int i = 0; i < 4; i++) {
		if (i == 2) {
			ck_assert_int_eq(fstatat(logs, "q.0.t/1.stdout.times", &stat, 0), 0);
			ck_assert_int_eq(stat.st_size, 2 * sizeof(struct timestamp_mark));
		}
		put(capture, CAPTURE_STDOUT, "text\n", 5);
		next_ms();
	}
	capture_finish(capture, &result);
	ck_assert(result.complete);
	ck_assert_int_eq(result.error, 0);
	struct timestamps *marks = open_marks(&fd);
	for (uint64_t at = 0; at < 20; at++)
		ck_assert_int_eq(timestamps_time(marks, at), 0);
	timestamps_close(marks);
	close(fd);
	capture_free(capture);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("capture");
	TCase *tcase = tcase_create("capture");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, no_output);
	tcase_add_test(tcase, both_streams);
	tcase_add_test(tcase, late_reader_sees_write_order);
	tcase_add_test(tcase, output_written_during_a_read);
	tcase_add_test(tcase, output_beyond_quota_is_dropped);
	tcase_add_test(tcase, output_that_just_fits_is_complete);
	tcase_add_test(tcase, existing_file_is_replaced);
	tcase_add_test(tcase, tail_is_kept_without_a_log_file);
	tcase_add_test(tcase, records_arrival_times);
	tcase_add_test(tcase, timestamps_of_the_tail);
	tcase_add_test(tcase, sequence_numbers_span_both_streams);
	tcase_add_test(tcase, too_many_time_marks);
	tcase_add_test(tcase, unwritable_time_marks);
	tcase_add_test(tcase, disk_full_invalidates_timestamps);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
