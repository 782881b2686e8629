/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spare.h: the memory with which transfers overlap their pieces. A process has a fixed amount, however many transfers
 * it runs, and a transfer must be able to proceed without any. Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define SPARE_BYTES_MAX (32 << 20) /* lets one upload hash two more full pieces while it sends two */

/* Returns whether the caller may allocate this many bytes, which it must later release. */
bool spare_reserve(size_t bytes);
/* Ends a reservation, or a part of it. */
void spare_release(size_t bytes);
/* A process with a low memory limit must do without spare memory. It is enabled at first. */
void spare_set_enabled(bool enabled);
