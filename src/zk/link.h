/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.h: between a step function and a ZooKeeper handle. Takes the FX_REQUEST effects of a plan and
 * gives back EV_CONNECTED, EV_DISCONNECTED, EV_EXPIRED, EV_REPLY and EV_WATCH events, in order, one at a time.
 */
#pragma once

#include "codec/raw.h"
#include "core/model/plan.h"
#include "core/util/histogram.h"
#include "zk/zk.h"

struct link;

enum link_result {
	LINK_OK,
	LINK_REFUSED,  /* by the server, for a reason of the tree's: no node, bad version ... */
	LINK_CONNLOSS, /* outcome unknown, or never sent */
	LINK_ERROR,    /* anything else */
	LINK_RESULTS
};

/* Requests answered since the link was made, by kind. */
struct link_counts {
	uint64_t requests[ZK_REQUEST_KINDS][LINK_RESULTS];
	struct histogram durations[ZK_REQUEST_KINDS];
};

/* The event and all in it live until the callback returns. Called inside link_dispatch() only. The callback
 * steps its state, carries out the plan, and may call link_request() for it. */
typedef void link_event_fn(void *context, const struct core_event *event);

/* root: whole path below which the tree lies ("/zkq"). */
/* NULL when memory or descriptors run out. */
struct link *link_new(const struct zk_conf *conf, const char *root, link_event_fn *on_event, void *context);
/* Calls back for nothing: what is outstanding is forgotten. Closes the session; may block as zk_free(). */
void link_free(struct link *link);
/* For the log: every state of the session as zk.h tells it, before the event that comes of it, inside
 * link_dispatch(). detail may be NULL. */
void link_on_state(struct link *link, void (*on_state)(void *context, enum zk_state state, const char *detail),
    void *context);
/* For metrics; words for labels. */
const struct link_counts *link_counts(const struct link *link);
const char *link_kind_word(enum zk_request_kind kind);
const char *link_result_word(enum link_result result);
/*
 * Sends one FX_REQUEST; copies all it needs. In a closed tree, a read of a guarded znode (trust_is_guarded()) also
 * reads its ACL, and can fail with RC_UNTRUSTED.
 */
void link_request(struct link *link, const struct zk_request *request);
/* Sends a request about any znode, of this tree or not; copies all it needs. on_reply is called once, inside
 * link_dispatch(), unless the link is freed before. raw and all in it live until it returns. */
typedef void link_raw_fn(void *context, const struct raw_reply *raw);
void link_raw(struct link *link, const struct raw_request *raw, link_raw_fn *on_reply, void *context);
/* As zk_set_auth(). */
bool link_set_auth(struct link *link, const char *auth);
/* Carries out FX_NEW_SESSION. */
void link_new_session(struct link *link);
int link_fd(const struct link *link);
/* Makes the descriptor readable: whoever polls it returns. Safe in a signal handler. */
void link_wake(struct link *link);
int link_timeout(const struct link *link);
void link_dispatch(struct link *link);
struct zk *link_zk(struct link *link);
/* CLOCK_BOOTTIME and CLOCK_REALTIME in ms: what events of the link carry. */
int64_t link_now_ms(void);
int64_t link_wall_ms(void);
