/* SPDX-License-Identifier: Apache-2.0 */
/*
 * time.h: the timestamp format of records: RFC 3339 in UTC, with milliseconds.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Convert between milliseconds since 1970 and "2026-11-20T08:31:02.114Z". time_parse() returns false for other text. */
void time_write(int64_t wall_ms, char buffer[25]);
bool time_parse(const char *text, int64_t *wall_ms);
