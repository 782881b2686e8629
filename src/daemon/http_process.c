/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_process.c: supervises the HTTP process and sends it snapshots; see http_process.h.
 */
#include "config.h"

#include "daemon/http_process.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/helper.h"
#include "daemon/snapshot.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/process.h"
#include "io/timer.h"

struct http_process {
	struct event_base *base;
	struct http_process_conf conf;
	struct helper *helper;
	struct channel *channel; /* NULL while the process is not connected */
	struct timer *timer;
	int64_t due_ms;    /* scheduled time of the timer, for measuring loop lag */
	int64_t unread_ms; /* when the oldest unacknowledged snapshot was sent; 0 = none */
	bool requested, awaits_pin;
	uint64_t dropped, starts;
	struct histogram lag;
};

static void
close_channel(void *context)
{
	struct http_process *process = context;

	channel_free(process->channel);
	process->channel = NULL;
	process->requested = false;
}

/* Adds the resource usage of this process. The HTTP process is not permitted to read it; see self_drop_privileges(). */
static void
add_process_metrics(struct metrics *metrics)
{
	struct process_use use;

	if (!process_use(getpid(), &use))
		return;
	metrics_value(metrics, METRIC_CPU, use.cpu_seconds);
	metrics_value(metrics, METRIC_RSS, (double)use.rss_bytes);
	metrics_value(metrics, METRIC_OPEN_FDS, use.open_fds);
	metrics_value(metrics, METRIC_MAX_FDS, (double)use.max_fds);
	metrics_value(metrics, METRIC_START_TIME, use.start_time);
}

static void
collect_metrics(struct http_process *process, struct snapshot *snapshot)
{
	struct metrics *metrics = &snapshot->metrics;

	add_process_metrics(metrics);
	metrics_histogram(metrics, METRIC_LOOP_LAG, &process->lag, NULL);
	metrics_value(metrics, METRIC_HTTP_SNAPSHOTS, (double)process->dropped);
	metrics_value(metrics, METRIC_HTTP_RESTARTS, (double)(process->starts - 1));
	process->conf.collect(process->conf.context, snapshot);
}

static void
send_snapshot(struct http_process *process)
{
	struct snapshot snapshot = { 0 };
	size_t len;

	collect_metrics(process, &snapshot);
	char *data = snapshot_encode(&snapshot, &len);
	int sent = process->conf.send ? process->conf.send(process->conf.context, process->channel, data, len)
				      : channel_send(process->channel, data, len);
	if (sent != 0)
		process->dropped++;
	else if (!process->unread_ms)
		process->unread_ms = clock_boot_ms();
	free(data);
	snapshot_free(&snapshot);
}

void
http_process_send_snapshot(struct http_process *process)
{
	if (process && process->channel)
		send_snapshot(process);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct http_process *process = context;

	if (process->awaits_pin) {
		process->awaits_pin = false;
		process->conf.on_pin(process->conf.context, memchr(data, '\0', len) ? data : "");
		return;
	}
	process->unread_ms = 0;
	process->requested = process->requested || (len > 0 && data[0] == HTTP_PROCESS_REQUEST[0]);
}

/* Called when all pending frames have been read, so that one snapshot answers all accumulated requests. */
static void
on_idle(void *context)
{
	struct http_process *process = context;

	if (!process->requested)
		return;
	process->requested = false;
	if (process->conf.on_request)
		process->conf.on_request(process->conf.context);
	http_process_send_snapshot(process);
}

static void
on_timer(void *context)
{
	struct http_process *process = context;
	int64_t now_ms = clock_boot_ms(), lag_ms = now_ms - process->due_ms;

	histogram_add(&process->lag, lag_ms);
	process->due_ms = now_ms + HTTP_PROCESS_PING_MS;
	timer_set(process->timer, HTTP_PROCESS_PING_MS);
	if (!process->channel)
		return;
	if (!process->unread_ms) {
		send_snapshot(process);
		return;
	}
	process->dropped++;
	if (lag_ms > HTTP_PROCESS_LATE_MS)
		process->unread_ms = now_ms;
	if (now_ms - process->unread_ms < HTTP_PROCESS_STUCK_MS)
		return;
	log_error("%s: the HTTP process is not responding; restarting it", process->conf.owner);
	http_process_replace(process);
}

static void
on_started(void *context, int fd)
{
	static const struct channel_callbacks callbacks = {
		.frame = on_frame, .rest = on_idle, .closed = close_channel
	};
	struct http_process *process = context;

	channel_free(process->channel);
	process->channel = channel_new(process->base, fd, &callbacks, process);
	process->starts++;
	process->awaits_pin = process->conf.on_pin != NULL;
	process->unread_ms = 0;
	if (!process->channel)
		return;
	if (process->conf.started)
		process->conf.started(process->conf.context, process->channel);
	if (process->channel) /* the callback may have called http_process_replace() */
		send_snapshot(process);
}

static char **
build_arguments(void *context, int *count)
{
	struct http_process *process = context;

	return process->conf.arguments(process->conf.context, count);
}

struct http_process *
http_process_new(struct event_base *base, const struct http_process_conf *conf)
{
	struct http_process *process = xcalloc(1, sizeof *process);

	process->base = base;
	process->conf = *conf;
	struct helper_conf helper = {
		.owner = conf->owner,
		.argument = HELPER_HTTP,
		.name = "HTTP process",
		.listener = conf->listener,
		.dies_with_parent = true,
		.without_secrets = true,
		.context = process,
		.arguments = build_arguments,
		.started = on_started,
	};
	process->timer = timer_new(base, on_timer, process);
	process->helper = helper_new(base, &helper);
	process->due_ms = clock_boot_ms() + HTTP_PROCESS_PING_MS;
	timer_set(process->timer, HTTP_PROCESS_PING_MS);
	return process;
}

void
http_process_free(struct http_process *process)
{
	if (!process)
		return;
	channel_free(process->channel);
	helper_free(process->helper);
	timer_free(process->timer);
	free(process);
}

pid_t
http_process_pid(const struct http_process *process)
{
	return process ? helper_pid(process->helper) : 0;
}

void
http_process_ended(struct http_process *process, int status)
{
	close_channel(process);
	helper_ended(process->helper, status);
}

void
http_process_disable_restart(struct http_process *process)
{
	if (process)
		helper_disable_restart(process->helper);
}

struct channel *
http_process_channel(struct http_process *process)
{
	return process ? process->channel : NULL;
}

void
http_process_replace(struct http_process *process)
{
	close_channel(process);
	helper_kill(process->helper);
}
