/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lowered.c: see lowered.h.
 */
#include "config.h"

#include "lib/methods/retry/lowered.h"

#include "base/duration.h"
#include "base/size.h"

#define WARNINGS_MAX 20 /* a pipeline can have thousands of stages */

static void
add_warning(json_t *details, const json_t *task, const char *what, const char *before, const char *after)
{
	json_t *warnings = ensure_array(details, "warnings");

	if (json_array_size(warnings) >= WARNINGS_MAX)
		return;
	put_format(add_value(warnings, json_pack("{ss}", "code", "LimitLowered")), "message",
	    "the correction lowers the %s of stage %s from %s to %s; to change only one stage, edit the file and use "
	    "--reread",
	    what, get_string(task, "label"), before, after);
}

void
lowered_report(const json_t *before, const json_t *after, json_t *details)
{
	const int64_t old_ms = get_ms(before, "time_limit", 0), new_ms = get_ms(after, "time_limit", 0);
	const double old_bytes = get_real(json_object_get(before, "resources"), "mem");
	const double new_bytes = get_real(json_object_get(after, "resources"), "mem");

	if (!get_string(before, "label"))
		return;
	if (new_ms > 0 && new_ms < old_ms)
		add_warning(details, before, "time limit", duration_exact(old_ms, (char[DURATION_SIZE]){ 0 }),
		    duration_exact(new_ms, (char[DURATION_SIZE]){ 0 }));
	if (new_bytes > 0 && new_bytes < old_bytes)
		add_warning(details, before, "memory", size_short((uint64_t)old_bytes, (char[SIZE_TEXT]){ 0 }),
		    size_short((uint64_t)new_bytes, (char[SIZE_TEXT]){ 0 }));
}
