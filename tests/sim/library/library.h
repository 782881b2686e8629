/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a random run in which programs call the methods of libzkq; see "Runs with libzkq" in ../README.md. */
#pragma once

#include "tests/sim/chaos_parts.h"

/* Adds the programs to the cluster of the run. */
struct library *library_new(struct chaos *chaos);
/* Call this after cluster_free(). library may be NULL. */
void library_free(struct library *library);
/* Performs one random action, usually the start of a call. */
void library_act(struct library *library, struct rng *rng);
/* Returns whether every call and procedure has ended. Prints the others to stream, unless it is NULL. */
bool library_is_idle(const struct library *library, FILE *stream);
