/* SPDX-License-Identifier: Apache-2.0 */
/* Ends a task as a rule of the leader would. This is a separate file because the tests use a different struct tree. */
#pragma once

#include "core/dispatcher.h"
#include "core/model/record.h"

/* Between two steps. The task is in segment 0 of the queue "default". */
void end_task(struct dispatcher *d, const char *token, enum task_state state, const char *reason);
