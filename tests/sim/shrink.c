/* SPDX-License-Identifier: Apache-2.0 */
/* Reduces a failing run; see shrink.h. */
#include "shrink.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PATIENCE 5 /* times as long on a machine that does other things */

struct shrinking {
	struct chaos_conf conf;     /* the smallest so far */
	struct chaos_result result; /* its result */
	struct chaos_result tried;  /* too large for the stack, twice */
	double until, until_cpu;
	int runs;
};

static double
seconds_now(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static bool
is_over(const struct shrinking *shrinking)
{
	return seconds_now(CLOCK_PROCESS_CPUTIME_ID) > shrinking->until_cpu ||
	    seconds_now(CLOCK_MONOTONIC) > shrinking->until;
}

/* Takes narrow over when the run still fails in the same way; frees it otherwise. */
static bool
try(struct shrinking *shrinking, struct narrow *narrow)
{
	struct chaos_conf conf = shrinking->conf;

	if (is_over(shrinking)) {
		narrow_free(narrow);
		return false;
	}
	conf.narrow = *narrow;
	shrinking->runs++;
	chaos_run(&conf, &shrinking->tried);
	if (!shrinking->tried.failed || shrinking->tried.kind != shrinking->result.kind) {
		narrow_free(narrow);
		return false;
	}
	narrow_free(&shrinking->conf.narrow);
	shrinking->conf.narrow = *narrow;
	shrinking->result = shrinking->tried;
	return true;
}

/* A copy of the smallest so far, to be changed and tried. */
static struct narrow
next_of(const struct shrinking *shrinking)
{
	struct narrow narrow;

	narrow_copy(&shrinking->conf.narrow, &narrow);
	return narrow;
}

/* ---- time ---- */

static bool
try_end(struct shrinking *shrinking, int64_t end_us)
{
	struct narrow narrow = next_of(shrinking);

	if (end_us < 1)
		end_us = 1;
	narrow.end_us = end_us;
	return try(shrinking, &narrow);
}

/* Ever larger steps towards 0 while it fails, then smaller ones. */
static bool
shorten(struct shrinking *shrinking)
{
	int64_t before_us = shrinking->result.swarm.end_us, low_us = 0, high_us = before_us;

	if (shrinking->result.failed_us < high_us && try_end(shrinking, shrinking->result.failed_us))
		high_us = shrinking->result.swarm.end_us;
	while (high_us - low_us > SECOND_US / 2 && !is_over(shrinking)) {
		int64_t middle_us = (low_us + high_us) / 2;

		if (try_end(shrinking, middle_us))
			high_us = middle_us;
		else
			low_us = middle_us;
	}
	return high_us < before_us;
}

/* ---- sizes ---- */

static bool
fewer(struct shrinking *shrinking, size_t offset, int drawn)
{
	bool better = false;

	for (int size = 1; size < drawn; size++) {
		struct narrow narrow = next_of(shrinking);

		*(int *)(void *)((char *)&narrow + offset) = size;
		if (try(shrinking, &narrow)) {
			better = true;
			break;
		}
	}
	return better;
}

static bool
smaller(struct shrinking *shrinking)
{
	const struct cluster_conf *conf = &shrinking->result.swarm.conf;
	int batch = shrinking->conf.narrow.batch ? shrinking->conf.narrow.batch : shrinking->result.swarm.batch_max;
	bool better = fewer(shrinking, offsetof(struct narrow, servers), conf->ensemble.servers);

	better |= fewer(shrinking, offsetof(struct narrow, dispatchers), conf->dispatchers);
	better |= fewer(shrinking, offsetof(struct narrow, workers), conf->workers);
	better |= fewer(shrinking, offsetof(struct narrow, submitters), conf->submitters);
	better |= fewer(shrinking, offsetof(struct narrow, batch), batch);
	return better;
}

/* ---- kinds of faults ---- */

static bool
fewer_kinds(struct shrinking *shrinking)
{
	bool better = false;

	for (int i = 0; i < FAULT_KINDS; i++) {
		struct narrow narrow;

		if (!shrinking->result.swarm.kinds[i] || shrinking->conf.narrow.kinds_off & UINT64_C(1) << i)
			continue;
		narrow = next_of(shrinking);
		narrow.kinds_off |= UINT64_C(1) << i;
		better |= try(shrinking, &narrow);
	}
	return better;
}

/* ---- numbered things ---- */

static struct choice *
choice_at(struct narrow *narrow, size_t offset)
{
	return (struct choice *)(void *)((char *)narrow + offset);
}

/* As a list, so that parts of it can be left out: of numbers the run never comes to, none. */
static bool
spell_out(struct shrinking *shrinking, size_t offset, uint64_t numbers)
{
	struct narrow narrow = next_of(shrinking);
	struct choice *choice = choice_at(&narrow, offset), all = { .some = true };

	for (uint64_t i = 0; i < numbers; i++)
		if (choice_has(choice, i))
			choice_add(&all, (uint32_t)i);
	choice_free(choice);
	*choice = all;
	return try(shrinking, &narrow);
}

/* Leaves out [from, from + count) of the list. */
static bool
leave_out(struct shrinking *shrinking, size_t offset, int from, int count)
{
	struct narrow narrow = next_of(shrinking);
	struct choice *choice = choice_at(&narrow, offset);

	if (from + count > choice->count)
		count = choice->count - from;
	memmove(choice->list + from, choice->list + from + count,
	    (size_t)(choice->count - from - count) * sizeof *choice->list);
	choice->count -= count;
	return try(shrinking, &narrow);
}

/* All at once, then halves, quarters ... down to single ones. */
static bool
thin(struct shrinking *shrinking, size_t offset, uint64_t numbers)
{
	const struct choice *choice = choice_at(&shrinking->conf.narrow, offset);
	bool better = false;

	if (!choice->some && !spell_out(shrinking, offset, numbers))
		return false;
	for (int part = choice->count; part > 0; part /= 2) {
		for (int from = 0; from < choice->count && !is_over(shrinking);) {
			if (leave_out(shrinking, offset, from, part))
				better = true;
			else
				from += part;
		}
	}
	return better;
}

/* A kind that is off says nothing more when the faults that are left are listed. */
static void
tidy(struct shrinking *shrinking)
{
	struct narrow narrow = next_of(shrinking);

	narrow.kinds_off = 0;
	try(shrinking, &narrow);
}

int
shrink(struct chaos_conf *conf, struct chaos_result *result, double seconds)
{
	struct shrinking *shrinking = calloc(1, sizeof *shrinking);
	bool better;

	if (!shrinking)
		abort();
	shrinking->conf = *conf;
	shrinking->conf.verbose = false;
	shrinking->conf.quiet = true;
	shrinking->result = *result;
	shrinking->until = seconds_now(CLOCK_MONOTONIC) + PATIENCE * seconds;
	shrinking->until_cpu = seconds_now(CLOCK_PROCESS_CPUTIME_ID) + seconds;
	do {
		const struct chaos_result *now = &shrinking->result;

		better = shorten(shrinking);
		better |= thin(shrinking, offsetof(struct narrow, losses), now->loss_numbers);
		better |= thin(shrinking, offsetof(struct narrow, strikes), now->strike_numbers);
		better |= fewer_kinds(shrinking);
		better |= smaller(shrinking);
		better |= thin(shrinking, offsetof(struct narrow, faults), now->fault_numbers);
		better |= thin(shrinking, offsetof(struct narrow, work), now->work_numbers);
	} while (better && !is_over(shrinking));
	tidy(shrinking);
	conf->narrow = shrinking->conf.narrow;
	*result = shrinking->result;
	int runs = shrinking->runs;
	free(shrinking);
	return runs;
}

static const struct {
	const char *option, *kind;
} modes[] = {
	[SWARM_ANY] = { "", "random" },
	[SWARM_CALM] = { "-c ", "calm" },
	[SWARM_DENSE] = { "-d ", "dense" },
	[SWARM_LIBRARY] = { "-l ", "library" },
};

static void
print_again(const char *word, const struct chaos_conf *conf)
{
	static char parts[65536];

	narrow_print(&conf->narrow, parts, sizeof parts);
	printf("%s: tests/sim/run %s-v -s %" PRIu64 "%s\n", word, modes[conf->mode].option, conf->seed, parts);
}

void
shrink_report(struct chaos_conf *conf, struct chaos_result *result, double seconds)
{
	printf("seed %" PRIu64 ": %s\n", conf->seed, result->why);
	print_again("again", conf);
	fflush(stdout);
	if (seconds <= 0)
		return;
	int runs = shrink(conf, result, seconds);
	printf("%d runs later: %" PRIu64 " tasks, %" PRIu64 " faults, %.1f s: %s\n", runs, result->counts.accepted,
	    result->faults, (double)result->failed_us / 1e6, result->why);
	print_again("small", conf);
}

void
print_regression_seed(const struct chaos_conf *conf, const struct chaos_result *result)
{
	const char *kind = modes[conf->mode].kind;
	int len = (int)strcspn(result->why, "\n");

	printf("add to tests/sim/seeds: %s %" PRIu64 "  # %.*s\n", kind, conf->seed, len < 90 ? len : 90, result->why);
}
