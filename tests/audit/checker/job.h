/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: checks jobs. A job consists of an entry, which represents it as a whole, and of member tasks.
 *
 * J1: a member is assigned only while its job is accepted and neither held nor blocked.
 *
 * J2: a job is accepted with all its members, and only members of an abandoned job are removed without a result.
 *
 * J3: the limits max-running and max-fails are respected.
 *
 * J4: a member is assigned only after the members that it needs have ended.
 *
 * J5: a job ends after its members, and its result counts them correctly.
 *
 * J6: until its job ends, a member has a mark znode if and only if it has ended in a state other than done.
 *
 * The rules also apply to a job that began before the log, but its counts are then lower bounds.
 */
#pragma once

#include "tests/audit/checker/task.h"

/* Checks a change to jobs/<job>, to jobs/<job>.data or to a mark. */
void job_check_change(struct step *step, const struct change *change, const struct node *node);
/* Marks the job as abandoned, because the session that owned its ephemeral jobs/<job> has ended. */
void job_abandon(struct audit *audit, const struct node *node);
/* Returns true if the leader may delete the task without a result, because its job was never accepted. */
bool job_is_abandoned(struct audit *audit, const struct task *task);
/* Checks a new claim against the job rules. The task need not belong to a job. */
void job_check_claim(struct step *step, struct task *task, const struct node *claim);
/* Checks the members and entries that the transaction touched. Call it before task_state_check(). */
void job_check(struct step *step);
/*
 * Reports members that abandoned jobs left behind. Call this before queue_end(), because a segment that still contains
 * marks may remain.
 */
void job_end(struct audit *audit);
void job_forget_all(struct audit *audit);
