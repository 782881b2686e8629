/* SPDX-License-Identifier: Apache-2.0 */
/*
 * permit.h: what the user's command line permits a result to do.
 *
 * The patterns of a task may come from a file or from the cluster. Only the arguments of --return on the command line,
 * the named patterns, permit protected files (confine_is_protected()) and writing through a link, and only the user's
 * own submission permits deletions. A later command that follows a retry or a schedule has the same permissions if it
 * runs in the same directory, because a file beside that of "last" records them. The record also permits a retry to
 * compare the checksums of the submitted scripts that are outside that directory.
 */
#pragma once

#include "base/members.h"

/* Sets the named patterns to an array, which may be NULL, of the arguments of --return on the command line. */
void permit_name(const json_t *patterns);
/* Returns whether a task, or a job in any form, has patterns of files to return. */
bool permit_is_needed(const json_t *definition);
/* Returns the named patterns as a borrowed array, which may be NULL. */
const json_t *permit_get_named(void);
/*
 * Records the named patterns for a definition that this process has submitted. key is the id of a task or job, or the
 * text of a stored definition. Errors are ignored, because a later command then refuses more.
 */
void permit_save(const char *key);
/* Returns whether the key was recorded in this directory. Its patterns replace those of an earlier call. */
bool permit_load(const char *key);
/* These two use the stored task or job of a schedule as the key. */
void permit_save_schedule(const json_t *schedule);
bool permit_load_schedule(const json_t *schedule);
