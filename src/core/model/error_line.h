/* SPDX-License-Identifier: Apache-2.0 */
/*
 * error_line.h: the one line that explains why an attempt or a task failed.
 *
 * The line is chosen when the result or the retry record is written. Lines with the same pattern count as one cause.
 */
#pragma once

#include "core/model/record.h"
#include "core/util/arena.h"

/*
 * Returns the error line for a failure, in arena: the reason that zkq knows, or else the last line of outcome->tail
 * that names an error, the last line of any kind, or the exit status. The line is UTF-8 without control characters, is
 * never empty, and has at most ERROR_LINE_MAX bytes. The name of the worker,
 * which may be NULL, is removed from a reason.
 */
const char *error_line_find(struct arena *arena, const struct outcome *outcome, const char *worker);
/*
 * Returns the error line stored in the result or, if there is none, computes one in arena. Returns NULL for a job, and
 * for a task that has not failed.
 */
const char *result_error_line(struct arena *arena, const struct rec_result *result);
/* Returns the error line of an earlier attempt; NULL unless the attempt has failed or was lost with its worker. */
const char *attempt_error_line(const struct rec_attempt *attempt);

/* Buffer size for a pattern. In the worst case, each byte of the line becomes a three-byte ellipsis. */
#define ERROR_PATTERN_SIZE (3 * ERROR_LINE_MAX + 1)

/*
 * Copies the line to pattern with an ellipsis in place of each number, file name and id, so that similar errors
 * compare equal. The line is first truncated to ERROR_LINE_MAX bytes.
 */
void error_line_pattern(const char *line, char pattern[ERROR_PATTERN_SIZE]);
