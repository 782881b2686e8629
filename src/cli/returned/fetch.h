/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fetch.h: reads the manifests that a delivery compares. The functions return 0, or the exit code after printing an
 * error. Manifests are empty at first, and the caller frees them even after an error.
 */
#pragma once

#include "base/manifest.h"

/* Returns a new request for task.manifest or task.files about a task that has ended. */
json_t *fetch_request(const json_t *ended);
/* Reads the manifest of a result. With is_silent, an error is not printed. */
int fetch_returned(const json_t *ended, struct manifest *returned, bool is_silent);
/*
 * Finds what was sent to a task or member, which is from returned_expect(). Unless this process has packed these
 * files, reads their manifest from the definition, which is stored in this queue.
 */
int fetch_sent(const char *queue, const json_t *expected, struct manifest *sent);
/* Evaluates the reply of task.files or task.output for the files or the result data of a task. */
int fetch_check_reply(const char *id, json_t *reply);
