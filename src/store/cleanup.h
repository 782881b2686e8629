/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cleanup.h: compares the objects of each queue with its znodes. It counts their bytes, finds missing input, and
 * deletes what is no longer needed, periodically or for "zkq prune". The functions run on the thread of the event loop.
 */
#pragma once

#include "store/exchange.h"

/* handle is that of the session. Returns false with errno if the thread cannot be started. */
bool cleanup_init(struct event_base *base, struct session *session, struct zkq *handle);
/* Begins a cleanup now, or after the current one. Call it when the session first becomes ready. */
void cleanup_request(void);
/* Looks for missing input in a space soon, because a piece was not found. */
void cleanup_check(const char *space);
/* The handler for PUT /prune/. */
void cleanup_prune(struct exchange *exchange, const char *queue);
