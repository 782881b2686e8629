/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text_hash.h: the hash of task classes, affinity keys and idempotency keys that appears in znode names.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Returns the 64-bit FNV-1a hash of text, mixed with the splitmix64 finalizer. Never 0, which means "no key". */
uint64_t text_hash(const char *text, size_t len);
