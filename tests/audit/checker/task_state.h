/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_state.h: checks where each task is stored.
 *
 * I3: an accepted task is always in exactly one of tasks and done, until it is legitimately removed.
 *
 * I5: a task gets one result, which never changes. It is labelled when the task is retried, and keeps its labels.
 *
 * I7: a result is written by the worker that holds the claim, or by the leader.
 *
 * I15: with --drained, every task has ended by the end of the log.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Check a change to a task's znode in tasks, and to its result, respectively. */
void task_state_changed(struct step *step, const struct change *change, const struct node *node);
void task_state_ended(struct step *step, const struct change *change, const struct node *node);
/* Check a change to the label of a result, and to an idempotency key, which may be that of a retry. */
void task_state_label_changed(struct step *step, const struct change *change, const struct node *node);
void task_state_key_changed(struct step *step, const struct change *change);
/* Checks all tasks that the transaction affected, after its changes have been processed. */
void task_state_check(struct step *step);
void task_state_end(struct audit *audit);
/* Frees the tasks of segments whose results this transaction has removed. Call this after all checks. */
void task_state_forget_ended(struct step *step);
void task_state_forget_all(struct audit *audit);
