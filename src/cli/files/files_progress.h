/* SPDX-License-Identifier: Apache-2.0 */
/*
 * files_progress.h: shows the progress of a transfer on standard error, unless it is short or --quiet is given.
 */
#pragma once

#include <stdint.h>

/* Removes the report of progress from the terminal, and delays the next one. Call this before and after a transfer. */
void files_reset_progress(void);
void files_show_progress(const char *verb, const char *name, int64_t bytes, int64_t expected_bytes);
