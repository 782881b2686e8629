/* SPDX-License-Identifier: Apache-2.0 */
/*
 * poller.h: adds a component with its own descriptor, timeout and dispatch function to the event loop.
 */
#pragma once

struct event_base;
struct poller;

/*
 * Calls dispatch whenever fd is readable or the timeout has elapsed. The timeout callback returns the milliseconds
 * until dispatch is due, or -1 for no deadline.
 */
struct poller *poller_new(struct event_base *base, int fd, int (*timeout)(void *context),
    void (*dispatch)(void *context), void *context);
void poller_free(struct poller *poller);
/* Queries the timeout again. Call this after anything outside dispatch that may have changed it. */
void poller_update(struct poller *poller);
