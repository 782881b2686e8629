/* SPDX-License-Identifier: Apache-2.0 */
/*
 * results_csv.h: prints tasks as CSV on standard output. The columns are those of task_columns and a few more, with
 * values that a program can compute with: seconds, bytes, and times in UTC.
 */
#pragma once

#include "cli/common/task_view.h"

struct csv;

/*
 * Creates *csv for a list of columns such as "id,state"; NULL selects the default ones. Returns 0, or the exit code
 * after printing an error; *csv is then unchanged.
 */
int csv_new(const char *fields, struct csv **csv);
/* csv may be NULL. */
void csv_destroy(struct csv *csv);
bool csv_has_column(const struct csv *csv, const char *field);
void csv_print_header(const struct csv *csv);
void csv_print_task(const struct csv *csv, const json_t *task);
