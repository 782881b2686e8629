/* SPDX-License-Identifier: Apache-2.0 */
/*
 * former_queues.h: the spaces whose queues have been removed, or lost in a restore of ZooKeeper. The store publishes
 * them for "zkq usage", because the tree has no trace of a lost queue, and only the admin key can list removed ones.
 */
#pragma once

#include "lib/api/daemon.h"

/*
 * Updates the member "former_queues" of record, the data of the znode "store". spaces and live are sets: objects whose
 * keys are spaces. Each of spaces that is not in live is looked up in ZooKeeper, and moves to the record if no queue
 * owns it. Those in live leave the record, and are added to spaces. Runs in a call, and returns an error of it.
 */
int former_queues_update(struct zkq_call *call, json_t *record, json_t *spaces, json_t *live);
