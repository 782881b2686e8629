/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heartbeat.h: notices that ZooKeeper has been restored, and that queues have disappeared. It regularly advances a
 * counter, first in ZooKeeper and then in the backend. See "The heartbeat" in PROTOCOL.md. The functions run on the
 * thread of the event loop.
 */
#pragma once

#include "lib/api/daemon.h"
#include "store/session.h"

/*
 * Prepares the heartbeat, which runs from the first heartbeat_request() until handle, that of the session, is closed.
 * Returns false with errno on failure.
 */
bool heartbeat_init(struct event_base *base, struct session *session, struct zkq *handle);
/* Requests a heartbeat as soon as the session is ready. */
void heartbeat_request(void);
/* Reports that the backend has objects of a space, which is copied. If no queue owns it, a heartbeat publishes that. */
void heartbeat_report_space(const char *space);
/*
 * Requests a last heartbeat, so that even a restore of a copy from a moment ago is noticed. Calls on_done(NULL) when it
 * has succeeded or failed, or at once without a connection. The caller needs a timeout, because the backend may hang.
 */
void heartbeat_finish(void (*on_done)(void *context));
