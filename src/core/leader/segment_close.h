/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment_close.h: deletes unused batches (znodes with the payloads of several tasks) and start conditions, and
 * segments whose tasks have all ended.
 */
#pragma once

#include "core/leader/rule.h"

struct segment_close_rule {
	int64_t batches_at_ms; /* when the next unused batches are deleted; 0 = there are none */
};

void segment_close_run(struct dispatcher *d);
