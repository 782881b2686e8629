/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates and measures load on ZooKeeper and zkq for tests/bench/run. ZKQ_ZK names the servers.
 *
 * 	load create COUNT	creates of 300 bytes, 900 in flight: the cost of a plain write to a client
 * 	load multi COUNT	creates, then deletes, in multis of 100: the ensemble's maximum write rate
 * 	load pace COUNT RATE SIZE
 * 				RATE multis per second, each with SIZE creates or deletes
 * 	load sync COUNT EVERY	a create and a get, one at a time, every EVERY milliseconds
 * 	load spawn COUNT	processes of /bin/true, four at a time
 * 	load tasks COUNT CONNECTIONS BATCH AHEAD TASK RATE
 * 				submits copies of a task in batches until all have a result, with AHEAD tasks in
 * 				flight per connection and at most RATE per second (0 = unlimited)
 * 	load latency COUNT STAMP
 * 				one task at a time, beside one create at a time; STAMP is the path of bench/stamp
 * 	load depth BATCH TASK	reads one command per line: "fill N" submits until N tasks wait (in a paused
 * 				queue), "flow N" holds that depth for N ms, "drain N" waits until N tasks remain
 *
 * Tasks go to the queue "default", which no other client may use. COUNT is rounded up to a multiple of 100. Each mode
 * prints "ready", waits for a line of input, and prints a JSON object (depth prints one per command) with count,
 * seconds and its other measurements. "looks" counts the requests that polled for results, which are not part of a
 * task's cost.
 */
#include "load.h"

#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SPAWNS_AHEAD 4

extern char **environ;

zhandle_t *zk;

double
now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

void
fail(const char *what, const char *why)
{
	fprintf(stderr, "load: %s: %s\n", what, why);
	exit(1);
}

void
must(int rc, const char *what)
{
	if (rc != ZOK)
		fail(what, zerror(rc));
}

void *
room_for(size_t number, size_t size)
{
	void *room = calloc(number, size);

	if (!room)
		fail("load", "out of memory");
	return room;
}

void
wait_for_start(void)
{
	puts("ready");
	while (getchar() != '\n')
		if (feof(stdin))
			exit(1);
}

static int
compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

void
print_times(const char *name, double *seconds, int times)
{
	qsort(seconds, (size_t)times, sizeof *seconds, compare);
	printf(", \"%s\": {\"p50\": %.4f, \"p95\": %.4f, \"p99\": %.4f}", name, 1e3 * seconds[times / 2],
	    1e3 * seconds[times * 95 / 100], 1e3 * seconds[times * 99 / 100]);
}

static void
on_event(zhandle_t *handle, int type, int state, const char *path, void *context)
{
	(void)handle, (void)type, (void)state, (void)path, (void)context;
}

/* Servers are restarted on purpose. */
static void
no_log(const char *message)
{
	(void)message;
}

static void
connect_zk(void)
{
	double deadline = now() + 20;

	zk = zookeeper_init2(getenv("ZKQ_ZK"), on_event, 30000, NULL, NULL, 0, no_log);
	if (!zk)
		fail("ZKQ_ZK", "no servers");
	zoo_set_servers_resolution_delay(zk, -1);
	while (zoo_state(zk) != ZOO_CONNECTED_STATE && now() < deadline)
		poll(NULL, 0, 1);
	must(zoo_state(zk) == ZOO_CONNECTED_STATE ? ZOK : ZCONNECTIONLOSS, "connecting");
}

static void
spawn(int total, char **arguments)
{
	char *argv[] = { "/bin/true", NULL };
	pid_t pid;

	(void)arguments;
	wait_for_start();
	double start = now();
	for (int i = 0; i < total + SPAWNS_AHEAD; i++) {
		if (i >= SPAWNS_AHEAD && wait(NULL) < 0)
			fail("load", "a process is missing");
		if (i < total && posix_spawn(&pid, argv[0], NULL, NULL, argv, environ) != 0)
			fail(argv[0], "cannot be started");
	}
	printf("{\"count\": %d, \"seconds\": %.6f}\n", total, now() - start);
}

static const struct {
	const char *name;
	int arguments; /* after COUNT */
	void (*run)(int total, char **arguments);
} commands[] = {
	{ "create", 0, raw_create },
	{ "multi", 0, raw_multi },
	{ "pace", 2, raw_pace },
	{ "sync", 1, raw_sync },
	{ "spawn", 0, spawn },
	{ "tasks", 5, tasks_run },
	{ "latency", 1, tasks_latency },
	{ "depth", 1, tasks_depth },
};

int
main(int argc, char **argv)
{
	int total = argc > 2 ? atoi(argv[2]) : 0;

	for (size_t i = 0; total > 0 && i < sizeof commands / sizeof commands[0]; i++) {
		if (strcmp(argv[1], commands[i].name) != 0 || argc != 3 + commands[i].arguments)
			continue;
		connect_zk();
		setvbuf(stdout, NULL, _IOLBF, 0);
		commands[i].run((total + 99) / 100 * 100, argv + 3);
		zookeeper_close(zk);
		return 0;
	}
	fail("usage", "see the beginning of load.c");
}
