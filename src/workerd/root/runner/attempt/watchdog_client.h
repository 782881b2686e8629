/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog_client.h: the runner's side of the watchdog process (watchdog.h). It starts the process, exchanges messages
 * with it, and replaces it when it dies or hangs. All functions run in the runner's loop.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "workerd/root/watchdog/watchdog.h"

struct event_base;
struct watchdog_client;

struct watchdog_client_conf {
	const char *inc;    /* the runner's incarnation; borrowed */
	int coordinator_fd; /* passed on to each watchdog process; 0 = none */
	void *context;
	void (*on_report)(void *context, const struct watchdog_message *report);
	/*
	 * Called when the watchdog has died. Its successor will not know the existing attempts, so the caller must kill
	 * them.
	 */
	void (*on_lost)(void *context);
};

/* Creates the client. The watchdog process is started once the loop runs. */
struct watchdog_client *watchdog_client_new(struct event_base *base, const struct watchdog_client_conf *conf);
/* Hangs up, which makes the process kill all remaining attempts and exit. */
void watchdog_client_free(struct watchdog_client *client);
/* Queues an order; the loop sends it. Returns false if no watchdog is running. */
bool watchdog_client_send(struct watchdog_client *client, const struct watchdog_message *order);
/* Sends the queued orders now. Returns false if no watchdog is running, or it does not accept them in time. */
bool watchdog_client_flush(struct watchdog_client *client);
/* Call this once per second while attempts exist. It kills a watchdog that has stopped answering. */
void watchdog_client_poll(struct watchdog_client *client);
/* Returns the result of helper_liveness_pipe() for the watchdog. */
int watchdog_client_pipe(struct watchdog_client *client);
/* Returns the process id, or 0 if no watchdog is running. */
pid_t watchdog_client_pid(const struct watchdog_client *client);
/* Call this when that process has been reaped; status is that of wait(2). */
void watchdog_client_reaped(struct watchdog_client *client, int status);
