/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager_client.c: starts and supervises the stager, and passes calls to it; see stager_client.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/stager_client.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/helper.h"
#include "io/channel.h"
#include "io/descriptors.h"
#include "io/timer.h"
#include "workerd/common/message.h"
#include "workerd/common/processes.h"
#include "workerd/common/stager_protocol.h"
#include "zkq.h"

#define POLL_MS 1000
#define SILENT_POLLS 60 /* a stager that answers no ping for this long has hung, or its disk has */

struct stager_call {
	struct stager_request request;
	struct channel *channel;
	int peer_fd; /* the stager's end of the channel; -1 once it has been passed, together with request.fd */
	struct stager_call *prev, *next;
};

static struct event_base *loop;
static struct helper_conf helper_conf;
static struct helper *helper; /* NULL until the first call */
static int helper_fd = -1, state_fd = -1;
static struct timer *poll_timer; /* set while there are calls */
static int silent_polls;
static struct stager_call *calls;
static json_t *connection; /* the servers and access keys */
static bool has_store;
static bool replacing; /* the stager has been killed because its connection is outdated */

static void
close_passed(struct stager_call *call)
{
	if (call->peer_fd < 0)
		return;
	close(call->peer_fd);
	call->peer_fd = -1;
	if (call->request.fd)
		close(call->request.fd);
}

/* If the stager is not running or its socket is full, on_poll() tries again. */
static void
pass_calls(void)
{
	for (struct stager_call *call = calls; call && helper_fd >= 0 && !replacing; call = call->next) {
		const int fds[] = { call->peer_fd, state_fd, call->request.fd };

		if (call->peer_fd < 0)
			continue;
		if (!descriptors_send(helper_fd, fds, call->request.fd ? 3 : 2))
			return;
		close_passed(call);
		stager_send(call->channel,
		    json_pack("{ss sO sO}", "method", call->request.method, "params", call->request.params,
			"connection", connection));
	}
}

static void
on_poll(void *context)
{
	char echoes[SILENT_POLLS];

	(void)context;
	if (calls)
		timer_set(poll_timer, POLL_MS);
	if (helper_fd < 0)
		return;
	if (recv(helper_fd, echoes, sizeof echoes, 0) > 0) {
		silent_polls = 0;
	} else if (++silent_polls == SILENT_POLLS) {
		log_error("runner: the stager is not responding");
		helper_kill(helper);
	}
	send(helper_fd, "", 1, MSG_NOSIGNAL);
	pass_calls();
}

static void
on_started(void *context, int fd)
{
	(void)context;
	assert(helper_fd < 0);
	helper_fd = fd;
	fcntl(fd, F_SETFL, O_NONBLOCK);
	silent_polls = 0;
	pass_calls();
}

void
stager_call_cancel(struct stager_call *call)
{
	if (!call)
		return;
	DL_DELETE(calls, call);
	close_passed(call);
	channel_free(call->channel);
	json_decref(call->request.params);
	free(call);
}

static void
finish_call(struct stager_call *call, int error, const char *message)
{
	const struct stager_request request = call->request;

	stager_call_cancel(call);
	request.on_done(request.context, error, message);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct stager_call *call = context;
	json_auto_t *frame = parse_json_bytes(data, len, 0, NULL);
	const json_t *item = json_object_get(frame, "item");

	if (!item)
		finish_call(call, (int)get_int(frame, "error", ZKQ_ESYSTEM), get_string_or(frame, "message", ""));
	else if (call->request.on_item)
		call->request.on_item(call->request.context, item);
}

static void
on_closed(void *context)
{
	finish_call(context, ZKQ_ESYSTEM, "the process zkq-stager has ended");
}

struct stager_call *
stager_call_start(const struct stager_request *request)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };
	int ends[2];

	assert(loop && request->params && request->on_done);
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
		json_decref(request->params);
		if (request->fd)
			close(request->fd);
		return NULL;
	}
	struct stager_call *call = xcalloc(1, sizeof *call);
	call->request = *request;
	call->channel = xcheck(channel_new(loop, ends[0], &callbacks, call));
	call->peer_fd = ends[1];
	if (!calls)
		timer_set(poll_timer, POLL_MS);
	DL_APPEND(calls, call);
	if (!helper && connection)
		helper = helper_new(loop, &helper_conf);
	pass_calls();
	return call;
}

void
stager_client_begin(struct event_base *base, int directory_fd, char **(*arguments)(void *context, int *count))
{
	loop = base;
	state_fd = directory_fd;
	poll_timer = timer_new(base, on_poll, NULL);
	helper_conf = (struct helper_conf){
		.owner = "runner",
		.argument = HELPER_STAGER,
		.name = "stager",
		.without_secrets = true,
		.arguments = arguments,
		.started = on_started,
	};
}

void
stager_client_configure(const struct store_access *access)
{
	json_auto_t *previous = connection;

	has_store = access->exists;
	connection = json_object();
	put_string(connection, "hosts", access->hosts);
	put_string(connection, "root", access->root);
	put_string(connection, "keys", access->keys);
	put_bool(connection, "open", access->open);
	if (helper_pid(helper) && !json_equal(previous, connection)) {
		log_info("runner: restarting the stager, because the servers or access keys have changed");
		helper_disable_restart(helper);
		helper_kill(helper);
		replacing = true;
	}
	if (!helper && calls)
		helper = helper_new(loop, &helper_conf);
}

bool
stager_client_has_store(void)
{
	return has_store;
}

pid_t
stager_client_pid(void)
{
	return helper_pid(helper);
}

void
stager_client_reaped(int status)
{
	close(helper_fd);
	helper_fd = -1;
	helper_ended(helper, status);
	if (!replacing)
		return;
	replacing = false;
	helper_free(helper);
	helper = helper_new(loop, &helper_conf);
}

void
stager_client_end(void)
{
	while (calls)
		stager_call_cancel(calls);
	helper_kill(helper);
	helper_free(helper);
	timer_free(poll_timer);
	json_decref(connection);
}
