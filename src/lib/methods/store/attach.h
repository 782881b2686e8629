/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.h: gives a task its files and standard input: inline if they fit, and otherwise through the store.
 *
 * The functions block and return as those of input.h. They replace members of the given object or array, but never
 * modify their values, so a shallow copy protects the original. With dry_run, nothing is uploaded.
 */
#pragma once

#include "lib/methods/store/input.h"

/* Moves inline input that exceeds its limit to the store, in a task, a job, a request, or an array of tasks. */
int attach_spill(struct zkq_call *call, const char *queue, json_t *value, bool dry_run);
