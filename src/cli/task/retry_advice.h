/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_advice.h: proposes the commands with which the user can answer a refusal of "zkq retry".
 */
#pragma once

#include "base/members.h"

/* Prints the running command line with an array of further options, of which it takes ownership. */
void retry_propose(const char *purpose, json_t *words);
