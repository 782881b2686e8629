/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.c: client.defaults, which spares the Python package from finding configuration files and access keys,
 * and identity.get, with which the holder of a personal token learns what only zkq-web knows about it.
 */
#include "config.h"

#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"

static int
get_defaults(struct zkq_call *call, const json_t *request)
{
	struct key_files files = call_find_key_files(call);

	(void)request;
	put_format(call->reply, "queue", "%s", call->handle->default_queue);
	put_bool(call->reply, "queue_configured", call->handle->queue_configured);
	put_bool(call->reply, "has_token", call->handle->remote && credential_has_token(call->handle->auth));
	for (int i = 0; i < files.count; i++)
		add_string(ensure_array(call->reply, "key_files"), files.list[i].path);
	key_files_free(&files);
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

static int
get_identity(struct zkq_call *call, const json_t *request)
{
	char queue[ZKQ_ID_SIZE];

	(void)request;
	put_format(call->reply, "submitter", "%s", call->by);
	if (credential_get_only_queue(call->handle->auth, queue, sizeof queue))
		put_format(call->reply, "queue", "%s", queue);
	return ZKQ_OK;
}

const struct method method_identity_get = {
	.name = "identity.get",
	.run = get_identity,
	.reads = true,
	.offline = true,
};
