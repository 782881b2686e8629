/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cgroup.h: control groups (version 2) below our own, one per task, where the system lets us make them. Nothing that
 * a task starts gets out of its group, whatever it does with sessions and environments.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct cgroup;

/* From now on "our own group" means the group of that process. */
void cgroup_of(pid_t pid);
/* Whole processors, at least 1, and bytes of memory that our own group may use; 0 = no limit is set. */
uint64_t cgroup_cpus(void);
uint64_t cgroup_memory(void);
/*
 * Makes a group named name below our own. NULL when that cannot be done (no version 2, not delegated, no cgroup.kill).
 */
struct cgroup *cgroup_new(const char *name);
/* Opens the group that another process of our own group has made. NULL if there is none. */
struct cgroup *cgroup_open(const char *name);
/* Whether a controller, such as "memory", is available to the sub-groups. */
bool cgroup_has_controller(const struct cgroup *cgroup, const char *controller);
/* Whether a process is in one of the sub-groups. */
bool cgroup_contains(const struct cgroup *cgroup, pid_t pid);
/* Removes the group and its sub-groups if they are empty. */
void cgroup_free(struct cgroup *cgroup);
/* Lets no process in its sub-groups listen at that port, which others in the system may. False with errno. */
bool cgroup_forbid_port(struct cgroup *cgroup, int port);
/*
 * Returns the number, above 0, whose decimal form names the next sub-group. With may_reuse, this is one that was passed
 * to cgroup_release(), if there is any: creating and removing a group is a large part of the cost of a short task.
 */
uint64_t cgroup_next_number(struct cgroup *cgroup, bool may_reuse);
/* Whether the sub-group has neither processes nor groups below it. */
bool cgroup_is_unused(const struct cgroup *cgroup, const char *child);
/* Keeps an unused sub-group for reuse, or else removes it. Nothing may act on it any more. */
void cgroup_release(struct cgroup *cgroup, uint64_t number, bool reuse);
/* Makes the sub-group child; returns a descriptor for spawn.cgroup_fd, to be closed by the caller, or -1. */
int cgroup_make(struct cgroup *cgroup, const char *child);
/*
 * Limits a sub-group: the memory of all its processes together (0 = no limit; when they need more all are killed), its
 * share of the processors while others want them, too (cpus: thousandths of one), and how many processes it can have.
 * False when the memory cannot be limited.
 */
bool cgroup_limit(struct cgroup *cgroup, const char *child, uint64_t memory_bytes, int64_t cpus);
/* Whether any of it has been killed for want of memory. */
bool cgroup_out_of_memory(const struct cgroup *cgroup, const char *child);
/* SIGKILL to all in it. */
void cgroup_kill(struct cgroup *cgroup, const char *child);
/* Starts to freeze the sub-group, or thaws it. Signals other than SIGKILL do not wake a frozen process. */
void cgroup_freeze(struct cgroup *cgroup, const char *child, bool frozen);
/* Whether all processes of the sub-group are frozen. A process that waits in the kernel freezes when it returns. */
bool cgroup_is_frozen(const struct cgroup *cgroup, const char *child);
/* Opens the list of the sub-group's processes for cgroup_each(). The caller closes it. Returns -1 on failure. */
int cgroup_open_members(const struct cgroup *cgroup, const char *child);
/* Calls each (may be NULL) for every process that is in the list now, and returns their number. Any thread. */
int cgroup_each(int members, void (*each)(void *context, pid_t pid), void *context);
/* Removes the sub-group and the groups that its processes have made. Returns false while it has a process. */
bool cgroup_remove(struct cgroup *cgroup, const char *child);
/*
 * Kills all processes in the group name and its sub-groups, and removes the groups if permitted. Returns true if no
 * process is left.
 */
bool cgroup_sweep(const char *name);
