/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cgroup.h: per-task control groups (cgroup v2) below our own group, where the system delegates them to us. A task's
 * processes cannot leave their group by changing their session or environment.
 *
 * A struct cgroup is one group that holds a sub-group for each task. The argument child is the name of a sub-group.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct cgroup;

/* Makes this module use the cgroup of process pid as "our own group". 0 has no effect. */
void cgroup_use_process(pid_t pid);
/*
 * Return the limits of our own group, with cgroup v1 or v2: whole CPUs (at least 1) and bytes of memory. 0 = unlimited;
 * v1 reports unlimited memory as a huge number instead.
 */
uint64_t cgroup_cpus(void);
uint64_t cgroup_memory(void);
/*
 * Creates the group name below our own. If cgroup v2 is not mounted at all, root first mounts it, without controllers.
 * Returns NULL on failure.
 */
struct cgroup *cgroup_new(const char *name);
/* Returns a static phrase that explains why cgroup_new() has last failed. */
const char *cgroup_failure(void);
/*
 * Opens the group name below our own, which another process has created with cgroup_new(). Returns NULL if it does not
 * exist.
 */
struct cgroup *cgroup_open(const char *name);
/* Whether cgroup_freeze() has any effect. */
bool cgroup_can_freeze(const struct cgroup *cgroup);
/* Whether cgroup_kill() also reaches processes that have changed their user. */
bool cgroup_can_kill_any_user(const struct cgroup *cgroup);
/* Whether a controller, such as "memory", is available to the sub-groups. */
bool cgroup_has_controller(const struct cgroup *cgroup, const char *controller);
/* Returns the number of the sub-group of the group name that contains a process, or 0. Any thread may call this. */
uint64_t cgroup_number_of(const char *name, pid_t pid);
/* Returns a number that identifies the session of systemd-logind that contains a process, or 0. Never blocks. */
uint64_t cgroup_login_session_of(pid_t pid);
/* Removes the group and its sub-groups if they are empty, and frees cgroup, which may be NULL. */
void cgroup_free(struct cgroup *cgroup);
/* Prevents processes in the sub-groups from binding to a port. Returns false and sets errno on failure. */
bool cgroup_forbid_port(struct cgroup *cgroup, int port);
/*
 * Returns a positive number whose decimal form is the name to use for a new task's sub-group. With may_reuse, this is
 * the number of a sub-group that cgroup_release() has kept, if there is any: creating and removing a group is a large
 * part of the cost of a short task.
 */
uint64_t cgroup_next_number(struct cgroup *cgroup, bool may_reuse);
/* Whether the sub-group has neither processes nor groups below it. */
bool cgroup_is_unused(const struct cgroup *cgroup, const char *child);
/*
 * Releases an unused sub-group. With reuse, it is kept for cgroup_next_number() unless too many are kept already;
 * otherwise it is removed. The caller must not use the sub-group afterwards.
 */
void cgroup_release(struct cgroup *cgroup, uint64_t number, bool reuse);
/* Creates a sub-group if necessary. Returns a descriptor for spawn.cgroup_fd, which the caller closes, or -1. */
int cgroup_create_child(struct cgroup *cgroup, const char *child);
/*
 * Sets the limits of a sub-group: total memory (0 = unlimited; exceeding it kills all its processes), CPU weight under
 * contention (cpus is in thousandths of a CPU), and the number of processes. Returns false if the memory limit cannot
 * be set.
 */
bool cgroup_limit(struct cgroup *cgroup, const char *child, uint64_t memory_bytes, int64_t cpus);
/* Writes the absolute path of a sub-group's directory. Returns false if it is too long. */
bool cgroup_child_path(const struct cgroup *cgroup, const char *child, char path[PATH_MAX]);
/*
 * Returns the CPU time in microseconds that has been used in the group at path since its creation, or -1 if it is
 * unknown. Like the next function, it needs no privileges, and does not wait for the group's processes.
 */
int64_t cgroup_read_cpu_us(const char *path);
/*
 * Returns the resident memory in bytes of the processes in the group at path, or -1 if it is unknown, as without the
 * memory controller. Cached files count only while they are mapped: the cache may belong to an earlier task.
 */
int64_t cgroup_read_resident_bytes(const char *path);
/* Returns true if the OOM killer has killed a process of the sub-group. */
bool cgroup_out_of_memory(const struct cgroup *cgroup, const char *child);
/*
 * Sends SIGKILL to all processes in the sub-group and below it. An empty sub-group is removed instead, so that a child
 * of spawn() that has yet to enter it dies too. Returns false if a process may have been missed, as on a kernel without
 * cgroup.kill; the caller must then repeat the call later.
 */
bool cgroup_kill(struct cgroup *cgroup, const char *child);
/* Starts to freeze the sub-group, or thaws it. Signals other than SIGKILL do not wake a frozen process. */
void cgroup_freeze(struct cgroup *cgroup, const char *child, bool frozen);
/* Whether all processes of the sub-group are frozen. A process that waits in the kernel freezes when it returns. */
bool cgroup_is_frozen(const struct cgroup *cgroup, const char *child);
/* Opens the list of the sub-group's processes for cgroup_each(). The caller closes it. Returns -1 on failure. */
int cgroup_open_members(const struct cgroup *cgroup, const char *child);
/*
 * Calls each (if not NULL) for every process in the list from cgroup_open_members(), and returns their number. May be
 * called from any thread.
 */
int cgroup_each(int members, void (*each)(void *context, pid_t pid), void *context);
/* Removes the sub-group and the groups that its processes have made. Returns false while it has a process. */
bool cgroup_remove(struct cgroup *cgroup, const char *child);
/*
 * Kills all processes in the group name and its sub-groups, and removes the groups if permitted. Returns true if no
 * process is left.
 */
bool cgroup_sweep(const char *name);
