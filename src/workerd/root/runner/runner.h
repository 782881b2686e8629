/* SPDX-License-Identifier: Apache-2.0 */
/*
 * runner.h: the runner starts and supervises the attempts of a worker, and keeps their outcomes until the coordinator
 * has recorded them. Its loop never waits for a task or a disk, and it does not use ZooKeeper. Coordinators can come
 * and go while it runs; at most one is attached at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "workerd/common/message.h"
#include "workerd/root/runner/counters.h"

struct event_base;
struct runner;
struct scratch_directory;
struct users;

struct runner_conf {
	const char *name; /* the worker's name; coordinators must use it, because claim znodes contain it */
	const char *host;
	/* The default working directory; "" = the home directory of the task's user. All strings here are borrowed. */
	const char *work_dir;
	/* The secret from which the coordinator derives the bearer token for reading task output. */
	const char *log_token;
	int logs_fd;              /* descriptor of the output directory, or -1 */
	int scratch_fd;           /* descriptor of the scratch directory (workerd/root/runner/attempt/scratch.h) */
	const char *scratch_path; /* absolute path of the scratch directory */
	bool without_cgroup;      /* do not use cgroups, even if they are available */
	int coordinator_fd;       /* a socket that is passed on to the watchdog (watchdog.h); 0 = none */
	struct users *users;      /* the user of each queue; NULL (in tests) = all tasks run as the runner's user */
	/* Callbacks, each of which may be NULL. context is their first argument. */
	void *context;
	void (*registers)(void *context); /* the coordinator has a session and is registering the worker */
	/* Receives MSG_LOG_BEGIN, MSG_LOG_FILE, MSG_PROCESS and MSG_LOG_END for each attempt. */
	void (*log_event)(void *context, const struct message *message);
	/*
	 * Starts the HTTP process, on address unless another address is configured. Returns the address at which
	 * clients can reach it, or NULL.
	 */
	const char *(*listen)(void *context, const char *address);
	/* Fills in MSG_SERVER. Returns false while the HTTP process is starting for the first time. */
	bool (*describe_server)(void *context, struct message *message);
	void (*on_message)(void *context); /* a message from the coordinator has arrived */
	/* Receives MSG_STOP, MSG_SETTINGS, MSG_SERVE and MSG_STORE from the coordinator. */
	void (*on_request)(void *context, const struct message *message);
	/* A task failed, could not start, or wrote much or lost output, so the directories should be checked. */
	void (*on_task_failure)(void *context);
	void (*snapshot)(void *context, const struct message *message); /* MSG_SNAPSHOT, for the HTTP process */
	void (*finished)(void *context, int exit_code);                 /* the worker is exiting, and no task is left */
	void (*detached)(void *context);                                /* the coordinator has disconnected or died */
	bool (*is_helper)(void *context, pid_t pid); /* returns whether the child is a helper process, not a task */
	void (*helper_ended)(void *context, pid_t pid, int status);
};

/*
 * Creates a runner with a new incarnation: a random id of this run, which runner_inc() returns. Returns NULL if a
 * system call fails.
 */
struct runner *runner_new(struct event_base *base, const struct runner_conf *conf);
/* Frees the runner. Task processes are not stopped; they die with this process. The loop must not run afterwards. */
void runner_free(struct runner *runner);
const char *runner_inc(const struct runner *runner);
/* Returns the result of helper_liveness_pipe() for the watchdog. Call this once, before the loop runs. */
int runner_watchdog_pipe(const struct runner *runner);
const struct worker_counters *runner_counts(const struct runner *runner);
/*
 * Attaches the coordinator at the other end of fd, and disconnects the previous one. Takes ownership of fd. Returns 0,
 * or -1 if memory runs out.
 */
int runner_attach(struct runner *runner, int fd);
/* Closes the connection to the coordinator. */
void runner_detach(struct runner *runner);
bool runner_attached(const struct runner *runner);
/* Returns whether the runner has an attempt, running or ended, whose outcome has yet to be written to ZooKeeper. */
bool runner_has_attempts(const struct runner *runner);
/* Forwards a stop request to the current coordinator, and to every coordinator that attaches later. */
void runner_stop(struct runner *runner);
/* Passes a message on to the coordinator, if there is one. */
void runner_send(struct runner *runner, const struct message *message);
/*
 * Sends MSG_SERVER and the list of queues that can be served, without which the coordinator does not register. Does
 * nothing while the user lookup or the pin is pending: the output of a task must be readable as soon as it starts.
 */
void runner_send_queues(struct runner *runner);
/* Kills all attempts immediately, and calls finished() with exit_code when they have ended. */
void runner_abandon(struct runner *runner, int exit_code);
/* Starts a removal from scratch_remove_stale(), which may be NULL, and takes ownership of it. */
void runner_remove_stale(struct runner *runner, struct scratch_directory *removal);
/*
 * Calls each with a MSG_LOG_BEGIN message for every attempt whose output is not complete, and then with a MSG_PROCESS
 * message if that attempt has a main process.
 */
void runner_each_log(struct runner *runner, void (*each)(void *context, const struct message *message), void *context);
