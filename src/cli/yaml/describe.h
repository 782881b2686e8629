/* SPDX-License-Identifier: Apache-2.0 */
/*
 * describe.h: converts tasks and schedules to the mappings of zkq-yaml(5); the inverse of mapping.h. Sent files have
 * no path yet, so the FILE_MEMBERS of a task or job become the object "files" in its mapping.
 */
#pragma once

#include "base/members.h"

/* The members of a task that carry its files. */
#define FILE_MEMBERS "files_base64 files_digest inputs"

/* Returns the new mapping of a valid schedule record. Records with the same meaning give equal mappings. */
json_t *describe_schedule(const char *name, const json_t *record);

/* stage is NULL for the schedule itself, and otherwise the position of a stage. Returns 0 to continue. */
typedef int describe_files_fn(json_t *mapping, const char *stage, const json_t *files, void *context);
/*
 * Removes "files" from the mapping of a schedule and then from those of its stages, and passes each to visit. A job is
 * also visited if only its stages have files. Returns the first result other than 0.
 */
int describe_each_files(json_t *mapping, describe_files_fn *visit, void *context);
