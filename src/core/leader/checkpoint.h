/* SPDX-License-Identifier: Apache-2.0 */
/*
 * checkpoint.h: saves the checkpoints by which the age of znodes is measured (core/tree/clock.h) for the next leader.
 */
#pragma once

#include "core/leader/rule.h"

struct checkpoint_rule {
	struct read *read; /* reads the checkpoints of earlier leaders */
	int64_t save_ms;   /* the time of the next save; 0 = the stored checkpoints have not been read yet */
};

void checkpoint_run(struct dispatcher *d);
