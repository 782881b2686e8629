/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zone_file.h: parses TZif time zone files, as found in /usr/share/zoneinfo (RFC 9636).
 */
#pragma once

#include <stddef.h>

#include "core/time/zone.h"

#define ZONE_LISTED_FROM_S 1767225600LL /* 2026-01-01: zone_file_read() omits the rules before this time */

/*
 * Parses the contents of a zone file into *zone. The result is the POSIX TZ rule in the file's footer, plus exceptions
 * for the periods from 2026 to 2037 in which the listed transitions differ from that rule. Zone files are not reliable
 * beyond that. Returns NULL, or a static text that explains why the zone cannot be used.
 */
const char *zone_file_read(const void *bytes, size_t len, struct zone *zone);
/* Like zone_file_read(), but with the exceptions from start_s and before end_s, in seconds since 1970. */
const char *zone_file_read_period(const void *bytes, size_t len, int64_t start_s, int64_t end_s, struct zone *zone);
