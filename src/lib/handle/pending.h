/* SPDX-License-Identifier: Apache-2.0 */
/*
 * call.h: calls to the submitter (core/submitter.h): submit, wait, cancel ... Each promises one answer for each of its
 * tasks or ids.
 */
#pragma once

#include "core/submitter.h"
#include "lib/handle/handle.h"

struct pending_call {
	struct pending_call *next;
	struct call call;
	struct arena arena; /* tasks or ids, index, answered */
	int count;          /* answers promised */
	int left;           /* not given yet */
	bool *answered;     /* [count] */
	int *index;         /* of the call's tasks or ids: the caller's index; NULL = the same */
	int *refused;       /* [count] error known beforehand, or NULL */
	/* Who gets the answers: one of the three. */
	zkq_submit_fn *on_submit;
	zkq_info_fn *on_info; /* of results */
	/* As they are. answer is NULL when the handle ends or memory runs out: error says how. */
	void (*on_answer)(void *context, int index, int error, const struct answer *answer);
	void *context;
};

/* A call with room for count answers, to be filled in; NULL when memory runs out. */
struct pending_call *pending_make(enum call_kind kind, int count);
void pending_free(struct pending_call *pending);
/* Parses the ids that it is about; malformed ones will be answered with ZKQ_EINVAL. ZKQ_OK or ZKQ_ENOMEM. */
int pending_set_ids(struct pending_call *pending, const char *const *ids, int count);
/* Takes the call over: the next zkq_dispatch() begins it, and it is freed after its last answer. Returns its number. */
uint64_t pending_begin(struct zkq *handle, struct pending_call *pending);
/*
 * Gives the call up. What is still owed of a submit comes in here: nothing was sent, or unknown; of others nothing
 * comes.
 */
void pending_forget(struct zkq *handle, uint64_t call_id);

/* For loop.c and open.c. */
void pending_work(struct zkq *handle); /* begins those that were taken over */
void pending_answer(struct zkq *handle, const struct answer *answer);
/*
 * Nothing that is under way can be trusted to end: memory ran out in the middle of a step (error: ZKQ_ENOMEM), or the
 * tree has another format (ZKQ_EFORMAT). Everybody is told, and nothing more is begun.
 */
void pending_fail_all(struct zkq *handle, int error);
void pending_end_all(struct zkq *handle);
