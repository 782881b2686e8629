/* SPDX-License-Identifier: Apache-2.0 */
/* checkpoint.h: passes the checkpoints of core/tree/clock.h on to the next leader. */
#pragma once

#include "core/leader/rule.h"

struct checkpoint_rule {
	struct read *read; /* of the checkpoints of earlier leaders */
	int64_t save_ms;   /* when they are saved next; 0 = they have not been read yet */
};

void checkpoint_run(struct dispatcher *d);
