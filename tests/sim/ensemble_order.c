/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The total order of writes in the simulated ensemble: their effect on the tree, their propagation, and session expiry.
 */
#include "ensemble_parts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the order ---- */

static struct session *
session_find(struct ensemble *ensemble, int64_t id)
{
	for (struct session *session = ensemble->sessions[id % 256]; session; session = session->next)
		if (session->id == id)
			return session;
	return NULL;
}

static void
own(struct session *session, struct znode *node)
{
	node->prev_owned = session->owned_last;
	node->next_owned = NULL;
	if (session->owned_last)
		session->owned_last->next_owned = node;
	else
		session->owned = node;
	session->owned_last = node;
}

static void
disown(struct session *session, struct znode *node)
{
	if (node->prev_owned)
		node->prev_owned->next_owned = node->next_owned;
	else
		session->owned = node->next_owned;
	if (node->next_owned)
		node->next_owned->prev_owned = node->prev_owned;
	else
		session->owned_last = node->prev_owned;
	node->next_owned = node->prev_owned = NULL;
}

void
order_log_free(struct txn_log *log)
{
	for (int i = 0; i < log->count; i++) {
		free(log->changes[i].path);
		blob_drop(log->changes[i].blob);
		blob_drop(log->changes[i].old);
		blob_drop(log->changes[i].acl);
	}
	free(log->changes);
	free(log);
}

/* Frees what all servers have applied; the last one stays, its successor will be linked to it. */
static void
log_trim(struct ensemble *ensemble)
{
	while (ensemble->log_head != ensemble->log_tail && ensemble->log_head->refs == 0) {
		struct txn_log *log = ensemble->log_head;

		ensemble->log_head = log->next;
		order_log_free(log);
	}
}

/* The server that the session is connected to has learnt of its end. */
static void
hang_up(struct ensemble *ensemble, int64_t id, int index)
{
	struct session *session = session_find(ensemble, id);
	struct conn *conn = session->conn;

	if (!conn || conn->server != index || !conn->served)
		return;
	if (conn->dark)
		conn_unserve(conn);
	else
		conn_break(conn);
}

/* A follower does what is in the log up to zxid. */
void
server_apply(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct server *server = object;
	int index = (int)(server - ensemble->servers);

	if (server->stalled)
		return;
	while (server->next && server->next->zxid <= (int64_t)arg) {
		struct txn_log *log = server->next;

		server->applied = log->zxid;
		for (int i = 0; i < log->count; i++)
			tree_apply(&server->tree, &log->changes[i], log->zxid, log->time_ms);
		trigger_changes(ensemble, index, log->changes, log->count);
		server->next = log->next;
		if (log->ended)
			hang_up(ensemble, log->ended, index);
		log->refs--;
		for (struct conn *conn = server->conns, *next; conn; conn = next) {
			next = conn->next_served;
			conn_pump(conn);
		}
	}
	log_trim(ensemble);
}

/* The newest transaction: server 0 tells its watchers, the others get it later. Takes over changes. */
void
order_publish(struct ensemble *ensemble, int64_t time_ms, struct change *changes, int count, int64_t ended)
{
	struct txn_log *log = sim_need(calloc(1, sizeof *log));

	log->zxid = ensemble->zxid;
	log->time_ms = time_ms;
	log->changes = changes;
	log->count = count;
	log->ended = ended;
	log->refs = ensemble->conf.servers - 1;
	if (ensemble->log_tail)
		ensemble->log_tail->next = log;
	else
		ensemble->log_head = log;
	ensemble->log_tail = log;
	ensemble->servers[0].applied = ensemble->zxid;
	trigger_changes(ensemble, 0, changes, count);
	for (int i = 1; i < ensemble->conf.servers; i++) {
		struct server *server = &ensemble->servers[i];

		if (!server->next)
			server->next = log;
		int64_t at_us = ensemble->agenda->now_us + agenda_between(ensemble->agenda, 0, ensemble->conf.lag_us);
		if (at_us < server->apply_us)
			at_us = server->apply_us;
		server->apply_us = at_us;
		agenda_at(ensemble->agenda, at_us, server_apply, ensemble, server, (uint64_t)log->zxid);
	}
	if (ended)
		hang_up(ensemble, ended, 0);
	log_trim(ensemble);
}

struct undo {
	enum {
		UNDO_CREATE,
		UNDO_DELETE,
		UNDO_SET
	} kind;
	struct znode *node;
	struct znode_stat parent, stat;
	int64_t keeper_pzxid;
	int32_t sequence;
	struct blob *blob;
};

static void
undo_all(struct ensemble *ensemble, struct undo *undos, int count)
{
	while (count-- > 0) {
		struct undo *undo = &undos[count];
		struct znode *node = undo->node, *parent = node->parent;

		switch (undo->kind) {
		case UNDO_CREATE:
			if (node->stat.owner)
				disown(session_find(ensemble, node->stat.owner), node);
			tree_unlink(&ensemble->tree, node, 0);
			parent->stat = undo->parent;
			parent->sequence = undo->sequence;
			parent->keeper_pzxid = undo->keeper_pzxid;
			znode_free(node);
			break;
		case UNDO_DELETE:
			tree_relink(&ensemble->tree, node);
			parent->stat = undo->parent;
			if (node->stat.owner)
				own(session_find(ensemble, node->stat.owner), node);
			break;
		case UNDO_SET:
			blob_drop(node->blob);
			node->blob = undo->blob;
			node->stat = undo->stat;
			break;
		}
	}
}

bool
path_fits(const char *path)
{
	size_t len = path ? strlen(path) : 0;

	if (len == 0 || path[0] != '/' || (len > 1 && path[len - 1] == '/') || strstr(path, "//"))
		return false;
	return !strstr(path, "/./") && !strstr(path, "/../") && (len < 2 || strcmp(path + len - 2, "/.") != 0) &&
	    (len < 3 || strcmp(path + len - 3, "/..") != 0);
}

static enum rc
do_op(struct ensemble *ensemble, struct call *call, const struct raw_op *op, int64_t time_ms, struct change *change,
    struct undo *undo, bool *changed, const char **created)
{
	static const int needed[] = { [OP_CHECK] = PERM_READ, [OP_SET] = PERM_WRITE, [OP_DELETE] = PERM_DELETE };
	struct tree *tree = &ensemble->tree;
	char path[2048];

	*changed = false;
	if (op->kind == OP_CREATE) {
		if (strlen(op->path) + 11 > sizeof path)
			return RC_INVALID;
		strcpy(path, op->path);
		struct znode *parent = tree_parent(tree, path);
		if (op->flags & CREATE_SEQUENCE) {
			if (!parent)
				return RC_NONODE;
			snprintf(path + strlen(path), 11, "%010d", (int)parent->sequence);
		}
		if (!path_fits(path))
			return RC_INVALID;
		if (!parent)
			return strcmp(path, "/") == 0 ? RC_NODEEXISTS : RC_NONODE;
		if (!call_may(call, parent, PERM_CREATE))
			return RC_NOAUTH;
		if (tree_find(tree, path))
			return RC_NODEEXISTS;
		if (parent->stat.owner)
			return RC_OTHER;
		struct session *session = call->conn->session;
		int64_t owner = op->flags & CREATE_EPHEMERAL ? session->id : 0;
		*undo = (struct undo){ .kind = UNDO_CREATE,
			.parent = parent->stat,
			.sequence = parent->sequence,
			.keeper_pzxid = parent->keeper_pzxid };
		struct blob *blob = blob_new(op->data, op->len);
		undo->node = tree_create(tree, parent, path, blob, owner, ensemble->zxid, time_ms);
		if (owner)
			own(session, undo->node);
		*change = (struct change){
			.kind = CHANGE_CREATE, .path = sim_need(strdup(path)), .blob = blob, .owner = owner
		};
		const char *acl = call->acls ? call->acls[op - call->request.ops] : "";
		change->acl = blob_new(acl, strlen(acl));
		undo->node->acl = blob_keep(change->acl);
		*created = arena_string(&call->arena, path);
		*changed = true;
		return RC_OK;
	}
	if (!path_fits(op->path))
		return RC_INVALID;
	struct znode *node = tree_find(tree, op->path);
	if (!node)
		return RC_NONODE;
	if (op->kind == OP_DELETE && !node->parent)
		return RC_INVALID;
	if (!call_may(call, op->kind == OP_DELETE ? node->parent : node, needed[op->kind]))
		return RC_NOAUTH;
	if (op->version != ANY_VERSION && op->version != node->stat.version)
		return RC_BADVERSION;
	switch (op->kind) {
	case OP_CHECK:
	case OP_CREATE:
		break;
	case OP_SET:
		*undo =
		    (struct undo){ .kind = UNDO_SET, .node = node, .stat = node->stat, .blob = blob_keep(node->blob) };
		struct blob *blob = blob_new(op->data, op->len);
		tree_set(node, blob, ensemble->zxid, time_ms);
		call->reply.stat = reported_stat(ensemble, node);
		*change = (struct change){ .kind = CHANGE_SET,
			.path = sim_need(strdup(op->path)),
			.blob = blob,
			.old = blob_keep(undo->blob),
			.version = node->stat.version,
			.czxid = node->stat.czxid };
		*changed = true;
		break;
	case OP_DELETE:
		if (node->children)
			return RC_NOTEMPTY;
		*undo = (struct undo){ .kind = UNDO_DELETE, .node = node, .parent = node->parent->stat };
		tree_unlink(tree, node, ensemble->zxid);
		if (node->stat.owner)
			disown(session_find(ensemble, node->stat.owner), node);
		*change = (struct change){ .kind = CHANGE_DELETE,
			.path = sim_need(strdup(op->path)),
			.owner = node->stat.owner,
			.old = blob_keep(node->blob),
			.version = node->stat.version,
			.czxid = node->stat.czxid };
		*changed = true;
		break;
	}
	return RC_OK;
}

void
order_multi(struct ensemble *ensemble, struct call *call)
{
	const struct raw_request *request = &call->request;
	int count = request->op_count, done = 0, failed = -1;
	struct raw_result *results = arena_alloc(&call->arena, (size_t)count * sizeof *results + 1);
	struct change *changes = sim_need(calloc((size_t)count + 1, sizeof *changes));
	struct undo *undos = sim_need(calloc((size_t)count + 1, sizeof *undos));
	int64_t time_ms = ensemble_time_ms(ensemble);
	enum rc rc = RC_OK;

	ensemble->zxid++;
	for (int i = 0; i < count && failed < 0; i++) {
		bool changed;

		rc = do_op(ensemble, call, &request->ops[i], time_ms, &changes[done], &undos[done], &changed,
		    &results[i].created);
		results[i].rc = rc;
		if (rc != RC_OK)
			failed = i;
		else if (changed)
			done++;
	}
	if (failed >= 0) {
		undo_all(ensemble, undos, done);
		for (int i = 0; i < done; i++) {
			free(changes[i].path);
			blob_drop(changes[i].blob);
			blob_drop(changes[i].old);
			blob_drop(changes[i].acl);
		}
		for (int i = 0; i < count; i++)
			if (i != failed)
				results[i] = (struct raw_result){ .rc = RC_ROLLEDBACK };
		done = 0;
		call->reply.stat = (struct znode_stat){ 0 };
	} else {
		for (int i = 0; i < done; i++) {
			if (undos[i].kind == UNDO_SET)
				blob_drop(undos[i].blob);
			if (undos[i].kind == UNDO_DELETE)
				znode_free(undos[i].node);
		}
	}
	free(undos);
	call->reply.rc = rc;
	call->reply.results = results;
	call->reply.result_count = count;
	call->reply.failed_op = failed;
	if (ensemble->on_txn) {
		struct txn txn = { .zxid = ensemble->zxid,
			.time_ms = time_ms,
			.session = call->conn->session->id,
			.client = call->conn->owner,
			.connection = call->conn,
			.request = request,
			.rc = rc,
			.failed_op = failed,
			.results = results,
			.changes = changes,
			.change_count = done };

		ensemble->on_txn(ensemble->context, &txn);
	}
	order_publish(ensemble, time_ms, changes, done, 0);
}

void
order_set_acl(struct ensemble *ensemble, struct call *call)
{
	const struct znode *node = tree_find(&ensemble->tree, call->request.path);
	const int64_t time_ms = ensemble_time_ms(ensemble);

	if (!node || !call_may(call, node, PERM_ADMIN)) {
		call->reply.rc = node ? RC_NOAUTH : RC_NONODE;
		return;
	}
	struct change *change = sim_need(malloc(sizeof *change));
	*change = (struct change){ .kind = CHANGE_ACL,
		.path = sim_need(strdup(node->path)),
		.acl = blob_new(call->acls[0], strlen(call->acls[0])) };
	tree_apply(&ensemble->tree, change, ++ensemble->zxid, time_ms);
	call->reply.rc = RC_OK;
	order_publish(ensemble, time_ms, change, 1, 0);
}

void
session_end(struct ensemble *ensemble, struct session *session)
{
	struct change *changes;
	int count = 0;
	int64_t time_ms = ensemble_time_ms(ensemble);

	if (!session->alive)
		return;
	session->alive = false;
	session->generation++;
	ensemble->zxid++;
	for (struct znode *node = session->owned; node; node = node->next_owned)
		count++;
	changes = sim_need(calloc((size_t)count + 1, sizeof *changes));
	count = 0;
	while (session->owned) {
		struct znode *node = session->owned;

		changes[count++] = (struct change){
			.kind = CHANGE_DELETE, .path = sim_need(strdup(node->path)), .owner = session->id
		};
		disown(session, node);
		tree_unlink(&ensemble->tree, node, ensemble->zxid);
		znode_free(node);
	}
	if (ensemble->on_txn) {
		struct txn txn = { .zxid = ensemble->zxid,
			.time_ms = time_ms,
			.session = session->id,
			.rc = RC_OK,
			.failed_op = -1,
			.changes = changes,
			.change_count = count };

		ensemble->on_txn(ensemble->context, &txn);
	}
	order_publish(ensemble, time_ms, changes, count, session->id);
}

/* ---- sessions: who is heard of ---- */

static bool
heard_of(const struct session *session)
{
	const struct conn *conn = session->conn;
	struct ensemble *ensemble;

	if (!conn || !conn->served || conn->dark & DARK_UP || !conn->client || conn->client->dead ||
	    conn->client->stopped)
		return false;
	ensemble = conn->ensemble;
	return !ensemble->down && !ensemble->servers[conn->server].stalled;
}

static void
session_timeout(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct session *session = object;

	if (session->alive && session->counting && session->generation == arg && !ensemble->down)
		session_end(ensemble, session);
}

/* Called whenever something changed that decides whether the session is heard of. */
void
session_review(struct ensemble *ensemble, struct session *session)
{
	if (!session || !session->alive)
		return;
	if (heard_of(session)) {
		session->counting = false;
		session->generation++;
		return;
	}
	if (session->counting)
		return;
	session->counting = true;
	int64_t timeout_us = session->timeout_ms * INT64_C(1000);
	/* The last ping was up to a third of the timeout ago. */
	int64_t left_us = timeout_us - agenda_between(ensemble->agenda, 0, timeout_us / 3) +
	    agenda_between(ensemble->agenda, 0, ensemble->conf.tick_ms * 1000);
	agenda_at(ensemble->agenda, ensemble->agenda->now_us + left_us, session_timeout, ensemble, session,
	    ++session->generation);
}

void
session_review_all(struct ensemble *ensemble)
{
	for (int i = 0; i < 256; i++)
		for (struct session *session = ensemble->sessions[i]; session; session = session->next)
			session_review(ensemble, session);
}
