/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.h: reads the memory budget that the leader has published.
 */
#pragma once

#include "core/model/budget.h"
#include "lib/handle/requests.h"

/*
 * Sets *record, whose list lives as long as the call. It is zeroed, which stands for an unused default budget, if no
 * leader has published one. Blocks, and returns ZKQ_OK or an error of call_await().
 */
int budget_read(struct zkq_call *call, struct rec_budget *record);
/* Like budget_read(), for the view of one queue. */
int budget_read_queue(struct zkq_call *call, const char *queue, struct budget *budget);
/* Sets *waiting_max to that of a queue, or to the default if its record cannot be read. Returns like budget_read(). */
int budget_read_waiting_max(struct zkq_call *call, const char *queue, int64_t *waiting_max);
