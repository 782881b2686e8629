/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes every system call used for task output and for a daemon's small files fail, once and permanently, with each
 * possible error. The output must be counted exactly and its tail kept, each file must be complete or reported as
 * incomplete, and a small file must have either its old or its new content.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "io/capture.h"
#include "io/directory.h"
#include "io/timestamps.h"

enum call {
	MKDIR,
	MKDIRAT,
	OPEN,
	OPENAT,
	UNLINKAT,
	WRITE,
	CLOSE,
	FTRUNCATE,
	RENAMEAT,
	READ,
	PIPE2,
	FCNTL,
	PREAD,
	STATX,
	CALLS
};

#define SHORT (-1) /* instead of an error: half of the bytes are written, as on a disk that becomes full */

static enum call failing = CALLS;    /* CALLS: none */
static int number, at, seen, failed; /* errno; which of them; how many there were; how many failed */
static bool ever;

static bool
fails(enum call call)
{
	if (call != failing || ++seen < at || (seen > at && !ever))
		return false;
	failed++;
	errno = number;
	return true;
}

int __real_mkdir(const char *path, mode_t mode);
int __wrap_mkdir(const char *path, mode_t mode);
int
__wrap_mkdir(const char *path, mode_t mode)
{
	return fails(MKDIR) ? -1 : __real_mkdir(path, mode);
}
int __real_mkdirat(int fd, const char *path, mode_t mode);
int __wrap_mkdirat(int fd, const char *path, mode_t mode);
int
__wrap_mkdirat(int fd, const char *path, mode_t mode)
{
	return fails(MKDIRAT) ? -1 : __real_mkdirat(fd, path, mode);
}
int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);
int
__wrap_open(const char *path, int flags, ...)
{
	return fails(OPEN) ? -1 : __real_open(path, flags);
}
int __real_openat(int fd, const char *path, int flags, ...);
int __wrap_openat(int fd, const char *path, int flags, ...);
int
__wrap_openat(int fd, const char *path, int flags, ...)
{
	return fails(OPENAT) ? -1 : __real_openat(fd, path, flags, 0600);
}
int __real_unlinkat(int fd, const char *path, int flags);
int __wrap_unlinkat(int fd, const char *path, int flags);
int
__wrap_unlinkat(int fd, const char *path, int flags)
{
	return fails(UNLINKAT) ? -1 : __real_unlinkat(fd, path, flags);
}
ssize_t __real_write(int fd, const void *data, size_t len);
ssize_t __wrap_write(int fd, const void *data, size_t len);
ssize_t
__wrap_write(int fd, const void *data, size_t len)
{
	if (!fails(WRITE))
		return __real_write(fd, data, len);
	if (number != SHORT)
		return -1;
	errno = 0;
	return __real_write(fd, data, len / 2);
}
int __real_close(int fd);
int __wrap_close(int fd);
int
__wrap_close(int fd)
{
	bool wrong = fails(CLOSE); /* it is closed all the same */
	int done = __real_close(fd);

	errno = wrong ? number : errno;
	return wrong ? -1 : done;
}
int __real_ftruncate(int fd, off_t len);
int __wrap_ftruncate(int fd, off_t len);
int
__wrap_ftruncate(int fd, off_t len)
{
	return fails(FTRUNCATE) ? -1 : __real_ftruncate(fd, len);
}
int __real_renameat(int from_fd, const char *from, int to_fd, const char *to);
int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to);
int
__wrap_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	return fails(RENAMEAT) ? -1 : __real_renameat(from_fd, from, to_fd, to);
}
ssize_t __real_read(int fd, void *data, size_t len);
ssize_t __wrap_read(int fd, void *data, size_t len);
ssize_t
__wrap_read(int fd, void *data, size_t len)
{
	return fails(READ) ? -1 : __real_read(fd, data, len);
}
int __real_pipe2(int ends[2], int flags);
int __wrap_pipe2(int ends[2], int flags);
int
__wrap_pipe2(int ends[2], int flags)
{
	return fails(PIPE2) ? -1 : __real_pipe2(ends, flags);
}
int __real_fcntl(int fd, int command, ...);
int __wrap_fcntl(int fd, int command, void *arg);
int
__wrap_fcntl(int fd, int command, void *arg)
{
	return fails(FCNTL) ? -1 : __real_fcntl(fd, command, arg);
}

ssize_t __real_pread(int fd, void *data, size_t len, off_t offset);
ssize_t __wrap_pread(int fd, void *data, size_t len, off_t offset);
ssize_t
__wrap_pread(int fd, void *data, size_t len, off_t offset)
{
	return fails(PREAD) ? -1 : __real_pread(fd, data, len, offset);
}
int __real_statx(int fd, const char *path, int flags, unsigned mask, struct statx *stat);
int __wrap_statx(int fd, const char *path, int flags, unsigned mask, struct statx *stat);
int
__wrap_statx(int fd, const char *path, int flags, unsigned mask, struct statx *stat)
{
	return fails(STATX) ? -1 : __real_statx(fd, path, flags, mask, stat);
}

/* While calls fail: the checks take memory, too. */
#define CHECK(condition) \
	do { \
		enum call was = failing; \
		bool right = (condition); \
		failing = CALLS; \
		ck_assert_msg(right, "%s: call %d, number %d", #condition, was, at); \
		failing = was; \
	} while (0)

static const struct {
	enum call call;
	int errors[6];
	bool once_only; /* for ever it would mean another thing than an error */
} calls[] = {
	{ MKDIR, { ENOSPC, EIO, EROFS }, false },
	{ MKDIRAT, { ENOSPC, EIO, EROFS, EACCES }, false },
	{ OPEN, { EMFILE, ENFILE, EIO }, false },
	{ OPENAT, { EMFILE, ENFILE, ENOSPC, EIO, EINTR, EACCES }, false },
	{ UNLINKAT, { EIO, EROFS }, false },
	{ WRITE, { ENOSPC, EIO, EDQUOT, EFBIG, SHORT }, false },
	{ WRITE, { EINTR }, true },
	{ CLOSE, { EIO, ENOSPC, EDQUOT }, false },
	{ FTRUNCATE, { EIO, EROFS }, false },
	{ RENAMEAT, { ENOSPC, EIO, EXDEV }, false },
	{ READ, { EINTR, EAGAIN }, true },
	{ PIPE2, { EMFILE, ENFILE }, false },
	{ FCNTL, { EINVAL, ENOLCK }, false },
	{ PREAD, { EIO }, false },
	{ STATX, { EIO, ENOSYS }, false },
};

static char dir[32];
static int top;
static struct event_base *base;
static long failures;

static void
setup(void)
{
	/* Thousands of files are made and removed. */
	strcpy(dir, access("/dev/shm", W_OK) == 0 ? "/dev/shm/zkq-disk-XXXXXX" : "/tmp/zkq-disk-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(dir));
	top = __real_open(dir, O_RDONLY | O_DIRECTORY);
	base = event_base_new();
}

static void
teardown(void)
{
	__real_close(top);
	rmdir(dir);
	event_base_free(base);
}

/* ---- the output of a task ---- */

#define HEAD 600
#define END 100
#define TAIL 40

static const char *const files[] = { "t/1.stdout", "t/1.stderr", "t/1.stdout.times", "t/1.stderr.times" };

static void
put(const struct capture *capture, enum capture_stream stream, const char *text, size_t len)
{
	CHECK(__real_write(capture_fd(capture, stream), text, len) == (ssize_t)len);
	event_base_loop(base, EVLOOP_NONBLOCK);
}

/* The file must be what it says: in full, or a part and no more lost than was told. */
static void
check_file(const char *name, const char *text, size_t len, const struct capture_result *result)
{
	static char content[4096];
	int fd = __real_openat(top, name, O_RDONLY);
	ssize_t got = fd >= 0 ? __real_read(fd, content, sizeof content) : 0;

	if (fd >= 0)
		__real_close(fd);
	ck_assert_int_ge(got, 0);
	if (result->complete)
		ck_assert((size_t)got == len && memcmp(content, text, len) == 0);
	size_t same = (size_t)got < HEAD ? (size_t)got : HEAD < len ? HEAD : len;
	ck_assert_msg(same <= len && memcmp(content, text, same) == 0, "%s: not what the task wrote", name);
	ck_assert_uint_ge((uint64_t)got + result->dropped, len);
}

/*
 * Standard output is too long, standard error is not; the files of an earlier run are in the way. False when none
 * failed.
 */
static bool
capture_with(bool files_in_the_way)
{
	static char text[2000];
	struct capture_conf conf = { .logs_fd = top,
		.subdirectory = "t",
		.prefix = "1",
		.head_bytes = HEAD,
		.end_bytes = END,
		.tail_bytes = TAIL };
	struct capture_result result;
	enum call call = failing;

	for (size_t i = 0; i < sizeof text; i++)
		text[i] = (char)('a' + i % 23);
	if (files_in_the_way) {
		__real_mkdirat(top, "t", 0700);
		for (size_t i = 0; i < sizeof files / sizeof *files; i++)
			__real_close(__real_openat(top, files[i], O_CREAT | O_WRONLY, 0600));
	}
	failed = seen = 0;
	struct capture *capture = capture_new(base, &conf);
	if (!capture) {
		CHECK(failed && errno == number);
	} else {
		put(capture, CAPTURE_STDOUT, text, 500);
		put(capture, CAPTURE_STDERR, text, 300);
		put(capture, CAPTURE_STDOUT, text + 500, sizeof text - 500);
		capture_finish(capture, &result);
		failing = CALLS;
		/* What the task wrote does not depend on any disk. */
		ck_assert_uint_eq(result.bytes[CAPTURE_STDOUT], sizeof text);
		ck_assert_uint_eq(result.bytes[CAPTURE_STDERR], 300);
		ck_assert_uint_eq(result.tail_len, TAIL);
		ck_assert(memcmp(result.tail ? result.tail : "", text + sizeof text - TAIL, result.tail_len) == 0);
		ck_assert(!result.complete && result.dropped >= sizeof text - HEAD - END); /* by the quota */
		ck_assert(result.error == 0 || (failed && (result.error == number || number == SHORT)));
		if (failed && (number == EINTR || number == EAGAIN) && (call == WRITE || call == READ))
			ck_assert_int_eq(result.error, 0);
		else if (failed && ever && at == 1 && (call == OPENAT || call == WRITE || call == CLOSE))
			ck_assert_int_ne(result.error, 0);
		check_file("t/1.stdout", text, sizeof text, &result);
		/* Alone it would be complete, unless a failure is told. */
		if (!result.error)
			ck_assert_uint_eq(result.dropped, sizeof text - HEAD - END);
		result.complete = !result.error;
		check_file("t/1.stderr", text, 300, &result);
		capture_free(capture);
	}
	failing = call;
	for (size_t i = 0; i < sizeof files / sizeof *files; i++)
		__real_unlinkat(top, files[i], 0);
	__real_unlinkat(top, "t", AT_REMOVEDIR);
	failures += failed;
	return failed > 0;
}

/* Calls try for each failure of each call, from the first to the one that is not made any more. */
static void
each_failure(bool (*try)(bool variant), bool variant)
{
	failing = CALLS;
	failures = 0;
	try(variant);
	for (size_t i = 0; i < sizeof calls / sizeof *calls; i++)
		for (int k = 0; k < 6 && calls[i].errors[k]; k++)
			for (int always = 0; always < (calls[i].once_only ? 1 : 2); always++) {
				ever = always;
				number = calls[i].errors[k];
				for (at = 1;; at++) {
					failing = calls[i].call;
					bool some = try(variant);
					failing = CALLS;
					ck_assert_int_lt(at, 100);
					if (!some)
						break;
				}
			}
	ck_assert_int_gt(failures, 0);
}

START_TEST(output_capture_survives_failures)
{
	each_failure(capture_with, _i);
	printf("output: %ld calls failed\n", failures);
}
END_TEST

/* ---- small files ---- */

static void
content_is(const char *text)
{
	char content[256];
	int fd = __real_openat(top, "small", O_RDONLY);

	ck_assert_int_ge(fd, 0);
	ssize_t len = __real_read(fd, content, sizeof content - 1);
	__real_close(fd);
	ck_assert_int_ge(len, 0);
	content[len] = '\0';
	ck_assert_str_eq(content, text);
}

static bool
replace(bool leftover)
{
	static const char old[] = "the old text\n", new[] = "a new text, which is longer\n";
	enum call call = failing;
	char content[256];

	failing = CALLS;
	ck_assert_int_eq(directory_write(top, "small", old), 0);
	if (leftover)
		__real_close(__real_openat(top, "small.new", O_CREAT | O_WRONLY, 0600));
	failing = call;
	failed = seen = 0;
	errno = 0;
	int done = directory_write(top, "small", new), error = errno;
	failing = CALLS;
	ck_assert_msg(done == 0 || (failed && (error == number || (number == SHORT && error == EIO))),
	    "call %d, number %d: errno %d", call, at, error);
	ck_assert(done != 0 || call != CLOSE || !failed); /* who says so has not kept it */
	content_is(done == 0 ? new : old);
	failing = call;
	int writing = failed;
	int len = directory_read(top, "small", content, sizeof content);
	error = errno;
	failing = CALLS;
	ck_assert(len < 0 ? failed > writing || ever : strcmp(content, done == 0 ? new : old) == 0);
	__real_unlinkat(top, "small", 0);
	__real_unlinkat(top, "small.new", 0);
	failing = call;
	failures += failed;
	return failed > 0;
}

START_TEST(small_file_is_replaced_atomically)
{
	each_failure(replace, _i);
	printf("small file: %ld calls failed\n", failures);
}
END_TEST

/* Folders are opened and locked, or it is told why not. */
static bool
folders(bool there)
{
	char path[256];
	int holder = -1, fd, below = -1;
	enum call call = failing;

	snprintf(path, sizeof path, "%s/a/b", dir);
	if (there) {
		__real_mkdirat(top, "a", 0700);
		__real_mkdirat(top, "a/b", 0700);
	}
	failed = seen = 0;
	fd = directory_open(path);
	CHECK(fd >= 0 || (failed && errno == number));
	if (fd >= 0) {
		below = directory_open_below(fd, "c");
		CHECK(below >= 0 || (failed && errno == number));
		int locked = directory_lock(fd, &holder);
		CHECK(locked == 0 || (failed && locked < 0 && errno == number));
		__real_close(fd);
	}
	if (below >= 0)
		__real_close(below);
	failing = CALLS;
	__real_unlinkat(top, "a/b/lock", 0);
	__real_unlinkat(top, "a/b/c", AT_REMOVEDIR);
	__real_unlinkat(top, "a/b", AT_REMOVEDIR);
	__real_unlinkat(top, "a", AT_REMOVEDIR);
	failing = call;
	failures += failed;
	return failed > 0;
}

START_TEST(directory_operations_survive_failures)
{
	each_failure(folders, _i);
	printf("folders: %ld calls failed\n", failures);
}
END_TEST

/* ---- when output came ---- */

/* What is told of a byte is right, or that it is not known. */
static bool
times(bool with_marks)
{
	static const struct timestamp_mark marks[] = { { 0, 1000 }, { 3, 2000 }, { 6, 3000 } };
	enum call call = failing;

	failing = CALLS;
	__real_mkdirat(top, "t", 0700);
	int fd = __real_openat(top, "t/1.stdout", O_CREAT | O_RDWR, 0600);
	ck_assert_int_eq(__real_write(fd, "one\ntwo\n", 8), 8);
	int file = with_marks ? __real_openat(top, "t/1.stdout.times", O_CREAT | O_WRONLY, 0600) : -1;
	ck_assert(!with_marks || __real_write(file, marks, 2 * sizeof *marks) == 2 * sizeof *marks);
	int64_t now_s = time(NULL);
	failing = call;
	failed = seen = 0;
	struct timestamps *read = timestamps_open(top, "t", "1.stdout", fd);
	CHECK(read || failed);
	for (uint64_t byte = 0; read && byte < 8; byte++) {
		if (byte == 4 && with_marks) /* the rest has only come now */
			CHECK(__real_write(file, &marks[2], sizeof *marks) == sizeof *marks);
		if (byte % 4 == 0)
			timestamps_refresh(read);
		int64_t told = timestamps_time(read, byte);
		/* A file of marks that cannot be opened is as none: then it is the time when the file was made. */
		bool made = told / 1000 >= now_s - 60 && told / 1000 <= now_s + 1 &&
		    (!with_marks || (failed && call == OPENAT));
		CHECK(made || (with_marks && told == marks[byte / 3].value) || (told == 0 && (failed || !with_marks)));
	}
	timestamps_close(read);
	failing = CALLS;
	__real_close(fd);
	__real_close(file);
	__real_unlinkat(top, "t/1.stdout", 0);
	__real_unlinkat(top, "t/1.stdout.times", 0);
	__real_unlinkat(top, "t", AT_REMOVEDIR);
	failing = call;
	failures += failed;
	return failed > 0;
}

START_TEST(timestamps_survive_failures)
{
	each_failure(times, _i);
	printf("times: %ld calls failed\n", failures);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("disk");
	TCase *tcase = tcase_create("disk");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_set_timeout(tcase, 30);
	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_loop_test(tcase, output_capture_survives_failures, 0, 2);
	tcase_add_loop_test(tcase, small_file_is_replaced_atomically, 0, 2);
	tcase_add_loop_test(tcase, directory_operations_survive_failures, 0, 2);
	tcase_add_loop_test(tcase, timestamps_survive_failures, 0, 2);
	srunner_run_all(runner, CK_NORMAL);
	int wrong = srunner_ntests_failed(runner);
	srunner_free(runner);
	return wrong != 0;
}
