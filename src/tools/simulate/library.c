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

#define PAUSE_MS 10 /* time between rounds: roughly one worker report plus one transaction */

struct class_read {
	uint64_t hash;
	const char *text;
	int line; /* first input line with this class */
};

struct task_read {
	struct simulate_task task;
	int order; /* position in the input, which makes the sort stable */
};

struct simulation_state {
	char *workers_text, *tasks_text;
	const char *reading; /* the input being parsed: "workers" or "tasks" */
	json_t *misfits;
	struct simulate_result result; /* result for the last policy simulated */
	bool valid;                    /* result is valid */
	struct arena arena;            /* allocations that last for the whole call */
	struct simulate_input input;
	struct simulate_queue *queues;
	struct simulate_worker *workers;
	struct simulate_class *classes;
	struct class_read *read; /* parallel to classes */
	struct task_read *tasks;
	struct simulate_task *sorted;
	int queue_room, worker_room, class_room, read_count, read_room, task_room;
	const char *error; /* error message for an invalid line, or NULL */
	int line;
};

/* ---- reading ---- */

static bool
parse_worker(struct simulation_state *state, const char *line, size_t len)
{
	struct simulation_worker read;

	if (!simulation_read_worker(&state->arena, line, len, &read, &state->error))
		return false;
	for (int i = 0; i < read.count; i++) {
		struct simulate_worker worker = read.worker;
		int *count = &state->input.worker_count;

		if (*count == SIMULATION_WORKERS_MAX) {
			state->error = "more than 20000 workers";
			return false;
		}
		if (!worker.name)
			worker.name = arena_printf(&state->arena, "w%d", *count + 1);
		else if (read.count > 1)
			worker.name = arena_printf(&state->arena, "%s-%d", read.worker.name, i + 1);
		struct simulate_worker *added = array_add(&state->workers, count, &state->worker_room, sizeof worker);
		*added = worker;
	}
	return true;
}

/* Returns the index of the queue, which is added if it is new. */
static int
queue_of(struct simulation_state *state, const char *name)
{
	int at = 0;

	while (at < state->input.queue_count && strcmp(state->queues[at].name, name) != 0)
		at++;
	if (at < state->input.queue_count)
		return at;
	struct simulate_queue *queue =
	    array_add(&state->queues, &state->input.queue_count, &state->queue_room, sizeof *queue);
	queue->name = arena_string(&state->arena, name);
	return at;
}

static int
class_of(struct simulation_state *state, const struct simulation_task *task)
{
	uint64_t hash = text_hash(task->class_text, strlen(task->class_text));
	int queue = queue_of(state, task->queue), at = 0, count = state->input.class_count;

	while (at < count &&
	    (state->read[at].hash != hash || state->classes[at].queue != queue ||
		strcmp(state->read[at].text, task->class_text) != 0))
		at++;
	if (at < count)
		return at;
	struct class_read *read = array_add(&state->read, &state->read_count, &state->read_room, sizeof *read);
	struct simulate_class *class =
	    array_add(&state->classes, &state->input.class_count, &state->class_room, sizeof *class);
	const char *text = arena_string(&state->arena, task->class_text);
	*read = (struct class_read){ hash, text, state->line };
	*class = (struct simulate_class){ .queue = queue, .placing = task->placing };
	return at;
}

static bool
parse_task(struct simulation_state *state, const char *line, size_t len)
{
	struct arena arena = { 0 }; /* freed after each line, because there may be millions */
	struct simulation_task read;
	bool ok = simulation_read_task(&arena, line, len, &read, &state->error);

	if (!ok)
		state->error = arena_string(&state->arena, state->error);
	else
		read.task.class = class_of(state, &read);
	for (int i = 0; ok && i < read.count; i++) {
		const int at = state->input.task_count;
		ok = at < SIMULATION_TASKS_MAX;
		if (ok) {
			struct task_read *added =
			    array_add(&state->tasks, &state->input.task_count, &state->task_room, sizeof *added);

			*added = (struct task_read){ read.task, at };
		} else {
			state->error = "more than 5000000 tasks";
		}
	}
	arena_free(&arena);
	return ok;
}

/* Calls take for each nonblank line of text. Returns false at the first line that it rejects. */
static bool
each_line(struct simulation_state *state, const char *text,
    bool (*take)(struct simulation_state *, const char *, size_t))
{
	for (state->line = 1; *text; state->line++) {
		size_t len = strcspn(text, "\n"), blank = strspn(text, " \t\r");

		if (blank < len && !take(state, text, len))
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

/* Parses both inputs and sorts the tasks by time. Runs under call_blocking(). Sets error for an invalid line. */
static void
read_input(void *context)
{
	struct simulation_state *state = context;
	struct simulate_input *input = &state->input;

	state->reading = "workers";
	if (!each_line(state, state->workers_text, parse_worker))
		return;
	state->reading = "tasks";
	if (!each_line(state, state->tasks_text, parse_task))
		return;
	state->sorted = xcalloc((size_t)input->task_count, sizeof *state->sorted);
	if (input->task_count)
		qsort(state->tasks, (size_t)input->task_count, sizeof *state->tasks, compare_by_time);
	for (int i = 0; i < input->task_count; i++)
		state->sorted[i] = state->tasks[i].task;
	free(state->tasks);
	state->tasks = NULL;
	input->queues = state->queues;
	input->workers = state->workers;
	input->classes = state->classes;
	input->tasks = state->sorted;
}

/* ---- running ---- */

static void
report_misfit(void *context, int class, int tasks, const struct place_class *place, const struct place_worker *worker,
    enum refusal refusal, const char *what)
{
	struct simulation_state *state = context;
	json_t *misfit = add_value(state->misfits, json_object());

	put_int(misfit, "line", state->read[class].line);
	put_int(misfit, "tasks", tasks);
	put_string(misfit, "worker", worker ? worker->load.name : NULL);
	put_string(misfit, "reason", worker ? refusal_word(refusal) : "NoWorker");
	put_string(misfit, "lacks", worker ? refusal_text(&state->arena, worker, place, refusal, what) : NULL);
}

/* Simulates one policy. Runs under call_blocking(). */
static void
run_engine(void *context)
{
	struct simulation_state *state = context;

	state->valid = simulate(&state->input, &state->result);
}

/* Unlike put_real(), this does not round, because a table would then round a second time. */
static void
put_ratio(json_t *object, const char *key, double value)
{
	put_value(object, key, json_real(isfinite(value) ? value : 0));
}

static int
run_policy(struct zkq_call *call, struct simulation_state *state, enum policy policy)
{
	const struct simulate_result *result = &state->result;

	if (call->cancelled || call->handle->closing)
		return ZKQ_ECANCELLED;
	for (int i = 0; i < state->input.queue_count; i++)
		state->queues[i].policy = policy;
	call_blocking(call, run_engine, state);
	if (!state->valid)
		return call_fail(call, ZKQ_EINVAL, "the requirements of a task are invalid");
	state->input.never = NULL; /* the misfits are the same for all policies */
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
run_all(struct zkq_call *call, struct simulation_state *state)
{
	enum policy only;
	int error = ZKQ_OK;

	call_blocking(call, read_input, state);
	if (state->error) {
		put_string(call->error, "input", state->reading);
		put_int(call->error, "line", state->line);
		return call_fail(call, ZKQ_EINVAL, "%s:%d: %s", state->reading, state->line, state->error);
	}
	policy_parse(get_string(call->request, "policy"), &only);
	for (int policy = POLICY_UNSET + 1; error == ZKQ_OK && policy < POLICIES; policy++)
		if (only == POLICY_UNSET || only == (enum policy)policy)
			error = run_policy(call, state, (enum policy)policy);
	return error;
}

static int
simulate_workload(struct zkq_call *call, const json_t *request)
{
	size_t len;
	struct simulation_state state = { .workers_text = get_bytes(request, "workers", &len),
		.misfits = put_value(call->reply, "never", json_array()),
		.input = { .seed = (uint64_t)get_int(request, "seed", 1),
		    .pause_ms = PAUSE_MS,
		    .never = report_misfit,
		    .context = &state } };

	state.tasks_text = get_bytes(request, "tasks", &len);
	const int error = state.workers_text && state.tasks_text
	    ? run_all(call, &state)
	    : call_fail(call, ZKQ_EREQUEST, "cluster.simulate requires 'workers' and 'tasks'");
	free(state.workers_text);
	free(state.tasks_text);
	free(state.queues);
	free(state.workers);
	free(state.classes);
	free(state.read);
	free(state.tasks);
	free(state.sorted);
	arena_free(&state.arena);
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
