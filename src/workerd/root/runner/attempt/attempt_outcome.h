/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_outcome.h: fills in attempt.outcome and words its reason. These functions do not change the attempt's state.
 * They run in the runner's loop.
 */
#pragma once

#include <stdbool.h>

#include "workerd/root/runner/attempt/attempt.h"

struct transfer_report;

/* ---- attempts that never had a process ---- */

/* Sets the final state and its reason code. */
void attempt_outcome_set(struct attempt *attempt, enum task_state state, enum end_reason reason);
/*
 * Logs why this machine cannot start the attempt, which is lost, so that the task runs elsewhere or later. reason is
 * END_SPAWN_FAILED if the problem may affect every task, and otherwise END_UNAVAILABLE.
 */
void attempt_outcome_refuse(struct attempt *attempt, enum end_reason reason, const char *why);
/* As attempt_outcome_refuse(), for a system call that has failed with the errno value error. */
void attempt_outcome_refuse_errno(struct attempt *attempt, enum spawn_stage stage, int error);
/* Sets the outcome after a failure to unpack the sent files. */
void attempt_outcome_fail_unpacking(struct attempt *attempt, const struct transfer_report *report);
/* Sets the outcome after a failed download. reason is END_INPUT_LOST or END_INPUT_UNAVAILABLE; why is copied. */
void attempt_outcome_fail_download(struct attempt *attempt, enum end_reason reason, const char *why);
/* Sets the outcome of a member whose optional source has not succeeded. why is copied. */
void attempt_outcome_skip(struct attempt *attempt, const char *why);

/* ---- attempts whose processes have ended; call these in this order ---- */

/*
 * Sets the text of an attempt that is about to be stopped while it waits for the processes in names. is_at_limit is
 * true if its time limit is the cause, and is_requested if it has --orphans=wait.
 */
void attempt_outcome_name_background(struct attempt *attempt, const char *names, bool is_at_limit, bool is_requested);
/* Evaluates the exit status, the verdict and any orphaned processes. */
void attempt_outcome_evaluate(struct attempt *attempt);
/* Returns whether a fault of this machine has kept the files of a successful command from being packed. */
bool attempt_outcome_blames_machine(const struct attempt *attempt, const struct transfer_report *report);
/* Sets attempt->message to the reason why packing will be tried again. Returns whether that has changed it. */
bool attempt_outcome_note_delay(struct attempt *attempt, const struct transfer_report *report);
/* Adds the report of the transfer that has packed the returned files. */
void attempt_outcome_add_files(struct attempt *attempt, const struct transfer_report *report);
/* Adds the output and the result file. Call this on TASK_IO_FINISHED. */
void attempt_outcome_add_output(struct attempt *attempt);

/* Returns whether an ENDED attempt could not start because of this machine. */
bool attempt_outcome_is_refusal(const struct attempt *attempt);
