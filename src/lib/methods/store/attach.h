/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attach.h: gives a task its files and standard input: inline if they fit, and otherwise through the store.
 *
 * The function blocks and returns as those of input.h. It replaces members of the given object or array, but never
 * modifies their values, so a shallow copy protects the original. With dry_run, nothing is uploaded.
 */
#pragma once

#include "lib/methods/store/input.h"

/* Moves inline input that exceeds its limit to the store, in a task, a job, a request, or an array of tasks. */
int attach_spill(struct zkq_call *call, const char *queue, json_t *value, bool dry_run);
