/* SPDX-License-Identifier: Apache-2.0 */
/*
 * template.h: expands replacement strings in the task template of an array, which creates one task (member) for each
 * index or input item. {} is replaced by the item and {#} by the index; see zkq-jobs(7). Also expands
 * references to variables; see VARIABLES in zkq-task(5). All functions are thread-safe.
 */
#pragma once

#include "codec/json.h"

#define TEMPLATE_VARIABLE_DEPTH_MAX 32 /* length of a chain of variables that refer to each other */

/* The values that are substituted for one member of an array. */
struct template_values {
	int index;
	const char *const *columns; /* the columns of the member's item; any bytes but NUL */
	int column_count;           /* 0 = the array has no items */
	bool has_columns;           /* the item was split into columns, so {2}, {3}, etc. are replacement strings */
};

/*
 * Turns the template *spec into the task of one member. New strings are in arena, and the old ones are not changed.
 * Returns NULL, or why the item cannot be used with this template. The result is not validated otherwise.
 */
const char *template_expand(struct arena *arena, struct task_spec *spec, const struct template_values *values);

/*
 * For display only: returns a member's shell text with its items in place of the variables that protect them from the
 * shell. Any other text, and one with an item that needs this protection, is returned as it is. The result is in arena.
 */
const char *template_show_script(struct arena *arena, const char *script);

/* Returns whether a field that template_expand_variables() expands contains TASK_REFERENCE. */
bool template_has_references(const struct task_spec *spec);
/*
 * If spec->expand_variables is set, replaces the references in the arguments, env, returns and output paths, and clears
 * that flag. A name means a variable of spec->env, or else one of others, a list of "NAME=VALUE" that ends with NULL.
 * New strings are in arena. Returns NULL, or why the task cannot start; *spec is then unchanged.
 */
const char *template_expand_variables(struct arena *arena, struct task_spec *spec, const char *const *others);
/*
 * Like template_expand_variables(), but only for returns and output paths, and without the worker's variables. An
 * unknown name becomes * in a pattern, and remains a reference in a path.
 */
void template_predict_variables(struct arena *arena, struct task_spec *spec, const char *const *others);
/*
 * Appends arguments, a list that ends with NULL, to the task's command, so that a shell text gets them as $1 and so on.
 * New strings are in arena. Returns NULL, or why they would not reach the command as arguments.
 */
const char *template_append_arguments(struct arena *arena, struct task_spec *spec, const char *const *arguments);
/*
 * Returns whether a shell is known to read the word argv[index] as code: the script after "sh -c", or any argument of
 * ssh. argv is a list that ends with NULL. arena is used for temporary memory.
 */
bool template_is_shell_code(struct arena *arena, const char *const *argv, size_t index);
/* Writes ZKQ_DATE and ZKQ_INSTANT to list, as far as the task has them, and returns their number. */
size_t template_time_variables(struct arena *arena, const struct task_spec *spec, const char **list);
