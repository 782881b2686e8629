/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_guard.h: serves only the admin key while a ZooKeeper server ignores ACLs (skipACL). zkq-web leaves the rights of
 * access keys to ZooKeeper, so on such a server every key, token and link could act in every queue.
 */
#pragma once

#include "web/exchange.h"

/* Starts to probe the servers, now and about once a minute. Returns false with errno if there is no thread for that. */
bool acl_guard_start(void);
/* Starts a probe at once, or after the one that is running. */
void acl_guard_probe(void);
/*
 * Calls on_admitted for an authenticated exchange, now or when the first probe has ended, or else ends the exchange
 * with status 503. Uses exchange->state until then.
 */
void acl_guard_admit(struct exchange *exchange, void (*on_admitted)(struct exchange *exchange));
