/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.h: what an operator can do about a worker.
 */
#pragma once

#include "base/members.h"

/* Adds the next step for an item of worker.list that takes no tasks, or on which they fail. */
void put_worker_step(json_t *row, const json_t *worker);
