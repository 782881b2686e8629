/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service_manager.c: watchdog and readiness notifications for systemd; see service_manager.h.
 */
#include "config.h"

#include "daemon/service_manager.h"

#include <stddef.h>

#include "base/notify.h"
#include "io/timer.h"

static struct timer *watchdog, *connect_timer;
static bool ready;

static void
on_watchdog(void *context)
{
	(void)context;
	notify_send("WATCHDOG=1");
	timer_set(watchdog, notify_watchdog_ms());
}

static void
on_connect_timeout(void *context)
{
	(void)context;
	service_manager_ready();
}

void
service_manager_begin(struct event_base *base)
{
	watchdog = timer_new(base, on_watchdog, NULL);
	connect_timer = timer_new(base, on_connect_timeout, NULL);
	if (notify_watchdog_ms() > 0)
		timer_set(watchdog, 0);
}

void
service_manager_connecting(void)
{
	notify_send("STATUS=connecting to ZooKeeper");
	timer_set(connect_timer, NOTIFY_READY_TIMEOUT_MS);
}

void
service_manager_ready(void)
{
	if (!ready)
		notify_send("READY=1");
	ready = true;
}
