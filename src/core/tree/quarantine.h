/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quarantine.h: the retry timer for items that cannot be read, checked or deleted. They are retried once a minute.
 */
#pragma once

#include "core/tree/tree.h"

#define QUARANTINE_MS 60000

/* Starts the timer unless it is running. The caller has already counted the item in tree.quarantined. */
void quarantine_begin(struct tree *tree);
/*
 * Returns whether quarantined items are due for a retry, and restarts the timer if so. Requests a wake-up for the next
 * retry.
 */
bool quarantine_over(struct tree *tree);
