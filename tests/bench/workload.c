/* SPDX-License-Identifier: Apache-2.0 */
/* Generates synthetic workers and tasks; see workload.h. */
#include "tests/bench/workload.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CLASSES 40 /* of the mixed workload */
#define TAIL 1.5
#define LONGEST 0.04 /* of work / capacity */

const char *const workload_words[WORKLOADS] = { "uniform", "heavy-tailed", "mixed" };

static const char *const default_queue[] = { "default" };

static void *
need(void *memory)
{
	if (!memory)
		abort();
	return memory;
}

static double
uniform(struct rng *rng)
{
	return ((double)(rng_next(rng) >> 11) + 0.5) / 9007199254740992.0;
}

static void
make_workers(struct simulate_worker *workers, enum workload_kind kind, int count, struct rng *rng)
{
	static const int sizes[] = { 2, 4, 4, 8, 8, 16, 32, 64 };

	for (int i = 0; i < count; i++) {
		char *name = need(malloc(16));
		int slots = kind == WORKLOAD_UNIFORM ? 8 : sizes[rng_below(rng, 8)];

		snprintf(name, 16, "w%d", i);
		workers[i].name = name;
		workers[i].record = (struct rec_worker){ .slots = slots, .queues = default_queue, .queue_count = 1 };
		amount_add(&workers[i].record.resources, MEMORY, (int64_t)slots << 32);
		if (slots >= 16)
			amount_add(&workers[i].record.resources, "gpu", slots / 8 * UNIT);
	}
}

static void
make_classes(struct simulate_class *classes, int count, struct rng *rng)
{
	static const int slots[] = { UNIT / 2, UNIT, UNIT, UNIT, 2 * UNIT, 2 * UNIT, 4 * UNIT, 8 * UNIT };

	for (int i = 0; i < count; i++) {
		struct need *wants = &classes[i].placing.need;

		wants->slots = i ? slots[rng_below(rng, 8)] : UNIT;
		if (i % 3 == 1)
			amount_add(&wants->resources, MEMORY, (int64_t)(1 + rng_below(rng, 8)) << 30);
		if (i % 20 == 2)
			amount_add(&wants->resources, "gpu", UNIT);
	}
}

void
workload_make(struct simulate_input *input, enum workload_kind kind, int worker_count, int task_count, uint64_t seed)
{
	struct simulate_queue *queue = need(calloc(1, sizeof *queue));
	struct simulate_worker *workers = need(calloc((size_t)worker_count, sizeof *workers));
	struct simulate_class *classes = need(calloc(CLASSES, sizeof *classes));
	struct simulate_task *tasks = need(calloc((size_t)task_count, sizeof *tasks));
	int class_count = kind == WORKLOAD_MIXED ? CLASSES : 1;
	double slots = 0, longest;
	struct rng rng;

	rng_seed(&rng, seed);
	queue->name = "default";
	make_workers(workers, kind, worker_count, &rng);
	make_classes(classes, class_count, &rng);
	for (int i = 0; i < worker_count; i++)
		slots += workers[i].record.slots;
	longest = LONGEST * 3 * 1000 * task_count / slots; /* the mean is about 3 s */
	for (int i = 0; i < task_count; i++) {
		double run = kind == WORKLOAD_HEAVY ? 1000 * pow(uniform(&rng), -1 / TAIL) : 500 + 1000 * uniform(&rng);

		tasks[i] =
		    (struct simulate_task){ .run_ms =
						(int64_t)(run < longest || kind != WORKLOAD_HEAVY ? run : longest),
			    .class = (int)rng_below(&rng, (uint64_t)class_count),
			    .priority = PRIORITY_DEFAULT };
	}
	*input = (struct simulate_input){ .queues = queue,
		.queue_count = 1,
		.workers = workers,
		.worker_count = worker_count,
		.classes = classes,
		.class_count = class_count,
		.tasks = tasks,
		.task_count = task_count,
		.seed = seed,
		.pause_ms = 10 };
}

void
workload_free(struct simulate_input *input)
{
	for (int i = 0; i < input->worker_count; i++)
		free((void *)input->workers[i].name);
	free((void *)input->queues);
	free((void *)input->workers);
	free((void *)input->classes);
	free((void *)input->tasks);
}

int64_t
workload_greedy(const struct simulate_input *input)
{
	int64_t makespan = 0, *ends;
	int slots = 0;

	for (int i = 0; i < input->worker_count; i++)
		slots += input->workers[i].record.slots;
	ends = need(calloc((size_t)slots, sizeof *ends));
	/* A heap of the times at which slots become free. */
	for (int i = 0; i < input->task_count; i++) {
		int64_t end = ends[0] + input->tasks[i].run_ms;
		int at = 0, child;

		for (; (child = 2 * at + 1) < slots; at = child) {
			child += child + 1 < slots && ends[child + 1] < ends[child];
			if (end <= ends[child])
				break;
			ends[at] = ends[child];
		}
		ends[at] = end;
		makespan = end > makespan ? end : makespan;
	}
	free(ends);
	return makespan;
}
