/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter.h: the step function of a client: it submits tasks, waits for results, writes requests about tasks, and
 * discards dead letters. libzkq and the simulator drive it.
 *
 * The caller puts EV_CALL events in and gets FX_ANSWER effects back, matched by call.id.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/job.h"
#include "core/model/plan.h"
#include "core/model/record.h"

struct submitter;

enum call_kind {
	CALL_SUBMIT, /* one answer for each task */
	CALL_WAIT,   /* one answer for each id, when its result is there */
	/*
	 * These write a request, one for all ids of the call that lie in one segment. Answers: ANSWER_REQUESTED when it
	 * is in the tree, ANSWER_RESULT if the task had ended, or ANSWER_NOTASK.
	 */
	CALL_CANCEL,
	CALL_UPDATE, /* to change waiting tasks */
	CALL_HOLD,
	CALL_SIGNAL,   /* to send a signal to those that are running */
	CALL_RELEASE,  /* also ANSWER_FREE, when it is not held */
	CALL_MIGRATE,  /* to run on one worker */
	CALL_ANYWHERE, /* to run on any worker again; also ANSWER_FREE, when it waits for no certain one */
	/* These wait until the leader has dealt with the request; ANSWER_RESULT, ANSWER_NOTASK as above. */
	CALL_CANCELLED, /* as CALL_WAIT, but ANSWER_CANCELLED where no result must be read to know that */
	/*
	 * an update: ANSWER_UPDATED, ANSWER_BUSY; ANSWER_REFUSED when the data are no valid task, so that it cannot
	 * have a time limit
	 */
	CALL_SETTLE,
	/* ANSWER_HELD, or ANSWER_FREE when somebody has released it. While the task runs there is no answer */
	CALL_HELD,
	CALL_RELEASED, /* a release, a signal, or that it may run anywhere: ANSWER_RELEASED */
	CALL_MOVED,    /* ANSWER_MOVED when that worker has the task, or it may run anywhere again */
	/*
	 * a dead letter becomes a result, discarded: ANSWER_DISCARDED; ANSWER_RESULT when it is one already;
	 * ANSWER_NOTASK
	 */
	CALL_DISCARD,
	/* Gives up the job whose JOB_BEGIN was answered with the one id, unless it is accepted. There is no answer. */
	CALL_ABANDON,
	/*
	 * the caller of call.id gave up. In the same step each task and request of the call gets its last answer:
	 * REFUSED_NOTSENT if it is certainly not in the tree, else ANSWER_UNKNOWN. Calls that only wait get none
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
	char token[TOKEN_LEN + 1];   /* PART, COMMIT: of the job */
	const struct job_part *part; /* PART */
	const uint32_t *part_segs;   /* COMMIT: the segments in the answers to the parts */
	size_t data_bytes;           /* PART: as in struct job_part, which may be gone when the reply arrives */
};

struct submit_task {
	const char *text; /* task JSON, one line; checked and measured by the caller */
	size_t len;
	int priority;
	uint64_t class_hash; /* of class_text (codec/json.h computes both) */
	const char *class_text;
	uint64_t key_hash;         /* affinity; 0 = none */
	const char *key;           /* idempotency key or NULL; such tasks are submitted one by one */
	uint64_t idempotency_hash; /* of key */
	uint64_t fingerprint;      /* as in struct rec_key */
	/* what must be so before it starts; a hold gets by and reason of the call */
	const struct condition *conditions;
	int condition_count;
	/*
	 * the dead letter whose place it takes, in the same transaction, or NULL; its record becomes a result,
	 * discarded. Such tasks are submitted one by one
	 */
	const struct rec_result *letter;
	struct job_step job;
};

/* Returns a step of a job. token, part (an index) and part_segs are used only by the steps that need them. */
struct submit_task submit_job_step(enum job_step_kind kind, const struct job_plan *plan, const char *token, int part,
    const uint32_t *part_segs);

struct call {
	enum call_kind kind;
	uint64_t id; /* the caller's own, unique */
	union {
		struct {
			const char *queue;
			const struct submit_task *tasks; /* copied during the step */
			int count;
			bool batch;              /* tasks may share a znode, also with tasks of other calls */
			const char *by, *reason; /* of holds, and of dead letters that are retried; may be NULL */
			int64_t at_wall_ms;
		} submit;
		struct {
			const struct task_id *ids; /* copied during the step */
			int count;
			const char *by, *reason; /* of requests, DISCARD */
			int priority;            /* UPDATE, SETTLE: -1 = as it is */
			int64_t time_limit_ms;   /* UPDATE, SETTLE: -1 = as it is, 0 = none */
			int64_t start_at_ms;     /* UPDATE, SETTLE: -1 = as it is, 0 = at once */
			bool no_deps;            /* UPDATE, SETTLE: remove the dependencies */
			int max_running;         /* UPDATE, SETTLE of a job: -1 = no limit, 0 = as it is */
			int signal;              /* SIGNAL */
			const char *to;          /* MIGRATE, MOVED: the worker */
			/* CANCELLED, SETTLE, HELD, RELEASED, MOVED: of each id, that of ANSWER_REQUESTED; copied */
			const char (*requests)[TOKEN_MAX + 1];
		} ids;
	};
};

enum answer_kind {
	ANSWER_SUBMITTED, /* accepted: task_id */
	ANSWER_EXISTS,    /* the key stands for a task already: task_id is that one */
	ANSWER_REFUSED,   /* definitely not accepted: code, text */
	ANSWER_UNKNOWN,   /* we cannot find out: task_id (seg as sent) to look for; text */
	ANSWER_RESULT,    /* all but SUBMIT: the result; record kind result, dead = it lies in dead/ */
	ANSWER_NOTASK,    /* all but SUBMIT: no such task, or its result was removed by retention */
	ANSWER_REQUESTED, /* the request is in the tree: request */
	ANSWER_CANCELLED, /* CANCELLED: it ended so while it waited */
	ANSWER_UPDATED,   /* SETTLE: the task is as it was to be */
	ANSWER_HELD,      /* HELD: no attempt begins before somebody releases it */
	ANSWER_FREE,      /* HELD, RELEASE, ANYWHERE: there is nothing to be released */
	ANSWER_RELEASED,  /* RELEASED */
	ANSWER_MOVED,     /* MOVED */
	ANSWER_DISCARDED, /* DISCARD */
	ANSWER_BUSY,      /* SETTLE: it is not as it was to be: a worker has it, or somebody else has changed it */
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
	REFUSED_PINNED, /* the task cannot move to another worker */
	REFUSED_KEY,    /* the idempotency key belongs to a different task */
	REFUSED_NOLETTER
}; /* NOLETTER: the dead letter is gone */

struct answer {
	enum answer_kind kind;
	uint64_t call_id;
	int index; /* of the task or id in the call */
	struct task_id task_id;
	enum refused_code code;
	const char *text; /* what happened, for people; may be NULL */
	struct rec_result result;
	bool dead;
	bool blocked;                /* UPDATED, BUSY: the task still waits for other tasks */
	char request[TOKEN_MAX + 1]; /* REQUESTED: by which the calls that wait for it find it */
};

/* Above so many ids the folders of results are watched, not each result. */
#define WAIT_WATCHES_MAX 256

/* seed: from the system's random source, as tokens must be unique among all submitters. */
struct submitter *submitter_new(uint64_t seed);
void submitter_free(struct submitter *submitter);
void submitter_step(struct submitter *submitter, const struct core_event *event, struct plan *plan);
