/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claim_search.h: finds the worker and the attempt of a live task whose output is followed.
 */
#pragma once

#include "lib/methods/output/state.h"

/* Returns whether the task may have been assigned, or have ended, since this function last returned true. */
bool claim_search_is_due(struct output *output);
/* Updates output->claim. Returns whether it is for another attempt than the one that is being read. */
bool claim_search_find_new(struct output *output);
