/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_scan.h: examines JSON text without decoding its values.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/*
 * Limits on the nesting of arrays and objects. They differ so that whatever has been accepted can still be read inside
 * a record, and every reply stays below 64 levels, the limit of the strictest common parsers.
 */
#define JSON_TASK_DEPTH_MAX 32 /* a task */
#define JSON_PART_DEPTH_MAX 40 /* a value that is copied from one record into another, and may contain tasks */
#define JSON_DEPTH_MAX 48      /* any text that zkq parses */

/*
 * Returns whether the first value in the len bytes of text is nested more than max levels deep. Invalid JSON is safe,
 * and counts at least as deep as a parser would get. Allocates nothing, and may be called from any thread.
 */
bool json_scan_too_deep(const char *text, size_t len, int max);

/*
 * Returns whether the object in the len bytes of text has a member with this name, which must consist of ASCII letters,
 * digits and underscores. Values and nested objects do not count, and escapes in names are decoded. Invalid JSON is
 * safe, but may give either result. Allocates nothing, and may be called from any thread.
 */
bool json_scan_has(const char *text, size_t len, const char *name);
/*
 * Copies the object in the len bytes of text to out, with only the members whose names are in the NULL-terminated list,
 * and returns the length of the copy. out must hold len + 1 bytes. Names are compared as by json_scan_has(). Invalid
 * JSON is safe, but the copy may be valid if the error is in another member. May be called from any thread.
 */
size_t json_scan_select(const char *text, size_t len, const char *const *names, char *out);
/* Estimates the bytes of memory that parsing the text would take, which can be a hundred times its length. */
size_t json_scan_memory(const char *text, size_t len);
