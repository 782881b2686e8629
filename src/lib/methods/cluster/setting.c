/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.c: creates, replaces and deletes the znodes of limits and drains.
 */
#include "config.h"

#include "lib/methods/cluster/setting.h"

#include <assert.h>

#include "lib/handle/error.h"

static const char *
name_transaction(enum node_kind kind)
{
	if (kind == NODE_LIMIT)
		return "limit";
	return kind == NODE_DRAIN_WORKER ? "drain" : "forget";
}

/* An existing znode is replaced, because its creation time is the time of the setting. Repeating that does no harm. */
static int
write_setting(struct zkq_call *call, struct node node, const struct record *record)
{
	bool exists = false; /* a guess, which each conflict corrects */

	for (;;) {
		struct zk_request *multi = plan_multi(&call->plan, name_transaction(node.kind), 0, 0);
		enum rc rc;

		if (exists)
			add_delete(&call->plan, multi, node, ANY_VERSION);
		add_create(&call->plan, multi, node, 0, record);

		const int error = call_result(call, &rc);
		if (error != ZKQ_OK || rc == RC_OK)
			return error;

		if (rc == RC_NODEEXISTS && !exists)
			exists = true;
		else if (rc == RC_NONODE && exists)
			exists = false;
		else if (rc == RC_NONODE)
			return ZKQ_ENOTREE;
		else if (rc != RC_UNKNOWN)
			return error_of_rc(rc);
	}
}

static int
delete_setting(struct zkq_call *call, struct node node)
{
	bool maybe_applied = false;

	for (;;) {
		struct zk_request *multi = plan_multi(&call->plan, name_transaction(node.kind), 0, 0);
		enum rc rc;

		add_delete(&call->plan, multi, node, ANY_VERSION);

		const int error = call_result(call, &rc);
		if (error != ZKQ_OK || rc == RC_OK)
			return error;
		if (rc == RC_NONODE && maybe_applied)
			return ZKQ_OK;
		if (rc != RC_UNKNOWN)
			return error_of_rc(rc);
		maybe_applied = true;
	}
}

int
setting_store(struct zkq_call *call, struct node node, const struct record *record)
{
	enum rc rc;

	assert(node.kind == NODE_LIMIT || node.kind == NODE_DRAIN_WORKER || node.kind == NODE_ROSTER_WORKER);
	plan_exists(&call->plan, 0, 0, node_plain(NODE_ROOT), false);

	const int error = call_result(call, &rc);
	if (error != ZKQ_OK)
		return error;
	if (rc != RC_OK)
		return ZKQ_ENOTREE;

	if (record)
		return write_setting(call, node, record);
	return delete_setting(call, node);
}
