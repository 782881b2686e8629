/* SPDX-License-Identifier: Apache-2.0 */
/*
 * apply.h: compares a file of schedules with the cluster.
 */
#pragma once

#include "cli/cron/cron.h"

/*
 * Appends {"name", "change", "differences", "request"} to plan for each schedule of a file, and {"name", "change":
 * "removed"} for each other one in its queue, which becomes cron_queue. Changes no schedule, and uploads large files
 * unless dry_run is set. Returns 0, or the exit code after printing an error. Some errors are fatal (fatal.h).
 * A step also has the wanted "record", and the next "pair" of runs if its pairing with another schedule changes.
 */
int apply_plan(const char *path, bool dry_run, json_t *plan);
