/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the leader's placement rounds on a world, in virtual time. */
#pragma once

#include "tests/worlds/judge.h"

/*
 * Runs an endless world for END_S. The seed determines the run times and the choices of the policy. Exits with status 2
 * if a task starts without room or beyond a limit.
 */
struct verdict play_world(const struct world *played, uint64_t seed);
/* Likewise runs a finite world to its end, and stores the longest wait of each kind: LAST_S if a task never starts. */
void play_finite_world(const struct world *played, uint64_t seed, int longest_wait_s[KINDS]);
