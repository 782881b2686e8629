/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect.c: waits for the first session, and explains why there is none.
 */
#include "config.h"

#include "lib/handle/connect.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/duration.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/handle/loop.h"
#include "zk/acl_probe.h"
#include "zk/four_letter.h"

/* A connection that takes longer than this is probably failing, so the servers are probed, for at most as long. */
#define PROBE_MS 600

struct probe {
	probe_fn *function;
	const char *hosts;
	int timeout_ms;
	struct four_letter *result;
};

static void
run_probe(void *context)
{
	struct probe *probe = context;

	probe->result = probe->function(probe->hosts, probe->timeout_ms);
}

struct four_letter *
call_probe(struct zkq_call *call, probe_fn *function, const char *hosts, int timeout_ms)
{
	struct probe probe = { function, hosts, timeout_ms, NULL };

	call_blocking(call, run_probe, &probe);
	return probe.result;
}

struct acl_probe {
	const struct zkq *handle;
	char *server;
};

static void
run_acl_probe(void *context)
{
	struct acl_probe *probe = context;

	probe->server = acl_probe_servers(probe->handle->hosts, probe->handle->root);
}

const char *
call_find_server_without_acls(struct zkq_call *call)
{
	struct acl_probe probe = { .handle = call->handle };

	if (call->handle->find_server_without_acls)
		return arena_string(&call->arena, call->handle->find_server_without_acls());
	call_blocking(call, run_acl_probe, &probe);

	const char *server = arena_string(&call->arena, probe.server);

	free(probe.server);
	return server;
}

/* Records why no server answers. Returns true if every server refuses connections or does not exist. */
static bool
probe_servers(struct zkq_call *call, int timeout_ms)
{
	struct zkq *handle = call->handle;
	struct four_letter *result = call_probe(call, four_letter_probe, handle->hosts, timeout_ms);
	const int count = result->count;
	int silent = 0;
	int refused = 0;

	for (int i = 0; i < count; i++) {
		silent += result->servers[i].why != NULL;
		refused += result->servers[i].refused;
	}
	if (count && silent == count && !handle->connect_error[0])
		snprintf(handle->connect_error, sizeof handle->connect_error, ": %s", result->servers[0].why);
	four_letter_free(result);
	return count && refused == count;
}

static bool
may_start(const struct zkq_call *call)
{
	const struct zkq *handle = call->handle;

	return handle->ever_connected && (!handle->any_tree_call || handle->any_tree_call == call);
}

static int
wait_for_session(struct zkq_call *call, int64_t until_ms)
{
	int error = ZKQ_OK;

	while (error == ZKQ_OK && !may_start(call) && link_now_ms() < until_ms) {
		/* After the first session, this counts as an outage instead: the user or the KDC may recover. */
		if (call->handle->kerberos_failed && !call->handle->ever_connected)
			return call_fail(call, ZKQ_ESASL, "ZooKeeper%s", call->handle->connect_error);
		error = call_wait(call, until_ms);
	}
	return error;
}

/* Returns ": " and the reason why there is no connection, or "". */
static const char *
describe_connect_error(struct zkq_call *call)
{
	const struct zkq *handle = call->handle;
	const char *why = zk_connect_error(link_zk(handle->link));

	if (handle->connect_error[0] || !why)
		return handle->connect_error;
	return arena_printf(&call->arena, ": %s", why);
}

const char *
call_connection_state(struct zkq_call *call)
{
	const struct zkq *handle = call->handle;
	const char *state = handle->ever_connected ? "connection lost, trying" : "connecting to";

	return arena_printf(&call->arena, "%s %.300s%s", handle->connected ? "connected to" : state, handle->hosts,
	    describe_connect_error(call));
}

int
call_connect(struct zkq_call *call)
{
	const struct zkq *handle = call->handle;
	const int probe_ms = call->timeout_ms / 2 < PROBE_MS ? (int)(call->timeout_ms / 2) : PROBE_MS;
	char waited[DURATION_SIZE];
	bool refused = false;

	assert(call->state == CALL_RUNNING);
	if (handle->remote)
		return ZKQ_OK;

	int error = wait_for_session(call, link_now_ms() + probe_ms);
	if (error == ZKQ_OK && !handle->ever_connected && handle->flags & (ZKQ_PROBE_SERVERS | ZKQ_FAIL_FAST))
		refused = probe_servers(call, probe_ms) && handle->flags & ZKQ_FAIL_FAST;
	if (refused)
		error = ZKQ_EUNREACHABLE;
	else if (error == ZKQ_OK)
		error = wait_for_session(call, NEVER);
	if (error != ZKQ_EUNREACHABLE)
		return error;

	put_format(call->error, "hint", "%stry again, or specify other servers (--zk, ZKQ_ZK)",
	    call->reads ? "" : "nothing was sent: ");
	return call_fail(call, error, "cannot reach ZooKeeper at %.300s%s%s%s", handle->connect_string,
	    refused ? "" : " in ", refused ? "" : duration_exact(call->timeout_ms, waited),
	    describe_connect_error(call));
}

bool
call_sees_queue(const struct zkq_call *call, const char *queue)
{
	return acl_sees_queue(zk_keys(link_zk(call->handle->link)), queue);
}

bool
call_is_limited(const struct zkq_call *call)
{
	return acl_is_limited(zk_keys(link_zk(call->handle->link)));
}

int
call_fail_no_visible_queue(struct zkq_call *call)
{
	error_put_missing_key(call->handle, call->error, "read");
	return call_fail(call, ZKQ_ENOAUTH, "not allowed to read any queue");
}

struct key_files
call_find_key_files(const struct zkq_call *call)
{
	const struct zkq *handle = call->handle;

	if (handle->flags & ZKQ_NO_LOCAL_FILES)
		return (struct key_files){ 0 };
	return key_files_find(handle->auth_file, (const char *const *)handle->location.directories);
}

int
call_accept_any_tree(struct zkq_call *call)
{
	struct zkq *handle = call->handle;

	if (!*handle->auth || handle->flags & ZKQ_ANY_TREE)
		return ZKQ_OK; /* such a handle does not check the tree */
	if (handle->running != call || call->next)
		return call_fail(call, ZKQ_EBUSY,
		    "this method cannot run concurrently with other calls on the same handle");
	handle->any_tree_call = call;
	zk_set_accept(link_zk(handle->link), ZK_ACCEPT_ANY);
	if (handle->broken == ZKQ_EFOREIGN || handle->broken == ZKQ_ENOAUTH)
		handle->broken = 0;
	return ZKQ_OK;
}

void
call_restore_tree_check(struct zkq_call *call)
{
	struct zkq *handle = call->handle;

	if (handle->any_tree_call != call)
		return;
	handle->any_tree_call = NULL;
	zk_set_accept(link_zk(handle->link), ZK_ACCEPT_OPEN);
	loop_wake_all(handle);
}
