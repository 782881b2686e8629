/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stager.c: the event loop of the stager; see stager.h.
 */
#include "config.h"

#include "workerd/unprivileged/stager/stager.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/log.h"
#include "base/tls.h"
#include "core/util/alloc.h"
#include "daemon/options.h"
#include "io/channel.h"
#include "io/descriptors.h"
#include "io/loop.h"
#include "io/poller.h"
#include "io/self.h"
#include "lib/api/daemon.h"
#include "workerd/common/processes.h"
#include "workerd/common/stager_protocol.h"

static const struct method *const methods[] = {
	&stager_download,
	&stager_forward,
	&method_output_upload,
	NULL,
};

struct served_call {
	struct stager_files files; /* first, so that it is also the context of the call */
	struct channel *channel;   /* NULL = the runner has closed it */
	struct zkq_call *call;     /* NULL before the request and after the result */
};

static struct event_base *loop;
static struct zkq *handle; /* opened by the first call */
static struct poller *poller;

static int
get_timeout(void *context)
{
	return zkq_timeout(context);
}

static void
on_dispatch(void *context)
{
	zkq_dispatch(context);
}

static void
open_handle(const json_t *connection)
{
	char *keys = get_bytes(connection, "keys", &(size_t){ 0 });
	const struct zkq_options options = {
		.hosts = get_string_or(connection, "hosts", ""),
		.root = get_string_or(connection, "root", ""),
		.auth = keys ? keys : "",
		.config = CONF_NO_FILE,
		.by = "zkq-stager",
		.kerberos_service = daemon_options.kerberos_service,
		.kerberos_keytab = daemon_options.kerberos_keytab,
	};

	if (zkq_open(&options, &handle) != ZKQ_OK) {
		log_error("stager: %s", zkq_last_error());
		_exit(EXIT_SYSTEM);
	}
	zk_set_accept(handle_get_zk(handle), get_bool(connection, "open") ? ZK_ACCEPT_ANY : ZK_ACCEPT_CLOSED);
	poller = poller_new(loop, zkq_fd(handle), get_timeout, on_dispatch, handle);
	free(keys);
}

static void
close_files(struct stager_files *files)
{
	if (files->state_fd >= 0)
		close(files->state_fd);
	if (files->passed_fd >= 0)
		close(files->passed_fd);
	files->state_fd = files->passed_fd = -1;
}

static void
on_item(void *context, json_t *item)
{
	const struct served_call *served = context;

	if (served->channel)
		stager_send(served->channel, json_pack("{sO}", "item", item));
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct served_call *served = context;
	const char *message = get_string(json_object_get(reply, "error"), "message");

	served->call = NULL;
	close_files(&served->files);
	if (served->channel)
		stager_send(served->channel, json_pack("{si ss?}", "error", error, "message", message));
	else
		free(served);
}

static void
on_request(void *context, const char *data, size_t len)
{
	struct served_call *served = context;
	json_auto_t *request = parse_json_bytes(data, len, 0, NULL);
	const struct method *const *method = methods;

	while (*method && !has_string(request, "method", (*method)->name))
		method++;
	if (!handle)
		open_handle(json_object_get(request, "connection"));
	served->call =
	    method_start(handle, *method, json_incref(json_object_get(request, "params")), on_item, on_reply, served);
	poller_update(poller);
}

static void
on_closed(void *context)
{
	struct served_call *served = context;

	channel_free(served->channel);
	served->channel = NULL;
	if (served->call) {
		zkq_call_cancel(served->call);
		poller_update(poller);
	} else {
		close_files(&served->files);
		free(served);
	}
}

static void
on_runner_readable(void *context, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_request, .closed = on_closed };
	int fds[DESCRIPTORS_MAX] = { -1, -1, -1 };
	char byte;

	(void)context;
	/* The runner is gone. The session owns no znodes, so closing it is not worth a wait. */
	if (descriptors_receive(fd, &byte, 1, fds) <= 0)
		_exit(EXIT_OK);
	if (fds[0] < 0) {
		send(fd, &byte, 1, MSG_DONTWAIT);
		return;
	}
	struct served_call *served = xcalloc(1, sizeof *served);
	served->files = (struct stager_files){ .state_fd = fds[1], .passed_fd = fds[2] };
	served->channel = xcheck(channel_new(loop, fds[0], &callbacks, served));
}

int
stager_run(int fd)
{
	/* A terminal signals all processes of the worker, but a drain still needs this one. */
	static const int ignored[] = { SIGTERM, SIGINT, SIGHUP, SIGPIPE, SIGXFSZ };
	struct rlimit files;

	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		signal(ignored[i], SIG_IGN);
	/* Each slot of the worker can have a call. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){ files.rlim_max, files.rlim_max });
	tls_load_library(); /* its file may be readable only by root; a request reports any error */
	const char *why_root = self_drop_privileges(WORKER_USER, true);
	if (why_root)
		log_info("stager: keeps running as root, because it cannot switch to the user " WORKER_USER ": %s",
		    why_root);
	loop = loop_new();
	if (loop && loop_readable(loop, fd, on_runner_readable, NULL) == 0)
		loop_run(loop);
	log_error("stager: out of system resources; check the limits on open files and memory");
	return EXIT_SYSTEM;
}
