/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_text.h: converts shell text, and text with variables, between YAML and the JSON of a task. See SHELL TEXT and
 * VARIABLES in zkq-task(5).
 */
#pragma once

#include "base/members.h"

/* In these fields, a dollar sign has no meaning for zkq. */
#define LITERAL_FIELDS "shell on-fail on-done on-end description stdin-text json ignore-directives colsep pause-reason"

/*
 * Converts text from YAML for a field of task: $NAME and ${NAME} become references, which the worker expands, and $$
 * becomes a dollar sign. Sets the task's field "expand_variables" if the result needs it. Returns a string that the
 * caller frees, or NULL with a static message in *why.
 */
char *task_text_from_yaml(json_t *task, const char *text, const char **why);
/* Returns a new copy of a value, with the reverse conversion of each string in it. task has the value, or is NULL. */
json_t *task_value_to_yaml(const json_t *task, json_t *value);
/* Returns whether text from YAML contains $NAME or ${NAME. */
bool task_text_has_variable(const char *text);
/* Returns whether text from YAML contains "$(", with which a shell would run a command. */
bool task_text_has_substitution(const char *text);
/* Returns a shell text that runs an array of commands, and stops at the first that fails. The caller frees it. */
char *task_text_join_commands(const json_t *commands);
