/* SPDX-License-Identifier: Apache-2.0 */
/*
 * api.h: calls methods by their names.
 */
#pragma once

#include "lib/handle/method.h"

/* All methods except cluster.watch, which runs the others. The array ends with NULL. */
extern const struct method *const methods[];
/* Returns the element of methods with this name, or NULL. */
const struct method *method_find(const char *name);
extern const struct method method_cluster_watch;

/* zkq_call_sync() with JSON values. Takes ownership of request. *reply is always set, and belongs to the caller. */
int call_sync(struct zkq *handle, const char *method, json_t *request, int timeout_ms, json_t **reply);
/* Returns the value as one line of text, which the caller frees. */
char *dump_json(const json_t *value);
