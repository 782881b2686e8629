/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submission.h: passes work to the submitter (core/submitter.h), which implements the client side of the protocol:
 * submitting tasks and waiting for their results.
 */
#pragma once

#include <uthash.h>

#include "core/submitter.h"
#include "lib/handle/call.h"

/* The answer is valid until the function returns. The function must not start or stop a submission. */
typedef void answer_fn(void *context, const struct answer *answer);

struct submission {
	struct zkq_call *call;
	int unanswered; /* the number of tasks or ids that have no answer yet */
	answer_fn *on_answer;
	void *context;
	uint64_t id;
	UT_hash_handle hh;
};

/*
 * Starts the work, which is copied. on_answer is called once for each of its tasks or ids, and each answer wakes the
 * call. The submission must stay at its address until submission_stop(). Does not block.
 */
void submission_start(struct zkq_call *call, struct submission *submission, struct call work, answer_fn *on_answer,
    void *context);
/*
 * Abandons the unanswered part of the work. Submits then get their last answer, REFUSED_NOTSENT or
 * ANSWER_UNKNOWN. Work that only waits gets none. Does nothing for a zeroed struct.
 */
void submission_stop(struct submission *submission);

/* For the event loop: performs one step of the submitter. */
void submissions_step(struct zkq *handle, const struct core_event *event);
