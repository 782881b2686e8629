/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.h: the progress line of commands that work on the whole tree.
 */
#pragma once

#include "cli/common/call.h"

/* A session timeout for reading the whole tree. A listing of any size must arrive within two thirds of it. */
#define LONG_SESSION_MS 40000

/* Returns a new request, which asks for progress items if there is a terminal to show them on. */
json_t *progress_request(void);
/* Shows a progress item and returns true. For any other item, or NULL, erases the progress line and returns false. */
bool progress_show(const json_t *item);
