/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left.h: in a transfer (transfer.h), finds the files that a task has left in its scratch directory.
 */
#pragma once

#include "workerd/common/transfer_protocol.h"

/*
 * Counts the regular files below directory that are not empty, in a report that is zeroed. A directory that cannot be
 * searched counts as a file. The path script, which may be "", the files in given, which is sorted and may be empty,
 * and whatever the NULL-terminated patterns exclude are ignored. If there are files, this removes the ignored ones, so
 * that only the others are kept. Blocks on the disk.
 */
void left_find(const char *directory, const char *script, const struct manifest *given, char *const *excluded,
    struct left_report *report);
/*
 * Likewise, but ignores everything outside the subdirectory LEFT_BY_CALLS. The names are relative to that. First moves
 * the files there that are newer than VALUES_OF_CALLS, unless one of the NULL-terminated lists of patterns covers them.
 * If one cannot be moved, reports only such files, and removes nothing.
 */
void left_find_of_calls(const char *directory, char *const *returned, char *const *excluded,
    struct left_report *report);
