/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strays.h: finds the stray processes of an attempt, which are those that its cgroup does not contain. A privileged
 * process can leave the cgroup, and systemd moves others on request, as for "systemd-run --scope" and for the login
 * session of su(1). If the attempt has no cgroup, all its processes are strays.
 *
 * The runner is a subreaper, so each process descends from the main process or from an orphan that the runner has
 * adopted. An orphan belongs to the attempt whose cgroup or mark (io/process_mark.h) it has, or whose other strays are
 * in its login session. Otherwise it is unidentified, and may belong to any attempt that started before it.
 *
 * The functions may be called from any thread of the runner or the watchdog. They wait like process_inspect().
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "codec/path.h"
#include "io/process_mark.h"

/* Identifies the processes of one attempt. */
struct process_family {
	char inc[INC_MAX + 1]; /* the runner's incarnation */
	pid_t runner;
	pid_t main;     /* 0 = none; ignored if it is no longer a child of the runner, or has another task's cgroup */
	uid_t only_uid; /* the user that all processes must have, or (uid_t)-1 if they can change it */
	uint64_t mark;
	uint64_t group; /* number of the cgroup; 0 = none */
	double started; /* no process is older than this, in clock_boot_seconds() */
};

enum stray_scope {
	STRAYS_CERTAIN,
	STRAYS_POSSIBLE /* also the unidentified orphans that may belong to the attempt, and their descendants */
};

struct strays {
	pid_t *pids; /* each parent precedes its children */
	int count, room;
	bool complete; /* false = a process could not be inspected, so there may be more */
};

/*
 * Returns the live strays; the caller frees pids. If permitted, also marks each stray that has lost its mark, so that
 * it is still found when its parent or the runner has died. An unidentified one gets process_mark_unidentified().
 */
struct strays strays_find(const struct process_family *family, enum stray_scope scope);
/* Sends SIGKILL to the strays, and frees their list. Returns true if there were certainly none. */
bool strays_kill(struct strays strays);
/* Returns whether family->main is a live stray. Does not wait. */
bool strays_include_main(const struct process_family *family);
/* Returns whether an unidentified orphan may belong to the attempt, given its user and its age. Does not wait. */
bool strays_may_own(const struct process_family *family, const struct process_facts *orphan);
/* Returns the number of the task cgroup of incarnation inc that contains a process, or 0. Does not wait. */
uint64_t strays_group_of(const char *inc, pid_t pid);
