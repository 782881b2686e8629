/* SPDX-License-Identifier: Apache-2.0 */
/*
 * load.c: reads shell commands from standard input, one per line, and submits them as fast as they are accepted.
 *
 *     cc load.c $(pkg-config --cflags --libs zkq jansson) -o load
 *     seq 100000 | sed 's/^/echo /' | ./load > ids
 *
 * Prints the ids in the order of the lines. A batch costs about as much as a single task, so the lines are sent in
 * batches, and several batches are in flight while more lines are read. Exits with 0 if all tasks were accepted.
 */
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zkq.h>

#define BATCH_TASKS 250
#define BATCHES_IN_FLIGHT 8

struct batch {
	int running;
	json_t *reply;
};

static struct zkq *zkq;
static int failed;

static void
on_reply(void *context, int error, json_t *reply)
{
	struct batch *batch = context;

	(void)error;
	batch->running = 0;
	batch->reply = json_incref(reply);
}

/* Prints the error of a reply or an item, if it has one. */
static void
report_error(json_t *object)
{
	const char *message;

	if (json_unpack(object, "{s{ss}}", "error", "message", &message) == 0 && !failed++)
		fprintf(stderr, "load: %s\n", message);
}

/* Waits for the batch, if it was started, and prints its ids. */
static void
finish(struct batch *batch)
{
	struct pollfd fd = { .fd = zkq_fd(zkq), .events = POLLIN };
	json_t *item;
	size_t i;

	while (batch->running) {
		poll(&fd, 1, zkq_timeout(zkq));
		zkq_dispatch(zkq);
	}
	report_error(batch->reply);
	json_array_foreach (json_object_get(batch->reply, "items"), i, item) {
		report_error(item);
		if (!json_object_get(item, "error"))
			puts(json_string_value(json_object_get(item, "id")));
	}
	json_decref(batch->reply);
	batch->reply = NULL;
}

/* Submits the next lines. Returns 0 at the end of the input. */
static int
start(struct batch *batch)
{
	json_t *tasks = json_array();
	char *line = NULL;
	size_t size = 0;

	while (json_array_size(tasks) < BATCH_TASKS && getline(&line, &size, stdin) >= 0) {
		line[strcspn(line, "\n")] = '\0';
		if (json_array_append_new(tasks, json_pack("{s[sss]}", "argv", "sh", "-c", line)) != 0 && !failed++)
			fputs("load: a line is not UTF-8\n", stderr);
	}
	free(line);
	if (json_array_size(tasks) == 0) {
		json_decref(tasks);
		return 0;
	}
	batch->running =
	    zkq_call_json(zkq, "task.submit", json_pack("{so}", "tasks", tasks), NULL, on_reply, batch, NULL) == ZKQ_OK;
	failed += !batch->running;
	zkq_dispatch(zkq);
	return 1;
}

int
main(void)
{
	struct batch batches[BATCHES_IN_FLIGHT] = { { 0, NULL } };
	int at = 0;

	if (zkq_open(NULL, &zkq) != ZKQ_OK) {
		fprintf(stderr, "load: %s\n", zkq_last_error());
		return 1;
	}
	/* A ring: the oldest batch is finished before its place is used again. */
	while (!failed && start(&batches[at])) {
		at = (at + 1) % BATCHES_IN_FLIGHT;
		finish(&batches[at]);
	}
	for (int i = 1; i < BATCHES_IN_FLIGHT; i++)
		finish(&batches[(at + i) % BATCHES_IN_FLIGHT]);
	zkq_close(zkq);
	return failed != 0;
}
