/* SPDX-License-Identifier: Apache-2.0 */
/*
 * helper.h: supervises a helper process of a daemon, such as the coordinator or the HTTP process. A helper is the same
 * executable, started with a special first argument and a socket to its parent. When it exits, it is restarted with
 * exponential backoff.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct event_base;
struct helper;

#define HELPER_SOCKET 3 /* file descriptor numbers in the helper process */
#define HELPER_LISTENER 4
#define HELPER_EXTRA 5

struct helper_conf {
	const char *owner;    /* prefix of log messages, such as "runner" */
	const char *argument; /* first argument, which selects the helper's role; borrowed, like all strings here */
	const char *name;     /* name in log messages, such as "coordinator" */
	int listener;         /* descriptor to pass as HELPER_LISTENER; 0 = none */
	int extra;            /* descriptor to pass as HELPER_EXTRA, only with a listener; 0 = none */
	/* The helper gets SIGKILL when its parent exits. */
	bool dies_with_parent;
	bool without_secrets; /* remove the credential from the helper's environment */
	void *context;
	/* Returns the helper's command line in the form of options_arguments(). The supervisor frees it. */
	char **(*arguments)(void *context, int *count);
	void (*started)(void *context, int fd); /* called after each start; owns fd, the parent's end of the socket */
};

/* Creates the supervisor. The process is started later, from the event loop. */
struct helper *helper_new(struct event_base *base, const struct helper_conf *conf);
/* Frees the supervisor without terminating the process. helper may be NULL. */
void helper_free(struct helper *helper);
/*
 * Returns the read end of a pipe that is hung up whenever the helper is not running, or -1 with errno. It lets another
 * process watch the helper across restarts. The supervisor owns it. Call this once, before the loop runs, and only for
 * a helper with a listener and no extra descriptor.
 */
int helper_liveness_pipe(struct helper *helper);
pid_t helper_pid(const struct helper *helper); /* 0 = not running */
/*
 * Call this after waitpid() has returned the process with status. Schedules a restart unless helper_disable_restart()
 * was called.
 */
void helper_ended(struct helper *helper, int status);
/* Disables restarts. The running process is not affected. */
void helper_disable_restart(struct helper *helper);
/* Sends SIGKILL to the process, which is then restarted as after any other exit. */
void helper_kill(struct helper *helper);
