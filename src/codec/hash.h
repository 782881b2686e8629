/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.h: the hash of task classes, affinity keys and idempotency keys that appears in znode names, and
 * the hash by which failures are grouped.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Returns the 64-bit FNV-1a hash of text, mixed with the splitmix64 finalizer. Never 0, which means "no key". */
uint64_t text_hash(const char *text, size_t len);

/* An error hash has six hexadecimal digits: short enough to type, and a hundred different errors rarely share one. */
#define ERROR_HASH_SIZE 7

/* Writes the hash that error lines with the same pattern share (core/model/error_line.h). Returns hash. */
const char *error_hash(const char *line, char hash[ERROR_HASH_SIZE]);
