/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h: the libevent loop of a process, with callbacks for signals and readable descriptors.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct event_base; /* libevent's event loop */

/*
 * Redirects libevent's own log messages, for all loops, from stderr to a callback. If fatal is true, the process exits
 * when the callback returns.
 */
void loop_set_log_callback(void (*on_message)(bool fatal, const char *text));
/* Creates an event loop with precise timers. Returns NULL with errno on failure. Call it from one thread only. */
struct event_base *loop_new(void);
void loop_free(struct event_base *base);
/* Runs the loop until loop_stop(). Returns 0, or -1 on a system error. */
int loop_run(struct event_base *base);
void loop_stop(struct event_base *base);
/* Like loop_stop(), but the loop keeps running for delay_ms. */
void loop_stop_after(struct event_base *base, int delay_ms);

/*
 * Calls on_signal from the loop whenever the signal arrives, until loop_free(). Signals that arrive together may be
 * merged into one call. Returns 0, or -1 on failure.
 */
int loop_signal(struct event_base *base, int number, void (*on_signal)(void *context), void *context);
/* Blocks the signal until loop_signal() handles it. Call this before any thread starts. */
void loop_defer_signal(int number);
/* Calls on_readable from the loop whenever fd is readable, until loop_free(). Returns 0, or -1 on failure. */
int loop_readable(struct event_base *base, int fd, void (*on_readable)(void *context, int fd), void *context);
/* Stops the callbacks that loop_readable() registered for fd. */
void loop_remove_readable(struct event_base *base, int fd);
