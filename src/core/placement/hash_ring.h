/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash_ring.h: consistent hashing for POLICY_HASH; only policy.c uses it. Each candidate worker (struct choice in
 * policy.h) has a position on a ring of 2^64 points. The ring is the caller's array, sorted by position, so no memory
 * is allocated.
 */
#pragma once

#include "core/placement/policy.h"

/* Sorts the workers of the choice by their position on the ring. */
void hash_ring_begin(struct choice *choice);
/* Returns the worker for an affinity key, skipping those loaded above HASH_BOUND. The choice must not be empty. */
struct policy_worker *hash_ring_next(const struct choice *choice, uint64_t key);
/* Updates the ring's load totals after the free slots of the worker have changed. */
void hash_ring_took(struct choice *choice, struct policy_worker *worker);
/* Removes the worker from the ring and from the choice. */
void hash_ring_drop(struct choice *choice, const struct policy_worker *worker);
