/* SPDX-License-Identifier: Apache-2.0 */
/*
 * discard.h: turns dead letters into results in the state discarded. That needs no leader.
 */
#pragma once

#include "lib/handle/requests.h"

/*
 * Receives the outcome for ids[index], and must not block. Its allocations in call->arena are released soon. error is:
 *
 *     ZKQ_OK        the dead letter was discarded
 *     ZKQ_ENOENT    there is neither a dead letter nor a result
 *     ZKQ_EENDED    reply has the task's result
 *     ZKQ_EINVAL    ZooKeeper has refused a request with reply->rc
 *     ZKQ_EUNKNOWN  the call has to stop, and the dead letter may have been discarded
 */
typedef void discard_fn(void *context, int index, int error, const struct zk_reply *reply);

/*
 * Blocks until each task has an outcome. After an error of call_read(), which it returns, the tasks without an outcome
 * are unchanged. reason and on_outcome may be NULL.
 */
int discard_letters(struct zkq_call *call, const struct task_id *ids, int count, const char *reason,
    discard_fn *on_outcome, void *context);
