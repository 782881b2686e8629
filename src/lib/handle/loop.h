/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h: the event loop of a handle: zkq_dispatch() and the events of its link.
 */
#pragma once

#include "core/model/plan.h"

/* The callback for link_new(). Its context is the handle. */
void loop_event(void *context, const struct core_event *event);
/* Returns a monotonic time for measurements, which is finer than link_now_ms() and not comparable with it. */
double loop_precise_ms(void);
