/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.c: creates, replaces and deletes the znodes of limits and drains.
 */
#include "lib/methods/cluster/setting.h"

#include <assert.h>

#include "lib/handle/error.h"

int
setting_store(struct zkq_call *call, struct node node, const struct record *record)
{
	const char *of_worker = node.kind == NODE_DRAIN_WORKER ? "drain" : "forget";
	const char *name = node.kind == NODE_LIMIT ? "limit" : of_worker;
	bool exists = !record, maybe_applied = false;
	enum rc rc;

	assert(node.kind == NODE_LIMIT || node.kind == NODE_DRAIN_WORKER || node.kind == NODE_ROSTER_WORKER);
	plan_exists(&call->plan, 0, 0, node_plain(NODE_ROOT), false);
	int error = call_result(call, &rc);
	if (error != ZKQ_OK || rc != RC_OK)
		return error != ZKQ_OK ? error : ZKQ_ENOTREE;
	for (;;) {
		struct zk_request *multi = plan_multi(&call->plan, name, 0, 0);

		/* The znode is replaced, because its creation time is the time of the setting. */
		if (exists)
			add_delete(&call->plan, multi, node, ANY_VERSION);
		if (record)
			add_create(&call->plan, multi, node, 0, record);
		error = call_result(call, &rc);
		if (error != ZKQ_OK || rc == RC_OK)
			return error;
		if (!record && rc == RC_NONODE && maybe_applied)
			return ZKQ_OK;
		maybe_applied |= rc == RC_UNKNOWN;
		if (record && rc == (exists ? RC_NONODE : RC_NODEEXISTS))
			exists = !exists;
		else if (record && rc == RC_NONODE)
			return ZKQ_ENOTREE;
		else if (rc != RC_UNKNOWN) /* repeating the transaction does no harm */
			return error_of_rc(rc);
	}
}
