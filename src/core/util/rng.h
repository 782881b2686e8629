/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rng.h: the seeded random generator in the state of a step function (splitmix64; Steele, Lea and Flood 2014). The core
 * has no other source of randomness, so a seed reproduces a whole run.
 */
#pragma once

#include <stdint.h>

struct rng {
	uint64_t state;
};

void rng_seed(struct rng *rng, uint64_t seed);
uint64_t rng_next(struct rng *rng);
/* Returns a uniform number in [0, bound); bound must be > 0. The bias is below 2^-32 for bounds below 2^32. */
uint64_t rng_below(struct rng *rng, uint64_t bound);
/* Writes len random characters of [a-z0-9] and a NUL to out, which must hold len + 1 bytes. */
void rng_token(struct rng *rng, char *out, int len);
