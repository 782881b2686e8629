/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process.h: inspects other processes through /proc: their identity, whether they have exited, and the task that they
 * belong to. Also kills the orphaned processes of an incarnation, which is one run of a worker, identified by a random
 * string.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define BOOT_ID_SIZE 96

struct process {
	pid_t pid, parent, group, session;
	char state; /* state of the main thread, as in ps(1): 'R', 'S', 'Z', etc. */
	int threads;
	uint64_t start; /* start time in clock ticks since boot; unique together with the boot id and pid */
};

/*
 * Reads /proc/PID/stat. Returns false on failure, which means that the process has exited or is hidden from us. This
 * blocks while the process hangs in execve(2), so use process_inspect() for processes that are not zkq's own.
 */
bool process_read(pid_t pid, struct process *process);
/* Returns the effective user of a process, or (uid_t)-1 if it cannot be seen. */
uid_t process_user(pid_t pid);
/* Returns true if all threads of the process have exited. A zombie main thread alone does not prove that. */
bool process_ended(const struct process *process);
/*
 * Writes an identifier of the current boot and of our PID and time namespaces. Process ids and start times are
 * comparable only under the same identifier. Returns false with errno if it cannot be read, or with ENXIO if /proc
 * belongs to another PID namespace.
 */
bool process_boot_id(char id[BOOT_ID_SIZE]);
/*
 * Returns true only if the process with this pid and start time has provably exited; a zombie counts as exited. Both
 * values must have been obtained under the current process_boot_id().
 */
bool process_gone(pid_t pid, uint64_t start);

/* Stores up to max pids of the children of this process's main thread, including zombies. Returns the total number. */
int process_children(pid_t *pids, int max);
/* The same for any thread. Returns -1 if it is gone or hidden, or if the kernel lacks CONFIG_PROC_CHILDREN. */
int process_thread_children(pid_t thread, pid_t *pids, int max);
/* The same for all threads of a process. Threads whose children cannot be listed count as having none. */
int process_children_of(pid_t pid, pid_t *pids, int max);
/* Returns the parent of a process, or 0 if the process has ended or is hidden. Unlike process_read(), never blocks. */
pid_t process_live_parent(pid_t pid);

/*
 * A mark identifies all processes of a task, even if they change their session, parent, user or environment. It is
 * stored as the soft limit RLIMIT_LOCKS, which children inherit and which Linux has not enforced since 2.4. It is also
 * stored in the environment, for processes whose limits were reset.
 *
 * process_mark() builds a mark from a worker incarnation and a claim number. process_mark_matches() tests whether a
 * mark belongs to an incarnation.
 */
#define PROCESS_MARK_NAME "ZKQ_MARK"
uint64_t process_mark(const char *incarnation, uint64_t number);
bool process_mark_matches(uint64_t mark, const char *incarnation);
/* Returns true if our hard RLIMIT_LOCKS is unlimited, which is required to set marks. */
bool process_can_mark(void);
/* Sets the limit of a process to mark, unless it is a mark already. For other users this needs CAP_SYS_RESOURCE. */
void process_restore_mark(pid_t pid, uint64_t mark);

/* The result of process_inspect() for one process. */
struct process_facts {
	pid_t pid;
	enum {
		FACTS_PENDING, /* the process could not be inspected yet; try again soon */
		FACTS_KNOWN,
		FACTS_GONE /* the process has exited, or is hidden from us */
	} state;
	uint64_t mark; /* 0 = none */
	double born;   /* an upper bound on its start time, in clock_boot_seconds() */
};

/*
 * Fills in the facts of count processes, whose pids the caller has set. May be called from any thread.
 *
 * The files of a process in /proc block for as long as that process waits for a hung mount in mmap(2) or execve(2).
 * This function waits for such files for about 0.1 s in total. A blocked process is PENDING for half a second, and
 * then KNOWN with the facts that could be read.
 */
void process_inspect(struct process_facts *list, int count);
/* Returns true if /proc hides the processes of other users. Tasks must then be prevented from changing their user. */
bool process_others_hidden(void);
/*
 * Calls each for every live process marked with the incarnation. Waits like process_inspect(). Returns false if the
 * scan was incomplete.
 */
bool process_each(const char *incarnation, void (*each)(void *context, pid_t pid, uint64_t mark), void *context);
/* Returns the inode number of the pipe at descriptor fd of process pid, or 0 if it is not a pipe or not accessible. */
uint64_t process_pipe(pid_t pid, int fd);
/* Opens the pipe at descriptor fd of process pid for reading. Returns a descriptor, or -1 with errno. */
int process_open_pipe(pid_t pid, int fd);

struct process_sweep {
	int found;     /* live processes of the incarnation */
	int refused;   /* how many of the processes found could not be killed */
	bool complete; /* all processes of the machine were inspected */
};

/*
 * Scans the process table once and sends SIGKILL to every process marked with the incarnation. They may fork during the
 * scan, so the caller must repeat this until a complete scan finds none.
 */
struct process_sweep process_sweep(const char *incarnation);

/* Resource usage of a process, for metrics. Unknown values are 0. */
struct process_use {
	double cpu_seconds;
	uint64_t rss_bytes, max_fds;
	int open_fds;
	double start_time; /* seconds since the Unix epoch */
};

/* Reads the resource usage of a process of our own user. Returns false if the process does not exist. */
bool process_use(pid_t pid, struct process_use *use);
