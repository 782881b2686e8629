/* SPDX-License-Identifier: Apache-2.0 */
/*
 * correction.h: turns the definition of an old task or job into that of its retry. A correction is a whole new
 * definition, further options ("changes"), or both; see task.retry in zkq-api(7). The corrections of earlier retries
 * are applied again to a new definition.
 *
 * The caller has verified the signature of the old definition. The functions that return an int may block, and return
 * ZKQ_OK or an error with a message in call->error. They upload nothing in a dry run.
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/* Refuses contradictory parameters, and changes of the fields that identify a task or place it in a job or schedule. */
int correction_check(struct zkq_call *call);
/* Returns whether the retry of a task or job gets a whole new definition, from the request or from its schedule. */
bool correction_is_whole(const struct zkq_call *call, const struct retry_task *old);
/* Returns whether the retry of a task or job gets a whole new definition or any changes. */
bool correction_exists(const struct zkq_call *call, const struct retry_task *old);
/* Returns whether the request has changes that can affect a result. */
bool correction_affects_results(const struct zkq_call *call);
/* Corrects a named task in place. Afterwards it has a "priority" only if the correction gives one. */
int correction_apply_to_task(struct zkq_call *call, const struct retry_task *old, json_t *task);
/*
 * Corrects a named job, which consists of its entry, "shared" and "stages". A whole definition replaces the latter two.
 * Otherwise the elements of "stages" get new tasks.
 */
int correction_apply_to_job(struct zkq_call *call, const struct retry_task *old, json_t *job);
/* Returns a new object with the items that the stages still have. A key is the bytes of a member number. */
json_t *correction_index_items(const json_t *stages);
