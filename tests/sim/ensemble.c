/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated ZooKeeper ensemble; see ensemble.h. */
#include "ensemble_parts.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void *
sim_need(void *memory)
{
	if (!memory)
		abort();
	return memory;
}

uint64_t
path_hash(const char *path)
{
	uint64_t hash = 0xcbf29ce484222325ULL;

	for (; *path; path++)
		hash = (hash ^ (unsigned char)*path) * 0x100000001b3ULL;
	return hash ^ (hash >> 29);
}

/* ---- calls ---- */

struct call *
call_new(struct ensemble *ensemble)
{
	struct call *call = ensemble->pool;

	if (call) {
		ensemble->pool = call->next;
		struct call kept = { .arena = call->arena, .next_all = call->next_all };
		*call = kept;
		arena_reset(&call->arena);
	} else {
		call = sim_need(calloc(1, sizeof *call));
		call->next_all = ensemble->calls;
		ensemble->calls = call;
	}
	call->refs = 1;
	call->reply.failed_op = -1;
	return call;
}

void
call_drop(struct ensemble *ensemble, struct call *call)
{
	if (--call->refs > 0)
		return;
	call->next = ensemble->pool;
	ensemble->pool = call;
}

bool
call_is_write(const struct call *call)
{
	return call->request.kind == REQ_MULTI || call->request.kind == REQ_SET_ACL || call->is_close;
}

bool
call_is_read(const struct call *call)
{
	return !call_is_write(call) && call->request.kind != REQ_SYNC;
}

int64_t
delay_of(struct ensemble *ensemble, int64_t most_us)
{
	if (ensemble->conf.slow_by > 1)
		most_us *= ensemble->conf.slow_by;
	return agenda_between(ensemble->agenda, most_us / 5, most_us);
}

bool
loses(struct ensemble *ensemble, uint32_t ppm)
{
	const struct ensemble_conf *conf = &ensemble->conf;

	return agenda_chance(ensemble->agenda, ppm) &&
	    (!conf->loses || conf->loses(conf->loses_context, ensemble->losses++));
}

/* ---- faults ---- */

static void
server_unstall(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct server *server = object;

	if (server->stall_generation != arg)
		return;
	server->stalled = false;
	server_apply(ensemble, server, (uint64_t)ensemble->zxid);
	for (struct conn *conn = server->conns; conn; conn = conn->next_served)
		for (struct call *call = conn->head; call; call = call->next)
			if (!call_is_read(call) && !call->forwarded)
				conn_forward(conn, call);
	session_review_all(ensemble);
}

void
server_stall(struct ensemble *ensemble, int index, int64_t until_us)
{
	struct server *server = &ensemble->servers[index];

	assert(index > 0 && index < ensemble->conf.servers);
	if (server->stalled)
		return;
	server->stalled = true;
	session_review_all(ensemble);
	agenda_at(ensemble->agenda, until_us, server_unstall, ensemble, server, ++server->stall_generation);
}

static void
outage_over(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;

	(void)object;
	if (ensemble->down_generation != arg)
		return;
	ensemble->down = false;
	for (int i = 0; i < 256; i++)
		for (struct session *session = ensemble->sessions[i]; session; session = session->next)
			session->counting = false;
	session_review_all(ensemble);
}

void
ensemble_outage(struct ensemble *ensemble, int64_t until_us)
{
	if (ensemble->down)
		return;
	ensemble->down = true;
	agenda_at(ensemble->agenda, until_us, outage_over, ensemble, NULL, ++ensemble->down_generation);
	for (int i = 0; i < ensemble->conf.servers; i++)
		while (ensemble->servers[i].conns)
			conn_break(ensemble->servers[i].conns);
}

void
ensemble_jump(struct ensemble *ensemble, int64_t ms)
{
	ensemble->clock_ms += ms;
}

void
ensemble_heal(struct ensemble *ensemble)
{
	for (struct client *client = ensemble->clients; client; client = client->next)
		client->silent_until_us = 0;
	for (int i = 1; i < ensemble->conf.servers; i++)
		if (ensemble->servers[i].stalled)
			server_unstall(ensemble, &ensemble->servers[i], ensemble->servers[i].stall_generation);
	if (ensemble->down)
		outage_over(ensemble, NULL, ensemble->down_generation);
}

/* ---- restores ---- */

#define GIVE_UP_TIMEOUTS 10 /* as in src/zk/zk.c */

struct ensemble_copy {
	struct tree tree;
	int64_t zxid;
	int64_t last_session;
	bool alive[]; /* by session id minus FIRST_SESSION */
};

static void
copy_znode(struct tree *to, struct znode *parent, const struct znode *from)
{
	struct znode *node = parent ? tree_create(to, parent, from->path, from->blob, 0, 0, 0) : tree_find(to, "/");

	for (const struct znode *child = from->children; child; child = child->next)
		copy_znode(to, node, child);
	node->acl = blob_keep(from->acl);
	node->sequence = from->sequence;
	node->stat = from->stat;
	node->keeper_pzxid = from->keeper_pzxid;
}

static void
copy_tree(struct tree *to, const struct tree *from)
{
	tree_clear(to);
	tree_init(to);
	copy_znode(to, NULL, tree_find(from, "/"));
}

struct ensemble_copy *
ensemble_copy(const struct ensemble *ensemble)
{
	struct ensemble_copy *copy = sim_need(calloc(1, sizeof *copy + (size_t)ensemble->last_session + 1));

	copy_tree(&copy->tree, &ensemble->tree);
	copy->zxid = ensemble->zxid;
	copy->last_session = ensemble->last_session;
	for (int i = 0; i < 256; i++)
		for (const struct session *session = ensemble->sessions[i]; session; session = session->next)
			copy->alive[session->id - FIRST_SESSION] = session->alive;
	return copy;
}

void
ensemble_copy_free(struct ensemble_copy *copy)
{
	if (copy)
		tree_clear(&copy->tree);
	free(copy);
}

static void
find_owners(struct ensemble *ensemble, struct znode *node)
{
	struct session *session = ensemble->sessions[node->stat.owner % 256];

	while (session && session->id != node->stat.owner)
		session = session->next;
	if (session) {
		node->prev_owned = session->owned_last;
		*(session->owned_last ? &session->owned_last->next_owned : &session->owned) = node;
		session->owned_last = node;
	}
	for (struct znode *child = node->children; child; child = child->next)
		find_owners(ensemble, child);
}

static void
give_up(void *context, void *object, uint64_t arg)
{
	const struct ensemble *ensemble = context;
	struct client *client = object;

	(void)arg;
	if (client->last_zxid <= ensemble->zxid)
		return;
	client->last_zxid = 0;
	if (client->session)
		client->session->orphan = true;
}

void
ensemble_restore(struct ensemble *ensemble, const struct ensemble_copy *copy, int64_t until_us, bool standalone)
{
	ensemble->down = false;
	ensemble_outage(ensemble, until_us);
	for (int i = 1; i < ensemble->conf.servers; i++) {
		ensemble->servers[i].stalled = false;
		server_apply(ensemble, &ensemble->servers[i], (uint64_t)ensemble->zxid);
		copy_tree(&ensemble->servers[i].tree, &copy->tree);
	}
	copy_tree(&ensemble->tree, &copy->tree);
	ensemble->zxid = standalone || copy->zxid > ensemble->zxid ? copy->zxid : ensemble->zxid;
	for (int i = 0; i < ensemble->conf.servers; i++)
		ensemble->servers[i].applied = ensemble->zxid;
	for (int i = 0; i < 256; i++)
		for (struct session *session = ensemble->sessions[i]; session; session = session->next) {
			const int64_t index = session->id - FIRST_SESSION;

			session->alive = index <= copy->last_session && copy->alive[index];
			session->conn = NULL;
			session->owned = session->owned_last = NULL;
			session->generation++;
		}
	find_owners(ensemble, tree_find(&ensemble->tree, "/"));
	for (struct client *client = ensemble->clients; client; client = client->next)
		agenda_at(ensemble->agenda, until_us + GIVE_UP_TIMEOUTS * INT64_C(1000) * client->timeout_ms, give_up,
		    ensemble, client, 0);
}

/* ---- life ---- */

struct ensemble *
ensemble_new(const struct ensemble_conf *conf, struct agenda *agenda, txn_fn *on_txn, void *context)
{
	struct ensemble *ensemble = sim_need(calloc(1, sizeof *ensemble));

	assert(conf->servers > 0 && conf->servers <= SERVERS_MAX);
	ensemble->conf = *conf;
	ensemble->agenda = agenda;
	ensemble->on_txn = on_txn;
	ensemble->context = context;
	tree_init(&ensemble->tree);
	for (int i = 1; i < conf->servers; i++)
		tree_init(&ensemble->servers[i].tree);
	return ensemble;
}

void
ensemble_free(struct ensemble *ensemble)
{
	if (!ensemble)
		return;
	for (int i = 0; i < ensemble->conf.servers; i++)
		for (struct conn *conn = ensemble->servers[i].conns; conn; conn = conn->next_served)
			while (conn->watches)
				watch_remove(conn->watches);
	for (struct client *next; ensemble->clients; ensemble->clients = next) {
		next = ensemble->clients->next;
		locals_clear(ensemble->clients);
		for (struct held *held; (held = ensemble->clients->held);) {
			ensemble->clients->held = held->next;
			free(held);
		}
		free(ensemble->clients->ids);
		free(ensemble->clients);
	}
	for (struct conn *next; ensemble->conns; ensemble->conns = next) {
		next = ensemble->conns->next;
		free(ensemble->conns);
	}
	for (int i = 0; i < 256; i++)
		for (struct session *next; ensemble->sessions[i]; ensemble->sessions[i] = next) {
			next = ensemble->sessions[i]->next;
			free(ensemble->sessions[i]);
		}
	for (struct call *next; ensemble->calls; ensemble->calls = next) {
		next = ensemble->calls->next_all;
		arena_free(&ensemble->calls->arena);
		free(ensemble->calls);
	}
	for (struct packet *next; ensemble->packets; ensemble->packets = next) {
		next = ensemble->packets->next_all;
		free(ensemble->packets->path);
		free(ensemble->packets);
	}
	for (struct txn_log *next; ensemble->log_head; ensemble->log_head = next) {
		next = ensemble->log_head->next;
		order_log_free(ensemble->log_head);
	}
	tree_clear(&ensemble->tree);
	for (int i = 1; i < ensemble->conf.servers; i++)
		tree_clear(&ensemble->servers[i].tree);
	free(ensemble);
}

struct ensemble_conf *
ensemble_conf(struct ensemble *ensemble)
{
	return &ensemble->conf;
}

const struct tree *
ensemble_tree(const struct ensemble *ensemble)
{
	return &ensemble->tree;
}

int64_t
ensemble_zxid(const struct ensemble *ensemble)
{
	return ensemble->zxid;
}

int64_t
ensemble_common_zxid(const struct ensemble *ensemble)
{
	int64_t zxid = ensemble->zxid;

	for (int i = 1; i < ensemble->conf.servers; i++)
		if (ensemble->servers[i].applied < zxid)
			zxid = ensemble->servers[i].applied;
	return zxid;
}

int64_t
ensemble_time_ms(const struct ensemble *ensemble)
{
	return ensemble_true_ms(ensemble) + ensemble->clock_ms;
}

int64_t
ensemble_true_ms(const struct ensemble *ensemble)
{
	return EPOCH_MS + ensemble->agenda->now_us / 1000;
}

uint64_t
ensemble_stale_reads(const struct ensemble *ensemble)
{
	return ensemble->stale_reads;
}

int
ensemble_in_flight(const struct ensemble *ensemble)
{
	int count = 0;

	for (const struct client *client = ensemble->clients; client; client = client->next)
		for (const struct call *call = client->out; call; call = call->next_out)
			count += call_is_write(call) && call->forwarded;
	return count;
}

static int
differences(const struct tree *from, const struct tree *to)
{
	int count = 0;

	for (size_t i = 0; i <= from->mask; i++)
		for (const struct znode *node = from->buckets[i]; node; node = node->next_in_bucket) {
			const struct znode *other = tree_find(to, node->path);

			if (!other || other->sequence != node->sequence || other->blob != node->blob ||
			    memcmp(&other->stat, &node->stat, sizeof node->stat) != 0)
				count++;
		}
	return count;
}

int
ensemble_copies_differ(const struct ensemble *ensemble)
{
	int count = 0;

	for (int i = 1; i < ensemble->conf.servers; i++)
		count += differences(&ensemble->tree, &ensemble->servers[i].tree) +
		    differences(&ensemble->servers[i].tree, &ensemble->tree);
	return count;
}
