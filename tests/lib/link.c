/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.c: replaces zk/link.c with a client of the simulated ensemble. Each zkq_dispatch() advances the virtual time by
 * one millisecond.
 */
#include "config.h"

#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "codec/wire.h"
#include "tests/lib/fixture.h"
#include "zk/acl_probe.h"

struct agenda agenda;
struct ensemble *ensemble;
void (*world)(void);
void (*on_send)(const struct zk_request *request);
int reads_sent, writes_sent;

static struct link *the_link; /* of the handle that was opened last */

/* ---- a link to the simulated ensemble ---- */

struct sent {
	struct wire_pending wire;
	struct sent *prev, *next;
	enum rc rc;
	link_raw_fn *on_raw; /* of link_raw() */
	void *raw_context;
};

int64_t local_clock_error_ms;

struct link {
	struct client *client;
	char root[256];
	link_event_fn *on_event;
	void (*on_zk_state)(void *context, enum zk_state state, const char *detail);
	void *context;
	struct arena arena;
	int fd;
	bool freeing, failed;
	struct sent *sent; /* no reply yet */
};

struct client *
library_client(void)
{
	return the_link->client;
}

int64_t
link_now_ms(void)
{
	return agenda.now_us / 1000;
}

int64_t
link_wall_ms(void)
{
	return (ensemble ? ensemble_time_ms(ensemble) : 1700000000000) + local_clock_error_ms;
}

static void
tell(struct link *link, struct core_event *event)
{
	event->now_ms = link_now_ms();
	event->wall_ms = link_wall_ms();
	if (!link->freeing)
		link->on_event(link->context, event);
	arena_reset(&link->arena);
}

static void
on_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	struct link *link = context;
	struct sent *sent = (struct sent *)(uintptr_t)cookie;
	struct core_event event = { .kind = EV_REPLY };

	if (sent->on_raw) {
		if (!link->freeing)
			sent->on_raw(sent->raw_context, raw);
	} else {
		wire_reply(&link->arena, link->root, &sent->wire, raw, link_now_ms(), &event.reply);
		tell(link, &event);
	}
	*(sent->prev ? &sent->prev->next : &link->sent) = sent->next;
	if (sent->next)
		sent->next->prev = sent->prev;
	wire_pending_free(&sent->wire);
	free(sent);
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	struct link *link = context;
	struct core_event event = { .kind = EV_WATCH, .watch.kind = kind };

	if (path_parse(link->root, path, &event.watch.node))
		tell(link, &event);
}

static void
on_state(void *context, int state, int64_t session, int32_t timeout_ms, bool fresh)
{
	struct core_event event = { .kind = state == CLIENT_CONNECTED ? EV_CONNECTED
		    : state == CLIENT_DISCONNECTED                    ? EV_DISCONNECTED
								      : EV_EXPIRED };

	if (state == CLIENT_CONNECTED) {
		event.session.id = session;
		event.session.timeout_ms = timeout_ms;
		event.session.fresh = fresh;
	}
	tell(context, &event);
}

struct link *
link_new(const struct zk_conf *settings, const char *root, link_event_fn *on_event, void *context)
{
	static const struct client_callbacks callbacks = { on_reply, on_watch, on_state };
	struct link *link = calloc(1, sizeof *link);

	snprintf(link->root, sizeof link->root, "%s", root);
	link->on_event = on_event;
	link->context = context;
	link->fd = eventfd(1, EFD_CLOEXEC);
	link->client = client_new(ensemble, &callbacks, link, settings->session_timeout_ms);
	return the_link = link;
}

void
link_on_state(struct link *link, void (*on_zk_state)(void *context, enum zk_state state, const char *detail),
    void *context)
{
	(void)context; /* the same as of events */
	link->on_zk_state = on_zk_state;
}

void
link_free(struct link *link)
{
	link->freeing = true;
	client_close(link->client);
	close(link->fd);
	arena_free(&link->arena);
	for (struct sent *sent = link->sent, *next; sent; sent = next) {
		next = sent->next;
		wire_pending_free(&sent->wire);
		free(sent);
	}
	free(link);
}

static void
refuse(void *context, void *object, uint64_t arg)
{
	struct sent *sent = object;
	struct raw_reply raw = { .rc = sent->rc, .failed_op = -1 };

	(void)arg;
	on_reply(context, (uint64_t)(uintptr_t)sent, &raw);
}

static struct sent *
sent_new(struct link *link)
{
	struct sent *sent = calloc(1, sizeof *sent);

	sent->next = link->sent;
	if (sent->next)
		sent->next->prev = sent;
	return link->sent = sent;
}

void
link_raw(struct link *link, const struct raw_request *raw, link_raw_fn *on_raw, void *context)
{
	struct sent *sent = sent_new(link);

	sent->on_raw = on_raw;
	sent->raw_context = context;
	*(raw->kind == REQ_MULTI ? &writes_sent : &reads_sent) += 1;
	client_send(link->client, (uint64_t)(uintptr_t)sent, raw);
}

void
link_request(struct link *link, const struct zk_request *request)
{
	struct arena arena = { 0 };
	struct raw_request raw;
	struct sent *sent = sent_new(link);

	*(request->kind == REQ_MULTI ? &writes_sent : &reads_sent) += 1;
	if (on_send)
		on_send(request);
	wire_pending_init(&sent->wire, request, link_now_ms());
	sent->rc = wire_request(&arena, link->root, request, &raw);
	if (sent->rc == RC_OK)
		client_send(link->client, (uint64_t)(uintptr_t)sent, &raw);
	else
		agenda_at(&agenda, agenda.now_us, refuse, link, sent, 0);
	arena_free(&arena);
}

struct zk *
link_zk(struct link *link)
{
	(void)link;
	return NULL;
}

const char *
zk_connect_error(const struct zk *zk)
{
	(void)zk;
	return NULL;
}

/* This fixture has no ACLs. */
enum tree_trust
zk_trust(const struct zk *zk)
{
	(void)zk;
	return TREE_UNCHECKED;
}

const struct keys *
zk_keys(const struct zk *zk)
{
	static const struct keys none;

	(void)zk;
	return &none;
}

unsigned
zk_keys_generation(const struct zk *zk)
{
	(void)zk;
	return 0;
}

const char *
link_missing_key(const struct link *link)
{
	(void)link;
	return "admin";
}

/* The simulated ensemble has no access control. */
bool
link_set_auth(struct link *link, const char *auth)
{
	(void)link;
	(void)auth;
	return false;
}

bool foreign_tree;

enum tree_trust
zk_refusal(const struct zk *zk)
{
	return foreign_tree ? TREE_FOREIGN : zk_trust(zk);
}

enum znode_trust
zk_trust_znode(const struct zk *zk, const struct node *node, const struct raw_reply *raw)
{
	(void)zk, (void)node, (void)raw;
	return ZNODE_PROTECTED;
}

void
zk_set_accept(struct zk *zk, enum zk_accept accept)
{
	(void)zk, (void)accept;
}

char *
acl_probe_servers(const char *hosts, const char *root)
{
	(void)hosts, (void)root;
	return NULL;
}

void
acl_probe_each(const char *hosts, const char *root, acl_answer_fn *on_answer, void *context)
{
	(void)hosts, (void)root, (void)on_answer, (void)context;
}

int other_format;

enum zk_root
zk_root_state(const struct zk *zk)
{
	(void)zk;
	return ZK_ROOT_USABLE;
}

int
zk_other_format(const struct zk *zk)
{
	(void)zk;
	return other_format;
}

bool
zk_server(const struct zk *zk, char *buffer, size_t size)
{
	(void)zk;
	snprintf(buffer, size, "10.0.0.1:2181");
	return true;
}

int
link_fd(const struct link *link)
{
	return link->fd;
}

void
link_wake(struct link *link)
{
	(void)link;
}

int
link_timeout(const struct link *link)
{
	(void)link;
	return 0;
}

void
link_dispatch(struct link *link)
{
	(void)link;
	if (world)
		world();
	agenda_run(&agenda, agenda.now_us + 1000);
}
