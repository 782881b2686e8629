/* SPDX-License-Identifier: Apache-2.0 */
/* checkpoint.h: passes the checkpoints of core/tree/clock.h on to the next leader. */
#pragma once

#include "core/leader/rule.h"

struct checkpoint_rule {
	struct read *read; /* reads the checkpoints of earlier leaders */
	int64_t save_ms;   /* the time of the next save; 0 = the stored checkpoints have not been read yet */
};

void checkpoint_run(struct dispatcher *d);
