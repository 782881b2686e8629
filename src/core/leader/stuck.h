/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.h: while no store records the results of a queue, finds out which of them are stuck in ZooKeeper, and which may
 * still make room. This file only reads; retention.c decides what is removed. See "Stuck results" in
 * PROTOCOL.md.
 */
#pragma once

#include "core/leader/result_set.h"

struct examiner;

/*
 * Returns a new examiner for the hash table *sets, which must outlive it. on_examined is called with queue whenever
 * the examiner has read all the results that it has found.
 */
struct examiner *stuck_new(struct queue *queue, struct result_set *const *sets,
    void (*on_examined)(struct dispatcher *d, struct queue *queue));
/* Frees the examiner, and aborts its reads. */
void stuck_free(struct dispatcher *d, struct examiner *examiner);

/*
 * Sets the member "stuck" of each set, and "is_free" of its results. A result that has not been read yet counts as
 * stuck, and this starts to read it. No set may be active, and result_set_update_kept() must have run for all.
 */
void stuck_classify(struct dispatcher *d, struct examiner *examiner);
/* Returns whether results are being read, so that the last classification was provisional. */
bool stuck_is_reading(const struct examiner *examiner);
/* Returns whether the latest regular run of the schedule is stuck with returned files, as the next one would be. */
bool stuck_has_files(const struct examiner *examiner, const char *schedule);
