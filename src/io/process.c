/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process.c: inspects other processes through /proc.
 */
#include "config.h"

#include "io/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io/clock.h"
#include "io/directory.h"

#define UUID_LEN 36
#define DIGITS "0123456789"

bool
process_read(pid_t pid, struct process *process)
{
	char path[64], text[1024];
	int parent, group, session;
	unsigned long long start;

	snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	if (directory_read(AT_FDCWD, path, text, sizeof text) <= 0)
		return false;
	/* The command name in field 2 may itself contain ')', so search for the last one. */
	char *rest = strrchr(text, ')');
	if (!rest ||
	    sscanf(rest + 1, " %c %d %d %d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d %*d %*d %d %*d %llu",
		&process->state, &parent, &group, &session, &process->threads, &start) != 6)
		return false;
	process->pid = pid;
	process->parent = parent;
	process->group = group;
	process->session = session;
	process->start = start;
	return true;
}

uid_t
process_user(pid_t pid)
{
	char path[32];
	struct stat status;

	snprintf(path, sizeof path, "/proc/%d", (int)pid);
	return stat(path, &status) == 0 ? status.st_uid : (uid_t)-1;
}

bool
process_ended(const struct process *process)
{
	return (process->state == 'Z' || process->state == 'X') && process->threads <= 1;
}

/* Reads the target of the symbolic link at path, or "" on failure. */
static void
read_link(const char *path, char *name, size_t size)
{
	ssize_t len = readlink(path, name, size - 1);

	name[len < 0 ? 0 : len] = '\0';
}

bool
process_boot_id(char id[BOOT_ID_SIZE])
{
	static const char *const spaces[] = { "pid", "time" }; /* namespaces that determine pids and start times */
	char boot[64], self[16], path[32], name[32];

	/* If /proc was mounted from outside our container, its pids refer to other processes than ours do. */
	read_link("/proc/self", self, sizeof self);
	if (atoi(self) != getpid()) {
		errno = ENXIO;
		return false;
	}
	if (directory_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", boot, sizeof boot) < UUID_LEN)
		return false;
	int len = snprintf(id, BOOT_ID_SIZE, "%.*s", UUID_LEN, boot);
	for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++) {
		snprintf(path, sizeof path, "/proc/self/ns/%s", spaces[i]);
		/* The link reads like "pid:[4026531836]", and is missing if the kernel lacks this namespace type. */
		read_link(path, name, sizeof name);
		const char *number = name + strcspn(name, DIGITS);
		len += snprintf(id + len, (size_t)(BOOT_ID_SIZE - len), "/%.*s", (int)strspn(number, DIGITS), number);
	}
	return true;
}

bool
process_gone(pid_t pid, uint64_t start)
{
	struct process process;

	/*
	 * Only ESRCH proves that the pid is unused. A read of /proc can also fail because the process is hidden or
	 * because we are out of descriptors.
	 */
	if (kill(pid, 0) != 0 && errno == ESRCH)
		return true;
	return process_read(pid, &process) && (process.start != start || process_ended(&process));
}

static bool
is_numeric(const char *name, pid_t *pid)
{
	char *end;
	long number = strtol(name, &end, 10);

	if (*end || number <= 0 || number > INT32_MAX)
		return false;
	*pid = (pid_t)number;
	return true;
}

/* Fallback for kernels without CONFIG_PROC_CHILDREN: finds our children by scanning the whole process table. */
static int
children_by_scan(pid_t *pids, int max)
{
	DIR *proc = opendir("/proc");
	struct dirent *entry;
	siginfo_t info;
	int count = 0;
	pid_t pid;

	if (!proc)
		return 0;
	while ((entry = readdir(proc))) {
		if (!is_numeric(entry->d_name, &pid) ||
		    waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0)
			continue;
		if (count < max)
			pids[count] = pid;
		count++;
	}
	closedir(proc);
	return count;
}

/* Parses an open "children" file. */
static int
read_children(int fd, pid_t *pids, int max)
{
	char text[64 * 1024];
	int count = 0;
	off_t offset = 0;
	ssize_t got;
	long number = 0;
	bool digits = false;

	while ((got = pread(fd, text, sizeof text, offset)) > 0) {
		offset += got;
		for (ssize_t i = 0; i < got; i++) {
			if (text[i] >= '0' && text[i] <= '9') {
				number = number * 10 + (text[i] - '0');
				digits = true;
			} else if (digits) {
				if (count < max)
					pids[count] = (pid_t)number;
				count++;
				number = 0;
				digits = false;
			}
		}
	}
	return count;
}

static int
open_children(pid_t thread)
{
	char path[64];

	snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)thread, (int)thread);
	return open(path, O_RDONLY | O_CLOEXEC);
}

int
process_children(pid_t *pids, int max)
{
	static int fd = -1; /* kept open, because it is read after every task */
	static pid_t owner;

	if (owner != getpid()) {
		if (fd >= 0)
			close(fd);
		owner = getpid();
		fd = open_children(owner);
	}
	return fd >= 0 ? read_children(fd, pids, max) : children_by_scan(pids, max);
}

int
process_thread_children(pid_t thread, pid_t *pids, int max)
{
	const int fd = open_children(thread);

	if (fd < 0)
		return -1;
	const int count = read_children(fd, pids, max);
	close(fd);
	return count;
}

int
process_children_of(pid_t pid, pid_t *pids, int max)
{
	char path[32];
	int count = 0;
	pid_t thread;

	snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
	DIR *threads = opendir(path);
	if (!threads)
		return 0;
	for (const struct dirent *entry; (entry = readdir(threads));) {
		if (!is_numeric(entry->d_name, &thread))
			continue;
		const int stored = MIN(count, max);
		const int more = process_thread_children(thread, pids + stored, max - stored);
		count += MAX(more, 0);
	}
	closedir(threads);
	return count;
}

pid_t
process_live_parent(pid_t pid)
{
	static const char name[] = "\nPPid:\t";
	char path[32], text[8192];

	snprintf(path, sizeof path, "/proc/%d/status", (int)pid);
	const char *parent = directory_read(AT_FDCWD, path, text, sizeof text) > 0 ? strstr(text, name) : NULL;
	if (!parent || (strstr(text, "\nState:\tZ") && strstr(text, "\nThreads:\t1\n")))
		return 0;
	return (pid_t)atoi(parent + strlen(name));
}

bool
process_others_hidden(void)
{
	return access("/proc/1/limits", R_OK) != 0;
}

uint64_t
process_pipe(pid_t pid, int fd)
{
	static const char kind[] = "pipe:[";
	char path[64], name[32];

	snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)pid, fd);
	read_link(path, name, sizeof name);
	return strncmp(name, kind, strlen(kind)) == 0 ? strtoull(name + strlen(kind), NULL, 10) : 0;
}

int
process_open_pipe(pid_t pid, int fd)
{
	char path[64];
	struct stat stat;

	/*
	 * The process can replace its descriptor at any time, and opening a device may have side effects. Pin the file
	 * with O_PATH, and open it only after verifying that it is a pipe.
	 */
	snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)pid, fd);
	int seen = open(path, O_PATH | O_CLOEXEC);
	if (seen < 0)
		return -1;
	snprintf(path, sizeof path, "/proc/self/fd/%d", seen);
	errno = EINVAL;
	int pipe =
	    fstat(seen, &stat) == 0 && S_ISFIFO(stat.st_mode) ? open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
	int error = errno;
	close(seen);
	errno = error;
	return pipe;
}

static int
count_entries(const char *path)
{
	DIR *directory = opendir(path);
	const struct dirent *entry;
	int count = 0;

	if (!directory)
		return 0;
	while ((entry = readdir(directory)))
		count += entry->d_name[0] != '.';
	closedir(directory);
	return count;
}

bool
process_use(pid_t pid, struct process_use *use)
{
	char path[64], text[1024];
	unsigned long user, system;
	unsigned long long start;
	long pages, ticks = sysconf(_SC_CLK_TCK);
	struct rlimit files;

	memset(use, 0, sizeof *use);
	snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
	const char *rest = directory_read(AT_FDCWD, path, text, sizeof text) > 0 ? strrchr(text, ')') : NULL;
	if (!rest ||
	    sscanf(rest + 1,
		" %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu %*d %*d %*d %*d %*d %*d %llu %*u %ld", &user,
		&system, &start, &pages) != 4)
		return false;
	use->cpu_seconds = (double)(user + system) / (double)ticks;
	use->rss_bytes = (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
	use->start_time = (double)(clock_wall_ms() - clock_boot_ms()) / 1000 + (double)start / (double)ticks;
	snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
	use->open_fds = count_entries(path);
	if (prlimit(pid, RLIMIT_NOFILE, NULL, &files) == 0)
		use->max_fds = files.rlim_cur;
	return true;
}
