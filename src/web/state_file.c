/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state_file.c: finds and writes the files in the state directory.
 */
#include "config.h"

#include "web/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/util/alloc.h"

char *
state_file_path(const char *name)
{
	const char *service = getenv("STATE_DIRECTORY"), *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");

	if (service)
		return xasprintf("%s/%s", service, name);
	if (state && *state)
		return xasprintf("%s/zkq/%s", state, name);
	return xasprintf("%s/.local/state/zkq/%s", home ? home : "", name);
}

int
state_file_write(const char *path, const char *line, bool replace)
{
	char *temporary = xasprintf("%s.XXXXXX", path);

	for (char *slash = temporary; (slash = strchr(slash + 1, '/')); *slash = '/') {
		*slash = '\0';
		mkdir(temporary, 0700);
	}
	const int fd = mkostemp(temporary, O_CLOEXEC);
	bool ok = fd >= 0 && dprintf(fd, "%s\n", line) >= 0 && fsync(fd) == 0;
	if (ok && replace)
		ok = rename(temporary, path) == 0;
	else if (ok)
		ok = link(temporary, path) == 0 || errno == EEXIST;
	const int error = ok ? 0 : errno;
	if (fd >= 0) {
		close(fd);
		unlink(temporary);
	}
	free(temporary);
	return error;
}
