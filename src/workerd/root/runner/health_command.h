/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_command.h: runs the operator's health command once per minute. Its exit status decides whether this machine
 * may accept tasks. The command is a child of the runner, whose loop never blocks on it.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct health_command;
struct event_base;

/*
 * Creates the state for running command, which is borrowed. on_result is called after each run, with a description of
 * the failure or NULL for success; the text is valid only during the call. The command's processes are tagged with
 * mark, so that they can be found and killed (see process_mark()). The first run starts with health_command_run_now().
 */
struct health_command *health_command_new(struct event_base *base, const char *command, uint64_t mark,
    void (*on_result)(void *context, const char *text), void *context);
void health_command_free(struct health_command *checker); /* kills a running command; checker may be NULL */
/* Starts a run unless one is in progress. checker may be NULL. */
void health_command_run_now(struct health_command *checker);
/* Returns the pid of the running command, or 0. checker may be NULL. */
pid_t health_command_pid(const struct health_command *checker);
/* Call this when the command has been reaped; status is that of wait(2). */
void health_command_ended(struct health_command *checker, int status);
