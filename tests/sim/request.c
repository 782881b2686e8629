/* SPDX-License-Identifier: Apache-2.0 */
/* Passes an actor's requests to the simulated ensemble, and the replies back to the actor. */
#include "cluster_parts.h"

#include <stdlib.h>
#include <string.h>

#include "codec/path.h"

/* A submit whose reply was lost. */
struct doubt {
	struct doubt *next;
	char token[TOKEN_MAX + 1];
	bool applied;
};

static void
doubt(struct cluster *cluster, const char *token, bool applied)
{
	struct doubt *doubt = need(calloc(1, sizeof *doubt));

	snprintf(doubt->token, sizeof doubt->token, "%s", token);
	doubt->applied = applied;
	doubt->next = cluster->doubts;
	cluster->doubts = doubt;
}

void
doubt_resolved(struct cluster *cluster, const char *token)
{
	for (struct doubt **link = &cluster->doubts, *at; (at = *link); link = &at->next)
		if (strcmp(at->token, token) == 0) {
			reached(cluster,
			    at->applied ? REACHED_SUBMIT_RESOLVED_APPLIED : REACHED_SUBMIT_RESOLVED_NOT_APPLIED);
			*link = at->next;
			free(at);
			return;
		}
}

void
doubt_free(struct cluster *cluster)
{
	for (struct doubt *next; cluster->doubts; cluster->doubts = next) {
		next = cluster->doubts->next;
		free(cluster->doubts);
	}
}

/* What the request is for, as far as somebody counts what becomes of it. */
static void
see_purpose(struct pending *pending, const struct zk_request *request)
{
	enum actor_kind kind = pending->actor->kind;

	for (int i = 0; request->kind == REQ_MULTI && i < request->op_count && !pending->purpose; i++) {
		const struct op *op = &request->ops[i];

		if (op->kind != OP_CREATE)
			continue;
		if (kind == ACTOR_DISPATCHER && op->node.kind == NODE_CLAIM) {
			pending->purpose = PURPOSE_ASSIGN;
		} else if (kind == ACTOR_WORKER && op->node.kind == NODE_RESULT) {
			pending->purpose = PURPOSE_FINISH;
		} else if (kind == ACTOR_SUBMITTER && op->node.kind == NODE_TASK) {
			pending->purpose = PURPOSE_SUBMIT;
			memcpy(pending->token, op->node.task.token, sizeof pending->token);
		}
	}
}

static void
unknown(struct actor *actor, const struct pending *pending)
{
	struct cluster *cluster = actor->cluster;
	bool applied = client_was_applied(actor->client);

	switch (pending->purpose) {
	case PURPOSE_SUBMIT:
		doubt(cluster, pending->token, applied);
		reached(cluster, applied ? REACHED_SUBMIT_APPLIED : REACHED_SUBMIT_NOT_APPLIED);
		break;
	case PURPOSE_ASSIGN:
		reached(cluster, applied ? REACHED_ASSIGN_APPLIED : REACHED_ASSIGN_NOT_APPLIED);
		break;
	case PURPOSE_FINISH:
		reached(cluster, applied ? REACHED_FINISH_APPLIED : REACHED_FINISH_NOT_APPLIED);
		break;
	case PURPOSE_OTHER:
		break;
	}
}

struct pending *
pending_new(struct actor *actor)
{
	struct pending *pending = need(calloc(1, sizeof *pending));

	pending->actor = actor;
	pending->next = actor->pendings;
	pending->link = &actor->pendings;
	if (pending->next)
		pending->next->link = &pending->next;
	actor->pendings = pending;
	return pending;
}

void
pending_free(struct pending *pending)
{
	*pending->link = pending->next;
	if (pending->next)
		pending->next->link = pending->link;
	wire_pending_free(&pending->wire);
	free(pending);
}

static void
refused_here(void *context, void *object, uint64_t arg)
{
	struct actor *actor = context;
	struct pending *pending = actor->pendings;

	while (pending && pending != object)
		pending = pending->next;
	if (!pending || actor->life != arg)
		return;
	struct raw_reply raw = { .rc = pending->rc, .failed_op = -1 };
	struct core_event event = { .kind = EV_REPLY };
	wire_reply(&actor->replies, SIM_ROOT, &pending->wire, &raw, actor_now_ms(actor), &event.reply);
	actor_event(actor, &event);
	pending_free(pending);
	arena_reset(&actor->replies);
}

void
actor_request(struct actor *actor, struct zk_request *request)
{
	struct pending *pending = pending_new(actor);

	wire_pending_init(&pending->wire, request, actor_now_ms(actor));
	see_purpose(pending, request);
	struct raw_request raw;
	enum rc rc = wire_request(&actor->requests, SIM_ROOT, request, &raw);
	if (rc != RC_OK) {
		pending->rc = rc;
		agenda_at(&actor->cluster->agenda, actor->cluster->agenda.now_us + 1, refused_here, actor, pending,
		    actor->life);
		return;
	}
	if (actor->cluster->on_request) {
		struct mishap mishap = { .kind = MISHAP_NONE };

		actor->cluster->on_request(actor->cluster->request_context, actor, request, &mishap);
		client_mishap(actor->client, &mishap);
	}
	client_send(actor->client, (uint64_t)(uintptr_t)pending, &raw);
	arena_reset(&actor->requests);
}

static void
on_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	struct actor *actor = context;
	struct pending *pending = (struct pending *)(uintptr_t)cookie;
	struct core_event event = { .kind = EV_REPLY };

	if (raw->rc == RC_UNKNOWN)
		unknown(actor, pending);
	wire_reply(&actor->replies, SIM_ROOT, &pending->wire, raw, actor_now_ms(actor), &event.reply);
	uint64_t life = actor->life;
	actor_event(actor, &event);
	if (actor->life == life)
		pending_free(pending);
	arena_reset(&actor->replies);
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	struct actor *actor = context;
	struct core_event event = { .kind = EV_WATCH, .watch = { .kind = kind } };

	if (path_parse(SIM_ROOT, path, &event.watch.node))
		actor_event(actor, &event);
}

static void
on_state(void *context, int state, int64_t session_id, int32_t timeout_ms, bool fresh)
{
	static const char hex[] = "0123456789abcdef";
	struct actor *actor = context;
	struct core_event event = { .kind = EV_DISCONNECTED };

	if (state == CLIENT_EXPIRED) {
		event.kind = EV_EXPIRED;
	} else if (state == CLIENT_CONNECTED) {
		event.kind = EV_CONNECTED;
		event.session.id = session_id;
		event.session.timeout_ms = timeout_ms;
		event.session.fresh = fresh;
		for (int i = 0; fresh && i < UUID_LEN; i++)
			event.session.uuid[i] = hex[rng_below(&actor->cluster->agenda.rng, 16)];
	}
	cluster_say(actor->cluster, "%s: %s", actor->name,
	    state == CLIENT_EXPIRED            ? "session expired"
		: state == CLIENT_DISCONNECTED ? "disconnected"
		: fresh                        ? "new session"
					       : "connected again");
	actor_event(actor, &event);
}

const struct client_callbacks actor_callbacks = { on_reply, on_watch, on_state };
