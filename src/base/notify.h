/* SPDX-License-Identifier: Apache-2.0 */
/*
 * notify.h: reports the state of the process to systemd with the sd_notify(3) protocol (NOTIFY_SOCKET, WATCHDOG_USEC,
 * WATCHDOG_PID). Without a service manager, the functions do nothing.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/*
 * Reads the variables and removes them from the environment, so that children cannot send notifications for us. An
 * invalid socket address is logged and then ignored.
 */
void notify_open(void);
/* Lets a child process send notifications on our behalf, by removing a WATCHDOG_PID that names this process. */
void notify_export(void);
/* Sends one message of NAME=VALUE lines, without blocking or logging. Returns false if it was not delivered. */
bool notify_send(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the interval for sending "WATCHDOG=1", which is half the watchdog timeout, or 0 if there is no watchdog. */
int64_t notify_watchdog_ms(void);
/*
 * After this time a daemon reports readiness even without a ZooKeeper session. systemctl and package upgrades wait for
 * readiness, so they would otherwise hang for the whole outage, or forever if the upgrade itself stopped ZooKeeper.
 */
#define NOTIFY_READY_TIMEOUT_MS 15000
