/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submission.h: the submitter's copy of one CALL_SUBMIT, kept until each of its tasks has been answered.
 */
#pragma once

#include "core/submitter/state.h"

/* A task that is being submitted. */
struct item {
	struct item *next;
	struct submission *owner;
	int index;      /* position in the call */
	bool batch;     /* the payload may share a batch znode with other tasks */
	bool in_batch;  /* the payload shares a batch znode with other tasks of its submit transaction */
	bool forgotten; /* the caller has given up and has been answered, so the task must not be sent again */
	const char *text;
	size_t len;
	int priority;
	uint64_t class_hash, key_hash, idempotency_hash, guard_hash, fingerprint;
	const char *class_text, *key, *guard_key;
	bool key_is_derived;
	struct condition *conditions;
	int condition_count;
	struct task_id replaces; /* as in struct submit_task; cleared if retention has removed its done/<seg> */
	struct job_step job;
	char token[TOKEN_MAX + 1]; /* last part of the task's id; for a JOB_PART, that of its first task */
};

/* A submit call. The submission owns its items and their strings. */
struct submission {
	struct submission *prev, *next;
	uint64_t call_id;
	const char *queue, *by, *reason;
	int64_t at_wall_ms;
	struct item *items;
	int open; /* number of items without an answer */
	struct arena arena;
};

/* Copies the call and adds the new submission to s, which owns it. */
struct submission *submission_new(struct submitter *s, const struct call *call);
/*
 * Finishes the item, and answers it unless the caller has given up. Finishing the last item frees the submission. seg
 * is the segment that the task was stored in or sent to; code and text describe a refusal.
 */
void submission_answer(struct submitter *s, struct item *item, enum answer_kind kind, uint32_t seg,
    enum refused_code code, const char *text, struct plan *plan);
void submission_free(struct submission *submission);
/*
 * Returns the room that an item needs in the published memory budget: for its idempotency key, or for the whole job
 * that it begins. Other items need none, because only the flag of a full queue stops them.
 */
int64_t submission_budget_bytes(const struct item *item);
