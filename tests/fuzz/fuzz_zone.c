/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes time zone files and the rules in their last line; the input is parsed as both. An accepted zone divides all
 * time into consecutive periods.
 */
#include <string.h>

#include "codec/zone_file.h"
#include "fuzz.h"

static void
check(const struct zone *zone)
{
	int64_t at_s = 1767225600;
	struct zone again;

	MUST(zone->exception_count >= 0 && zone->exception_count <= ZONE_EXCEPTIONS_MAX);
	MUST(!zone_parse(zone->rule, &again) && strcmp(again.rule, zone->rule) == 0);
	for (int i = 0; i < 40; i++) {
		const struct zone_period period = zone_at(zone, at_s);

		MUST(period.from_s <= at_s && at_s < period.until_s);
		MUST(period.offset_s > -26 * 3600 && period.offset_s < 26 * 3600);
		MUST(zone_at(zone, period.until_s - 1).offset_s == period.offset_s);
		if (period.until_s == INT64_MAX)
			break;
		at_s = period.until_s;
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size);
	struct zone zone;

	const char *why = zone_file_read(data, size, &zone);
	MUST(!why || *why);
	if (!why)
		check(&zone);
	why = zone_parse(text, &zone);
	MUST(!why || *why);
	if (!why)
		check(&zone);
	free(text);
	return 0;
}
