/* SPDX-License-Identifier: Apache-2.0 */
/* candidate_record.h: publishes what only the leader knows in its candidate znode. */
#pragma once

#include "core/leader/rule.h"

struct candidate_record_rule {
	bool writing;         /* the transaction is pending */
	bool short_form;      /* a quota does not allow a record longer than the first one */
	int64_t retry_ms;     /* after a failure, the record is not written before this time */
	int64_t known_at_ms;  /* tree.known_due does not cause a write before this time */
	int64_t heartbeat_ms; /* the record is written at this time even if nothing has changed */
	struct announced_reservation {
		char worker[WORKER_NAME_MAX + 1 + INC_MAX + 1];
		struct task_id task;
		bool cleared;     /* other tasks are being preempted for it */
	} reserved[RESERVED_MAX]; /* the reservations of the last round */
	int reserved_count;
};

/* Writes the record if that is due. */
void candidate_record_run(struct dispatcher *d);
/* Saves the reservations of the placement round that has just ended, and schedules a write if they have changed. */
void candidate_record_reserved(struct dispatcher *d);
/* Returns the part of the record that every candidate has. Its strings belong to d. */
struct rec_candidate candidate_record_own(const struct dispatcher *d);
