/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service_manager.h: what the service manager hears from a daemon's loop: that it runs, and once that the daemon is
 * ready. Without a service manager all of this does nothing (base/notify.h). One loop in a process has it.
 */
#pragma once

#include <stdbool.h>

struct event_base;

/* From now on the manager hears that the loop runs, as often as it wants to. */
void service_manager_begin(struct event_base *base);
/* The daemon connects to ZooKeeper, and counts as ready after NOTIFY_PATIENCE_MS at the latest. */
void service_manager_connecting(void);
/* The daemon is ready. Only the first call is told. */
void service_manager_ready(void);
