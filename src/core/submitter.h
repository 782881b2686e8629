/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter.h: the step function of a client, which submits tasks, waits for results, writes requests about tasks, and
 * discards dead letters. libzkq and the simulator drive it.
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
	 * The following calls ask the leader to act on tasks, by storing one request znode for all ids that are in the
	 * same segment. The answer is ANSWER_REQUESTED once the request is stored, ANSWER_RESULT if the task has
	 * already ended, or ANSWER_NOTASK.
	 */
	CALL_CANCEL,
	CALL_UPDATE, /* change waiting tasks */
	CALL_HOLD,
	CALL_SIGNAL,   /* send a signal to running tasks */
	CALL_RELEASE,  /* release held tasks; ANSWER_FREE if a task is not held */
	CALL_MIGRATE,  /* move tasks to a given worker */
	CALL_ANYWHERE, /* undo CALL_MIGRATE; ANSWER_FREE if a task has no target worker */
	/*
	 * The following calls wait until the leader has applied a request. ANSWER_RESULT and ANSWER_NOTASK are as
	 * above.
	 */
	CALL_CANCELLED, /* like CALL_WAIT, but answers ANSWER_CANCELLED if that is known without reading the result */
	/*
	 * Wait for an update: ANSWER_UPDATED or ANSWER_BUSY. ANSWER_REFUSED means that the task's data is invalid, so
	 * its time limit cannot be set.
	 */
	CALL_SETTLE,
	/*
	 * Wait until a hold is in effect: ANSWER_HELD, or ANSWER_FREE if the task was released again. No answer comes
	 * while the task is still running.
	 */
	CALL_HELD,
	CALL_RELEASED, /* wait for a release, a signal or CALL_ANYWHERE: ANSWER_RELEASED */
	CALL_MOVED,    /* ANSWER_MOVED once the target worker has the task, or the migration was undone */
	/*
	 * Turn a dead letter into a result in state discarded: ANSWER_DISCARDED, ANSWER_RESULT if the task already has
	 * a result, or ANSWER_NOTASK.
	 */
	CALL_DISCARD,
	/*
	 * Give up submitting a job, so that the leader removes its parts; has no effect if the job was already
	 * accepted. Pass one id, the one that JOB_BEGIN returned. This call has no answer.
	 */
	CALL_ABANDON,
	/* Release the retry lock if it is still held. Pass one id, with the token of the holder. No answer. */
	CALL_UNLOCK,
	/*
	 * Abort the call with this call.id. In the same step, each of its tasks and requests gets a final answer:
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
};

#define RETRY_LOCK_TOKEN "retry0000000" /* see "lock-retry" in PROTOCOL.md */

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
	/* Start conditions of the task. A hold condition is stored with call.submit.by and call.submit.reason. */
	const struct condition *conditions;
	int condition_count;
	/*
	 * The dead letter that this task retries, or NULL. The same transaction turns it into a result in state
	 * discarded. Such tasks are submitted one by one.
	 */
	const struct rec_result *letter;
	/* The token of a holder of the retry lock, or NULL. The task is refused if that holder has lost the lock. */
	const char *lock;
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
			const char *by, *reason; /* recorded for holds and retried dead letters; may be NULL */
			int64_t at_wall_ms;
		} submit;
		struct {
			const struct task_id *ids; /* copied during the step */
			int count;
			/* user name and reason, stored in requests and in the results of DISCARD */
			const char *by, *reason;
			int priority;          /* UPDATE, SETTLE: -1 = unchanged */
			int64_t time_limit_ms; /* UPDATE, SETTLE: -1 = unchanged, 0 = no limit */
			int64_t start_at_ms;   /* UPDATE, SETTLE: -1 = unchanged, 0 = immediately */
			bool no_deps;          /* UPDATE, SETTLE: remove the dependencies */
			int max_running;       /* UPDATE, SETTLE of a job: -1 = no limit, 0 = unchanged */
			int signal;            /* SIGNAL: the signal number */
			const char *to;        /* MIGRATE, MOVED: the target worker */
			/*
			 * CANCELLED, SETTLE, HELD, RELEASED, MOVED: for each id, the request to wait for, from
			 * answer.request; copied
			 */
			const char (*requests)[TOKEN_MAX + 1];
		} ids;
	};
};

enum answer_kind {
	ANSWER_SUBMITTED, /* the task was accepted as task_id */
	ANSWER_EXISTS,    /* the idempotency key already belongs to the task task_id */
	ANSWER_REFUSED,   /* definitely not accepted; see code and text */
	ANSWER_UNKNOWN,   /* the outcome is unknown; task_id is the id as sent, and text explains */
	ANSWER_RESULT,    /* all calls but SUBMIT: the task has ended; see result and dead */
	ANSWER_NOTASK,    /* all calls but SUBMIT: no such task, or retention has removed its result */
	ANSWER_REQUESTED, /* the request is stored; see request */
	ANSWER_CANCELLED, /* CANCELLED: the task was cancelled while it was waiting */
	ANSWER_UPDATED,   /* SETTLE: the task has the requested values */
	ANSWER_HELD,      /* HELD: no attempt starts until the task is released */
	ANSWER_FREE,      /* HELD, RELEASE, ANYWHERE: the task is not held, or has no target worker */
	ANSWER_RELEASED,  /* RELEASED: the request was applied */
	ANSWER_MOVED,     /* MOVED: the migration has ended */
	ANSWER_DISCARDED, /* DISCARD: the dead letter is now a result */
	ANSWER_BUSY,      /* SETTLE: not updated, because a worker has the task or another client changed it */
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
	REFUSED_PINNED,   /* the task cannot move to another worker */
	REFUSED_KEY,      /* the idempotency key belongs to a different task, whose id is task_id */
	REFUSED_KEY_HASH, /* another idempotency key has the same hash */
	REFUSED_NOLETTER
}; /* REFUSED_NOLETTER: the dead letter no longer exists */

struct answer {
	enum answer_kind kind;
	uint64_t call_id;
	int index; /* position of the task or id in the call */
	struct task_id task_id;
	enum refused_code code;
	const char *text; /* human-readable explanation; may be NULL */
	struct rec_result result;
	/* RESULT: the result is a dead letter. */
	bool dead;
	bool blocked;                /* UPDATED, BUSY: the task still waits for other tasks */
	char request[TOKEN_MAX + 1]; /* REQUESTED: identifies the request in calls that wait for it */
};

/* A wait for more ids than this watches the parent znodes of the results instead of each result. */
#define WAIT_WATCHES_MAX 256

/* Creates a submitter. seed must come from the system's random source, because tokens must be globally unique. */
struct submitter *submitter_new(uint64_t seed);
void submitter_free(struct submitter *submitter);
/* Writes a new random token. */
void submitter_new_token(struct submitter *s, char token[TOKEN_LEN + 1]);
void submitter_step(struct submitter *submitter, const struct core_event *event, struct plan *plan);
