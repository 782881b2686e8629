/* SPDX-License-Identifier: Apache-2.0 */
/* segment_roll.h: opens new segments, and creates the default queue. */
#pragma once

#include "core/leader/rule.h"

struct segment_roll_rule {
	struct read *default_lookup; /* checks whether retired/default exists */
};

struct segment_roll_tail {
	bool pending; /* the transaction that opens the next segment is pending */
};

/* Closes the open segment and opens the next one, unless that is pending already. */
void segment_roll_queue(struct dispatcher *d, struct queue *queue);
/* Creates the queue "default" if there is no queue and that one has never been deleted. */
void segment_roll_find_default(struct dispatcher *d);
/* Adds the operations that create an open segment. */
void segment_roll_open(struct txn *txn, const char *queue, uint32_t seg);
