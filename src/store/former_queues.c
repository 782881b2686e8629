/* SPDX-License-Identifier: Apache-2.0 */
/*
 * former_queues.c: the member is an object that has, for each space, a time by which its queue was gone.
 */
#include "config.h"

#include "store/former_queues.h"

#include <string.h>

#include "codec/path.h"
#include "store/handshake.h"

#define FORMER_QUEUES_MAX 64 /* the latest ones; each takes about 60 bytes in every heartbeat */

/*
 * Moves a space from the set spaces to former, unless a queue owns it. An invalid name is only dropped. previous_ms is
 * the time of the previous heartbeat.
 */
static int
check_space(struct zkq_call *call, const char *space, json_t *spaces, json_t *former, int64_t previous_ms)
{
	const char *queue = arena_copy(&call->arena, space, strcspn(space, "."));

	if (queue_name_ok(queue) && !json_object_get(former, space)) {
		const struct handshake handshake = handshake_request(call, queue);
		const struct zk_reply *retired = call_exists(call, node_of_queue(NODE_RETIRED, queue));
		const int error = call_await(call);

		if (error != ZKQ_OK || handshake_is_of_space(handshake, space))
			return error;
		/* An earlier removal may have been that of another queue with the same name. */
		put_time(former, space, retired->stat.mtime_ms > previous_ms ? retired->stat.mtime_ms : link_wall_ms());
	}
	json_object_del(spaces, space);
	return ZKQ_OK;
}

int
former_queues_update(struct zkq_call *call, json_t *record, json_t *spaces, json_t *live)
{
	json_auto_t *former = json_object(), *candidates = json_copy(spaces);
	const char *space;
	json_t *unused;

	json_object_update(former, json_object_get(record, "former_queues"));
	json_object_foreach (live, space, unused) {
		json_object_del(former, space);
		json_object_del(candidates, space);
		put_bool(spaces, space, true);
	}
	json_object_foreach (candidates, space, unused) {
		const int error = check_space(call, space, spaces, former, get_time(record, "heartbeat_at"));

		if (error != ZKQ_OK)
			return error;
	}
	/* An object keeps the order of insertion. */
	while (json_object_size(former) > FORMER_QUEUES_MAX)
		json_object_del(former, json_object_iter_key(json_object_iter(former)));
	json_object_set(record, "former_queues", former);
	return ZKQ_OK;
}
