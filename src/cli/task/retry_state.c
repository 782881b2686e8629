/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_state.c: the one instance of the state of "zkq retry".
 */
#include "config.h"

#include "cli/task/retry_state.h"

struct retry_state retry;
