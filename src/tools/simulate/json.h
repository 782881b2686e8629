/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h: parses the workers and tasks for zkq-simulate(1), each of which is one line of JSON.
 */
#pragma once

#include "core/util/arena.h"
#include "tools/simulate/engine.h"

#define SIMULATION_WORKERS_MAX 20000 /* each needs about 10 kB of memory */
#define SIMULATION_TASKS_MAX 5000000 /* each needs about 100 bytes of memory */

struct simulation_worker {
	struct simulate_worker worker; /* worker.name may be NULL */
	int count;                     /* number of identical workers */
};

struct simulation_task {
	struct simulate_task task; /* task.class is not set; it follows from the members below */
	const char *queue;
	struct placing placing;
	const char *class_text; /* canonical text, equal for all tasks of a class */
	int count;
};

/*
 * These functions parse one line of len bytes, and allocate from arena. If the line is invalid, they return false and
 * set *why to an error message.
 */
bool simulation_read_worker(struct arena *arena, const char *line, size_t len, struct simulation_worker *worker,
    const char **why);
bool simulation_read_task(struct arena *arena, const char *line, size_t len, struct simulation_task *task,
    const char **why);
