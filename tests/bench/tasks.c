/* SPDX-License-Identifier: Apache-2.0 */
/* The modes of load.c that submit tasks to the queue "default" through libzkq. */
#include "load.h"

#include <jansson.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zkq.h>

#define CONNECTIONS_MAX 1000
#define BATCH_MAX 250
#define BATCHES_AHEAD 20 /* of a queue that is filled */
#define SEGMENTS_MAX 100000
#define LOOK_MS 20     /* between two looks at what has ended: far fewer requests than the tasks make */
#define PATIENCE_S 120 /* without one more result */
#define ANSWER_MS 60000

extern char **environ;

static struct connection {
	struct zkq *zkq;
	int open; /* tasks without an answer */
} connections[CONNECTIONS_MAX];
static struct pollfd fds[CONNECTIONS_MAX];
static int connection_count, open_tasks;

static json_t *task;          /* a string with the JSON of every task */
static int batch_size, ahead; /* ahead: tasks under way on each connection */

/* Tasks end about in the order of their segments, so results are counted in the first that lacks some. */
static int accepted[SEGMENTS_MAX]; /* of each segment: so many results will be there */
static unsigned first_segment, last_segment;
static long ended_before; /* in the segments before that */
static long looks;        /* requests made for that */

/* ---- what has ended ---- */

static int
results_in(unsigned segment)
{
	const char *root = getenv("ZKQ_ROOT");
	char path[PATH_SIZE];
	struct Stat stat;

	snprintf(path, sizeof path, "%s/queues/default/done/%u", root ? root : "/zkq", segment);
	double start = now();
	int rc;
	do
		rc = zoo_exists(zk, path, 0, &stat), looks++;
	while ((rc == ZCONNECTIONLOSS || rc == ZOPERATIONTIMEOUT) && now() - start < PATIENCE_S &&
	    poll(NULL, 0, 10) == 0);
	/* It is being removed, or gone, when all its tasks have ended long ago. */
	if (rc == ZNONODE || (rc == ZOK && stat.version > 0))
		return accepted[segment];
	must(rc, path);
	return stat.numChildren;
}

/* What others have left in the last segment is taken for accepted. */
static void
look_before(void)
{
	const char *root = getenv("ZKQ_ROOT");
	struct String_vector names;
	char path[PATH_SIZE];

	snprintf(path, sizeof path, "%s/queues/default/done", root ? root : "/zkq");
	must(zoo_get_children(zk, path, 0, &names), path);
	for (int i = 0; i < names.count; i++) {
		unsigned segment = (unsigned)strtoul(names.data[i], NULL, 10);
		if (segment > first_segment && segment < SEGMENTS_MAX)
			first_segment = segment;
	}
	deallocate_String_vector(&names);
	last_segment = first_segment;
	accepted[first_segment] = results_in(first_segment);
}

/* Results of all that was accepted, and of what look_before() found. */
static long
count_ended(void)
{
	static double moved;
	static long last;
	int results;

	while ((results = results_in(first_segment)) >= accepted[first_segment] && first_segment < last_segment)
		ended_before += accepted[first_segment++];
	if (moved == 0 || ended_before + results != last)
		moved = now();
	if (now() - moved > PATIENCE_S)
		fail("tasks", "no more results come");
	return last = ended_before + results;
}

/* ---- submitting ---- */

static void
on_submitted(void *context, json_t *item)
{
	struct connection *connection = context;
	const char *id = json_string_value(json_object_get(item, "id"));

	if (json_object_get(item, "error"))
		fail("a task was not accepted", json_dumps(item, 0));
	const char *dot = strchr(id, '.');
	unsigned segment = dot ? (unsigned)strtoul(dot + 1, NULL, 10) : 0;

	if (segment >= SEGMENTS_MAX)
		fail(id, "more segments than expected");
	accepted[segment]++;
	if (segment > last_segment)
		last_segment = segment;
	connection->open--;
	open_tasks--;
}

static void
on_batch_ended(void *context, int error, json_t *reply)
{
	(void)context;
	if (error != ZKQ_OK)
		fail("submit", json_dumps(reply, 0));
}

static void
open_connections(int number, int size, int under_way, const char *json)
{
	const struct zkq_options options = { .session_timeout_ms = 30000, .timeout_ms = 10 * ANSWER_MS, .auth = "" };

	if (number < 1 || number > CONNECTIONS_MAX || size < 1 || size > BATCH_MAX || under_way < size)
		fail("tasks", "numbers out of range");
	connection_count = number;
	batch_size = size;
	ahead = under_way;
	task = json_string(json ? json : "");
	for (int i = 0; i < number; i++) {
		int error = zkq_open(&options, &connections[i].zkq);
		if (error == ZKQ_OK)
			error = zkq_call_sync(connections[i].zkq, "cluster.ping", NULL, ANSWER_MS, NULL);
		if (error != ZKQ_OK)
			fail("connecting", zkq_strerror(error));
		fds[i] = (struct pollfd){ .fd = zkq_fd(connections[i].zkq), .events = POLLIN };
	}
}

static void
close_connections(void)
{
	for (int i = 0; i < connection_count; i++)
		zkq_close(connections[i].zkq);
}

/* Submits at most so many, as many as may be under way; returns how many. */
static int
submit(long most)
{
	int sent = 0;

	for (int i = 0; i < connection_count; i++) {
		struct connection *connection = &connections[i];

		while (sent < most && connection->open + batch_size <= ahead) {
			int size = most - sent < batch_size ? (int)(most - sent) : batch_size;
			json_t *tasks = json_array();

			for (int k = 0; k < size; k++)
				json_array_append(tasks, task);
			int error = zkq_call_json(connection->zkq, "task.submit", json_pack("{so}", "tasks", tasks),
			    on_submitted, on_batch_ended, connection, NULL);
			if (error != ZKQ_OK)
				fail("submit", zkq_strerror(error));
			connection->open += size;
			open_tasks += size;
			sent += size;
		}
	}
	return sent;
}

/* Runs the handles until something happens; at most limit_ms when that is not negative. */
static void
turn(int limit_ms)
{
	for (int i = 0; i < connection_count; i++) {
		int ms = zkq_timeout(connections[i].zkq);
		if (ms >= 0 && (limit_ms < 0 || ms < limit_ms))
			limit_ms = ms;
	}
	poll(fds, (nfds_t)connection_count, limit_ms);
	for (int i = 0; i < connection_count; i++)
		if (fds[i].revents || zkq_timeout(connections[i].zkq) == 0)
			zkq_dispatch(connections[i].zkq);
}

void
tasks_run(int total, char **arguments)
{
	double rate = atof(arguments[4]);

	open_connections(atoi(arguments[0]), atoi(arguments[1]), atoi(arguments[2]), arguments[3]);
	look_before();
	/* What a connection asks for once is no cost of tasks. */
	long before = accepted[first_segment] + submit((long)connection_count * batch_size);
	while (open_tasks > 0)
		turn(-1);
	while (count_ended() < before)
		poll(NULL, 0, LOOK_MS);
	looks = 0;
	wait_for_start();
	double start = now();
	for (int sent = 0; sent < total || open_tasks > 0;) {
		double due = rate > 0 ? (now() - start) * rate : total;

		if (sent < total)
			sent += submit((due < total ? (long)due : total) - sent);
		turn(rate > 0 && sent < total ? 1 : -1);
	}
	double submitted = now() - start;
	while (count_ended() < before + total)
		poll(NULL, 0, LOOK_MS);
	printf("{\"count\": %d, \"seconds\": %.6f, \"submitted\": %.6f, \"looks\": %ld}\n", total, now() - start,
	    submitted, looks);
	close_connections();
}

/* ---- a queue in which many wait ---- */

void
tasks_depth(int size, char **arguments)
{
	long sent = 0, ended = 0, depth = 0, number;
	char order[8];

	open_connections(1, size, BATCHES_AHEAD * size, arguments[0]);
	look_before();
	long before = accepted[first_segment];
	wait_for_start();
	while (scanf("%7s %ld", order, &number) == 2) {
		int flows = !strcmp(order, "flow"), drains = !strcmp(order, "drain");
		double start = now(), look = start;
		long then = ended = count_ended() - before;

		if (!flows)
			depth = number;
		while (flows     ? now() - start < (double)number / 1e3
			: drains ? sent - ended > depth
				 : open_tasks > 0 || sent - ended < depth) {
			if (!drains)
				sent += submit(depth - (sent - ended));
			turn(LOOK_MS);
			if (now() - look < LOOK_MS / 1e3)
				continue;
			ended = count_ended() - before;
			look = now();
		}
		ended = count_ended() - before;
		printf("{\"count\": %ld, \"seconds\": %.6f}\n", flows || drains ? ended - then : sent - ended,
		    now() - start);
	}
	close_connections();
}

/* ---- one at a time ---- */

/* Runs a program that prints when it was started (tests/bench/stamp); the seconds that it took to get there. */
static double
time_process(char *program)
{
	char *argv[] = { program, NULL }, text[64] = "";
	posix_spawn_file_actions_t actions;
	int ends[2];
	pid_t pid;

	if (pipe(ends) != 0 || posix_spawn_file_actions_init(&actions) != 0 ||
	    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO) != 0)
		fail(program, "no pipe");
	double start = now();
	if (posix_spawn(&pid, program, &actions, NULL, argv, environ) != 0 || waitpid(pid, NULL, 0) != pid ||
	    read(ends[0], text, sizeof text - 1) <= 0)
		fail(program, "cannot be run");
	posix_spawn_file_actions_destroy(&actions);
	close(ends[0]);
	close(ends[1]);
	return atof(text) - start;
}

void
tasks_latency(int total, char **arguments)
{
	double *creates = room_for((size_t)total, sizeof *creates),
	       *processes = room_for((size_t)total, sizeof *processes);
	double *starts = room_for((size_t)total, sizeof *starts), *results = room_for((size_t)total, sizeof *results);
	const char *argv[] = { arguments[0], NULL };
	char id[ZKQ_ID_SIZE], path[PATH_SIZE];

	open_connections(1, 1, 1, NULL);
	const struct zkq_task one = { .argv = argv };
	const char *folder = raw_start();
	double begun = now();
	for (int i = 0; i < total; i++) {
		double start = now();
		struct zkq_info *info;

		snprintf(path, sizeof path, "%s/%d", folder, i);
		must(zoo_create(zk, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0), path);
		creates[i] = now() - start;
		processes[i] = time_process(arguments[0]);
		start = now();
		if (zkq_submit(connections[0].zkq, &one, id) != ZKQ_OK ||
		    zkq_wait(connections[0].zkq, id, ANSWER_MS, &info) != ZKQ_OK)
			fail("task", zkq_last_error());
		results[i] = now() - start;
		if (strcmp(info->state, "done") != 0)
			fail("task", info->state);
		starts[i] = atof(info->tail) - start;
		zkq_free(info);
	}
	printf("{\"count\": %d, \"seconds\": %.6f", total, now() - begun);
	print_times("create", creates, total);
	print_times("process", processes, total);
	print_times("start", starts, total);
	print_times("result", results, total);
	puts("}");
	close_connections();
	free(creates);
	free(processes);
	free(starts);
	free(results);
}
