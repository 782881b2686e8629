/* SPDX-License-Identifier: Apache-2.0 */
/*
 * early_call.h: the command's window of downloads (base/read_ahead.h). A call is identified by its method and the "id"
 * of its request, and must read only what a task that has ended has left. The functions take ownership of the request.
 */
#pragma once

#include "base/read_ahead.h"
#include "cli/common/call.h"

/* Announces a call that follows those announced so far. It may later be skipped or repeated. Does not block. */
void early_call_announce(const char *method, json_t *request);
/* Like cli_try(), but uses the announced call if that has delivered everything. on_item must not be NULL. */
int early_call_try(const char *method, json_t *request, zkq_json_item_fn *on_item, void *context, json_t **reply);
/* Sets the number of other calls that the command keeps running, which count toward READ_AHEAD_CALLS_MAX. */
void early_call_reserve(int calls);
/* Returns whether the output of a task that has ended is small enough to be announced. */
bool early_call_fits_output(const json_t *ended);
