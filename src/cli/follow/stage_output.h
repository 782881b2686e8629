/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stage_output.h: prints the output of the members of a pipeline on a terminal, each line with the name of its member.
 * Only complete lines are printed, so the output of several members can arrive at once. A member is a task object.
 */
#pragma once

#include "cli/common/task_view.h"

/* Prints the output of a running member as it is written, unless that already happens for it or for many others. */
void stage_output_follow(const json_t *member, const char *label);
/* Returns whether stage_output_finish() will return a reply for the member. */
bool stage_output_is_followed(const json_t *member);
/* Returns the number of calls that are running to follow members. */
int stage_output_count_calls(void);
/* Prints data of a member that is not followed. stream is 0 for standard output and 1 for standard error. */
void stage_output_write(const json_t *member, const char *label, int stream, const char *data, size_t len);
/*
 * Prints the rest of the output of an ended member. If it was followed, blocks, and returns the new reply of
 * task.output. Otherwise returns NULL.
 */
json_t *stage_output_finish(const json_t *member);
/* Returns a new array of the lines that have no end yet, with their labels and without colors. */
json_t *stage_output_list_unfinished(void);
/* Stops following all members. Blocks. */
void stage_output_end(void);
