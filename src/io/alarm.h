/* SPDX-License-Identifier: Apache-2.0 */
/*
 * alarm.h: one-shot timers on CLOCK_BOOTTIME. Unlike libevent's timers, they keep counting while the machine is
 * suspended.
 */
#pragma once

#include <stdint.h>

struct alarm;
struct event_base;

/* Creates an unset alarm, which calls on_time from the event loop when it expires. Returns NULL on a system error. */
struct alarm *alarm_new(struct event_base *base, void (*on_time)(void *context), void *context);
void alarm_free(struct alarm *alarm);
/*
 * Sets the alarm to at_ms of clock_boot_ms(), replacing any earlier setting. INT64_MAX cancels it. A time in the past
 * fires on the next loop iteration.
 */
void alarm_set(struct alarm *alarm, int64_t at_ms);
