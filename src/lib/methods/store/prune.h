/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prune.h: removes the files that a correction replaces from the archives of a task.
 */
#pragma once

#include "lib/methods/store/input.h"

/*
 * Removes each name that the archives of newer have, and everything below it, from the archives of task. Sets the
 * task's files_digest to that of the remaining and the newer files together. If a dry run has not uploaded the newer
 * files, only the digest is removed.
 *
 * cache is NULL, or an object that keeps the results for one value of newer, so that many tasks with the same files
 * need only one pass. Blocks and returns as the functions of input.h do.
 */
int prune_replaced(struct upload *upload, json_t *task, const json_t *newer, json_t *cache);
