/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ping.c: checks whether the cluster answers: makes a round trip to the leader of the ensemble, and looks which
 * dispatcher leads.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/handle/loop.h"
#include "lib/handle/query.h"

struct ping {
	struct query query;
	zkq_ping_fn *callback;
	double sent_ms;
	struct zkq_ping_info info;
	const char *leads; /* name of the lowest candidate's znode */
	unsigned long seq;
	bool denied;
	char server[64];
};

static void
take_candidates(struct ping *ping, const struct zk_reply *reply)
{
	for (int i = 0; i < reply->child_count; i++) {
		const char *name = reply->children[i].text, *digits = name ? strrchr(name, '_') : NULL;

		if (reply->children[i].kind != NODE_CANDIDATE || !digits)
			continue;
		unsigned long seq = strtoul(digits + 1, NULL, 10);
		ping->info.candidates++;
		if (ping->leads && seq > ping->seq)
			continue;
		ping->leads = arena_string(&ping->query.arena, name);
		ping->seq = seq;
	}
}

static void
on_first(void *context, const struct zk_reply *reply)
{
	struct ping *ping = context;

	ping->info.round_trip_ms = loop_precise_ms() - ping->sent_ms; /* of the last answer */
	ping->denied = ping->denied || reply->rc == RC_NOAUTH;
	if (reply->rc != RC_OK)
		return;
	if (reply->node.kind == NODE_ROOT && reply->kind == REQ_EXISTS)
		ping->info.tree = 1;
	else if (reply->node.kind == NODE_CANDIDATES)
		take_candidates(ping, reply);
	else if (reply->node.kind == NODE_QUEUES)
		ping->info.queues = reply->child_count;
}

static void
on_leader(void *context, const struct zk_reply *reply)
{
	struct ping *ping = context;
	struct record record;
	const char *why;

	if (reply->rc != RC_OK)
		return;
	ping->info.leader = ping->leads;
	ping->info.candidate_since_ms = reply->stat.ctime_ms;
	if (!record_decode(&ping->query.arena, REC_CANDIDATE, reply->record.bytes.data, reply->record.bytes.len,
		&record, &why))
		return;
	ping->info.leader = record.candidate.name ? record.candidate.name : ping->leads;
	ping->info.leader_host = record.candidate.host;
}

/* The sync goes to the leader of the ensemble and back. */
static int
fetch_first(struct query *query)
{
	struct ping *ping = (struct ping *)query;
	struct plan *plan = &query->reads.plan;

	ping->sent_ms = loop_precise_ms();
	plan_sync(plan, 0, 0, node_plain(NODE_ROOT));
	plan_exists(plan, 0, 0, node_plain(NODE_ROOT), false);
	plan_list(plan, 0, 0, node_plain(NODE_CANDIDATES), false);
	plan_list(plan, 0, 0, node_plain(NODE_QUEUES), false);
	query_request(query, on_first, query);
	return ZKQ_OK;
}

static int
fetch_leader(struct query *query)
{
	struct ping *ping = (struct ping *)query;

	if (ping->denied)
		return ZKQ_ENOAUTH;
	if (ping->leads)
		plan_get(&query->reads.plan, 0, 0, node_of_text(NODE_CANDIDATE, "", 0, ping->leads), REC_BYTES, false);
	query_request(query, on_leader, query);
	return ZKQ_OK;
}

static int
deliver_ping(struct query *query)
{
	struct ping *ping = (struct ping *)query;
	struct zkq *handle = query->handle;

	if (ping->query.arena.failed)
		return ZKQ_ENOMEM;
	ping->info.server = zk_server(link_zk(handle->link), ping->server, sizeof ping->server) ? ping->server : NULL;
	ping->info.session_timeout_ms = handle->session_timeout_ms;
	query->total = 1;
	ping->callback(query->context, &ping->info);
	return ZKQ_OK;
}

int
zkq_ping(struct zkq *handle, zkq_ping_fn *callback, zkq_done_fn *done, void *context)
{
	static query_step_fn *const steps[] = { fetch_first, fetch_leader, deliver_ping, NULL };

	if (!callback)
		return ZKQ_EINVAL;
	struct ping *ping = query_new(sizeof *ping, handle, steps, context);
	if (!ping)
		return ZKQ_ENOMEM;
	ping->callback = callback;
	query_begin(&ping->query, done);
	return ZKQ_OK;
}

int
zkq_ping_sync(struct zkq *handle, int timeout_ms, zkq_ping_fn *callback, void *context)
{
	return loop_query(handle, zkq_ping(handle, callback, NULL, context), loop_deadline(timeout_ms), NULL);
}
