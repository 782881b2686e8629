/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_scan.h: finds the members of a JSON object without decoding their values.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Returns whether the object in the len bytes of text has a member with this name, which must consist of ASCII letters,
 * digits and underscores. Values and nested objects do not count, and escapes in names are decoded. Invalid JSON is
 * safe, but may give either result. Allocates nothing, and may be called from any thread.
 */
bool json_scan_has(const char *text, size_t len, const char *name);
