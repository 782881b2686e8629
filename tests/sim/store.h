/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h: an imitation of zkq-store, as far as the leader can see it. It announces itself below "store", and publishes
 * the mark of a queue some time after each request for a pass. It writes no file: a result has a record if a completed
 * pass has covered it. See "The history of results" and "Spilling" in PROTOCOL.md.
 */
#pragma once

#include "cluster.h"

enum store_state {
	STORE_STOPPED,
	STORE_RUNNING,
	STORE_OLD,  /* it runs version 1.2, which records only queues with a history */
	STORE_HUNG, /* it is announced, but completes no pass */
};

struct store;

/* Returns a stopped store that has never run. Free it only when the cluster will not run any more. */
struct store *store_new(struct cluster *cluster);
void store_free(struct store *store);
/* A change abandons the passes that are in progress. */
void store_set_state(struct store *store, enum store_state state);
/* Sets the duration of later passes; the default is 100 ms. */
void store_set_delay(struct store *store, int64_t delay_ms);
/* Returns the zxid up to which the results of the queue have records. */
int64_t store_recorded_zxid(const struct store *store, const char *queue);
/* Returns the number of completed passes of all queues. */
int store_count_passes(const struct store *store);
/*
 * Returns for how long the store has been able to record a queue with this setting, less the duration of a pass.
 * The result is negative if it cannot do so now.
 */
int64_t store_ready_ms(const struct store *store, struct keep_history setting);
/* Overwrites the published mark, even with a false one. The store publishes its own again after its next pass. */
void store_publish_mark(struct store *store, const char *queue, struct archive_mark mark);
