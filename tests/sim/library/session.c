/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces src/zk/session.c with a client of the simulated ensemble, and src/zk/mailbox.c with a plain list. */
#include "zk/session.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "program.h"

/* ---- the mailbox ---- */

struct mailbox {
	struct program *program;
	struct message *first, **end;
	int fd; /* never readable; the handle only adds it to its epoll set */
};

struct mailbox *
mailbox_new(void)
{
	struct mailbox *box = xmalloc(sizeof *box);

	*box = (struct mailbox){ .program = current_program, .end = &box->first, .fd = eventfd(0, EFD_CLOEXEC) };
	return box;
}

struct message *
mailbox_free(struct mailbox *box)
{
	struct message *left = box->first;

	close(box->fd);
	free(box);
	return left;
}

int
mailbox_fd(const struct mailbox *box)
{
	return box->fd;
}

void
mailbox_wake(struct mailbox *box)
{
	program_wake(box->program);
}

void
mailbox_post(struct mailbox *box, struct message *message)
{
	message->next = NULL;
	*box->end = message;
	box->end = &message->next;
	mailbox_wake(box);
}

struct message *
mailbox_take(struct mailbox *box)
{
	struct message *first = box->first;

	box->first = NULL;
	box->end = &box->first;
	return first;
}

bool
mailbox_run(struct mailbox *box, void (*work)(struct message *message), void (*dispose)(struct message *message),
    struct message *message)
{
	work(message);
	mailbox_post(box, message);
	return true;
}

/* ---- events from the ensemble ---- */

struct session {
	struct program *program;
	struct client *client;
	struct mailbox *box;
	uint64_t generation;
	const char *root;
	int root_changes;
	char ids[KEYS_MAX * (KEY_ID_MAX + 1) + 1]; /* for client_authenticate() */
};

struct stored_flight {
	struct flight flight;
	struct arena arena; /* for the parts of the reply */
};

struct flight *
session_new_flight(void)
{
	return xcalloc(1, sizeof(struct stored_flight));
}

void
session_free_flight(struct flight *flight)
{
	if (!flight)
		return;
	arena_free(&((struct stored_flight *)flight)->arena);
	free(flight->queued);
	free(flight);
}

static struct session *
session_of(const struct actor *actor)
{
	assert(actor->program->session);
	return actor->program->session;
}

static void
post_event(struct session *session, struct post *post, enum post_kind kind)
{
	post->kind = kind;
	post->generation = session->generation;
	mailbox_post(session->box, &post->message);
}

static void
on_reply(void *actor, uint64_t cookie, const struct raw_reply *reply)
{
	struct stored_flight *stored = (struct stored_flight *)(uintptr_t)cookie;
	struct flight *flight = &stored->flight;
	struct arena *arena = &stored->arena;

	flight->rc = reply->rc;
	flight->stat = reply->stat;
	flight->len = reply->len;
	if (reply->data)
		flight->data = arena_copy(arena, reply->data, reply->len);
	flight->child_count = reply->child_count;
	if (reply->child_count)
		flight->children = arena_alloc(arena, (size_t)reply->child_count * sizeof *flight->children);
	for (int i = 0; i < reply->child_count; i++)
		flight->children[i] = arena_string(arena, reply->children[i]);
	flight->acl_count = reply->acl_count;
	if (reply->acl_count)
		flight->acl = arena_alloc(arena, (size_t)reply->acl_count * sizeof *flight->acl);
	for (int i = 0; i < reply->acl_count; i++)
		flight->acl[i] = (struct raw_acl){ reply->acl[i].perms, arena_string(arena, reply->acl[i].scheme),
			arena_string(arena, reply->acl[i].id) };
	flight->op_count = reply->result_count;
	flight->failed_op = reply->failed_op;
	if (reply->result_count)
		flight->raw_results = arena_alloc(arena, (size_t)reply->result_count * sizeof *flight->raw_results);
	for (int i = 0; i < reply->result_count; i++)
		flight->raw_results[i] =
		    (struct raw_result){ reply->results[i].rc, arena_string(arena, reply->results[i].created) };
	post_event(session_of(actor), &flight->post, POST_REPLY);
}

static void
on_watch(void *actor, enum watch_kind kind, const char *path)
{
	struct session *session = session_of(actor);

	if (strcmp(path, session->root) == 0)
		session->root_changes++;
	struct watch_post *watch = xmalloc(sizeof *watch + strlen(path) + 1);

	watch->kind = kind;
	strcpy(watch->path, path);
	post_event(session, &watch->post, POST_WATCH);
}

static void
on_state(void *actor, int state, int64_t session_id, int32_t timeout_ms, bool fresh)
{
	static const struct {
		enum session_state state;
		const char *text;
	} rows[] = {
		[CLIENT_CONNECTED] = { SESSION_CONNECTED, "connected" },
		[CLIENT_DISCONNECTED] = { SESSION_DISCONNECTED, "disconnected" },
		[CLIENT_EXPIRED] = { SESSION_EXPIRED, "session expired" },
	};
	struct state_post *post = xmalloc(sizeof *post);

	cluster_say(actor_cluster(actor), "%s: %s", actor_name(actor), rows[state].text);
	*post = (struct state_post){ .state = rows[state].state, .session_id = session_id, .timeout_ms = timeout_ms };
	post_event(session_of(actor), &post->post, POST_STATE);
}

/* ---- the session ---- */

struct session *
session_open(const char *servers, int timeout_ms, const char *auth, struct mailbox *box, uint64_t generation,
    const struct sasl_callback *sasl)
{
	static const struct client_callbacks callbacks = { on_reply, on_watch, on_state };
	struct session *session = xmalloc(sizeof *session);
	struct actor *actor = box->program->actor;

	*session = (struct session){ .program = box->program, .box = box, .generation = generation };
	session->client = actor->client = client_new(actor->cluster->ensemble, &callbacks, actor, timeout_ms);
	session_add_auth(session, auth);
	return box->program->session = session;
}

/* The actor keeps the closed client, so that faults have a target until the next session. */
void
session_close(struct session *session)
{
	if (!session)
		return;
	client_close(session->client);
	session->program->session = NULL;
	free(session);
}

void
session_set_keys(struct session *session, const char *root, const struct keys *keys)
{
	session->root = root;
	session->program->keys = keys;
}

bool
session_set_servers(struct session *session, const char *servers)
{
	(void)session, (void)servers;
	return true;
}

int
session_root_changes(struct session *session)
{
	return session->root_changes;
}

enum sent
session_send(struct session *session, struct flight *flight, const struct raw_request *raw)
{
	const struct program *program = session->program;

	/* The handle of a killed process is closed only to free its memory. */
	if (!program->actor->up || !client_connected(session->client))
		return SENT_NO;
	client_mishap(session->client, &(struct mishap){ .kind = program->choose_mishap(program->context, raw) });
	client_send(session->client, (uintptr_t)flight, raw);
	return SENT_YES;
}

void
session_add_auth(struct session *session, const char *more)
{
	char id[KEY_ID_MAX + 1];

	for (; *more; more = strchr(more, '\n') + 1)
		if (acl_key_id(more, strcspn(more, "\n"), id))
			strcat(strcat(session->ids, id), "\n");
	client_authenticate(session->client, session->ids);
}

/* A simulated client presents its access keys on every connection by itself. */
void
session_authenticate(struct session *session)
{
}

bool
session_believes_connected(struct session *session)
{
	return client_connected(session->client);
}

bool
session_auth_failed(struct session *session)
{
	return false;
}

bool
session_local_address(struct session *session, char *buffer, size_t size)
{
	snprintf(buffer, size, "127.0.0.1");
	return client_connected(session->client);
}

bool
session_server(struct session *session, char *buffer, size_t size)
{
	snprintf(buffer, size, "127.0.0.1:2181");
	return client_connected(session->client);
}

const char *
session_connect_error(void)
{
	return NULL;
}
