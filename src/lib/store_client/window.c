/* SPDX-License-Identifier: Apache-2.0 */
/*
 * window.c: decides which requests for pieces run in the background, and repeats those that fail; see window.h.
 */
#include "config.h"

#include "lib/store_client/window.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

#define PROGRESS_MS 1000
/* While a piece arrives, threads verify two others. A consumer that stalls leaves some spare memory to other calls. */
#define READ_BYTES_MAX (3 * MANIFEST_PIECE_MAX)
#define CHECK_MARK '?' /* follows the checksum in the key of a check, so that no download is taken for it */
#define KEY_SIZE (STORE_DIGEST_SIZE + 1)

struct slot {
	struct early_read read; /* must be first */
	struct piece_use use;
	struct store_window *window;
	char key[KEY_SIZE];
	int number;
	uint32_t size; /* 0 for a check */
};

/* ---- slots ---- */

static void
on_request_end(struct piece_use *use)
{
	struct slot *slot = (struct slot *)((char *)use - offsetof(struct slot, use));
	struct store_window *window = slot->window;
	const struct piece_request *request = use->request;
	const struct store_client *used = &request->client;

	slot->read.state = READ_ENDED;
	window->client->call->is_throttled |= request->is_throttled;
	if (used->count == 0 || used->current != request->first_instance) {
		window->failover.is_new = true;
		window->failover.discovered_ms = used->discovered_ms;
		window->failover.instance = used->count == 0 ? -1 : used->current;
	}
	call_wake(window->client->call);
}

/* Saves the next request the time that an earlier one has spent on instances that hang. */
static void
follow_failover(struct store_window *window)
{
	struct store_client *client = window->client;

	if (window->failover.is_new && window->failover.discovered_ms == client->discovered_ms) {
		if (window->failover.instance < 0)
			client->count = 0;
		else if (window->failover.instance < client->count)
			client->current = window->failover.instance;
	}
	window->failover.is_new = false;
}

static struct slot *
create_slot(struct store_window *window, int number, const char *sha256, size_t size)
{
	struct slot *slot = xmalloc(sizeof *slot);

	*slot =
	    (struct slot){ .use.on_end = on_request_end, .window = window, .number = number, .size = (uint32_t)size };
	snprintf(slot->key, sizeof slot->key, "%s", sha256);
	slot->read.key = slot->key;
	return slot;
}

static void
free_slot(struct early_read *read)
{
	struct slot *slot = (struct slot *)read;

	piece_request_leave(&slot->use);
	free(slot);
}

static bool
knows_instances(const struct store_client *client)
{
	return client->count > 0 || client->call->handle->remote;
}

static bool
may_overlap(const struct store_window *window)
{
	const struct zkq_call *call = window->client->call;

	return !call->is_throttled && call_check(call) == ZKQ_OK;
}

static int
count_running_uploads(const struct store_window *window)
{
	int count = 0;

	for (const struct early_read *upload = window->uploads; upload; upload = upload->next)
		count += upload->state == READ_RUNNING;
	return count;
}

/* The requests have their own timeouts. So that of the call is suspended, and the wait counts as progress. */
static int
await_requests(const struct store_window *window)
{
	struct store_client *client = window->client;
	const int64_t timeout_ms = client->call->timeout_ms;

	call_set_timeout(client->call, -1);
	const int error = call_wait(client->call, link_now_ms() + PROGRESS_MS);

	call_set_timeout(client->call, timeout_ms);
	if (client->on_progress)
		client->on_progress(client->context);
	if (error != ZKQ_OK)
		snprintf(client->why, sizeof client->why, "%s", zkq_strerror(error));
	return error;
}

/*
 * Returns whether the outcome of a request that has ended is that of the call, and then copies its description. With a
 * URL, a request has had all the patience that the call would have.
 */
static bool
adopt_outcome(struct store_window *window, const struct piece_request *request)
{
	struct store_client *client = window->client;
	const bool is_answer =
	    request->error == ZKQ_OK || (request->error == ZKQ_ENOENT && request->action == PIECE_CHECK);

	if (!is_answer && (!client->call->handle->remote || request->error == ZKQ_EDAMAGED))
		return false;
	if (request->error != ZKQ_OK)
		memcpy(client->why, request->client.why, sizeof client->why);
	if (request->details)
		json_object_update(client->call->error, request->details);
	return true;
}

/* ---- checks and downloads ---- */

/* Returns whether a read fits beside those before it. */
static bool
has_room_for(const struct store_window *window, const struct slot *wanting)
{
	size_t bytes = wanting->size;

	for (const struct early_read *read = window->reads.reads; read != &wanting->read; read = read->next) {
		const struct piece_request *request = ((const struct slot *)read)->use.request;

		bytes += request ? request->size : 0;
	}
	return bytes <= READ_BYTES_MAX;
}

static void
start_read(void *context, struct early_read *read)
{
	struct store_window *window = context;
	struct store_client *client = window->client;
	struct slot *slot = (struct slot *)read;
	const enum piece_action action = slot->size ? PIECE_DOWNLOAD : PIECE_CHECK;
	struct piece_source source = { 0 };

	follow_failover(window);
	if (action == PIECE_DOWNLOAD) {
		if (window->find_source && !window->find_source(window->context, slot->number, slot->key, &source)) {
			read->state = READ_OMITTED;
			return;
		}
		if (piece_request_join(&slot->use, client, slot->key)) {
			read->state = slot->use.request->call ? READ_RUNNING : READ_ENDED;
			return;
		}
	}
	const bool is_only_read = read == window->reads.reads && !read->next;

	if (is_only_read || !may_overlap(window) || !(knows_instances(client) || source.download))
		return;
	if (has_room_for(window, slot) &&
	    piece_request_start(&slot->use, client, action, slot->key, NULL, slot->size, &source))
		read->state = READ_RUNNING;
}

static bool
await_read(void *window)
{
	return await_requests(window) == ZKQ_OK;
}

/* Returns a slot whose request has ended, which the caller frees, or NULL. */
static struct slot *
take_slot(struct store_window *window, const char *key)
{
	const struct early_read *first = window->reads.reads;

	/* After an error, the caller's own request reports the cause. */
	if (first && first->next && !window->has_searched && !knows_instances(window->client)) {
		window->has_searched = true;
		store_find_instances(window->client);
	}
	window->reads.calls_max = READ_AHEAD_CALLS_MAX - count_running_uploads(window);
	struct slot *slot = (struct slot *)read_ahead_take(&window->reads, key);

	follow_failover(window);
	return slot;
}

static const char *
format_check_key(const char *sha256, char key[KEY_SIZE])
{
	snprintf(key, KEY_SIZE, "%.64s%c", sha256, CHECK_MARK);
	return key;
}

void
window_announce_check(struct store_window *window, const char *sha256)
{
	char key[KEY_SIZE];

	if (sha256_ok(sha256))
		read_ahead_add(&window->reads, &create_slot(window, 0, format_check_key(sha256, key), 0)->read);
}

int
window_has(struct store_window *window, const char *sha256)
{
	char key[KEY_SIZE];
	struct slot *slot = take_slot(window, format_check_key(sha256, key));
	const bool is_answered = slot && adopt_outcome(window, slot->use.request);
	const int error = is_answered ? slot->use.request->error : store_has_piece(window->client, sha256);

	if (slot)
		free_slot(&slot->read);
	return error;
}

void
window_announce(struct store_window *window, int number, const char *sha256, size_t size)
{
	if (sha256_ok(sha256) && size > 0 && size <= MANIFEST_PIECE_MAX)
		read_ahead_add(&window->reads, &create_slot(window, number, sha256, size)->read);
}

void
window_announce_file(struct store_window *window, int number, const struct manifest_entry *entry)
{
	for (size_t i = 0; i < entry->extent_count; i++) {
		const struct extent *extent = &entry->extents[i];
		const struct slot *last = window->reads.reads ? (struct slot *)window->reads.reads->prev : NULL;

		if (!last || last->number != number || strcmp(last->key, extent->piece) != 0)
			window_announce(window, number, extent->piece, manifest_expect_piece_size(extent));
	}
}

void
window_announce_parts(void *context, const json_t *parts)
{
	struct store_window *window = context;

	for (size_t i = json_array_size(parts); i-- > 0;) {
		const char *sha256 = json_string_value(json_array_get(parts, i));

		if (sha256_ok(sha256))
			read_ahead_add_first(&window->reads,
			    &create_slot(window, window->parts_number, sha256, MANIFEST_PART_MAX)->read);
	}
}

/* Returns whether the download has an outcome, and then sets *error. */
static bool
take_download(struct store_window *window, const char *sha256, void *buffer, size_t capacity, size_t *size, int *error)
{
	struct slot *slot = take_slot(window, sha256);

	if (!slot)
		return false;
	const struct piece_request *request = slot->use.request;
	const bool has_outcome = request->size <= capacity && adopt_outcome(window, request);

	*error = request->error;
	if (has_outcome && request->data)
		memcpy(buffer, request->data, request->size);
	*size = has_outcome ? request->size : 0;
	free_slot(&slot->read);
	return has_outcome;
}

bool
window_take(struct store_window *window, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	int error;

	return take_download(window, sha256, buffer, capacity, size, &error) && error == ZKQ_OK;
}

int
window_get(struct store_window *window, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	int error;

	if (take_download(window, sha256, buffer, capacity, size, &error))
		return error;
	return store_get_piece(window->client, sha256, buffer, capacity, size);
}

void
window_skip(struct store_window *window, const char *sha256)
{
	read_ahead_skip(&window->reads, sha256);
}

/* ---- uploads ---- */

static struct early_read *
find_ended_upload(const struct store_window *window)
{
	struct early_read *upload;

	DL_SEARCH_SCALAR(window->uploads, upload, state, READ_ENDED);
	return upload;
}

/* Removes the uploads that have ended, and repeats those that have failed. */
static int
collect_uploads(struct store_window *window)
{
	struct early_read *upload;
	int error = ZKQ_OK;

	while (error == ZKQ_OK && (upload = find_ended_upload(window))) {
		const struct piece_request *request = ((struct slot *)upload)->use.request;

		follow_failover(window);
		error = request->error;
		if (!adopt_outcome(window, request))
			error = piece_request_perform(window->client, request->action, request->sha256, request->data,
			    request->size);
		window->has_stored |= error == ZKQ_OK;
		DL_DELETE(window->uploads, upload);
		free_slot(upload);
	}
	return error;
}

static bool
start_upload(struct store_window *window, enum piece_action action, const char *sha256, const void *data, size_t size)
{
	const int running = count_running_uploads(window) + read_ahead_count_running(&window->reads);

	if (running >= READ_AHEAD_CALLS_MAX || !may_overlap(window) || !knows_instances(window->client))
		return false;
	struct slot *slot = create_slot(window, 0, sha256, size);

	if (!piece_request_start(&slot->use, window->client, action, sha256, data, size, NULL)) {
		free(slot);
		return false;
	}
	slot->read.state = READ_RUNNING;
	DL_APPEND(window->uploads, &slot->read);
	return true;
}

int
window_put(struct store_window *window, const char *sha256, const void *data, size_t size, bool asks_first)
{
	const enum piece_action action = asks_first ? PIECE_ENSURE : PIECE_UPLOAD;
	int error;

	for (const struct early_read *upload = window->uploads; upload; upload = upload->next)
		if (strcmp(upload->key, sha256) == 0)
			return ZKQ_OK;
	while ((error = collect_uploads(window)) == ZKQ_OK && !start_upload(window, action, sha256, data, size)) {
		if (!window->uploads) {
			error = piece_request_perform(window->client, action, sha256, data, size);
			window->has_stored |= error == ZKQ_OK;
			break;
		}
		if ((error = await_requests(window)) != ZKQ_OK)
			break;
	}
	return error;
}

int
window_flush(struct store_window *window)
{
	int error = collect_uploads(window);

	while (error == ZKQ_OK && window->uploads)
		if ((error = await_requests(window)) == ZKQ_OK)
			error = collect_uploads(window);
	return error;
}

/* ---- the window ---- */

void
window_open(struct store_window *window, struct store_client *client, piece_source_fn *find_source, void *context)
{
	*window = (struct store_window){ .client = client,
		.find_source = find_source,
		.context = context,
		.reads = { .start = start_read, .discard = free_slot, .wait = await_read, .context = window } };
}

void
window_close(struct store_window *window)
{
	read_ahead_clear(&window->reads);
	while (window->uploads) {
		struct early_read *upload = window->uploads;

		DL_DELETE(window->uploads, upload);
		free_slot(upload);
	}
}
