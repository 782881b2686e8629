/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.h: in the stager, adds the returned files of other tasks to the input of an attempt.
 */
#pragma once

#include "workerd/feed.h"

/*
 * Sends one OBJECT_RECEIVED for each source. receive is task_spec.receive, and attempt the number of the receiving
 * attempt. Blocks, and returns as in feed.h.
 */
int receive_feed(struct feed *feed, const char *receive, int64_t attempt);
