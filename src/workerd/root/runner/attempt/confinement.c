/* SPDX-License-Identifier: Apache-2.0 */
/*
 * confinement.c: applies the user, cgroup and limits of an attempt to a new process; see confinement.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/confinement.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "core/model/resources.h"
#include "core/util/arena.h"
#include "io/cgroup.h"

struct confinement
confinement_copy(struct arena *arena, const struct confinement *confinement)
{
	struct confinement copy = *confinement;
	const size_t bytes = (size_t)copy.identity.group_count * sizeof *copy.identity.groups;

	copy.identity.groups = bytes ? memcpy(arena_alloc(arena, bytes), copy.identity.groups, bytes) : NULL;
	return copy;
}

bool
confinement_equal(const struct confinement *one, const struct confinement *other)
{
	const struct identity *a = &one->identity, *b = &other->identity;

	return one->memory_bytes == other->memory_bytes && one->slots == other->slots && one->nice == other->nice &&
	    a->uid == b->uid && a->gid == b->gid && a->group_count == b->group_count &&
	    (!a->group_count || memcmp(a->groups, b->groups, (size_t)a->group_count * sizeof *a->groups) == 0);
}

bool
confinement_is_default(const struct confinement *confinement)
{
	return !confinement->memory_bytes && confinement->slots == UNIT && confinement->nice == 0;
}

void
confinement_choose_group(struct confinement *confinement, bool may_reuse)
{
	assert(!may_reuse || confinement_is_default(confinement));
	if (!confinement->parent)
		return;
	confinement->group_number = cgroup_next_number(confinement->parent, may_reuse);
	snprintf(confinement->group, sizeof confinement->group, "%" PRIu64, confinement->group_number);
}

/* Sets *fd to a descriptor of the new cgroup, or to -1. Returns false with errno after a temporary shortage. */
static bool
create_group(struct confinement *confinement, int *fd)
{
	*fd = -1;
	if (!confinement->group_number)
		return true;
	assert(confinement->parent);
	*fd = cgroup_create_child(confinement->parent, confinement->group);
	if (*fd >= 0)
		return true;
	if (errno == EMFILE || errno == ENFILE || errno == ENOMEM)
		return false;
	/* A task can run without a cgroup. Its processes are then found as strays (strays.h). */
	log_warning("runner: cannot create a cgroup for a task: %s", strerror(errno));
	confinement->group[0] = '\0';
	confinement->group_number = 0;
	return true;
}

/*
 * The scheduler ignores niceness between cgroups, so convert it to a share of the CPUs. As within a cgroup, each step
 * of niceness changes the share by a factor of 1.25.
 */
static int64_t
compute_cpu_share(const struct confinement *confinement)
{
	int64_t share = confinement->slots;

	for (int step = confinement->nice; step < 0; step++)
		share = share * 5 / 4;
	for (int step = confinement->nice; step > 0; step--)
		share = share * 4 / 5;
	return share;
}

bool
confinement_apply(struct confinement *confinement, struct spawn *request)
{
	const uint64_t memory = confinement->memory_bytes;

	request->task = true;
	request->dies_with_parent = true;
	request->nice = confinement->nice;
	request->identity = confinement->identity.uid != 0 ? &confinement->identity : NULL;
	if (!create_group(confinement, &request->cgroup_fd))
		return false;
	/* A process started through sudo(8) survives the runner, and only a cgroup can find it. */
	request->no_new_privileges = request->identity && !confinement->group_number;
	const bool limited = confinement->group_number &&
	    cgroup_limit(confinement->parent, confinement->group, memory, compute_cpu_share(confinement));
	/* The address space is not limited, because runtimes such as Java reserve far more of it than they use. */
	if (memory && !limited)
		request->memory_max = memory + ((uint64_t)UNTOUCHED_MIB << 20);
	return true;
}

bool
confinement_group_path(const struct confinement *confinement, char path[PATH_MAX])
{
	return confinement->group_number && cgroup_child_path(confinement->parent, confinement->group, path);
}

void
confinement_kill(const struct confinement *confinement)
{
	if (confinement->group_number)
		cgroup_kill(confinement->parent, confinement->group);
}

bool
confinement_out_of_memory(const struct confinement *confinement)
{
	return confinement->group_number && cgroup_out_of_memory(confinement->parent, confinement->group);
}

bool
confinement_remove_group(const struct confinement *confinement)
{
	return !confinement->group_number || cgroup_remove(confinement->parent, confinement->group);
}
