/* SPDX-License-Identifier: Apache-2.0 */
/*
 * process_mark.h: finds the task that a process belongs to by its mark. Also kills the orphaned processes of an
 * incarnation, which is one run of a worker, identified by a random string.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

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
/* Returns the mark for a process that descends from some task of the incarnation, if the task is unknown. */
uint64_t process_mark_unidentified(const char *incarnation);
/* Like process_mark_matches(), but returns false for the mark of an unidentified process. */
bool process_mark_identifies(uint64_t mark, const char *incarnation);
/* Returns true if our hard RLIMIT_LOCKS is unlimited, which is required to set marks. */
bool process_can_mark(void);
/*
 * Sets the limit of count processes to mark, except where it is the mark of a task already. Only root can mark the
 * processes of other users; failures are ignored. May be called from any thread.
 */
void process_restore_marks(const pid_t *pids, int count, uint64_t mark);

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
/*
 * Calls each for every live process marked with the incarnation. Waits like process_inspect(). Returns false if the
 * scan was incomplete.
 */
bool process_each(const char *incarnation, void (*each)(void *context, pid_t pid, uint64_t mark), void *context);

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
