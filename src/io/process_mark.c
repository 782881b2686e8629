/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process_mark.c: reads the marks of processes without waiting for those that are blocked; see process_mark.h.
 */
#include "config.h"

#include "io/process_mark.h"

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
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/process.h"
#include "io/syscalls.h"
#include "io/thread_call.h"

#define MARK_BIT (1ULL << 62) /* makes a mark larger than any realistic limit, but below RLIM_INFINITY */
#define NUMBER_BITS 20
#define UNIDENTIFIED ((1ULL << NUMBER_BITS) - 1) /* the number that no task has */
#define ENVIRON_MAX (256 * 1024)

uint64_t
process_mark(const char *incarnation, uint64_t number)
{
	return MARK_BIT | strtoull(incarnation, NULL, 36) << NUMBER_BITS | number % UNIDENTIFIED;
}

uint64_t
process_mark_unidentified(const char *incarnation)
{
	return process_mark(incarnation, 0) | UNIDENTIFIED;
}

bool
process_mark_matches(uint64_t mark, const char *incarnation)
{
	return mark >> NUMBER_BITS == process_mark(incarnation, 0) >> NUMBER_BITS;
}

bool
process_mark_identifies(uint64_t mark, const char *incarnation)
{
	return process_mark_matches(mark, incarnation) && mark != process_mark_unidentified(incarnation);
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

static bool
is_task_mark(uint64_t value)
{
	return is_mark(value) && (value & UNIDENTIFIED) != UNIDENTIFIED;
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
	if (is_task_mark(*mark))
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

/* ---- restoring marks ---- */

/* The processes whose limit only their own users may set. */
struct restoration {
	struct rlimit limit;
	pid_t *pids;
	int count;
};

/* Runs in a child, and uses raw system calls, because the C library would wait for the threads of the parent. */
static _Noreturn void
restore_as_owners(const struct restoration *restoration)
{
	struct stat owner;
	sigset_t all;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	for (int i = 0; i < restoration->count; i++) {
		char path[32];

		snprintf(path, sizeof path, "/proc/%d", (int)restoration->pids[i]);
		if (stat(path, &owner) == 0 && syscall(SETRESGID, owner.st_gid, -1, -1) == 0 &&
		    syscall(SETRESUID, owner.st_uid, -1, -1) == 0)
			prlimit(restoration->pids[i], RLIMIT_LOCKS, &restoration->limit, NULL);
	}
	_exit(0);
}

/*
 * Root often lacks CAP_SYS_RESOURCE in a container, and prlimit(2) then requires the real ids of the target. Its user
 * can signal a thread that has those ids, so a child assumes them. The child has no exit signal, and is not started by
 * the main thread, where it would be taken for an adopted orphan.
 */
static void *
run_restoration(void *context)
{
	const pid_t child = (pid_t)syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L);
	int status;

	if (child == 0)
		restore_as_owners(context);
	while (child > 0 && TEMP_FAILURE_RETRY(waitpid(child, &status, __WALL | WUNTRACED)) == child &&
	    WIFSTOPPED(status))
		kill(child, SIGKILL);
	return NULL;
}

void
process_restore_marks(const pid_t *pids, int count, uint64_t mark)
{
	struct restoration denied = { .limit = { mark, RLIM_INFINITY },
		.pids = xcalloc((size_t)count + 1, sizeof *pids) };
	pthread_t thread;
	uint64_t old;

	assert(is_mark(mark));
	for (int i = 0; i < count; i++) {
		if (read_locks_limit(pids[i], &old) && old != mark && !is_task_mark(old) &&
		    prlimit(pids[i], RLIMIT_LOCKS, &denied.limit, NULL) != 0 && errno == EPERM)
			denied.pids[denied.count++] = pids[i];
	}
	if (denied.count && geteuid() == 0 && pthread_create(&thread, NULL, run_restoration, &denied) == 0)
		pthread_join(thread, NULL);
	free(denied.pids);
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

	if (!proc)
		return false;
	for (const struct dirent *entry; (entry = readdir(proc));) {
		const pid_t pid = (pid_t)atoi(entry->d_name);

		if (pid <= 0)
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
