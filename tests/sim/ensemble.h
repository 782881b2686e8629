/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ensemble.h: a simulated ZooKeeper ensemble in virtual time, at the level of codec/raw.h.
 *
 * There is one totally ordered history, and each server has a copy of the tree. Server 0 is always current, and the
 * others lag. As with the C library, a client is connected to one server at a time, which answers its reads from its
 * own copy and in order with the client's writes. Watches fire once, belong to a connection and are registered again
 * after a reconnect; their events are ordered with the replies. A session expires when the ensemble has not heard from
 * it for its timeout, regardless of the client's view.
 *
 * The interface is that of zk/zk.h without the file descriptor: the agenda invokes all callbacks.
 */
#ifndef ZKQ_SIM_ENSEMBLE_H
#define ZKQ_SIM_ENSEMBLE_H

#include <stdbool.h>
#include <stdint.h>

#include "agenda.h"
#include "codec/raw.h"
#include "core/util/arena.h"
#include "tree.h"

struct ensemble;
struct client;

struct ensemble_conf {
	int servers;          /* 1 to SERVERS_MAX */
	int64_t latency_us;   /* one way between client and server: from a fifth of it up to it */
	int64_t commit_us;    /* a write from its server to the order: from a fifth of it up to it */
	int64_t lag_us;       /* from the order to the servers but the first: up to it */
	int64_t tick_ms;      /* a session ends up to this late */
	int64_t reconnect_us; /* longest pause of a client before it tries to connect again */
	int64_t slow_by;      /* latency_us and commit_us times this; 0 = once */
	/* Chances of each client to be tied to one server: it never connects to another. */
	uint32_t tied_ppm;
	/* Chances in a million, for each multi: */
	uint32_t lose_reply_ppm;   /* the connection breaks instead of the reply of a write */
	uint32_t lose_request_ppm; /* the connection breaks before the request is out */
	uint32_t late_ppm;         /* of broken connections: what the server has got is ordered up to 2 s later */
	/* Whether the index-th of these two is carried out; NULL = all are. */
	bool (*loses)(void *context, uint64_t index);
	void *loses_context;
	/* Fills in the ACL for a create operation that is being sent, and returns its length. NULL or 0 = open. */
	int (*choose_acl)(void *context, const struct client *client, const struct raw_op *op, struct raw_acl *acl);
	void *acl_context;
	/*
	 * Requests are answered as by ClickHouse Keeper: deleting a child does not change the pzxid of its parent, and
	 * an open ACL is an empty list.
	 */
	bool like_keeper;
	/* Bugs injected into the ensemble to test the checker: probabilities in parts per million. */
	uint32_t drop_watch_ppm;
};

#define SERVERS_MAX 5
#define SIM_ACL_MAX 16 /* entries: enough for two of each key and seal in a run */

/* What shall become of one request, whatever the chances are. */
enum mishap_kind {
	MISHAP_NONE,
	MISHAP_REFUSED,        /* the server says rc and does nothing; failed_op as in a multi's reply */
	MISHAP_NOTSENT,        /* the client says that there was no session to send it in */
	MISHAP_CUT_BEFORE,     /* the connection breaks before it arrives */
	MISHAP_CUT_AFTER,      /* it is carried out, and the connection breaks instead of the reply */
	MISHAP_EXPIRED_BEFORE, /* the session ends when it arrives */
	MISHAP_EXPIRED_AFTER,  /* it is carried out, and the session ends before the reply */
};

struct mishap {
	enum mishap_kind kind;
	enum rc rc;
	int failed_op;
};

/* A committed or refused write, in order. */
struct txn {
	int64_t zxid, time_ms; /* server's clock */
	int64_t session;
	struct client *client;  /* who asked; NULL when a session ended */
	const void *connection; /* identifies the connection that carried the request; NULL when a session ended */
	const struct raw_request *request; /* NULL when a session ended */
	enum rc rc;                        /* RC_OK = applied */
	int failed_op;
	const struct raw_result *results; /* op_count of the request, or NULL */
	const struct change *changes;     /* when applied */
	int change_count;
};

typedef void txn_fn(void *context, const struct txn *txn);

/* on_txn may be NULL; it is called with the change in place in ensemble_tree(). */
struct ensemble *ensemble_new(const struct ensemble_conf *conf, struct agenda *agenda, txn_fn *on_txn, void *context);
void ensemble_free(struct ensemble *ensemble);                  /* with all its clients */
struct ensemble_conf *ensemble_conf(struct ensemble *ensemble); /* may be changed at any time, but for servers */
/* The newest state. */
const struct tree *ensemble_tree(const struct ensemble *ensemble);
/*
 * Answers a GET, LIST, EXISTS or SYNC from it, in no time and without a session. What the reply points to is in arena.
 */
void ensemble_peek(const struct ensemble *ensemble, const struct raw_request *request, struct arena *arena,
    struct raw_reply *reply);
/* How many znodes differ between the servers' copies; 0 once all have caught up. For tests of the ensemble itself. */
int ensemble_copies_differ(const struct ensemble *ensemble);
int64_t ensemble_zxid(const struct ensemble *ensemble);
/* The newest transaction that every server has applied. */
int64_t ensemble_common_zxid(const struct ensemble *ensemble);
int64_t ensemble_time_ms(const struct ensemble *ensemble); /* the servers' clock */
/* The true time, which no process knows: what the servers' clock shows until it jumps. */
int64_t ensemble_true_ms(const struct ensemble *ensemble);
/* Reads that were answered with what was no longer so. */
uint64_t ensemble_stale_reads(const struct ensemble *ensemble);
/* Writes that the order has taken or that are on their way to it, and whose reply is not on its way. */
int ensemble_in_flight(const struct ensemble *ensemble);
/* Sets *acl to the ACL of a znode, allocated in arena, and returns its length. */
int ensemble_read_acl(const struct znode *node, struct arena *arena, const struct raw_acl **acl);
/* Returns the permissions (PERM_*) on a znode of a client with these digest ids, one per line. */
int ensemble_permissions(const struct znode *node, const char *ids);

/* ---- clients ---- */

struct client_callbacks {
	/*
	 * Exactly one per client_send(), unless the client is killed or closed. raw lives until the callback returns.
	 */
	void (*reply)(void *context, uint64_t cookie, const struct raw_reply *raw);
	void (*watch)(void *context, enum watch_kind kind, const char *path);
	/*
	 * session_id, timeout_ms and fresh are valid with CLIENT_CONNECTED. After CLIENT_DISCONNECTED come the
	 * RC_UNKNOWN replies of what was outstanding; before CLIENT_EXPIRED came those of what was still outstanding.
	 */
	void (*state)(void *context, int state, int64_t session_id, int32_t timeout_ms, bool fresh);
};

enum client_state {
	CLIENT_CONNECTED,
	CLIENT_DISCONNECTED,
	CLIENT_EXPIRED
};

/* Connects at once and keeps trying for ever. */
struct client *client_new(struct ensemble *ensemble, const struct client_callbacks *callbacks, void *context,
    int32_t timeout_ms);
/* Sets the digest ids of the client, each followed by a newline. Until then, it is exempt from all ACLs. */
void client_authenticate(struct client *client, const char *ids);
/* From now on, the requests of the client take that much longer to reach its server. */
void client_set_distance(struct client *client, int64_t distance_us);
/* Copies all it needs. Without a connection the reply is RC_NOTSENT. */
void client_send(struct client *client, uint64_t cookie, const struct raw_request *request);
/* What becomes of the next request that is sent. */
void client_mishap(struct client *client, const struct mishap *mishap);
void client_new_session(struct client *client);
/* Closes the session if connected; no more callbacks. The ensemble frees the client. */
void client_close(struct client *client);
/* The process dies: what it has sent may arrive, its session lives until its timeout; no more callbacks. */
void client_kill(struct client *client);
bool client_connected(const struct client *client);
/* ... and whether all replies and events have reached it that there will be if nothing happens from now on. */
bool client_knows_all(const struct client *client);
int64_t client_session(const struct client *client); /* 0 = none */
void *client_context(const struct client *client);
/* Within the reply callback of RC_UNKNOWN: whether the request has been applied all the same, so far. */
bool client_was_applied(const struct client *client);
/* Requests without an answer. */
int client_outstanding(const struct client *client);
/* Of these, multis. */
int client_writes_outstanding(const struct client *client);

/* ---- faults ---- */

/* The connection breaks; both sides notice. */
void client_cut(struct client *client);
/* Nothing passes in either direction until until_us; the client notices after two thirds of its timeout. */
void client_silence(struct client *client, int64_t until_us);
/* The same in one direction: what the client sends arrives, and no reply comes; or nothing that it sends arrives. */
void client_deafen(struct client *client, int64_t until_us);
void client_mute(struct client *client, int64_t until_us);
/* The process is stopped: it sends no pings, does not reconnect, and there are no callbacks. When it goes on, what
 * has arrived is told first, as if it were fresh. */
void client_stop(struct client *client, bool stopped);
/* The ensemble ends the session now, wherever the client is. */
void client_expire(struct client *client);
/*
 * The connection breaks, and the servers do not restore the session: the client gets another one, and this one lives
 * until it times out, with its ephemeral znodes. So does ClickHouse Keeper each time.
 */
void client_orphan(struct client *client);
/* A server (not 0) is cut off from the others: it answers reads from what it has, and nothing else, until then. */
void server_stall(struct ensemble *ensemble, int server, int64_t until_us);
/* The servers' wall clock is that much ahead of where it was. */
void ensemble_jump(struct ensemble *ensemble, int64_t ms);
/* All of these are over: networks work, servers take part. Processes that are stopped stay so. */
void ensemble_heal(struct ensemble *ensemble);
/* No server answers until then; all connections break. Sessions get their full timeout again afterwards. */
void ensemble_outage(struct ensemble *ensemble, int64_t until_us);

/* A copy of the servers' data: the tree, the sessions and the zxid. */
struct ensemble_copy;

struct ensemble_copy *ensemble_copy(const struct ensemble *ensemble);
void ensemble_copy_free(struct ensemble_copy *copy);
/*
 * An outage after which the servers have the data of the copy. A quorum continues with higher zxids. A standalone
 * server repeats them, and refuses a client that has seen a higher one, until it catches up or the client gives up.
 */
void ensemble_restore(struct ensemble *ensemble, const struct ensemble_copy *copy, int64_t until_us, bool standalone);

#endif
