/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.c: client.defaults, which spares the Python package from finding configuration files and access keys,
 * client.probe_acls, with which zkq-web finds servers that ignore ACLs,
 * and identity.get, with which the holder of a personal token learns what only zkq-web knows about it.
 */
#include "config.h"

#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "zk/acl_probe.h"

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

static void
add_acl_answer(void *servers, const char *address, const char *name, bool ignores_acls)
{
	put_string_or_null(servers, address, ignores_acls ? name : NULL);
}

struct server_probe {
	const struct zkq *handle;
	json_t *servers;
};

static void
run_probe(void *context)
{
	const struct server_probe *probe = context;

	acl_probe_each(probe->handle->hosts, probe->handle->root, add_acl_answer, probe->servers);
}

static int
probe_acls(struct zkq_call *call, const json_t *request)
{
	struct server_probe probe = { call->handle, json_object() };

	(void)request;
	if (!call->handle->remote)
		call_blocking(call, run_probe, &probe);
	put_value(call->reply, "servers", probe.servers);
	return ZKQ_OK;
}

const struct method method_client_probe_acls = {
	.name = "client.probe_acls",
	.run = probe_acls,
	.reads = true,
	.offline = true,
	.local = true,
	.timeout_ms = -1,
	.console = true,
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
