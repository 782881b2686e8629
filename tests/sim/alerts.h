/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alerts.h: a reference for when a target gets a message. It is built from results, labels and schedules. The creation
 * of a marker shows that a failure is reported; hooks.c checks that an event comes with it.
 *
 * 1. The first failure of a schedule is reported. A later one is reported if, and only if, the schedule was changed or
 *    a failure was dismissed since the last report, or it has another cause and no new cause was reported for an hour.
 * 2. The messages of one leader to one target are at least 2, 8, 32, 128, 512 and then 900 seconds apart, however full
 *    the digest is. The sequence begins again after a minute in which a message would have been allowed.
 */
#ifndef ZKQ_SIM_ALERTS_H
#define ZKQ_SIM_ALERTS_H

#include "cluster.h"

/* Call it after each transaction. The state is in cluster->alert_facts. */
void alerts_txn(struct cluster *cluster, const struct txn *txn);
void alerts_free(struct cluster *cluster);

#endif
