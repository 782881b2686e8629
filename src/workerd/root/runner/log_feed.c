/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_feed.c: starts the worker's HTTP process and sends it updates; see log_feed.h.
 */
#include "config.h"

#include "workerd/root/runner/log_feed.h"

#include <assert.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/tls.h"
#include "codec/connect.h"
#include "core/worker.h"
#include "daemon/http_process.h"
#include "daemon/options.h"
#include "daemon/snapshot.h"
#include "daemon/web.h"
#include "io/channel.h"
#include "io/listener.h"
#include "workerd/common/options.h"
#include "workerd/root/runner/attempt/uploads.h"
#include "workerd/root/runner/runner.h"

#define DEFAULT_PORT 9797
#define QUEUE_MAX (8 * 1024 * 1024) /* the HTTP process is restarted if it leaves more bytes than this unread */

static struct event_base *loop;
static struct runner *runner;
static char log_token[LOG_TOKEN_MAX + 1]; /* "" = none */
static struct http_process *feed;
static char public_address[ADDRESS_SIZE]; /* the address that clients connect to; "" = not known yet */
static char pin[TLS_PIN_SIZE];            /* the last one that an HTTP process has reported; "" = none */
static bool starting;                     /* the first HTTP process has neither reported its pin nor ended */
static int listener = -1;
static bool port_taken;    /* DEFAULT_PORT was in use */
static bool listen_failed; /* listening has failed, and is not retried */

void
log_feed_begin(struct event_base *base, struct runner *owner)
{
	assert(!runner);
	loop = base;
	runner = owner;
}

struct http_process *
log_feed_process(void)
{
	return feed;
}

void
log_feed_send(void *context, const struct message *message)
{
	struct channel *channel = http_process_channel(feed);

	(void)context;
	if (!channel || (message_send(channel, message) == 0 && channel_queued(channel) <= QUEUE_MAX))
		return;
	log_error("runner: the HTTP process is not reading its input; restarting it");
	http_process_replace(feed);
}

static void
send_token(void)
{
	log_feed_send(NULL, &(struct message){ .kind = MSG_SERVE, .serve.token = log_token[0] ? log_token : NULL });
}

void
log_feed_set_token(const char *token)
{
	snprintf(log_token, sizeof log_token, "%s", token ? token : "");
	send_token();
}

/* Forwards the HTTP process's request for a snapshot to the coordinator, which replies through the runner. */
static void
on_request(void *context)
{
	(void)context;
	runner_send(runner, &(struct message){ .kind = MSG_GET_SNAPSHOT });
}

static int
send_snapshot(void *context, struct channel *channel, const char *data, size_t len)
{
	(void)context;
	return message_send(channel, &(struct message){ .kind = MSG_SNAPSHOT, .snapshot = { WEB_MAIN, data, len } });
}

static void
collect_metrics(void *context, struct snapshot *snapshot)
{
	(void)context;
	snapshot_check(snapshot, "coordinator process", runner_attached(runner), "is not running");
	worker_counters_collect(runner_counts(runner), &snapshot->metrics);
	uploads_collect(&snapshot->metrics);
}

static void
on_started(void *context, struct channel *channel)
{
	(void)channel;
	send_token();
	runner_each_log(runner, log_feed_send, context);
}

static void
on_pin(void *context, const char *text)
{
	(void)context;
	snprintf(pin, sizeof pin, "%s", tls_pin_ok(text) ? text : "");
	starting = false;
	runner_send_queues(runner);
}

void
log_feed_ended(int status)
{
	http_process_ended(feed, status);
	if (starting)
		on_pin(NULL, "");
}

bool
log_feed_describe(void *context, struct message *message)
{
	(void)context;
	message->server.pin = pin[0] ? pin : NULL;
	message->server.occupied_port = port_taken ? DEFAULT_PORT : 0;
	return !starting;
}

/*
 * A worker on the machine of a ZooKeeper server may reach it over loopback, which clients on other machines cannot.
 * Output is then served at an external address on which that server listens. If the server listens on loopback only,
 * the cluster is private to this machine, and the output stays private too. The TLS tunnel is always reached over
 * loopback, wherever the servers are.
 */
static const char *
choose_default_host(const char *local_address, char external[ADDRESS_SIZE])
{
	struct server_name server;
	size_t len;

	if (!local_address || !listener_is_local_only(local_address))
		return local_address;
	for (const char *at = daemon_options.hosts; *at; at += len + (at[len] == ',')) {
		len = strcspn(at, ",");
		if (server_name_parse(at, len, &server) &&
		    listener_external_host(server.tls ? 0 : server.port, external))
			return external;
	}
	return local_address;
}

static void
start_serving(const char *where)
{
	const char *why;

	listener = listener_open_preferring(where, DEFAULT_PORT, &port_taken, &why);
	if (listener < 0) {
		log_warning("worker %s: cannot serve logs and metrics at %s: %s; correct http-address and start the "
			    "worker again",
		    worker_options.name, where, why);
		listen_failed = true;
		return;
	}
	starting = true;
	feed = http_process_new(loop,
	    &(struct http_process_conf){
		.owner = "runner",
		.listener = listener,
		.arguments = worker_options_arguments,
		.collect = collect_metrics,
		.send = send_snapshot,
		.started = on_started,
		.on_request = on_request,
		.on_pin = on_pin,
	    });
}

static void
log_address(const char *local_address)
{
	const bool local_only = listener_is_local_only(public_address);
	const bool remote_zookeeper = local_address && !listener_is_local_only(local_address);

	if (port_taken)
		log_info("worker %s: port %d is in use; using a free port instead", worker_options.name, DEFAULT_PORT);
	log_write(local_only && remote_zookeeper ? LEVEL_WARNING : LEVEL_INFO, "worker %s: serving task output at %s%s",
	    worker_options.name, public_address,
	    local_only ? ", which other machines cannot reach; if they need it, set http-address = 0.0.0.0" : "");
}

const char *
log_feed_listen(void *context, const char *address)
{
	char external[ADDRESS_SIZE];

	(void)context;
	if (listener < 0 && !listen_failed && (worker_options.http_address || address))
		start_serving(worker_options.http_address ? worker_options.http_address
							  : choose_default_host(address, external));
	if (listener >= 0 && !public_address[0] && listener_address(listener, address, public_address))
		log_address(address);
	return public_address[0] ? public_address : NULL;
}
