/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run.h: the manual runs and backfills of schedule.run.
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Submits the runs that the request of the call selects, and describes them in its reply. Returns ZKQ_ENOENT if there
 * is no valid schedule; after any other error of its own, call->error has the message.
 */
int submit_runs(struct zkq_call *call, const char *queue, const char *name);
