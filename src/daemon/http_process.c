/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/http_process.h"

#include <stdint.h>
#include <stdlib.h>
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
	struct channel *channel; /* NULL = not there */
	struct timer *timer;
	int64_t due_ms;    /* when the timer should have fired */
	int64_t unread_ms; /* since when there is a snapshot that it has not read; 0 = there is none */
	bool asked;
	uint64_t dropped, starts;
	struct histogram lag;
};

static void
hang_up(void *context)
{
	struct http_process *feed = context;

	channel_free(feed->channel);
	feed->channel = NULL;
	feed->asked = false;
}

/* Nobody else may look at us so closely: see self_confine(). */
static void
add_process(struct metrics *metrics)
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
collect_metrics(struct http_process *feed, struct snapshot *snapshot)
{
	struct metrics *metrics = &snapshot->metrics;

	add_process(metrics);
	metrics_histogram(metrics, METRIC_LOOP_LAG, &feed->lag, NULL);
	metrics_value(metrics, METRIC_HTTP_SNAPSHOTS, (double)feed->dropped);
	metrics_value(metrics, METRIC_HTTP_RESTARTS, (double)(feed->starts - 1));
	feed->conf.collect(feed->conf.context, snapshot);
}

static void
send_snapshot(struct http_process *feed)
{
	struct snapshot snapshot = { 0 };
	size_t len;

	collect_metrics(feed, &snapshot);
	char *data = snapshot_encode(&snapshot, &len);
	int sent = feed->conf.send ? feed->conf.send(feed->conf.context, feed->channel, data, len)
				   : channel_send(feed->channel, data, len);
	if (sent != 0)
		feed->dropped++;
	else if (!feed->unread_ms)
		feed->unread_ms = clock_boot_ms();
	free(data);
	snapshot_free(&snapshot);
}

void
http_process_send_snapshot(struct http_process *feed)
{
	if (feed && feed->channel)
		send_snapshot(feed);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct http_process *feed = context;

	feed->unread_ms = 0;
	feed->asked = feed->asked || (len > 0 && data[0] == HTTP_PROCESS_ASKS[0]);
}

/* One answer for all that it asked while we did something else. */
static void
on_idle(void *context)
{
	struct http_process *feed = context;

	if (!feed->asked)
		return;
	feed->asked = false;
	if (feed->conf.asked)
		feed->conf.asked(feed->conf.context);
	http_process_send_snapshot(feed);
}

static void
on_timer(void *context)
{
	struct http_process *feed = context;
	int64_t now_ms = clock_boot_ms(), lag_ms = now_ms - feed->due_ms;

	histogram_add(&feed->lag, lag_ms);
	feed->due_ms = now_ms + HTTP_PROCESS_EVERY_MS;
	timer_set(feed->timer, HTTP_PROCESS_EVERY_MS);
	if (!feed->channel)
		return;
	if (!feed->unread_ms) {
		send_snapshot(feed);
		return;
	}
	feed->dropped++;
	if (lag_ms > HTTP_PROCESS_LATE_MS)
		feed->unread_ms = now_ms;
	if (now_ms - feed->unread_ms < HTTP_PROCESS_STUCK_MS)
		return;
	log_error("%s: the HTTP process does not read its input; it is started again", feed->conf.owner);
	http_process_replace(feed);
}

static void
on_started(void *context, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .rest = on_idle, .closed = hang_up };
	struct http_process *feed = context;

	channel_free(feed->channel);
	feed->channel = channel_new(feed->base, fd, &callbacks, feed);
	feed->starts++;
	feed->unread_ms = 0;
	if (!feed->channel)
		return;
	if (feed->conf.started)
		feed->conf.started(feed->conf.context, feed->channel);
	if (feed->channel) /* it may have been replaced */
		send_snapshot(feed);
}

static char **
build_arguments(void *context, int *count)
{
	struct http_process *feed = context;

	return feed->conf.arguments(feed->conf.context, count);
}

struct http_process *
http_process_new(struct event_base *base, const struct http_process_conf *conf)
{
	struct http_process *feed = xcalloc(1, sizeof *feed);

	feed->base = base;
	feed->conf = *conf;
	struct helper_conf helper = {
		.owner = conf->owner,
		.argument = HELPER_HTTP,
		.name = "HTTP process",
		.listener = conf->listener,
		.dies_with_us = true,
		.without_secrets = true,
		.context = feed,
		.arguments = build_arguments,
		.started = on_started,
	};
	feed->timer = timer_new(base, on_timer, feed);
	feed->helper = helper_new(base, &helper);
	feed->due_ms = clock_boot_ms() + HTTP_PROCESS_EVERY_MS;
	timer_set(feed->timer, HTTP_PROCESS_EVERY_MS);
	return feed;
}

void
http_process_free(struct http_process *feed)
{
	if (!feed)
		return;
	channel_free(feed->channel);
	helper_free(feed->helper);
	timer_free(feed->timer);
	free(feed);
}

pid_t
http_process_pid(const struct http_process *feed)
{
	return feed ? helper_pid(feed->helper) : 0;
}

void
http_process_ended(struct http_process *feed, int status)
{
	hang_up(feed);
	helper_ended(feed->helper, status);
}

void
http_process_leave(struct http_process *feed)
{
	if (feed)
		helper_leave(feed->helper);
}

struct channel *
http_process_channel(struct http_process *feed)
{
	return feed ? feed->channel : NULL;
}

void
http_process_replace(struct http_process *feed)
{
	hang_up(feed);
	helper_kill(feed->helper);
}
