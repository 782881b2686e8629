/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.h: the audit's state of each task and of its claims.
 */
#pragma once

#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/step.h"

struct task {
	struct task_id key;
	struct task_name name;
	uint8_t in_tasks; /* number of its znodes below tasks/ */
	bool done;
	bool known;   /* false = it may have existed before the log began */
	bool born;    /* the task's creation is in the log */
	bool by_hand; /* an operator changed it, so it is no longer checked */
	bool removed; /* removed legitimately: by retention, or with its queue */
	bool loss_reported;
	struct task_condition *conditions;
	bool saw_failure; /* an after-fail dependency has failed, or may have */
	bool no_deps;     /* a request asked to remove its dependencies */
	bool end_asked;   /* a request asked to cancel it */
	bool held_now;    /* the leader put it on hold in this transaction */
	bool hold_wanted; /* the task's retry record asks for a hold */
	bool requested;   /* the task had a request or a condition, so its assignment order is not checked */
	int64_t asked_ms; /* when the request znode named after this task was written; 0 = there is none */
	uint8_t results;
	bool in_job;            /* the task is the entry or a member of a job, which controls its start */
	bool final;             /* the task is a final member of a job, which runs after the others in any case */
	bool counts_as_running; /* the task counts towards the max-running limit of its job */
	/* the end state in the mark znode that this transaction creates for this job member, or 0 */
	uint8_t marked_now;
	bool marked_unneeded;             /* this transaction also creates the mark "unneeded" for it */
	bool just_created, just_deleted;  /* the task's znode was created or deleted in this transaction */
	bool writes;                      /* according to the history, it writes to the ledger */
	bool asked_once, asked_exclusive; /* the mode that the history shows for its submission */
	bool has_retry_record, runs_known;
	uint32_t runs;                          /* number of attempts in the retry record */
	int64_t retry_ms, retry_zxid, delay_ms; /* when the retry record was written, and its delay; 0 = none */
	uint32_t claims_ever;
	struct fence last_fence;
	struct claim *claims;
	char state[12]; /* state in its result */
	int64_t created_zxid, created_ms, ended_ms, ended_zxid;
	int64_t waiting_ms;        /* since when it has been assignable; 0 = it is not */
	struct evidence *evidence; /* data for the comparison with the ledger */
	struct waiters *waiters;   /* list in which it waits for its first claim, or NULL */
	struct task *next_waiter, *previous_waiter;
	int64_t overtaken_ms; /* when a later task was assigned before it */
	struct task *next;    /* next task of the same segment */
	struct task *touched; /* next task affected by this transaction */
	bool is_touched;
	UT_hash_handle hh;
};

struct claim {
	char *path; /* path that the claim would have as a znode of its own */
	struct task *task;
	int32_t version;     /* 1 or more = marked as started */
	struct range *range; /* the range znode that holds this claim, or NULL */
	struct claim *next;  /* next claim of the same task */
	UT_hash_handle hh;
};

/* Returns NULL if the task is unknown. */
struct task *task_find(const struct audit *audit, const char *queue, uint32_t seg, const char *token);
/* Returns the task of node, created on first use, and schedules it for the checks at the end of the transaction. */
struct task *task_touch(struct audit *audit, const struct node *node);
/* Returns the task's id in a static buffer that the next call overwrites. */
const char *audit_task_id(const struct task *task);
/* Returns the claim with that path, or NULL. */
struct claim *task_claim(const struct audit *audit, const char *path);
/* Returns the task's execution mode. If its class predates the log, returns the most permissive mode. */
enum mode task_mode(const struct audit *audit, const struct task *task);
/* Returns true if the task's claim must be marked when the task starts. */
bool task_is_marked(const struct audit *audit, const struct task *task);
