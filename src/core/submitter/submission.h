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
	bool in_batch;  /* the payload is in a batch znode of the current group */
	bool forgotten; /* the caller gave up and has its answer; must not be sent again */
	const char *text;
	size_t len;
	int priority;
	uint64_t class_hash, key_hash, idempotency_hash, fingerprint;
	const char *class_text, *key;
	struct condition *conditions;
	int condition_count;
	struct rec_result *dead_letter; /* dead letter that this task replaces, or NULL */
	bool no_result;                 /* keep no result for the dead letter: retention has removed done/<seg> */
	struct job_step job;
	char token[TOKEN_MAX + 1]; /* for a JOB_PART, the token of its first member */
};

/* A submit call. The submission owns its items and their strings. */
struct submission {
	struct submission *next;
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
