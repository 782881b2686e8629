/* SPDX-License-Identifier: Apache-2.0 */
/* main.c: the command line of all models. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "model.h"
#include "search.h"
#include "store.h"

#define MILLION 1000000u

static bool
remove_protection(const char *name)
{
	for (int i = 0; model_protections[i].name; i++) {
		if (strcmp(model_protections[i].name, name) == 0) {
			*model_protections[i].force = false;
			return true;
		}
	}
	return false;
}

static bool
set_number(const char *assignment)
{
	const char *equals = strchr(assignment, '=');
	size_t len = equals ? (size_t)(equals - assignment) : 0;

	for (int i = 0; model_numbers[i].name && equals; i++) {
		char *end;
		long value = strtol(equals + 1, &end, 10);

		if (strlen(model_numbers[i].name) != len || strncmp(model_numbers[i].name, assignment, len) != 0)
			continue;
		*model_numbers[i].value = (int)value;
		return !*end && end > equals + 1 && value >= 0 && value < 16;
	}
	return false;
}

static void
print_names(void)
{
	fprintf(stderr, "protections (-p NAME removes one):\n");
	for (int i = 0; model_protections[i].name; i++)
		fprintf(stderr, "  %-22s %s\n", model_protections[i].name, model_protections[i].text);
	fprintf(stderr, "numbers (-b NAME=NUMBER):\n");
	for (int i = 0; model_numbers[i].name; i++)
		fprintf(stderr, "  %-22s %s (%d)\n", model_numbers[i].name, model_numbers[i].text,
		    *model_numbers[i].value);
}

static void
usage(void)
{
	fprintf(stderr,
	    "usage: protocol|jobs|history [-qS] [-b NAME=NUMBER]... [-p NAME]... [-m MILLIONS] [-t SECONDS]\n"
	    "-b sets a number, -p removes a protection, -S counts symmetric states once, -m limits the states, -t the "
	    "time,\n"
	    "-q prints no trace. Exit: 0 nothing found, 1 an invariant is violated, 2 not all visited, 3 a state is "
	    "stuck.\n");
	print_names();
	exit(64);
}

static int
report(const struct finding *finding)
{
	static const char *const words[] = { "exhausted, no violation, no stuck state", "VIOLATION: ", "not exhausted",
		"STUCK: there is a state from which not all can drain" };

	printf("%s%s: %u states, %llu transitions, depth %d, %u drained, %zu bytes a state, %.1f s%s\n",
	    words[finding->verdict], finding->violation ? finding->violation : "", finding->states,
	    (unsigned long long)finding->transitions, finding->depth, finding->drained, store_state_size(),
	    finding->seconds, finding->bounds ? "; bounds touched" : "");
	return finding->verdict;
}

int
main(int argc, char **argv)
{
	unsigned long millions = 4;
	double seconds = 3600;
	bool trace = true, symmetry = false;
	int option;

	while ((option = getopt(argc, argv, "b:m:p:qSt:")) != -1) {
		switch (option) {
		case 'b':
			if (!set_number(optarg))
				usage();
			break;
		case 'm':
			millions = strtoul(optarg, NULL, 10);
			break;
		case 'p':
			if (!remove_protection(optarg))
				usage();
			break;
		case 'q':
			trace = false;
			break;
		case 'S':
			symmetry = true;
			break;
		case 't':
			seconds = strtod(optarg, NULL);
			break;
		default:
			usage();
		}
	}
	const size_t state_size = model_open(symmetry);
	if (optind != argc || state_size == 0 || millions == 0 || millions >= STORE_NONE / MILLION)
		usage();
	if (!store_open((uint32_t)millions * MILLION, state_size)) {
		perror("memory for the states");
		return 1;
	}
	struct finding finding = search_run(seconds, trace);
	int exit_code = report(&finding);
	store_close();
	return exit_code;
}
