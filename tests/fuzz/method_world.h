/* SPDX-License-Identifier: Apache-2.0 */
/*
 * method_world.h: the cluster on which fuzz_method.c calls methods. It has the queues "default" and "render", the
 * worker "w1", the schedules "nightly" (a task) and "etl" (a job), and a store that accepts a piece under any name.
 * Requests can use these names:
 *
 *     @waiting, @running, @done, @failed    the ids of tasks
 *     @job, @ended                          the ids of a live and of a failed pipeline, with the stages a and b
 *     @last                                 the latest id in a reply
 *     @0, @1, @2                            names for pieces
 */
#pragma once

#include <jansson.h>

/* Builds the cluster, unless it exists and no call has changed it. */
void world_prepare(void);
/* Sets @last, unless text is NULL or is not an id. */
void world_note_id(const char *text);
/* Returns the request as text in which the names above are replaced. The caller frees it. */
char *world_format_request(const json_t *request);
