/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_check.h: makes sure that no file is discarded in silence if the user has named no files. That is the case for a
 * stage without files or a working directory, and for a task that is sent nothing but scripts. It also keeps
 * the files that calls of the Python executor have left.
 *
 * After a success, a transfer searches the scratch directory (unprivileged/transfer/left.h). If it finds files or
 * fails, the attempt's I/O thread keeps the directory (left_directories.h), and the outcome records its place.
 */
#pragma once

#include "workerd/root/runner/attempt/attempt.h"
#include "workerd/root/runner/attempt/transfer_client.h"

/* Returns whether the transfer of an attempt, whose outcome has been evaluated, must search for left files. */
bool left_check_applies(const struct attempt *attempt);
/* Returns the borrowed path of the attempt's script in its scratch directory, or NULL. */
const char *left_check_script(const struct attempt *attempt);
/* Call this with the report of that transfer, while the attempt is PACKING. */
void left_check_take_report(struct attempt *attempt, const struct transfer_report *report);
/* Call this for TASK_IO_FINISHED. Completes outcome.left_files, if there are any. */
void left_check_finish(struct attempt *attempt);
