/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read_ahead.c: a bounded window of reads; see read_ahead.h.
 */
#include "config.h"

#include "base/read_ahead.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/util/alloc.h"

/* The limit for the items of one read, whatever its announcer has expected. It leaves room for base64. */
#define MEMORY_MAX (2 * READ_AHEAD_DATA_MAX)

struct early_read {
	struct read_ahead *window;
	enum {
		READ_ANNOUNCED,
		READ_RUNNING,
		READ_FINISHED,
		READ_DISCARDED, /* it has left the window, and is freed when its call ends */
	} state;
	char *key;
	json_t *subject;
	struct zkq_call *call; /* in READ_RUNNING */
	json_t *items;         /* in READ_RUNNING; NULL after they have exceeded MEMORY_MAX */
	size_t item_bytes;
	json_t *reply; /* in READ_FINISHED; NULL after a failure */
	struct early_read *prev, *next;
};

static void
free_read(struct early_read *read)
{
	free(read->key);
	json_decref(read->subject);
	json_decref(read->items);
	json_decref(read->reply);
	free(read);
}

static void
discard_first(struct read_ahead *window)
{
	struct early_read *read = window->reads;

	DL_DELETE(window->reads, read);
	if (read->state != READ_RUNNING) {
		free_read(read);
		return;
	}
	read->state = READ_DISCARDED;
	window->running--;
	window->cancel(read->call);
}

static void
start_read(struct read_ahead *window, struct early_read *read)
{
	read->state = READ_RUNNING;
	read->items = json_array();
	window->running++;
	read->call = window->start(window->context, read->key, read->subject, read);
	if (!read->call && read->state == READ_RUNNING)
		read_ahead_finish(read, NULL);
}

static void
start_reads(struct read_ahead *window, int calls_max)
{
	struct early_read *read = window->reads;

	for (int i = 0; read && i < READ_AHEAD_DEPTH && window->running < calls_max; i++, read = read->next)
		if (read->state == READ_ANNOUNCED)
			start_read(window, read);
}

/* Waits for the first read. Until it has finished, the consumer makes no call, so the window may use all of them. */
static void
await_first(struct read_ahead *window)
{
	struct early_read *first = window->reads;

	if (first->state == READ_ANNOUNCED)
		start_read(window, first);
	while (first->state == READ_RUNNING) {
		start_reads(window, window->calls_max);
		if (!window->wait(window->context))
			return;
	}
}

void
read_ahead_add(struct read_ahead *window, const char *key, json_t *subject)
{
	struct early_read *read = xmalloc(sizeof *read);

	*read = (struct early_read){ .window = window, .key = xstrdup(key), .subject = subject };
	DL_APPEND(window->reads, read);
}

json_t *
read_ahead_take(struct read_ahead *window, const char *key)
{
	struct early_read *read = window->reads;

	assert(window->calls_max >= 1 && window->calls_max <= READ_AHEAD_CALLS_MAX);
	while (read && strcmp(read->key, key) != 0)
		read = read->next;
	if (!read)
		return NULL;
	while (window->reads != read)
		discard_first(window);
	await_first(window);
	json_t *reply = json_incref(read->reply);

	discard_first(window);
	start_reads(window, window->calls_max - 1);
	return reply;
}

void
read_ahead_clear(struct read_ahead *window)
{
	while (window->reads)
		discard_first(window);
}

void
read_ahead_add_item(void *context, json_t *item)
{
	struct early_read *read = context;

	if (read->state != READ_RUNNING || !read->items)
		return;
	read->item_bytes += estimate_memory(item);
	if (read->item_bytes <= MEMORY_MAX) {
		add_value(read->items, json_incref(item));
		return;
	}
	json_decref(read->items);
	read->items = NULL;
	read->window->cancel(read->call);
}

bool
read_ahead_finish(struct early_read *read, json_t *reply)
{
	if (read->state == READ_DISCARDED) {
		free_read(read);
		return false;
	}
	assert(read->state == READ_RUNNING);
	read->state = READ_FINISHED;
	read->window->running--;
	if (reply && read->items) {
		read->reply = xcheck(json_copy(reply));
		put_value(read->reply, "items", json_incref(read->items));
	}
	return true;
}
