/* SPDX-License-Identifier: Apache-2.0 */
/*
 * complete.h: the part of shell completion that needs the command or the cluster; see base/complete.h.
 */
#pragma once

#include "base/complete.h"
#include "cli/common/cli.h"

/*
 * Offers the columns of the command for the placeholder FIELD, and names from the cluster for QUEUE, WORKER, SCHEDULE,
 * LIMIT, KEY, ID and PATTERN. Only reads from ZooKeeper, and ignores errors. May exit the process with status 0.
 */
void cli_complete(const struct command *command, const struct completion *completion);
