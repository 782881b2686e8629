/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h: the loop that a process waits in, and signals and descriptors that wake it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct event_base; /* the loop */

/*
 * What libevent itself has to say, in all loops; by default it writes that to stderr. fatal: the process ends when
 * say() returns.
 */
void loop_on_trouble(void (*say)(bool fatal, const char *text));
struct event_base *loop_new(void);
void loop_free(struct event_base *base);
/* Runs until loop_stop(). 0, or -1 when the system refuses. */
int loop_run(struct event_base *base);
void loop_stop(struct event_base *base);

/*
 * Calls on_signal in the loop for each time that the signal has come (several at once may be one). Until loop_free(). 0
 * or -1.
 */
int loop_signal(struct event_base *base, int number, void (*on_signal)(void *context), void *context);
/* The same for a descriptor that becomes readable. */
int loop_readable(struct event_base *base, int fd, void (*on_readable)(void *context, int fd), void *context);
/* Ends the calls for a descriptor of loop_readable(). */
void loop_forget(struct event_base *base, int fd);
