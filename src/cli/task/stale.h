/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stale.h: finds corrections of a retry that affect a stage whose result the retry would keep.
 */
#pragma once

#include "base/members.h"

/*
 * request is a request for task.retry with its corrections, whose files are those of files_take_checksums(). items are
 * those of a dry run without the corrections. Both are borrowed. Returns 0, or the exit code after printing an error.
 */
int stale_check(json_t *request, const json_t *items);
