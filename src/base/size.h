/* SPDX-License-Identifier: Apache-2.0 */
/*
 * size.h: parses and formats sizes in bytes.
 */
#pragma once

#include <stdint.h>

#define SIZE_TEXT 32 /* buffer size for size_short() */

/*
 * Parses a size such as "64K", "64k", "64KB", "64Ki", "64KiB", "1.5G" or "1T" into *bytes. All units are powers of
 * 1024. A number without a unit means bytes, and must be 0 or at least 1 MiB. Returns NULL on success. Otherwise
 * returns a static error text and leaves *bytes unchanged.
 */
const char *size_parse(const char *text, uint64_t *bytes);
/* Formats a size for display, such as "812 B", "1.2 KiB" or "640 MiB". Returns buffer. */
const char *size_short(uint64_t bytes, char buffer[SIZE_TEXT]);
