/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process.h: inspects other processes through /proc: their identity, their children and whether they have exited.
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

/* Returns true if /proc hides the processes of other users. Tasks must then be prevented from changing their user. */
bool process_others_hidden(void);
/* Returns the inode number of the pipe at descriptor fd of process pid, or 0 if it is not a pipe or not accessible. */
uint64_t process_pipe(pid_t pid, int fd);
/* Opens the pipe at descriptor fd of process pid for reading. Returns a descriptor, or -1 with errno. */
int process_open_pipe(pid_t pid, int fd);

/* Resource usage of a process, for metrics. Unknown values are 0. */
struct process_use {
	double cpu_seconds;
	uint64_t rss_bytes, max_fds;
	int open_fds;
	double start_time; /* seconds since the Unix epoch */
};

/* Reads the resource usage of a process of our own user. Returns false if the process does not exist. */
bool process_use(pid_t pid, struct process_use *use);
