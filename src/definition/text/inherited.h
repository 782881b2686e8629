/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inherited.h: finds the variables that a task has from --here. They may be credentials that have nothing to do with
 * the task, so text for people has only their names. A lineage may be forged.
 */
#pragma once

#include "base/members.h"

/* Returns a new array of the layers in the lineage of a task or job. It is empty unless one of them inherits. */
json_t *inherited_list_layers(const json_t *definition);
/*
 * Returns a new array with the names of the inherited variables of a task, or NULL if it has none. layers are those
 * that it was made of; for a member, those of its job.
 */
json_t *inherited_list_names(const json_t *task, const json_t *layers);
/* Returns a new copy of the valid record of a schedule, with true for each inherited value. It shares the others. */
json_t *inherited_mask_schedule(const json_t *record);
