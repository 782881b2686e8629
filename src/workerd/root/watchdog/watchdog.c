/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog.c: the watchdog process, which enforces the deadlines of all attempts; see watchdog.h.
 */
#include "config.h"

#include "workerd/root/watchdog/watchdog.h"

#include <assert.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uthash.h>

#include "base/exit_codes.h"
#include "core/model/deadlines.h"
#include "core/util/alloc.h"
#include "io/alarm.h"
#include "io/cgroup.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/loop.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "io/timer.h"
#include "workerd/root/watchdog/strays.h"

#define VERIFY_MS 10   /* interval between checks that a freeze or a kill has reached all processes */
#define PAUSED_MS 250  /* interval between checks that no process has left a paused attempt */
#define QUIET_PASSES 2 /* one search can miss a process whose parent is exiting */

struct entry {
	uint64_t n;
	char group[24]; /* name of its cgroup; "" = none */
	struct process_family family;
	pid_t stray; /* a process outside the cgroup, which prevents a pause; 0 = none */
	enum stray_scope kill_scope;
	int quiet_passes; /* RUN_KILLED: consecutive checks that have found nothing left to kill */
	struct deadlines deadlines;
	UT_hash_handle hh;
};

/* A lease renewal, as the coordinator sends it. */
struct lease_packet {
	struct lease lease;
	uint64_t ping;
};

static struct {
	const char *inc;
	struct cgroup *cgroup; /* the parent of the attempts' cgroups; NULL = none */
	struct channel *runner;
	pid_t runner_pid;
	struct lease lease;
	struct entry *entries;
	struct timer *verify;
	struct alarm *alarm;
	int64_t alarm_ms; /* no deadline is earlier than this */
	bool running;     /* startup has succeeded */
} watchdog = { .alarm_ms = INT64_MAX };

/* ---- actions ---- */

/* Kills the processes that need no search. The main process comes first, so that it cannot exit with success. */
static void
kill_processes(const struct entry *entry)
{
	const pid_t pid = entry->family.main;

	if (pid > 0 && (!entry->group[0] || strays_include_main(&entry->family)) && kill(-pid, SIGKILL) != 0)
		kill(pid, SIGKILL);
	if (entry->group[0])
		cgroup_kill(watchdog.cgroup, entry->group);
}

/* Kills all attempts and exits, because nothing would enforce their deadlines without the watchdog. */
static void __attribute__((noreturn)) exit_killing_all(int code)
{
	for (const struct entry *entry = watchdog.entries; entry; entry = entry->hh.next)
		kill_processes(entry);
	_exit(code);
}

static void
send_report(const struct watchdog_message *message)
{
	if (channel_send(watchdog.runner, (const char *)message, sizeof *message) != 0)
		exit_killing_all(EXIT_SYSTEM);
}

static void
report(const struct entry *entry, enum watchdog_kind kind)
{
	send_report(&(struct watchdog_message){
	    .kind = kind,
	    .n = entry->n,
	    .pid = entry->stray,
	    .at_ms = entry->deadlines.timeout_at_ms,
	    .paused_ms = entry->deadlines.paused_ms,
	});
}

/*
 * Executes the actions that are due for one attempt, and sets the alarm earlier if its next deadline requires that.
 * frozen means that all its processes are known to be frozen.
 */
static void
enforce(struct entry *entry, bool frozen)
{
	enum deadline_action action;

	while ((action = deadlines_next(&entry->deadlines, &watchdog.lease, clock_boot_ms(), frozen)) !=
	    DEADLINE_NONE) {
		if (action == DEADLINE_TIMEOUT) {
			report(entry, WATCHDOG_TIMEOUT);
		} else if (action == DEADLINE_FREEZE) {
			assert(entry->group[0]);
			cgroup_freeze(watchdog.cgroup, entry->group, true);
			timer_set(watchdog.verify, 0);
		} else if (action == DEADLINE_PAUSED) {
			report(entry, WATCHDOG_PAUSED);
		} else {
			entry->kill_scope = action == DEADLINE_KILL_LEASE ? STRAYS_POSSIBLE : STRAYS_CERTAIN;
			kill_processes(entry);
			timer_set(watchdog.verify, 0);
			report(entry, action == DEADLINE_KILL ? WATCHDOG_KILLED : WATCHDOG_FENCED);
		}
	}
	int64_t wake_ms = deadlines_wake(&entry->deadlines, &watchdog.lease);
	if (wake_ms < watchdog.alarm_ms) {
		watchdog.alarm_ms = wake_ms;
		alarm_set(watchdog.alarm, wake_ms);
	}
}

static void
on_alarm(void *context)
{
	(void)context;
	watchdog.alarm_ms = INT64_MAX;
	for (struct entry *entry = watchdog.entries; entry; entry = entry->hh.next)
		enforce(entry, false);
}

/*
 * Completes a pause once the cgroup is frozen and no process is outside it. An attempt with a stray process stays
 * FREEZING, so it is killed when the lease ends. Returns false if the check must be repeated.
 */
static bool
verify_freeze(struct entry *entry)
{
	assert(entry->deadlines.state == RUN_FREEZING);
	if (entry->stray)
		return true;
	if (!cgroup_is_frozen(watchdog.cgroup, entry->group))
		return false;
	const struct strays strays = strays_find(&entry->family, STRAYS_POSSIBLE);
	if (strays.count > 0)
		entry->stray = strays.pids[0];
	else if (strays.complete)
		enforce(entry, true);
	free(strays.pids);
	return strays.complete;
}

/*
 * Kills a paused attempt that has a stray process. If su(1) was frozen just after it requested a login session, systemd
 * still moves it to the cgroup of that session, where it continues.
 */
static void
verify_pause(struct entry *entry)
{
	const struct strays strays = strays_find(&entry->family, STRAYS_POSSIBLE);

	if (strays.count > 0) {
		entry->stray = strays.pids[0];
		entry->deadlines.pause_limit_ms = 0;
		enforce(entry, false);
	}
	free(strays.pids);
}

/* Kills the processes that kill_processes() has missed. Returns false if the check must be repeated. */
static bool
verify_kill(struct entry *entry)
{
	assert(entry->deadlines.state == RUN_KILLED);
	if (entry->quiet_passes == QUIET_PASSES)
		return true;
	const bool killed = !entry->group[0] || cgroup_kill(watchdog.cgroup, entry->group);
	if (strays_kill(strays_find(&entry->family, entry->kill_scope)) && killed)
		entry->quiet_passes++;
	else
		entry->quiet_passes = 0;
	return false;
}

static void
on_verify(void *context)
{
	bool done = true, paused = false;

	(void)context;
	for (struct entry *entry = watchdog.entries; entry; entry = entry->hh.next) {
		if (entry->deadlines.state == RUN_FREEZING)
			done &= verify_freeze(entry);
		else if (entry->deadlines.state == RUN_PAUSED)
			verify_pause(entry);
		if (entry->deadlines.state == RUN_KILLED)
			done &= verify_kill(entry);
		paused |= entry->deadlines.state == RUN_PAUSED;
		/* A search takes time, which must not delay the deadlines of the other attempts. */
		if (clock_boot_ms() >= watchdog.alarm_ms)
			on_alarm(NULL);
	}
	if (!done || paused)
		timer_set(watchdog.verify, done ? PAUSED_MS : VERIFY_MS);
}

static void
renew_lease(const struct lease *lease)
{
	/* Ignore an older lease, and values from the less privileged coordinator that would overflow. */
	if (lease->kill_by_ms <= watchdog.lease.kill_by_ms || lease->freeze_ms < 0)
		return;
	/*
	 * Enforce overdue deadlines first: if the old lease has expired unnoticed, the new one must not keep the
	 * attempts alive that ran under it.
	 */
	if (clock_boot_ms() >= watchdog.alarm_ms)
		on_alarm(NULL);
	watchdog.lease = *lease;
}

/* ---- messages ---- */

#undef uthash_fatal
#define uthash_fatal(message) exit_killing_all(EXIT_SYSTEM)

static struct entry *
add_entry(const struct watchdog_message *order)
{
	struct entry *entry = calloc(1, sizeof *entry);

	if (!entry || (order->group && !watchdog.cgroup))
		exit_killing_all(EXIT_SYSTEM);
	renew_lease(&order->lease);
	entry->n = order->n;
	entry->family = (struct process_family){
		.runner = watchdog.runner_pid,
		.only_uid = order->only_uid,
		.mark = process_mark(watchdog.inc, order->n),
		.group = order->group,
		.started = (double)(order->at_ms - 1) / 1000, /* at_ms is rounded up */
	};
	snprintf(entry->family.inc, sizeof entry->family.inc, "%s", watchdog.inc);
	if (order->group)
		snprintf(entry->group, sizeof entry->group, "%llu", (unsigned long long)order->group);
	entry->deadlines = deadlines_new(order->exclusive);
	/*
	 * Pausing is enabled only by WATCHDOG_STARTED: a process that is created frozen would block the runner, which
	 * waits for its pid.
	 */
	deadlines_start(&entry->deadlines, order->at_ms, order->time_limit_ms, order->grace_ms, 0);
	HASH_ADD(hh, watchdog.entries, n, sizeof entry->n, entry);
	return entry;
}

static void
thaw(struct entry *entry, const struct lease *lease)
{
	renew_lease(lease);
	if (deadlines_thaw(&entry->deadlines, lease, clock_boot_ms())) {
		cgroup_freeze(watchdog.cgroup, entry->group, false);
		report(entry, WATCHDOG_RESUMED);
	} else if (entry->deadlines.state == RUN_PAUSED) {
		report(entry, WATCHDOG_PAUSED);
	}
}

static void
set_limit(struct entry *entry, struct watchdog_message *order)
{
	order->kind =
	    deadlines_set_limit(&entry->deadlines, order->time_limit_ms) ? WATCHDOG_LIMIT_SET : WATCHDOG_LIMIT_REFUSED;
	order->at_ms = entry->deadlines.timeout_at_ms;
	send_report(order);
}

static void
on_order(void *context, const char *data, size_t len)
{
	struct watchdog_message order;
	struct entry *entry;

	(void)context;
	if (len != sizeof order)
		exit_killing_all(EXIT_SYSTEM);
	memcpy(&order, data, len);
	if (order.kind == WATCHDOG_PING) {
		order.kind = WATCHDOG_PONG;
		send_report(&order);
		return;
	}
	HASH_FIND(hh, watchdog.entries, &order.n, sizeof order.n, entry);
	if (!entry && order.kind == WATCHDOG_ADD)
		entry = add_entry(&order);
	if (!entry)
		return; /* the attempt belonged to an earlier watchdog, and the runner has killed it */
	switch (order.kind) {
	case WATCHDOG_STARTED:
		entry->family.main = order.pid;
		if (entry->group[0] && cgroup_can_freeze(watchdog.cgroup))
			entry->deadlines.pause_limit_ms = order.pause_limit_ms;
		break;
	case WATCHDOG_REAPING:
		entry->family.main = 0;
		break;
	case WATCHDOG_STOP:
		deadlines_stop(&entry->deadlines, order.at_ms);
		break;
	case WATCHDOG_THAW:
		thaw(entry, &order.lease);
		break;
	case WATCHDOG_LIMIT:
		set_limit(entry, &order);
		break;
	case WATCHDOG_REMOVE:
		/* A runner that has not read the report of the kill yet has spared unidentified orphans. */
		if (entry->deadlines.state == RUN_KILLED)
			verify_kill(entry);
		if (order.group)
			send_report(&(struct watchdog_message){ .kind = WATCHDOG_RELEASED,
			    .group = order.group,
			    .reusable = entry->deadlines.state == RUN_ACTIVE });
		HASH_DEL(watchdog.entries, entry);
		free(entry);
		return;
	default:
		break;
	}
	enforce(entry, false);
}

static void
on_runner_closed(void *context)
{
	(void)context;
	exit_killing_all(EXIT_OK);
}

static void
on_lease(void *context, int fd)
{
	struct lease_packet packet;

	(void)context;
	if (recv(fd, &packet, sizeof packet, MSG_DONTWAIT) != sizeof packet)
		return; /* the socket is never hung up while the runner lives, because it holds both ends */
	renew_lease(&packet.lease);
	if (packet.ping)
		send(fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void
watchdog_send_lease(int fd, const struct lease *lease, bool ping)
{
	const struct lease_packet packet = { .lease = *lease, .ping = ping };

	/* A failed send can be ignored: a full socket means that the watchdog hangs, and the runner replaces it. */
	send(fd, &packet, sizeof packet, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/*
 * Handles a failed allocation. A watchdog that cannot start must kill the tasks. Once it runs, it aborts and the runner
 * replaces it. It does not log, because a write could block.
 */
static void
on_out_of_memory(void)
{
	if (!watchdog.running)
		exit_killing_all(EXIT_SYSTEM);
	abort();
}

int
watchdog_run(const char *inc, int runner, int coordinator)
{
	static const struct channel_callbacks callbacks = { .frame = on_order, .closed = on_runner_closed };
	const bool has_coordinator = fcntl(coordinator, F_GETFD) >= 0;
	char group[32];

	watchdog.inc = inc;
	watchdog.runner_pid = getppid();
	self_set_undumpable();
	/* Ctrl-Z in the worker's terminal must not stop the watchdog. */
	setsid();
	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	/* Lock the pages in memory, if permitted, so that a hung disk cannot block the watchdog in a page fault. */
	mlockall(MCL_CURRENT | MCL_ONFAULT);
	out_of_memory_set_handler(on_out_of_memory);
	snprintf(group, sizeof group, "zkq-%s", inc);
	watchdog.cgroup = cgroup_open(group);
	struct event_base *base = loop_new();
	watchdog.running = base && (watchdog.verify = timer_new(base, on_verify, NULL)) &&
	    (watchdog.alarm = alarm_new(base, on_alarm, NULL)) &&
	    (watchdog.runner = channel_new(base, runner, &callbacks, NULL)) &&
	    (!has_coordinator || loop_readable(base, coordinator, on_lease, NULL) == 0);
	if (watchdog.running)
		loop_run(base);
	exit_killing_all(EXIT_SYSTEM);
}
