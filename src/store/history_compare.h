/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_compare.h: notices that files of a history are missing, or that ZooKeeper is older than the last comparison
 * by version 1.2, which has no heartbeat. See "The comparison" in PROTOCOL.md.
 */
#pragma once

#include "lib/api/daemon.h"
#include "store/backend.h"

#define HISTORY_COMPARED_DIRECTORY "compared/" /* in a space; version 1.2 names an object there after its comparison */

/* Runs a function on another thread, while the call waits. Returns ZKQ_OK, or an error of the call. */
typedef int backend_run_fn(struct zkq_call *call, enum backend_status (*function)(void));

/*
 * Compares the history of a space with its queue's record in ZooKeeper. If they disagree, it publishes the loss, and
 * makes the archiver record the remaining results again. Does nothing unless the queue has a history in this backend.
 *
 * Returns ZKQ_OK, ZKQ_EBUSY if other activity has kept the comparison from being complete, so that it should be
 * repeated soon, or an error of the call. Runs on the thread of the event loop, and only in one call at a time.
 */
int history_compare(struct zkq_call *call, const char *space, const char *backend_id, backend_run_fn *run);
