/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submission.h: one CALL_SUBMIT, and the tasks of it that have no answer yet.
 */
#pragma once

#include "core/submitter/state.h"

/* One task on its way into the tree. */
struct item {
	struct item *next;
	struct submission *owner;
	int index;      /* in the call */
	bool batch;     /* its payload may go to a batch znode, with others */
	bool in_batch;  /* it does, in the present group */
	bool forgotten; /* answered already; must not be sent again */
	const char *text;
	size_t len;
	int priority;
	uint64_t class_hash, key_hash, idempotency_hash, fingerprint;
	const char *class_text, *key;
	struct condition *conditions;
	int condition_count;
	struct rec_result *dead_letter; /* that it takes the place of, or NULL */
	bool no_result;                 /* nothing is kept of that: the folder for its result is gone, by retention */
	struct job_step job;
	char token[TOKEN_MAX + 1]; /* of a JOB_PART: that of its first member */
};

/* Owns its items and their strings. */
struct submission {
	struct submission *next;
	uint64_t call_id;
	const char *queue, *by, *reason;
	int64_t at_wall_ms;
	struct item *items;
	int open; /* items without an answer */
	struct arena arena;
};

/* Copies the call. */
struct submission *submission_new(struct submitter *s, const struct call *call);
/* Answers, unless the caller gave up, and ends the item. With its last item the submission is freed.
 * seg: where the task went, or was sent to; code and text: of a refusal. */
void submission_answer(struct submitter *s, struct item *item, enum answer_kind kind, uint32_t seg,
    enum refused_code code, const char *text, struct plan *plan);
void submission_free(struct submission *submission);
