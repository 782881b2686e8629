/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.c: whether the worker is fit to take tasks. What speaks against it is the machine's load, memory or disk
 * beyond a threshold (until it is well back: no worker shall come and go with every measurement), what EV_HEALTH says,
 * a task that cannot be killed, and tasks that cannot be started: after a few in a row nothing is, but for one task
 * every minute that tries it. What runs goes on.
 */
#include <stdio.h>
#include <string.h>

#include "core/worker/state.h"

#define BACK_PART 0.2        /* a value is well back when it is better than its threshold by a fifth */
#define START_FAILURES_MAX 3 /* in a row, then it is not the tasks */
#define PROBE_PAUSE_MS 60000
#define PROBE_MS 5000 /* an attempt that lives so long has been started: the runner tells of others after a second */
#define WATCHDOG_SILENT_MS 5000 /* a watchdog that takes longer to answer a ping makes the worker unhealthy */
#define MIB (1024.0 * 1024.0)

bool
health_is_unhealthy(const struct worker *worker)
{
	return worker->health.unfit[0] != '\0';
}

/* ---- the machine ---- */

/* Whether value is too high now; was: it was before. Below zero: unknown, which changes nothing. */
static bool
is_above(double value, double limit, bool was)
{
	return limit > 0 && (value < 0 ? was : value > (was ? limit * (1 - BACK_PART) : limit));
}

static bool
is_below(uint64_t value, uint64_t limit, bool was)
{
	return limit > 0 && (value == 0 ? was : (double)value < (double)limit * (was ? 1 + BACK_PART : 1));
}

static void
log_shortage(char *text, size_t size, const char *what, uint64_t free_bytes, uint64_t limit)
{
	snprintf(text, size, "%s: %.0f MiB free, below %.0f", what, (double)free_bytes / MIB, (double)limit / MIB);
}

/* What runs goes on, and its results are recorded as ever: they lie in ZooKeeper. But output would be lost. */
static void
evaluate_disk(struct worker *worker)
{
	uint64_t bytes = worker->load.disk_free_bytes;
	bool full = bytes > 0 && bytes < (worker->health.disk_full ? DISK_ROOM_BYTES : DISK_FULL_BYTES);

	if (full == worker->health.disk_full)
		return;
	worker->health.disk_full = full;
	if (full)
		plan_note(worker->plan, NOTE_WARNING,
		    "worker %s: the disk of its state directory is full; it takes no new tasks until there is room for "
		    "their "
		    "output",
		    worker->name);
	else
		plan_note(worker->plan, NOTICE, "worker %s: its disk has room again; it takes tasks", worker->name);
}

void
health_load(struct worker *worker, const struct ev_load *load)
{
	struct health *health = &worker->health;
	const struct health_limits *limits = &health->limits;
	bool overloaded = is_above(load->load1, limits->load, health->overloaded);
	bool short_of_memory = is_below(load->mem_free_bytes, limits->memory_bytes, health->short_of_memory);
	bool short_of_disk = is_below(load->disk_free_bytes, limits->disk_bytes, health->short_of_disk);

	health->measured = true;
	worker->load = *load;
	evaluate_disk(worker);
	/* The words keep the first number: a report is not worth writing for each one that follows. */
	if (overloaded && !health->overloaded)
		snprintf(health->overload, sizeof health->overload, "load %.1f above %.1f", load->load1, limits->load);
	if (short_of_memory && !health->short_of_memory)
		log_shortage(health->memory_shortage, sizeof health->memory_shortage, "memory", load->mem_free_bytes,
		    limits->memory_bytes);
	if (short_of_disk && !health->short_of_disk)
		log_shortage(health->disk_shortage, sizeof health->disk_shortage, "disk", load->disk_free_bytes,
		    limits->disk_bytes);
	health->overloaded = overloaded;
	health->short_of_memory = short_of_memory;
	health->short_of_disk = short_of_disk;
}

/* Both at once: it goes without a warning at every start. */
void
health_unheard(struct worker *worker)
{
	struct health *health = &worker->health;

	snprintf(health->sick, sizeof health->sick, "its health command has not finished yet");
	memcpy(health->unfit, health->sick, sizeof health->sick);
}

void
health_heard(struct worker *worker, const char *text)
{
	struct health *health = &worker->health;

	/* What was wrong may have kept tasks from starting. */
	if (!text && health->sick[0])
		health->probe_at_ms = worker->now_ms;
	snprintf(health->sick, sizeof health->sick, "%s", text ? text : "");
}

/* ---- its tasks ---- */

void
health_unkillable(struct worker *worker, uint64_t n, int64_t pid)
{
	worker->health.unkillable = n;
	worker->health.unkillable_pid = pid;
}

void
health_started(struct worker *worker, uint64_t n)
{
	if (worker->health.probe == n)
		worker->health.probe_since_ms = worker->now_ms;
}

/* Tasks can be started again, as far as is known. */
static void
mark_can_start(struct health *health)
{
	health->start_failures = 0;
	health->probe = 0;
}

void
health_ended(struct worker *worker, uint64_t n, const struct outcome *outcome)
{
	struct health *health = &worker->health;

	if (health->unkillable == n)
		health->unkillable = 0;
	if (outcome->reason_code == END_SPAWN_FAILED) {
		health->start_failures++;
		health->probe = 0;
		health->probe_at_ms = worker->now_ms + PROBE_PAUSE_MS;
	} else if (health->probe == n || (outcome->started_wall_ms && health->start_failures < START_FAILURES_MAX)) {
		mark_can_start(health);
	}
}

void
health_starting(struct worker *worker, uint64_t n)
{
	struct health *health = &worker->health;

	if (health->start_failures < START_FAILURES_MAX)
		return;
	health->probe = n;
	health->probe_since_ms = 0;
}

bool
health_may_start(const struct worker *worker)
{
	return !health_is_unhealthy(worker) &&
	    (worker->health.start_failures < START_FAILURES_MAX || !worker->health.probe);
}

/* ---- what of it counts ---- */

/* The gravest reason, or "". */
static void
health_evaluate(struct worker *worker, char *why, size_t size)
{
	struct health *health = &worker->health;

	why[0] = '\0';
	if (health->unkillable)
		snprintf(why, size, "process %lld of a task cannot be killed", (long long)health->unkillable_pid);
	else if (health->start_failures >= START_FAILURES_MAX && !health->probe &&
	    !step_due(worker, health->probe_at_ms))
		snprintf(why, size, "cannot start tasks: %d in a row could not be", health->start_failures);
	else if (health->sick[0])
		snprintf(why, size, "%s", health->sick);
	else if (worker->runner.ping_ms && step_due(worker, worker->runner.ping_ms + WATCHDOG_SILENT_MS))
		snprintf(why, size, "its watchdog does not answer");
	else if (health->short_of_memory)
		snprintf(why, size, "%s", health->memory_shortage);
	else if (health->short_of_disk)
		snprintf(why, size, "%s", health->disk_shortage);
	else if (health->overloaded)
		snprintf(why, size, "%s", health->overload);
}

void
health_drive(struct worker *worker)
{
	struct health *health = &worker->health;
	char why[sizeof health->unfit];

	if (health->probe && health->probe_since_ms && step_due(worker, health->probe_since_ms + PROBE_MS))
		mark_can_start(health);
	health_evaluate(worker, why, sizeof why);
	if (!why[0] && health->unfit[0])
		plan_note(worker->plan, NOTICE, "worker %s: %s", worker->name,
		    health->start_failures >= START_FAILURES_MAX ? "tries to start a task again"
								 : "is healthy again, and takes tasks");
	else if (why[0] && strcmp(why, health->unfit) != 0)
		plan_note(worker->plan, NOTE_WARNING, "worker %s: takes no new tasks: %s", worker->name, why);
	memcpy(health->unfit, why, sizeof why);
}
