/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager_client.h: runs methods in the stager (stager.h), which is started by the first call. The functions and the
 * callbacks run in the runner's loop, and never block.
 */
#pragma once

#include <sys/types.h>

#include "base/members.h"

struct event_base;
struct stager_call;
struct store_access;

struct stager_request {
	const char *method; /* the name of a method in stager.c */
	json_t *params;     /* stager_call_start() takes ownership */
	int fd;             /* a descriptor for stager_files.passed_fd, which the call closes; 0 = none */
	/* Receives each item of call_emit(), and must not cancel the call. May be NULL. */
	void (*on_item)(void *context, const json_t *item);
	/*
	 * Receives the method's error (zkq.h) and its message, or ZKQ_OK and "". The error is ZKQ_ESYSTEM if the stager
	 * has died, or has hung and was killed. The call must not be used afterwards.
	 */
	void (*on_done)(void *context, int error, const char *message);
	void *context;
};

/* Call this once, before the other functions. directory_fd is the state directory. For arguments, see helper.h. */
void stager_client_begin(struct event_base *base, int directory_fd, char **(*arguments)(void *context, int *count));
/* Applies MSG_STORE. A stager that has other servers or access keys is restarted. */
void stager_client_configure(const struct store_access *access);
/* Returns whether the cluster has a store, which may be down. */
bool stager_client_has_store(void);
/* Returns the pid of the stager, or 0. */
pid_t stager_client_pid(void);
/* Call this when that process has been reaped; status is that of wait(2). */
void stager_client_reaped(int status);
/* Cancels all calls, and kills the stager. */
void stager_client_end(void);

/* Starts a call, which occupies a descriptor until it ends. Returns NULL with errno if there is none. */
struct stager_call *stager_call_start(const struct stager_request *request);
/* Cancels a call, without any further callback. call may be NULL. */
void stager_call_cancel(struct stager_call *call);
