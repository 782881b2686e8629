/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zk.h: ZooKeeper sessions on one thread. No static state; several handles are possible. Only
 * zk/session.c includes zookeeper.h, only zk/mailbox.c uses pthread.
 *
 * The owner polls zk_fd() for reading and calls zk_dispatch() when it is readable or when
 * zk_timeout() has passed. All callbacks run inside zk_dispatch(), on the caller's thread; they may
 * call zk_send() but neither zk_dispatch() nor zk_free().
 *
 * Life of a handle: it resolves the host names itself (again for each new session; IPv4 and IPv6
 * literals, an odd count), connects, and keeps trying for ever with jitter. When the session expires it
 * closes the library's handle, completes what is outstanding as RC_UNKNOWN, says ZK_EXPIRED and
 * opens a new session by itself.
 *
 * A session that is cut off stays ZK_DISCONNECTED for as long as no server says that it is over: the library never
 * decides that by itself. It is given up and ended in the same way when it has been away for ten session timeouts (at
 * least 30 s), when the servers' names have come to mean others meanwhile, or when the library has not answered a
 * request for two session timeouts although it is connected.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "zk/trust.h"

#define ZK_SASL_MESSAGE \
	"the ZooKeeper ensemble requires SASL (Kerberos) or another authentication that this client lacks " \
	"(enforce.auth.enabled, sessionRequireClientSASLAuth); zkq supports only digest keys: use an ensemble " \
	"that accepts them"
#define ZK_FOREIGN_MESSAGE \
	"the tree is not sealed with your access key, so another client may have created it; if it is yours, run " \
	"\"zkq admin secure\", otherwise delete it and run \"zkq admin init\""

struct zk;

/* The trees that a handle with access keys works on. For any other, requests wait; see zk_refusal(). */
enum zk_accept {
	ZK_ACCEPT_CLOSED,
	ZK_ACCEPT_OPEN, /* closed and open ones */
	ZK_ACCEPT_ANY
};

struct zk_conf {
	const char *hosts; /* "host[:port],..." without chroot; copied like all strings here */
	int session_timeout_ms;
	/*
	 * keys, "digest:NAME:SECRET", one a line; NULL or "" = none. With them every create is readable and writable by
	 * who has one of them, without by everybody
	 */
	const char *auth;
	uint64_t seed; /* jitter */
	/*
	 * path of the znode whose record names the keys that may open what is created, also by others; NULL = none.
	 * What creates waits until it was read in this session, and again after each change. Its watches are not told.
	 * If the handle has access keys, all other requests also wait until the tree is accepted.
	 */
	const char *root;
	enum zk_accept accept;
};

enum zk_state {
	ZK_CONNECTED, /* session id and timeout are valid; fresh = a new session */
	ZK_DISCONNECTED,
	ZK_EXPIRED,
	ZK_AUTH_FAILED, /* the credential cannot work; a new session is tried all the same, slowly */
	ZK_UNRESOLVED,  /* no host name could be resolved; tried again */
};

struct zk_callbacks {
	/* Exactly one per zk_send(). raw and all in it live until the callback returns. */
	void (*reply)(void *context, uint64_t cookie, const struct raw_reply *raw);
	void (*watch)(void *context, enum watch_kind kind, const char *path);
	/* detail: text for the log, may be NULL. */
	void (*state)(void *context, enum zk_state state, int64_t session_id, int32_t timeout_ms, bool fresh,
	    const char *detail);
};

/* Starts at once; never blocks. NULL when memory or descriptors run out. */
struct zk *zk_new(const struct zk_conf *conf, const struct zk_callbacks *callbacks, void *context);
/*
 * Closes the session (ephemerals go at once when connected) and completes what is outstanding as RC_UNKNOWN through the
 * reply callback; what is sent from within these callbacks is dropped. May block for about 3 s when the server does not
 * answer.
 */
void zk_free(struct zk *zk);
/*
 * From now on it presents these keys, as in the configuration: more of them in the session that it has, and when one is
 * gone in a new one. Returns false if it presents exactly these keys already.
 */
bool zk_set_auth(struct zk *zk, const char *auth);
/* Closes the present session and opens a fresh one: ZK_EXPIRED, later ZK_CONNECTED. Safe inside callbacks. */
void zk_new_session(struct zk *zk);
/* Readable when zk_dispatch() has work. Belongs to zk. */
int zk_fd(const struct zk *zk);
/* Makes it readable without a reason. Safe in a signal handler. */
void zk_wake(struct zk *zk);
/* Milliseconds until zk_dispatch() must be called even if the descriptor stays quiet; -1 = no need. */
int zk_timeout(const struct zk *zk);
/* Delivers what has arrived, at most ZK_DISPATCH_MAX messages, and does what is due. */
void zk_dispatch(struct zk *zk);

#define ZK_DISPATCH_MAX 512 /* then back to the loop: timers must run */

/*
 * Queues a request in order; sends it when fewer than REQUESTS_IN_FLIGHT_MAX are out. Copies all it needs. Without a
 * connected session, or when the server was too busy to look at it, the reply is RC_NOTSENT; it comes from a later
 * zk_dispatch(), never from within zk_send(). Too large or malformed: RC_INVALID the same way.
 */
void zk_send(struct zk *zk, uint64_t cookie, const struct raw_request *raw);
bool zk_connected(const struct zk *zk);
/* The local address of the connection, "10.0.0.7" or "fd00::7"; false when not connected. */
bool zk_local_address(const struct zk *zk, char *buffer, size_t size);

/* "10.0.0.1:2181" of the server that it is connected to; false when not connected. */
bool zk_server(const struct zk *zk, char *buffer, size_t size);

/* The keys that creates name now; none before root was read. */
const struct keys *zk_keys(const struct zk *zk);

/* Whether zk_keys() and zk_trust() describe the present root. */
bool zk_keys_current(const struct zk *zk);
/* The result of the last check of the root. */
enum tree_trust zk_trust(const struct zk *zk);
/*
 * The reason why no request is sent, or TREE_UNCHECKED if there is none. The handle keeps checking, so the owner can
 * either wait or give up.
 */
enum tree_trust zk_refusal(const struct zk *zk);
/* Replaces zk_conf.accept, and checks the root again. ZK_ACCEPT_ANY fails all queued requests with RC_NOTSENT. */
void zk_set_accept(struct zk *zk, enum zk_accept accept);
/* Classifies a znode by a successful reply to REQ_ACL. Always ZNODE_PROTECTED in a tree that is not closed. */
enum znode_trust zk_trust_znode(const struct zk *zk, enum node_kind kind, const struct raw_reply *reply);
/* Whether zk_trust_znode() may need the ACL of a znode that is read now. */
bool zk_may_check_znodes(const struct zk *zk);

/*
 * The format of the tree if it is not TREE_FORMAT, otherwise 0. Writes to such a tree are never sent, so the owner must
 * check this and give up.
 */
int zk_other_format(const struct zk *zk);

/* Why there is no connection, as a static phrase; NULL when there is one, or when nothing can be told. */
const char *zk_trouble(const struct zk *zk);
