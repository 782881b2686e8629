/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reset_store.c: admin.reset_store, which makes the tree forget the backend of its store.
 */
#include "config.h"

#include "lib/handle/method.h"
#include "lib/store_client/records.h"

/* Sets *records to the reads of storekeys for all queues, as an array that ends with NULL. */
static int
read_records(struct zkq_call *call, const struct zk_reply ***records)
{
	const struct zk_reply *queues = call_list(call, node_plain(NODE_QUEUES));
	const int error = call_await(call);
	int count = 0;

	*records = arena_alloc(&call->arena, ((size_t)queues->child_count + 1) * sizeof **records);
	EACH_CHILD (child, queues, NODE_QUEUE)
		(*records)[count++] = call_get(call, node_of_queue(NODE_STOREKEYS, child->queue), REC_BYTES);
	(*records)[count] = NULL;
	return error == ZKQ_OK ? call_await(call) : error;
}

/* Notes that the history of a queue is lost, and makes the next store record the results that remain. */
static void
add_lost_history(struct plan *plan, struct zk_request *multi, const struct zk_reply *znode)
{
	json_auto_t *record = store_record_parse(znode);

	if (!get_string(record, "archived_to"))
		return;
	delete_members(record, STORE_MARK_MEMBERS " archived_to");
	put_time(record, "history_since", link_wall_ms());
	add_set(plan, multi, znode->node, znode->stat.version, store_record_encode(plan, json_incref(record)));
}

static int
reset_store(struct zkq_call *call, const json_t *request)
{
	enum rc rc = RC_UNKNOWN;

	while (rc == RC_UNKNOWN || rc == RC_BADVERSION) {
		const struct zk_reply **records;
		int error = read_records(call, &records);

		if (error == ZKQ_OK)
			error = call_await_writable(call);
		if (error != ZKQ_OK)
			return error;
		/* Unlike a write of its data, deleting the znode fails if an instance is announced. */
		struct zk_request *multi = plan_multi(&call->plan, "store-reset", 0, 0);
		add_delete(&call->plan, multi, node_plain(NODE_STORE), ANY_VERSION);
		add_create(&call->plan, multi, node_plain(NODE_STORE), 0, NULL);
		for (; *records; records++)
			add_lost_history(&call->plan, multi, *records);
		error = call_result(call, &rc);
		if (error != ZKQ_OK)
			return error;
	}

	if (rc == RC_NOTEMPTY)
		return call_fail(call, ZKQ_EBUSY,
		    "zkq-store is still running; stop the instances that 'zkq doctor --verbose' lists, and try again");
	return rc == RC_NONODE ? ZKQ_ENOTREE : error_of_rc(rc);
}

const struct method method_admin_reset_store = {
	.name = "admin.reset_store",
	.run = reset_store,
	.admin = true,
};
