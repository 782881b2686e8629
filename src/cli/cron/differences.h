/* SPDX-License-Identifier: Apache-2.0 */
/*
 * differences.h: what applying a file would change in one schedule of cron_queue.
 */
#pragma once

#include "base/members.h"

/*
 * Appends {"field", "old", "new"} to differences for each field or file in which two records differ. A side that lacks
 * it is omitted. stored is NULL for a new or invalid schedule. The files of wanted must be those of
 * files_take_checksums(), which this function takes. Calls methods. Returns 0, or the exit code after printing an
 * error.
 */
int differences_list(const char *name, const json_t *stored, const json_t *wanted, json_t *differences);
/*
 * Sets *checksums to the result of files_take_checksums() after it has got the files of a record, which may be NULL.
 * Calls methods. Returns 0, or the exit code after printing an error.
 */
int differences_read_checksums(const char *name, const json_t *stored, json_t **checksums);
