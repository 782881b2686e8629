/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.h: delivers the output of one attempt, from its worker, the store, or the tail in the result.
 */
#pragma once

#include "lib/methods/output/state.h"

/* Directs output->fetch, whose connection must be closed, to an attempt. worker is "" if it is unknown. */
void output_select_attempt(struct output *output, const char *worker, int attempt);
/* Makes one request, and reads the response until it ends, breaks or is obsolete. Returns fetch_is_complete(). */
bool output_download(struct output *output);
/* Downloads output->items.file of an ended task. Returns whether it has the expected size. */
bool output_download_file(struct output *output, const char *worker, uint64_t size);
/* Delivers the rest of an attempt whose sizes no result records. worker is NULL if it is unknown. */
enum output_source output_read_attempt(struct output *output, const char *worker, int attempt);
/* Delivers the rest of the last attempt of a task that has ended. */
enum output_source output_read_last_attempt(struct output *output);
/* Reads the task, and delivers what its wanted attempt has written so far. */
enum output_source output_read_present(struct output *output);
