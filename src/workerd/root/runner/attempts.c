/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempts.c: the table of attempts, the reaping of children, and orphaned processes; see attempts.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/root/runner/attempts.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "io/cgroup.h"
#include "io/loop.h"
#include "io/process.h"
#include "io/process_mark.h"
#include "workerd/root/runner/attempt/transfer_client.h"
#include "workerd/root/runner/attempt/watchdog_client.h"

#define ORPHANS_MAX 4096 /* children examined in one pass; a later pass handles the rest */
/* A cgroup can become empty without a SIGCHLD, so CLEARING attempts are checked again at growing intervals. */
#define RECHECK_MIN_MS 5
#define RECHECK_MAX_MS 1000
#define POLL_MS 1000

static bool
is_killed(const struct attempt *attempt)
{
	return attempt->state.stop >= STOP_KILLED;
}

struct attempt *
attempts_find(const struct attempts *attempts, uint64_t n)
{
	struct attempt *attempt;

	HASH_FIND(hh, attempts->all, &n, sizeof n, attempt);
	return attempt;
}

static void
on_attempt_event(void *context, struct attempt *attempt, enum attempt_event event)
{
	struct attempts *attempts = context;

	if (event == NEWS_STARTED)
		HASH_ADD(hh_pid, attempts->running, main.pid, sizeof attempt->main.pid, attempt);
	else if (event == NEWS_KILLED)
		timer_set(attempts->recheck, 0);
	else if (event == NEWS_ENDED)
		attempts->unended--;
	assert(attempts->unended >= 0);
	attempts->on_event(attempts->context, attempt, event);
}

void
attempts_start(struct attempts *attempts, const struct message *message)
{
	struct attempt *attempt = attempt_new(&attempts->host, message);

	assert(!attempts_find(attempts, attempt->claim.n));
	HASH_ADD(hh, attempts->all, claim.n, sizeof attempt->claim.n, attempt);
	attempts->unended++;
	if (attempt->state.phase == ATTEMPT_ENDED) {
		on_attempt_event(attempts, attempt, NEWS_ENDED);
		return;
	}
	on_attempt_event(attempts, attempt, NEWS_PREPARING);
	if (!attempts->polling) {
		attempts->polling = true;
		timer_set(attempts->poll, POLL_MS);
	}
}

void
attempts_drop(struct attempts *attempts, struct attempt *attempt)
{
	assert(attempt->state.phase == ATTEMPT_ENDED);
	HASH_DEL(attempts->all, attempt);
	attempt_free(attempt);
}

static void
on_poll(void *context)
{
	struct attempts *attempts = context;
	struct attempt *attempt, *next;

	attempts->polling = attempts->unended > 0;
	if (!attempts->polling)
		return;
	timer_set(attempts->poll, POLL_MS);
	watchdog_client_poll(attempts->host.watchdog);
	HASH_ITER (hh, attempts->all, attempt, next) {
		if (attempt->state.phase != ATTEMPT_ENDED)
			attempt_poll(attempt);
	}
}

void
attempts_kill(struct attempts *attempts, enum end_reason reason)
{
	struct attempt *attempt, *next;

	HASH_ITER (hh, attempts->all, attempt, next)
		attempt_stop(attempt, STATE_LOST, reason, 0);
}

/* ---- watchdog ---- */

void
attempts_fence(struct attempts *attempts)
{
	for (struct attempt *attempt = attempts->all; attempt; attempt = attempt->hh.next)
		attempt_enforce_lease(attempt);
}

static void
on_report(void *context, const struct watchdog_message *report)
{
	const struct attempts *attempts = context;
	struct attempt *attempt = attempts_find(attempts, report->n);

	if (report->kind == WATCHDOG_RELEASED)
		cgroup_release(attempts->host.cgroup, report->group, report->reusable);
	else if (attempt && attempt->main.pid && attempt->state.phase != ATTEMPT_ENDED)
		attempt_on_report(attempt, report);
}

static void
on_watchdog_lost(void *context)
{
	struct attempts *attempts = context;
	struct attempt *attempt, *next;

	HASH_ITER (hh, attempts->all, attempt, next) {
		if (attempt_state_has_processes(&attempt->state) || attempt->state.phase == ATTEMPT_CONFIRMING)
			attempt_fence(attempt, "the watchdog that enforced its limits has died");
		if (attempt->state.phase == ATTEMPT_CONFIRMING)
			attempt_on_report(attempt, &(struct watchdog_message){ .kind = WATCHDOG_PONG });
	}
}

/* ---- orphaned processes ---- */

/* Returns the attempt whose processes are tagged with mark (see process_mark()), or NULL. */
static struct attempt *
owner_of(const struct attempts *attempts, uint64_t mark)
{
	struct attempt *attempt = attempts->all;

	while (attempt && (attempt->mark != mark || !attempt_state_has_processes(&attempt->state)))
		attempt = attempt->hh.next;
	return attempt;
}

static bool
may_own(const struct attempt *attempt, const struct process_facts *orphan)
{
	const struct process_family family = attempt_family(attempt);

	return strays_may_own(&family, orphan);
}

/*
 * Kills an orphaned process, with its whole group if that is the group of owner. The process is our child, so neither
 * id can be reused before we reap it.
 */
static void
kill_orphan(pid_t pid, const struct attempt *owner)
{
	assert(pid > 1 && (!owner || owner->main.pid > 1));
	if (kill(owner && getpgid(pid) == owner->main.pid ? -owner->main.pid : pid, SIGKILL) != 0)
		log_error("runner: cannot kill orphaned process %d: %s", (int)pid, strerror(errno));
}

/*
 * Handles an orphaned process whose mark (see process_mark()) matches no attempt: it has changed its mark, or the
 * health command started it. The process is counted in the orphans of every attempt that it may descend from, and is
 * killed when none of these attempts may run any longer, or when one of them is fenced.
 *
 * While the process is spared for a running attempt, it counts only for attempts that fail with orphans, until their
 * grace is over. Otherwise a rolling run would continue, and its daemons would be killed later.
 */
static void
check_unknown_orphan(struct attempts *attempts, const struct process_facts *orphan)
{
	const bool ours = process_mark_identifies(orphan->mark, attempts->host.inc);
	struct attempt *attempt;
	bool in_grace = false, spared = false, fenced = false;

	DL_FOREACH (attempts->clearing, attempt)
		attempt->may_have_strays |= may_own(attempt, orphan);
	/* As pid 1 of a container, the runner also inherits processes that belong to no task. */
	if (!ours && getpid() == 1)
		return;
	DL_FOREACH (attempts->clearing, attempt)
		fenced |= attempt->state.stop == STOP_FENCED && may_own(attempt, orphan);
	for (attempt = attempts->running; attempt && !ours && !fenced && !spared; attempt = attempt->hh_pid.next)
		spared = may_own(attempt, orphan);
	DL_FOREACH (attempts->clearing, attempt) {
		if (!may_own(attempt, orphan) || (spared && (!attempt->spec.when.on || is_killed(attempt))))
			continue;
		attempt->orphans++;
		in_grace |= !is_killed(attempt);
	}
	if (ours || fenced || (!in_grace && !spared))
		kill_orphan(orphan->pid, NULL);
}

/* Counts an orphaned process for its attempt if that is CLEARING, and kills it if the attempt has been killed. */
static void
check_orphan(struct attempts *attempts, const struct process_facts *orphan)
{
	struct attempt *owner = owner_of(attempts, orphan->mark);

	if (!owner) {
		check_unknown_orphan(attempts, orphan);
	} else if (owner->state.phase == ATTEMPT_CLEARING) {
		owner->orphans++;
		if (is_killed(owner))
			kill_orphan(orphan->pid, owner);
	}
}

/* Returns whether the runner has adopted a child, as a subreaper does with every process whose parent has exited. */
static bool
is_orphan(const struct attempts *attempts, pid_t pid)
{
	const struct attempt *attempt;

	HASH_FIND(hh_pid, attempts->running, &pid, sizeof pid, attempt);
	return !attempt && pid != watchdog_client_pid(attempts->host.watchdog) &&
	    !attempts->is_helper(attempts->context, pid) && !transfer_has_child(pid);
}

/* Counts an orphan that is in a task's cgroup, where its mark is not trusted. Returns false for any other. */
static bool
count_contained_orphan(const struct attempts *attempts, pid_t pid)
{
	const uint64_t group = attempts->host.cgroup ? strays_group_of(attempts->host.inc, pid) : 0;
	struct attempt *owner;

	if (!group)
		return false;
	DL_SEARCH_SCALAR(attempts->clearing, owner, confinement.group_number, group);
	if (owner)
		owner->contained_orphans++;
	return true;
}

/*
 * Sets the numbers of orphans of each CLEARING attempt. Returns false if a process could not be inspected yet. An
 * orphan that has just exited counts too, because its children may have been adopted after the list was read.
 */
static bool
count_orphans(struct attempts *attempts, const pid_t *pids, int children)
{
	static struct process_facts orphans[ORPHANS_MAX];
	struct attempt *attempt;
	bool complete = true;
	int count = 0;

	DL_FOREACH (attempts->clearing, attempt)
		attempt->orphans = attempt->contained_orphans = 0;
	for (int i = 0; i < children; i++) {
		if (is_orphan(attempts, pids[i]) && !count_contained_orphan(attempts, pids[i]))
			orphans[count++].pid = pids[i];
	}
	process_inspect(orphans, count);
	for (int i = 0; i < count; i++) {
		if (orphans[i].state == FACTS_PENDING)
			complete = false;
		else
			check_orphan(attempts, &orphans[i]);
	}
	return complete;
}

static void
begin_clearing(struct attempts *attempts, struct attempt *attempt)
{
	HASH_DELETE(hh_pid, attempts->running, attempt);
	DL_APPEND(attempts->clearing, attempt);
}

/* Finishes the CLEARING attempts that have no process left. No attempt waits for the processes of another. */
static void
on_recheck(void *context)
{
	struct attempts *attempts = context;
	static pid_t pids[ORPHANS_MAX];
	struct attempt *attempt, *next;

	if (!attempts->waiting && !attempts->clearing)
		return;

	const int found = process_children(pids, ORPHANS_MAX);
	const int children = found < ORPHANS_MAX ? found : ORPHANS_MAX;

	DL_FOREACH_SAFE (attempts->waiting, attempt, next) {
		if (!attempt_end_wait(attempt, pids, children))
			continue;
		DL_DELETE(attempts->waiting, attempt);
		begin_clearing(attempts, attempt);
	}
	if (attempts->clearing && count_orphans(attempts, pids, children)) {
		DL_FOREACH_SAFE (attempts->clearing, attempt, next) {
			if (attempt_clear(attempt))
				DL_DELETE(attempts->clearing, attempt);
		}
	}
	if (!attempts->waiting && !attempts->clearing)
		return;
	timer_set(attempts->recheck, attempts->recheck_ms);
	attempts->recheck_ms = 2 * attempts->recheck_ms < RECHECK_MAX_MS ? 2 * attempts->recheck_ms : RECHECK_MAX_MS;
}

/* Returns the attempt in whose session a process is, or NULL. The process may be a zombie. */
static struct attempt *
find_by_session(const struct attempts *attempts, pid_t pid)
{
	const pid_t session = getsid(pid);
	struct attempt *attempt;

	HASH_FIND(hh_pid, attempts->running, &session, sizeof session, attempt);
	if (!attempt)
		DL_SEARCH_SCALAR(attempts->clearing, attempt, main.pid, session);
	return attempt;
}

static void
child_ended(struct attempts *attempts, pid_t pid, bool success)
{
	struct attempt *attempt;
	struct rusage usage;
	int status;

	HASH_FIND(hh_pid, attempts->running, &pid, sizeof pid, attempt);
	if (attempt && !attempt_state_has_main(&attempt->state))
		attempt = NULL; /* the pid has been reused since its last background process ended */
	if (attempt)
		attempt_main_ended(attempt, success);
	/*
	 * The times of the main process include only the children for which it has waited. A signal ends a shell before
	 * its command, so the CPU time of a stopped attempt is usually that of an orphan.
	 */
	struct attempt *orphan_owner = attempt ? NULL : find_by_session(attempts, pid);

	if (wait4(pid, &status, WNOHANG, &usage) != pid)
		return;
	if (orphan_owner) {
		attempt_add_cpu_time(orphan_owner, &usage);
		attempt_background_reaped(orphan_owner, status);
	}
	if (attempt) {
		attempt_reaped(attempt, status, &usage);
		if (attempt_state_is_waiting(&attempt->state))
			DL_APPEND(attempts->waiting, attempt);
		else
			begin_clearing(attempts, attempt);
		on_attempt_event(attempts, attempt, NEWS_REAPED);
	} else if (pid == watchdog_client_pid(attempts->host.watchdog)) {
		watchdog_client_reaped(attempts->host.watchdog, status);
	} else if (attempts->is_helper(attempts->context, pid)) {
		attempts->helper_ended(attempts->context, pid, status);
	} else {
		transfer_reaped(pid, status);
	}
}

static void
on_child(void *context)
{
	struct attempts *attempts = context;
	siginfo_t info;

	for (;;) {
		info.si_pid = 0;
		if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0)
			break;
		child_ended(attempts, info.si_pid, info.si_code == CLD_EXITED && info.si_status == 0);
	}
	attempts->recheck_ms = RECHECK_MIN_MS;
	on_recheck(attempts);
}

/* ---- setup and teardown ---- */

bool
attempts_begin(struct attempts *attempts)
{
	struct event_base *base = attempts->host.base;

	attempts->host.context = attempts;
	attempts->host.on_event = on_attempt_event;
	attempts->host.watchdog = watchdog_client_new(base,
	    &(struct watchdog_client_conf){
		.inc = attempts->host.inc,
		.coordinator_fd = attempts->coordinator_fd,
		.context = attempts,
		.on_report = on_report,
		.on_lost = on_watchdog_lost,
	    });
	attempts->recheck = timer_new(base, on_recheck, attempts);
	attempts->poll = timer_new(base, on_poll, attempts);
	return loop_signal(base, SIGCHLD, on_child, attempts) == 0 && prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0;
}

void
attempts_free(struct attempts *attempts)
{
	struct attempt *attempt, *next;

	HASH_CLEAR(hh_pid, attempts->running);
	HASH_ITER (hh, attempts->all, attempt, next) {
		HASH_DEL(attempts->all, attempt);
		attempt_free(attempt);
	}
	watchdog_client_free(attempts->host.watchdog);
	timer_free(attempts->recheck);
	timer_free(attempts->poll);
}
