/* SPDX-License-Identifier: Apache-2.0 */
/* failures.h: groups the recent failures by the hash of their error line. */
#pragma once

#include "lib/api/method.h"

/*
 * Adds the members of the reply of failure.list to reply, for the last period_ms. queue is NULL for all queues. Returns
 * an error of call_read(), ZKQ_ENOTREE, ZKQ_ENOQUEUE or ZKQ_ENOAUTH.
 */
int failures_describe(struct zkq_call *call, const char *queue, int64_t period_ms, json_t *reply);
