/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reference.c: textbook schedulers; see reference.h.
 */
#include "tests/bench/reference.h"

#include <assert.h>
#include <stdlib.h>

#include "core/util/alloc.h"

#define NEVER INT64_MAX
#define NONE (-1)

struct machine {
	int free;
	struct job **running;
	int running_count;
};

struct cluster {
	struct machine *machines;
	int machine_count;
	struct job **waiting; /* in order of submission; NULL = has just started */
	int waiting_count;
	int held[REFERENCE_QUEUES_MAX]; /* slots per queue */
	int64_t now_s;
};

/* The room that EASY promises to the oldest waiting job. */
struct promise {
	int machine; /* NONE = there is no promise */
	int64_t at_s;
	int spare; /* slots of the machine that the job will not need */
};

/* Returns the machine, other than "except", with the fewest free slots that suffice, or NONE. */
static int
find_best_fit(const struct cluster *cluster, int slots, int except)
{
	int best = NONE;

	for (int i = 0; i < cluster->machine_count; i++) {
		const int free = cluster->machines[i].free;

		if (i != except && free >= slots && (best == NONE || free < cluster->machines[best].free))
			best = i;
	}
	return best;
}

static int
most_free(const struct cluster *cluster)
{
	int most = 0;

	for (int i = 0; i < cluster->machine_count; i++)
		if (cluster->machines[i].free > most)
			most = cluster->machines[i].free;
	return most;
}

static void
start_job(struct cluster *cluster, int position, int on)
{
	struct machine *machine = &cluster->machines[on];
	struct job *job = cluster->waiting[position];

	assert(machine->free >= job->slots);
	job->start_s = cluster->now_s;
	machine->free -= job->slots;
	machine->running[machine->running_count++] = job;
	cluster->held[job->queue] += job->slots;
	cluster->waiting[position] = NULL;
}

static int64_t
latest_end_s(const struct job *job)
{
	return job->limit_s ? job->start_s + job->limit_s : NEVER;
}

static int
count_free_at(const struct machine *machine, int64_t at_s)
{
	int free = machine->free;

	for (int i = 0; i < machine->running_count; i++)
		if (latest_end_s(machine->running[i]) <= at_s)
			free += machine->running[i]->slots;
	return free;
}

/* Finds the machine on which the requested times of the running jobs guarantee the slots first. */
static struct promise
make_promise(const struct cluster *cluster, int slots)
{
	struct promise best = { .machine = NONE };

	for (int i = 0; i < cluster->machine_count; i++) {
		const struct machine *machine = &cluster->machines[i];

		for (int k = 0; k < machine->running_count; k++) {
			const int64_t at_s = latest_end_s(machine->running[k]);
			const int free = count_free_at(machine, at_s);

			if (free < slots)
				continue;
			if (best.machine == NONE || at_s < best.at_s ||
			    (at_s == best.at_s && machine->free > cluster->machines[best.machine].free))
				best = (struct promise){ i, at_s, free - slots };
		}
	}
	return best;
}

static void
start_in_order(struct cluster *cluster, enum reference reference)
{
	struct promise promise = { .machine = NONE };
	int most = most_free(cluster);

	for (int i = 0; i < cluster->waiting_count && most; i++) {
		const struct job *job = cluster->waiting[i];
		const bool in_time =
		    job->limit_s && promise.at_s < NEVER && cluster->now_s + job->limit_s <= promise.at_s;
		const int except = in_time || job->slots <= promise.spare ? NONE : promise.machine;
		const int on = job->slots <= most ? find_best_fit(cluster, job->slots, except) : NONE;

		if (on != NONE) {
			if (on == promise.machine && !in_time)
				promise.spare -= job->slots;
			start_job(cluster, i, on);
			most = most_free(cluster);
		} else if (reference == REFERENCE_FCFS) {
			return;
		} else if (reference == REFERENCE_EASY && promise.machine == NONE) {
			promise = make_promise(cluster, job->slots);
		}
	}
}

/* Starts one job. Returns false if none fits. */
static bool
start_for_poorest(struct cluster *cluster)
{
	const int most = most_free(cluster);
	int best = NONE;

	for (int i = 0; i < cluster->waiting_count && most; i++) {
		const struct job *job = cluster->waiting[i];

		if (job && job->slots <= most &&
		    (best == NONE || cluster->held[job->queue] < cluster->held[cluster->waiting[best]->queue]))
			best = i;
	}
	if (best != NONE)
		start_job(cluster, best, find_best_fit(cluster, cluster->waiting[best]->slots, NONE));
	return best != NONE;
}

static void
start_jobs(struct cluster *cluster, enum reference reference)
{
	int kept = 0;

	if (reference == REFERENCE_MAXMIN) {
		while (start_for_poorest(cluster))
			continue;
	} else {
		start_in_order(cluster, reference);
	}
	for (int i = 0; i < cluster->waiting_count; i++)
		if (cluster->waiting[i])
			cluster->waiting[kept++] = cluster->waiting[i];
	cluster->waiting_count = kept;
}

static void
end_jobs(struct cluster *cluster, struct machine *machine)
{
	for (int i = machine->running_count - 1; i >= 0; i--) {
		const struct job *job = machine->running[i];

		if (job->start_s + job->run_s > cluster->now_s)
			continue;
		machine->free += job->slots;
		cluster->held[job->queue] -= job->slots;
		machine->running[i] = machine->running[--machine->running_count];
	}
}

static int64_t
next_end_s(const struct cluster *cluster)
{
	int64_t next_s = NEVER;

	for (int i = 0; i < cluster->machine_count; i++)
		for (int k = 0; k < cluster->machines[i].running_count; k++) {
			const struct job *job = cluster->machines[i].running[k];

			if (job->start_s + job->run_s < next_s)
				next_s = job->start_s + job->run_s;
		}
	return next_s;
}

void
reference_schedule(enum reference reference, const int *slots, int worker_count, struct jobs *jobs)
{
	struct cluster cluster = { .machines = xcalloc((size_t)worker_count, sizeof *cluster.machines),
		.machine_count = worker_count,
		.waiting = xcalloc((size_t)jobs->count + 1, sizeof *cluster.waiting) };
	int next = 0;

	for (int i = 0; i < worker_count; i++) {
		cluster.machines[i].free = slots[i];
		cluster.machines[i].running = xcalloc((size_t)slots[i], sizeof *cluster.machines[i].running);
	}
	while (next < jobs->count || cluster.waiting_count) {
		cluster.now_s = next_end_s(&cluster);
		if (next < jobs->count && jobs->list[next].submit_s < cluster.now_s)
			cluster.now_s = jobs->list[next].submit_s;
		assert(cluster.now_s < NEVER);
		for (int i = 0; i < worker_count; i++)
			end_jobs(&cluster, &cluster.machines[i]);
		while (next < jobs->count && jobs->list[next].submit_s <= cluster.now_s)
			cluster.waiting[cluster.waiting_count++] = &jobs->list[next++];
		start_jobs(&cluster, reference);
	}
	for (int i = 0; i < worker_count; i++)
		free(cluster.machines[i].running);
	free(cluster.machines);
	free(cluster.waiting);
}
