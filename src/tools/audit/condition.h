/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.h: what people ask of tasks, and the conditions beside a task that must be met before it is assigned.
 *
 * I4: a held task is not assigned, one that is bound to a worker only there. I21: one that names a time is not assigned
 * before it, and one that waits for others goes on when they have ended as it asks.
 * I6: a condition comes with its task, or from the leader; people may delete it. I7: workers make nothing in tasks or
 * requests. I20: a condition goes with its task, a request is fulfilled.
 */
#pragma once

#include "tools/audit/task.h"

struct task_condition {
	struct task_condition *next; /* of the same task */
	enum condition_kind kind;
	int64_t time_ms; /* of one with a time */
	char word[];     /* "hold", "to.w1"; one of a later version may say something else */
};

void condition_changed(struct step *step, const struct change *change, const struct node *node);
void condition_request(struct step *step, const struct change *change, const struct node *node);
/* Whether the claim, which is made now, may be. */
void condition_check_claim(struct step *step, const struct task *task, const struct node *claim);
/* Checks a new claim of a member against the conditions of the entry of its job. */
void condition_check_entry(struct step *step, const struct task *entry, const struct task *member,
    const struct node *claim);
/* Returns a condition of the task that has this kind, or NULL. */
const struct task_condition *condition_of_kind(const struct task *task, enum condition_kind kind);
/* Whether the leader holds the task now, as its retry record asked, so that this may forget it. */
bool condition_takes_hold(const struct step *step, struct task *task, const struct node *retry);
void condition_forget_all(struct task *task);
