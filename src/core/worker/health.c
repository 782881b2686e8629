/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.c: decides whether the worker is healthy enough to accept tasks. Running tasks are not affected.
 *
 * The worker is unhealthy if its load, memory or disk space crosses a threshold, if EV_HEALTH reports a problem, if the
 * watchdog is not responding, if a task cannot be killed, or if several tasks in a row cannot be started. In the last
 * case, one trial task starts every minute. The thresholds have hysteresis, so that the state does not flap.
 */
#include <stdio.h>
#include <string.h>

#include "core/worker/state.h"

#define HYSTERESIS 0.2       /* hysteresis: a value must recover to 20 % beyond its threshold */
#define START_FAILURES_MAX 3 /* this many consecutive failures to start are blamed on the machine */
#define PROBE_PAUSE_MS 60000
#define PROBE_MS 5000 /* a trial task that runs this long has started; the runner reports a failure after 1 s */
#define WATCHDOG_SILENT_MS 5000 /* a watchdog that takes longer to answer a ping makes the worker unhealthy */
#define MIB (1024.0 * 1024.0)

bool
health_is_unhealthy(const struct worker *worker)
{
	return worker->health.unhealthy_reason[0] != '\0';
}

/* ---- load, memory and disk ---- */

/*
 * Returns whether value exceeds limit, with hysteresis; was is the previous result. A negative value is unknown, and
 * keeps the previous result.
 */
static bool
is_above(double value, double limit, bool was)
{
	const double threshold = was ? limit * (1 - HYSTERESIS) : limit;

	return limit > 0 && (value < 0 ? was : value > threshold);
}

static bool
is_below(uint64_t value, uint64_t limit, bool was)
{
	const double threshold = (double)limit * (was ? 1 + HYSTERESIS : 1);

	return limit > 0 && (value == 0 ? was : (double)value < threshold);
}

static void
format_shortage(char *text, size_t size, const char *what, uint64_t free_bytes, uint64_t limit)
{
	snprintf(text, size, "%s: %.0f MiB free, below %.0f", what, (double)free_bytes / MIB, (double)limit / MIB);
}

/*
 * Updates disk_full. New tasks are refused on a full disk because their output would be lost. Running tasks continue,
 * and their results are still recorded, because results are stored in ZooKeeper.
 */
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
		    "worker %s: the disk of its state directory is full; it takes no new tasks until space is freed",
		    worker->name);
	else
		plan_note(worker->plan, NOTICE, "worker %s: disk space is available again; accepting tasks",
		    worker->name);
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
	/*
	 * Format each message only when its threshold is crossed. A message that followed every measurement would cause
	 * a new report each time.
	 */
	if (overloaded && !health->overloaded)
		snprintf(health->overload, sizeof health->overload, "load %.1f above %.1f", load->load1, limits->load);
	if (short_of_memory && !health->short_of_memory)
		format_shortage(health->memory_shortage, sizeof health->memory_shortage, "memory", load->mem_free_bytes,
		    limits->memory_bytes);
	if (short_of_disk && !health->short_of_disk)
		format_shortage(health->disk_shortage, sizeof health->disk_shortage, "disk", load->disk_free_bytes,
		    limits->disk_bytes);
	health->overloaded = overloaded;
	health->short_of_memory = short_of_memory;
	health->short_of_disk = short_of_disk;
}

/*
 * unhealthy_reason is set to the same text as problem, so that health_drive() sees no change and logs no warning at
 * startup.
 */
void
health_await_command(struct worker *worker)
{
	struct health *health = &worker->health;

	snprintf(health->problem, sizeof health->problem, "its health command has not finished yet");
	memcpy(health->unhealthy_reason, health->problem, sizeof health->problem);
}

void
health_set_problem(struct worker *worker, const char *text)
{
	struct health *health = &worker->health;

	/* The problem that has just cleared may have caused the start failures, so try a task immediately. */
	if (!text && health->problem[0])
		health->probe_at_ms = worker->now_ms;
	snprintf(health->problem, sizeof health->problem, "%s", text ? text : "");
}

/* ---- start failures and unkillable tasks ---- */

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

/* Resets the count of start failures after a task has started successfully. */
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

/* ---- overall state ---- */

/* Writes the most serious current problem to why, or "" if the worker is healthy. */
static void
health_evaluate(struct worker *worker, char *why, size_t size)
{
	struct health *health = &worker->health;

	why[0] = '\0';
	if (health->unkillable)
		snprintf(why, size, "process %lld of a task cannot be killed", (long long)health->unkillable_pid);
	else if (health->start_failures >= START_FAILURES_MAX && !health->probe &&
	    !step_due(worker, health->probe_at_ms))
		snprintf(why, size, "cannot start tasks: %d consecutive failures", health->start_failures);
	else if (health->problem[0])
		snprintf(why, size, "%s", health->problem);
	else if (worker->runner.ping_ms && step_due(worker, worker->runner.ping_ms + WATCHDOG_SILENT_MS))
		snprintf(why, size, "its watchdog is not responding");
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
	char why[sizeof health->unhealthy_reason];

	if (health->probe && health->probe_since_ms && step_due(worker, health->probe_since_ms + PROBE_MS))
		mark_can_start(health);
	health_evaluate(worker, why, sizeof why);
	if (!why[0] && health->unhealthy_reason[0])
		plan_note(worker->plan, NOTICE, "worker %s: %s", worker->name,
		    health->start_failures >= START_FAILURES_MAX ? "trying to start a task again"
								 : "is healthy again; accepting tasks");
	else if (why[0] && strcmp(why, health->unhealthy_reason) != 0)
		plan_note(worker->plan, NOTE_WARNING, "worker %s: takes no new tasks: %s", worker->name, why);
	memcpy(health->unhealthy_reason, why, sizeof why);
}
