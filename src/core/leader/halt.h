/* SPDX-License-Identifier: Apache-2.0 */
/*
 * halt.h: holds back the tasks of a queue whose stuck results fill the tree, as the published budget demands. See
 * "Stuck results" in PROTOCOL.md.
 */
#pragma once

#include "core/leader/rule.h"

struct halt_queue {
	int64_t poll_ms; /* when the tables of the schedules are next searched for new regular runs */
	bool was_halted; /* when the phases of its tasks were last updated */
};

/* Must run before tasks are assigned. */
void halt_run(struct dispatcher *d);
