/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.c: the handshake between a runner and a separately started coordinator; see attach.h.
 */
#include "config.h"

#include "workerd/common/attach.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/trusted_path.h"
#include "core/util/alloc.h"
#include "daemon/helper.h"
#include "io/clock.h"
#include "io/descriptors.h"
#include "io/process.h"
#include "io/self.h"
#include "workerd/common/processes.h"

#define WAIT_MS 10000 /* how long a coordinator waits for the runner to start, or for its predecessor to exit */
#define RETRY_US 50000
#define REPLY_TIMEOUT_S 5 /* timeout for the runner's reply, which normally takes microseconds */
#define WHY_SIZE 200
#define PASSED_FDS (1 + ATTACH_SOCKETS) /* the runner's executable and the sockets */

extern char **environ;

static bool
set_socket_path(struct sockaddr_un *address, const char *path)
{
	*address = (struct sockaddr_un){ .sun_family = AF_UNIX };
	if (strlen(path) >= sizeof address->sun_path) {
		errno = ENAMETOOLONG;
		return false;
	}
	strcpy(address->sun_path, path);
	return true;
}

/* Returns a connected socket, or -1 with errno. */
static int
connect_to_runner(const struct sockaddr_un *address)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd >= 0 && connect(fd, (const struct sockaddr *)address, sizeof *address) != 0) {
		int error = errno;
		close(fd);
		errno = error;
		return -1;
	}
	return fd;
}

/* ---- runner ---- */

/* The uid of WORKER_USER if the runner is root. It is looked up only once, because the user database may be slow. */
static uid_t allowed_uid = (uid_t)-1;
static struct process last_peer; /* the coordinator that attached last; pid 0 = unknown */

/* Root removes, creates and chowns the socket by name, so no other user may control its directory. */
static bool
check_socket_directory(const char *path, char *why, size_t why_size)
{
	const char *slash = strrchr(path, '/');
	char directory[PATH_MAX];

	snprintf(directory, sizeof directory, "%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
	return trusted_path_check(directory, why, why_size) == TRUST_OK;
}

int
attach_listen(const char *path, const char **why)
{
	static char reason[1024];
	struct sockaddr_un address;
	struct stat old;
	const struct passwd *user = geteuid() == 0 ? getpwnam(WORKER_USER) : NULL;

	if (!check_socket_directory(path, reason, sizeof reason)) {
		*why = reason;
		return -1;
	}
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (user)
		allowed_uid = user->pw_uid;
	if (fd < 0 || !set_socket_path(&address, path))
		goto failed;
	int other = connect_to_runner(&address);
	if (other >= 0) {
		close(other);
		errno = EADDRINUSE;
		goto failed;
	}
	if (errno == ECONNREFUSED && lstat(path, &old) == 0 && S_ISSOCK(old.st_mode))
		unlink(path);
	/* On Linux, fchmod() before bind() sets the mode with which the socket file is created. */
	if (fchmod(fd, 0600) == 0 && bind(fd, (const struct sockaddr *)&address, sizeof address) == 0 &&
	    (!user || lchown(path, user->pw_uid, user->pw_gid) == 0) && listen(fd, 8) == 0)
		return fd;
failed:
	*why = strerror(errno);
	if (fd >= 0)
		close(fd);
	return -1;
}

static bool
send_program(int fd, const int sockets[ATTACH_SOCKETS])
{
	int fds[PASSED_FDS] = { open(self_program(), O_PATH | O_CLOEXEC), sockets[0], sockets[1] };

	if (fds[0] < 0)
		return false;
	bool sent = descriptors_send(fd, fds, PASSED_FDS);
	close(fds[0]);
	return sent;
}

int
attach_accept(int listener, const char *refusal, const int sockets[ATTACH_SOCKETS], pid_t *peer)
{
	int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
	struct ucred peer_cred;
	socklen_t len = sizeof peer_cred;

	if (fd < 0)
		return -1;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer_cred, &len) != 0 ||
	    (peer_cred.uid != 0 && peer_cred.uid != geteuid() && peer_cred.uid != allowed_uid))
		refusal = "only root and the user " WORKER_USER " may attach";
	if (!refusal && send_program(fd, sockets)) {
		*peer = peer_cred.pid;
		if (!process_read(peer_cred.pid, &last_peer))
			last_peer.pid = 0;
		return fd;
	}
	if (!refusal)
		refusal = "the runner cannot pass its executable to the coordinator";
	/* A failed send can be ignored: the peer still sees that the connection is closed. */
	ssize_t sent = send(fd, refusal, strlen(refusal), MSG_NOSIGNAL | MSG_DONTWAIT);
	(void)sent;
	close(fd);
	return -1;
}

bool
attach_kill_peer(void)
{
	struct process now;

	return process_read(last_peer.pid, &now) && now.start == last_peer.start && kill(now.pid, SIGKILL) == 0;
}

/* ---- coordinator ---- */

pid_t
attach_peer(int fd)
{
	struct ucred peer_cred;
	socklen_t len = sizeof peer_cred;

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer_cred, &len) == 0 ? peer_cred.pid : 0;
}

/* The coordinator executes the program that it receives, so the sender must be root or its own user. */
static bool
check_runner(int fd, char why[WHY_SIZE])
{
	struct ucred peer_cred = { .uid = (uid_t)-1 };
	socklen_t len = sizeof peer_cred;

	getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer_cred, &len);
	snprintf(why, WHY_SIZE, "the socket is served by user %u, not by root or this user", (unsigned)peer_cred.uid);
	return peer_cred.uid == 0 || peer_cred.uid == geteuid();
}

/* Receives the runner's executable and sockets. Returns false with the runner's refusal or an error message in why. */
static bool
receive_program(int fd, int fds[DESCRIPTORS_MAX], char why[WHY_SIZE])
{
	struct timeval limit = { .tv_sec = REPLY_TIMEOUT_S };

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
	fds[0] = -1;
	ssize_t len = descriptors_receive(fd, why, WHY_SIZE - 1, fds);
	if (fds[0] >= 0)
		return true;
	why[len > 0 ? len : 0] = '\0';
	if (!why[0])
		strcpy(why, len < 0 ? "the runner is not responding" : "the runner closed the connection");
	return false;
}

static void
exec_program(int fd, const int fds[PASSED_FDS], const char *argument, char **argv)
{
	char path[32];
	size_t count = 0;

	while (argv[count])
		count++;
	char **list = xcalloc(count + 2, sizeof *list);
	list[0] = argv[0];
	list[1] = (char *)argument;
	memcpy(list + 2, argv + 1, count * sizeof *list);
	/*
	 * Duplicate the descriptors to higher numbers first, so that dup2() does not overwrite one that is still
	 * needed.
	 */
	int program = fcntl(fds[0], F_DUPFD_CLOEXEC, HELPER_EXTRA + 1);
	int keeper = fcntl(fds[1], F_DUPFD_CLOEXEC, HELPER_EXTRA + 1);
	int watchdog = fcntl(fds[2], F_DUPFD_CLOEXEC, HELPER_EXTRA + 1);
	int runner = fcntl(fd, F_DUPFD_CLOEXEC, HELPER_EXTRA + 1);
	snprintf(path, sizeof path, "/proc/self/fd/%d", program);
	if (program >= 0 && dup2(runner, HELPER_SOCKET) >= 0 && dup2(keeper, HELPER_LISTENER) >= 0 &&
	    (fds[2] < 0 || dup2(watchdog, HELPER_EXTRA) >= 0))
		execve(path, list, environ);
	free(list);
}

int
attach_exec(const char *path, const char *argument, char **argv)
{
	const int64_t until_ms = clock_boot_ms() + WAIT_MS;
	struct sockaddr_un address;
	char why[WHY_SIZE] = "";

	if (!set_socket_path(&address, path)) {
		log_error("coordinator: --attach: %s: %s", path, strerror(errno));
		return EXIT_USAGE;
	}
	do {
		int fd = connect_to_runner(&address), fds[DESCRIPTORS_MAX] = { -1, -1, -1 };

		if (fd < 0)
			strcpy(why, strerror(errno));
		if (fd >= 0 && check_runner(fd, why) && receive_program(fd, fds, why)) {
			exec_program(fd, fds, argument, argv);
			log_error("coordinator: cannot execute the program of the runner at %s: %s", path,
			    strerror(errno));
			return EXIT_SYSTEM;
		}
		if (fd >= 0)
			close(fd);
		usleep(RETRY_US);
	} while (clock_boot_ms() < until_ms);
	log_error("coordinator: no runner to attach to at %s: %s; see journalctl -u zkq-runner", path, why);
	return EXIT_UNAVAILABLE;
}
