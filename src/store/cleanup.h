/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cleanup.h: periodically counts the bytes of each queue and, on one of the instances, deletes what is no longer
 * needed. The functions run on the thread of the event loop.
 */
#pragma once

#include "store/session.h"

/* handle is that of the session. Returns false with errno if the thread cannot be started. */
bool cleanup_init(struct event_base *base, struct session *session, struct zkq *handle);
/* Begins a cleanup now, or after the current one. Call it when the session first becomes ready. */
void cleanup_request(void);
/* Returns whether the queue stays within its limit if it gets an object of that size. */
bool cleanup_has_room(const struct store_grant *grant, uint64_t size);
/* Counts an object that is about to be written. Those of other instances count only from the next cleanup on. */
void cleanup_charge(const struct store_grant *grant, uint64_t size);
/* Undoes cleanup_charge(), if no new object has been created. */
void cleanup_refund(const struct store_grant *grant, uint64_t size);
