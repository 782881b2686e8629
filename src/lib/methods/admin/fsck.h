/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fsck.h: the part of admin.fsck that cluster.doctor uses.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Checks only the frame of the tree, that is, its parent znodes, queue records and open segments (see
 * tree_read_frame()), and appends the findings to the array. They are items of admin.fsck, with "level" ("error" or
 * "note"), "code", "check", "path", "value" and "next".
 */
int fsck_frame(struct zkq_call *call, json_t *findings);
