/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history.h: reads the activity of the cluster, which the leader records per time interval, or step
 * (core/leader/history.c).
 */
#pragma once

#include "lib/handle/method.h"

/*
 * Adds the members of the reply of cluster.history to reply, for the last period_ms. queue is NULL for all queues.
 * Returns an error of call_read(), ZKQ_ENOTREE, ZKQ_ENOQUEUE or ZKQ_ENOAUTH.
 */
int history_describe(struct zkq_call *call, const char *queue, int64_t period_ms, json_t *reply);
