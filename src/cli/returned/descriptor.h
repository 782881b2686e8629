/* SPDX-License-Identifier: Apache-2.0 */
/*
 * descriptor.h: helpers for the file descriptors of a delivery.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <unistd.h>

/* Closes fd unless it is negative, and preserves errno. */
static inline void
close_if_open(int fd)
{
	const int saved = errno;

	if (fd >= 0)
		close(fd);
	errno = saved;
}

/* Returns false with errno. Some file systems cannot sync, and report that with EINVAL, which is no error here. */
static inline bool
sync_file(int fd)
{
	return fsync(fd) == 0 || errno == EINVAL;
}
