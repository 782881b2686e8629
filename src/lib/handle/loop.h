/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h: the event loop of a handle: zkq_dispatch() and the events of its link.
 */
#pragma once

#include "core/model/plan.h"

struct zkq;

/* The callback for link_new(). Its context is the handle. */
void loop_event(void *context, const struct core_event *event);
/* Wakes all running calls, so that they check the state of the handle. */
void loop_wake_all(struct zkq *handle);
/* Sets watch_fired in the calls that set watches, and wakes them. */
void loop_notify_watchers(struct zkq *handle);
/* Returns a monotonic time for measurements, which is finer than link_now_ms() and not comparable with it. */
double loop_precise_ms(void);
