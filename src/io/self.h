/* SPDX-License-Identifier: Apache-2.0 */
/*
 * self.h: the executable, privileges and resource limits of the current process.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns a path that executes the running program again, even if its file has since been replaced. */
const char *self_program(void);
/*
 * Returns true if path (usually argv[0]) is absolute and names another file than the running one, as after an upgrade.
 */
bool self_outdated(const char *path);
/* Makes the process non-dumpable, so that only root can inspect its memory, environment and descriptors. */
void self_set_undumpable(void);
/*
 * Drops privileges: does self_set_undumpable(), sets no_new_privs, and if running as root switches permanently to user.
 * Without with_groups, the process gets none of the user's groups, not even the primary one, because they can read its
 * access key. Returns NULL, or a static text that says why the process remains root.
 */
const char *self_drop_privileges(const char *user, bool with_groups);
/*
 * Sets the process name shown by ps(1) and top(1), at most 15 characters. A process started through self_program()
 * would otherwise be called "exe".
 */
void self_set_name(const char *name);
/*
 * Writes a name for the scope in which our pids are unique: the host name, followed by ":" and the PID namespace number
 * if that is not the initial namespace.
 */
void self_host(char *buffer, size_t size);
/* Returns the maximum number of open files of this process. */
int self_max_open_files(void);
/*
 * Makes self_cpus() and self_memory() report the limits of process pid instead of ours. A worker's coordinator passes
 * the pid of its runner, because tasks inherit the runner's limits.
 */
void self_use_limits_of(pid_t pid);
/* Returns the number of usable CPUs (at least 1), considering the CPU affinity and the cgroup v2 quota. */
int self_cpus(void);
/* Returns the usable memory in bytes: the smaller of physical memory and the cgroup limit, or 0 if unknown. */
uint64_t self_memory(void);
