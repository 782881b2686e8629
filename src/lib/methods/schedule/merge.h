/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.h: combines the stored task or job of a schedule with the members of call->request. The functions may block,
 * and return ZKQ_OK, or an error with a message in call->error.
 */
#pragma once

#include "lib/handle/call.h"

/* For schedule.set with "keep": completes the task or job of the request from stored, a record that it may modify. */
int merge_definition(struct zkq_call *call, const char *queue, json_t *stored);
/* For schedule.run: adds "env" and "args" to a task. */
int merge_run_options(struct zkq_call *call, const char *queue, json_t *task);
