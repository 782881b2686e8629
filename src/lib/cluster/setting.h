/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.h: stores limits and drains, each of which is a znode of its own.
 */
#pragma once

#include "lib/handle/requests.h"

/*
 * Creates or replaces the znode of a limit or a drain. If record is NULL, deletes it, or the entry of a worker in the
 * roster (ZKQ_ENOENT: there was none).
 */
int setting_store(struct zkq_call *call, struct node node, const struct record *record);
