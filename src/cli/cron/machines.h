/* SPDX-License-Identifier: Apache-2.0 */
/*
 * machines.h: shows the workers of a stored job for all workers, and lets the user confirm them.
 */
#pragma once

#include "base/members.h"

/*
 * Prints the workers of the job that a request for schedule.run names, including the unavailable ones. Unless the
 * request has "all_workers", adds the available ones to it as "workers", after the user has confirmed them on the
 * terminal. A dry run needs no confirmation. Returns 0, or the exit code after printing an error.
 */
int machines_confirm(json_t *request);
