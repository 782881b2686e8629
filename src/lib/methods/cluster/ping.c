/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ping.c: checks whether the cluster is ready: ZooKeeper answers, a dispatcher leads, and there is a queue.
 */
#include "config.h"

#include <string.h>
#include <sys/param.h>

#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/loop.h"
#include "lib/handle/method.h"
#include "lib/methods/cluster/worker.h"

#define POLL_MS 200
/* The reason for waiting is reported only after this time. */
#define QUIET_MS 1000

static void
set_not_ready(json_t *reply, const char *reason, const char *message)
{
	put_bool(reply, "ready", false);
	put_string(reply, "reason", reason);
	put_format(reply, "message", "%s", message);
}

static void
describe_cluster(struct zkq_call *call, bool has_tree, int queues, const json_t *dispatchers)
{
	const json_t *leader = json_array_get(dispatchers, 0);
	json_t *reply = call->reply;
	char server[ZK_SERVER_SIZE];

	/* While the call waits, the reply has the result of the previous check. */
	delete_members(reply, "reason message leader_host candidate_since");

	put_bool(reply, "ready", true);
	put_string_or_null(reply, "server",
	    zk_server(link_zk(call->handle->link), server, sizeof server) ? server : NULL);
	put_ms(reply, "session_timeout_seconds", call->handle->session_timeout_ms);
	put_bool(reply, "tree", has_tree);
	put_int(reply, "queues", queues);
	put_int(reply, "candidates", (int64_t)json_array_size(dispatchers));
	put_string_or_null(reply, "leader", get_string(leader, "name"));
	put_string(reply, "leader_host", get_string(leader, "host"));
	put_string(reply, "candidate_since", get_string(leader, "since"));

	if (!has_tree)
		set_not_ready(reply, "NoTree", "there is no zkq tree; create it with 'zkq admin init'");
	else if (!leader)
		set_not_ready(reply, "NoLeader", "no dispatcher is the leader; start zkq-dispatcher");
	else if (!queues)
		set_not_ready(reply, "NoQueue",
		    "there is no queue yet; the leader creates the first one, and 'zkq queue create' adds others");
}

static int
ping_once(struct zkq_call *call)
{
	const double sent_ms = loop_precise_ms();
	json_t *dispatchers;

	/* The sync goes to the leader of the ensemble and back. */
	plan_sync(&call->plan, 0, 0, node_plain(NODE_ROOT));
	const struct zk_reply *root = call_exists(call, node_plain(NODE_ROOT));
	const struct zk_reply *queues = call_list(call, node_plain(NODE_QUEUES));
	int error = call_await(call);
	if (error != ZKQ_OK)
		return error;
	if (root->rc == RC_NOAUTH || queues->rc == RC_NOAUTH)
		return ZKQ_ENOAUTH;
	put_real(call->reply, "round_trip_ms", loop_precise_ms() - sent_ms);
	error = describe_dispatchers(call, &dispatchers);
	/* A missing tree is an answer, but the root may only now have turned out to be another application's. */
	if (error == ZKQ_ENOTREE && !call_refuses_root(call))
		error = ZKQ_OK;
	if (error == ZKQ_OK)
		describe_cluster(call, root->rc == RC_OK, queues->child_count, dispatchers);
	json_decref(dispatchers);
	return error;
}

/*
 * Checks the cluster repeatedly until it is ready or wait_ms has passed. An unreachable ZooKeeper is not an error, but
 * one more reason to keep waiting.
 */
static int
wait_until_ready(struct zkq_call *call, int64_t wait_ms)
{
	const int64_t began_ms = link_now_ms();
	const int64_t end_ms = began_ms + wait_ms;
	const char *reported = "";

	for (;;) {
		const struct arena_mark mark = arena_mark(&call->arena);
		const int64_t left_ms = end_ms - link_now_ms();

		call_set_timeout(call, MAX(left_ms, 0));
		int error = ZKQ_EUNREACHABLE;
		if (call->handle->connected)
			error = ping_once(call);
		if (error != ZKQ_OK && error != ZKQ_EUNREACHABLE && error != ZKQ_ETIMEOUT)
			return error;
		/*
		 * The last request may time out only because wait_ms is over, so a timeout does not replace the reason
		 * found earlier.
		 */
		if (error == ZKQ_EUNREACHABLE || !json_object_get(call->reply, "ready"))
			set_not_ready(call->reply, zkq_error_code(error), call_connection_state(call));
		arena_release(&call->arena, mark);
		if (get_bool(call->reply, "ready") || link_now_ms() >= end_ms)
			return ZKQ_OK;

		if (link_now_ms() - began_ms >= QUIET_MS && !has_string(call->reply, "message", reported)) {
			reported = arena_string(&call->arena, get_string(call->reply, "message"));
			call_emit(call, copy_members(json_object(), call->reply, "reason message"));
		}
		call_set_timeout(call, -1);
		error = call_wait(call, MIN(link_now_ms() + POLL_MS, end_ms));
		if (error != ZKQ_OK)
			return error;
	}
}

static int
ping_cluster(struct zkq_call *call, const json_t *request)
{
	const int64_t wait_ms = get_ms(request, "wait_seconds", 0);

	if (wait_ms)
		return wait_until_ready(call, wait_ms);

	const int error = call_connect(call);
	if (error != ZKQ_OK)
		return error;
	return ping_once(call);
}

const struct method method_cluster_ping = {
	.name = "cluster.ping",
	.params =
	    (const struct param[]){
		{ .name = "wait_seconds", .type = PARAM_SECONDS },
		{ 0 },
	    },
	.run = ping_cluster,
	.items = true,
	.reads = true,
	.offline = true,
};
