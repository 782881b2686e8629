/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.h: combines what a schedule has stored with the members of call->request. The functions do not block.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * For schedule.set: adds the earlier options in the record stored to the request, and its task or job unless the
 * request has one. Adds "kept_fields" to the reply.
 */
void merge_definition(struct zkq_call *call, const json_t *stored);
/* For schedule.run: adds "env" and "args" to a task. Returns ZKQ_OK, or an error with a message in call->error. */
int merge_run_options(struct zkq_call *call, json_t *task);
/* Like merge_run_options(), for the arguments of an earlier run of the named schedule, which may be NULL. */
int merge_run_arguments(struct zkq_call *call, const char *name, json_t *task, const json_t *args);
