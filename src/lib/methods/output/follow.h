/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.h: delivers the output of a live task as it is written.
 */
#pragma once

#include "lib/methods/output/state.h"

/* Waits for the wanted attempt to start, and delivers its output until it is over. */
void output_follow_one_attempt(struct output *output);
/* Delivers one attempt after another until the task has ended, and sets "missed_attempts" in the reply. */
enum output_source output_follow_all_attempts(struct output *output);
