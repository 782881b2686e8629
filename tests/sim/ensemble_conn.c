/* SPDX-License-Identifier: Apache-2.0 */
/* A server of the simulated ensemble, and its connections. */
#include "ensemble_parts.h"

#include <stdlib.h>

void
conn_unserve(struct conn *conn)
{
	if (!conn->served)
		return;
	conn->served = false;
	while (conn->watches)
		watch_remove(conn->watches);
	struct conn **link = &conn->ensemble->servers[conn->server].conns;
	while (*link != conn)
		link = &(*link)->next_served;
	*link = conn->next_served;
	/* Nobody will get these replies; those that are on their way to the order may still be applied. */
	for (struct call *next; conn->head; conn->head = next) {
		next = conn->head->next;
		call_drop(conn->ensemble, conn->head);
	}
	conn->tail = NULL;
	session_review(conn->ensemble, conn->session);
}

static void
client_lost(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct conn *conn = object;
	struct client *client = conn->client;

	if (client_hold(client, client_lost, context, object, arg))
		return;
	if (!client || client->dead || client->conn != conn)
		return;
	struct raw_reply unknown = { .rc = RC_UNKNOWN, .failed_op = -1 };
	client->conn = NULL;
	bool told = client->connected;
	client->connected = false;
	struct call *last = client->out_last;
	uint64_t attempt = client->attempt;
	if (told)
		client->callbacks.state(client->context, CLIENT_DISCONNECTED, 0, 0, false);
	while (last && client->out && !client->dead) {
		bool end = client->out == last;

		call_complete(client, client->out, &unknown);
		if (end)
			break;
	}
	if (!client->dead && client->attempt == attempt)
		connect_later(client, agenda_between(ensemble->agenda, 1000, ensemble->conf.reconnect_us));
}

/* Both sides notice that the connection is gone; what is under way is lost from some moment on. */
void
conn_break(struct conn *conn)
{
	struct ensemble *ensemble = conn->ensemble;
	struct agenda *agenda = ensemble->agenda;

	if (conn->served) {
		conn->lost_from_us = agenda->now_us;
		if (agenda_chance(agenda, 500000))
			conn->lost_from_us += agenda_between(agenda, 0, 2 * ensemble->conf.latency_us);
		if (agenda_chance(agenda, ensemble->conf.late_ppm))
			conn->late_us = agenda_between(agenda, 0, 2 * SECOND_US);
		conn_unserve(conn);
	}
	if (conn->up) {
		conn->up = false;
		agenda_at(agenda, agenda->now_us + 1, client_lost, ensemble, conn, 0);
	}
}

/* Whether the newest state of the znode is another one. */
static bool
is_stale(const struct conn *conn, const char *path, const struct znode *node)
{
	const struct ensemble *ensemble = conn->ensemble;

	if (conn->server == 0 || ensemble->servers[conn->server].applied == ensemble->zxid)
		return false;
	const struct znode *newest = tree_find(&ensemble->tree, path);
	return !newest != !node ||
	    (node && (node->stat.mzxid != newest->stat.mzxid || node->stat.pzxid != newest->stat.pzxid));
}

struct znode_stat
reported_stat(const struct ensemble *ensemble, const struct znode *node)
{
	struct znode_stat stat = node->stat;

	if (ensemble->conf.like_keeper)
		stat.pzxid = node->keeper_pzxid;
	return stat;
}

/* turn: no order of children is promised. */
static void
answer_read(const struct ensemble *ensemble, const struct znode *node, const struct raw_request *request, int turn,
    struct arena *arena, struct raw_reply *reply)
{
	reply->rc = node ? RC_OK : RC_NONODE;
	if (!node)
		return;
	reply->stat = reported_stat(ensemble, node);
	if (request->kind == REQ_GET) {
		reply->len = node->blob ? node->blob->len : 0;
		reply->data = arena_copy(arena, node->blob ? node->blob->data : "", reply->len);
	} else if (request->kind == REQ_ACL) {
		reply->acl_count = ensemble_read_acl(node, arena, &reply->acl);
		if (ensemble->conf.like_keeper && has_open_acl(node))
			reply->acl_count = 0;
	} else if (request->kind == REQ_LIST) {
		int count = node->stat.children, at = 0;
		const char **names = arena_alloc(arena, (size_t)count * sizeof *names + 1);

		for (const struct znode *child = node->children; child; child = child->next)
			names[(at++ + turn) % count] = arena_string(arena, child->name);
		reply->children = names;
		reply->child_count = count;
	}
}

void
ensemble_peek(const struct ensemble *ensemble, const struct raw_request *request, struct arena *arena,
    struct raw_reply *reply)
{
	*reply = (struct raw_reply){ .rc = RC_OK, .failed_op = -1 };
	if (request->kind != REQ_SYNC)
		answer_read(ensemble, tree_find(&ensemble->tree, request->path), request, 0, arena, reply);
}

static void
do_read(struct conn *conn, struct call *call)
{
	struct ensemble *ensemble = conn->ensemble;
	const struct tree *tree = conn->server == 0 ? &ensemble->tree : &ensemble->servers[conn->server].tree;
	const struct raw_request *request = &call->request;
	const char *path = request->path;

	if (!path_fits(path)) {
		call->reply.rc = RC_INVALID;
		return;
	}
	const struct znode *node = tree_find(tree, path);
	ensemble->stale_reads += is_stale(conn, path, node);
	if (node && request->kind != REQ_EXISTS &&
	    !call_may(call, node, request->kind == REQ_ACL ? PERM_READ | PERM_ADMIN : PERM_READ)) {
		call->reply.rc = RC_NOAUTH;
		return;
	}
	if (request->watch && (node || request->kind == REQ_EXISTS))
		watch_add(conn, request->kind == REQ_LIST ? WATCH_CHILD : WATCH_DATA, path);
	const bool turns = request->kind == REQ_LIST && node && node->stat.children;
	answer_read(ensemble, node, request,
	    turns ? (int)rng_below(&ensemble->agenda->rng, (uint64_t)node->stat.children) : 0, &call->arena,
	    &call->reply);
}

static void
end_session(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;

	(void)arg;
	session_end(ensemble, object);
}

/* The connection goes, and right afterwards the session. */
static void
conn_expire(struct conn *conn)
{
	conn_break(conn);
	agenda_at(conn->ensemble->agenda, conn->ensemble->agenda->now_us, end_session, conn->ensemble, conn->session,
	    0);
}

static void
refuse(struct call *call)
{
	const struct raw_request *request = &call->request;
	struct raw_reply *reply = &call->reply;

	*reply = (struct raw_reply){ .rc = call->mishap.rc, .failed_op = call->mishap.failed_op };
	if (request->kind != REQ_MULTI || reply->failed_op < 0)
		return;
	struct raw_result *results = arena_alloc(&call->arena, (size_t)request->op_count * sizeof *results + 1);
	if (!results)
		abort();
	for (int i = 0; i < request->op_count; i++)
		results[i] = (struct raw_result){ .rc = i == reply->failed_op ? reply->rc : RC_ROLLEDBACK };
	reply->results = results;
	reply->result_count = request->op_count;
}

/* After the request has been answered; true when the reply cannot arrive. */
static bool
mishap_after(struct conn *conn, struct call *call)
{
	switch (call->mishap.kind) {
	case MISHAP_CUT_AFTER:
		conn_break(conn);
		return true;
	case MISHAP_EXPIRED_AFTER:
		conn_expire(conn);
		return true;
	default:
		return false;
	}
}

/* Answers what can be answered, in order. */
void
conn_pump(struct conn *conn)
{
	struct ensemble *ensemble = conn->ensemble;
	struct server *server = &ensemble->servers[conn->server];

	while (conn->served && conn->head) {
		struct call *call = conn->head;

		if (call_is_read(call) && call->mishap.kind == MISHAP_REFUSED)
			refuse(call);
		else if (call_is_read(call))
			do_read(conn, call);
		else if (!call->decided || call->zxid > server->applied)
			return;
		if (call_is_write(call) && loses(ensemble, ensemble->conf.lose_reply_ppm)) {
			conn_break(conn);
			return;
		}
		if (mishap_after(conn, call))
			return;
		conn->head = call->next;
		if (!conn->head)
			conn->tail = NULL;
		if (call->is_close)
			call_drop(ensemble, call);
		else
			send_down(conn, call, WATCH_CREATED, NULL);
	}
}

static void
pump(void *context, void *object, uint64_t arg)
{
	(void)context;
	(void)arg;
	conn_pump(object);
}

/* The request has its turn in the order of all servers. Holds a reference of its own. */
static void
order(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct call *call = object;
	struct conn *conn = call->conn;
	struct session *session = conn->session;

	if (conn->late_us && !arg && !ensemble->down) {
		int64_t at_us = ensemble->agenda->now_us + conn->late_us;

		if (at_us < conn->order_us)
			at_us = conn->order_us;
		conn->order_us = at_us;
		agenda_at(ensemble->agenda, at_us, order, ensemble, call, 1);
		return;
	}
	/* A server answers what came before of a connection before it does what came after. */
	if (conn->served)
		conn_pump(conn);
	/* The session has ended or moved on to another connection: refused, and nobody hears of it. */
	if (ensemble->down || !session->alive || session->conn != conn) {
		call_drop(ensemble, call);
		return;
	}
	if (call->is_close) {
		session_end(ensemble, session);
		call_drop(ensemble, call);
		return;
	}
	if (call->mishap.kind == MISHAP_REFUSED)
		refuse(call);
	else if (call->request.kind == REQ_MULTI)
		order_multi(ensemble, call);
	else if (call->request.kind == REQ_SET_ACL)
		order_set_acl(ensemble, call);
	else
		call->reply.rc = RC_OK;
	call->decided = true;
	call->zxid = ensemble->zxid;
	if (conn->served)
		agenda_at(ensemble->agenda, ensemble->agenda->now_us, pump, ensemble, conn, 0);
	call_drop(ensemble, call);
}

void
conn_forward(struct conn *conn, struct call *call)
{
	struct ensemble *ensemble = conn->ensemble;
	int64_t at_us = ensemble->agenda->now_us + delay_of(ensemble, ensemble->conf.commit_us);

	if (at_us < conn->order_us)
		at_us = conn->order_us;
	conn->order_us = at_us;
	call->refs++;
	call->forwarded = true;
	agenda_at(ensemble->agenda, at_us, order, ensemble, call, 0);
}

/* A request arrives at its server. */
void
conn_receive(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct call *call = object;
	struct conn *conn = call->conn;

	(void)arg;
	if (conn->dark & DARK_UP || ensemble->down ||
	    (!conn->served && ensemble->agenda->now_us >= conn->lost_from_us)) {
		call_drop(ensemble, call);
		return;
	}
	if (call->mishap.kind == MISHAP_EXPIRED_BEFORE && conn->served) {
		conn_expire(conn);
		call_drop(ensemble, call);
		return;
	}
	if (!call_is_read(call) && !ensemble->servers[conn->server].stalled)
		conn_forward(conn, call);
	if (!conn->served) {
		call_drop(ensemble, call);
		return;
	}
	call->next = NULL;
	if (conn->tail)
		conn->tail->next = call;
	else
		conn->head = call;
	conn->tail = call;
	conn_pump(conn);
}
