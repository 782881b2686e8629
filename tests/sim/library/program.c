/* SPDX-License-Identifier: Apache-2.0 */
/* The event loop, the clocks and the random numbers of a program; see program.h. */
#include "program.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/types.h>
#include <time.h>

/* The time from an event to its dispatch. It is not 0, so that a handle that always has work lets the time advance. */
#define WAKE_US 100

struct program *current_program;

/* ---- the system calls that the linker redirects (--wrap) ---- */

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
ssize_t __real_getrandom(void *buffer, size_t size, unsigned flags);
ssize_t __wrap_getrandom(void *buffer, size_t size, unsigned flags);

int
__wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
	if (!current_program)
		return __real_clock_gettime(clock, now);
	const struct actor *actor = current_program->actor;
	const int64_t ms = clock == CLOCK_REALTIME ? actor_wall_ms(actor) : actor_now_ms(actor);

	*now = (struct timespec){ .tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000 };
	return 0;
}

ssize_t
__wrap_getrandom(void *buffer, size_t size, unsigned flags)
{
	unsigned char *bytes = buffer;

	if (!current_program)
		return __real_getrandom(buffer, size, flags);
	for (size_t i = 0; i < size; i++)
		bytes[i] = (unsigned char)rng_next(&current_program->actor->cluster->agenda.rng);
	return (ssize_t)size;
}

/* ---- the event loop ---- */

static agenda_fn on_dispatch_due;

static void
schedule_dispatch(struct program *program, int delay_ms)
{
	struct actor *actor = program->actor;
	struct agenda *agenda = &actor->cluster->agenda;
	const int64_t at_us = agenda->now_us + delay_ms * INT64_C(1000) + WAKE_US;

	if (delay_ms < 0 || actor->wake_us <= at_us)
		return;
	actor->wake_us = at_us;
	agenda_at(agenda, at_us, on_dispatch_due, program, NULL, ++actor->wake_generation);
}

void
program_wake(struct program *program)
{
	schedule_dispatch(program, 0);
}

static void
enter_library(struct program *program)
{
	assert(!current_program);
	current_program = program;
}

static void
leave_library(struct program *program)
{
	if (program->handle)
		schedule_dispatch(program, zkq_timeout(program->handle));
	current_program = NULL;
}

static void
on_dispatch_due(void *context, void *object, uint64_t generation)
{
	struct program *program = context;
	struct actor *actor = program->actor;

	if (!actor->up || generation != actor->wake_generation ||
	    actor_hold(actor, on_dispatch_due, context, object, generation))
		return;
	actor->wake_us = INT64_MAX;
	enter_library(program);
	zkq_dispatch(program->handle);
	leave_library(program);
}

bool
program_is_running(const struct program *program)
{
	return program->actor->up && !program->actor->frozen_until_us;
}

struct zkq_call *
program_call(struct program *program, const char *method, struct json_t *request, zkq_json_reply_fn *on_reply,
    void *context)
{
	struct zkq_call *call;

	assert(program_is_running(program));
	enter_library(program);
	if (zkq_call_json(program->handle, method, request, NULL, on_reply, context, &call) != ZKQ_OK)
		abort();
	leave_library(program);
	return call;
}

void
program_cancel(struct program *program, struct zkq_call *call)
{
	assert(program_is_running(program));
	enter_library(program);
	zkq_call_cancel(call);
	leave_library(program);
}

/* ---- the life of the process ---- */

static void
open_handle(struct actor *actor)
{
	struct program *program = actor->program;
	const struct zkq_options options = { .hosts = "127.0.0.1:2181",
		.root = program->root,
		.auth = program->key_file,
		.config = "/dev/null",
		.by = actor->name,
		.session_timeout_ms = actor->cluster->conf.session_timeout_ms };

	enter_library(program);
	if (zkq_open(&options, &program->handle) != ZKQ_OK)
		abort();
	/* Faults expect that a running actor has a client. */
	while (!program->session)
		zkq_dispatch(program->handle);
	leave_library(program);
}

static void
close_handle(struct actor *actor)
{
	struct program *program = actor->program;

	enter_library(program);
	zkq_close(program->handle);
	program->handle = NULL;
	leave_library(program);
}

void
program_reopen(struct program *program)
{
	assert(program_is_running(program));
	cluster_say(program->actor->cluster, "%s: opens a new handle", program->actor->name);
	close_handle(program->actor);
	open_handle(program->actor);
}

void
program_add(struct cluster *cluster, struct program *program, int number)
{
	struct actor *actor = program->actor = cluster_add_program(cluster, number);

	actor->program = program;
	actor->on_start = open_handle;
	actor->on_finish = close_handle;
	actor_start(actor);
}
