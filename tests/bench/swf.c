/* SPDX-License-Identifier: Apache-2.0 */
/*
 * swf.c: reads and generates workloads; see swf.h.
 */
#include "tests/bench/swf.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/util/rng.h"

/* The columns of a line, as far as they are needed. The format uses -1 for an unknown value. */
enum column {
	COLUMN_SUBMIT = 1,
	COLUMN_RUN = 3,
	COLUMN_ALLOCATED = 4,
	COLUMN_REQUESTED = 7,
	COLUMN_LIMIT = 8,
	COLUMN_USER = 11,
	COLUMNS
};

#define VALUE_MAX 2e9 /* more than 60 years in seconds, and still an int */
#define USERS 24
#define BURST_MAX 64

static bool
parse_line(const char *line, double values[COLUMNS])
{
	for (int i = 0; i < COLUMNS; i++) {
		char *end;

		values[i] = strtod(line, &end);
		if (end == line)
			return false;
		line = end;
	}
	return true;
}

/* Returns 0 for a value that is unknown or out of range. */
static int
to_int(double value)
{
	return value > 0 && value < VALUE_MAX ? (int)value : 0;
}

static struct job
make_job(const double values[COLUMNS])
{
	struct job job = { .submit_s = to_int(values[COLUMN_SUBMIT]),
		.run_s = to_int(values[COLUMN_RUN]),
		.limit_s = to_int(values[COLUMN_LIMIT]),
		.slots = to_int(values[COLUMN_REQUESTED]),
		.user = to_int(values[COLUMN_USER]) };

	if (!job.slots)
		job.slots = to_int(values[COLUMN_ALLOCATED]);
	if (job.limit_s && job.run_s > job.limit_s)
		job.run_s = job.limit_s;
	return job;
}

/* Returns NULL, or what is wrong with the line that has the number *number. */
static const char *
read_lines(FILE *file, int slots_max, struct jobs *jobs, int *number)
{
	const char *error = NULL;
	char *line = NULL;
	size_t size = 0;
	uint32_t room = 0;

	while (!error && getline(&line, &size, file) >= 0) {
		const char *text = line + strspn(line, " \t\r\n");
		double values[COLUMNS];

		++*number;
		if (!*text || *text == ';')
			continue;
		if (!parse_line(text, values)) {
			error = "expected a job in the Standard Workload Format, with at least 12 numbers";
			continue;
		}
		const struct job job = make_job(values);

		if (!job.run_s || !job.slots || job.slots > slots_max)
			continue;
		if (jobs->count && job.submit_s < jobs->list[jobs->count - 1].submit_s)
			error = "the jobs must be sorted by their submit time";
		array_reserve(&jobs->list, (uint32_t)jobs->count, &room, sizeof *jobs->list);
		jobs->list[jobs->count++] = job;
	}
	free(line);
	return !error && ferror(file) ? strerror(errno) : error;
}

bool
swf_read(const char *path, int slots_max, struct jobs *jobs)
{
	FILE *file = fopen(path, "r");
	int number = 0;

	*jobs = (struct jobs){ 0 };
	if (!file) {
		fprintf(stderr, "replay: %s: %s\n", path, strerror(errno));
		return false;
	}
	const char *error = read_lines(file, slots_max, jobs, &number);

	fclose(file);
	if (error)
		fprintf(stderr, "replay: %s:%d: %s\n", path, number, error);
	return !error;
}

/* Returns a number from 1 to 2^bits. Each doubling is equally likely, as with the sizes and run times of real jobs. */
static int64_t
draw_logarithmic(struct rng *rng, int bits)
{
	const uint64_t low = 1ULL << rng_below(rng, (uint64_t)bits);

	return (int64_t)(low + rng_below(rng, low + 1));
}

void
swf_generate(int count, int slots_max, uint64_t seed, struct jobs *jobs)
{
	struct rng rng;
	int64_t now_s = 0;

	rng_seed(&rng, seed);
	*jobs = (struct jobs){ .list = xcalloc((size_t)count, sizeof *jobs->list) };
	while (jobs->count < count) {
		/* A few users submit most of the jobs, and half of the jobs are serial. */
		struct job job = { .user = (int)rng_below(&rng, 1 + rng_below(&rng, USERS)), .slots = 1 };
		const int64_t run_s = 60 * draw_logarithmic(&rng, 11);
		const int64_t burst = 1 + (int64_t)rng_below(&rng, 1 + rng_below(&rng, BURST_MAX));

		if (rng_below(&rng, 2))
			job.slots = 2 << rng_below(&rng, 5);
		if (job.slots > slots_max)
			job.slots = slots_max;
		job.limit_s = 2 * run_s * draw_logarithmic(&rng, 5);
		now_s += 60 * draw_logarithmic(&rng, 10);
		for (int i = 0; i < burst && jobs->count < count; i++) {
			job.submit_s = now_s++;
			job.run_s = run_s / 2 + (int64_t)rng_below(&rng, (uint64_t)run_s);
			jobs->list[jobs->count++] = job;
		}
	}
}
