/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.c: translates between the requests and events of the core and a ZooKeeper handle.
 */
#include "config.h"

#include "zk/link.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>
#include <utlist.h>

#include "codec/path.h"
#include "codec/wire.h"
#include "core/util/alloc.h"
#include "core/util/arena.h"

/* An outstanding request. The address of this structure is the cookie passed to zk_send(). */
struct pending {
	struct pending *prev, *next;
	struct wire_pending wire;
	enum rc refused;     /* RC_OK, or the error that prevented encoding the request */
	link_raw_fn *on_raw; /* callback of link_raw(); if set, wire is unused */
	void *raw_context;
	uint64_t acl_number; /* serial number of this ACL request, or of the one preceding this read; 0 = none */
	struct link *link;   /* set only in ACL requests, whose znode is wire.node */
	char queue[QUEUE_NAME_MAX + 1]; /* the queue that the request is about, if any */
};

/*
 * The result of the last successful ACL request. Such a request is sent just before the read of the same znode, and
 * replies arrive in order, so the next reply is that of the read.
 */
struct checked_acl {
	uint64_t number; /* 0 = none yet */
	struct znode_stat stat;
	enum znode_trust trust;
	char only_queue[QUEUE_NAME_MAX + 1]; /* of an assignment znode: see trust_worker_queue() */
};

struct link {
	struct zk *zk;
	char *root;
	link_event_fn *on_event;
	void (*on_state)(void *, enum zk_state, const char *);
	void *context, *state_context;
	struct link_counts counts;
	struct arena arena;         /* memory for the event being delivered */
	struct arena request_arena; /* memory for the request being sent */
	struct pending *pending;    /* list of all outstanding requests */
	char uuid[UUID_LEN + 1];    /* random identifier of the current session */
	uint64_t acl_requests;
	struct checked_acl checked;
	char missing_key[QUEUE_NAME_MAX + 1];
	bool is_worker, freeing;
};

static int64_t
read_clock_ms(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

int64_t
link_now_ms(void)
{
	return read_clock_ms(CLOCK_BOOTTIME);
}

int64_t
link_wall_ms(void)
{
	return read_clock_ms(CLOCK_REALTIME);
}

/* ---- events ---- */

static struct core_event
event_of(enum event_kind kind)
{
	return (struct core_event){ .kind = kind, .now_ms = link_now_ms(), .wall_ms = link_wall_ms() };
}

static void
emit_event(struct link *link, const struct core_event *event)
{
	if (!link->freeing)
		link->on_event(link->context, event);
	arena_reset(&link->arena);
}

static void
free_pending(struct link *link, struct pending *pending)
{
	DL_DELETE(link->pending, pending);
	if (!pending->on_raw)
		wire_pending_free(&pending->wire);
	free(pending);
}

static enum link_result
result_of(enum rc rc)
{
	switch (rc) {
	case RC_OK:
		return LINK_OK;
	case RC_NONODE:
	case RC_NODEEXISTS:
	case RC_BADVERSION:
	case RC_NOTEMPTY:
	case RC_NOAUTH:
	case RC_UNTRUSTED:
		return LINK_REFUSED;
	case RC_UNKNOWN:
	case RC_NOTSENT:
		return LINK_CONNLOSS;
	default:
		return LINK_ERROR;
	}
}

static void
count_reply(struct link *link, const struct zk_reply *reply)
{
	enum link_result result = result_of(reply->rc);

	link->counts.requests[reply->kind][result]++;
	if (result == LINK_OK || result == LINK_REFUSED)
		histogram_add(&link->counts.durations[reply->kind], reply->took_ms);
}

static bool
is_guarded_read(enum zk_request_kind kind, const struct node *node)
{
	return (kind == REQ_GET || kind == REQ_LIST) && trust_is_guarded(node->kind);
}

/*
 * Returns whether a read must be accompanied by the check of trust_worker_queue(). The leader lists an assignment znode
 * only when a worker appears and after an error, and a worker reads a report only when it registers or recovers, so
 * this costs no request per task.
 */
static bool
needs_owner(const struct link *link, enum zk_request_kind kind, const struct node *node)
{
	return kind == (link->is_worker ? REQ_GET : REQ_LIST) && node->kind == NODE_ASSIGNMENT &&
	    acl_has_queue_workers(zk_keys(link->zk));
}

/*
 * Returns the result to report for a successful read, after checking the znode's ACL if its kind requires that: RC_OK,
 * or RC_UNTRUSTED if a client without an access key may have written the znode. Returns RC_NOTSENT, which makes the
 * caller read again, if the ACL was not fetched or has changed since. Sets *unprotected if such a client could change
 * the znode, and *only_queue as described in struct zk_reply.
 */
static enum rc
check_read(const struct link *link, const struct pending *pending, const struct znode_stat *stat, bool *unprotected,
    const char **only_queue)
{
	const struct checked_acl *checked = &link->checked;
	const bool owner = needs_owner(link, pending->wire.kind, &pending->wire.node);

	if (!(owner || is_guarded_read(pending->wire.kind, &pending->wire.node)) ||
	    !trust_checks_znodes(zk_trust(link->zk)))
		return RC_OK;
	if (!checked->number || checked->number != pending->acl_number || checked->stat.czxid != stat->czxid ||
	    checked->stat.acl_version != stat->acl_version)
		return RC_NOTSENT;
	if (owner) {
		*only_queue = checked->only_queue[0] ? checked->only_queue : NULL;
		/* A worker must not run or return claims that the holder of another key may have forged. */
		if (link->is_worker && *only_queue && !acl_has_worker_key(zk_keys(link->zk), *only_queue))
			return RC_NOAUTH;
		return RC_OK;
	}
	*unprotected = checked->trust != ZNODE_PROTECTED;
	if (checked->trust == ZNODE_UNTRUSTED || (*unprotected && stat->version > 0))
		return RC_UNTRUSTED;
	return RC_OK;
}

/* Turns the forged claims in the listing of an assignment znode into foreign znodes, which all callers ignore. */
static void
mark_forged_claims(struct link *link, const struct raw_reply *raw, struct zk_reply *reply)
{
	struct node *children = arena_alloc(&link->arena, ((size_t)reply->child_count + 1) * sizeof *children);

	for (int i = 0; i < reply->child_count; i++) {
		children[i] = reply->children[i];
		if (trust_is_forged_claim(&children[i], reply->only_queue))
			children[i] =
			    (struct node){ .kind = NODE_FOREIGN, .text = arena_string(&link->arena, raw->children[i]) };
	}
	reply->children = children;
}

static void
on_reply(void *context, uint64_t cookie, const struct raw_reply *raw)
{
	struct link *link = context;
	struct pending *pending = (struct pending *)(uintptr_t)cookie;
	struct core_event event = event_of(EV_REPLY);
	struct raw_reply refused = { .rc = pending->refused, .failed_op = -1 };
	const char *only_queue = NULL;
	bool unprotected = false;

	if (pending->on_raw) {
		if (!link->freeing)
			pending->on_raw(pending->raw_context, raw);
		free_pending(link, pending);
		return;
	}
	if (refused.rc == RC_OK && raw->rc == RC_OK)
		refused.rc = check_read(link, pending, &raw->stat, &unprotected, &only_queue);
	wire_reply(&link->arena, link->root, &pending->wire, refused.rc == RC_OK ? raw : &refused, event.now_ms,
	    &event.reply);
	event.reply.unprotected = unprotected;
	event.reply.only_queue = only_queue;
	if (only_queue)
		mark_forged_claims(link, raw, &event.reply);
	if (event.reply.rc == RC_NOAUTH) {
		const bool write = event.reply.kind == REQ_MULTI;
		const enum node_kind kind = write ? event.reply.refused.node : event.reply.node.kind;

		strcpy(link->missing_key, acl_missing_key(zk_keys(link->zk), kind, pending->queue, write));
	}
	count_reply(link, &event.reply);
	emit_event(link, &event);
	free_pending(link, pending); /* only now, because the event's node points into pending */
}

static void
on_watch(void *context, enum watch_kind kind, const char *path)
{
	struct link *link = context;
	struct core_event event = event_of(EV_WATCH);

	event.watch.kind = kind;
	if (path_parse(link->root, path, &event.watch.node))
		emit_event(link, &event);
}

static void
new_uuid(char uuid[UUID_LEN + 1])
{
	unsigned char bytes[UUID_LEN / 2];

	/* Requests of up to 256 bytes neither fail nor return short once the entropy pool is initialized. */
	while (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes)
		;
	for (size_t i = 0; i < sizeof bytes; i++) {
		uuid[2 * i] = "0123456789abcdef"[bytes[i] >> 4];
		uuid[2 * i + 1] = "0123456789abcdef"[bytes[i] & 15];
	}
	uuid[UUID_LEN] = '\0';
}

static void
on_connected(struct link *link, int64_t session_id, int32_t timeout_ms, bool fresh)
{
	struct core_event event = event_of(EV_CONNECTED);

	if (fresh)
		new_uuid(link->uuid);
	event.session.id = session_id;
	event.session.timeout_ms = timeout_ms;
	event.session.fresh = fresh;
	memcpy(event.session.uuid, link->uuid, sizeof event.session.uuid);
	emit_event(link, &event);
}

static void
on_zk_state(void *context, enum zk_state state, int64_t session_id, int32_t timeout_ms, bool fresh, const char *detail)
{
	struct link *link = context;
	struct core_event event;

	if (link->on_state)
		link->on_state(link->state_context, state, detail);
	switch (state) {
	case ZK_CONNECTED:
		on_connected(link, session_id, timeout_ms, fresh);
		break;
	case ZK_DISCONNECTED:
		event = event_of(EV_DISCONNECTED);
		emit_event(link, &event);
		break;
	case ZK_EXPIRED:
		event = event_of(EV_EXPIRED);
		emit_event(link, &event);
		break;
	case ZK_AUTH_FAILED: /* if a session existed, EV_EXPIRED has already been delivered */
	case ZK_UNRESOLVED:
		break;
	}
}

/* ---- requests ---- */

static void
add_pending(struct link *link, struct pending *pending)
{
	pending->refused = RC_OK;
	DL_APPEND(link->pending, pending);
}

static struct pending *
pending_new(struct link *link, const struct zk_request *request)
{
	struct pending *pending = xmalloc(sizeof *pending);

	wire_pending_init(&pending->wire, request, link_now_ms());
	pending->on_raw = NULL;
	pending->acl_number = 0;
	strcpy(pending->queue,
	    request->kind == REQ_MULTI && request->op_count ? request->ops[0].node.queue : request->node.queue);
	add_pending(link, pending);
	return pending;
}

static void
on_acl(void *context, const struct raw_reply *raw)
{
	const struct pending *pending = context;
	struct link *link = pending->link;

	if (raw->rc != RC_OK)
		return;
	link->checked = (struct checked_acl){ pending->acl_number, raw->stat,
		zk_trust_znode(link->zk, &pending->wire.node, raw), "" };
	trust_worker_queue(raw->acl, raw->acl_count, link->checked.only_queue);
}

/* Requests the ACL of the znode that is read next. Returns the number of the request. */
static uint64_t
request_acl(struct link *link, const char *path, const struct node *node)
{
	const struct raw_request raw = { .kind = REQ_ACL, .path = path };
	struct pending *pending = xmalloc(sizeof *pending);

	*pending = (struct pending){ .on_raw = on_acl,
		.raw_context = pending,
		.link = link,
		.acl_number = ++link->acl_requests,
		.wire.node = *node };
	add_pending(link, pending);
	zk_send(link->zk, (uintptr_t)pending, &raw);
	return link->acl_requests;
}

void
link_request(struct link *link, const struct zk_request *request)
{
	struct raw_request raw, none = { .kind = REQ_EXISTS }; /* has no path, so zk_send() fails it asynchronously */
	struct pending *pending;

	if (link->freeing)
		return;
	pending = pending_new(link, request);
	arena_reset(&link->request_arena);
	pending->refused = wire_request(&link->request_arena, link->root, request, &raw);
	if (pending->refused == RC_OK && zk_may_check_znodes(link->zk) &&
	    (is_guarded_read(request->kind, &request->node) || needs_owner(link, request->kind, &request->node)))
		pending->acl_number = request_acl(link, raw.path, &request->node);
	zk_send(link->zk, (uintptr_t)pending, pending->refused == RC_OK ? &raw : &none);
}

void
link_raw(struct link *link, const struct raw_request *raw, link_raw_fn *on_raw, void *context)
{
	if (link->freeing)
		return;
	struct pending *pending = xmalloc(sizeof *pending);
	pending->on_raw = on_raw;
	pending->raw_context = context;
	add_pending(link, pending);
	zk_send(link->zk, (uintptr_t)pending, raw);
}

/* ---- lifecycle and accessors ---- */

struct link *
link_new(const struct zk_conf *conf, const char *root, link_event_fn *on_event, void *context)
{
	static const struct zk_callbacks callbacks = { on_reply, on_watch, on_zk_state };
	struct link *link = xcalloc(1, sizeof *link);
	struct zk_conf own = *conf;

	link->on_event = on_event;
	link->context = context;
	link->is_worker = conf->is_worker;
	link->root = xstrdup(root);
	own.root = link->root;
	link->zk = zk_new(&own, &callbacks, link);
	if (link->zk)
		return link;
	free(link->root);
	free(link);
	return NULL;
}

void
link_free(struct link *link)
{
	if (!link)
		return;
	link->freeing = true;
	zk_free(link->zk);
	while (link->pending)
		free_pending(link, link->pending);
	arena_free(&link->arena);
	arena_free(&link->request_arena);
	free(link->root);
	free(link);
}

void
link_on_state(struct link *link, void (*on_state_fn)(void *context, enum zk_state state, const char *detail),
    void *context)
{
	link->on_state = on_state_fn;
	link->state_context = context;
}

const struct link_counts *
link_counts(const struct link *link)
{
	return &link->counts;
}

const char *
link_kind_word(enum zk_request_kind kind)
{
	static const char *const words[] = { "multi", "get", "children", "exists", "sync" };

	return words[kind];
}

const char *
link_result_word(enum link_result result)
{
	static const char *const words[] = { "ok", "refused", "connloss", "error" };

	return words[result];
}

const char *
link_missing_key(const struct link *link)
{
	return link->missing_key[0] ? link->missing_key : "admin";
}

bool
link_set_auth(struct link *link, const char *auth)
{
	return zk_set_auth(link->zk, auth);
}

void
link_new_session(struct link *link)
{
	zk_new_session(link->zk);
}

int
link_fd(const struct link *link)
{
	return zk_fd(link->zk);
}

void
link_wake(struct link *link)
{
	zk_wake(link->zk);
}

int
link_timeout(const struct link *link)
{
	return zk_timeout(link->zk);
}

void
link_dispatch(struct link *link)
{
	zk_dispatch(link->zk);
}

struct zk *
link_zk(struct link *link)
{
	return link->zk;
}
