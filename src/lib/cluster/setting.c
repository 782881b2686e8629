/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/cluster/setting.h"

#include "lib/handle/error.h"

struct setting_update {
	bool tree;
	enum rc rc; /* of the last write */
};

static void
on_reply(void *context, const struct zk_reply *reply)
{
	struct setting_update *writing = context;

	if (reply->kind == REQ_MULTI)
		writing->rc = reply->rc;
	else
		writing->tree = reply->rc == RC_OK;
}

int
setting_write(struct zkq *handle, struct node node, const struct record *record, int64_t deadline_ms)
{
	struct setting_update writing = { .tree = false };
	struct reads reads = { 0 };
	struct plan *plan = &reads.plan;
	bool there = !record;

	plan_exists(plan, 0, 0, node_plain(NODE_ROOT), false);
	int error = loop_read(handle, &reads, on_reply, &writing, deadline_ms);
	if (error == ZKQ_OK && !writing.tree)
		error = ZKQ_ENOTREE;
	writing.rc = RC_UNKNOWN;
	while (error == ZKQ_OK && writing.rc != RC_OK) {
		struct zk_request *multi = plan_multi(plan, node.kind == NODE_LIMIT ? "limit" : "drain", 0, 0);

		if (there)
			/* the time of its creation is that of the setting */
			add_delete(plan, multi, node, ANY_VERSION);
		if (record)
			add_create(plan, multi, node, 0, record);
		error = loop_read(handle, &reads, on_reply, &writing, deadline_ms);
		if (error != ZKQ_OK || writing.rc == RC_OK || writing.rc == RC_UNKNOWN)
			continue; /* what got no answer is done again: that does no harm */
		if (record && writing.rc == (there ? RC_NONODE : RC_NODEEXISTS))
			there = !there;
		else
			error = writing.rc != RC_NONODE ? error_of_rc(writing.rc) : record ? ZKQ_ENOTREE : ZKQ_ENOENT;
	}
	reads_free(&reads);
	return error;
}

int
setting_store(struct zkq_call *call, struct node node, const struct record *record)
{
	bool exists = !record;
	enum rc rc;

	plan_exists(&call->plan, 0, 0, node_plain(NODE_ROOT), false);
	int error = call_result(call, &rc);
	if (error != ZKQ_OK || rc != RC_OK)
		return error != ZKQ_OK ? error : ZKQ_ENOTREE;
	for (;;) {
		struct zk_request *multi = plan_multi(&call->plan, node.kind == NODE_LIMIT ? "limit" : "drain", 0, 0);

		/* The znode is replaced, because its creation time is the time of the setting. */
		if (exists)
			add_delete(&call->plan, multi, node, ANY_VERSION);
		if (record)
			add_create(&call->plan, multi, node, 0, record);
		error = call_result(call, &rc);
		if (error != ZKQ_OK || rc == RC_OK)
			return error;
		if (record && rc == (exists ? RC_NONODE : RC_NODEEXISTS))
			exists = !exists;
		else if (record && rc == RC_NONODE)
			return ZKQ_ENOTREE;
		else if (rc != RC_UNKNOWN) /* repeating the transaction does no harm */
			return error_of_rc(rc);
	}
}
