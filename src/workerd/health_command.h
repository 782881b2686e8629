/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_command.h: the health command: an operator's own program that says, every minute, whether this machine is fit
 * to take tasks. It is a child of the runner, which has no threads, and never waited for.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct health_command;
struct event_base;

/*
 * Calls told after each run: text is what it says is wrong, NULL = nothing; valid during the call. command is borrowed;
 * its processes bear mark (io/process.h). The first run is begun by health_command_run_now().
 */
struct health_command *health_command_new(struct event_base *base, const char *command, uint64_t mark,
    void (*told)(void *context, const char *text), void *context);
void health_command_free(struct health_command *checkup); /* what runs is killed; NULL is fine */
/* Begins a run unless one is under way. NULL is fine. */
void health_command_run_now(struct health_command *checkup);
/* The process of the run that is under way; 0 = there is none. NULL is fine. */
pid_t health_command_pid(const struct health_command *checkup);
/* That process has been waited for. */
void health_command_ended(struct health_command *checkup, int status);
