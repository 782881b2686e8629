/* SPDX-License-Identifier: Apache-2.0 */
/*
 * timer.h: one-shot relative timers in the event loop.
 */
#pragma once

#include <stdint.h>

struct event_base;
struct timer;

/* Creates an unset timer. It does not count while the machine is suspended; use alarm.h where that matters. */
struct timer *timer_new(struct event_base *base, void (*on_time)(void *context), void *context);
void timer_free(struct timer *timer);
/* Schedules one call of on_time in in_ms milliseconds (0 = next loop iteration), replacing any earlier setting. */
void timer_set(struct timer *timer, int64_t in_ms);
void timer_stop(struct timer *timer);
