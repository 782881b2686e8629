/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service_manager.h: sends watchdog keep-alives and the readiness notification to the service manager (systemd).
 * Without a service manager, these functions do nothing (see base/notify.h). Only one event loop in a process may use
 * them.
 */
#pragma once

#include <stdbool.h>

struct event_base;

/* Starts sending watchdog keep-alives from the event loop, if the service manager expects them. Call this first. */
void service_manager_begin(struct event_base *base);
/*
 * Reports that the daemon is connecting to ZooKeeper. If that takes longer than NOTIFY_READY_TIMEOUT_MS, the daemon is
 * reported as ready anyway.
 */
void service_manager_connecting(void);
/* Reports that the daemon is ready. Calls after the first have no effect. */
void service_manager_ready(void);
