/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reread.h: records in the lineage of a task or job where its definition comes from, and reads it from there again for
 * a retry. "old" is an item of a dry run of task.retry without corrections. Its lineage is not trusted.
 */
#pragma once

#include "cli/submit/definition.h"

/* Sets "lineage" in the job or the merged task of a definition that has been built. A plain command gets none. */
void reread_record(const struct definition *definition);
/* Returns whether the command line has submitted the old task or job, and has recorded its origin. */
bool reread_is_possible(const json_t *old);
/* Returns whether the task was submitted from a local pipeline file or script. */
bool reread_has_sources(const json_t *old);
/*
 * Warns about the pipeline and the scripts whose local copies now have other checksums. Returns whether there are any.
 */
bool reread_warn_if_changed(const json_t *old);
/*
 * Builds the definition from the old origin, if there is one, and the options of the running command. Sets *whole to a
 * new task or job for task.retry. Returns 0, or the exit code after printing an error. The caller frees the definition.
 */
int reread_build(const json_t *old, struct definition *definition, json_t **whole);
