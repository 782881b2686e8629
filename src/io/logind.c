/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logind.c: hides systemd-logind from pam_systemd; see logind.h.
 *
 * pam_systemd does nothing if access(2) fails for SEATS. Only a directory can be mounted on a directory, and
 * permissions do not stop root, so the cover is the /proc directory of a process that no longer exists.
 *
 * Our mounts remain peers of the host's (mount_namespaces(7)), so that a task can mount a disk for the whole machine.
 * But the cover must never propagate, or real logins would get no session. It is therefore put on a temporary base:
 *
 *     1. A child mounts SEATS on itself. This base appears in all namespaces, and changes nothing that they see.
 *     2. The parent makes its own copy of the base private, and mounts an anchor and /proc/CHILD on that.
 *     3. The child unmounts the base everywhere, even if the parent was killed. The kernel keeps the cover in place.
 */
#include "config.h"

#include "io/logind.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SEATS "/run/systemd/seats/"
#define PIN SEATS "pin"
#define BOOTED "/run/systemd/system/"    /* see sd_booted(3); installing systemd is enough to create SEATS */
#define LOCK_FILE "/run/zkq-logind.lock" /* not SEATS itself, which any user could keep locked */
#define STAGING "/proc"                  /* a mount point that always exists, and that the child does not need */

static const char *
describe_failure(const char *step, int error)
{
	static char text[100];

	snprintf(text, sizeof text, "%s: %s", step, strerror(error));
	return text;
}

/* Returns whether the root mount is shared or a slave, so that a copy of it also receives new mounts. */
static bool
root_propagates(void)
{
	FILE *file = fopen("/proc/self/mountinfo", "re");
	char *line = NULL, point[3], propagation[sizeof "shared:"];
	size_t size = 0;
	bool propagates = false;

	if (!file)
		return false;
	while (getline(&line, &size, file) > 0)
		if (sscanf(line, "%*s %*s %*s %*s %2s %*s %7s", point, propagation) == 2 && strcmp(point, "/") == 0)
			propagates = strcmp(propagation, "shared:") == 0 || strcmp(propagation, "master:") == 0;
	free(line);
	fclose(file);
	return propagates;
}

static bool
has_own_namespace(void)
{
	struct stat own, parent;
	char path[32];

	snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)getppid());
	return stat("/proc/self/ns/mnt", &own) == 0 && stat(path, &parent) == 0 && own.st_ino != parent.st_ino;
}

static bool
bind_mount(const char *source, const char *target)
{
	return mount(source, target, "none", MS_BIND, NULL) == 0;
}

static bool
make_private(const char *path)
{
	return mount("none", path, "none", MS_PRIVATE, NULL) == 0;
}

/*
 * Mounts SEATS on itself by way of a private mount. A direct bind mount would be a peer of /run, and unmounting it
 * would then also remove the covers of the workers that are already running.
 */
static bool
mount_base(void)
{
	if (unshare(CLONE_NEWNS) != 0 || !make_private(STAGING))
		return false;
	return bind_mount(SEATS, STAGING) && make_private(STAGING) && bind_mount(STAGING, SEATS);
}

/* Runs in the child. Sends 0 or an errno value, and keeps the base mounted until the parent closes the socket. */
static _Noreturn void
hold_base(int parent_fd)
{
	sigset_t all;
	char byte;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	setsid(); /* survive a SIGKILL for the parent's process group */
	const int error = mount_base() ? 0 : errno;
	send(parent_fd, &error, sizeof error, MSG_NOSIGNAL);
	recv(parent_fd, &byte, sizeof byte, 0);
	if (!error)
		umount2(SEATS, MNT_DETACH);
	_exit(0);
}

/*
 * An unmount that propagates from a copy of /run, as when a chroot is dismantled, would remove the cover. It spares a
 * mount that has another below it, so the cover is put on such a mount.
 */
static bool
mount_anchor(void)
{
	return mount("zkq", SEATS, "tmpfs", 0, "mode=755,size=4k") == 0 && mkdir(PIN, 0755) == 0 &&
	    bind_mount("/proc/sys", PIN) && make_private(PIN);
}

static const char *
mount_cover(pid_t child, int child_fd)
{
	char cover[32];
	int error;

	if (recv(child_fd, &error, sizeof error, 0) != sizeof error)
		error = ECHILD;
	if (error)
		return describe_failure("mount", error);
	if (unshare(CLONE_NEWNS) != 0)
		return describe_failure("unshare", errno);
	snprintf(cover, sizeof cover, "/proc/%d", (int)child);
	/* EINVAL means that the base has not propagated. Then /run is not shared, and the cover needs no base. */
	if ((!make_private(SEATS) && errno != EINVAL) || !mount_anchor() || !bind_mount(cover, SEATS))
		return describe_failure("mount", errno);
	return NULL;
}

static const char *
cover_seats(void)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
		return describe_failure("socketpair", errno);
	const pid_t child = fork();
	if (child == 0) {
		close(ends[0]);
		hold_base(ends[1]);
	}
	close(ends[1]);
	const char *failure = child < 0 ? describe_failure("fork", errno) : mount_cover(child, ends[0]);
	close(ends[0]);
	if (child > 0)
		waitpid(child, NULL, 0);
	if (!failure && access(SEATS, F_OK) == 0)
		return SEATS " is still accessible";
	return failure;
}

const char *
logind_hide(void)
{
	if (access(BOOTED, F_OK) != 0 || access(SEATS, F_OK) != 0)
		return NULL;
	/* Do not cut tasks off from later mounts that they would otherwise see. */
	if (!root_propagates() && !has_own_namespace())
		return "/ is not a shared mount";

	/* Without the lock, a worker could use another's base, and lose it just before it mounts the cover. */
	const int lock = open(LOCK_FILE, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (lock < 0)
		return describe_failure(LOCK_FILE, errno);
	const char *failure = flock(lock, LOCK_EX) == 0 ? cover_seats() : describe_failure(LOCK_FILE, errno);
	close(lock);
	return failure;
}
