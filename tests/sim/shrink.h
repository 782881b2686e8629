/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reduces a failing run while it still violates the same invariant: a shorter duration, fewer kinds of faults, a
 * smaller cluster, fewer faults and fewer tasks.
 */
#ifndef ZKQ_SIM_SHRINK_H
#define ZKQ_SIM_SHRINK_H

#include "chaos.h"

/*
 * conf: of a run that fails with result; its narrow becomes the smallest that still does, and result its result. Takes
 * about seconds of processor time at most. Returns the number of runs that it took.
 */
int shrink(struct chaos_conf *conf, struct chaos_result *result, double seconds);
/*
 * Prints what failed, how to run it again with a trace, and the same shrunk, which may take so long (0 = not at all).
 */
void shrink_report(struct chaos_conf *conf, struct chaos_result *result, double seconds);
/* Prints the line that adds a failed run to tests/sim/seeds. */
void print_regression_seed(const struct chaos_conf *conf, const struct chaos_result *result);

#endif
