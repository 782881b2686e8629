/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link.h: connects a state machine of src/core, which does no I/O itself, to a ZooKeeper handle. The link sends the
 * requests that the state machine orders (FX_REQUEST effects), and delivers EV_CONNECTED, EV_DISCONNECTED, EV_EXPIRED,
 * EV_REPLY and EV_WATCH events, in order and one at a time.
 */
#pragma once

#include "codec/raw.h"
#include "core/model/plan.h"
#include "core/util/histogram.h"
#include "zk/zk.h"

struct link;

enum link_result {
	LINK_OK,
	LINK_REFUSED,  /* the server rejected it because of the state of the tree: no node, bad version, etc. */
	LINK_CONNLOSS, /* the outcome is unknown, or the request was never sent */
	LINK_ERROR,    /* any other error */
	LINK_RESULTS
};

/* Number and latency of the requests completed since link_new(), by request kind. */
struct link_counts {
	uint64_t requests[ZK_REQUEST_KINDS][LINK_RESULTS];
	struct histogram durations[ZK_REQUEST_KINDS];
};

/*
 * Receives an event; called only from link_dispatch(). The event and its contents are valid until the callback returns.
 * The callback may call link_request().
 */
typedef void link_event_fn(void *context, const struct core_event *event);

/*
 * Creates a link to the tree at the absolute path root, such as "/zkq". Returns NULL if out of memory or descriptors.
 */
struct link *link_new(const struct zk_conf *conf, const char *root, link_event_fn *on_event, void *context);
/* Closes the session and drops outstanding requests without calling their callbacks. May block like zk_free(). */
void link_free(struct link *link);
/*
 * Registers a callback for logging session state changes. link_dispatch() calls it before it delivers the corresponding
 * event. detail may be NULL.
 */
void link_on_state(struct link *link, void (*on_state)(void *context, enum zk_state state, const char *detail),
    void *context);
/* Request statistics for metrics, and the label values of request kinds and results. */
const struct link_counts *link_counts(const struct link *link);
const char *link_kind_word(enum zk_request_kind kind);
const char *link_result_word(enum link_result result);
/*
 * Sends the request of one FX_REQUEST effect, and copies all it needs; the reply arrives as EV_REPLY. In a tree that is
 * protected by access keys, a read of a znode that other clients may have created (trust_is_guarded()) also reads its
 * ACL, and can fail with RC_UNTRUSTED.
 */
void link_request(struct link *link, const struct zk_request *request);
/*
 * Sends a copy of a request for any znode, inside or outside the tree. link_dispatch() calls on_reply exactly once,
 * unless the link is freed first. The reply is valid until on_reply returns.
 */
typedef void link_raw_fn(void *context, const struct raw_reply *raw);
void link_raw(struct link *link, const struct raw_request *raw, link_raw_fn *on_reply, void *context);
/* Returns the name of the access key that the last denied link_request() needed. */
const char *link_missing_key(const struct link *link);
/* Replaces the access keys; see zk_set_auth(). */
bool link_set_auth(struct link *link, const char *auth);
/* Executes FX_NEW_SESSION: closes the session and opens a new one. */
void link_new_session(struct link *link);
/* Returns a descriptor that is readable when link_dispatch() has work. The caller must not close it. */
int link_fd(const struct link *link);
/* Makes link_fd() readable, which interrupts a poll() on it. Async-signal-safe. */
void link_wake(struct link *link);
/* Returns the milliseconds until link_dispatch() must be called in any case, or -1 for no deadline. */
int link_timeout(const struct link *link);
/* Delivers pending events to the callbacks and sends queued requests; see zk_dispatch(). */
void link_dispatch(struct link *link);
struct zk *link_zk(struct link *link);
/* CLOCK_BOOTTIME and CLOCK_REALTIME in milliseconds. Events are stamped with these clocks. */
int64_t link_now_ms(void);
int64_t link_wall_ms(void);
