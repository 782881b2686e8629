/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problems.h: the list of problems at the top of zkq status.
 */
#pragma once

#include "base/members.h"

/* Prints the first max problems, and counts the others. Prints nothing if there are none. */
void problems_print(json_t *problems, size_t max);
