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
/*
 * Returns a new copy of the member "request" of a request of cluster.watch, in which the times that its member
 * "sliding" names are later by elapsed_ms.
 */
json_t *watch_slide(const json_t *watch, int64_t elapsed_ms);
/* Runs a validated call in zkq-web, in place of its method. */
int forward_call(struct zkq_call *call);

/* zkq_call_sync() with JSON values. Takes ownership of request. *reply is always set, and belongs to the caller. */
int call_sync(struct zkq *handle, const char *method, json_t *request, int timeout_ms, json_t **reply);
/* Returns the value as one line of text, which the caller frees. */
char *dump_json(const json_t *value);
