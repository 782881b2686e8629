/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spare.h: the buffers with which transfers overlap their pieces. A process has only a few, however many transfers it
 * runs, and a transfer must be able to proceed without one. Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define SPARE_BUFFERS_MAX 4 /* lets one upload hash two more pieces while it sends two */

/* Returns a buffer for one piece of this size in bytes, or NULL if none is available. */
char *spare_alloc(size_t size);
/* buffer must not be NULL. */
void spare_free(char *buffer);
/* A process with a low memory limit must do without the buffers. They are enabled at first. */
void spare_set_enabled(bool enabled);
