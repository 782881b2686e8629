/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.h: describes the files that a task has left, with the one message that all clients show.
 */
#pragma once

#include "base/members.h"
#include "core/model/record.h"

/* Adds the member "left_files" to the object of a task of this queue, unless its result has none. */
void describe_left_files(json_t *task, const char *queue, const struct rec_result *result);
