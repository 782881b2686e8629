/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ensemble_clock.h: the time on the ZooKeeper servers, by which ages and periods are counted.
 *
 * A client that does not write cannot ask for that time. A handle with a cache (cache.h) assumes that the local clock
 * is right until the mtime of a znode contradicts it. An mtime in the future shows at once that the local clock is
 * behind. That it is ahead shows only when a watched znode changes, and then has an mtime in the past.
 */
#pragma once

#include "lib/handle/call.h"

/* Returns the estimated time of the servers, in milliseconds since 1970. */
int64_t ensemble_clock_now(const struct zkq *handle);
/*
 * Learns from the stat of a znode that was just read. changed_ms is a time, by link_now_ms(), after which the znode is
 * known to have changed, or 0.
 */
void ensemble_clock_learn(struct zkq *handle, const struct znode_stat *stat, int64_t changed_ms);
