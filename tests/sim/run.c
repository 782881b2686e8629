/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the whole system at random on a simulated ensemble. A seed always produces the same history. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "campaign.h"
#include "shrink.h"

#define ASKED_S 300 /* for a failure that somebody asked to shrink without saying for how long */
#define SHRINK_S 10 /* for a failure that nobody asked to shrink: tests/run has a limit */

struct options {
	struct chaos_conf conf;
	struct campaign_conf campaign;
	bool one, shrink;
	bool consecutive; /* --first was given: -n counts up from that seed */
	uint64_t count;
	double seconds;
};

enum long_option {
	LONG_SHRINK = 256,
	LONG_HOURS,
	LONG_RESUME,
	LONG_JOBS,
	LONG_FIRST,
	LONG_SERVERS,
	LONG_DISPATCHERS,
	LONG_WORKERS,
	LONG_SUBMITTERS,
	LONG_BATCH,
	LONG_END,
	LONG_WITHOUT,
	LONG_FAULTS,
	LONG_STRIKES,
	LONG_LOSSES,
	LONG_WORK
};

static const struct option long_options[] = { { "shrink", no_argument, NULL, LONG_SHRINK },
	{ "hours", required_argument, NULL, LONG_HOURS }, { "resume", required_argument, NULL, LONG_RESUME },
	{ "jobs", required_argument, NULL, LONG_JOBS }, { "first", required_argument, NULL, LONG_FIRST },
	{ "servers", required_argument, NULL, LONG_SERVERS },
	{ "dispatchers", required_argument, NULL, LONG_DISPATCHERS },
	{ "workers", required_argument, NULL, LONG_WORKERS },
	{ "submitters", required_argument, NULL, LONG_SUBMITTERS }, { "batch", required_argument, NULL, LONG_BATCH },
	{ "end", required_argument, NULL, LONG_END }, { "without", required_argument, NULL, LONG_WITHOUT },
	{ "faults", required_argument, NULL, LONG_FAULTS }, { "strikes", required_argument, NULL, LONG_STRIKES },
	{ "losses", required_argument, NULL, LONG_LOSSES }, { "work", required_argument, NULL, LONG_WORK },
	{ NULL, 0, NULL, 0 } };

static void
usage(void)
{
	fprintf(stderr,
	    "usage: run [-cdlv] [--shrink] [PART ...] -s SEED\n"
	    "       run [-cdl] [-t SECONDS] [--first SEED] -n COUNT\n"
	    "       run [--jobs N] [--first SEED] [--resume FILE] --hours N\n"
	    "-s runs one seed; -n runs that many fresh ones (-t: but no longer than this) and stops at the first "
	    "failure;\n"
	    "with --first, -n runs consecutive seeds instead of fresh ones;\n"
	    "--hours runs dense ones for so many hours and says what was reached; FILE keeps what is done.\n"
	    "-c no faults, order of first starts is demanded; -d dense: as of --hours; -l with libzkq; -v trace.\n"
	    "--shrink makes a failing run small. PART is what it prints: --servers, --dispatchers, --workers, "
	    "--submitters,\n"
	    "--batch, --end=SECONDS, --without=KIND,... of faults, and --faults, --strikes, --losses, "
	    "--work=NUMBERS.\n");
	exit(64);
}

static uint64_t
fresh_seed(void)
{
	uint64_t seed;

	if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed)
		seed = (uint64_t)time(NULL) * 1000003 + (uint64_t)getpid();
	return seed >> 16;
}

static double
seconds_now(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- options ---- */

static int
positive(const char *text)
{
	char *end;
	long number = strtol(text, &end, 10);

	if (end == text || *end || number < 1 || number > 1000000)
		usage();
	return (int)number;
}

static void
without(struct narrow *narrow, char *list)
{
	for (char *word = strtok(list, ","); word; word = strtok(NULL, ",")) {
		int kind = 0;

		while (kind < FAULT_KINDS && strcmp(word, fault_word((enum fault)kind)) != 0)
			kind++;
		if (kind == FAULT_KINDS)
			usage();
		narrow->kinds_off |= UINT64_C(1) << kind;
	}
}

static void
numbers(struct choice *choice, const char *text)
{
	if (!choice_parse(choice, text))
		usage();
}

static void
long_option(struct options *options, int option, char *value)
{
	struct narrow *narrow = &options->conf.narrow;

	switch ((enum long_option)option) {
	case LONG_SHRINK:
		options->shrink = true;
		break;
	case LONG_HOURS:
		options->campaign.hours = strtod(value, NULL);
		break;
	case LONG_RESUME:
		options->campaign.file = value;
		break;
	case LONG_JOBS:
		options->campaign.jobs = positive(value);
		break;
	case LONG_FIRST:
		options->campaign.first_seed = strtoull(value, NULL, 0);
		options->consecutive = true;
		break;
	case LONG_SERVERS:
		narrow->servers = positive(value);
		break;
	case LONG_DISPATCHERS:
		narrow->dispatchers = positive(value);
		break;
	case LONG_WORKERS:
		narrow->workers = positive(value);
		break;
	case LONG_SUBMITTERS:
		narrow->submitters = positive(value);
		break;
	case LONG_BATCH:
		narrow->batch = positive(value);
		break;
	case LONG_END:
		narrow->end_us = (int64_t)(strtod(value, NULL) * 1e6 + 0.5);
		break;
	case LONG_WITHOUT:
		without(narrow, value);
		break;
	case LONG_FAULTS:
		numbers(&narrow->faults, value);
		break;
	case LONG_STRIKES:
		numbers(&narrow->strikes, value);
		break;
	case LONG_LOSSES:
		numbers(&narrow->losses, value);
		break;
	case LONG_WORK:
		numbers(&narrow->work, value);
		break;
	}
}

static void
parse(struct options *options, int argc, char **argv)
{
	int option;

	while ((option = getopt_long(argc, argv, "cdlvs:n:t:", long_options, NULL)) != -1) {
		switch (option) {
		case 'c':
			options->conf.mode = SWARM_CALM;
			break;
		case 'd':
			options->conf.mode = SWARM_DENSE;
			break;
		case 'l':
			options->conf.mode = SWARM_LIBRARY;
			break;
		case 'v':
			options->conf.verbose = true;
			break;
		case 's':
			options->conf.seed = strtoull(optarg, NULL, 0);
			options->one = true;
			break;
		case 'n':
			options->count = strtoull(optarg, NULL, 0);
			break;
		case 't':
			options->seconds = strtod(optarg, NULL);
			break;
		case '?':
			usage();
			break;
		default:
			long_option(options, option, optarg);
			break;
		}
	}
	if (optind != argc || options->one + (options->count > 0) + (options->campaign.hours > 0) != 1)
		usage();
}

/* ---- runs ---- */

static int
one(struct options *options)
{
	static struct chaos_result result;
	struct chaos_conf *conf = &options->conf;

	chaos_run(conf, &result);
	if (!result.failed) {
		printf("%" PRIu64 " tasks, %" PRIu64 " faults, %.1f virtual seconds, nothing broken\n",
		    result.counts.accepted, result.faults, (double)result.virtual_us / 1e6);
		return 0;
	}
	shrink_report(conf, &result, !options->shrink ? 0 : options->seconds < 1e9 ? options->seconds : ASKED_S);
	return 1;
}

static int
many(struct options *options)
{
	static struct chaos_result result;
	struct chaos_conf *conf = &options->conf;
	double hours = 0, began_s = seconds_now();
	uint64_t done = 0, starts = 0, faults = 0, claims = 0, refused = 0, looks = 0;

	for (; done < options->count && seconds_now() - began_s < options->seconds; done++) {
		conf->seed = options->consecutive ? options->campaign.first_seed + done : fresh_seed();
		chaos_run(conf, &result);
		hours += (double)result.virtual_us / 3.6e9;
		starts += result.counts.starts;
		claims += result.counts.claims;
		refused += result.counts.refused;
		faults += result.faults;
		looks += result.looks;
		if (result.failed) {
			print_regression_seed(conf, &result);
			shrink_report(conf, &result, SHRINK_S);
			return 1;
		}
	}
	printf("%" PRIu64 " runs, %.1f virtual hours in %.1f s: %" PRIu64 " faults, %" PRIu64 " claims, %" PRIu64
	       " starts, %" PRIu64 " refused multis, %" PRIu64 " looks, nothing broken\n",
	    done, hours, seconds_now() - began_s, faults, claims, starts, refused, looks);
	return 0;
}

int
main(int argc, char **argv)
{
	static struct options options = { .seconds = 1e9, .campaign = { .jobs = 1 } };
	int status;

	options.campaign.first_seed = fresh_seed();
	parse(&options, argc, argv);
	if (options.campaign.hours > 0)
		status = campaign_run(&options.campaign);
	else
		status = options.one ? one(&options) : many(&options);
	narrow_free(&options.conf.narrow);
	return status;
}
