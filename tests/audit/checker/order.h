/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.h: checks the order in which tasks are assigned.
 *
 * I18: within one queue and class, tasks are assigned by priority, and then oldest first.
 *
 * I16: assignment resumes after the last injected fault.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Add the task to, or remove it from, the list of tasks waiting for their first claim. */
void order_wait(struct audit *audit, struct task *task);
void order_leave(struct task *task);
/* Checks the order when the task receives a claim. */
void order_claimed(struct step *step, struct task *task);
/* order_count() maintains the number of assignable tasks; order_pause() measures how long none is assigned. */
void order_count(struct audit *audit, struct task *task);
void order_pause(struct step *step);
void order_end(struct audit *audit);
void order_forget_all(struct audit *audit);
