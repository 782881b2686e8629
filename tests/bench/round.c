/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the CPU time of the leader's scheduling rounds on one core, and how each policy handles three workloads.
 *
 * usage: schedule [WORKERS [TASKS [SEED [SEEDS]]]]		default: 1000 1000000 1
 *
 * With SEEDS, only the default policy runs, with that many seeds starting at SEED. The program then prints the median
 * and the worst value of each measurement, as recorded in RESULTS.md.
 */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "tests/bench/workload.h"

#define SEEDS_MAX 1000

/* What one run gives. */
enum figure {
	MAKESPAN,
	OVER_BOUND,
	OVER_LIST,
	IMBALANCE,
	WAIT,
	COST,
	FIGURES
};

static const struct {
	const char *title;
	int width, places;
} columns[FIGURES] = {
	[MAKESPAN] = { "makespan s", 11, 1 },
	[OVER_BOUND] = { "/bound", 6, 3 },
	[OVER_LIST] = { "/list", 6, 3 },
	[IMBALANCE] = { "imbalance", 9, 3 },
	[WAIT] = { "wait p50 s", 10, 1 },
	[COST] = { "ms/1000", 10, 3 },
};

static double
seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void
print(const char *workload, const char *what, const double *figures)
{
	printf("%-12s %-12s", workload, what);
	for (int i = 0; i < FIGURES; i++) {
		if (!figures)
			printf(" %*s", columns[i].width, columns[i].title);
		else if (figures[i] > 0)
			printf(" %*.*f", columns[i].width, columns[i].places, figures[i]);
		else
			printf(" %*s", columns[i].width, "-");
	}
	putchar('\n');
	fflush(stdout);
}

/*
 * How many tasks found less than they need, or never started. greedy: the makespan of list scheduling; 0 = not known.
 */
static int
run(struct simulate_input *input, enum policy policy, int64_t greedy, double *figures)
{
	struct simulate_result result;
	double begun = seconds();

	((struct simulate_queue *)input->queues)->policy = policy;
	if (!simulate(input, &result))
		abort();
	figures[COST] = (seconds() - begun) * 1e6 / result.started;
	figures[MAKESPAN] = (double)result.makespan_ms / 1000;
	figures[OVER_BOUND] = (double)result.makespan_ms / result.bound_ms;
	figures[OVER_LIST] = greedy ? (double)result.makespan_ms / (double)greedy : 0;
	figures[IMBALANCE] = result.imbalance;
	figures[WAIT] = (double)result.wait_median_ms / 1000;
	return result.oversubscribed + result.never;
}

static int
ascending(const void *a, const void *b)
{
	double one = *(const double *)a, other = *(const double *)b;

	return one < other ? -1 : one > other;
}

static int
run_seeds(enum workload_kind kind, int workers, int tasks, uint64_t seed, int seeds)
{
	static double all[FIGURES][SEEDS_MAX];
	double figures[FIGURES], median[FIGURES], worst[FIGURES];
	int wrong = 0;

	for (int i = 0; i < seeds; i++) {
		struct simulate_input input;

		workload_make(&input, kind, workers, tasks, seed + (uint64_t)i);
		wrong += run(&input, POLICY_DEFAULT, kind == WORKLOAD_MIXED ? 0 : workload_greedy(&input), figures);
		for (int k = 0; k < FIGURES; k++)
			all[k][i] = figures[k];
		workload_free(&input);
	}
	for (int k = 0; k < FIGURES; k++) {
		qsort(all[k], (size_t)seeds, sizeof *all[k], ascending);
		median[k] = (all[k][(seeds - 1) / 2] + all[k][seeds / 2]) / 2;
		worst[k] = all[k][seeds - 1];
	}
	print(workload_words[kind], "median", median);
	print(workload_words[kind], "worst", worst);
	return wrong;
}

static int
run_policies(enum workload_kind kind, int workers, int tasks, uint64_t seed)
{
	struct simulate_input input;
	double figures[FIGURES];
	int wrong = 0;

	workload_make(&input, kind, workers, tasks, seed);
	int64_t greedy = kind == WORKLOAD_MIXED ? 0 : workload_greedy(&input);
	for (enum policy policy = POLICY_RANDOM; policy < POLICIES; policy++) {
		wrong += run(&input, policy, greedy, figures);
		print(workload_words[kind], policy_word(policy), figures);
	}
	workload_free(&input);
	return wrong;
}

int
main(int argc, char **argv)
{
	int workers = argc > 1 ? atoi(argv[1]) : 1000, tasks = argc > 2 ? atoi(argv[2]) : 1000000;
	uint64_t seed = argc > 3 ? strtoull(argv[3], NULL, 10) : 1;
	int seeds = argc > 4 ? atoi(argv[4]) : 0, wrong = 0;

	if (workers < 1 || tasks < 1 || seeds < 0 || seeds > SEEDS_MAX) {
		fprintf(stderr, "usage: schedule [WORKERS [TASKS [SEED [SEEDS]]]]\n");
		return 64;
	}
	print("workload", seeds ? "of seeds" : "policy", NULL);
	for (enum workload_kind kind = 0; kind < WORKLOADS; kind++)
		wrong +=
		    seeds ? run_seeds(kind, workers, tasks, seed, seeds) : run_policies(kind, workers, tasks, seed);
	printf("%d tasks found less than they need, or never started\n", wrong);
	return wrong != 0;
}
