/* SPDX-License-Identifier: Apache-2.0 */
/*
 * horizon.h: the time after which no removed result of a queue has ended. See "The history of results" in PROTOCOL.md.
 */
#pragma once

#include <stdint.h>

struct zk_reply;

/*
 * done is the reply to a read of NODE_DONE_ALL as REC_REMOVALS. Returns the horizon in milliseconds since 1970 on the
 * servers' clock, or 0 if no result has been removed or the read has failed.
 */
int64_t horizon_of(const struct zk_reply *done);
