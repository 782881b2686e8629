/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zk.h: a single-threaded, asynchronous ZooKeeper client. A process may have several handles. Only zk/session.c
 * includes zookeeper.h, and only zk/mailbox.c uses pthreads.
 *
 * The owner polls zk_fd() for reading, and calls zk_dispatch() when it is readable or zk_timeout() has elapsed. All
 * callbacks run inside zk_dispatch() on the caller's thread. They may call zk_send(), but not zk_dispatch() or
 * zk_free().
 *
 * A handle resolves the host names before each new session, connects, and retries forever with jitter. When the session
 * expires, the handle completes outstanding requests with RC_UNKNOWN, reports ZK_EXPIRED and opens a new session.
 * While connected, it repeats the lookup, so that the session survives if the servers move one after another.
 *
 * The client library never expires a session by itself: a disconnected session stays ZK_DISCONNECTED until a server
 * reports the expiry. The handle therefore also treats a session as expired if it has been disconnected for ten session
 * timeouts (at least 30 s), if the host names resolve to other addresses while it is disconnected, or if a request gets
 * no reply for two session timeouts while it is connected.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "zk/kerberos.h"
#include "zk/trust.h"

#define ZK_SASL_MESSAGE \
	"the ZooKeeper ensemble requires SASL or another authentication that this client lacks " \
	"(enforce.auth.enabled, sessionRequireClientSASLAuth). " \
	"zkq supports Kerberos, but not DIGEST-MD5: " KERBEROS_ADVICE
/* Follows the path of a root for which zk_root_state() is not ZK_ROOT_USABLE. */
#define ZK_OTHER_ROOT_MESSAGE \
	"exists, but is not a zkq tree, and may belong to another application; choose another root (--root, ZKQ_ROOT)"
#define ZK_FOREIGN_MESSAGE \
	"the tree is not sealed with your access key, so another client may have created it; if it is yours, run " \
	"\"zkq admin secure\", otherwise delete it and run \"zkq admin init\""

/* How long zk_free() waits for outstanding replies: many round trips, but no noticeable delay of an exit. */
#define ZK_LAST_REPLIES_MS 500

struct zk;

/*
 * Which trees a handle with access keys accepts. A closed tree can be changed only by holders of an access key, and an
 * open one by every client (enum tree_trust). Requests for a tree that is not accepted stay queued; see zk_refusal().
 */
enum zk_accept {
	ZK_ACCEPT_CLOSED,
	ZK_ACCEPT_OPEN, /* accept both closed and open trees */
	ZK_ACCEPT_ANY
};

struct zk_conf {
	/* "host[:port],..." without a chroot suffix; NULL = never connect. zk_new() copies all strings. */
	const char *hosts;
	int session_timeout_ms;
	/*
	 * Access keys, one "digest:NAME:SECRET" per line; NULL or "" = none. With access keys, new znodes are
	 * accessible only to key holders; without, to every client.
	 */
	const char *auth;
	/* See kerberos_new(). The service must have passed kerberos_check_service(); NULL = no Kerberos. */
	const char *kerberos_service, *kerberos_keytab;
	uint64_t seed; /* seeds the jitter of reconnection delays */
	/*
	 * Path of the root znode, whose record lists the access keys for the ACLs of new znodes; NULL = none. Requests
	 * that create znodes wait until the root has been read in this session, and again after each change to it.
	 * If the handle has access keys, all other requests also wait
	 * until the tree is accepted.
	 */
	const char *root;
	enum zk_accept accept;
	bool is_worker; /* for link_new(): the client is a worker, which checks assignment znodes differently */
};

enum zk_state {
	ZK_CONNECTED, /* the session id and timeout are valid; fresh is true for a new session */
	ZK_DISCONNECTED,
	ZK_EXPIRED,
	ZK_AUTH_FAILED, /* an access key or Kerberos has failed; a new session is attempted after a long delay */
	ZK_UNRESOLVED,  /* no host name could be resolved; the handle will retry */
};

struct zk_callbacks {
	/* Called exactly once per zk_send(). raw and its contents are valid until the callback returns. */
	void (*reply)(void *context, uint64_t cookie, const struct raw_reply *raw);
	void (*watch)(void *context, enum watch_kind kind, const char *path);
	/* Reports a session state change. detail is a text for the log, or NULL. */
	void (*state)(void *context, enum zk_state state, int64_t session_id, int32_t timeout_ms, bool fresh,
	    const char *detail);
};

/*
 * Creates a handle, which starts connecting at the first zk_dispatch(). Never blocks. Returns NULL if out of memory or
 * descriptors.
 */
struct zk *zk_new(const struct zk_conf *conf, const struct zk_callbacks *callbacks, void *context);
/*
 * Closes the session, which deletes its ephemeral znodes immediately if it is connected. Outstanding requests complete
 * through the reply callback, with RC_UNKNOWN unless their replies arrive within ZK_LAST_REPLIES_MS; requests sent from
 * those callbacks are dropped. May block for about 3 s more if the server does not respond.
 */
void zk_free(struct zk *zk);
/*
 * Replaces the access keys (see zk_conf.auth). New keys are added to the current session; removing a key starts a new
 * session. Returns false if the set of keys is unchanged.
 */
bool zk_set_auth(struct zk *zk, const char *auth);
/*
 * Closes the current session and opens a new one, reporting ZK_EXPIRED and later ZK_CONNECTED. Safe inside callbacks.
 */
void zk_new_session(struct zk *zk);
/* Returns a descriptor that is readable when zk_dispatch() has work. The caller must not close it. */
int zk_fd(const struct zk *zk);
/* Makes zk_fd() readable. Async-signal-safe. */
void zk_wake(struct zk *zk);
/*
 * Returns the milliseconds until zk_dispatch() must be called even if zk_fd() is not readable, or -1 for no deadline.
 */
int zk_timeout(const struct zk *zk);
/* Delivers at most ZK_DISPATCH_MAX pending messages to the callbacks, handles timeouts and sends queued requests. */
void zk_dispatch(struct zk *zk);

#define ZK_DISPATCH_MAX 512 /* bounds one call, so that the caller's timers are not starved */
#define ZK_DISPATCH_MS 100  /* likewise, because a reply such as a block of a job can take long to decode */

/*
 * Queues a copy of a request. Requests are sent in order, with at most OPERATIONS_IN_FLIGHT_MAX operations outstanding;
 * a larger transaction is sent alone. The reply is RC_NOTSENT if there is no connection or the server throttled the
 * request, and RC_INVALID if the request is too large or malformed. Replies always come from a later zk_dispatch(),
 * never from zk_send() itself.
 */
void zk_send(struct zk *zk, uint64_t cookie, const struct raw_request *raw);
/* Returns whether the session has a connection. */
bool zk_connected(const struct zk *zk);
/* Writes the local address of the connection, such as "10.0.0.7" or "fd00::7". Returns false if not connected. */
bool zk_local_address(const struct zk *zk, char *buffer, size_t size);

#define ZK_SERVER_SIZE 272 /* "tls:", a DNS name and a port */
/*
 * Writes the address of the connected server, such as "10.0.0.1:2181", or the name of a TLS server, such as
 * "tls:zk1:2281". Returns false if not connected.
 */
bool zk_server(const struct zk *zk, char *buffer, size_t size);

/* Returns the access keys used for the ACLs of new znodes. The list is empty until the root has been read. */
const struct keys *zk_keys(const struct zk *zk);
/* Returns a number that changes whenever zk_keys() may have changed. */
unsigned zk_keys_generation(const struct zk *zk);

/* Returns whether zk_keys() and zk_trust() are up to date: the root znode has not changed since it was read. */
bool zk_keys_current(const struct zk *zk);
/* Returns the result of the last check of who can change the root znode; see enum tree_trust. */
enum tree_trust zk_trust(const struct zk *zk);
/*
 * If the handle holds back all requests because it does not accept the tree (enum zk_accept), returns the tree's
 * classification; otherwise returns TREE_UNCHECKED. The handle keeps checking, so the owner can either wait or give up.
 */
enum tree_trust zk_refusal(const struct zk *zk);

/* An error of ZooKeeper that zkq treats only as RC_OTHER. */
struct zk_rejection {
	int code;         /* 0 = none */
	const char *text; /* static; from the client library */
};

/* Returns the error of the latest reply with RC_OTHER. */
struct zk_rejection zk_last_rejection(const struct zk *zk);
/* Replaces zk_conf.accept, and checks the root again. ZK_ACCEPT_ANY fails all queued requests with RC_NOTSENT. */
void zk_set_accept(struct zk *zk, enum zk_accept accept);

/* The type of acl_probe_servers(), which itself uses handles. */
typedef char *zk_acl_probe_fn(const char *hosts, const char *root);
/*
 * With ZK_ACCEPT_CLOSED, makes the handle run the probe in a thread before it first uses a protected tree. That may be
 * long after the start, if ZooKeeper is down or the tree does not exist yet. If the probe names a server, the tree
 * counts as TREE_OPEN. A handle that has used a tree never probes. Call this before the first zk_dispatch().
 */
void zk_set_acl_probe(struct zk *zk, zk_acl_probe_fn *probe);
/* Returns the borrowed name of the server that the probe has found to ignore ACLs, or NULL. */
const char *zk_server_without_acls(const struct zk *zk);
/*
 * Decides whether a znode can be trusted, from a successful reply to REQ_ACL; see trust_znode(). Always returns
 * ZNODE_PROTECTED in a tree whose znodes are not checked, such as an open one (trust_checks_znodes()).
 */
enum znode_trust zk_trust_znode(const struct zk *zk, const struct node *node, const struct raw_reply *reply);
/*
 * Returns whether the caller must also request the ACL of a znode that it reads now, because zk_trust_znode() may need
 * it when the reply arrives.
 */
bool zk_may_check_znodes(const struct zk *zk);

/*
 * Returns the format version of the tree if this build does not support it (it is not TREE_FORMAT), otherwise 0. Writes
 * to such a tree are never sent, so the owner must check this and give up.
 */
int zk_other_format(const struct zk *zk);

enum zk_root {
	ZK_ROOT_USABLE, /* it has a record of zkq, is missing or unreadable, or has not been read yet */
	ZK_ROOT_EMPTY,  /* it has neither data nor children */
	ZK_ROOT_FOREIGN /* it has other data, or only children */
};

/*
 * Returns whether the root may belong to another application. Unless it is usable, transactions below it fail with
 * RC_NOTSENT, so the owner must check this, and report it instead of zk_refusal().
 */
enum zk_root zk_root_state(const struct zk *zk);

/* Returns a static text explaining why there is no connection, or NULL if connected or if the cause is unknown. */
const char *zk_connect_error(const struct zk *zk);
