/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core_log.h: writes the log messages of a daemon's state machine, which does no I/O itself, to the daemon's log.
 */
#pragma once

struct effect;

/* Logs an FX_NOTE effect. For a permission error, appends advice about the access key. */
void core_log_note(const struct effect *effect);
