/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_rules.h: the rules for the retry of a run whose schedule has parameters, or is a stored job; see "Retries" in
 * zkq-runbooks(7).
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/*
 * Checks the retry of a selected task or job. definition is the new task, or the new job with its stages, and has its
 * corrections. Gives it the name and the turn for its values, and sets task->guard_key and task->changes_work. Does
 * nothing unless these rules apply. Blocks. Returns ZKQ_OK, an error of call_read(), or ZKQ_EINVAL with a message in
 * call->error.
 */
int run_rules_apply(struct retry_set *set, struct retry_task *task, json_t *definition);
/* Dismisses the failures that this call has retried with other values. Blocks. */
void run_rules_close_failures(struct retry_set *set);
