/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusal_text.h: describes why a worker does not take a task. The results are static or allocated in the arena.
 */
#pragma once

#include "core/placement/place.h"
#include "core/util/arena.h"

/* Returns details such as "gpu: has 1, needs 2", or NULL if there are none. about comes from place_refusal(). */
const char *refusal_text(struct arena *arena, const struct place_worker *worker, const struct place_class *class,
    enum refusal refusal, const char *about);

/* Returns what must change if none of the workers can ever run the class, based on the worker that comes closest. */
const char *refusal_text_remedy(struct arena *arena, const struct place_worker *workers, int count,
    const struct place_class *class);
/* Like refusal_text_remedy(), but if the workers are too small, compares the class's needs with the largest worker. */
const char *refusal_text_mismatch(struct arena *arena, const struct place_worker *workers, int count,
    const struct place_class *class);
