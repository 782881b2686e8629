/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process.c: inspects and signals other processes through /proc.
 */
#include "config.h"

#include "io/process.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/thread_call.h"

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

/* ---- marks ---- */

#define MARK_BIT (1ULL << 62) /* makes a mark larger than any realistic limit, but below RLIM_INFINITY */
#define NUMBER_BITS 20
#define ENVIRON_MAX (256 * 1024)

uint64_t
process_mark(const char *incarnation, uint64_t number)
{
	return MARK_BIT | strtoull(incarnation, NULL, 36) << NUMBER_BITS | (number & ((1 << NUMBER_BITS) - 1));
}

bool
process_mark_matches(uint64_t mark, const char *incarnation)
{
	return mark >> NUMBER_BITS == process_mark(incarnation, 0) >> NUMBER_BITS;
}

bool
process_can_mark(void)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_LOCKS, &limit) == 0 && limit.rlim_max == RLIM_INFINITY;
}

static bool
read_locks_limit(pid_t pid, uint64_t *mark)
{
	static const char name[] = "Max file locks";
	struct rlimit limit;
	char path[64], text[4096];

	if (prlimit(pid, RLIMIT_LOCKS, NULL, &limit) == 0) {
		*mark = limit.rlim_cur;
		return true;
	}
	if (errno != EPERM)
		return false;
	/* The process belongs to another user, so prlimit() is denied, but /proc still shows its limits. */
	snprintf(path, sizeof path, "/proc/%d/limits", (int)pid);
	if (directory_read(AT_FDCWD, path, text, sizeof text) < 0)
		return false;
	const char *line = strstr(text, name);
	*mark = line ? strtoull(line + strlen(name), NULL, 10) : 0;
	return true;
}

static bool
is_mark(uint64_t value)
{
	return value / MARK_BIT == 1;
}

void
process_restore_mark(pid_t pid, uint64_t mark)
{
	struct rlimit limit;

	assert(pid > 0 && is_mark(mark));
	if (prlimit(pid, RLIMIT_LOCKS, NULL, &limit) != 0 || is_mark(limit.rlim_cur))
		return;
	limit.rlim_cur = mark;
	prlimit(pid, RLIMIT_LOCKS, &limit, NULL);
}

/* Returns whether an errno value reports a shortage in this process, and so proves nothing about another. */
static bool
is_shortage(int error)
{
	return error == EMFILE || error == ENFILE || error == ENOMEM;
}

/* Sets *mark to the mark of a process, or to 0. Can block. Returns false with errno. */
static bool
read_mark(pid_t pid, uint64_t *mark)
{
	static const char name[] = PROCESS_MARK_NAME "=";
	char text[ENVIRON_MAX];
	char path[64];

	if (!read_locks_limit(pid, mark))
		return false;
	if (is_mark(*mark))
		return true;
	/* Fall back to the environment: programs such as su reset all limits but keep it. */
	snprintf(path, sizeof path, "/proc/%d/environ", (int)pid);
	ssize_t len = directory_read(AT_FDCWD, path, text, sizeof text);
	for (ssize_t at = 0; at < len; at += (ssize_t)strlen(text + at) + 1) {
		if (strncmp(text + at, name, strlen(name)) == 0)
			*mark = strtoull(text + at + strlen(name), NULL, 10);
	}
	if (!is_mark(*mark))
		*mark = 0;
	return len >= 0 || !is_shortage(errno);
}

bool
process_others_hidden(void)
{
	return access("/proc/1/limits", R_OK) != 0;
}

/* ---- inspection in a thread, which is abandoned if it blocks ---- */

#define STALL_MS 10    /* a reader that sleeps this long on one process is replaced */
#define STALLS_MAX 10  /* replacements in one call, which bounds the time that it waits */
#define GIVE_UP_MS 500 /* after this, a blocked process no longer counts as pending */
#define READER_STACK (ENVIRON_MAX + 256 * 1024)

/* One call of process_inspect(). */
struct inspection {
	struct process_facts *list;
	int count, next;
	struct reader *reader; /* NULL = none is running */
	pthread_cond_t finished;
};

/* A thread that works through an inspection. It frees this struct. */
struct reader {
	struct inspection *inspection; /* NULL = abandoned */
	pid_t thread, pid;             /* its own id, and the process that it reads; both 0 at first */
	_Atomic uint64_t mark;         /* the mark of pid, as soon as that is known */
	int64_t abandoned_ms;
	struct reader *next;
};

static pthread_mutex_t readers_lock = PTHREAD_MUTEX_INITIALIZER; /* protects all inspections and readers */
static struct reader *abandoned_readers;

/* Inspects reader->pid, without the lock. */
static void
read_facts(struct reader *reader, struct process_facts *facts)
{
	struct process process;

	errno = 0;
	const bool has_mark = read_mark(facts->pid, &facts->mark);
	reader->mark = facts->mark;
	if (has_mark && process_read(facts->pid, &process)) {
		facts->state = process_ended(&process) ? FACTS_GONE : FACTS_KNOWN;
		facts->born = (double)(process.start + 1) / (double)sysconf(_SC_CLK_TCK);
	} else if (facts->mark) {
		facts->state = FACTS_KNOWN;
	} else if (!is_shortage(errno)) {
		facts->state = FACTS_GONE;
	}
}

/* Inspects the next process. Call this with the lock, which is released in between. */
static void
inspect_next(struct reader *reader)
{
	struct process_facts *result = &reader->inspection->list[reader->inspection->next++];
	struct process_facts facts = *result;
	const struct reader *blocked;

	LL_SEARCH_SCALAR(abandoned_readers, blocked, pid, facts.pid);
	if (blocked) {
		result->mark = blocked->mark;
		if (clock_boot_ms() >= blocked->abandoned_ms + GIVE_UP_MS)
			result->state = FACTS_KNOWN;
		return;
	}
	reader->pid = facts.pid;
	reader->mark = 0;
	pthread_mutex_unlock(&readers_lock);
	read_facts(reader, &facts);
	pthread_mutex_lock(&readers_lock);
	if (reader->inspection)
		*result = facts;
}

static void *
run_reader(void *context)
{
	struct reader *reader = context;

	pthread_mutex_lock(&readers_lock);
	reader->thread = (pid_t)syscall(SYS_gettid);
	while (reader->inspection && reader->inspection->next < reader->inspection->count)
		inspect_next(reader);
	if (reader->inspection) {
		reader->inspection->reader = NULL;
		pthread_cond_signal(&reader->inspection->finished);
	} else {
		LL_DELETE(abandoned_readers, reader);
	}
	pthread_mutex_unlock(&readers_lock);
	free(reader);
	return NULL;
}

/* Waits for up to STALL_MS, with the lock. Returns whether the reader is blocked, as opposed to waiting for a CPU. */
static bool
wait_for_reader(struct inspection *inspection)
{
	const int before = inspection->next;
	struct timespec until;
	struct process thread;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_nsec += STALL_MS * 1000000L;
	until.tv_sec += until.tv_nsec / 1000000000L;
	until.tv_nsec %= 1000000000L;
	pthread_cond_timedwait(&inspection->finished, &readers_lock, &until);
	if (!inspection->reader || !inspection->reader->pid || inspection->next != before)
		return false;
	return !process_read(inspection->reader->thread, &thread) || thread.state != 'R';
}

/* Continues the inspection with a new reader, until that has finished or is blocked. */
static void
continue_inspection(struct inspection *inspection)
{
	struct reader *reader = xcalloc(1, sizeof *reader);

	reader->inspection = inspection;
	inspection->reader = reader;
	/* Orphaned processes must also be found when a fork bomb has left no room for a thread. */
	if (!thread_start(run_reader, reader, READER_STACK))
		run_reader(reader);
	pthread_mutex_lock(&readers_lock);
	while (inspection->reader && !wait_for_reader(inspection))
		continue;
	if (inspection->reader) {
		inspection->reader->inspection = NULL;
		inspection->reader->abandoned_ms = clock_boot_ms();
		LL_PREPEND(abandoned_readers, inspection->reader);
	}
	pthread_mutex_unlock(&readers_lock);
}

void
process_inspect(struct process_facts *list, int count)
{
	struct inspection inspection = { .list = list, .count = count };
	pthread_condattr_t attributes;

	for (int i = 0; i < count; i++) {
		assert(list[i].pid > 0);
		list[i] = (struct process_facts){ .pid = list[i].pid, .state = FACTS_PENDING, .born = HUGE_VAL };
	}
	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	pthread_cond_init(&inspection.finished, &attributes);
	for (int stalls = 0; stalls < STALLS_MAX && inspection.next < count; stalls++)
		continue_inspection(&inspection);
	pthread_cond_destroy(&inspection.finished);
	pthread_condattr_destroy(&attributes);
}

/* ---- scans of all processes ---- */

#define SCAN_BATCH 1024 /* the list of a scan grows by this many processes at a time */

bool
process_each(const char *incarnation, void (*each)(void *context, pid_t pid, uint64_t mark), void *context)
{
	DIR *proc = opendir("/proc");
	struct process_facts *list = NULL;
	bool complete = true;
	int count = 0;
	pid_t pid;

	if (!proc)
		return false;
	for (const struct dirent *entry; (entry = readdir(proc));) {
		if (!is_numeric(entry->d_name, &pid))
			continue;
		if (count % SCAN_BATCH == 0)
			list = xrealloc(list, (size_t)(count + SCAN_BATCH) * sizeof *list);
		list[count++].pid = pid;
	}
	closedir(proc);
	process_inspect(list, count);
	for (int i = 0; i < count; i++) {
		complete &= list[i].state != FACTS_PENDING;
		if (list[i].state != FACTS_GONE && process_mark_matches(list[i].mark, incarnation))
			each(context, list[i].pid, list[i].mark);
	}
	free(list);
	return complete;
}

/* Signals a process if it still has this mark. Returns 0, or -1 with errno. */
static int
signal_if_marked(pid_t pid, uint64_t mark, int number)
{
	struct process_facts facts = { .pid = pid };

	/* After this check, the pid is reused only if the process exits and the kernel's counter is just below it. */
	if (!read_locks_limit(pid, &facts.mark) || facts.mark != mark)
		process_inspect(&facts, 1);
	if (facts.mark == mark)
		return kill(pid, number);
	errno = facts.state == FACTS_PENDING ? EAGAIN : ESRCH;
	return -1;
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

static void
sweep_one(void *context, pid_t pid, uint64_t mark)
{
	struct process_sweep *sweep = context;
	bool refused = signal_if_marked(pid, mark, SIGKILL) != 0;

	/* A process that has just exited counts too, because it may have forked since it was listed. */
	sweep->found++;
	sweep->refused += refused && errno == EPERM;
}

struct process_sweep
process_sweep(const char *incarnation)
{
	struct process_sweep sweep = { 0 };

	sweep.complete = process_each(incarnation, sweep_one, &sweep);
	return sweep;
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
