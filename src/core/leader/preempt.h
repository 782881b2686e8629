/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempt.h: stops running tasks to make room for more urgent ones that have waited too long.
 *
 * A task is overdue once it has waited for PREEMPT_AFTER_MS. If it fits on no worker, preemptible tasks of lower
 * priority (victims) are ordered to stop. They can save their work, and are requeued without using up an attempt.
 *
 * Each check makes a forecast: the workers as they will be when the victims that are already stopping have ended. It
 * books the overdue tasks there one by one, by priority and share, as far as their limits allow. Only a task that has
 * no room in the forecast gets new victims. The orders are znodes, so a new leader finds the same room.
 *
 * The room of a wide task becomes free in parts, which other tasks would take. Such a task gets victims only on a
 * worker that can be reserved, so wide tasks go in waves of RESERVED_MAX workers. As in reservation.h, a queue can rely
 * on only half of them while another queue needs some.
 */
#pragma once

#include "core/leader/rule.h"

struct preempt_rule {
	int64_t check_ms; /* the time of the next check; 0 = after the next round */
};

/* Call this after a placement round, and before round_unbook(). */
void preempt_run(struct dispatcher *d);
