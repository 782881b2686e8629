/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watch.h: cluster.watch calls, each shared by all viewers that use the same session and request.
 */
#pragma once

#include "web/session.h"

struct watch {
	json_t *reply;           /* the latest reply of the watched method; NULL before the first. Never modified. */
	json_t *end;             /* the error that has ended the call, or NULL */
	int64_t as_of_ms;        /* the local time up to which reply is known to be current; 0 = unknown */
	int64_t clock_offset_ms; /* the clock of the ZooKeeper servers minus the local one */
	bool disconnected;

	/* Private: */
	struct watch *prev, *next;
	struct session *session;
	json_t *request;
	struct zkq_call *call;
	bool has_answered; /* the current call has delivered an item */
	int references;
	struct timer *retry, *linger;
	void (*on_change)(void);
};

/*
 * Returns a reference to a new or running watch. request is that of cluster.watch, and is borrowed. on_change, which
 * must be the same for all callers, is called when a public member has changed, except for the times.
 */
struct watch *watch_acquire(struct session *session, json_t *request, void (*on_change)(void));
/* Drops a reference. watch may be NULL. */
void watch_release(struct watch *watch);
