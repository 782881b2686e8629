/* SPDX-License-Identifier: Apache-2.0 */
/* Watches on the client and server side, and the delivery of replies and events to clients. */
#include "ensemble_parts.h"

#include <stdlib.h>
#include <string.h>

/* ---- watches of a server ---- */

void
watch_add(struct conn *conn, enum watch_type type, const char *path)
{
	uint64_t hash = path_hash(path);
	struct server *server = &conn->ensemble->servers[conn->server];
	struct watch **bucket = &server->buckets[hash % 4096];

	for (struct watch *watch = *bucket; watch; watch = watch->next)
		if (watch->conn == conn && watch->type == type && watch->hash == hash && strcmp(watch->path, path) == 0)
			return;
	struct watch *watch = sim_need(malloc(sizeof *watch + strlen(path) + 1));
	watch->conn = conn;
	watch->type = type;
	watch->hash = hash;
	strcpy(watch->path, path);
	watch->next = *bucket;
	watch->link = bucket;
	if (watch->next)
		watch->next->link = &watch->next;
	*bucket = watch;
	watch->next_of_conn = conn->watches;
	watch->link_of_conn = &conn->watches;
	if (watch->next_of_conn)
		watch->next_of_conn->link_of_conn = &watch->next_of_conn;
	conn->watches = watch;
}

void
watch_remove(struct watch *watch)
{
	*watch->link = watch->next;
	if (watch->next)
		watch->next->link = watch->link;
	*watch->link_of_conn = watch->next_of_conn;
	if (watch->next_of_conn)
		watch->next_of_conn->link_of_conn = watch->link_of_conn;
	free(watch);
}

/* ---- server to client ---- */

static void
client_watch(struct client *client, enum watch_kind kind, const char *path)
{
	uint64_t hash = path_hash(path);
	bool found = false;

	for (struct local **link = &client->locals[hash % 64], *local; (local = *link);) {
		bool fits = local->hash == hash && strcmp(local->path, path) == 0;

		switch (kind) {
		case WATCH_CREATED:
		case WATCH_CHANGED:
			fits = fits && local->type != LOCAL_CHILD;
			break;
		case WATCH_DELETED:
			break;
		case WATCH_CHILDREN:
			fits = fits && local->type == LOCAL_CHILD;
			break;
		}
		if (!fits) {
			link = &local->next;
			continue;
		}
		*link = local->next;
		free(local);
		found = true;
	}
	if (found)
		client->callbacks.watch(client->context, kind, path);
}

static void
local_add(struct client *client, enum local_type type, const char *path)
{
	uint64_t hash = path_hash(path);
	struct local **bucket = &client->locals[hash % 64];

	for (struct local *local = *bucket; local; local = local->next)
		if (local->type == type && local->hash == hash && strcmp(local->path, path) == 0)
			return;
	struct local *local = sim_need(malloc(sizeof *local + strlen(path) + 1));
	local->type = type;
	local->hash = hash;
	strcpy(local->path, path);
	local->next = *bucket;
	*bucket = local;
}

void
locals_clear(struct client *client)
{
	for (int i = 0; i < 64; i++)
		for (struct local *next; client->locals[i]; client->locals[i] = next) {
			next = client->locals[i]->next;
			free(client->locals[i]);
		}
}

/* Takes call from the list of outstanding ones and tells its owner; drops the client's reference. */
void
call_complete(struct client *client, struct call *call, const struct raw_reply *reply)
{
	static const struct raw_reply not_sent = { .rc = RC_NOTSENT, .failed_op = -1 };

	if (client->queued == call)
		client->queued = call->next_out;
	if (call->prev_out)
		call->prev_out->next_out = call->next_out;
	else
		client->out = call->next_out;
	if (call->next_out)
		call->next_out->prev_out = call->prev_out;
	else
		client->out_last = call->prev_out;
	client->out_count--;
	client->operations_in_flight -= call->operations;
	call->answered = true;
	client->was_applied = call->decided && call_is_write(call) && call->reply.rc == RC_OK;
	client->callbacks.reply(client->context, call->cookie, call->is_queued ? &not_sent : reply);
	call_drop(client->ensemble, call);
	client_send_queued(client);
}

static void
packet_free(struct ensemble *ensemble, struct packet *packet)
{
	free(packet->path);
	packet->path = NULL;
	packet->next = ensemble->packet_pool;
	ensemble->packet_pool = packet;
}

#define ARRIVED 1 /* it lay in the stopped process's socket: it is read even if the connection has broken since */

bool
client_hold(struct client *client, agenda_fn *function, void *context, void *object, uint64_t arg)
{
	if (!client || client->dead || !client->stopped)
		return false;
	struct held *held = sim_need(calloc(1, sizeof *held));
	*held = (struct held){ NULL, function, context, object, arg };
	if (client->held_last)
		client->held_last->next = held;
	else
		client->held = held;
	client->held_last = held;
	return true;
}

static void
deliver(void *context, void *object, uint64_t arg)
{
	struct ensemble *ensemble = context;
	struct packet *packet = object;
	struct conn *conn = packet->conn;
	struct client *client = conn->client;
	struct call *call = packet->call;

	if (conn->up && !(conn->dark & DARK_DOWN) && client && client->conn == conn &&
	    client_hold(client, deliver, context, object, ARRIVED))
		return;
	if ((!conn->up && arg != ARRIVED) || conn->dark & DARK_DOWN || !client || client->dead ||
	    client->conn != conn) {
		if (call)
			call_drop(ensemble, call);
		packet_free(ensemble, packet);
		return;
	}
	if (packet->zxid > client->last_zxid)
		client->last_zxid = packet->zxid;
	if (!call) {
		client_watch(client, packet->kind, packet->path);
	} else if (!call->answered) {
		const struct raw_request *request = &call->request;

		if (request->watch && call->reply.rc == RC_OK)
			local_add(client, request->kind == REQ_LIST ? LOCAL_CHILD : LOCAL_NODE, request->path);
		else if (request->watch && call->reply.rc == RC_NONODE && request->kind == REQ_EXISTS)
			local_add(client, LOCAL_EXIST, request->path);
		call_complete(client, call, &call->reply);
	}
	if (call)
		call_drop(ensemble, call);
	packet_free(ensemble, packet);
}

/* Takes over the server's reference of call. */
void
send_down(struct conn *conn, struct call *call, enum watch_kind kind, const char *path)
{
	struct ensemble *ensemble = conn->ensemble;
	struct packet *packet = ensemble->packet_pool;

	if (packet) {
		ensemble->packet_pool = packet->next;
	} else {
		packet = sim_need(calloc(1, sizeof *packet));
		packet->next_all = ensemble->packets;
		ensemble->packets = packet;
	}
	packet->conn = conn;
	packet->call = call;
	packet->kind = kind;
	packet->zxid = ensemble->servers[conn->server].applied;
	packet->path = path ? sim_need(strdup(path)) : NULL;
	int64_t at_us = ensemble->agenda->now_us + delay_of(ensemble, ensemble->conf.latency_us);
	if (at_us < conn->down_us)
		at_us = conn->down_us;
	conn->down_us = at_us;
	agenda_at(ensemble->agenda, at_us, deliver, ensemble, packet, 0);
}

/* Fires the watches of one type at path, or of both types. */
static void
trigger(struct ensemble *ensemble, int server, enum watch_type type, const char *path, enum watch_kind kind,
    bool both_types)
{
	uint64_t hash = path_hash(path);
	struct watch *next;

	for (struct watch *watch = ensemble->servers[server].buckets[hash % 4096]; watch; watch = next) {
		next = watch->next;
		if (watch->hash != hash || strcmp(watch->path, path) != 0 || (!both_types && watch->type != type))
			continue;
		struct conn *conn = watch->conn;
		/* A deletion tells each connection once, of whichever type its watches are. */
		if (both_types) {
			for (struct watch *other = next; other; other = other->next)
				if (other->conn == conn && other->hash == hash && strcmp(other->path, path) == 0) {
					if (other == next)
						next = other->next;
					watch_remove(other);
					break;
				}
		}
		watch_remove(watch);
		if (!agenda_chance(ensemble->agenda, ensemble->conf.drop_watch_ppm))
			send_down(conn, NULL, kind, path);
	}
}

static void
trigger_parent(struct ensemble *ensemble, int server, const char *path)
{
	char parent[2048];
	const char *slash = strrchr(path, '/');
	size_t len = slash == path ? 1 : (size_t)(slash - path);

	memcpy(parent, path, len);
	parent[len] = '\0';
	trigger(ensemble, server, WATCH_CHILD, parent, WATCH_CHILDREN, false);
}

void
trigger_changes(struct ensemble *ensemble, int server, const struct change *changes, int count)
{
	for (int i = 0; i < count; i++) {
		const char *path = changes[i].path;

		switch (changes[i].kind) {
		case CHANGE_CREATE:
			trigger(ensemble, server, WATCH_DATA, path, WATCH_CREATED, false);
			trigger_parent(ensemble, server, path);
			break;
		case CHANGE_ACL:
			break;
		case CHANGE_SET:
			trigger(ensemble, server, WATCH_DATA, path, WATCH_CHANGED, false);
			break;
		case CHANGE_DELETE:
			trigger(ensemble, server, WATCH_DATA, path, WATCH_DELETED, true);
			trigger_parent(ensemble, server, path);
			break;
		}
	}
}
