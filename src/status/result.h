/* SPDX-License-Identifier: Apache-2.0 */
/*
 * result.h: interprets the result in a task object, as the methods task.get and task.wait return it.
 */
#pragma once

#include "base/members.h"

/* Returns the exit code of a command that exits as the task did, or EXIT_ZKQ_ERROR if the task has none or is NULL. */
int task_exit_code(const json_t *task);
/*
 * Like get_bytes() for the tail of a task, but returns NULL and a length of 0 unless the tail is the unaltered end of
 * the stored output. Code that passes a tail on as output must get it here; other tails are only for display.
 */
char *get_exact_tail(const json_t *task, size_t *len);
