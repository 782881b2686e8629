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
 * The schedules of the file that are in the set omitted, which may be NULL, are not read, and get no step.
 */
int apply_plan(const char *path, bool dry_run, const json_t *omitted, json_t *plan);
