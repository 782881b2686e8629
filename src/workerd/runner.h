/* SPDX-License-Identifier: Apache-2.0 */
/*
 * runner.h: holds the attempts of a worker: starts them, watches them, keeps their outcomes until the coordinator has
 * recorded them. Its loop never waits for a task or a disk, and it does not use ZooKeeper. It outlives its
 * coordinators; one at a time is attached.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "workerd/counters.h"
#include "workerd/message.h"

struct event_base;
struct runner;
struct users;

struct runner_conf {
	const char *name; /* of the worker; coordinators take it over, as claims bear it */
	const char *host;
	/* of tasks that name none, "" = the home of their user; kept by the caller, like all strings here */
	const char *work_dir;
	const char *log_token;
	int logs_fd;                   /* directory of the logs, or -1 */
	int scratch_fd;                /* the directory of workerd/scratch.h */
	const char *scratch_path;      /* its absolute path */
	bool without_cgroup;           /* even where one could be made */
	int coordinator_fd, keeper_fd; /* sockets that are passed on to the watchdog (watchdog.h); 0 = none */
	struct users *users; /* whose tasks these are; NULL = all queues are served and tasks run as we do, in tests */
	/* Below: what the runner asks of its program. All but context may be NULL. */
	void *context;
	void (*registers)(void *context); /* the coordinator has a session and registers the worker */
	/* An attempt's output began, got a file, is complete (MSG_LOG_*). */
	void (*log_event)(void *context, const struct message *message);
	/*
	 * Makes the HTTP process listen, at address if nothing else was said; returns what it can be reached at, or
	 * NULL.
	 */
	const char *(*listen)(void *context, const char *address);
	void (*heard)(void *context); /* the coordinator has said something */
	/* MSG_STOP, MSG_SETTINGS of an attached coordinator */
	void (*asked)(void *context, const struct message *message);
	/* a task failed, could not be started or lost output, perhaps because of a directory */
	void (*trouble)(void *context);
	void (*snapshot)(void *context, const struct message *message); /* MSG_SNAPSHOT, for the HTTP process */
	void (*finished)(void *context, int exit_code); /* the coordinator ended the worker, nothing runs any more */
	void (*detached)(void *context);                /* the coordinator has gone, or died */
	bool (*is_helper)(void *context, pid_t pid);    /* a child that is no task */
	void (*helper_ended)(void *context, pid_t pid, int status);
};

/* Begins a new life of the worker, with a name of its own (runner_inc()). NULL when the system refuses. */
struct runner *runner_new(struct event_base *base, const struct runner_conf *conf);
/* Does not stop attempts: their processes die with this one. The loop must not run afterwards. */
void runner_free(struct runner *runner);
const char *runner_inc(const struct runner *runner);
/* Returns the pid of the current watchdog, or 0 while there is none. */
pid_t runner_watchdog_pid(const struct runner *runner);
const struct worker_counters *runner_counts(const struct runner *runner);
/*
 * Talks from now on to the coordinator at the other end of fd, and to no earlier one. Takes fd. 0, or -1 when memory
 * runs out.
 */
int runner_attach(struct runner *runner, int fd);
/* Hangs up on the coordinator. */
void runner_detach(struct runner *runner);
bool runner_attached(const struct runner *runner);
/* Whether it holds any attempt, running or ended, that a coordinator has to record. */
bool runner_holds(const struct runner *runner);
/* Passes a request to stop on to the coordinator, this one or the next. */
void runner_stop(struct runner *runner);
/* Passes a message on to the coordinator, if there is one. */
void runner_send(struct runner *runner, const struct message *message);
/* Tells the coordinator which queues can be served, if that is known. */
void runner_send_queues(struct runner *runner);
/* Kills everything now, then calls finished() with exit_code. */
void runner_abandon(struct runner *runner, int exit_code);
/* Calls each for every attempt whose output is not complete. */
void runner_each_log(struct runner *runner, void (*each)(void *context, const struct message *message), void *context);
