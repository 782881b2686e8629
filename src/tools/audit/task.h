/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task.h: what is known of a task, and of its claims.
 */
#pragma once

#include "tools/audit/queue.h"
#include "tools/audit/step.h"

enum before {
	BEFORE_NOTHING,
	BEFORE_LOST,
	BEFORE_RETRIED,
	BEFORE_SNOOZED,
	BEFORE_RETURNED,
	BEFORE_HAND
};

struct task {
	struct task_id key;
	struct task_name name;
	uint8_t in_tasks; /* znodes below tasks/ */
	bool done, dead;
	bool known;   /* false = it may have been there before the log began */
	bool born;    /* its creation was seen */
	bool by_hand; /* a person changed it: not judged any more */
	bool removed; /* as it should be: by retention, with its queue, or discarded */
	bool lost_told;
	struct task_condition *conditions;
	bool saw_failure; /* one of its after-fail tasks has failed, or may have */
	bool no_deps;     /* a request asked to remove its dependencies */
	bool end_asked;   /* a request asked to cancel it */
	bool held_now;    /* by the leader, in this transaction */
	bool hold_wanted; /* its retry record asks for it */
	bool requested;   /* something was asked for, or it had a condition: its place in the order is not known */
	int64_t asked_ms; /* since when the request with its name is there; 0 = there is none */
	uint8_t results, letters;
	bool in_job;               /* it is the entry or a member of a job, which decides when it may start */
	bool final;                /* it is a final member */
	bool takes_place;          /* it counts towards the max-running limit of its job */
	uint8_t marked_now;        /* the state in a mark that this transaction creates for it, or 0 */
	enum before before;        /* how the last claim ended */
	bool made_now, unmade_now; /* in this transaction */
	bool writes;               /* the history says that it writes to the ledger */
	bool retry_there, runs_known;
	uint32_t runs;                          /* that the retry record tells */
	int64_t retry_ms, retry_zxid, delay_ms; /* of the record: written at, delay; 0 = none */
	uint32_t claims_ever, revoked, returned, failures, snoozes;
	struct fence last_fence;
	struct claim *claims;
	char state[12]; /* of its result */
	int64_t created_zxid, created_ms, claimed_ms, ended_ms, ended_zxid;
	int64_t waiting_ms;        /* since when it could be assigned; 0 = it cannot */
	struct evidence *evidence; /* of the ledger */
	struct waiters *waiters;   /* it waits among them for its first claim */
	struct task *next_waiter, *previous_waiter;
	int64_t overtaken_ms; /* when a later task was assigned before it */
	struct task *next;    /* of its segment */
	struct task *touched; /* the next one of this transaction */
	bool is_touched;
	UT_hash_handle hh;
};

struct claim {
	char *path; /* as if it had a znode of its own */
	struct task *task;
	int32_t version;     /* 1 or more = marked as started */
	struct range *range; /* its znode, when that claims others, too */
	struct claim *next;  /* of the same task */
	UT_hash_handle hh;
};

/* NULL = it is not known. */
struct task *task_find(const struct audit *audit, const char *queue, uint32_t seg, const char *token);
/* Finds it, or makes it known. It is judged when the whole transaction was seen. */
struct task *task_touch(struct audit *audit, const struct node *node);
/* Its id, in a static buffer that the next call overwrites. */
const char *audit_task_words(const struct task *task);
/* The claim with that path; NULL = there is none. */
struct claim *task_claim(const struct audit *audit, const char *path);
/* How it may run. Of a class that was made before the log began it is not known: then the mode that allows most. */
enum mode task_mode(const struct audit *audit, const struct task *task);
/* Whether its claim must be able to carry the mark that it was started. */
bool task_is_marked(const struct audit *audit, const struct task *task);
/* Where it is: "waiting", "running", "done", "dead", "removed", "lost", "by hand". */
const char *task_place(const struct task *task);
