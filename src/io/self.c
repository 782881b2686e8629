/* SPDX-License-Identifier: Apache-2.0 */
/*
 * self.c: the executable, privileges and resource limits of the current process.
 */
#include "config.h"

#include "io/self.h"

#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/cgroup.h"

#define FIRST_PID_NAMESPACE 4026531836UL /* the kernel's PROC_PID_INIT_INO */

const char *
self_program(void)
{
	static char path[PATH_MAX];
	struct stat named, own;

	/* Under valgrind, /proc/self/exe is valgrind itself, but readlink() is intercepted and returns our own path. */
	ssize_t len = readlink("/proc/self/exe", path, sizeof path - 1);
	if (len <= 0)
		return "/proc/self/exe";
	path[len] = '\0';
	if (stat(path, &named) == 0 && stat("/proc/self/exe", &own) == 0 &&
	    (named.st_dev != own.st_dev || named.st_ino != own.st_ino) && !strstr(path, " (deleted)"))
		return path;
	return "/proc/self/exe";
}

bool
self_outdated(const char *path)
{
	struct stat installed, own;

	/* Compare inodes, because the path in /proc is wrong if the file was opened in another mount namespace. */
	return path[0] == '/' && stat(path, &installed) == 0 && stat("/proc/self/exe", &own) == 0 &&
	    (installed.st_dev != own.st_dev || installed.st_ino != own.st_ino);
}

void
self_set_undumpable(void)
{
	prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
}

#define NO_GROUP 65534 /* "nogroup" or "nobody", which by convention owns no files */

/* Returns NULL, or the reason for the failure. */
static const char *
switch_user(const char *user, bool with_groups)
{
	errno = 0;
	const struct passwd *account = getpwnam(user);

	if (!account)
		return errno && errno != ENOENT ? strerror(errno) : "no such user; create it with useradd -r";
	const gid_t gid = with_groups ? account->pw_gid : NO_GROUP;

	/* Change the user id last, because changing the groups requires root. */
	if ((with_groups ? initgroups(user, gid) : setgroups(0, NULL)) != 0 || setresgid(gid, gid, gid) != 0 ||
	    setresuid(account->pw_uid, account->pw_uid, account->pw_uid) != 0)
		return strerror(errno);
	return NULL;
}

const char *
self_drop_privileges(const char *user, bool with_groups)
{
	const char *why = geteuid() == 0 ? switch_user(user, with_groups) : NULL;

	prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	self_set_undumpable();
	return why;
}

void
self_set_name(const char *name)
{
	prctl(PR_SET_NAME, name);
}

void
self_host(char *buffer, size_t size)
{
	struct stat space;

	if (gethostname(buffer, size) != 0)
		snprintf(buffer, size, "localhost");
	buffer[size - 1] = '\0';
	size_t len = strlen(buffer);
	if (stat("/proc/self/ns/pid", &space) == 0 && (unsigned long)space.st_ino != FIRST_PID_NAMESPACE)
		snprintf(buffer + len, size - len, ":%lu", (unsigned long)space.st_ino);
}

int
self_max_open_files(void)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT_MAX ? INT_MAX : (int)limit.rlim_cur;
}

static pid_t owner; /* the process whose limits are reported; 0 = this one */

void
self_use_limits_of(pid_t pid)
{
	owner = pid;
	cgroup_use_process(pid);
}

int
self_cpus(void)
{
	uint64_t allowed = cgroup_cpus();
	long online = sysconf(_SC_NPROCESSORS_ONLN);
	cpu_set_t set;

	if (sched_getaffinity(owner, sizeof set, &set) == 0 && CPU_COUNT(&set) > 0)
		online = CPU_COUNT(&set);
	if (allowed && allowed < (uint64_t)online)
		online = (long)allowed;
	return online > 0 ? (int)online : 1;
}

uint64_t
self_memory(void)
{
	uint64_t allowed = cgroup_memory();
	long pages = sysconf(_SC_PHYS_PAGES), size = sysconf(_SC_PAGESIZE);
	uint64_t physical = pages > 0 && size > 0 ? (uint64_t)pages * (uint64_t)size : 0;

	return allowed && (allowed < physical || !physical) ? allowed : physical;
}
