/* SPDX-License-Identifier: Apache-2.0 */
/*
 * describe.h: converts tasks and schedules to the mappings of zkq-yaml(5); the inverse of cli/define/mapping.h. Sent
 * files have no path yet, so the FILE_MEMBERS of a task or job become the object "files" in its mapping.
 */
#pragma once

#include "base/members.h"
#include "files/manifest.h"

/* The members of a task that carry its files. */
#define FILE_MEMBERS "files_base64 files_digest inputs"
/* Has the exported files. The name of a schedule comes from the cluster, so it must not choose a user's directory. */
#define EXPORT_DIRECTORY "schedules.d"
/* The name of an exported file that holds a large standard input. */
#define STDIN_FILE "standard-input"

/* Returns the new mapping of a valid schedule record. Records with the same meaning give equal mappings. */
json_t *describe_schedule(const char *name, const json_t *record);
/* The same for a valid item of schedule.list, including its pause. Inherited variables have only their names. */
json_t *describe_listed_schedule(const json_t *item);
/*
 * Returns such an item as the text of "zkq cron export", which the caller frees. Sent files are only named, those in
 * the file store by the name of their input. If the budget is exhausted, names are missing.
 */
char *describe_as_yaml(const json_t *item, struct manifest_budget budget);
/* Returns whether the first member of a numbered stage is within ranges such as "1,5-9", which may be NULL. */
bool describe_is_among(const json_t *stage, const char *ranges);
/* Lists the top-level files of an array of paths in "send", unless there is only the script. */
void describe_sent(json_t *mapping, const json_t *names);

/* stage is NULL for the schedule itself, and otherwise the position of a stage. Returns 0 to continue. */
typedef int describe_files_fn(json_t *mapping, const char *stage, const json_t *files, void *context);
/*
 * Removes "files" from the mapping of a schedule and then from those of its stages, and passes each to visit. A job is
 * also visited if only its stages have files. Returns the first result other than 0.
 */
int describe_each_files(json_t *mapping, describe_files_fn *visit, void *context);
/*
 * Gives the tasks in the record of a schedule, which must not be shared, the fields that keep their behavior in a file:
 * those of its member "old_defaults", and "cwd" for a task that is no stage.
 */
void describe_apply_old_defaults(json_t *record);
