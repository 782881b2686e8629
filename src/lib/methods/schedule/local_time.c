/* SPDX-License-Identifier: Apache-2.0 */
/*
 * local_time.c: converts days and times with the rules that a schedule has stored. A browser may not know its zone.
 *
 * A "wall" time is what the clocks of the zone show, in seconds since they showed 1970-01-01 00:00.
 */
#include "config.h"

#include "lib/methods/schedule/local_time.h"

#include <string.h>
#include <sys/param.h>

#include "core/util/date.h"

#define DAY_S 86400

struct local_time {
	int64_t wall_s;
	bool is_day;
};

static int
parse_local_time(struct zkq_call *call, const char *name, const char *text, struct local_time *time)
{
	int64_t wall_ms = 0;

	time->is_day = strlen(text) == strlen("YYYY-MM-DD");
	if (!date_parse_time(arena_printf(&call->arena, "%s%s:00Z", text, time->is_day ? " 00:00" : ""), &wall_ms))
		return call_fail(call, ZKQ_EINVAL, "%s: '%.40s' is no date; write 2026-12-24 or 2026-12-24 02:30", name,
		    text);
	time->wall_s = wall_ms / 1000;
	if (time->wall_s < DAY_S)
		return call_fail(call, ZKQ_EINVAL, "%s: %s is too early; write the year with four digits, as in 2026",
		    name, text);
	return ZKQ_OK;
}

/* Returns the first time at which the clocks show wall_s or, if they skip it, something later. */
static int64_t
find_first(const struct zone *zone, int64_t wall_s)
{
	for (int64_t from_s = wall_s - 2 * DAY_S;;) {
		const struct zone_period period = zone_at(zone, from_s);
		const int64_t at_s = MAX(from_s, wall_s - period.offset_s);

		if (at_s < period.until_s)
			return at_s;
		from_s = period.until_s;
	}
}

static bool
shows(const struct zone *zone, int64_t at_s, int64_t wall_s)
{
	return at_s + zone_at(zone, at_s).offset_s == wall_s;
}

/* Returns the exclusive end of a range. A time that occurs twice includes both, and a skipped one nothing later. */
static int64_t
find_end(const struct zone *zone, const struct local_time *last)
{
	if (last->is_day)
		return find_first(zone, last->wall_s + DAY_S);

	const int64_t second_s = last->wall_s - zone_at(zone, last->wall_s + DAY_S).offset_s;

	return shows(zone, second_s, last->wall_s) ? second_s + 1 : find_first(zone, last->wall_s + 1);
}

int
local_time_resolve(struct zkq_call *call, const char *name, const struct zone *zone)
{
	const char *first_text = get_string_or(call->request, "local_first", "");
	const char *last_text = get_string(call->request, "local_last");
	struct local_time first = { 0 }, last = { 0 };
	int error = parse_local_time(call, name, first_text, &first);

	if (error == ZKQ_OK && last_text)
		error = parse_local_time(call, name, last_text, &last);
	if (error != ZKQ_OK)
		return error;

	const int64_t first_s = find_first(zone, first.wall_s);

	if (last_text) {
		put_time(call->request, "since", first_s * 1000);
		put_time(call->request, "until", find_end(zone, &last) * 1000);
	} else if (first.is_day) {
		put_time(call->request, "day", first_s * 1000);
	} else if (shows(zone, first_s, first.wall_s)) {
		put_time(call->request, "scheduled_time", first_s * 1000);
	} else {
		return call_fail(call, ZKQ_EINVAL,
		    "%s: the clocks of its zone skip %s; give only the day, or a range that includes this time", name,
		    first_text);
	}
	return ZKQ_OK;
}
