/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wait.h: the part of zkq wait that other commands use.
 */
#pragma once

#include "cli/common/call.h"

/*
 * Does what zkq wait does for an array of complete ids, of which it takes ownership. Returns the exit code. A command
 * may call this only once.
 */
int wait_for_ids(json_t *ids);
