/* SPDX-License-Identifier: Apache-2.0 */
/*
 * events.c: GET /v1/events, a stream of server-sent events. zkq-http(7) describes them.
 *
 * Updates are not queued. Each viewer remembers the reply that it has, and gets the difference to the current one when
 * its connection is idle and its budget allows. So a slow viewer skips states and cannot accumulate a backlog.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "io/clock.h"
#include "io/share.h"
#include "io/timer.h"
#include "web/access.h"
#include "web/handlers.h"
#include "web/patch.h"
#include "web/settings.h"
#include "web/spec.h"
#include "web/watch.h"

#define WATCHES_MAX 8           /* per stream; the console needs at most five */
#define UPDATE_INTERVAL_MS 500  /* faster changes cannot be read */
#define STATUS_INTERVAL_MS 2000 /* lets a client notice a dead connection, and keeps proxies from closing it */
#define BYTES_PER_MS 5          /* the average rate of patches, which suits a mobile connection */
#define BURST_MS 2000           /* unused budget is saved for this long */
#define CLOCK_STEP_MS 1000      /* a larger correction of the time is reported at once */

struct subscription {
	struct viewer *viewer; /* NULL if it has gone while call is still running */
	int index;
	bool ended;
	struct watch *watch;     /* NULL for task.output */
	json_t *sent;            /* the reply that the viewer has */
	int64_t as_of_ms;        /* of sent */
	struct session *session; /* of call */
	struct zkq_call *call;   /* task.output, which is not shared */
};

struct viewer {
	struct viewer *prev, *next;
	struct exchange *exchange;
	struct timer *timer;
	int64_t next_update_ms, next_status_ms;
	int64_t rate_limit_ms;   /* when the patches sent so far fit the rate */
	int64_t clock_offset_ms; /* as last reported; see struct watch */
	bool connected;          /* as last reported */
	int count;
	struct subscription *subscriptions[WATCHES_MAX];
};

static struct viewer *viewers;

/* Takes ownership of data. Returns the number of bytes sent. */
static size_t
send_event(struct viewer *viewer, const char *name, json_t *data)
{
	char *json = format_json(data), *text = xasprintf("event: %s\ndata: %s\n\n", name, json);
	const size_t len = strlen(text);

	http_stream_send(viewer->exchange->http, text, len);
	free(text);
	free(json);
	json_decref(data);
	return len;
}

static size_t
send_watch_event(const struct subscription *subscription, const char *name, const char *member, json_t *value)
{
	return send_event(subscription->viewer, name,
	    json_pack("{si sO}", "watch", subscription->index, member, value));
}

/* ---- shared watches ---- */

/* Sends what the viewer lacks, except for a patch that is not allowed yet. Returns the size of the patch. */
static size_t
update_subscription(struct subscription *subscription, bool may_patch)
{
	const struct watch *watch = subscription->watch;
	size_t len = 0;

	if (watch->reply != subscription->sent && (may_patch || !subscription->sent || watch->end)) {
		json_auto_t *patch = subscription->sent ? patch_create(subscription->sent, watch->reply) : NULL;

		if (!patch)
			send_watch_event(subscription, "reply", "reply", watch->reply);
		else if (json_array_size(patch))
			len = send_watch_event(subscription, "patch", "patch", patch);
		json_decref(subscription->sent);
		subscription->sent = json_incref(watch->reply);
	}
	if (watch->reply == subscription->sent)
		subscription->as_of_ms = watch->as_of_ms;
	if (watch->end)
		send_watch_event(subscription, "end", "reply", watch->end);
	subscription->ended = watch->end != NULL;
	return len;
}

/* Returns a new reference to the data of a status event. as_of_ms and offset_ms are as in struct watch. */
static json_t *
describe_status(const struct exchange *exchange, bool connected, int64_t as_of_ms, int64_t offset_ms)
{
	json_t *status = json_pack("{sb sn ss}", "connected", connected, "as_of", "version", zkq_version());

	access_describe(exchange, status);
	put_time(status, "time", clock_wall_ms() + offset_ms);
	put_time(status, "as_of", as_of_ms ? as_of_ms + offset_ms : 0);
	put_format(status, "host", "%s", settings.host);
	put_format(status, "cluster", "%s%s", settings.zk, settings.root);
	put_string(status, "manual_url", settings.manual_url);
	return status;
}

static void
send_status(struct viewer *viewer, int64_t as_of_ms)
{
	send_event(viewer, "status",
	    describe_status(viewer->exchange, viewer->connected, as_of_ms, viewer->clock_offset_ms));
	viewer->next_status_ms = clock_boot_ms() + STATUS_INTERVAL_MS;
}

static void
update_viewer(void *context)
{
	struct viewer *viewer = context;
	const int64_t now_ms = clock_boot_ms();
	int64_t as_of_ms = 0, offset_ms = viewer->clock_offset_ms;
	bool connected = true, behind = false;
	size_t len = 0;

	for (int i = 0; i < viewer->count; i++) {
		struct subscription *subscription = viewer->subscriptions[i];

		if (!subscription->watch || subscription->ended)
			continue;
		len += update_subscription(subscription, now_ms >= viewer->next_update_ms);
		connected &= !subscription->watch->disconnected;
		if (subscription->watch->as_of_ms)
			offset_ms = subscription->watch->clock_offset_ms;
		behind |= subscription->sent != subscription->watch->reply;
		if (subscription->as_of_ms && !subscription->ended)
			as_of_ms = as_of_ms ? MIN(as_of_ms, subscription->as_of_ms) : subscription->as_of_ms;
	}
	if (len) {
		viewer->rate_limit_ms = MAX(viewer->rate_limit_ms, now_ms - BURST_MS) + (int64_t)len / BYTES_PER_MS;
		viewer->next_update_ms = MAX(now_ms + UPDATE_INTERVAL_MS, viewer->rate_limit_ms);
	}
	if (now_ms >= viewer->next_status_ms || connected != viewer->connected ||
	    llabs(offset_ms - viewer->clock_offset_ms) > CLOCK_STEP_MS) {
		viewer->clock_offset_ms = offset_ms;
		viewer->connected = connected;
		send_status(viewer, as_of_ms);
	}
	timer_set(viewer->timer, MIN(viewer->next_status_ms, behind ? viewer->next_update_ms : INT64_MAX) - now_ms);
}

/* While there is a backlog, on_ready() follows. */
static void
on_update_due(void *context)
{
	const struct viewer *viewer = context;

	if (http_stream_backlog(viewer->exchange->http) == 0)
		update_viewer(context);
}

static void
on_watch_change(void)
{
	for (struct viewer *viewer = viewers; viewer; viewer = viewer->next)
		timer_set(viewer->timer, 0);
}

/* ---- task output ---- */

static void
on_output_item(void *context, json_t *item)
{
	const struct subscription *subscription = context;

	if (!subscription->viewer)
		return;
	send_watch_event(subscription, "item", "item", item);
	if (http_stream_backlog(subscription->viewer->exchange->http) >= HTTP_PIECE_MAX)
		session_pause(subscription->session, subscription->call, true);
}

static void
free_subscription(struct subscription *subscription)
{
	subscription->viewer = NULL;
	if (subscription->call) {
		session_cancel(subscription->session, subscription->call);
		return;
	}
	watch_release(subscription->watch);
	session_release(subscription->session, 0);
	json_decref(subscription->sent);
	free(subscription);
}

static void
on_output_end(void *context, int error, json_t *reply)
{
	struct subscription *subscription = context;

	(void)error;
	subscription->call = NULL;
	if (subscription->viewer)
		send_watch_event(subscription, "end", "reply", reply);
	else
		free_subscription(subscription);
}

/* ---- viewers ---- */

static void
on_ready(struct exchange *exchange)
{
	struct viewer *viewer = exchange->state;

	for (int i = 0; i < viewer->count; i++)
		session_pause(exchange->session, viewer->subscriptions[i]->call, false);
	update_viewer(viewer);
}

static void
free_viewer(struct exchange *exchange)
{
	struct viewer *viewer = exchange->state;

	DL_DELETE(viewers, viewer);
	timer_free(viewer->timer);
	for (int i = 0; i < viewer->count; i++)
		free_subscription(viewer->subscriptions[i]);
}

static void
subscribe(struct viewer *viewer, json_t *wanted)
{
	struct subscription *subscription = xcalloc(1, sizeof *subscription);
	struct session *session = session_retain(viewer->exchange->session);

	*subscription = (struct subscription){ .viewer = viewer, .index = viewer->count, .session = session };
	viewer->subscriptions[viewer->count++] = subscription;
	if (!json_object_get(wanted, "request"))
		put_value(wanted, "request", json_object());
	if (has_string(wanted, "method", "task.output"))
		subscription->call = xcheck(session_call(session, "task.output",
		    json_incref(json_object_get(wanted, "request")), on_output_item, on_output_end, subscription));
	else
		subscription->watch = watch_acquire(session, wanted, on_watch_change);
}

static bool
is_valid_list(const json_t *list)
{
	EACH_ITEM (wanted, list) {
		const json_t *request = json_object_get(wanted, "request");
		const char *method = get_string(wanted, "method");

		if (!method || !spec_serves_method(method) ||
		    json_object_size(wanted) != (json_is_object(request) ? 2 : 1))
			return false;
	}
	return json_array_size(list) >= 1 && json_array_size(list) <= WATCHES_MAX;
}

static bool
has_room_for_viewer(const char *owner)
{
	int owned = 0, unused = settings.max_viewers;

	for (const struct viewer *viewer = viewers; viewer; viewer = viewer->next) {
		owned += strcmp(session_owner(viewer->exchange->session), owner) == 0;
		unused--;
	}
	return share_has_room(owner, owned, unused);
}

void
serve_events(struct exchange *exchange)
{
	const char *text = get_string(exchange->parameters, "watch");
	json_auto_t *list =
	    parse_json(text ? text : "[{\"method\":\"cluster.overview\"}]", JSON_REJECT_DUPLICATES, NULL);
	struct viewer *viewer;

	if (!is_valid_list(list)) {
		exchange_fail(exchange, "Usage",
		    "watch: expected a JSON array of 1 to %d objects with a method of the HTTP API and optionally "
		    "its request",
		    WATCHES_MAX);
	} else if (!has_room_for_viewer(session_owner(exchange->session))) {
		exchange_fail(exchange, "Overloaded",
		    "too many event streams are open, in total or for this access key (--max-viewers)");
	} else if (exchange_stream(exchange, "text/event-stream")) {
		viewer = exchange->state = xcalloc(1, sizeof *viewer);
		*viewer = (struct viewer){ .exchange = exchange,
			.timer = timer_new(settings.base, on_update_due, viewer),
			.connected = true };
		DL_APPEND(viewers, viewer);
		exchange->on_free = free_viewer;
		exchange->on_ready = on_ready;
		send_status(viewer, 0);
		EACH_ITEM (item, list)
			subscribe(viewer, item);
	}
}
