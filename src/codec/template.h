/* SPDX-License-Identifier: Apache-2.0 */
/*
 * template.h: expands replacement strings in the task template of an array, which creates one task (member) for each
 * index or input item. {} is replaced by the item and {#} by the index; see zkq-jobs(7).
 */
#pragma once

#include "codec/json.h"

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
