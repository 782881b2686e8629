/* SPDX-License-Identifier: Apache-2.0 */
/*
 * background.h: the processes that remain in the session of a task after its main process has succeeded, such as the
 * command of a process substitution. They still do the task's work, unlike an agent, which creates its own session.
 */
#pragma once

#include "workerd/root/runner/attempt/attempt.h"

/* Returns for how many seconds a successful task waits for these processes: 0 = not at all, INT_MAX = without limit. */
int background_wait_seconds(const struct task_spec *spec);
/* Returns whether one of count children of the runner is in the attempt's session. A zombie counts. Does not block. */
bool background_is_among(const struct attempt *attempt, const pid_t *children, int count);
/* Returns the names of a few of these processes, such as "bash, xz", as UTF-8 without secrets. The caller frees it. */
char *background_list_names(const struct attempt *attempt);
