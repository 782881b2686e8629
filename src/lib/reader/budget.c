/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.c: reads the data of queues/.
 */
#include "config.h"

#include "lib/reader/budget.h"

int
budget_read(struct zkq_call *call, struct rec_budget *record)
{
	const struct zk_reply *reply = call_get(call, node_plain(NODE_QUEUES), REC_BUDGET);
	const int error = call_await(call);

	*record = (struct rec_budget){ 0 };
	if (error == ZKQ_OK && has_record(reply))
		*record = reply->record.budget;
	return error;
}

int
budget_read_queue(struct zkq_call *call, const char *queue, struct budget *budget)
{
	struct rec_budget record;
	const int error = budget_read(call, &record);

	*budget = budget_of_queue(&record, queue);
	return error;
}

int
budget_read_waiting_max(struct zkq_call *call, const char *queue, int64_t *waiting_max)
{
	const struct zk_reply *reply = call_get(call, node_of_queue(NODE_QUEUE, queue), REC_QUEUE);
	const int error = call_await(call);

	*waiting_max = WAITING_DEFAULT_MAX;
	if (error == ZKQ_OK && has_record(reply) && reply->record.queue.waiting_max > 0)
		*waiting_max = reply->record.queue.waiting_max;
	return error;
}
