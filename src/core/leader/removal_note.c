/* SPDX-License-Identifier: Apache-2.0 */
/*
 * removal_note.c: merges and encodes the data of done.
 */
#include "core/leader/removal_note.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "core/model/horizon.h"

void
removal_note_merge(struct removal_note *note, const struct zk_reply *done)
{
	static const struct rec_removals none;
	const struct rec_removals stored = done->bad ? none : done->record.removals;
	struct rec_removals *record = &note->record;

	assert(done->rc == RC_OK);
	note->is_read = true;
	record->horizon_ms = MAX(record->horizon_ms, horizon_of(done));
	record->spill = stored.spill;
	record->spilled_ms = MAX(record->spilled_ms, stored.spilled_ms);
	record->evicted_ms = MAX(record->evicted_ms, stored.evicted_ms);
	record->evicted_skipped_ms = MAX(record->evicted_skipped_ms, stored.evicted_skipped_ms);
}

void
removal_note_add_segment(struct removal_note *note, uint32_t seg, const char *limit)
{
	struct removal *removals = note->removals;

	if (!removals->limit || strcmp(removals->limit, limit) != 0 || seg < removals->first ||
	    seg > removals->last + 1) {
		memmove(removals + 1, removals, (REMOVALS_MAX - 1) * sizeof *removals);
		*removals = (struct removal){ seg, seg, limit };
	}
	removals->last = MAX(removals->last, seg);
}

static const char *
format_time(struct arena *arena, const char *name, int64_t time_ms)
{
	return time_ms ? arena_printf(arena, ",\"%s\":%lld", name, (long long)time_ms) : "";
}

struct record
removal_note_encode(struct arena *arena, const struct removal_note *note)
{
	const struct removal *removals = note->removals;
	const struct rec_removals *record = &note->record;
	const char *list = "";

	assert(note->is_read);
	for (int i = 0; i < REMOVALS_MAX && removals[i].limit; i++)
		list = arena_printf(arena, "%s%s[%u,%u,\"%s\"]", list, i ? "," : "", removals[i].first,
		    removals[i].last, removals[i].limit);
	const char *text = arena_printf(arena, "{\"v\":1,\"removed\":[%s],\"horizon_ms\":%lld%s%s%s%s}", list,
	    (long long)record->horizon_ms, record->spill ? ",\"spill\":true" : "",
	    format_time(arena, "spilled_ms", record->spilled_ms), format_time(arena, "evicted_ms", record->evicted_ms),
	    format_time(arena, "evicted_skipped_ms", record->evicted_skipped_ms));

	return (struct record){ .kind = REC_BYTES, .bytes = { text, strlen(text) } };
}
