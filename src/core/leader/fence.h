/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fence.h: gives this leader a number above those of all earlier leaders, for use in fencing tokens.
 */
#pragma once

#include "core/leader/rule.h"

struct fence_rule {
	bool first; /* the tree has had no leader before this one */
	struct read *root;
	int64_t proposed; /* the leader number that is being written to the root znode */
	uint64_t number;  /* the first half of every fencing token; nothing is assigned while it is 0 */
};

void fence_start(struct dispatcher *d);
