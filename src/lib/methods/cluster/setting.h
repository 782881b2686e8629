/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.h: stores limits and drains, each of which is a znode of its own.
 */
#pragma once

#include "lib/handle/requests.h"

/*
 * Creates or replaces the znode of a limit or a drain. If record is NULL, deletes the znode instead, and returns
 * ZKQ_ENOENT if there was none. Deletion also works for a worker's entry in the roster, the leader's list of known
 * workers.
 */
int setting_store(struct zkq_call *call, struct node node, const struct record *record);
