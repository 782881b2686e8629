/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_gate.h: decides for each job whether its members may start, how many of them, or whether they must end.
 *
 * Everything is derived from znodes: the conditions of the job's entry task, the user requests about it, and the end
 * marks of unsuccessful members. A new leader therefore comes to the same decisions. task_proceed() applies them to
 * each member.
 */
#pragma once

#include "core/tree/tree.h"

/*
 * Evaluates the jobs that have changed. It must run between any change of an entry task and the next placement round.
 */
void job_gate_run(struct tree *tree);
