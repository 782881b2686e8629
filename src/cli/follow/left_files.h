/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.h: prints the message about the files that a successful task has left on its worker.
 */
#pragma once

#include "base/members.h"

/*
 * Warns on standard error, even with --quiet, if the ended task or job has left files. Of the members of one stage or
 * array, only the first gets the whole message; the job then adds their number.
 */
void left_files_warn(const json_t *task);
/*
 * If the task is a stage that has failed, does that for the stages of its job that are done, because it may have missed
 * their files. Calls a method, once for each job.
 */
void left_files_warn_of_earlier(const json_t *task);
/* Prints the message of a task or job, and those of such earlier stages, on standard output. Calls a method. */
void left_files_print(const json_t *task);
