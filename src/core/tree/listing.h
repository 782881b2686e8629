/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listing.h: keeps the tasks of a segment up to date from listings of tasks/<seg> and retry/<seg>.
 */
#pragma once

#include "core/tree/tree.h"

/*
 * Starts listing the segment. taken_over means that it existed before the tree was read, so it may have retry records.
 */
void listing_start(struct tree *tree, struct segment *segment, bool taken_over);
/* Records that the segment's znode has been deleted. Claimed tasks stay until their claims are gone. */
void listing_vanished(struct tree *tree, struct segment *segment);
/* Frees the segment with its tasks. No claim or transaction may refer to them. */
void listing_forget(struct tree *tree, struct segment *segment);
