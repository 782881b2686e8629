/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timer.h: a call in the loop after some time.
 */
#pragma once

#include <stdint.h>

struct event_base;
struct timer;

/* A timer that is not set. For short times, which may stand still while the machine is suspended; else see alarm.h. */
struct timer *timer_new(struct event_base *base, void (*on_time)(void *context), void *context);
void timer_free(struct timer *timer);
/* Replaces what was set: one call, in_ms from now (0 = as soon as the loop runs). */
void timer_set(struct timer *timer, int64_t in_ms);
void timer_stop(struct timer *timer);
