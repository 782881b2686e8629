/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Types shared by the files of the simulated ensemble: calls, connections, sessions and servers. ensemble_client.c has
 * the client side, ensemble_conn.c a server's connections, ensemble_watch.c watches and delivery to clients, and
 * ensemble_order.c the order of writes.
 */
#ifndef ZKQ_SIM_ENSEMBLE_PARTS_H
#define ZKQ_SIM_ENSEMBLE_PARTS_H

#include "core/util/arena.h"
#include "ensemble.h"

/* The servers' clock at virtual time 0: 2027-01-15T08:00:00Z. */
#define EPOCH_MS INT64_C(1800000000000)
#define FIRST_SESSION INT64_C(0x100000000)

enum watch_type {
	WATCH_DATA,
	WATCH_CHILD
}; /* as a server keeps them */
enum local_type {
	LOCAL_NODE,
	LOCAL_EXIST,
	LOCAL_CHILD
}; /* as a client keeps them */

/* A request and its reply; one reference each for client and server. */
struct call {
	int refs;
	struct arena arena;
	uint64_t cookie;
	struct raw_request request;
	const char **acls; /* from acl_format(): for each operation ("" = open), or that of REQ_SET_ACL; or NULL */
	struct raw_reply reply;
	struct conn *conn;
	struct mishap mishap;
	bool is_close;     /* end of the session, no reply */
	bool decided;      /* a write or sync has its place in the order */
	bool is_queued;    /* client: it waits for room in the window */
	int operations;    /* client: its part of operations_in_flight */
	bool answered;     /* client: outcome delivered */
	int64_t zxid;      /* of that place */
	bool forwarded;    /* a write or sync is on its way to the order */
	struct call *next; /* server: waiting; pool: free */
	struct call *next_all;
	struct call *next_out, *prev_out; /* client: outstanding, oldest first */
};

struct watch {
	struct watch *next, **link; /* in its bucket */
	struct watch *next_of_conn, **link_of_conn;
	struct conn *conn;
	enum watch_type type;
	uint64_t hash;
	char path[];
};

struct local {
	struct local *next;
	enum local_type type;
	uint64_t hash;
	char path[];
};

struct session {
	int64_t id;
	int32_t timeout_ms;
	bool alive;
	bool orphan;       /* no client comes back to it */
	struct conn *conn; /* whose requests count */
	bool counting;     /* unheard of: expires unless generation moves */
	uint64_t generation;
	struct znode *owned, *owned_last;
	struct session *next;
};

#define DARK_UP 1u /* to the server */
#define DARK_DOWN 2u

struct conn {
	struct ensemble *ensemble;
	struct client *client; /* NULL: nobody listens any more */
	struct client *owner;  /* who made it */
	struct session *session;
	int server;
	bool up;                          /* client side */
	bool served;                      /* server side */
	unsigned dark;                    /* ways in which nothing passes: DARK_UP, DARK_DOWN */
	int64_t lost_from_us;             /* what arrives at the server later than this is lost */
	int64_t late_us;                  /* delay of what the server has got, after a break */
	int64_t up_us, down_us, order_us; /* last times in use: each way is first in, first out */
	struct call *head, *tail;         /* server: in order, not answered */
	struct watch *watches;
	struct conn *next, *next_served;
};

struct packet { /* server to client */
	struct conn *conn;
	struct call *call;    /* a reply, or */
	enum watch_kind kind; /* an event */
	char *path;
	int64_t zxid;
	struct packet *next, *next_all;
};

/* What arrived while the client's process was stopped. */
struct held {
	struct held *next;
	agenda_fn *function;
	void *context, *object;
	uint64_t arg;
};

struct client {
	struct ensemble *ensemble;
	struct held *held, *held_last;
	struct client_callbacks callbacks;
	void *context;
	int32_t timeout_ms;
	char *ids; /* of client_authenticate(), or NULL */
	bool dead, stopped;
	bool connected; /* as the owner was told */
	struct conn *conn;
	struct session *session;
	uint64_t attempt; /* generation of connection attempts */
	int64_t silent_until_us;
	int64_t distance_us; /* of client_set_distance() */
	int tied;            /* to this server, or -1 */
	bool was_applied;    /* what is being told as unknown */
	int64_t last_zxid;
	struct mishap mishap; /* of the next request */
	struct call *out, *out_last;
	int out_count;
	struct call *queued; /* the first of them that waits for room in the window, or NULL */
	int operations_in_flight;
	struct local *locals[64];
	struct client *next;
};

struct server {
	struct tree tree;     /* but for server 0 */
	struct txn_log *next; /* to be applied */
	int64_t applied;      /* zxid */
	int64_t apply_us;     /* latest time scheduled */
	bool stalled;
	uint64_t stall_generation;
	struct watch *buckets[4096];
	struct conn *conns;
};

struct txn_log {
	int64_t zxid, time_ms;
	int64_t ended; /* session that ended with it, or 0 */
	struct change *changes;
	int count;
	int refs; /* servers that have not applied it */
	struct txn_log *next;
};

struct ensemble {
	struct ensemble_conf conf;
	struct agenda *agenda;
	txn_fn *on_txn;
	void *context;
	struct tree tree;
	int64_t zxid;
	int64_t last_session;
	struct session *sessions[256];
	struct conn *conns;
	struct client *clients;
	struct server servers[SERVERS_MAX];
	struct txn_log *log_head, *log_tail;
	struct call *pool, *calls;
	struct packet *packet_pool, *packets;
	bool down;
	uint64_t losses; /* drawn so far */
	uint64_t stale_reads;
	int64_t clock_ms; /* what the servers' clock has jumped */
	uint64_t down_generation;
};

/* ---- ensemble.c ---- */

void *sim_need(void *memory); /* aborts when there is none */
uint64_t path_hash(const char *path);
struct call *call_new(struct ensemble *ensemble);
void call_drop(struct ensemble *ensemble, struct call *call);
bool call_is_write(const struct call *call);
bool call_is_read(const struct call *call);
/* From a fifth of it up to it; more while the ensemble is slow. */
int64_t delay_of(struct ensemble *ensemble, int64_t most_us);
/* Whether one more request or reply is lost, by its chance. */
bool loses(struct ensemble *ensemble, uint32_t ppm);

/* ---- ensemble_acl.c ---- */

/* Returns the stored form of an ACL that this client sends. */
const char *acl_format(struct arena *arena, const struct client *client, const struct raw_acl *acl, int count);
/* Returns whether the sender of the call has one of these permissions on the znode. */
bool call_may(const struct call *call, const struct znode *node, int perms);
/* Returns whether the ACL is exactly world:anyone:cdrwa. */
bool has_open_acl(const struct znode *node);
/* Returns the stat that clients see; see like_keeper. */
struct znode_stat reported_stat(const struct ensemble *ensemble, const struct znode *node);

/* ---- ensemble_watch.c ---- */

void watch_add(struct conn *conn, enum watch_type type, const char *path);
void watch_remove(struct watch *watch);
void locals_clear(struct client *client);
/* Takes call from the list of outstanding ones and tells its owner; drops the client's reference. */
/* Sends the queued calls for which the window has room, as zk_send() does. */
void client_send_queued(struct client *client);
void call_complete(struct client *client, struct call *call, const struct raw_reply *reply);
/* Whether the client's process is stopped: then function is called when it goes on. */
bool client_hold(struct client *client, agenda_fn *function, void *context, void *object, uint64_t arg);
/* A reply (takes over the server's reference of call), or an event when call is NULL. */
void send_down(struct conn *conn, struct call *call, enum watch_kind kind, const char *path);
void trigger_changes(struct ensemble *ensemble, int server, const struct change *changes, int count);

/* ---- ensemble_order.c ---- */

bool path_fits(const char *path);
void order_multi(struct ensemble *ensemble, struct call *call);
void order_set_acl(struct ensemble *ensemble, struct call *call);
/* The newest transaction: server 0 tells its watchers, the others get it later. Takes over changes. */
void order_publish(struct ensemble *ensemble, int64_t time_ms, struct change *changes, int count, int64_t ended);
void order_log_free(struct txn_log *log);
/* A follower does what is in the log up to zxid. */
void server_apply(void *context, void *object, uint64_t zxid);
void session_end(struct ensemble *ensemble, struct session *session);
/* Called whenever something changed that decides whether the session is heard of. */
void session_review(struct ensemble *ensemble, struct session *session);
void session_review_all(struct ensemble *ensemble);

/* ---- ensemble_conn.c ---- */

/* Both sides notice that the connection is gone; what is under way is lost from some moment on. */
void conn_break(struct conn *conn);
/* The server forgets it. */
void conn_unserve(struct conn *conn);
/* Answers what can be answered, in order. */
void conn_pump(struct conn *conn);
/* A request sets out for the order; one arrives at its server. */
void conn_forward(struct conn *conn, struct call *call);
void conn_receive(void *context, void *call, uint64_t arg);

/* ---- ensemble_client.c ---- */

void connect_later(struct client *client, int64_t delay_us);

#endif
