/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h: adapts a request that came over HTTP before libzkq gets it.
 */
#pragma once

#include "web/draft.h"

/*
 * Packs the scripts and files of the tasks in draft->request, and applies the restrictions of HTTP clients. Runs in the
 * thread of the draft. Returns false after draft_fail().
 */
bool request_prepare(struct draft *draft);
/* Validates a tar archive, and makes a copy of it the files of the task. Runs and returns as request_prepare() does. */
bool request_set_archive(struct draft *draft, json_t *task, const char *data, size_t len);
/* Returns a new object with the merged "defaults" and "options" of a job or a request, or NULL if they are too many. */
json_t *request_merge_defaults(const json_t *holder);
