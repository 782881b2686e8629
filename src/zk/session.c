/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.c: the binding to the ZooKeeper C client library.
 */
#include "config.h"

#include "zk/session.h"

#include <arpa/inet.h>
#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#ifdef HAVE_KERBEROS
#define HAVE_CYRUS_SASL_H /* makes the header declare zookeeper_init_sasl() */
#endif
#include <zookeeper/zookeeper.h>

#include "codec/path.h"
#include "core/util/alloc.h"
#include "zk/four_letter.h"

struct session {
	zhandle_t *handle;
	struct mailbox *box;
	uint64_t generation;
	char *auth;              /* credentials, one "scheme:credential" per line */
	char *auth_due;          /* the tail of auth that the library has not accepted yet */
	const struct keys *keys; /* access keys for the ACLs of new znodes */
	const char *root;        /* path of the znode that lists the access keys, or NULL */
	atomic_int changes;      /* number of watch events for root */
	atomic_int connects;     /* number of connections that the library has established */
	int known_connects;      /* the same when the owner last handled a new connection */
	atomic_int posting;      /* number of callbacks that are in post_message() */
};

#define SEQUENCE_DIGITS 10
/* A server closes the connection if a request exceeds jute.maxbuffer, by default 1 MiB. */
#define PACKET_BYTES_MAX 1040000
#define OP_HEADER_BYTES 25      /* type, flags and lengths */
#define ACL_HEADER_BYTES 18     /* permissions, lengths and the scheme */
#define CALLBACK_POLL_NS 100000 /* long enough for a preempted callback to return */

/* ---- client library log ---- */

/*
 * The cause of the last failed connection attempt. The library does not expose its sockets, so only its log
 * distinguishes a server that is down from one that accepts connections and then closes them.
 */
enum connect_failure {
	FAILURE_NONE,
	FAILURE_REFUSED,
	FAILURE_CLOSED_AT_ONCE
};

static atomic_int connect_failure;
static atomic_bool ever_connected;

/* Log callback of the client library: extracts the cause of connection failures. May run on any thread. */
static void
on_log(const char *line)
{
	bool refused = line && strstr(line, "server refused to accept the client");

	if (!line)
		return;
	/* The library also logs "refused" for a connection that was reset before its first use. */
	if (strstr(line, "failed while receiving a server response") ||
	    strstr(line, "failed to send a handshake packet") || (refused && strstr(line, "reset by peer")))
		atomic_store(&connect_failure, FAILURE_CLOSED_AT_ONCE);
	else if (refused)
		atomic_store(&connect_failure, strstr(line, "Connection refused") ? FAILURE_REFUSED : FAILURE_NONE);
}

const char *
session_connect_error(void)
{
	switch (atomic_load(&connect_failure)) {
	case FAILURE_REFUSED:
		return FOUR_LETTER_REFUSED;
	case FAILURE_CLOSED_AT_ONCE:
		return atomic_load(&ever_connected) ? FOUR_LETTER_CLOSED_ON_RECONNECT : FOUR_LETTER_CLOSED_AT_ONCE;
	default:
		return NULL;
	}
}

/* ---- error codes ---- */

#define QUOTA_EXCEEDED (-125) /* returned by servers since 3.7, but missing from the library's header */

static enum rc
rc_of(int code)
{
	switch (code) {
	case ZOK:
		return RC_OK;
	case ZNONODE:
		return RC_NONODE;
	case ZNODEEXISTS:
		return RC_NODEEXISTS;
	case ZBADVERSION:
		return RC_BADVERSION;
	case ZNOTEMPTY:
		return RC_NOTEMPTY;
	case ZNOAUTH:
		return RC_NOAUTH;
	case ZCONNECTIONLOSS:
	case ZOPERATIONTIMEOUT:
	case ZRUNTIMEINCONSISTENCY:
	case ZDATAINCONSISTENCY:
	case ZSYSTEMERROR:
	case ZINVALIDSTATE: /* the library reports this code and the next for any request in flight */
	case ZSSLCONNECTIONERROR:
	case ZSESSIONEXPIRED:
	case ZAUTHFAILED:
	case ZCLOSING:
	case ZSESSIONMOVED:
		return RC_UNKNOWN;
	case ZMARSHALLINGERROR:
	case ZBADARGUMENTS:
	case ZINVALIDACL:
		return RC_INVALID;
	case QUOTA_EXCEEDED:
		return RC_QUOTA;
	case ZTHROTTLEDOP: /* the overloaded server dropped the request without processing it */
	case ZSESSIONCLOSEDREQUIRESASLAUTH:
		return RC_NOTSENT;
	default:
		return RC_OTHER;
	}
}

/* ---- callbacks (run on the library's threads) ---- */

/* Every completion and watcher callback ends with this. */
static void
post_message(struct session *session, struct post *post)
{
	atomic_fetch_add(&session->posting, 1);
	mailbox_post(session->box, &post->message);
	atomic_fetch_sub(&session->posting, 1);
}

static void
set_outcome(struct flight *flight, int code)
{
	flight->rc = rc_of(code);
	if (flight->rc == RC_OTHER)
		flight->rejection = (struct zk_rejection){ code, zerror(code) };
}

static void
complete_flight(struct flight *flight)
{
	post_message(flight->session, &flight->post);
}

/* Converts the context pointer of a completion callback back to its flight. */
static struct flight *
flight_of(const void *data)
{
	return (struct flight *)(uintptr_t)data;
}

static void
copy_stat(struct flight *flight, const struct Stat *stat)
{
	if (!stat)
		return;
	flight->stat.czxid = stat->czxid;
	flight->stat.mzxid = stat->mzxid;
	flight->stat.pzxid = stat->pzxid;
	flight->stat.ctime_ms = stat->ctime;
	flight->stat.mtime_ms = stat->mtime;
	flight->stat.version = stat->version;
	flight->stat.acl_version = stat->aversion;
	flight->stat.length = stat->dataLength;
	flight->stat.children = stat->numChildren;
	flight->stat.owner = stat->ephemeralOwner;
}

static void
on_data(int code, const char *value, int len, const struct Stat *stat, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	flight->needs_sasl = code == ZSESSIONCLOSEDREQUIRESASLAUTH;
	if (flight->rc == RC_OK) {
		copy_stat(flight, stat);
		flight->len = value && len > 0 ? (size_t)len : 0;
		flight->data = xmalloc(flight->len + 1);
		if (flight->len)
			memcpy(flight->data, value, flight->len);
		flight->data[flight->len] = '\0';
	}
	complete_flight(flight);
}

static void
on_stat(int code, const struct Stat *stat, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	if (code == ZOK)
		copy_stat(flight, stat);
	complete_flight(flight);
}

/* Copies the child names into one allocation: a NULL-terminated pointer array followed by the strings. */
static void
copy_children(struct flight *flight, const struct String_vector *strings)
{
	size_t count = strings && strings->count > 0 ? (size_t)strings->count : 0, bytes = 0;

	for (size_t i = 0; i < count; i++)
		bytes += strlen(strings->data[i]) + 1;
	flight->children = xmalloc((count + 1) * sizeof *flight->children + bytes);
	char *to = (char *)(flight->children + count + 1);
	for (size_t i = 0; i < count; i++) {
		size_t len = strlen(strings->data[i]) + 1;

		flight->children[i] = memcpy(to, strings->data[i], len);
		to += len;
	}
	flight->children[count] = NULL;
	flight->child_count = (int)count;
}

static void
on_children(int code, const struct String_vector *strings, const struct Stat *stat, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	if (code == ZOK) {
		copy_stat(flight, stat);
		copy_children(flight, strings);
	}
	complete_flight(flight);
}

/* Copies the ACL into one allocation: the entries followed by their strings. */
static void
copy_acl(struct flight *flight, const struct ACL_vector *acl)
{
	size_t count = acl && acl->count > 0 ? (size_t)acl->count : 0, bytes = 0;

	for (size_t i = 0; i < count; i++)
		bytes += strlen(acl->data[i].id.scheme) + strlen(acl->data[i].id.id) + 2;
	flight->acl = xmalloc((count + 1) * sizeof *flight->acl + bytes);
	char *to = (char *)(flight->acl + count + 1);
	for (size_t i = 0; i < count; i++) {
		size_t scheme = strlen(acl->data[i].id.scheme) + 1, id = strlen(acl->data[i].id.id) + 1;

		flight->acl[i].perms = acl->data[i].perms;
		flight->acl[i].scheme = memcpy(to, acl->data[i].id.scheme, scheme);
		flight->acl[i].id = memcpy(to + scheme, acl->data[i].id.id, id);
		to += scheme + id;
	}
	flight->acl_count = (int)count;
}

static void
on_acl(int code, struct ACL_vector *acl, struct Stat *stat, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	if (code == ZOK) {
		copy_stat(flight, stat);
		copy_acl(flight, acl);
	}
	complete_flight(flight);
}

static void
on_done(int code, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	complete_flight(flight);
}

static void
on_sync(int code, const char *value, const void *data)
{
	struct flight *flight = flight_of(data);

	(void)value;
	set_outcome(flight, code);
	complete_flight(flight);
}

/* Returns the Stat buffer that all set operations of a multi share. It ends up with the result of the last one. */
static struct Stat *
set_stat(const struct flight *flight)
{
	return (struct Stat *)(flight->results + flight->op_count);
}

/*
 * Completes a multi. The library marks the operations after the failed one with ZRUNTIMEINCONSISTENCY, which elsewhere
 * means a broken connection; here it means that they were rolled back.
 */
static void
on_multi(int code, const void *data)
{
	struct flight *flight = flight_of(data);

	set_outcome(flight, code);
	flight->failed_op = -1;
	if (code == ZOK)
		copy_stat(flight, set_stat(flight));
	for (int i = 0; i < flight->op_count && flight->rc != RC_UNKNOWN && flight->rc != RC_NOTSENT; i++) {
		int err = flight->results[i].err;
		bool reason = err != ZOK && err != ZRUNTIMEINCONSISTENCY;

		if (reason && flight->failed_op < 0)
			flight->failed_op = i;
		if (code == ZOK)
			flight->raw_results[i].rc = RC_OK;
		else
			flight->raw_results[i].rc = reason ? rc_of(err) : RC_ROLLEDBACK;
		flight->raw_results[i].created = code == ZOK ? flight->results[i].value : NULL;
	}
	complete_flight(flight);
}

static void
post_state(struct session *session, zhandle_t *handle, int state)
{
	struct state_post *post = xcalloc(1, sizeof *post);

	post->post.kind = POST_STATE;
	post->post.generation = session->generation;
	post->state = SESSION_DISCONNECTED;
	if (state == ZOO_EXPIRED_SESSION_STATE)
		post->state = SESSION_EXPIRED;
	else if (state == ZOO_AUTH_FAILED_STATE)
		post->state = SESSION_AUTH_FAILED;
	else if (state == ZOO_CONNECTED_STATE) {
		atomic_store(&ever_connected, true);
		post->state = SESSION_CONNECTED;
		post->session_id = zoo_client_id(handle)->client_id;
		post->timeout_ms = zoo_recv_timeout(handle);
	}
	post_message(session, &post->post);
}

static bool
watch_kind_of(int type, enum watch_kind *kind)
{
	if (type == ZOO_CREATED_EVENT)
		*kind = WATCH_CREATED;
	else if (type == ZOO_DELETED_EVENT)
		*kind = WATCH_DELETED;
	else if (type == ZOO_CHANGED_EVENT)
		*kind = WATCH_CHANGED;
	else if (type == ZOO_CHILD_EVENT)
		*kind = WATCH_CHILDREN;
	else
		return false;
	return true;
}

/*
 * Keeps the authenticated connection from the programs that this process executes. The library neither sets FD_CLOEXEC
 * nor exposes its socket, so this marks every socket that is connected to the same server.
 */
static void
close_connection_on_exec(zhandle_t *handle)
{
	struct sockaddr_storage server;
	socklen_t server_len = sizeof server;

	if (!zookeeper_get_connected_host(handle, (struct sockaddr *)&server, &server_len))
		return;
	DIR *descriptors = opendir("/proc/self/fd");
	if (!descriptors)
		return;
	for (const struct dirent *entry; (entry = readdir(descriptors));) {
		const int fd = entry->d_name[0] == '.' ? -1 : atoi(entry->d_name);
		struct sockaddr_storage peer;
		socklen_t peer_len = sizeof peer;

		if (getpeername(fd, (struct sockaddr *)&peer, &peer_len) == 0 && peer_len == server_len &&
		    memcmp(&peer, &server, server_len) == 0)
			fcntl(fd, F_SETFD, FD_CLOEXEC);
	}
	closedir(descriptors);
}

/* The handle's only watcher callback, which receives both watch events and session events. */
static void
on_event(zhandle_t *handle, int type, int state, const char *path, void *context)
{
	struct session *session = context;
	enum watch_kind kind;

	if (type == ZOO_SESSION_EVENT) {
		/*
		 * The loss of an established connection is logged like a failed attempt, but does not explain why a
		 * reconnect fails. Clear the recorded cause.
		 */
		atomic_store(&connect_failure, FAILURE_NONE);
		if (state == ZOO_CONNECTED_STATE) {
			close_connection_on_exec(handle);
			atomic_fetch_add(&session->connects, 1);
		}
		post_state(session, handle, state);
		return;
	}
	if (!path || !watch_kind_of(type, &kind))
		return;
	if (session->root && strcmp(path, session->root) == 0)
		atomic_fetch_add(&session->changes, 1);
	size_t len = strlen(path) + 1;
	struct watch_post *post = xmalloc(sizeof *post + len);
	post->post.kind = POST_WATCH;
	post->post.generation = session->generation;
	post->kind = kind;
	memcpy(post->path, path, len);
	post_message(session, &post->post);
}

/* ---- opening and closing ---- */

void
session_authenticate(struct session *session)
{
	session->known_connects = atomic_load(&session->connects);
	while (*session->auth_due && !is_unrecoverable(session->handle)) {
		char scheme[16];
		int len = (int)strcspn(session->auth_due, "\r\n"), begin = (int)strcspn(session->auth_due, ":");

		snprintf(scheme, sizeof scheme, "%.*s", begin, session->auth_due);
		/*
		 * Pass no completion callback, because the library would call it with its own lock held. A rejected
		 * credential is reported as a session state instead.
		 */
		if (begin < len &&
		    zoo_add_auth(session->handle, scheme, session->auth_due + begin + 1, len - begin - 1, NULL, NULL) !=
			ZOK)
			return;
		session->auth_due += len + (session->auth_due[len] != '\0');
	}
}

bool
session_auth_failed(struct session *session)
{
	return zoo_state(session->handle) == ZOO_AUTH_FAILED_STATE;
}

void
session_add_auth(struct session *session, const char *more)
{
	char *due = xasprintf("%s\n%s", session->auth_due, more);

	free(session->auth);
	session->auth = session->auth_due = due;
	session_authenticate(session);
}

static zhandle_t *
init_library(struct session *session, const char *servers, int timeout_ms, const struct sasl_callback *sasl)
{
#ifdef HAVE_KERBEROS
	/* kerberos.c ignores the service and the host, and names each server itself. */
	zoo_sasl_params_t params = { .service = "zookeeper", .mechlist = KERBEROS_MECHANISM, .callbacks = sasl };

	if (sasl)
		return zookeeper_init_sasl(servers, on_event, timeout_ms, NULL, session, 0, on_log, &params);
#endif
	assert(!sasl);
	return zookeeper_init2(servers, on_event, timeout_ms, NULL, session, 0, on_log);
}

/* Creates the library handle with all signals blocked, so that the library's threads leave them to the event loop. */
static zhandle_t *
open_handle(struct session *session, const char *servers, int timeout_ms, const struct sasl_callback *sasl)
{
	sigset_t all, before;

	zoo_set_debug_level(ZOO_LOG_LEVEL_WARN);
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	zhandle_t *handle = init_library(session, servers, timeout_ms, sasl);
	sigprocmask(SIG_SETMASK, &before, NULL);
	/* By default the library resolves the servers again on every iteration of its I/O loop. */
	if (handle)
		zoo_set_servers_resolution_delay(handle, -1);
	return handle;
}

struct session *
session_open(const char *servers, int timeout_ms, const char *auth, struct mailbox *box, uint64_t generation,
    const struct sasl_callback *sasl)
{
	struct session *session = xcalloc(1, sizeof *session);

	session->box = box;
	session->generation = generation;
	session->auth = session->auth_due = xstrdup(auth);
	session->handle = open_handle(session, servers, timeout_ms, sasl);
	if (!session->handle)
		goto free_auth;
	session_authenticate(session);
	return session;

free_auth:
	free(session->auth);
	free(session);
	return NULL;
}

void
session_set_keys(struct session *session, const char *root, const struct keys *keys)
{
	session->root = root;
	session->keys = keys;
}

bool
session_set_servers(struct session *session, const char *servers)
{
	char current[INET6_ADDRSTRLEN + sizeof "[]:65535"];

	snprintf(current, sizeof current, "%s", zoo_get_current_server(session->handle));
	const bool ok = session_believes_connected(session) && zoo_set_servers(session->handle, servers) == ZOK;

	/*
	 * The library has shuffled the list and lost its position, so it might try the connected server first after
	 * that has failed. Restore the position, in at most one step for each entry. This does not affect the socket.
	 */
	for (const char *entry = servers; ok && entry; entry = strchr(entry + 1, ',')) {
		zoo_cycle_next_server(session->handle);
		if (strcmp(zoo_get_current_server(session->handle), current) == 0)
			break;
	}
	return ok;
}

int
session_root_changes(struct session *session)
{
	return atomic_load(&session->changes);
}

/*
 * zookeeper_close() tells the library's threads to stop before it takes its own reference to the handle. If both stop
 * in between, the last one frees the handle, and the caller hangs or crashes. An idle thread cannot do that, but the
 * owner often preempts the very callback whose message makes it close the session. So let that callback return first.
 * This polls, because a wake-up would preempt it again.
 *
 * A callback that begins or ends at the same instant can still cause the race, unless the library was built with
 * etc/packaging/zookeeper-close.patch.
 */
static void
await_callbacks(struct session *session)
{
	while (atomic_load(&session->posting) > 0)
		nanosleep(&(struct timespec){ .tv_nsec = CALLBACK_POLL_NS }, NULL);
}

void
session_close(struct session *session)
{
	if (!session)
		return;
	await_callbacks(session);
	zookeeper_close(session->handle);
	free(session->auth);
	free(session);
}

/* ---- sending ---- */

void
session_free_flight(struct flight *flight)
{
	if (!flight)
		return;
	free(flight->queued);
	free(flight->data);
	free(flight->children);
	free(flight->acl);
	free(flight->results);
	free(flight);
}

struct flight *
session_new_flight(void)
{
	return xcalloc(1, sizeof(struct flight));
}

/*
 * Allocates the buffers of a multi in one block: results, a Stat, raw results, and space for the created paths. Returns
 * the start of that space. The block must stay valid until the library has replied.
 */
static char *
prepare_results(struct flight *flight, const struct raw_request *raw)
{
	size_t count = (size_t)raw->op_count, room = 0;

	for (size_t i = 0; i < count; i++)
		if (raw->ops[i].kind == OP_CREATE)
			room += strlen(raw->ops[i].path) + SEQUENCE_DIGITS + 2;
	flight->results = xcalloc(1,
	    count * (sizeof *flight->results + sizeof *flight->raw_results) + sizeof(struct Stat) + room + 1);
	flight->op_count = raw->op_count;
	flight->raw_results = (struct raw_result *)(set_stat(flight) + 1);
	return (char *)(flight->raw_results + count);
}

/* Returns an ACL in the client library's representation, allocated in arena. */
static struct ACL_vector *
convert_acl(const struct raw_acl *raw, int count, struct arena *arena)
{
	struct ACL_vector *vector = arena_alloc(arena, sizeof *vector);

	*vector = (struct ACL_vector){ count, arena_alloc(arena, (size_t)count * sizeof *vector->data) };
	for (int i = 0; i < count; i++)
		vector->data[i] =
		    (struct ACL){ raw[i].perms, { (char *)(uintptr_t)raw[i].scheme, (char *)(uintptr_t)raw[i].id } };
	return vector;
}

static const struct ACL_vector *
prepare_acl(const struct session *session, const struct raw_op *op, struct arena *arena)
{
	static const struct keys none;
	const struct keys *keys = session->keys ? session->keys : &none;
	struct raw_acl raw[ACL_MAX];
	char own[QUEUE_NAME_MAX + 1];
	const bool path_has_no_queue = op->acl == NODE_ASSIGNMENT || op->acl == NODE_ORDER;
	const char *queue = path_has_no_queue ? op->queue : path_queue(session->root, op->path, own);

	return convert_acl(raw, acl_for(op->acl, queue, keys, *session->auth != '\0', raw), arena);
}

static void
prepare_op(const struct session *session, const struct raw_op *raw, zoo_op_t *op, struct arena *arena,
    struct Stat *stat, char **buffer)
{
	/* the library would silently truncate the created path */
	size_t size = strlen(raw->path) + SEQUENCE_DIGITS + 2;
	int mode =
	    (raw->flags & CREATE_EPHEMERAL ? ZOO_EPHEMERAL : 0) | (raw->flags & CREATE_SEQUENCE ? ZOO_SEQUENCE : 0);

	switch (raw->kind) {
	case OP_CHECK:
		zoo_check_op_init(op, raw->path, raw->version);
		break;
	case OP_CREATE:
		zoo_create_op_init(op, raw->path, raw->len ? raw->data : "", (int)raw->len,
		    prepare_acl(session, raw, arena), mode, *buffer, (int)size);
		*buffer += size;
		break;
	case OP_SET:
		zoo_set_op_init(op, raw->path, raw->len ? raw->data : "", (int)raw->len, raw->version, stat);
		break;
	case OP_DELETE:
		zoo_delete_op_init(op, raw->path, raw->version);
	}
}

static enum sent
sent_of(int code)
{
	if (code == ZOK)
		return SENT_YES;
	return code == ZINVALIDSTATE ? SENT_NO : SENT_BROKEN;
}

/* Returns the size of an operation on the wire. Callers only estimate it, because they do not know the ACL. */
static size_t
encoded_size(const struct raw_op *raw, const zoo_op_t *op)
{
	size_t bytes = OP_HEADER_BYTES + strlen(raw->path) + raw->len;

	for (int i = 0; raw->kind == OP_CREATE && i < op->create_op.acl->count; i++)
		bytes += ACL_HEADER_BYTES + strlen(op->create_op.acl->data[i].id.id);
	return bytes;
}

static enum sent
send_multi(struct session *session, struct flight *flight, const struct raw_request *raw)
{
	char *buffer = prepare_results(flight, raw);
	zoo_op_t *ops = xcalloc((size_t)raw->op_count, sizeof *ops);
	struct arena arena = { 0 };
	size_t bytes = 0;

	for (int i = 0; i < raw->op_count; i++) {
		prepare_op(session, &raw->ops[i], &ops[i], &arena, set_stat(flight), &buffer);
		bytes += encoded_size(&raw->ops[i], &ops[i]);
	}
	if (bytes > PACKET_BYTES_MAX) {
		free(ops);
		arena_free(&arena);
		return SENT_TOO_LARGE;
	}
	/*
	 * Check the handle as late as possible: on an unrecoverable handle, zoo_amulti() frees uninitialized pointers.
	 */
	int code = is_unrecoverable(session->handle)
	    ? ZINVALIDSTATE
	    : zoo_amulti(session->handle, raw->op_count, ops, flight->results, on_multi, flight);
	free(ops);
	arena_free(&arena);
	return sent_of(code);
}

static enum sent
send_acl(struct session *session, struct flight *flight, const struct raw_request *raw)
{
	struct arena arena = { 0 };
	const int code = zoo_aset_acl(session->handle, raw->path, ANY_VERSION,
	    convert_acl(raw->acl, raw->acl_count, &arena), on_done, flight);

	arena_free(&arena);
	return sent_of(code);
}

enum sent
session_send(struct session *session, struct flight *flight, const struct raw_request *raw)
{
	zhandle_t *handle = session->handle;

	flight->post.kind = POST_REPLY;
	flight->post.generation = session->generation;
	flight->failed_op = -1;
	flight->session = session;
	/* The library would send the request on its next connection, before the owner has checked for a restore. */
	if (!session_believes_connected(session) || session->known_connects != atomic_load(&session->connects))
		return SENT_NO;
	switch (raw->kind) {
	case REQ_MULTI:
		return send_multi(session, flight, raw);
	case REQ_GET:
		return sent_of(zoo_aget(handle, raw->path, raw->watch, on_data, flight));
	case REQ_LIST:
		return sent_of(zoo_aget_children2(handle, raw->path, raw->watch, on_children, flight));
	case REQ_EXISTS:
		return sent_of(zoo_aexists(handle, raw->path, raw->watch, on_stat, flight));
	case REQ_SYNC:
		return sent_of(zoo_async(handle, raw->path, on_sync, flight));
	case REQ_ACL:
		return sent_of(zoo_aget_acl(handle, raw->path, on_acl, flight));
	case REQ_SET_ACL:
		return send_acl(session, flight, raw);
	}
	return SENT_BROKEN;
}

/* ---- connection addresses ---- */

bool
session_believes_connected(struct session *session)
{
	return zoo_state(session->handle) == ZOO_CONNECTED_STATE;
}

static bool
server_address(struct session *session, struct sockaddr_storage *address, socklen_t *len)
{
	*len = sizeof *address;
	return session_believes_connected(session) &&
	    zookeeper_get_connected_host(session->handle, (struct sockaddr *)address, len) != NULL;
}

static bool
address_text(const struct sockaddr_storage *address, char *buffer, size_t size, int *port)
{
	const struct sockaddr_in *ipv4 = (const struct sockaddr_in *)address;
	const struct sockaddr_in6 *ipv6 = (const struct sockaddr_in6 *)address;

	if (address->ss_family == AF_INET) {
		*port = ntohs(ipv4->sin_port);
		return inet_ntop(AF_INET, &ipv4->sin_addr, buffer, (socklen_t)size) != NULL;
	}
	*port = ntohs(ipv6->sin6_port);
	return address->ss_family == AF_INET6 && inet_ntop(AF_INET6, &ipv6->sin6_addr, buffer, (socklen_t)size) != NULL;
}

bool
session_server(struct session *session, char *buffer, size_t size)
{
	struct sockaddr_storage address;
	socklen_t len;
	char text[INET6_ADDRSTRLEN];
	int port;

	return server_address(session, &address, &len) && address_text(&address, text, sizeof text, &port) &&
	    snprintf(buffer, size, "%s:%d", text, port) < (int)size;
}

/*
 * The library does not expose its socket, so ask the kernel which source address it would use to reach the server.
 * Connecting a datagram socket sends no packet.
 */
bool
session_local_address(struct session *session, char *buffer, size_t size)
{
	struct sockaddr_storage address;
	socklen_t len;
	int port;

	if (!server_address(session, &address, &len))
		return false;
	int fd = socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	bool ok = connect(fd, (struct sockaddr *)&address, len) == 0;
	len = sizeof address;
	ok = ok && getsockname(fd, (struct sockaddr *)&address, &len) == 0;
	close(fd);
	return ok && address_text(&address, buffer, size, &port);
}
