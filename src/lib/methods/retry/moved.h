/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moved.h: notices when a correction moves the items of a job to other members.
 *
 * A result belongs to the number of a member, and receive_each pairs members by their indexes. After a move, both would
 * stand for other items. An item that is only replaced, as when a file is renamed, has not moved.
 */
#pragma once

#include "lib/methods/retry/rebuild.h"

/*
 * Sets CHANGED_ITEM_TEXT and CHANGED_POSITION in rebuild->changed, which must have the bits of lineage_compare(), and
 * counts a move in the lineage. old_items is from correction_index_items(), and old_table the table of digests, both
 * from before the correction.
 */
void moved_mark(struct rebuild *rebuild, const json_t *old_items, const json_t *old_table);
/*
 * Sets *source to an array of another job from which the stages receive with receive_each, and whose items have moved
 * since; or to NULL. The text is in the arena of the call. Call it before the correction. Blocks.
 */
int moved_find_source(struct rebuild *rebuild, const char **source);
/* Fails unless the items of the job and those of its sources have both moved or both stayed. source is from above. */
int moved_check_pairs(struct rebuild *rebuild, const char *source);
/* Fails if a member that stays given up now stands for the item of another. Call it after actions_choose(). */
int moved_check_given_up(const struct rebuild *rebuild);
