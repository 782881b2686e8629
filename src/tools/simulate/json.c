/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.c: parses the input lines of zkq simulate; see json.h.
 */
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "tools/simulate/json.h"

#define SPEED_MIN 0.001

static const char *const plain_queue[] = { "default" };

bool
simulation_read_worker(struct arena *arena, const char *line, size_t len, struct simulation_worker *worker,
    const char **why)
{
	struct rec_worker *record = &worker->worker.record;
	struct fields_read asked = { .count = 0 };
	struct reader reader;

	memset(worker, 0, sizeof *worker);
	if (reader_open(&reader, arena, line, len, 2)) { /* format version of a worker record in ZooKeeper */
		reader.asked = &asked;
		struct reader asking = reader_for_marking(&reader);
		struct rec_worker unused = { .slots = 0 };

		worker->worker.name = read_string(&reader, "name");
		if (worker->worker.name && !worker_name_ok(worker->worker.name))
			reader_fail(&reader, "name", "must be the name of a worker");
		fields_read(&reader, capacity_fields, record);
		if (record->slots < 1)
			reader_fail(&reader, "slots", "missing");
		if (!record->queue_count) {
			record->queues = plain_queue;
			record->queue_count = 1;
		}
		worker->worker.speed = read_double(&reader, "speed", 0, 1);
		if (worker->worker.speed < SPEED_MIN)
			reader_fail(&reader, "speed", "must be at least 0.001");
		worker->count = (int)read_int(&reader, "count", 1, SIMULATION_WORKERS_MAX, 1);
		fields_read(&asking, worker_fields, &unused); /* accept the other members of a real worker record */
		reader_reject_unknown(&reader, "zkq-simulate(1)");
		if (reader_close(&reader))
			return true;
	}
	*why = reader.why;
	return false;
}

bool
simulation_read_task(struct arena *arena, const char *line, size_t len, struct simulation_task *task, const char **why)
{
	struct task_spec spec = { .noop = false };
	struct fields_read asked = { .count = 0 };
	struct reader reader;

	memset(task, 0, sizeof *task);
	if (reader_open(&reader, arena, line, len, 1)) {
		reader.asked = &asked;
		task->queue = read_string(&reader, "queue");
		if (!task->queue)
			task->queue = plain_queue[0];
		else if (!queue_name_ok(task->queue))
			reader_fail(&reader, "queue", "must be the name of a queue");
		decode_placing(&reader, &spec.placing);
		task->task.priority = (int)read_int(&reader, "priority", PRIORITY_MIN, PRIORITY_MAX, PRIORITY_DEFAULT);
		const char *affinity = read_string(&reader, "affinity");
		task->task.key = affinity_hash(affinity);
		validate_placement_policy(&reader, &spec.placing, affinity);
		task->placing = spec.placing;
		task->task.at_ms = read_ms(&reader, "at", 0);
		task->task.run_ms = read_ms(&reader, "run", 0);
		if (task->task.run_ms < 1)
			reader_fail(&reader, "run", "must be the run time in seconds, at least 0.001");
		task->count = (int)read_int(&reader, "count", 1, SIMULATION_TASKS_MAX, 1);
		mark_task_fields_known(&reader); /* accept the other members of a zkq submit file */
		reader_reject_unknown(&reader, "zkq-simulate(1)");
		task->class_text = reader.why ? NULL : class_text_of(arena, &spec);
		if (reader_close(&reader))
			return true;
	}
	*why = reader.why;
	return false;
}
