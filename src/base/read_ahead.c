/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read_ahead.c: a bounded window of reads; see read_ahead.h.
 */
#include "config.h"

#include "base/read_ahead.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

/* Bounds the time for one step if most reads are omitted. */
#define SEARCHED_MAX (16 * READ_AHEAD_DEPTH)

static void
discard_first(struct read_ahead *window)
{
	struct early_read *read = window->reads;

	DL_DELETE(window->reads, read);
	window->discard(read);
}

int
read_ahead_count_running(const struct read_ahead *window)
{
	const struct early_read *read = window->reads;
	int count = 0;

	for (int i = 0; read && i < SEARCHED_MAX; i++, read = read->next)
		count += read->state == READ_RUNNING;
	return count;
}

static void
start_reads(struct read_ahead *window, int calls_max)
{
	struct early_read *read = window->reads;
	int running = read_ahead_count_running(window), depth = 0;

	for (int i = 0; read && i < SEARCHED_MAX && depth < READ_AHEAD_DEPTH && running < calls_max; i++) {
		if (read->state == READ_ANNOUNCED) {
			window->start(window->context, read);
			if (read->state == READ_ANNOUNCED)
				return; /* a later read must not take the room that this one needs */
			running += read->state == READ_RUNNING;
		}
		depth += read->state != READ_OMITTED;
		read = read->next;
	}
}

/* Makes the first read with this key the first of all. Returns false if there is none. */
static bool
advance_to(struct read_ahead *window, const char *key)
{
	const struct early_read *read = window->reads;

	while (read && strcmp(read->key, key) != 0)
		read = read->next;
	while (read && window->reads != read)
		discard_first(window);
	return read != NULL;
}

void
read_ahead_add(struct read_ahead *window, struct early_read *read)
{
	DL_APPEND(window->reads, read);
}

void
read_ahead_add_first(struct read_ahead *window, struct early_read *read)
{
	DL_PREPEND(window->reads, read);
}

struct early_read *
read_ahead_take(struct read_ahead *window, const char *key)
{
	assert(window->calls_max <= READ_AHEAD_CALLS_MAX);
	if (!advance_to(window, key))
		return NULL;
	struct early_read *first = window->reads;

	/* While the first read runs, the consumer makes no request, so the window may use all of them. */
	start_reads(window, window->calls_max - (first->state != READ_RUNNING));
	while (first->state == READ_RUNNING) {
		start_reads(window, window->calls_max);
		if (!window->wait(window->context))
			break;
	}
	DL_DELETE(window->reads, first);
	if (first->state != READ_ENDED) {
		window->discard(first);
		first = NULL;
	}
	start_reads(window, window->calls_max - 1);
	return first;
}

void
read_ahead_skip(struct read_ahead *window, const char *key)
{
	if (advance_to(window, key))
		discard_first(window);
}

void
read_ahead_clear(struct read_ahead *window)
{
	while (window->reads)
		discard_first(window);
}
