/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_given_up.h: recognizes the members that a retry has given up; see "Retries" in PROTOCOL.md.
 *
 * Such a member is a no-op with a fixed description, because daemons of every version copy the description to the
 * result. The lineage of its job lists it as well. Arguments may be forged, and all functions are thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/record.h"
#include "core/util/arena.h"

struct json_t;

/* Stored data has this text, so it must never change. */
#define GIVEN_UP_DESCRIPTION "given up in a retry, without running"

/* Returns whether a task, which may be NULL, stands in for a member that was given up. */
bool given_up_is_task(const struct json_t *task);
/* Returns whether a result is that of a member that is done only because it was given up. */
bool given_up_is_result(const struct rec_result *result);

/* Returns how many members the entry of a job lists as given up, in its own try or an earlier one. */
uint32_t given_up_count(const struct json_t *entry);
/* Returns their names for a message, such as "load, part[2,4]", in arena; or NULL if there are none. */
const char *given_up_format_names(struct arena *arena, const struct json_t *entry);
/* Returns their numbers as a list for numbers.h, in arena; or NULL if there are none. */
const char *given_up_list_numbers(struct arena *arena, const struct json_t *entry);

/* Returns names, which may be NULL; or if they are too long for a message, their beginning and "..." in arena. */
const char *given_up_shorten_names(struct arena *arena, const char *names);
