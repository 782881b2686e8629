/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.c: submits a task and reads its result in a program that has its own event loop, in this case libevent's.
 *
 *     cc loop.c $(pkg-config --cflags --libs zkq jansson libevent_core) -o loop
 *     ZKQ_ZK=127.0.0.1:2181 ./loop uname -a
 *
 * No call blocks, so the program's timer keeps firing while the task runs. Exits with 0 if the task succeeds, otherwise
 * 1.
 */
#include <event2/event.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <zkq.h>

struct program {
	struct event_base *base;
	struct zkq *zkq;
	struct event *readable, *due; /* of the handle */
	int ticks;                    /* what else the program does */
	int failed;
};

/* After every zkq_dispatch() and every asynchronous call: when is the next dispatch due? */
static void
schedule(struct program *program)
{
	int ms = zkq_timeout(program->zkq);
	struct timeval after = { ms / 1000, ms % 1000 * 1000 };

	if (ms < 0)
		evtimer_del(program->due);
	else
		evtimer_add(program->due, &after);
}

static void
on_event(evutil_socket_t fd, short what, void *context)
{
	struct program *program = context;

	(void)fd;
	(void)what;
	zkq_dispatch(program->zkq);
	schedule(program);
}

static void
on_tick(evutil_socket_t fd, short what, void *context)
{
	struct program *program = context;

	(void)fd;
	(void)what;
	program->ticks++;
}

/* Returns the only item of a reply. After an error, prints it, ends the loop and returns NULL. */
static json_t *
only_item(struct program *program, json_t *reply)
{
	json_t *item = json_array_get(json_object_get(reply, "items"), 0);
	const char *message;

	if (json_unpack(item ? item : reply, "{s{ss}}", "error", "message", &message) != 0)
		return item;
	fprintf(stderr, "loop: %s\n", message);
	event_base_loopbreak(program->base);
	return NULL;
}

static void
on_result(void *context, int error, json_t *reply)
{
	struct program *program = context;
	json_t *task = only_item(program, reply);
	const char *id, *state, *tail = "";

	(void)error;
	if (json_unpack(task, "{ss ss s?s}", "id", &id, "state", &state, "tail", &tail) == 0) {
		printf("%s %s exit %d\n%s", id, state, (int)json_integer_value(json_object_get(task, "exit")), tail);
		program->failed = strcmp(state, "done") != 0;
	}
	event_base_loopbreak(program->base);
}

static void
on_submitted(void *context, int error, json_t *reply)
{
	struct program *program = context;
	json_t *item = only_item(program, reply);

	(void)error;
	if (item &&
	    zkq_call_json(program->zkq, "task.wait", json_pack("{s[O]}", "ids", json_object_get(item, "id")), NULL,
		on_result, program, NULL) != ZKQ_OK)
		event_base_loopbreak(program->base);
}

int
main(int argc, char **argv)
{
	struct program program = { .failed = 1 };
	struct timeval second = { 1, 0 };

	if (argc < 2) {
		fputs("usage: loop COMMAND...\n", stderr);
		return 64;
	}
	int error = zkq_open(NULL, &program.zkq);
	program.base = event_base_new();
	if (error != ZKQ_OK || !program.base) {
		fprintf(stderr, "loop: %s\n", zkq_last_error());
		return 1;
	}
	program.readable = event_new(program.base, zkq_fd(program.zkq), EV_READ | EV_PERSIST, on_event, &program);
	program.due = evtimer_new(program.base, on_event, &program);
	struct event *tick = event_new(program.base, -1, EV_PERSIST, on_tick, &program);
	event_add(program.readable, NULL);
	event_add(tick, &second);
	json_t *command = json_array();
	for (int i = 1; i < argc; i++)
		json_array_append_new(command, json_string(argv[i]));
	error = zkq_call_json(program.zkq, "task.submit", json_pack("{s[{so}]}", "tasks", "argv", command), NULL,
	    on_submitted, &program, NULL);
	if (error == ZKQ_OK) {
		schedule(&program);
		event_base_dispatch(program.base);
	} else {
		fprintf(stderr, "loop: %s\n", zkq_strerror(error));
	}
	event_free(tick);
	event_free(program.due);
	event_free(program.readable);
	zkq_close(program.zkq);
	event_base_free(program.base);
	return program.failed;
}
