/* SPDX-License-Identifier: Apache-2.0 */
/*
 * origin.h: stores the layer (layer.h) of a command line as {"fields", "local"}, so that a later command can read the
 * same files again. A stored origin comes from the cluster, and is not trusted.
 */
#pragma once

#include "cli/submit/layer.h"

/* The local options whose arguments are paths. The list ends with NULL. */
extern const char *const origin_path_options[];

/*
 * Adds an origin to an empty layer, except for the options that the layer given replaces. Refuses paths outside the
 * current directory, and standard input unless it gave the items and has_items is set. Returns 0, or the exit code
 * after printing an error.
 */
int origin_read(const json_t *origin, const json_t *given, bool has_items, json_t *layer);
/* Returns a new layer in which given corrects the result of origin_read(). */
json_t *origin_combine(const json_t *stored, const json_t *given);
/*
 * Returns the new origin of a layer, or NULL if JSON cannot hold one of its paths. loaded is the same layer after
 * task_options_read_files().
 */
json_t *origin_describe(const json_t *layer, const json_t *loaded);
