/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answer.h: helpers that add the submitter's answers to a plan, as FX_ANSWER effects.
 */
#pragma once

#include "core/submitter.h"

/* Adds a copy of the answer to the plan. Its strings are not copied and must live as long as the plan. */
void answer_emit(struct plan *plan, const struct answer *answer);
/* Answers with the result in reply, a successful read of a NODE_RESULT. An invalid record gives ANSWER_REFUSED. */
void answer_result(struct plan *plan, uint64_t call_id, int index, const struct task_id *id,
    const struct zk_reply *reply);
/*
 * Maps a ZooKeeper error to a refusal code. For an error with a specific code, *text is set to NULL. Otherwise the code
 * is REFUSED_OTHER and *text, the caller's description, is kept.
 */
enum refused_code answer_refusal(enum rc rc, const char **text);
