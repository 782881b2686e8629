/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.c: client.defaults, which spares the Python package from finding configuration files and access keys.
 */
#include "config.h"

#include "lib/handle/handle.h"
#include "lib/handle/method.h"

static int
get_defaults(struct zkq_call *call, const json_t *request)
{
	(void)request;
	put_format(call->reply, "queue", "%s", call->handle->default_queue);
	return ZKQ_OK;
}

const struct method method_client_defaults = {
	.name = "client.defaults",
	.run = get_defaults,
	.reads = true,
	.offline = true,
	.local = true,
	.timeout_ms = -1,
};
