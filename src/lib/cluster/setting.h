/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.h: what people set and take back, each in a znode of its own: limits, and workers that are to drain.
 */
#pragma once

#include "lib/handle/loop.h"
#include "lib/handle/requests.h"

/*
 * Writes the record in place of what was there, or deletes it when record is NULL. Blocks until that is done.
 * ZKQ_ENOTREE; ZKQ_ENOENT: there was nothing to delete; or why not.
 */
int setting_write(struct zkq *handle, struct node node, const struct record *record, int64_t deadline_ms);
/* Creates or replaces the znode of a limit or a drain, or deletes it if record is NULL (ZKQ_ENOENT: there was none). */
int setting_store(struct zkq_call *call, struct node node, const struct record *record);
