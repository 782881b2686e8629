/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the raw performance of the ensemble, using only ZooKeeper's C client. */
#include "load.h"

#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BYTES 300
#define CREATES_AHEAD 900 /* below the server's global limit of 1,000 */
#define MULTI 100
#define MULTIS_AHEAD 8

static char folder[PATH_SIZE / 2];
static char payload[BYTES];

/* What is being sent. Answers come on a thread of the client library, and send the next, unless a pace is kept. */
static struct {
	int total, size; /* requests; sub-operations of each */
	enum {
		CREATES,
		DELETES,
		BY_TURNS
	} kind;
	int paced;
	atomic_int sent, answered;
	sem_t done;
} job;

static void
path_of(int number, char *path)
{
	snprintf(path, PATH_SIZE, "%s/%08d", folder, number);
}

const char *
raw_start(void)
{
	int rc = zoo_create(zk, "/load", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);

	if (rc != ZNODEEXISTS)
		must(rc, "/load");
	snprintf(folder, sizeof folder, "/load/%d", (int)getpid());
	must(zoo_create(zk, folder, "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), folder);
	memset(payload, 'x', sizeof payload);
	wait_for_start();
	return folder;
}

static void
answered(int rc, void send_next(void))
{
	must(rc, "a write");
	if (!job.paced)
		send_next();
	if (++job.answered == job.total)
		sem_post(&job.done);
}

static void
begin(int total, int size)
{
	job.total = total;
	job.size = size;
	job.sent = job.answered = 0;
	sem_init(&job.done, 0, 0);
}

/* Returns the seconds until all were answered. */
static double
pipeline(int ahead, void send_next(void))
{
	double start = now();

	for (int i = 0; i < ahead; i++)
		send_next();
	sem_wait(&job.done);
	return now() - start;
}

static void send_create(void);

static void
on_created(int rc, const char *value, const void *data)
{
	(void)value, (void)data;
	answered(rc, send_create);
}

static void
send_create(void)
{
	int number = job.sent++;
	char path[PATH_SIZE];

	if (number >= job.total)
		return;
	path_of(number, path);
	must(zoo_acreate(zk, path, payload, BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, on_created, NULL), path);
}

struct multi {
	zoo_op_result_t results[MULTI];
	char created[MULTI][PATH_SIZE];
};

static void send_multi(void);

static void
on_multi(int rc, const void *data)
{
	free((void *)data);
	answered(rc, send_multi);
}

static void
send_multi(void)
{
	int number = job.sent++;
	int deletes = job.kind == BY_TURNS ? number % 2 : job.kind == DELETES;
	int first = (job.kind == BY_TURNS ? number / 2 : number) * job.size;
	char paths[MULTI][PATH_SIZE];
	zoo_op_t ops[MULTI];

	if (number >= job.total)
		return;
	struct multi *multi = room_for(1, sizeof *multi);
	for (int i = 0; i < job.size; i++) {
		path_of(first + i, paths[i]);
		if (deletes)
			zoo_delete_op_init(&ops[i], paths[i], -1);
		else
			zoo_create_op_init(&ops[i], paths[i], "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, multi->created[i],
			    PATH_SIZE);
	}
	must(zoo_amulti(zk, job.size, ops, multi->results, on_multi, multi), "a multi");
}

static double
multis(int total, int kind)
{
	begin(total / MULTI, MULTI);
	job.kind = kind;
	return pipeline(MULTIS_AHEAD, send_multi);
}

static void
clear(int total)
{
	multis(total, DELETES);
	must(zoo_delete(zk, folder, -1), folder);
}

void
raw_create(int total, char **arguments)
{
	(void)arguments;
	raw_start();
	begin(total, 1);
	printf("{\"count\": %d, \"seconds\": %.6f}\n", total, pipeline(CREATES_AHEAD, send_create));
	clear(total);
}

void
raw_multi(int total, char **arguments)
{
	(void)arguments;
	raw_start();
	double creates = multis(total, CREATES), deletes = multis(total, DELETES);

	printf("{\"count\": %d, \"seconds\": %.6f, \"creates\": %.0f, \"deletes\": %.0f}\n", 2 * total,
	    creates + deletes, total / creates, total / deletes);
	must(zoo_delete(zk, folder, -1), folder);
}

void
raw_pace(int total, char **arguments)
{
	double rate = atof(arguments[0]), start;
	int size = atoi(arguments[1]);

	if (rate <= 0 || size < 1 || size > MULTI)
		fail("pace", "numbers out of range");
	raw_start();
	begin(total, size);
	job.kind = BY_TURNS;
	job.paced = 1;
	for (start = now(); job.sent < total; poll(NULL, 0, 1))
		while (job.sent < total && job.sent < (now() - start) * rate && job.sent - job.answered < CREATES_AHEAD)
			send_multi();
	sem_wait(&job.done);
	printf("{\"count\": %d, \"seconds\": %.6f}\n", total, now() - start);
	must(zoo_delete(zk, folder, -1), folder);
}

void
raw_sync(int total, char **arguments)
{
	double *writes = room_for((size_t)total, sizeof *writes), *reads = room_for((size_t)total, sizeof *reads);
	double every = atof(arguments[0]) / 1e3;
	char path[PATH_SIZE], data[BYTES];

	raw_start();
	double begun = now();
	for (int i = 0; i < total; i++) {
		int size = BYTES;
		double start = now();

		path_of(i, path);
		must(zoo_create(zk, path, payload, BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), path);
		writes[i] = now() - start;
		start = now();
		must(zoo_get(zk, path, 0, data, &size, NULL), path);
		reads[i] = now() - start;
		if (begun + (i + 1) * every > now())
			poll(NULL, 0, (int)(1e3 * (begun + (i + 1) * every - now())));
	}
	printf("{\"count\": %d, \"seconds\": %.6f", total, now() - begun);
	print_times("write", writes, total);
	print_times("read", reads, total);
	puts("}");
	clear(total);
	free(writes);
	free(reads);
}
