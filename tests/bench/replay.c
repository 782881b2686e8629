/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the quality of placement: replays a workload through the leader's rounds and through reference schedulers,
 * and prints how well each uses and shares a cluster. RESULTS.md explains the columns.
 *
 * usage: replay [-n SAMPLES] [-q QUEUES] [-s SCHEDULER] [FILE]		default: 10 samples, 6 queues, all schedulers
 *
 * FILE is in the Standard Workload Format; without it, a workload is generated. The submit times are scaled to each
 * load. The users with the most work get a queue each, and the others share the last queue. Each sample omits a random
 * tenth of the jobs, because a single replay depends much on chance.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "tests/bench/engine.h"
#include "tests/bench/reference.h"

#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))
#define QUEUES_MAX REFERENCE_QUEUES_MAX
#define SLOTS_MAX 32 /* of the largest worker; a job with more than half as many is wide */
#define GENERATED_JOBS 9000
#define JOBS_MIN 100      /* with fewer, a sample may have nothing to measure */
#define SHORTEST_RUN_S 60 /* for the slowdown, which very short jobs would otherwise dominate */
#define HOUR_S 3600.0

static const int worker_slots[] = { 8, 8, 16, 16, 32, 32, 32, 32, 32, 32, 32, 32, 32, 32 };
static const double loads[] = { 0.7, 0.9, 1.1 };

static const struct scheduler {
	const char *name;
	enum policy policy; /* POLICY_UNSET = a reference */
	enum reference reference;
} schedulers[] = {
	{ "zkq", .policy = POLICY_DEFAULT },
	{ "zkq-pack", .policy = POLICY_PACK },
	{ "fcfs", .reference = REFERENCE_FCFS },
	{ "greedy", .reference = REFERENCE_GREEDY },
	{ "easy", .reference = REFERENCE_EASY },
	{ "maxmin", .reference = REFERENCE_MAXMIN },
};

enum figure {
	USED,
	WAIT_MEAN,
	WAIT_P95,
	SLOWDOWN_MEAN,
	SLOWDOWN_P95,
	WIDE_WAIT_MAX,
	SHARE_ERROR,
	FIGURES
};

static const char *const titles[FIGURES] = { "used %", "wait h", "p95 h", "slowdown", "p95", "wide max h",
	"share err %" };

static int sample_count = 10, queue_count = 6;

static int
count_slots(void)
{
	int slots = 0;

	for (int i = 0; i < COUNT(worker_slots); i++)
		slots += worker_slots[i];
	return slots;
}

/* ---- the workload ---- */

static int
compare_by_user(const void *a, const void *b)
{
	return ((const struct job *)a)->user - ((const struct job *)b)->user;
}

/* Returns the user with the most work among the jobs of the last queue. The jobs must be sorted by user. */
static int
find_largest_user(const struct job *jobs, int count)
{
	double work = 0, most = 0;
	int largest = -1;

	for (int i = 0; i < count; i++) {
		if (i > 0 && jobs[i].user != jobs[i - 1].user)
			work = 0;
		if (jobs[i].queue == queue_count - 1)
			work += (double)jobs[i].run_s * jobs[i].slots;
		if (work > most) {
			most = work;
			largest = jobs[i].user;
		}
	}
	return largest;
}

static void
assign_queues(struct jobs *jobs)
{
	struct job *sorted = xcalloc((size_t)jobs->count, sizeof *sorted);

	for (int i = 0; i < jobs->count; i++)
		jobs->list[i].queue = queue_count - 1;
	for (int queue = 0; queue < queue_count - 1; queue++) {
		memcpy(sorted, jobs->list, (size_t)jobs->count * sizeof *sorted);
		qsort(sorted, (size_t)jobs->count, sizeof *sorted, compare_by_user);
		const int user = find_largest_user(sorted, jobs->count);

		for (int i = 0; i < jobs->count; i++)
			if (jobs->list[i].user == user)
				jobs->list[i].queue = queue;
	}
	free(sorted);
}

/* sample->list must have room for all jobs. */
static void
draw_sample(const struct jobs *jobs, uint64_t seed, double load, struct jobs *sample)
{
	struct rng rng;
	double work = 0;

	rng_seed(&rng, seed);
	sample->count = 0;
	for (int i = 0; i < jobs->count; i++) {
		if (rng_below(&rng, 10) == 0)
			continue;
		sample->list[sample->count++] = jobs->list[i];
		work += (double)jobs->list[i].run_s * jobs->list[i].slots;
	}
	const int64_t first_s = sample->list[0].submit_s;
	const double span_s = (double)MAX(1, sample->list[sample->count - 1].submit_s - first_s);
	const double scale = work / count_slots() / load / span_s;

	for (int i = 0; i < sample->count; i++)
		sample->list[i].submit_s = (int64_t)((double)(sample->list[i].submit_s - first_s) * scale);
}

/* ---- zkq ---- */

static void
on_started(void *context, int task, int worker, int64_t now_ms)
{
	struct jobs *jobs = context;

	(void)worker;
	jobs->list[task].start_s = now_ms / 1000;
}

static void
schedule_with_zkq(enum policy policy, uint64_t seed, struct jobs *jobs)
{
	static struct simulate_class classes[QUEUES_MAX * SLOTS_MAX];
	static struct simulate_worker workers[COUNT(worker_slots)];
	struct simulate_queue queues[QUEUES_MAX];
	const char *names[QUEUES_MAX];
	int class_of[QUEUES_MAX][SLOTS_MAX + 1] = { { 0 } }; /* the index in classes + 1; 0 = there is none yet */
	struct arena arena = { 0 };
	struct simulate_task *tasks = arena_alloc(&arena, (size_t)jobs->count * sizeof *tasks);
	struct simulate_input input = { .queues = queues,
		.queue_count = queue_count,
		.workers = workers,
		.worker_count = COUNT(workers),
		.classes = classes,
		.tasks = tasks,
		.task_count = jobs->count,
		.seed = seed,
		.started = on_started,
		.context = jobs };
	struct simulate_result result;

	for (int i = 0; i < queue_count; i++) {
		names[i] = arena_printf(&arena, "q%d", i);
		queues[i] = (struct simulate_queue){ .name = names[i], .policy = policy };
	}
	for (int i = 0; i < COUNT(workers); i++)
		workers[i] = (struct simulate_worker){ .name = arena_printf(&arena, "w%d", i),
			.record = { .slots = worker_slots[i], .queues = names, .queue_count = queue_count } };
	for (int i = 0; i < jobs->count; i++) {
		const struct job *job = &jobs->list[i];
		int *class = &class_of[job->queue][job->slots];

		if (!*class) {
			classes[input.class_count++] =
			    (struct simulate_class){ .queue = job->queue, .placing.need.slots = job->slots * UNIT };
			*class = input.class_count;
		}
		tasks[i] = (struct simulate_task){ .at_ms = job->submit_s * 1000,
			.run_ms = job->run_s * 1000,
			.class = *class - 1,
			.priority = PRIORITY_DEFAULT };
	}
	if (!simulate(&input, &result) || result.never || result.oversubscribed) {
		fprintf(stderr, "replay: %d tasks never started, and %d found less than they need\n", result.never,
		    result.oversubscribed);
		exit(1);
	}
	arena_free(&arena);
}

/* ---- measurements ---- */

/* A change of the slots that a queue holds and waits for. */
struct change {
	int64_t at_s;
	int queue, held, wanted;
};

struct usage {
	int held[QUEUES_MAX], wanted[QUEUES_MAX];
	double backlog_s, used_s; /* the time during which jobs waited, and the same weighted by the used slots */
	double contended_s,
	    error_s; /* the time during which several queues waited, and the same weighted by the error */
};

static int
compare_by_time(const void *a, const void *b)
{
	const struct change *one = a, *other = b;

	return one->at_s < other->at_s ? -1 : one->at_s > other->at_s;
}

static int
compare_doubles(const void *a, const void *b)
{
	const double one = *(const double *)a, other = *(const double *)b;

	return one < other ? -1 : one > other;
}

/* Returns the slots that would change hands if the busy ones were divided max-min fairly among the queues. */
static double
count_misplaced(const struct usage *usage, int busy)
{
	double demands[QUEUES_MAX], left = busy, misplaced = 0;
	int satisfied = 0;

	for (int i = 0; i < queue_count; i++)
		demands[i] = usage->held[i] + usage->wanted[i];
	qsort(demands, (size_t)queue_count, sizeof *demands, compare_doubles);
	while (satisfied < queue_count - 1 && demands[satisfied] * (queue_count - satisfied) <= left)
		left -= demands[satisfied++];
	for (int i = 0; i < queue_count; i++)
		misplaced += MAX(0, usage->held[i] - left / (queue_count - satisfied));
	return misplaced;
}

static void
add_span(struct usage *usage, double span_s)
{
	int busy = 0, waiting_queues = 0;

	for (int i = 0; i < queue_count; i++) {
		busy += usage->held[i];
		waiting_queues += usage->wanted[i] > 0;
	}
	assert(busy <= count_slots());
	if (waiting_queues > 0) {
		usage->backlog_s += span_s;
		usage->used_s += span_s * busy / count_slots();
	}
	if (waiting_queues > 1 && busy) {
		usage->contended_s += span_s;
		usage->error_s += span_s * count_misplaced(usage, busy) / busy;
	}
}

/* The time after the last submission is left out, because a cluster that runs empty is not typical. */
static void
measure_usage(const struct jobs *jobs, double *figures)
{
	struct change *changes = xcalloc(3 * (size_t)jobs->count, sizeof *changes);
	const int64_t last_s = jobs->list[jobs->count - 1].submit_s;
	struct usage usage = { 0 };
	size_t count = 0;

	for (const struct job *job = jobs->list; job < jobs->list + jobs->count; job++) {
		changes[count++] = (struct change){ job->submit_s, job->queue, 0, job->slots };
		changes[count++] = (struct change){ job->start_s, job->queue, job->slots, -job->slots };
		changes[count++] = (struct change){ job->start_s + job->run_s, job->queue, -job->slots, 0 };
	}
	qsort(changes, count, sizeof *changes, compare_by_time);
	for (size_t i = 0; changes[i].at_s < last_s; i++) {
		usage.held[changes[i].queue] += changes[i].held;
		usage.wanted[changes[i].queue] += changes[i].wanted;
		if (changes[i + 1].at_s > changes[i].at_s)
			add_span(&usage, (double)(changes[i + 1].at_s - changes[i].at_s));
	}
	figures[USED] = usage.backlog_s > 0 ? 100 * usage.used_s / usage.backlog_s : 100;
	figures[SHARE_ERROR] = usage.contended_s > 0 ? 100 * usage.error_s / usage.contended_s : 0;
	free(changes);
}

static void
summarize(double *values, int count, double *mean, double *p95)
{
	qsort(values, (size_t)count, sizeof *values, compare_doubles);
	*mean = 0;
	for (int i = 0; i < count; i++)
		*mean += values[i] / count;
	*p95 = values[(int64_t)count * 95 / 100];
}

static void
measure_waits(const struct jobs *jobs, double *figures)
{
	double *waits = xcalloc((size_t)jobs->count, sizeof *waits);
	double *slowdowns = xcalloc((size_t)jobs->count, sizeof *slowdowns);

	figures[WIDE_WAIT_MAX] = 0;
	for (int i = 0; i < jobs->count; i++) {
		const struct job *job = &jobs->list[i];
		const int64_t wait_s = job->start_s - job->submit_s;

		waits[i] = (double)wait_s / HOUR_S;
		slowdowns[i] = MAX(1, (double)(wait_s + job->run_s) / (double)MAX(job->run_s, SHORTEST_RUN_S));
		if (job->slots > SLOTS_MAX / 2)
			figures[WIDE_WAIT_MAX] = MAX(figures[WIDE_WAIT_MAX], waits[i]);
	}
	summarize(waits, jobs->count, &figures[WAIT_MEAN], &figures[WAIT_P95]);
	summarize(slowdowns, jobs->count, &figures[SLOWDOWN_MEAN], &figures[SLOWDOWN_P95]);
	free(waits);
	free(slowdowns);
}

/* ---- the table ---- */

static void
print_row(const struct jobs *jobs, const struct scheduler *scheduler, double load)
{
	struct jobs sample = { .list = xcalloc((size_t)jobs->count, sizeof *sample.list) };
	double means[FIGURES] = { 0 }, figures[FIGURES];

	for (uint64_t seed = 1; seed <= (uint64_t)sample_count; seed++) {
		draw_sample(jobs, seed, load, &sample);
		if (scheduler->policy != POLICY_UNSET)
			schedule_with_zkq(scheduler->policy, seed, &sample);
		else
			reference_schedule(scheduler->reference, worker_slots, COUNT(worker_slots), &sample);
		measure_usage(&sample, figures);
		measure_waits(&sample, figures);
		for (int i = 0; i < FIGURES; i++)
			means[i] += figures[i] / sample_count;
	}
	printf("%-4.1f %-9s", load, scheduler->name);
	for (int i = 0; i < FIGURES; i++)
		printf(" %11.1f", means[i]);
	putchar('\n');
	fflush(stdout);
	free(sample.list);
}

static void
print_table(const struct jobs *jobs, const struct scheduler *only)
{
	printf("%-4s %-9s", "load", "scheduler");
	for (int i = 0; i < FIGURES; i++)
		printf(" %11s", titles[i]);
	putchar('\n');
	for (int i = 0; i < COUNT(loads); i++)
		for (int k = 0; k < COUNT(schedulers); k++)
			if (!only || only == &schedulers[k])
				print_row(jobs, &schedulers[k], loads[i]);
}

static const struct scheduler *
find_scheduler(const char *name)
{
	for (int i = 0; i < COUNT(schedulers); i++)
		if (strcmp(schedulers[i].name, name) == 0)
			return &schedulers[i];
	return NULL;
}

/* Returns false if the command line is invalid. */
static bool
parse_options(int argc, char **argv, const struct scheduler **only)
{
	for (;;) {
		switch (getopt(argc, argv, "n:q:s:")) {
		case 'n':
			sample_count = atoi(optarg);
			break;
		case 'q':
			queue_count = atoi(optarg);
			break;
		case 's':
			*only = find_scheduler(optarg);
			if (!*only)
				return false;
			break;
		case -1:
			return sample_count > 0 && queue_count > 0 && queue_count <= QUEUES_MAX && argc - optind <= 1;
		default:
			return false;
		}
	}
}

int
main(int argc, char **argv)
{
	const struct scheduler *only = NULL;
	struct jobs jobs;

	if (!parse_options(argc, argv, &only)) {
		fprintf(stderr,
		    "usage: replay [-n SAMPLES] [-q 1..%d] [-s zkq|zkq-pack|fcfs|greedy|easy|maxmin] [FILE]\n",
		    QUEUES_MAX);
		return 64;
	}
	if (optind == argc)
		swf_generate(GENERATED_JOBS, SLOTS_MAX, 1, &jobs);
	else if (!swf_read(argv[optind], SLOTS_MAX, &jobs))
		return 65;
	if (jobs.count < JOBS_MIN) {
		fprintf(stderr, "replay: %s: has %d jobs of at most %d processors; at least %d are needed\n",
		    argv[optind], jobs.count, SLOTS_MAX, JOBS_MIN);
		return 65;
	}
	assign_queues(&jobs);
	print_table(&jobs, only);
	free(jobs.list);
	return 0;
}
