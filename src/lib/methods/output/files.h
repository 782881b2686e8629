/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files.h: delivers the files that a task has returned.
 */
#pragma once

#include "lib/methods/output/items.h"
#include "lib/store_client/client.h"

/*
 * Like get_task(), but uses the parameter "task" of the call if that describes this result, which saves the requests to
 * ZooKeeper. It is only the caller's claim, and gives access to nothing that a read key for the queue could not read.
 */
int files_get_task(struct zkq_call *call, const char *id, json_t **task);
/*
 * Passes the files of an ended task, which has files_bytes and a worker, to items. They are a tar archive if entries is
 * NULL, and otherwise the contents of the files at those positions in the manifest. The parameter "path" of the call
 * selects one file in place of the archive. If items has a sink, the length of either is emitted first. If items is
 * NULL, emits the entries of the manifest instead. Blocks store->call, and returns an error of returned.h, or
 * ZKQ_EINVAL after call_fail().
 */
int files_deliver(struct store_client *store, const json_t *task, const json_t *entries, struct output_items *items);
/*
 * Like files_deliver(), for a job that has ended: one tree with the files of the successful members that no later stage
 * receives, including the members that a retry has kept.
 */
int files_deliver_job(struct store_client *store, const char *id, struct output_items *items);
