/* SPDX-License-Identifier: Apache-2.0 */
/* Ends a task as a rule of the leader would; see end_task.h. */
#include "end_task.h"

#include "core/leader/leader.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

void
end_task(struct dispatcher *d, const char *token, enum task_state state, const char *reason)
{
	task_end(d->tree, segment_by_token(segment_find(queue_find(d->tree, "default"), 0), token), state, reason);
}
