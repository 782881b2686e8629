/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unix_socket.c: the listening socket for --http-address=unix:PATH.
 */
#include "config.h"

#include "web/unix_socket.h"

#include <assert.h>
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/trusted_path.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define PREFIX "unix:"
#define SOCKET_TYPE (SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK)
/* zkq-web authenticates each request. A group would not help, because that of the server can read the access keys. */
#define SOCKET_MODE 0666

const char *
unix_socket_find_path(const char *address)
{
	return has_prefix(address, PREFIX) ? address + strlen(PREFIX) : NULL;
}

const char *
unix_socket_validate(const char *path)
{
	const struct sockaddr_un address = { 0 };

	if (path[0] != '/' || path[strlen(path) - 1] == '/')
		return "expected the absolute path of a socket, as in unix:/run/zkq-web/socket";
	return strlen(path) < sizeof address.sun_path ? NULL : "the path of a socket can have at most 107 bytes";
}

static bool
check_directory(const char *path, char *why, size_t why_size)
{
	char *copy = xstrdup(path);
	const enum trust trust = trusted_path_check_own(dirname(copy), why, why_size);

	free(copy);
	return trust == TRUST_OK;
}

/* Returns whether the address has a socket on which no server listens. */
static bool
is_stale(const struct sockaddr_un *address)
{
	struct stat status;

	if (lstat(address->sun_path, &status) != 0 || !S_ISSOCK(status.st_mode))
		return false;

	const int fd = socket(AF_UNIX, SOCKET_TYPE, 0);

	if (fd < 0)
		return false;

	const bool is_refused =
	    connect(fd, (const struct sockaddr *)address, sizeof *address) != 0 && errno == ECONNREFUSED;

	close(fd);
	return is_refused;
}

int
unix_socket_listen(const char *path, char *why, size_t why_size)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	assert(!unix_socket_validate(path));
	strcpy(address.sun_path, path);
	if (!check_directory(path, why, why_size))
		return -1;
	if (is_stale(&address))
		unlink(path);

	const int fd = socket(AF_UNIX, SOCKET_TYPE, 0);

	/* A full backlog makes the connect() of nginx fail at once, whereas TCP would retry. */
	if (fd >= 0 && bind(fd, (struct sockaddr *)&address, sizeof address) == 0 && chmod(path, SOCKET_MODE) == 0 &&
	    listen(fd, SOMAXCONN) == 0)
		return fd;
	snprintf(why, why_size, "%s", strerror(errno));
	if (fd >= 0)
		close(fd);
	return -1;
}
