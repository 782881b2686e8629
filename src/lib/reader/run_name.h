/* SPDX-License-Identifier: Apache-2.0 */
/*
 * run_name.h: the name of a run that has values for its parameters, such as "refund ORDER=17 MODE=apply".
 *
 * The result of a successful task keeps no variables. With the values in the name, lists, hooks, the history and older
 * clients all show them. Any thread may call these functions.
 */
#pragma once

#include "base/members.h"
#include "core/util/arena.h"

/* The longest name of a parameter. It leaves room for the name of any schedule, and for the beginning of a value. */
#define PARAMETER_NAME_MAX 48
/* The characters of a plain word. They are harmless in an unquoted shell word, an argument or a file name. */
#define PLAIN_WORD_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.@+-"

/*
 * Returns a valid task name in arena. values is an object of strings, whose members are listed in their order. Each
 * character that a plain word cannot have becomes "_", because hooks receive the name. If the name would be too long,
 * the longest values are shortened first, and end with "...".
 */
const char *run_name_format(struct arena *arena, const char *schedule, json_t *values);
/* Returns schedule if name is that of one of its runs with values, and otherwise name. Both may be NULL. */
const char *run_name_without_values(const char *name, const char *schedule);
