/* SPDX-License-Identifier: Apache-2.0 */
/*
 * staging.h: provides the files of an attempt that is UNPACKING. A transfer unpacks those that are part of the task.
 * If there are others, the stager downloads and verifies them, and streams them to the same transfer:
 *
 *     store ──▶ stager (download.c) ◀──▶ cache
 *                  └── socket ──▶ transfer ──▶ the scratch directory, and the file for standard input
 *
 * The input is complete only if both have succeeded. The functions and the callback run in the runner's loop.
 */
#pragma once

#include "workerd/root/runner/attempt/attempt.h"

enum staging_event {
	STAGING_MESSAGE, /* attempt->message has changed */
	STAGING_DONE,
	STAGING_FAILED, /* the attempt's outcome has been set */
};

typedef void staging_callback(struct attempt *attempt, enum staging_event event);

/* Returns whether the task needs the stager. */
bool staging_is_needed(const struct task_spec *spec);
/* Returns whether the attempt lacks any files, which is not the case if its reused directory has them all. */
bool staging_has_work(const struct attempt *attempt);
/* Returns whether the task's standard input comes from the store. */
bool staging_has_stdin(const struct task_spec *spec);
/* Sets attempt->staging, or returns false after setting the outcome. umask applies to the files. */
bool staging_start(struct attempt *attempt, mode_t umask, staging_callback *on_event);
/* Call this once per second. */
void staging_poll(struct staging *staging);
/* Stops and frees attempt->staging, if any, without a callback. This precedes STAGING_DONE and STAGING_FAILED. */
void staging_end(struct attempt *attempt);
