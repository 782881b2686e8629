/* SPDX-License-Identifier: Apache-2.0 */
/*
 * steps.h: the transitions of the model: what each kind of process may do in a state.
 */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_STEPS_H
#define ZKQ_TESTS_MODEL_PROTOCOL_STEPS_H

#include "model.h"
#include "setup.h"
#include "state.h"

/* Each calls steps->take for every step that its processes can do in the state. */
void submitters_step(const struct state *state, struct steps *steps);
void dispatchers_step(const struct state *state, struct steps *steps);
void workers_step(const struct state *state, struct steps *steps);

/* The task gets into the open segment. */
void task_create(struct state *next, struct steps *steps, int task, int segment);

#endif
