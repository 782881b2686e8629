/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfer.h: a transfer unpacks the files sent with a task, packs the files that it returns and reads the end of its
 * output files, or empties its scratch directory.
 *
 * It runs in a helper process, which has the task's user and limits, a cgroup of its own, and no access key, token or
 * secret. So the runner never parses an archive or reads a path that a task controls, and a hung file system blocks
 * only that helper.
 */
#pragma once

/* The main function of a helper. */
_Noreturn void transfer_run(void);
