/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog.c: the watchdog process, which enforces the deadlines of all attempts; see watchdog.h.
 */
#include "config.h"

#include "workerd/watchdog.h"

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
#include "io/process.h"
#include "io/self.h"

#define FROZEN_POLL_MS 10 /* how often a freezing cgroup is checked */
#define KILL_AGAIN_MS 20  /* how often a cgroup is killed while cgroup_kill() may have missed a process */

struct entry {
	uint64_t n;
	char group[24]; /* name of its cgroup; "" = none */
	pid_t pid;      /* pid and process group of the main process; 0 = not known, or no longer valid */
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
	int keeper;
	struct lease lease;
	struct entry *entries;
	struct alarm *alarm;
	int64_t alarm_ms; /* no deadline is earlier than this */
	bool running;     /* startup has succeeded */
} watchdog = { .alarm_ms = INT64_MAX };

/* ---- actions ---- */

static void
kill_processes(const struct entry *entry)
{
	if (entry->group[0]) {
		cgroup_kill(watchdog.cgroup, entry->group);
		return;
	}
	if (entry->pid > 0 && kill(-entry->pid, SIGKILL) != 0)
		kill(entry->pid, SIGKILL);
	/*
	 * Processes that have left the process group can be found only by a scan of /proc. That can block, so ask the
	 * keeper to do it; see keeper_run().
	 */
	uint64_t mark = process_mark(watchdog.inc, entry->n);
	send(watchdog.keeper, &mark, sizeof mark, MSG_DONTWAIT | MSG_NOSIGNAL);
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
	    .at_ms = entry->deadlines.timeout_at_ms,
	    .paused_ms = entry->deadlines.paused_ms,
	});
}

static enum deadline_action
next_action(struct entry *entry)
{
	bool frozen = entry->deadlines.state == RUN_FREEZING && cgroup_is_frozen(watchdog.cgroup, entry->group);

	return deadlines_next(&entry->deadlines, &watchdog.lease, clock_boot_ms(), frozen);
}

/* Executes the actions that are due for one attempt, and sets the alarm earlier if its next deadline requires that. */
static void
enforce(struct entry *entry)
{
	enum deadline_action action;

	while ((action = next_action(entry)) != DEADLINE_NONE) {
		if (action == DEADLINE_TIMEOUT) {
			report(entry, WATCHDOG_TIMEOUT);
		} else if (action == DEADLINE_FREEZE) {
			cgroup_freeze(watchdog.cgroup, entry->group, true);
		} else if (action == DEADLINE_PAUSED) {
			report(entry, WATCHDOG_PAUSED);
		} else {
			kill_processes(entry);
			report(entry, action == DEADLINE_KILL ? WATCHDOG_KILLED : WATCHDOG_FENCED);
		}
	}
	int64_t wake_ms = deadlines_wake(&entry->deadlines, &watchdog.lease);
	if (entry->deadlines.state == RUN_FREEZING && wake_ms > clock_boot_ms() + FROZEN_POLL_MS)
		wake_ms = clock_boot_ms() + FROZEN_POLL_MS;
	if (entry->deadlines.state == RUN_KILLED && entry->group[0] && !cgroup_kill(watchdog.cgroup, entry->group))
		wake_ms = clock_boot_ms() + KILL_AGAIN_MS;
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
		enforce(entry);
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
		entry->pid = order.pid;
		if (entry->group[0] && cgroup_can_freeze(watchdog.cgroup))
			entry->deadlines.pause_limit_ms = order.pause_limit_ms;
		break;
	case WATCHDOG_REAPING:
		entry->pid = 0;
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
	enforce(entry);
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
watchdog_run(const char *inc, int runner, int coordinator, int keeper)
{
	static const struct channel_callbacks callbacks = { .frame = on_order, .closed = on_runner_closed };
	const bool has_coordinator = fcntl(coordinator, F_GETFD) >= 0;
	char group[32];

	watchdog.inc = inc;
	watchdog.keeper = fcntl(keeper, F_GETFD) >= 0 ? keeper : -1;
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
	watchdog.running = base && (watchdog.alarm = alarm_new(base, on_alarm, NULL)) &&
	    (watchdog.runner = channel_new(base, runner, &callbacks, NULL)) &&
	    (!has_coordinator || loop_readable(base, coordinator, on_lease, NULL) == 0);
	if (watchdog.running)
		loop_run(base);
	exit_killing_all(EXIT_SYSTEM);
}
