/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: jobs, their entries and their members.
 *
 * J1: a member is assigned only while its job is accepted and not held or blocked. J2: a job is accepted with all its
 * members, and only members of an abandoned job are removed without a result. J3: max-running and max-fails hold. J4: a
 * member is assigned only after the members that it needs. J5: a job ends after its members, with true counts. J6: a
 * member has a mark exactly if it has ended in another state than done, until its job has ended.
 *
 * The rules also hold for a job that began before the log: its counts are then lower bounds.
 */
#pragma once

#include "tools/audit/task.h"

/* Handles a change of jobs/<job>, of jobs/<job>.data or of a mark. */
void job_changed(struct step *step, const struct change *change, const struct node *node);
/* The session that owned the ephemeral jobs/<job> has ended. */
void job_abandon(struct audit *audit, const struct node *node);
/* Whether the leader may delete the task without a result, because it is a member of a job that was never accepted. */
bool job_is_abandoned(struct audit *audit, const struct task *task);
/* Checks a new claim, which may be of any task. */
void job_check_claim(struct step *step, struct task *task, const struct node *claim);
/* Checks the members and entries that the transaction touched. Call it before task_state_check(). */
void job_check(struct step *step);
/* Reports what jobs left behind. Call it before queue_end(), because marks keep their segments. */
void job_end(struct audit *audit);
void job_forget_all(struct audit *audit);
