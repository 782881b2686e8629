/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h: decides whether this machine is healthy enough to accept tasks. The inputs are the state of the worker's
 * directories, their free space, and the operator's health command. Every change is sent to the coordinator. The state
 * is global to the process.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct event_base;
struct directories;
struct runner;

/*
 * Opens and locks the worker's directories, which blocks on the disk. Logs an error and returns NULL if they are
 * unusable.
 */
struct directories *worker_health_open(void);
/* Starts monitoring the directories, and sets up the health command. Returns false if a system call fails. */
bool worker_health_begin(struct event_base *base, struct runner *runner);
/* Sends the current health and free space to a new coordinator, and runs the health command. */
void worker_health_report(void);
/* Returns the pid of the running health command, or 0. */
pid_t worker_health_pid(void);
/* Call this when the health command has been reaped; status is that of wait(2). */
void worker_health_ended(int status);
void worker_health_end(void);
