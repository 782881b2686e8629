/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.h: checks requests about tasks, and the condition znodes that keep a task from being assigned.
 *
 * I4: a held task is not assigned, and a task whose condition names a worker, as after zkq migrate, is assigned only to
 * that worker.
 *
 * I21: a task is not assigned before its start time, or before its dependencies have ended in the required way.
 *
 * I6: a condition is created together with its task or by the leader. An operator may delete it.
 *
 * I7: workers create nothing in tasks or requests.
 *
 * I20: a condition is deleted with its task, and every request is eventually applied.
 */
#pragma once

#include "tests/audit/checker/task.h"

struct task_condition {
	struct task_condition *next; /* next condition of the same task */
	enum condition_kind kind;
	int64_t time_ms; /* the time in a timed condition, else 0 */
	char word[];     /* such as "hold" or "to.w1"; later versions may add other forms */
};

void condition_changed(struct step *step, const struct change *change, const struct node *node);
void condition_request(struct step *step, const struct change *change, const struct node *node);
/* Checks that the task's conditions permit the claim that this transaction creates. */
void condition_check_claim(struct step *step, const struct task *task, const struct node *claim);
/* Checks a new claim for a member of a job against the conditions of the job's entry. */
void condition_check_entry(struct step *step, const struct task *entry, const struct task *member,
    const struct node *claim);
/* Returns a condition of the task that has this kind, or NULL. */
const struct task_condition *condition_of_kind(const struct task *task, enum condition_kind kind);
/*
 * Returns true if the leader is now applying the hold that the task's retry record asked for. That allows it to rewrite
 * the record without ending an attempt.
 */
bool condition_takes_hold(const struct step *step, struct task *task, const struct node *retry);
void condition_forget_all(struct task *task);
