/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quarantine.c: the retry timer for quarantined items.
 */
#include "core/tree/quarantine.h"

#include <assert.h>

void
quarantine_begin(struct tree *tree)
{
	assert(tree->quarantined > 0);
	if (tree->quarantine_ms <= tree->now_ms)
		tree->quarantine_ms = tree->now_ms + QUARANTINE_MS;
}

bool
quarantine_over(struct tree *tree)
{
	if (!tree->quarantined)
		return false;
	const bool over = tree->quarantine_ms <= tree->now_ms;
	if (over)
		tree->quarantine_ms = tree->now_ms + QUARANTINE_MS; /* some items may fail again */
	plan_wake(tree->plan, tree->quarantine_ms);
	return over;
}
