/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter.h: the step function of a client, which submits tasks and waits for their results.
 * libzkq and the simulator drive it.
 *
 * The caller passes in EV_CALL events and receives FX_ANSWER effects, which it matches by call.id.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/job.h"
#include "core/model/plan.h"
#include "core/model/record.h"

struct submitter;

enum call_kind {
	CALL_SUBMIT, /* submit tasks; one answer per task */
	CALL_WAIT,   /* wait for results; one answer per id, as soon as its result exists */
	/*
	 * Give up submitting a job, so that the leader removes its parts; has no effect if the job was already
	 * accepted. Pass one id, the one that JOB_BEGIN returned. This call has no answer.
	 */
	CALL_ABANDON,
	/*
	 * Abort the call with this call.id. In the same step, each of its tasks gets a final answer:
	 * REFUSED_NOTSENT if it was certainly not stored, otherwise ANSWER_UNKNOWN. Calls that only wait get no answer.
	 */
	CALL_FORGET,
};

/*
 * A job is submitted in steps, each of which is one submit_task and one transaction. The caller waits until JOB_BEGIN
 * is answered with the token of the job, then submits a JOB_PART for each part, and when all of these are accepted,
 * JOB_COMMIT. Only then is the job accepted. After any other outcome, the caller uses CALL_ABANDON; the leader then
 * removes the parts, as it does if the session ends.
 */
enum job_step_kind {
	JOB_NONE, /* an ordinary task */
	JOB_BEGIN,
	JOB_PART,
	JOB_COMMIT,
};

/* The pointers are borrowed until the step is answered. */
struct job_step {
	enum job_step_kind kind;
	const struct job_plan *plan;
	char token[TOKEN_LEN + 1];   /* PART, COMMIT: token of the job */
	const struct job_part *part; /* PART: the members to create */
	const uint32_t *part_segs;   /* COMMIT: for each part, the segment number from the answer to its JOB_PART */
	size_t data_bytes; /* PART: copy of part->data_bytes, because the part may be freed before the reply arrives */
	int64_t first_block; /* PART: likewise, of part->blocks[0].first; -1 if it has no block */
};

struct submit_task {
	const char *text; /* the task as one line of JSON; the caller has validated its contents and size */
	size_t len;
	int priority;
	uint64_t class_hash; /* hash of class_text (codec/json.h computes both) */
	const char *class_text;
	uint64_t key_hash;         /* hash of the affinity key; 0 = none */
	const char *key;           /* idempotency key or NULL; such tasks are submitted one by one */
	uint64_t idempotency_hash; /* hash of key */
	uint64_t fingerprint;      /* hash of the task, to detect reuse of the key for another task (struct rec_key) */
	bool key_is_derived;       /* the key is that of a retry or a backfill (struct rec_key) */
	/* Start conditions of the task. A hold condition is stored with call.submit.by and call.submit.reason. */
	const struct condition *conditions;
	int condition_count;
	/*
	 * The task or job that this one retries; token "" = none. The same transaction gives its result LABEL_RETRIED.
	 * Requires a key.
	 */
	struct task_id replaces;
	/*
	 * A second, derived idempotency key, which the same transaction creates; NULL = none. If it exists, the task is
	 * refused. See "Stored jobs" in PROTOCOL.md.
	 */
	const char *guard_key;
	uint64_t guard_hash; /* hash of guard_key */
	struct job_step job;
};

/*
 * Returns the submit_task for one step of submitting a job. token is the job's token (JOB_PART, JOB_COMMIT), part is an
 * index into plan->parts (JOB_PART), and part_segs is as in struct job_step (JOB_COMMIT).
 */
struct submit_task submit_job_step(enum job_step_kind kind, const struct job_plan *plan, const char *token, int part,
    const uint32_t *part_segs);

struct call {
	enum call_kind kind;
	uint64_t id; /* chosen by the caller; must be unique */
	union {
		struct {
			const char *queue;
			const struct submit_task *tasks; /* copied during the step */
			int count;
			bool batch;              /* tasks may share a znode, also with tasks of other calls */
			const char *by, *reason; /* recorded for holds; may be NULL */
			int64_t at_wall_ms;
		} submit;
		struct {
			const struct task_id *ids; /* copied during the step */
			int count;
		} ids;
	};
};

enum answer_kind {
	ANSWER_SUBMITTED, /* the task was accepted as task_id */
	ANSWER_EXISTS,    /* the idempotency key already belongs to the task task_id */
	ANSWER_REFUSED,   /* definitely not accepted; see code and text */
	ANSWER_UNKNOWN,   /* the outcome is unknown; task_id is the id as sent, and text explains */
	ANSWER_RESULT,    /* WAIT: the task has ended; see result */
	ANSWER_NOTASK,    /* WAIT: no such task, or retention has removed its result */
};

enum refused_code {
	REFUSED_NONE,
	REFUSED_NOQUEUE,
	REFUSED_FULL,
	REFUSED_NOAUTH,
	REFUSED_SIZE,
	REFUSED_CLASSES,
	REFUSED_NOTREE,
	REFUSED_QUOTA,
	REFUSED_OTHER,
	REFUSED_NOTSENT,
	REFUSED_KEY,      /* the idempotency key belongs to a different task, whose id is task_id */
	REFUSED_KEY_HASH, /* another idempotency key has the same hash */
};

struct answer {
	enum answer_kind kind;
	uint64_t call_id;
	int index; /* position of the task or id in the call */
	struct task_id task_id;
	enum refused_code code;
	const char *text; /* human-readable explanation; may be NULL */
	struct rec_result result;
};

/* A wait for more ids than this watches the parent znodes of the results instead of each result. */
#define WAIT_WATCHES_MAX 256

/* Creates a submitter. seed must come from the system's random source, because tokens must be globally unique. */
struct submitter *submitter_new(uint64_t seed);
void submitter_free(struct submitter *submitter);
/* Writes a new random token. */
void submitter_new_token(struct submitter *s, char token[TOKEN_LEN + 1]);
void submitter_step(struct submitter *submitter, const struct core_event *event, struct plan *plan);
