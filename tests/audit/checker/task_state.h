/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_state.h: checks where each task is stored.
 *
 * I3: an accepted task is always in exactly one of tasks, done and dead, until it is legitimately removed.
 *
 * I5: a task gets one result, which never changes.
 *
 * I7: a result is written by the worker that holds the claim, or by the leader.
 *
 * I15: with --drained, every task has ended by the end of the log.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Check a change to a task's znode in tasks, and to its result or dead letter, respectively. */
void task_state_changed(struct step *step, const struct change *change, const struct node *node);
void task_state_ended(struct step *step, const struct change *change, const struct node *node);
/* Checks all tasks that the transaction affected, after its changes have been processed. */
void task_state_check(struct step *step);
void task_state_end(struct audit *audit);
/* Frees the tasks of segments whose results this transaction has removed. Call this after all checks. */
void task_state_forget_ended(struct step *step);
void task_state_forget_all(struct audit *audit);
