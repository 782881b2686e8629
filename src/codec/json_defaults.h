/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_defaults.h: the defaults of tasks that were stored before version 2.0.
 *
 * Every newer task with a command has the member "defaults" in its lineage. A task without it has the old defaults,
 * which equal these explicit values: "orphans" is "kill", a shell text begins with "#!/bin/sh", and a stage without
 * files has the cwd "~". The mark is in the lineage because no fingerprint or digest covers that field, and because
 * version 1.2 keeps it when it expands an array, whose signatures therefore stay valid.
 *
 * The functions never modify a value within a task, which may be shared. Any thread may call them.
 */
#pragma once

#include "codec/json.h"

/* Returns whether the JSON of a stored task has a command and the old defaults. task may be NULL. */
bool task_has_old_defaults(const struct json_t *task);
/* Returns whether a stage of a numbered job has them. job may be NULL. */
bool job_has_old_defaults(const struct json_t *job);
/* Adds or removes the mark of the present defaults. A lineage that is not an object stays, and is invalid. */
void task_set_old_defaults(struct json_t *task, bool is_old);
/* Returns the text of a valid task with the mark, if there is room for that, in arena, and updates *len. */
const char *task_mark_text(struct arena *arena, const char *text, size_t *len);
/*
 * Returns a new object with the fields that state the old defaults of a task explicitly. It is empty if the task is
 * invalid or has the present defaults. job is the numbered job of a stage, or NULL.
 */
struct json_t *task_list_old_defaults(const struct json_t *task, const struct json_t *job);
/*
 * Adds "old_defaults" to the JSON of a schedule that has them: an array with task_list_old_defaults() of its task or of
 * each stage. The tasks stay as they are, because clients identify a schedule by their hash. record may be NULL.
 */
void task_add_old_defaults_of_schedule(struct json_t *record);
