/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolved.c: the set of resolved claim numbers, stored as sorted ranges; see resolved.h.
 */
#include "core/worker/resolved.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/array.h"

void
resolved_free(struct resolved *resolved)
{
	free(resolved->ranges);
	free(resolved->tallies);
	memset(resolved, 0, sizeof *resolved);
}

/* Returns the index of the first range that ends at or after n. */
static int
range_of(const struct resolved *resolved, uint64_t n)
{
	int low = 0, high = resolved->count;

	while (low < high) {
		int middle = low + (high - low) / 2;

		if (n > resolved->ranges[middle].to)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

bool
resolved_has(const struct resolved *resolved, uint64_t n)
{
	int place = range_of(resolved, n);

	return n <= resolved->low || (place < resolved->count && n >= resolved->ranges[place].from);
}

bool
resolved_gap(const struct resolved *resolved, uint64_t from, uint64_t to, uint64_t *gap_from, uint64_t *gap_to)
{
	if (from <= resolved->low)
		from = resolved->low + 1;
	int place = range_of(resolved, from);
	if (place < resolved->count && from >= resolved->ranges[place].from)
		from = resolved->ranges[place++].to + 1; /* ranges are never adjacent, so this number is unresolved */
	if (from > to)
		return false;
	*gap_from = from;
	*gap_to = place < resolved->count && resolved->ranges[place].from <= to ? resolved->ranges[place].from - 1 : to;
	return true;
}

/* Merges the leading ranges into low once it has reached them. */
static void
raise_low(struct resolved *resolved)
{
	int gone = 0;

	while (gone < resolved->count && resolved->ranges[gone].from <= resolved->low + 1) {
		if (resolved->ranges[gone].to > resolved->low)
			resolved->low = resolved->ranges[gone].to;
		gone++;
	}
	resolved->count -= gone;
	if (gone && resolved->count)
		memmove(resolved->ranges, resolved->ranges + gone, (size_t)resolved->count * sizeof *resolved->ranges);
}

void
resolved_add(struct resolved *resolved, uint64_t from, uint64_t to)
{
	if (from > to || to <= resolved->low)
		return;
	if (from <= resolved->low + 1) {
		resolved->low = to;
		raise_low(resolved);
		return;
	}
	/* Find the first range that overlaps, adjoins or follows from..to. */
	int first = resolved->count;
	while (first > 0 && resolved->ranges[first - 1].to >= from - 1)
		first--;
	int last = first; /* becomes the index after the last range that is merged */
	while (last < resolved->count && resolved->ranges[last].from <= to + 1) {
		if (resolved->ranges[last].from < from)
			from = resolved->ranges[last].from;
		if (resolved->ranges[last].to > to)
			to = resolved->ranges[last].to;
		last++;
	}
	if (last == first && resolved->count == resolved->room) {
		resolved->room = resolved->room ? resolved->room * 2 : 16;
		resolved->ranges = xreallocarray(resolved->ranges, (size_t)resolved->room, sizeof *resolved->ranges);
	}
	assert(first <= last && resolved->count + 1 - (last - first) <= resolved->room);
	memmove(resolved->ranges + first + 1, resolved->ranges + last,
	    (size_t)(resolved->count - last) * sizeof *resolved->ranges);
	resolved->ranges[first] = (struct range){ from, to };
	resolved->count += 1 - (last - first);
}

void
resolved_return(struct resolved *resolved, uint64_t from, uint64_t to)
{
	if (from > to)
		return;
	uint64_t count = to - from + 1, kept = count < RETURNED_LAST_MAX ? count : RETURNED_LAST_MAX;
	int drop = resolved->returned_count + (int)kept - RETURNED_LAST_MAX;

	if (drop > 0) {
		resolved->returned_count -= drop;
		memmove(resolved->returned_last, resolved->returned_last + drop,
		    (size_t)resolved->returned_count * sizeof *resolved->returned_last);
	}
	for (uint64_t n = to - kept + 1; n <= to; n++)
		resolved->returned_last[resolved->returned_count++] = n;
	assert(resolved->returned_count <= RETURNED_LAST_MAX);
	resolved->returned_total += count;
	resolved_add(resolved, from, to);
}

static struct tally *
tally_of(struct resolved *resolved, const char *queue)
{
	for (int i = 0; i < resolved->tally_count; i++)
		if (strcmp(resolved->tallies[i].queue, queue) == 0)
			return &resolved->tallies[i];
	assert(strlen(queue) <= QUEUE_NAME_MAX);
	struct tally *tally =
	    array_add(&resolved->tallies, &resolved->tally_count, &resolved->tally_room, sizeof *tally);
	strcpy(tally->queue, queue);
	return tally;
}

void
resolved_count(struct resolved *resolved, const char *queue, enum task_state state)
{
	struct tally *tally = tally_of(resolved, queue);

	tally->cancelled += state == STATE_CANCELLED;
	if (state == STATE_DONE)
		tally->done++;
	else if (state == STATE_SKIPPED)
		tally->skipped++;
	else
		tally->failed++;
}

void
resolved_note_left(struct resolved *resolved, const struct node *claim, int64_t ended_wall_ms)
{
	tally_of(resolved, claim->queue)->left =
	    (struct left_note){ task_id_of(claim->queue, claim->seg, claim->task.token), ended_wall_ms };
}

void
resolved_copy(struct resolved *copy, const struct resolved *resolved)
{
	assert(copy != resolved);
	*copy = *resolved;
	copy->room = resolved->count;
	copy->ranges = xmemdup(resolved->ranges, (size_t)resolved->count * sizeof *copy->ranges);
	copy->tally_room = resolved->tally_count;
	copy->tallies = xmemdup(resolved->tallies, (size_t)resolved->tally_count * sizeof *copy->tallies);
}

void
resolved_load(struct resolved *resolved, const struct rec_report *report)
{
	resolved_free(resolved);
	resolved->low = report->low;
	for (int i = 0; i < report->done_count; i++)
		resolved_add(resolved, report->done[i].from, report->done[i].to);
	resolved->returned_total = report->returned_total;
	int skip = report->returned_count > RETURNED_LAST_MAX ? report->returned_count - RETURNED_LAST_MAX : 0;
	for (int i = skip; i < report->returned_count; i++)
		resolved->returned_last[resolved->returned_count++] = report->returned_last[i];
	for (int i = 0; i < report->counts_count; i++) {
		const struct queue_count *count = &report->counts[i];

		if (strlen(count->queue) > QUEUE_NAME_MAX)
			continue;
		struct tally *tally = tally_of(resolved, count->queue);
		tally->done = count->done;
		tally->failed = count->failed;
		tally->cancelled = count->cancelled;
		tally->skipped = count->skipped;
		tally->left = count->left;
	}
}

void
resolved_save(const struct resolved *resolved, struct arena *arena, struct rec_report *report)
{
	struct range *ranges = arena_alloc(arena, (size_t)(resolved->count + 1) * sizeof *ranges);
	uint64_t *last = arena_alloc(arena, (size_t)(resolved->returned_count + 1) * sizeof *last);
	struct queue_count *counts = arena_alloc(arena, (size_t)(resolved->tally_count + 1) * sizeof *counts);

	if (resolved->count)
		memcpy(ranges, resolved->ranges, (size_t)resolved->count * sizeof *ranges);
	memcpy(last, resolved->returned_last, (size_t)resolved->returned_count * sizeof *last);
	for (int i = 0; i < resolved->tally_count; i++) {
		counts[i].queue = arena_string(arena, resolved->tallies[i].queue);
		counts[i].done = resolved->tallies[i].done;
		counts[i].failed = resolved->tallies[i].failed;
		counts[i].cancelled = resolved->tallies[i].cancelled;
		counts[i].skipped = resolved->tallies[i].skipped;
		counts[i].left = resolved->tallies[i].left;
	}
	report->low = resolved->low;
	report->done = ranges;
	report->done_count = resolved->count;
	report->returned_total = resolved->returned_total;
	report->returned_last = last;
	report->returned_count = resolved->returned_count;
	report->counts = counts;
	report->counts_count = resolved->tally_count;
}
