/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reset_store.c: admin.reset_store, which makes the tree forget the backend of its store.
 */
#include "config.h"

#include "lib/handle/method.h"

static int
reset_store(struct zkq_call *call, const json_t *request)
{
	enum rc rc = RC_UNKNOWN;

	while (rc == RC_UNKNOWN) {
		int error = call_await_writable(call);

		if (error != ZKQ_OK)
			return error;
		/* Unlike a write of its data, deleting the znode fails if an instance is announced. */
		struct zk_request *multi = plan_multi(&call->plan, "store-reset", 0, 0);
		add_delete(&call->plan, multi, node_plain(NODE_STORE), ANY_VERSION);
		add_create(&call->plan, multi, node_plain(NODE_STORE), 0, NULL);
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
