/* SPDX-License-Identifier: Apache-2.0 */
/* history_load.h: reads a file of the history from the backend. The function blocks, and does not log. */
#pragma once

#include "lib/api/daemon.h"
#include "store/backend.h"

/*
 * Passes each line of the object name, which has size bytes, to on_line. Returns the status of the backend, which is
 * BACKEND_MISSING if the file has just expired. Sets *is_intact to whether the whole file was read and is without
 * damage. If not, the lines may have been wrong.
 */
enum backend_status history_load(const char *name, uint64_t size, history_line_fn *on_line, void *context,
    bool *is_intact);
