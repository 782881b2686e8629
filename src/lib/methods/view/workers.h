/* SPDX-License-Identifier: Apache-2.0 */
/*
 * workers.h: the brief form of worker.list, which is small enough for 1,000 workers.
 */
#pragma once

#include "base/members.h"

/* workers are the items of worker.list. by is the label that groups them, or NULL to choose one. */
void workers_describe_brief(json_t *workers, const char *by, json_t *reply);
/* Adds the next step for an item of worker.list that takes no tasks, or on which they fail. */
void put_worker_step(json_t *row, const json_t *worker);
