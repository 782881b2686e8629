/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ledger.h: compares the log with a ledger, a file in which the tasks' processes record their own execution.
 * tests/audit/README describes the format.
 *
 * I8: every attempt that started had been assigned.
 *
 * I9: an at-most-once task started at most once.
 *
 * I10: the attempt number and worker that a process received match the log.
 *
 * I11: two copies of a task never ran at once, unless a runner was suspended.
 *
 * I12: no process of an attempt outlives its claim.
 *
 * I13: a task that was cancelled while waiting never starts.
 *
 * I14: the recorded exit code is that of the process, and an attempt that never ran has none.
 */
#pragma once

#include <stdio.h>

#include "tests/audit/checker/step.h"

/*
 * Reads the ledger; call this before processing the log. Returns NULL, or an error message that the caller frees. With
 * a ledger or a history, the audit keeps all tasks in memory until the end.
 */
char *ledger_read(struct audit *audit, FILE *file);
/* Record that the task was assigned, lost a claim, or ended. Nothing is recorded without a ledger. */
void ledger_assigned(const struct step *step, struct task *task, const struct node *claim);
void ledger_taken(const struct step *step, struct task *task, const struct node *claim);
void ledger_ended(const struct step *step, struct task *task, const struct change *change);
/* Frees the data recorded for the task. */
void ledger_forget(struct task *task);
/* Compares the ledger's entries for each task with the log. */
void ledger_end(struct audit *audit);
void ledger_free(struct audit *audit);
