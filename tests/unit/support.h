/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a test adapt to the test tier and to the privileges of the process. */
#ifndef ZKQ_TESTS_SUPPORT_H
#define ZKQ_TESTS_SUPPORT_H

#include <grp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* True in the --all tier, which adds exhaustive variants. */
static inline bool
test_all(void)
{
	const char *value = getenv("ZKQ_TEST_ALL");

	return value && strcmp(value, "1") == 0;
}

static inline void
print_skipped(const char *test, const char *reason)
{
	fprintf(stderr, "SKIP: %s: %s\n", test, reason);
}

/* User ID 0 is not enough: root in a container can lack CAP_SETUID and CAP_SETGID, or a mapping for other users. */
static inline bool
can_switch_user(void)
{
	const int nobody = 65534;
	int status;

	if (geteuid() != 0)
		return false;
	pid_t pid = fork();
	if (pid == 0)
		_exit(setgroups(0, NULL) != 0 || setgid(nobody) != 0 || setuid(nobody) != 0);
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

#endif
