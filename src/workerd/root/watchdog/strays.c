/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strays.c: searches the descendants of the runner for processes outside their cgroup; see strays.h.
 */
#include "config.h"

#include "workerd/root/watchdog/strays.h"

#include <assert.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "io/cgroup.h"
#include "io/process.h"

#define PROCESSES_MAX 8192 /* bounds the time that a fork bomb can cost; twice the limit of a task's cgroup */

struct search {
	const struct process_family *family;
	struct strays found;
	pid_t *queue; /* the processes that have been visited, followed by those to visit */
	int visited, queued;
	uint64_t runner_session;
	uint64_t *sessions; /* the login sessions that the strays have opened */
	int session_count, session_room;
};

uint64_t
strays_group_of(const char *inc, pid_t pid)
{
	char parent[32];

	snprintf(parent, sizeof parent, "zkq-%s", inc);
	return cgroup_number_of(parent, pid);
}

static bool
is_stray(const struct process_family *family, pid_t pid)
{
	return strays_group_of(family->inc, pid) == 0 && process_live_parent(pid) > 0;
}

static bool
has_main(const struct process_family *family)
{
	if (family->main <= 0 || process_live_parent(family->main) != family->runner)
		return false;
	const uint64_t group = strays_group_of(family->inc, family->main);
	return group == 0 || group == family->group;
}

bool
strays_include_main(const struct process_family *family)
{
	return has_main(family) && is_stray(family, family->main);
}

bool
strays_may_own(const struct process_family *family, const struct process_facts *orphan)
{
	return family->started <= orphan->born &&
	    (family->only_uid == (uid_t)-1 || family->only_uid == process_user(orphan->pid));
}

static bool
has_session(const struct search *search, uint64_t session)
{
	for (int i = 0; i < search->session_count; i++) {
		if (search->sessions[i] == session)
			return true;
	}
	return false;
}

static void
visit_process(struct search *search, pid_t pid)
{
	struct strays *found = &search->found;
	const int room = PROCESSES_MAX - search->queued;
	const int children = process_children_of(pid, search->queue + search->queued, room);

	search->queued += MIN(children, room);
	found->complete &= children <= room;
	if (!is_stray(search->family, pid))
		return;
	*(pid_t *)array_add(&found->pids, &found->count, &found->room, sizeof pid) = pid;
	const uint64_t session = cgroup_login_session_of(pid);
	if (session && session != search->runner_session && !has_session(search, session))
		*(uint64_t *)array_add(&search->sessions, &search->session_count, &search->session_room,
		    sizeof session) = session;
}

static void
search_tree(struct search *search, pid_t root)
{
	/* The root may have been visited before its parent exited, and must not get a signal twice. */
	for (int i = 0; i < search->visited; i++) {
		if (search->queue[i] == root)
			return;
	}
	if (search->queued < PROCESSES_MAX)
		search->queue[search->queued++] = root;
	else
		search->found.complete = false;
	while (search->visited < search->queued)
		visit_process(search, search->queue[search->visited++]);
}

/* Visits the orphans that have the attempt's cgroup or mark. Stores the unidentified ones in rest, and counts them. */
static int
search_orphans(struct search *search, const pid_t *pids, int count, struct process_facts *rest)
{
	const struct process_family *family = search->family;
	int outside = 0, unidentified = 0;

	for (int i = 0; i < count; i++) {
		const uint64_t group = strays_group_of(family->inc, pids[i]);

		if (group == 0)
			rest[outside++].pid = pids[i];
		else if (group == family->group)
			search_tree(search, pids[i]);
	}
	process_inspect(rest, outside);
	for (int i = 0; i < outside; i++) {
		if (rest[i].state == FACTS_PENDING)
			search->found.complete = false;
		else if (rest[i].mark == family->mark)
			search_tree(search, rest[i].pid);
		else if (!process_mark_identifies(rest[i].mark, family->inc))
			rest[unidentified++] = rest[i];
	}
	return unidentified;
}

static void
on_marked_process(void *context, pid_t pid, uint64_t mark)
{
	struct search *search = context;

	if (mark == search->family->mark)
		search_tree(search, pid);
}

/* Marks the strays that have been found, from the one with this index. */
static void
mark_strays(const struct search *search, int first, uint64_t mark)
{
	if (first < search->found.count)
		process_restore_marks(search->found.pids + first, search->found.count - first, mark);
}

struct strays
strays_find(const struct process_family *family, enum stray_scope scope)
{
	struct search search = {
		.family = family, .found.complete = true, .runner_session = cgroup_login_session_of(family->runner)
	};
	pid_t *orphans = xmalloc(PROCESSES_MAX * sizeof *orphans);
	struct process_facts *unidentified = xmalloc(PROCESSES_MAX * sizeof *unidentified);
	int unidentified_count = 0;

	assert(family->runner > 0 && process_mark_matches(family->mark, family->inc));
	search.queue = xmalloc(PROCESSES_MAX * sizeof *search.queue);
	/* List the orphans last, so that a process whose parent exits during the search is not missed. */
	if (has_main(family))
		search_tree(&search, family->main);
	/* Orphans go to the runner's main thread, whereas other threads start its helpers and tasks (io/vfork.h). */
	const int count = process_thread_children(family->runner, orphans, PROCESSES_MAX);
	if (count >= 0 && count <= PROCESSES_MAX)
		unidentified_count = search_orphans(&search, orphans, count, unidentified);
	else if (!process_each(family->inc, on_marked_process, &search))
		search.found.complete = false;
	for (int i = 0; i < unidentified_count; i++) {
		if (has_session(&search, cgroup_login_session_of(unidentified[i].pid)))
			search_tree(&search, unidentified[i].pid);
	}
	mark_strays(&search, 0, family->mark);

	const int certain = search.found.count;
	/* As pid 1 of a container, the runner also adopts processes that belong to no task. */
	for (int i = 0; scope == STRAYS_POSSIBLE && family->runner != 1 && i < unidentified_count; i++) {
		if (strays_may_own(family, &unidentified[i]))
			search_tree(&search, unidentified[i].pid);
	}
	mark_strays(&search, certain, process_mark_unidentified(family->inc));
	free(unidentified);
	free(orphans);
	free(search.sessions);
	free(search.queue);
	return search.found;
}

bool
strays_kill(struct strays strays)
{
	for (int i = 0; i < strays.count; i++) {
		assert(strays.pids[i] > 1);
		kill(strays.pids[i], SIGKILL);
	}
	free(strays.pids);
	return strays.count == 0 && strays.complete;
}
