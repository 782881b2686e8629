/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watchdog_client.c: starts the watchdog and exchanges messages with it; see watchdog_client.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/watchdog_client.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/options.h"
#include "core/util/alloc.h"
#include "daemon/helper.h"
#include "io/channel.h"
#include "io/loop.h"
#include "workerd/common/processes.h"

/*
 * The watchdog is replaced after this many unanswered pings. Counting polls instead of seconds keeps a stall of the
 * whole machine from being mistaken for a hang.
 */
#define SILENT_POLLS_MAX 10
#define FLUSH_MS 1000 /* timeout for sending orders, which applies only if the socket is full */

struct watchdog_client {
	struct watchdog_client_conf conf;
	struct event_base *base;
	struct helper *helper;
	struct channel *channel; /* NULL = no watchdog is running */
	int silent_polls;
};

static void
on_frame(void *context, const char *data, size_t len)
{
	struct watchdog_client *client = context;
	struct watchdog_message report;

	if (len != sizeof report)
		return;
	memcpy(&report, data, len);
	client->silent_polls = 0;
	client->conf.on_report(client->conf.context, &report);
}

static void
on_closed(void *context)
{
	struct watchdog_client *client = context;

	if (!client->channel)
		return;
	helper_kill(client->helper);
	channel_free(client->channel);
	client->channel = NULL;
	client->conf.on_lost(client->conf.context);
}

static void
on_started(void *context, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };
	struct watchdog_client *client = context;

	assert(!client->channel);
	client->silent_polls = 0;
	client->channel = channel_new(client->base, fd, &callbacks, client);
}

static char **
build_arguments(void *context, int *count)
{
	const struct watchdog_client *client = context;
	char **list = xcalloc(3, sizeof *list);

	*count = 2;
	list[0] = xstrdup(program_invocation_name);
	list[1] = xstrdup(client->conf.inc);
	return list;
}

struct watchdog_client *
watchdog_client_new(struct event_base *base, const struct watchdog_client_conf *conf)
{
	struct watchdog_client *client = xcalloc(1, sizeof *client);

	client->conf = *conf;
	client->base = base;
	client->helper = helper_new(base,
	    &(struct helper_conf){
		.owner = "runner",
		.argument = HELPER_WATCHDOG,
		.name = "watchdog",
		.listener = conf->coordinator_fd,
		.without_secrets = true,
		.context = client,
		.arguments = build_arguments,
		.started = on_started,
	    });
	return client;
}

void
watchdog_client_free(struct watchdog_client *client)
{
	if (!client)
		return;
	channel_free(client->channel);
	helper_free(client->helper);
	free(client);
}

bool
watchdog_client_send(struct watchdog_client *client, const struct watchdog_message *order)
{
	assert(order->kind <= WATCHDOG_PING);
	if (!client->channel)
		return false;
	/*
	 * The release of a cgroup can travel with the next task's WATCHDOG_ADD. Until the watchdog has answered, the
	 * cgroup stays empty, so a deadline that it still enforces affects no process.
	 */
	const bool can_wait = order->kind == WATCHDOG_REMOVE && order->group;
	if ((can_wait ? channel_send_later : channel_send)(client->channel, (const char *)order, sizeof *order) != 0)
		out_of_memory();
	return true;
}

bool
watchdog_client_flush(struct watchdog_client *client)
{
	return client->channel && channel_flush(client->channel, FLUSH_MS) == 0;
}

void
watchdog_client_poll(struct watchdog_client *client)
{
	if (!client->channel)
		return;
	if (client->silent_polls++ < SILENT_POLLS_MAX) {
		watchdog_client_send(client, &(struct watchdog_message){ .kind = WATCHDOG_PING });
		return;
	}
	log_error("runner: the watchdog has not responded for %d s; replacing it", SILENT_POLLS_MAX);
	on_closed(client);
}

int
watchdog_client_pipe(struct watchdog_client *client)
{
	return helper_liveness_pipe(client->helper);
}

pid_t
watchdog_client_pid(const struct watchdog_client *client)
{
	return helper_pid(client->helper);
}

void
watchdog_client_reaped(struct watchdog_client *client, int status)
{
	helper_ended(client->helper, status);
	on_closed(client);
}
