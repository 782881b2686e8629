/* SPDX-License-Identifier: Apache-2.0 */
/* A client of the simulated ensemble: its connection, its session and its outstanding requests. */
#include "ensemble_parts.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void
copy_request(struct call *call, const struct raw_request *request)
{
	struct arena *arena = &call->arena;
	struct raw_request *copy = &call->request;

	*copy = *request;
	copy->watch &= request->kind != REQ_ACL;
	copy->path = arena_string(arena, request->path);
	if (request->kind != REQ_MULTI)
		return;
	copy->ops = arena_alloc(arena, (size_t)request->op_count * sizeof *copy->ops + 1);
	for (int i = 0; i < request->op_count; i++) {
		copy->ops[i] = request->ops[i];
		copy->ops[i].path = arena_string(arena, request->ops[i].path);
		if (request->ops[i].len)
			copy->ops[i].data = arena_copy(arena, request->ops[i].data, request->ops[i].len);
	}
}

static void
copy_acls(const struct client *client, struct call *call, const struct raw_request *request)
{
	const struct ensemble_conf *conf = &client->ensemble->conf;
	struct raw_acl acl[SIM_ACL_MAX];

	if (request->kind == REQ_SET_ACL) {
		call->acls = arena_alloc(&call->arena, sizeof *call->acls);
		call->acls[0] = acl_format(&call->arena, client, request->acl, request->acl_count);
	}
	if (request->kind != REQ_MULTI || !conf->choose_acl)
		return;
	call->acls = arena_alloc(&call->arena, (size_t)request->op_count * sizeof *call->acls + 1);
	for (int i = 0; i < request->op_count; i++) {
		const struct raw_op *op = &request->ops[i];
		const int count = op->kind == OP_CREATE ? conf->choose_acl(conf->acl_context, client, op, acl) : 0;

		call->acls[i] = acl_format(&call->arena, client, acl, count);
	}
}

static void
send_up(struct conn *conn, struct call *call)
{
	struct ensemble *ensemble = conn->ensemble;
	int64_t at_us = ensemble->agenda->now_us + delay_of(ensemble, ensemble->conf.latency_us);

	at_us += conn->client->distance_us;
	if (at_us < conn->up_us)
		at_us = conn->up_us;
	conn->up_us = at_us;
	agenda_at(ensemble->agenda, at_us, conn_receive, ensemble, call, 0);
}

static void
not_sent(void *context, void *object, uint64_t arg)
{
	struct client *client = context;
	struct call *call = object;
	struct raw_reply reply = { .rc = arg ? RC_INVALID : RC_NOTSENT, .failed_op = -1 };

	if (client_hold(client, not_sent, context, object, arg))
		return;
	if (!client->dead && !call->answered)
		call_complete(client, call, &reply);
	call_drop(client->ensemble, call);
}

static void
outstanding(struct client *client, struct call *call)
{
	call->prev_out = client->out_last;
	if (client->out_last)
		client->out_last->next_out = call;
	else
		client->out = call;
	client->out_last = call;
	client->out_count++;
}

static size_t
request_size(const struct raw_request *request)
{
	size_t size = 64;

	for (int i = 0; request->kind == REQ_MULTI && i < request->op_count; i++)
		size += strlen(request->ops[i].path) + request->ops[i].len + 64;
	return size;
}

static void
transmit(struct conn *conn, struct call *call)
{
	struct ensemble *ensemble = conn->ensemble;

	if (conn->up && call->request.kind == REQ_MULTI && loses(ensemble, ensemble->conf.lose_request_ppm))
		conn_break(conn);
	if (conn->up && call->mishap.kind == MISHAP_CUT_BEFORE)
		conn_break(conn);
	if (!conn->up || conn->dark & DARK_UP)
		return;
	call->refs++;
	send_up(conn, call);
}

void
client_send_queued(struct client *client)
{
	struct call *call;

	while ((call = client->queued) && client->connected && client->conn) {
		const int operations = raw_count_operations(&call->request);

		if (call->is_queued && client->operations_in_flight > 0 &&
		    client->operations_in_flight + operations > OPERATIONS_IN_FLIGHT_MAX)
			return;
		client->queued = call->next_out;
		if (!call->is_queued)
			continue; /* it is about to be refused */
		call->is_queued = false;
		call->operations = operations;
		client->operations_in_flight += operations;
		transmit(call->conn, call);
	}
}

void
client_send(struct client *client, uint64_t cookie, const struct raw_request *request)
{
	struct ensemble *ensemble = client->ensemble;
	struct call *call = call_new(ensemble);
	struct conn *conn = client->conn;

	assert(!client->dead);
	call->cookie = cookie;
	call->mishap = client->mishap;
	client->mishap = (struct mishap){ .kind = MISHAP_NONE };
	call->conn = conn;
	call->refs = 2;
	copy_request(call, request);
	copy_acls(client, call, request);
	outstanding(client, call);
	bool too_large = request_size(request) > 1048575;
	if (call->mishap.kind == MISHAP_NOTSENT && client->connected) { /* as zk/ does when it has no memory */
		agenda_at(ensemble->agenda, ensemble->agenda->now_us + 20000, not_sent, client, call, false);
		return;
	}
	if (!client->connected || !conn || too_large) {
		agenda_at(ensemble->agenda, ensemble->agenda->now_us + 1, not_sent, client, call, too_large);
		return;
	}
	call->refs = 1;
	call->is_queued = true;
	if (!client->queued)
		client->queued = call;
	client_send_queued(client);
}

void
client_set_distance(struct client *client, int64_t distance_us)
{
	client->distance_us = distance_us;
}

void
client_mishap(struct client *client, const struct mishap *mishap)
{
	client->mishap = *mishap;
}

static void
connect_now(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct client *client = object;
	struct agenda *agenda = ensemble->agenda;

	if (client->dead || client->attempt != arg || client->conn)
		return;
	int index = client->tied >= 0 ? client->tied : (int)rng_below(&agenda->rng, (uint64_t)ensemble->conf.servers);
	struct server *server = &ensemble->servers[index];
	struct session *session = client->session;
	if (client->stopped || ensemble->down || agenda->now_us < client->silent_until_us || server->stalled ||
	    server->applied < client->last_zxid) {
		connect_later(client, agenda_between(agenda, 1000, ensemble->conf.reconnect_us));
		return;
	}
	if (session && (!session->alive || session->orphan)) {
		/* Watches die with the handle. */
		client->session = NULL;
		client->last_zxid = 0;
		locals_clear(client);
		connect_later(client, agenda_between(agenda, 1000, ensemble->conf.reconnect_us));
		client->callbacks.state(client->context, CLIENT_EXPIRED, 0, 0, false);
		return;
	}
	bool fresh = !session;
	if (fresh) {
		session = sim_need(calloc(1, sizeof *session));
		session->id = FIRST_SESSION + ++ensemble->last_session;
		session->timeout_ms = client->timeout_ms;
		session->alive = true;
		session->next = ensemble->sessions[session->id % 256];
		ensemble->sessions[session->id % 256] = session;
		client->session = session;
		ensemble->zxid++;
		order_publish(ensemble, ensemble_time_ms(ensemble), NULL, 0, 0);
	}
	struct conn *conn = sim_need(calloc(1, sizeof *conn));
	conn->ensemble = ensemble;
	conn->client = conn->owner = client;
	conn->session = session;
	conn->server = index;
	conn->up = conn->served = true;
	conn->lost_from_us = INT64_MAX;
	conn->next = ensemble->conns;
	ensemble->conns = conn;
	conn->next_served = server->conns;
	server->conns = conn;
	struct conn *old = session->conn;
	session->conn = conn;
	client->conn = conn;
	client->connected = true;
	if (old && old->served)
		conn_unserve(old);
	session_review(ensemble, session);
	/* Watches are set again, and fire for what the client has not seen. The events are on their way before
	 * the owner can send anything. */
	const struct tree *tree = index == 0 ? &ensemble->tree : &server->tree;
	for (int i = 0; i < 64; i++)
		for (struct local *local = client->locals[i]; local; local = local->next) {
			const struct znode *node = tree_find(tree, local->path);

			switch (local->type) {
			case LOCAL_NODE:
				if (!node)
					send_down(conn, NULL, WATCH_DELETED, local->path);
				else if (node->stat.mzxid > client->last_zxid)
					send_down(conn, NULL, WATCH_CHANGED, local->path);
				else
					watch_add(conn, WATCH_DATA, local->path);
				break;
			case LOCAL_EXIST:
				if (node)
					send_down(conn, NULL, WATCH_CREATED, local->path);
				else
					watch_add(conn, WATCH_DATA, local->path);
				break;
			case LOCAL_CHILD:
				if (!node)
					send_down(conn, NULL, WATCH_DELETED, local->path);
				else if (node->stat.pzxid > client->last_zxid)
					send_down(conn, NULL, WATCH_CHILDREN, local->path);
				else
					watch_add(conn, WATCH_CHILD, local->path);
				break;
			}
		}
	client->callbacks.state(client->context, CLIENT_CONNECTED, session->id, session->timeout_ms, fresh);
}

void
connect_later(struct client *client, int64_t delay_us)
{
	struct ensemble *ensemble = client->ensemble;

	agenda_at(ensemble->agenda, ensemble->agenda->now_us + delay_us, connect_now, ensemble, client,
	    ++client->attempt);
}

struct client *
client_new(struct ensemble *ensemble, const struct client_callbacks *callbacks, void *context, int32_t timeout_ms)
{
	struct client *client = sim_need(calloc(1, sizeof *client));

	client->ensemble = ensemble;
	client->callbacks = *callbacks;
	client->context = context;
	client->timeout_ms = timeout_ms;
	client->tied = -1;
	if (ensemble->conf.tied_ppm && agenda_chance(ensemble->agenda, ensemble->conf.tied_ppm))
		client->tied = (int)rng_below(&ensemble->agenda->rng, (uint64_t)ensemble->conf.servers);
	client->next = ensemble->clients;
	ensemble->clients = client;
	connect_later(client, delay_of(ensemble, ensemble->conf.latency_us));
	return client;
}

static void
send_close(struct client *client)
{
	struct ensemble *ensemble = client->ensemble;
	struct conn *conn = client->conn;

	if (!conn || !conn->up || conn->dark & DARK_UP)
		return;
	struct call *call = call_new(ensemble);
	call->conn = conn;
	call->is_close = true;
	send_up(conn, call);
}

static void
new_session(void *context, void *object, uint64_t arg)
{
	struct client *client = context;
	struct raw_reply unknown = { .rc = RC_UNKNOWN, .failed_op = -1 };

	if (client_hold(client, new_session, context, object, arg))
		return;
	if (client->dead || client->attempt != arg)
		return;
	client->connected = false;
	while (client->out && !client->dead)
		call_complete(client, client->out, &unknown);
	if (client->dead)
		return;
	connect_later(client, agenda_between(client->ensemble->agenda, 1000, client->ensemble->conf.reconnect_us));
	client->callbacks.state(client->context, CLIENT_EXPIRED, 0, 0, false);
}

void
client_new_session(struct client *client)
{
	send_close(client);
	if (client->conn) {
		client->conn->up = false;
		client->conn->client = NULL;
	}
	struct session *session = client->session;
	client->conn = NULL;
	client->session = NULL;
	client->last_zxid = 0;
	client->connected = false;
	locals_clear(client);
	session_review(client->ensemble, session);
	agenda_at(client->ensemble->agenda, client->ensemble->agenda->now_us + 1, new_session, client, NULL,
	    ++client->attempt);
}

static void
forget_outstanding(struct client *client)
{
	for (struct call *next; client->out; client->out = next) {
		next = client->out->next_out;
		client->out->answered = true;
		call_drop(client->ensemble, client->out);
	}
	client->out_last = client->queued = NULL;
	client->out_count = client->operations_in_flight = 0;
}

void
client_close(struct client *client)
{
	send_close(client);
	client->dead = true;
	forget_outstanding(client);
	if (client->session)
		session_review(client->ensemble, client->session);
}

void
client_kill(struct client *client)
{
	client->dead = true;
	forget_outstanding(client);
	if (client->conn)
		conn_break(client->conn);
}

bool
client_knows_all(const struct client *client)
{
	const struct ensemble *ensemble = client->ensemble;
	const struct conn *conn = client->conn;

	return conn && conn->up && conn->served && !conn->dark && !client->stopped && !client->out_count &&
	    !ensemble->down && conn->down_us <= ensemble->agenda->now_us &&
	    (!conn->server || ensemble->servers[conn->server].applied == ensemble->zxid);
}

bool
client_connected(const struct client *client)
{
	return client->connected;
}

int64_t
client_session(const struct client *client)
{
	return client->session ? client->session->id : 0;
}

void *
client_context(const struct client *client)
{
	return client->context;
}

bool
client_was_applied(const struct client *client)
{
	return client->was_applied;
}

int
client_outstanding(const struct client *client)
{
	return client->out_count;
}

int
client_writes_outstanding(const struct client *client)
{
	int count = 0;

	for (const struct call *call = client->out; call; call = call->next_out)
		count += call_is_write(call);
	return count;
}

/* ---- faults ---- */

void
client_cut(struct client *client)
{
	if (client->conn)
		conn_break(client->conn);
}

static void
notice(void *context, void *object, uint64_t arg)
{
	(void)context;
	(void)arg;
	conn_break(object);
}

static void
darken(struct client *client, unsigned ways, int64_t until_us)
{
	struct ensemble *ensemble = client->ensemble;
	struct conn *conn = client->conn;

	if (until_us > client->silent_until_us)
		client->silent_until_us = until_us;
	if (!conn || !conn->up || conn->dark)
		return;
	conn->dark = ways;
	session_review(ensemble, conn->session);
	int64_t patience_us = client->timeout_ms * INT64_C(1000) * 2 / 3;
	agenda_at(ensemble->agenda,
	    ensemble->agenda->now_us + agenda_between(ensemble->agenda, patience_us / 2, patience_us), notice, ensemble,
	    conn, 0);
}

void
client_silence(struct client *client, int64_t until_us)
{
	darken(client, DARK_UP | DARK_DOWN, until_us);
}

void
client_deafen(struct client *client, int64_t until_us)
{
	darken(client, DARK_DOWN, until_us);
}

void
client_mute(struct client *client, int64_t until_us)
{
	darken(client, DARK_UP, until_us);
}

void
client_stop(struct client *client, bool stopped)
{
	client->stopped = stopped;
	for (struct held *held; !stopped && (held = client->held);) {
		client->held = held->next;
		agenda_at(client->ensemble->agenda, 0, held->function, held->context, held->object, held->arg);
		free(held);
	}
	if (!stopped)
		client->held_last = NULL;
	session_review(client->ensemble, client->session);
}

void
client_expire(struct client *client)
{
	if (client->session)
		session_end(client->ensemble, client->session);
}

void
client_orphan(struct client *client)
{
	if (client->session)
		client->session->orphan = true;
	client_cut(client);
}
