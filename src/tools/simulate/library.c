/* SPDX-License-Identifier: Apache-2.0 */
/*
 * library.c: finds out what would become of a workload. Runs the leader's own rules in virtual time, without ZooKeeper.
 */
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/task/refusal_text.h"
#include "tools/simulate/json.h"
#include "zkq.h"

#define PAUSE_MS 10 /* between two rounds: a report and a multi take about that long */

struct class_read {
	uint64_t hash;
	const char *text;
	int line; /* the first that has it */
};

struct task_read {
	struct simulate_task task;
	int order; /* by line, and within a line that stands for many */
};

struct simulation_state {
	const struct zkq_simulate_options *options;
	zkq_simulated_fn *simulated;
	zkq_misfit_fn *misfit;
	void *context;
	struct arena arena; /* what lives as long as this */
	struct simulate_input input;
	struct simulate_queue *queues;
	struct simulate_worker *workers;
	struct simulate_class *classes;
	struct class_read *read; /* of each class */
	struct task_read *tasks;
	struct simulate_task *sorted;
	int queue_room, worker_room, class_room, read_count, read_room, task_room;
	const char *wrong; /* the reason why a line is invalid */
	int line;
};

/* ---- reading ---- */

static bool
take_worker(struct simulation_state *all, const char *line, size_t len)
{
	struct simulation_worker read;

	if (!simulation_read_worker(&all->arena, line, len, &read, &all->wrong))
		return false;
	for (int i = 0; i < read.count; i++) {
		struct simulate_worker worker = read.worker;
		int *count = &all->input.worker_count;

		if (*count == SIMULATION_WORKERS_MAX) {
			all->wrong = "more than 20000 workers";
			return false;
		}
		if (!worker.name)
			worker.name = arena_printf(&all->arena, "w%d", *count + 1);
		else if (read.count > 1)
			worker.name = arena_printf(&all->arena, "%s-%d", read.worker.name, i + 1);
		struct simulate_worker *added = array_add(&all->workers, count, &all->worker_room, sizeof worker);
		*added = worker;
	}
	return true;
}

/* Returns the index of the queue, which is added if it is new. */
static int
queue_of(struct simulation_state *all, const char *name)
{
	int at = 0;

	while (at < all->input.queue_count && strcmp(all->queues[at].name, name) != 0)
		at++;
	if (at < all->input.queue_count)
		return at;
	struct simulate_queue *queue =
	    array_add(&all->queues, &all->input.queue_count, &all->queue_room, sizeof *queue);
	queue->name = arena_string(&all->arena, name);
	return at;
}

static int
class_of(struct simulation_state *all, const struct simulation_task *task)
{
	uint64_t hash = text_hash(task->class_text, strlen(task->class_text));
	int queue = queue_of(all, task->queue), at = 0, count = all->input.class_count;

	while (at < count &&
	    (all->read[at].hash != hash || all->classes[at].queue != queue ||
		strcmp(all->read[at].text, task->class_text) != 0))
		at++;
	if (at < count)
		return at;
	struct class_read *read = array_add(&all->read, &all->read_count, &all->read_room, sizeof *read);
	struct simulate_class *class =
	    array_add(&all->classes, &all->input.class_count, &all->class_room, sizeof *class);
	const char *text = arena_string(&all->arena, task->class_text);
	*read = (struct class_read){ hash, text, all->line };
	*class = (struct simulate_class){ .queue = queue, .placing = task->placing };
	return at;
}

static bool
take_task(struct simulation_state *all, const char *line, size_t len)
{
	struct arena arena = { 0 }; /* for one line, as there may be millions */
	struct simulation_task read;
	bool ok = simulation_read_task(&arena, line, len, &read, &all->wrong);

	if (!ok)
		all->wrong = arena_string(&all->arena, all->wrong);
	else
		read.task.class = class_of(all, &read);
	for (int i = 0; ok && i < read.count; i++) {
		const int at = all->input.task_count;
		ok = at < SIMULATION_TASKS_MAX;
		if (ok) {
			struct task_read *added =
			    array_add(&all->tasks, &all->input.task_count, &all->task_room, sizeof *added);

			*added = (struct task_read){ read.task, at };
		} else {
			all->wrong = "more than 5000000 tasks";
		}
	}
	arena_free(&arena);
	return ok;
}

/* Empty lines are passed over. */
static bool
each_line(struct simulation_state *all, const char *text, bool (*take)(struct simulation_state *, const char *, size_t))
{
	for (all->line = 1; *text; all->line++) {
		size_t len = strcspn(text, "\n"), blank = strspn(text, " \t\r");

		if (blank < len && !take(all, text, len))
			return false;
		text += len + (text[len] == '\n');
	}
	return true;
}

static int
compare_by_time(const void *a, const void *b)
{
	const struct task_read *one = a, *other = b;

	if (one->task.at_ms != other->task.at_ms)
		return one->task.at_ms < other->task.at_ms ? -1 : 1;
	return one->order - other->order;
}

static void
sort_tasks(struct simulation_state *all)
{
	int count = all->input.task_count;

	all->sorted = xmalloc(((size_t)count + 1) * sizeof *all->sorted);
	if (count)
		qsort(all->tasks, (size_t)count, sizeof *all->tasks, compare_by_time);
	for (int i = 0; i < count; i++)
		all->sorted[i] = all->tasks[i].task;
	free(all->tasks);
	all->tasks = NULL;
}

/* ---- running ---- */

static void
report_misfit(void *context, int class, int tasks, const struct place_class *place, const struct place_worker *worker,
    enum refusal refusal, const char *what)
{
	struct simulation_state *all = context;
	const struct zkq_misfit misfit = { .line = all->read[class].line,
		.tasks = tasks,
		.worker = worker ? worker->load.name : NULL,
		.reason = worker ? refusal_word(refusal) : "NoWorker",
		.lacks = worker ? refusal_text(&all->arena, worker, place, refusal, what) : NULL };

	all->misfit(all->context, &misfit);
}

static bool
run_simulation(struct simulation_state *all, enum policy policy)
{
	struct simulate_result result;

	for (int i = 0; i < all->input.queue_count; i++)
		all->queues[i].policy = policy;
	if (!simulate(&all->input, &result))
		return false;
	const struct zkq_simulated told = { .policy = policy_word(policy),
		.makespan_ms = result.makespan_ms,
		.bound_ms = (int64_t)(result.bound_ms + 0.5),
		.wait_median_ms = result.wait_median_ms,
		.wait_p95_ms = result.wait_p95_ms,
		.wait_max_ms = result.wait_max_ms,
		.utilisation = result.utilisation,
		.imbalance = result.imbalance,
		.started = result.started,
		.never = result.never };
	all->simulated(all->context, &told);
	all->input.never = NULL; /* the same for all policies */
	return true;
}

static int
run_all(struct simulation_state *all, enum policy only)
{
	struct simulate_input *input = &all->input;

	input->queues = all->queues;
	input->workers = all->workers;
	input->classes = all->classes;
	input->tasks = all->sorted;
	input->seed = all->options->seed;
	input->pause_ms = PAUSE_MS;
	input->never = all->misfit ? report_misfit : NULL;
	input->context = all;
	for (int policy = POLICY_UNSAID + 1; policy < POLICIES; policy++)
		if ((only == POLICY_UNSAID || only == (enum policy)policy) && !run_simulation(all, (enum policy)policy))
			return ZKQ_EINVAL;
	return ZKQ_OK;
}

int
zkq_simulate(const struct zkq_simulate_options *options, zkq_simulated_fn *simulated, zkq_misfit_fn *misfit,
    void *context, int *line, char **wrong)
{
	struct simulation_state all = {
		.options = options, .simulated = simulated, .misfit = misfit, .context = context
	};
	enum policy policy;
	int error = ZKQ_EINVAL;

	*line = 0;
	*wrong = NULL;
	if (!options || options->size != sizeof *options || !options->workers || !options->tasks || !simulated ||
	    !policy_parse(options->policy, &policy))
		return ZKQ_EINVAL;
	if (!each_line(&all, options->workers, take_worker)) {
		*line = -all.line;
	} else if (!each_line(&all, options->tasks, take_task)) {
		*line = all.line;
	} else {
		sort_tasks(&all);
		error = run_all(&all, policy);
	}
	*wrong = xstrdup(all.wrong);
	free(all.queues);
	free(all.workers);
	free(all.classes);
	free(all.read);
	free(all.tasks);
	free(all.sorted);
	arena_free(&all.arena);
	return error;
}
