/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the three log formats (text, journal and JSON), and logging to a reader that has stalled. */
#include <check.h>
#include <fcntl.h>
#include <pty.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "base/log.h"

static char line[8192];

/* Runs log_write() with stderr in a file; its text is in line. journal: say that stderr is the journal's. */
static void
write_log(enum log_format format, bool journal, enum log_level level, const char *text)
{
	char path[] = "/tmp/zkq-log-XXXXXX", stream[64];
	int fd = mkstemp(path), saved = dup(STDERR_FILENO);
	struct stat stat;

	ck_assert_int_ge(fd, 0);
	ck_assert_int_eq(fstat(fd, &stat), 0);
	snprintf(stream, sizeof stream, "%ju:%ju", (uintmax_t)stat.st_dev, (uintmax_t)stat.st_ino + (journal ? 0 : 1));
	setenv("JOURNAL_STREAM", stream, 1);
	dup2(fd, STDERR_FILENO);
	log_open("zkq-test", LEVEL_INFO);
	log_set_format(format);
	log_write(level, "%s", text);
	log_flush();
	dup2(saved, STDERR_FILENO);
	close(saved);
	ssize_t len = pread(fd, line, sizeof line - 1, 0);
	ck_assert_int_ge(len, 0);
	line[len] = '\0';
	close(fd);
	unlink(path);
}

/* line is "2026-11-20T08:41:07.123Z" and rest. */
static void
is_stamped(const char *text, const char *rest)
{
	int year, month, day, hour, minute, second, ms, used = 0;

	ck_assert_int_eq(sscanf(text, "%4d-%2d-%2dT%2d:%2d:%2d.%3dZ%n", &year, &month, &day, &hour, &minute, &second,
			     &ms, &used),
	    7);
	ck_assert_int_eq(used, 24);
	ck_assert_str_eq(text + used, rest);
}

START_TEST(text_format)
{
	write_log(LOG_TEXT, false, LEVEL_INFO, "worker w1: starts");
	is_stamped(line, " zkq-test: worker w1: starts\n");
	write_log(LOG_TEXT, false, LEVEL_ERROR, "two\nlines \x1b[31m");
	is_stamped(line, " zkq-test: error: two\\x0alines \\x1b[31m\n");
	write_log(LOG_TEXT, false, LEVEL_DEBUG, "not wanted");
	ck_assert_str_eq(line, "");
}
END_TEST

START_TEST(journal_format)
{
	write_log(LOG_TEXT, true, LEVEL_ERROR, "worker w1: breaks");
	ck_assert_str_eq(line, "<3>worker w1: breaks\n");
	write_log(LOG_TEXT, true, LEVEL_WARNING, "x");
	ck_assert_str_eq(line, "<4>x\n");
	write_log(LOG_TEXT, true, LEVEL_INFO, "x");
	ck_assert_str_eq(line, "<6>x\n");
}
END_TEST

START_TEST(json_format)
{
	char wanted[256];

	write_log(LOG_JSON, true, LEVEL_WARNING, "say \"so\" \\ \x1b \xc3\xa9 \xff");
	ck_assert_int_eq(strncmp(line, "{\"time\":\"", 9), 0);
	snprintf(wanted, sizeof wanted,
	    "\",\"level\":\"warning\",\"program\":\"zkq-test\",\"pid\":%ld,"
	    "\"message\":\"say \\\"so\\\" \\\\ \\\\x1b \\\\xc3\\\\xa9 \\\\xff\"}\n",
	    (long)getpid());
	is_stamped(line + 9, wanted);
}
END_TEST

START_TEST(overlong_line_is_truncated)
{
	char text[4000];

	memset(text, '"', sizeof text - 1);
	text[sizeof text - 1] = '\0';
	write_log(LOG_JSON, false, LEVEL_INFO, text);
	size_t len = strlen(line);
	ck_assert_uint_gt(len, 1000);
	ck_assert_str_eq(line + len - 3, "\"}\n");
	ck_assert_ptr_eq(strchr(line, '\n'), line + len - 1);
}
END_TEST

START_TEST(formats)
{
	enum log_format format = LOG_TEXT;

	ck_assert(log_format_parse("json", &format));
	ck_assert_int_eq(format, LOG_JSON);
	ck_assert(!log_format_parse("xml", &format));
	ck_assert_int_eq(format, LOG_JSON);
	ck_assert(log_format_parse("text", &format));
	ck_assert_int_eq(format, LOG_TEXT);
}
END_TEST

/* ---- readers that stand still ---- */

#define MANY 40000 /* lines: more than a pipe and the log's memory hold */

/* Says that many lines; must not take long. */
static void
say_many(void)
{
	log_open("zkq-test", LEVEL_INFO);
	for (int i = 0; i < MANY; i++)
		log_info("line %d, which is long enough to fill whatever there is to be filled in good time", i);
	ck_assert_uint_gt(log_dropped(), 0);
	log_error("the last words");
}

/* Reads until all that were dropped have been told: those and the ones that came make all. */
static void
read_many(FILE *in)
{
	unsigned long long dropped = 0, more;
	int lines = 0, errors = 0;
	const char *at;

	while (dropped < log_dropped() && fgets(line, sizeof line, in)) {
		if (!(at = strstr(line, "warning: log: "))) {
			lines++;
		} else {
			ck_assert_int_eq(sscanf(at, "warning: log: %llu lines were dropped", &more), 1);
			dropped += more;
		}
		errors += strstr(line, "error: the last words") != NULL;
	}
	ck_assert_uint_eq(dropped, log_dropped());
	ck_assert_uint_eq((unsigned long long)lines + dropped, MANY + 1);
	ck_assert_int_eq(errors, 1);
}

START_TEST(unread_pipe_does_not_block)
{
	int ends[2];

	ck_assert_int_eq(pipe(ends), 0);
	dup2(ends[1], STDERR_FILENO);
	close(ends[1]);
	say_many();
	ck_assert_int_eq(fcntl(STDERR_FILENO, F_GETFL) & O_NONBLOCK, 0); /* it is not ours alone */
	read_many(fdopen(ends[0], "r"));
}
END_TEST

/* Ctrl-S, and Ctrl-Q later. */
START_TEST(terminal_is_stopped)
{
	struct termios raw;
	int master, slave;

	ck_assert_int_eq(openpty(&master, &slave, NULL, NULL, NULL), 0);
	tcgetattr(slave, &raw);
	raw.c_oflag &= ~(tcflag_t)OPOST;
	tcsetattr(slave, TCSANOW, &raw);
	dup2(slave, STDERR_FILENO);
	ck_assert_int_eq(write(master, "\x13", 1), 1);
	say_many();
	ck_assert_int_eq(write(master, "\x11", 1), 1);
	read_many(fdopen(master, "r"));
}
END_TEST

/* Another program that shares the pipe has made it non-blocking, which must not lose any lines. */
START_TEST(pipe_is_not_blocking)
{
	int ends[2], lines = 0;

	ck_assert_int_eq(pipe(ends), 0);
	fcntl(ends[1], F_SETFL, O_NONBLOCK);
	dup2(ends[1], STDERR_FILENO);
	close(ends[1]);
	log_open("zkq-test", LEVEL_INFO);
	for (int i = 0; i < 1000; i++)
		log_info("line %d, which is long enough to fill the pipe, and not what the log keeps in memory", i);
	FILE *in = fdopen(ends[0], "r");
	while (lines < 1000 && fgets(line, sizeof line, in))
		lines++;
	ck_assert_uint_eq(log_dropped(), 0);
}
END_TEST

START_TEST(disk_is_full)
{
	int full = open("/dev/full", O_WRONLY), saved = dup(STDERR_FILENO);

	dup2(full, STDERR_FILENO);
	log_open("zkq-test", LEVEL_INFO);
	log_info("lost");
	log_info("lost");
	log_flush();
	dup2(saved, STDERR_FILENO);
	ck_assert_uint_eq(log_dropped(), 2);
	write_log(LOG_TEXT, false, LEVEL_INFO, "there is room again");
	char *second = strchr(line, '\n') + 1;
	ck_assert_ptr_nonnull(strstr(line, "warning: log: 2 lines were dropped"));
	is_stamped(second, " zkq-test: there is room again\n");
}
END_TEST

/* An exiting process does not wait for a stalled reader, but flushes its last lines if the reader is active. */
START_TEST(exit_flushes_without_blocking)
{
	int ends[2], status;
	char last[4096];

	for (int reads = 0; reads < 2; reads++) {
		ck_assert_int_eq(pipe(ends), 0);
		pid_t pid = fork();
		if (pid == 0) {
			dup2(ends[1], STDERR_FILENO);
			if (reads) {
				log_open("zkq-test", LEVEL_INFO);
				log_error("the last words");
			} else {
				say_many();
			}
			exit(7);
		}
		close(ends[1]);
		ck_assert_int_eq(waitpid(pid, &status, 0), pid);
		ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == 7);
		ssize_t len = read(ends[0], last, sizeof last - 1);
		ck_assert_int_gt(len, 0);
		last[len] = '\0';
		ck_assert(!reads || strstr(last, "error: the last words\n"));
		close(ends[0]);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("log");
	TCase *all = tcase_create("all");

	tcase_add_test(all, text_format);
	tcase_add_test(all, journal_format);
	tcase_add_test(all, json_format);
	tcase_add_test(all, overlong_line_is_truncated);
	tcase_add_test(all, formats);
	tcase_add_test(all, unread_pipe_does_not_block);
	tcase_add_test(all, terminal_is_stopped);
	tcase_add_test(all, pipe_is_not_blocking);
	tcase_add_test(all, disk_is_full);
	tcase_add_test(all, exit_flushes_without_blocking);
	suite_add_tcase(suite, all);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed > 0;
}
