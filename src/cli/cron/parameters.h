/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parameters.h: reads, prints and completes the parameters of schedules, and warns of likely mistakes. The library
 * validates them. "schedule" is an item of schedule.list, and may be NULL.
 */
#pragma once

#include "cli/define/layer.h"

/* Adds the field "parameters" of a schedule in a YAML file to a request for schedule.set. Errors are fatal. */
void parameters_read(const struct layer *layer, json_t *request);
/* Warns of each new or changed pattern in the record wanted that accepts shell syntax. stored may be NULL. */
void parameters_warn_of_patterns(const char *name, const json_t *stored, const json_t *wanted);
/*
 * For a schedule without parameters, warns of each name in env that looks like a misspelling of one of its variables.
 */
void parameters_warn_of_misspelling(const json_t *schedule, json_t *env);

/* Prints the lines about the parameters for "zkq cron show". */
void parameters_print(const json_t *schedule);
/* Prints the same on standard error, after a value has been refused. */
void parameters_print_usage(const json_t *schedule);
/*
 * Offers "NAME=" for each parameter to the shell's completion, or "NAME=VALUE" for each of its choices. For a schedule
 * without parameters, offers the variables that it sets.
 */
void parameters_complete(const json_t *schedule);
