/* SPDX-License-Identifier: Apache-2.0 */
/*
 * library.c: cluster.simulate, which runs the placement code of the leader on a workload in virtual time.
 */
#include "config.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "codec/hash.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/api/method.h"
#include "lib/task/refusal_text.h"
#include "tools/simulate/json.h"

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
	char *workers_text, *tasks_text;
	const char *reading; /* "workers" or "tasks" */
	json_t *misfits;
	struct simulate_result result; /* of the last policy */
	bool valid;                    /* whether there is a result */
	struct arena arena;            /* what lives as long as this */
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

/* For call_blocking(). Sets wrong if a line is invalid. */
static void
read_input(void *context)
{
	struct simulation_state *all = context;
	struct simulate_input *input = &all->input;

	all->reading = "workers";
	if (!each_line(all, all->workers_text, take_worker))
		return;
	all->reading = "tasks";
	if (!each_line(all, all->tasks_text, take_task))
		return;
	all->sorted = xcalloc((size_t)input->task_count, sizeof *all->sorted);
	if (input->task_count)
		qsort(all->tasks, (size_t)input->task_count, sizeof *all->tasks, compare_by_time);
	for (int i = 0; i < input->task_count; i++)
		all->sorted[i] = all->tasks[i].task;
	free(all->tasks);
	all->tasks = NULL;
	input->queues = all->queues;
	input->workers = all->workers;
	input->classes = all->classes;
	input->tasks = all->sorted;
}

/* ---- running ---- */

static void
report_misfit(void *context, int class, int tasks, const struct place_class *place, const struct place_worker *worker,
    enum refusal refusal, const char *what)
{
	struct simulation_state *all = context;
	json_t *misfit = add_value(all->misfits, json_object());

	put_int(misfit, "line", all->read[class].line);
	put_int(misfit, "tasks", tasks);
	put_string(misfit, "worker", worker ? worker->load.name : NULL);
	put_string(misfit, "reason", worker ? refusal_word(refusal) : "NoWorker");
	put_string(misfit, "lacks", worker ? refusal_text(&all->arena, worker, place, refusal, what) : NULL);
}

/* For call_blocking(). */
static void
run_engine(void *context)
{
	struct simulation_state *all = context;

	all->valid = simulate(&all->input, &all->result);
}

/* Unlike put_real(), this does not round, because a table would then round a second time. */
static void
put_ratio(json_t *object, const char *key, double value)
{
	put_value(object, key, json_real(isfinite(value) ? value : 0));
}

static int
run_policy(struct zkq_call *call, struct simulation_state *all, enum policy policy)
{
	const struct simulate_result *result = &all->result;

	if (call->cancelled || call->handle->closing)
		return ZKQ_ECANCELLED;
	for (int i = 0; i < all->input.queue_count; i++)
		all->queues[i].policy = policy;
	call_blocking(call, run_engine, all);
	if (!all->valid)
		return call_fail(call, ZKQ_EINVAL, "the requirements of a task are invalid");
	all->input.never = NULL; /* the misfits are the same for all policies */
	json_t *item = json_object();
	put_string(item, "policy", policy_word(policy));
	put_ms(item, "makespan_seconds", result->makespan_ms);
	put_ms(item, "bound_seconds", (int64_t)(result->bound_ms + 0.5));
	put_ms(item, "wait_median_seconds", result->wait_median_ms);
	put_ms(item, "wait_p95_seconds", result->wait_p95_ms);
	put_ms(item, "wait_max_seconds", result->wait_max_ms);
	put_ratio(item, "utilisation", result->utilisation);
	put_ratio(item, "imbalance", result->imbalance);
	put_int(item, "started", result->started);
	put_int(item, "never", result->never);
	call_emit(call, item);
	return ZKQ_OK;
}

static int
run_all(struct zkq_call *call, struct simulation_state *all)
{
	enum policy only;
	int error = ZKQ_OK;

	call_blocking(call, read_input, all);
	if (all->wrong) {
		put_string(call->error, "input", all->reading);
		put_int(call->error, "line", all->line);
		return call_fail(call, ZKQ_EINVAL, "%s:%d: %s", all->reading, all->line, all->wrong);
	}
	policy_parse(get_string(call->request, "policy"), &only);
	for (int policy = POLICY_UNSAID + 1; error == ZKQ_OK && policy < POLICIES; policy++)
		if (only == POLICY_UNSAID || only == (enum policy)policy)
			error = run_policy(call, all, (enum policy)policy);
	return error;
}

static int
simulate_workload(struct zkq_call *call, const json_t *request)
{
	size_t len;
	struct simulation_state all = { .workers_text = get_bytes(request, "workers", &len),
		.misfits = put_value(call->reply, "never", json_array()),
		.input = { .seed = (uint64_t)get_int(request, "seed", 1),
		    .pause_ms = PAUSE_MS,
		    .never = report_misfit,
		    .context = &all } };

	all.tasks_text = get_bytes(request, "tasks", &len);
	const int error = all.workers_text && all.tasks_text
	    ? run_all(call, &all)
	    : call_fail(call, ZKQ_EREQUEST, "cluster.simulate requires 'workers' and 'tasks'");
	free(all.workers_text);
	free(all.tasks_text);
	free(all.queues);
	free(all.workers);
	free(all.classes);
	free(all.read);
	free(all.tasks);
	free(all.sorted);
	arena_free(&all.arena);
	return error;
}

static const char *
check_policy(const char *text)
{
	enum policy policy;

	return policy_parse(text, &policy) ? NULL : "one of the policies in zkq-queue(1)";
}

const struct method method_cluster_simulate = {
	.name = "cluster.simulate",
	.params =
	    (const struct param[]){
		{ .name = "workers", .type = PARAM_STRING },
		{ .name = "workers_base64", .type = PARAM_STRING },
		{ .name = "tasks", .type = PARAM_STRING },
		{ .name = "tasks_base64", .type = PARAM_STRING },
		{ "policy", PARAM_STRING, .check = check_policy },
		{ "seed", PARAM_INTEGER, .max = INT64_MAX },
		{ 0 },
	    },
	.run = simulate_workload,
	.reads = true,
	.items = true,
	.offline = true,
	.timeout_ms = -1,
};
