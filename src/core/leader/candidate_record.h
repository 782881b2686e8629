/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidate_record.h: publishes facts that only the leader knows, as the data of its election znode (its "candidate").
 */
#pragma once

#include "core/leader/rule.h"

/* Queues whose shares are published. Every client reads the record, which these keep below 25 kB. */
#define PUBLISHED_SHARES_MAX 200

struct candidate_record_rule {
	bool writing;         /* the transaction is pending */
	bool short_form;      /* a ZooKeeper quota rejected a write, so the leader's additional facts are left out */
	int64_t retry_ms;     /* after a failure, the record is not written before this time */
	int64_t known_at_ms;  /* frequently changing facts (tree.known_due) cause no write before this time */
	int64_t heartbeat_ms; /* the record is written at this time even if nothing has changed */
	int64_t shares_at_ms; /* the shares are not computed again before this time */
	struct rec_share shares[PUBLISHED_SHARES_MAX];
	int share_count;
};

/* Writes the record if that is due. */
void candidate_record_run(struct dispatcher *d);
/* Keeps the shares in the record current while queues compete. Call it after assign_run(). */
void candidate_record_update_shares(struct dispatcher *d);
/*
 * Returns the part of the record that every dispatcher publishes, whether or not it is the leader. Its strings belong
 * to d.
 */
struct rec_candidate candidate_record_own(const struct dispatcher *d);
