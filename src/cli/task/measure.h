/* SPDX-License-Identifier: Apache-2.0 */
/*
 * measure.h: asks the workers what running tasks are using, for "zkq show".
 */
#pragma once

#include "base/members.h"

/* The state of the requests of one command. Initialize it with zeros, and free it with measure_free(). */
struct measurer {
	json_t *failed_workers; /* the names of the workers that are not asked again, as keys; NULL = none */
	int64_t failed_ms;      /* the time that has been spent on failed requests */
	bool unavailable;       /* the method has failed, so it is not called again */
};

/* Returns whether the object of task.get describes a single task that its worker has started, and that is live. */
bool measure_applies(const json_t *task);
/*
 * Adds the member "process" to such a task. It is an empty object if the worker cannot be asked, which is no error.
 * This calls a method, so it must not be used in a callback, and it invalidates the reply of an earlier call.
 */
void measure_task(struct measurer *measurer, json_t *task);
void measure_free(struct measurer *measurer);
