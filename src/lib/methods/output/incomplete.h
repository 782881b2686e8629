/* SPDX-License-Identifier: Apache-2.0 */
/*
 * incomplete.h: explains in the reply why output is missing.
 */
#pragma once

#include "lib/methods/output/state.h"

/* Sets "incomplete" in the reply. */
void incomplete_set(json_t *reply, const char *code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Sets it for standard output and standard error, unless they are complete. */
void incomplete_explain(const struct output *output, enum output_source source, json_t *reply);
/* Adds the errors of the worker and of the store to such a problem, which may be NULL. */
void incomplete_add_causes(const struct output *output, json_t *problem);
