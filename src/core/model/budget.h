/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.h: how much of the memory budget (--tree-memory) a queue may still use. The leader applies these rules to its
 * own estimates, and a client to those that the leader has published. See "The memory budget" in PROTOCOL.md.
 *
 * All sizes are bytes of a ZooKeeper server's heap: ZNODE_BYTES for each znode, plus its data.
 */
#pragma once

#include "core/model/job.h"

/* The budget from the point of view of one queue. */
struct budget {
	int64_t limit;         /* for the whole tree; greater than 0 */
	int queue_count;       /* at least 1 */
	int64_t all[ACCOUNTS]; /* the use of all queues, including this one */
	int64_t own[ACCOUNTS];
	int64_t lost_ms; /* as in struct rec_usage */
};

/* Returns the view of the named queue. If no leader has published a record, pass one of zeros. */
struct budget budget_of_queue(const struct rec_budget *record, const char *queue);
/* Returns the use of all accounts of all queues. */
int64_t budget_committed(const struct budget *budget);
/* Returns how much the queue may add to an account. The result is negative if the account is overdrawn. */
int64_t budget_room(const struct budget *budget, enum account account);
/* Returns the room for jobs that users submit, which is smaller than that for schedules and single tasks. */
int64_t budget_job_room(const struct budget *budget);
/* Returns the size of the largest job that the budget ever admits. */
int64_t budget_job_limit(const struct budget *budget);
/* Returns the memory that the results of all queues may use while the rest of the tree takes other_bytes. */
int64_t budget_history_room(int64_t limit, int64_t other_bytes);
/* Rounds an estimate down to two significant digits, for a message. */
int64_t budget_round_count(int64_t count);

/* Returns the memory that is reserved for a job, including a typical result for each member. */
int64_t budget_job_bytes(const struct job_plan *job);
/* Returns NULL, or a message in arena if the job is too large even for an empty queue. */
const char *budget_check_job_size(struct arena *arena, const struct budget *budget, const struct job_plan *job);
/* Returns NULL, or a message in arena if the queue has no room for the job now. */
const char *budget_check_job_room(struct arena *arena, const struct budget *budget, const struct job_plan *job);

/* Returns ACCOUNT_RANDOM_KEYS for an idempotency key that a client has generated, and otherwise ACCOUNT_KEYS. */
enum account budget_key_account(const char *key);
/* Returns NULL, or a static message if the queue accepts no new keys of this account. */
const char *budget_check_key_room(const struct budget *budget, enum account account);
