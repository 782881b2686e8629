/* SPDX-License-Identifier: Apache-2.0 */
/* Runs, resumes and summarizes a campaign; see campaign.h. */
#include "campaign.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "shrink.h"

#define JOBS_MAX 16
#define REACHED_HOURS 100 /* from here on a state that was never reached is a failure */
#define PROGRESS_S 10
#define SHRINK_S 60

/* What the parent is told of a run: small enough to go through a pipe in one piece. */
struct summary {
	uint64_t number, seed;
	bool failed;
	double hours; /* counted */
	double cpu_s;
	int64_t virtual_us;
	uint64_t steps, faults;
	struct invariant_counts counts;
	struct reached reached;
};

struct campaign {
	const struct campaign_conf *conf;
	uint64_t first_seed, next, runs;
	uint64_t pending[JOBS_MAX]; /* numbers assigned, without an answer */
	int pending_count;
	uint64_t again[JOBS_MAX]; /* the same of the life before, still to be assigned */
	int again_count;
	double hours, virtual_hours, elapsed_s, cpu_s;
	uint64_t steps, faults;
	struct invariant_counts counts;
	struct reached reached;
};

static volatile sig_atomic_t interrupted;

static void
on_signal(int signal)
{
	(void)signal;
	interrupted = 1;
}

static double
seconds_now(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static double
cpu_seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static uint64_t
seed_of(const struct campaign *campaign, uint64_t number)
{
	struct rng rng;

	rng_seed(&rng, campaign->first_seed + number * UINT64_C(0x9e3779b97f4a7c15));
	return rng_next(&rng) >> 16;
}

/* ---- one run ---- */

/* Hours that are worth what campaign.h says. */
static double
hours_of(const struct chaos_result *result)
{
	const struct cluster_conf *conf = &result->swarm.conf;
	double hours = (double)result->virtual_us / 3.6e9;

	if (conf->dispatchers < DENSE_DISPATCHERS || conf->workers < DENSE_WORKERS ||
	    conf->submitters < DENSE_SUBMITTERS)
		return 0;
	hours = fmin(hours, (double)result->counts.accepted / DENSE_TASKS);
	return fmin(hours, (double)result->faults / DENSE_FAULTS);
}

static void
run_one(const struct campaign *campaign, uint64_t number, struct summary *summary)
{
	static struct chaos_result result;
	struct chaos_conf conf = { .seed = seed_of(campaign, number), .mode = SWARM_DENSE, .quiet = true };
	double began_s = cpu_seconds();

	chaos_run(&conf, &result);
	*summary = (struct summary){ .number = number,
		.seed = conf.seed,
		.failed = result.failed,
		.hours = hours_of(&result),
		.cpu_s = cpu_seconds() - began_s,
		.virtual_us = result.virtual_us,
		.steps = result.steps,
		.faults = result.faults,
		.counts = result.counts,
		.reached = result.reached };
}

/* A process that runs the numbers that it reads until there are no more. */
static void
work(const struct campaign *campaign, int from, int to)
{
	struct summary summary;
	uint64_t number;

	signal(SIGINT, SIG_IGN); /* the parent ends us */
	while (read(from, &number, sizeof number) == (ssize_t)sizeof number) {
		run_one(campaign, number, &summary);
		if (write(to, &summary, sizeof summary) != (ssize_t)sizeof summary)
			break;
	}
	_exit(0);
}

/* ---- the file ---- */

static uint64_t *
count_at(struct campaign *campaign, int index, const char **word)
{
	struct invariant_counts *counts = &campaign->counts;
	struct {
		const char *word;
		uint64_t *count;
	} all[] = {
		{ "runs", &campaign->runs },
		{ "steps", &campaign->steps },
		{ "faults", &campaign->faults },
		{ "tasks accepted", &counts->accepted },
		{ "results", &counts->results },
		{ "claims", &counts->claims },
		{ "starts", &counts->starts },
		{ "multis refused", &counts->refused },
		{ "segments", &counts->segments },
		{ "records removed by retention", &counts->retention },
		{ "inbox tasks moved", &counts->moved },
		{ "cancels", &counts->cancelled },
	};

	if ((size_t)index >= sizeof all / sizeof *all)
		return NULL;
	*word = all[index].word;
	return all[index].count;
}

static void
save(struct campaign *campaign)
{
	const char *file = campaign->conf->file, *word;
	char new[4096];
	uint64_t *count;

	if (!file)
		return;
	snprintf(new, sizeof new, "%s.new", file);
	FILE *stream = fopen(new, "w");
	if (!stream) {
		fprintf(stderr, "%s: %s: the campaign cannot be continued from it\n", new, strerror(errno));
		return;
	}
	fprintf(stream, "first %" PRIu64 "\nnext %" PRIu64 "\nhours %.9g %.9g\nelapsed %.9g %.9g\n",
	    campaign->first_seed, campaign->next, campaign->hours, campaign->virtual_hours, campaign->elapsed_s,
	    campaign->cpu_s);
	for (int i = 0; i < campaign->pending_count; i++)
		fprintf(stream, "again %" PRIu64 "\n", campaign->pending[i]);
	for (int i = 0; i < campaign->again_count; i++)
		fprintf(stream, "again %" PRIu64 "\n", campaign->again[i]);
	for (int i = 0; (count = count_at(campaign, i, &word)); i++)
		fprintf(stream, "count %" PRIu64 " %s\n", *count, word);
	for (int i = 0; i < REACHED_KINDS; i++)
		fprintf(stream, "reached %" PRIu64 " %s\n", campaign->reached.counts[i],
		    reached_phrase((enum reached_kind)i));
	if (fclose(stream) != 0 || rename(new, file) != 0)
		fprintf(stderr, "%s: %s: the campaign cannot be continued from it\n", file, strerror(errno));
}

static void
load_count(struct campaign *campaign, const char *line)
{
	const char *word;
	uint64_t value, *count;
	char phrase[128];

	if (sscanf(line, "count %" SCNu64 " %127[^\n]", &value, phrase) == 2)
		for (int i = 0; (count = count_at(campaign, i, &word)); i++)
			if (strcmp(word, phrase) == 0)
				*count = value;
	if (sscanf(line, "reached %" SCNu64 " %127[^\n]", &value, phrase) == 2)
		for (int i = 0; i < REACHED_KINDS; i++)
			if (strcmp(reached_phrase((enum reached_kind)i), phrase) == 0)
				campaign->reached.counts[i] = value;
}

/* False when there is such a file and it cannot be read. */
static bool
load(struct campaign *campaign)
{
	FILE *stream = campaign->conf->file ? fopen(campaign->conf->file, "r") : NULL;
	char line[256];
	uint64_t number;

	if (!stream)
		return !campaign->conf->file || errno == ENOENT;
	while (fgets(line, sizeof line, stream)) {
		load_count(campaign, line);
		if (sscanf(line, "first %" SCNu64, &number) == 1)
			campaign->first_seed = number;
		else if (sscanf(line, "next %" SCNu64, &number) == 1)
			campaign->next = number;
		else if (sscanf(line, "again %" SCNu64, &number) == 1 && campaign->again_count < JOBS_MAX)
			campaign->again[campaign->again_count++] = number;
		else if (strncmp(line, "hours ", 6) == 0)
			sscanf(line, "hours %lf %lf", &campaign->hours, &campaign->virtual_hours);
		else
			sscanf(line, "elapsed %lf %lf", &campaign->elapsed_s, &campaign->cpu_s);
	}
	fclose(stream);
	return true;
}

/* ---- the whole ---- */

static void
add(struct campaign *campaign, const struct summary *summary)
{
	struct invariant_counts *to = &campaign->counts;
	const struct invariant_counts *counts = &summary->counts;

	for (int i = 0; i < campaign->pending_count; i++)
		if (campaign->pending[i] == summary->number)
			campaign->pending[i--] = campaign->pending[--campaign->pending_count];
	campaign->runs++;
	campaign->hours += summary->hours;
	campaign->virtual_hours += (double)summary->virtual_us / 3.6e9;
	campaign->cpu_s += summary->cpu_s;
	campaign->steps += summary->steps;
	campaign->faults += summary->faults;
	reached_add(&campaign->reached, &summary->reached);
	to->accepted += counts->accepted;
	to->results += counts->results;
	to->claims += counts->claims;
	to->starts += counts->starts;
	to->refused += counts->refused;
	to->segments += counts->segments;
	to->retention += counts->retention;
	to->moved += counts->moved;
	to->cancelled += counts->cancelled;
}

static void
progress(const struct campaign *campaign, double began_hours, double seconds)
{
	double speed = (campaign->hours - began_hours) / seconds,
	       left_s = (campaign->conf->hours - campaign->hours) / speed;

	fprintf(stderr, "%.1f of %.0f h, %" PRIu64 " runs, %.0f x real time, %.0f min %02d s left\n", campaign->hours,
	    campaign->conf->hours, campaign->runs, speed * 3600, floor(left_s / 60), (int)fmod(left_s, 60));
}

/* The next number to be run goes to that process. */
static void
hand_out(struct campaign *campaign, int to)
{
	uint64_t number = campaign->again_count ? campaign->again[--campaign->again_count] : campaign->next++;

	campaign->pending[campaign->pending_count++] = number;
	if (write(to, &number, sizeof number) != (ssize_t)sizeof number)
		perror("a process of the campaign");
}

static int
table(struct campaign *campaign)
{
	const char *word;
	uint64_t *count;
	int missing = reached_missing(&campaign->reached);
	double hours = campaign->hours;

	printf("%.1f hours counted (each of at least %d tasks and %d faults on at least %d dispatchers, %d workers, %d "
	       "submitters),\n%.1f virtual hours in %.0f s, %.0f s of processor time: %.0f x real time on one core\n",
	    hours, DENSE_TASKS, DENSE_FAULTS, DENSE_DISPATCHERS, DENSE_WORKERS, DENSE_SUBMITTERS,
	    campaign->virtual_hours, campaign->elapsed_s, campaign->cpu_s, hours * 3600 / campaign->cpu_s);
	printf("seeds: the first %" PRIu64 " of those drawn from %" PRIu64 "\n\n", campaign->next,
	    campaign->first_seed);
	printf("| counter | all | in a counted hour |\n| --- | ---: | ---: |\n");
	for (int i = 0; (count = count_at(campaign, i, &word)); i++)
		printf("| %s | %" PRIu64 " | %.1f |\n", word, *count, (double)*count / hours);
	printf("\n| state reached | times |\n| --- | ---: |\n");
	for (int i = 0; i < REACHED_KINDS; i++)
		printf("| %s | %" PRIu64 " |\n", reached_phrase((enum reached_kind)i), campaign->reached.counts[i]);
	printf("\n");
	/* What an hour is said to hold holds by the way it is counted; that it does is looked at all the same. */
	if ((double)campaign->counts.accepted < hours * DENSE_TASKS ||
	    (double)campaign->faults < hours * DENSE_FAULTS) {
		printf("failed: the hours are not as dense as they must be\n");
		return 1;
	}
	if (missing && hours >= REACHED_HOURS) {
		printf("failed: %d states were never reached in %.0f hours\n", missing, hours);
		return 1;
	}
	printf("nothing broken%s\n",
	    missing ? "; too short to demand that every state is reached" : ", every state reached");
	return 0;
}

static int
failed(const struct campaign *campaign, const struct summary *summary)
{
	static struct chaos_result result;
	struct chaos_conf conf = { .seed = summary->seed, .mode = SWARM_DENSE, .quiet = true };

	printf("after %.1f hours, %" PRIu64 " runs:\n", campaign->hours, campaign->runs);
	chaos_run(&conf, &result);
	print_regression_seed(&conf, &result);
	shrink_report(&conf, &result, SHRINK_S);
	narrow_free(&conf.narrow);
	return 1;
}

struct process {
	pid_t pid;
	int to;
};

static struct process
process_start(const struct campaign *campaign, int results)
{
	int ends[2];

	if (pipe(ends) != 0) {
		perror("pipe");
		exit(71);
	}
	fflush(stdout);
	pid_t pid = fork();
	if (pid < 0) {
		perror("fork");
		exit(71);
	}
	if (pid == 0) {
		close(ends[1]);
		work(campaign, ends[0], results);
	}
	close(ends[0]);
	return (struct process){ pid, ends[1] };
}

/*
 * Which process has answered is not told; each has at most one number to run, and any that has none may get the next.
 */
static int
rule(struct campaign *campaign, const struct process *processes, int jobs, int results)
{
	double began_s = seconds_now(), told_s = began_s, before_s = campaign->elapsed_s, began_hours = campaign->hours;
	uint64_t number_of[JOBS_MAX];
	struct summary summary;

	for (int i = 0; i < jobs; i++) {
		hand_out(campaign, processes[i].to);
		number_of[i] = campaign->pending[campaign->pending_count - 1];
	}
	while (campaign->pending_count && !interrupted) {
		ssize_t got = read(results, &summary, sizeof summary);

		if (got != (ssize_t)sizeof summary)
			break;
		add(campaign, &summary);
		campaign->elapsed_s = before_s + seconds_now() - began_s;
		if (summary.failed)
			return failed(campaign, &summary);
		for (int i = 0; i < jobs && campaign->hours < campaign->conf->hours; i++)
			if (number_of[i] == summary.number) {
				hand_out(campaign, processes[i].to);
				number_of[i] = campaign->pending[campaign->pending_count - 1];
				break;
			}
		if (seconds_now() > told_s + PROGRESS_S) {
			told_s = seconds_now();
			progress(campaign, began_hours, told_s - began_s);
			save(campaign);
		}
	}
	save(campaign);
	if (campaign->hours < campaign->conf->hours) {
		fprintf(stderr, "interrupted after %.1f hours\n", campaign->hours);
		return 130;
	}
	return table(campaign);
}

int
campaign_run(const struct campaign_conf *conf)
{
	struct campaign campaign = { .conf = conf, .first_seed = conf->first_seed };
	struct sigaction action = { .sa_handler = on_signal };
	struct process processes[JOBS_MAX];
	int jobs = conf->jobs < JOBS_MAX ? conf->jobs : JOBS_MAX, results[2], status;

	if (!load(&campaign)) {
		fprintf(stderr, "%s: %s: the campaign is not continued\n", conf->file, strerror(errno));
		return 66;
	}
	if (campaign.hours >= conf->hours)
		return table(&campaign);
	if (pipe(results) != 0) {
		perror("pipe");
		return 71;
	}
	for (int i = 0; i < jobs; i++)
		processes[i] = process_start(&campaign, results[1]);
	close(results[1]);
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	status = rule(&campaign, processes, jobs, results[0]);
	for (int i = 0; i < jobs; i++) {
		kill(processes[i].pid, SIGKILL);
		waitpid(processes[i].pid, NULL, 0);
	}
	return status;
}
