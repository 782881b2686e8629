/* SPDX-License-Identifier: Apache-2.0 */
/*
 * early_call.h: the command's window of downloads (base/read_ahead.h). A call is identified by its method, which
 * must be a constant, and the "id" or "sha256" of its request. It must read only what no longer changes. Its items are
 * kept in memory; if they are too large, the command makes the call itself, and streams them.
 */
#pragma once

#include "base/read_ahead.h"
#include "cli/common/call.h"

#define EARLY_DATA_MAX \
	(1 << 20) /* do not announce more bytes of items in one call; their transfer hides a round trip */

/*
 * Announces a call that follows those announced so far, and takes ownership of request. The call may later be skipped
 * or repeated. Does not block.
 */
void early_call_announce(const char *method, json_t *request);
/*
 * Waits for an announced call, passes its items to on_item, and returns its reply, which is valid until the next one is
 * taken. Returns NULL unless the call has delivered everything.
 */
json_t *early_call_take(const char *method, const json_t *request, zkq_json_item_fn *on_item, void *context);
/* Like cli_try(), but tries early_call_take() first. */
int early_call_try(const char *method, json_t *request, zkq_json_item_fn *on_item, void *context, json_t **reply);
/* Sets the number of other calls that the command keeps running, which count toward READ_AHEAD_CALLS_MAX. */
void early_call_reserve(int calls);
/* Returns whether the output of a task that has ended is small enough to be announced. */
bool early_call_fits_output(const json_t *ended);
