/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confinement.h: the user, cgroup and limits of an attempt. They apply to its command, and equally to the transfers
 * that handle its files, because a task controls their input and can take them over with ptrace(2).
 *
 * The helper of a transfer has a cgroup of its own. All functions run in the runner's loop.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "io/spawn.h"

/*
 * A margin that is added to a per-process memory limit. RLIMIT_DATA also counts writable pages that are never touched,
 * such as most of the stack of each thread.
 */
#define UNTOUCHED_MIB 128

struct arena;
struct cgroup;

struct confinement {
	const char *inc;       /* the runner's incarnation; borrowed */
	struct cgroup *parent; /* the parent of the cgroup; borrowed. NULL = cgroups are unavailable */
	/* uid 0 = keep the runner's user and groups, because some containers even forbid setgroups(2) */
	struct identity identity;
	uint64_t memory_bytes; /* 0 = no limit */
	int64_t slots;         /* in thousandths; determines the CPU weight */
	int nice;
	uint64_t group_number; /* 0 = no cgroup */
	char group[24];        /* the cgroup's name, which is group_number in decimal; "" = none */
};

/* Returns a copy whose list of groups is allocated in arena. */
struct confinement confinement_copy(struct arena *arena, const struct confinement *confinement);
/* Returns whether two have the same user, groups and limits. */
bool confinement_equal(const struct confinement *one, const struct confinement *other);
/* Returns whether the cgroup needs no settings of its own, so that other tasks may use it before and afterwards. */
bool confinement_is_default(const struct confinement *confinement);
/* Chooses the name of the cgroup, if cgroups are available. See cgroup_next_number() for may_reuse. */
void confinement_choose_group(struct confinement *confinement, bool may_reuse);
/*
 * Creates the chosen cgroup, and sets the members of request that confine a child. The caller closes
 * request->cgroup_fd unless it is -1. request->memory_max is not 0 if the memory of each process is limited because
 * that of the cgroup cannot be.
 *
 * Returns false with errno if descriptors or memory are short. If the cgroup cannot be created for another reason, logs
 * a warning, clears its name and returns true.
 */
bool confinement_apply(struct confinement *confinement, struct spawn *request);
/* Writes the absolute path of the cgroup. Returns false if there is none. */
bool confinement_group_path(const struct confinement *confinement, char path[PATH_MAX]);
/* Sends SIGKILL to the processes in the cgroup, if there is one. */
void confinement_kill(const struct confinement *confinement);
/* Returns whether the kernel's OOM killer has killed a process in the cgroup. */
bool confinement_out_of_memory(const struct confinement *confinement);
/* Removes the cgroup, if there is one. Returns false while it has a process. */
bool confinement_remove_group(const struct confinement *confinement);
