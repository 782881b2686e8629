/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answer.h: answers to the callers.
 */
#pragma once

#include "core/submitter.h"

/* Puts a copy of the answer into the plan. Its strings must live as long as the plan. */
void answer_emit(struct plan *plan, const struct answer *answer);
/* Gives what a read of done/<seg>/<token> or dead/<seg>/<token> has found. */
void answer_result(struct plan *plan, uint64_t call_id, int index, const struct task_id *id,
    const struct zk_reply *reply);
/* What a refusal of ZooKeeper is to a caller. *text says it when no code does; else it becomes NULL. */
enum refused_code answer_refusal(enum rc rc, const char **text);
