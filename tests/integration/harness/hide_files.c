/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imitates a kernel that lacks some cgroup files: openat() fails for those named in $ZKQ_TEST_HIDDEN_FILES. This file
 * is linked into a unit test, and preloaded by oldkernel.py.
 */
#include <errno.h>
#include <linux/fcntl.h> /* unlike fcntl.h, does not redefine openat() */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

long syscall(long number, ...);
int openat(int directory, const char *path, int flags, ...);
int openat64(int directory, const char *path, int flags, ...) __attribute__((alias("openat")));

int
openat(int directory, const char *path, int flags, ...)
{
	const char *hidden = getenv("ZKQ_TEST_HIDDEN_FILES"), *name = strstr(path, "cgroup.");
	va_list arguments;

	if (hidden && name && strstr(hidden, name)) {
		errno = ENOENT;
		return -1;
	}
	va_start(arguments, flags);
	const int mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, int) : 0;
	va_end(arguments);
	return (int)syscall(SYS_openat, directory, path, flags | O_LARGEFILE, mode);
}
