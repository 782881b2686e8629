/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stage_progress.h: shows the stages of a running pipeline on standard error: on a terminal as a table below the
 * output, and otherwise as a line when a stage starts or ends. Without a pipeline, the functions do nothing.
 */
#pragma once

#include "cli/common/task_view.h"

/*
 * stages is the result of ids_read_stages(), and stays borrowed until stage_progress_end(). For a retry, the keys of
 * repeated are the numbers of the members that run again; otherwise it may be NULL. Returns whether a table is shown.
 */
bool stage_progress_begin(const json_t *stages, json_t *repeated);
/* Returns whether a call of stage_progress_set_running() could change what is shown. */
bool stage_progress_needs_running(void);
/* Replaces the running members by this array of task objects. */
void stage_progress_set_running(const json_t *members);
/* Reports the start of the stage of an ended member, if it has run unnoticed. Call this before showing its output. */
void stage_progress_note_start(const json_t *member);
/* Counts a member that has ended. */
void stage_progress_add_result(const json_t *member);
/* Returns whether the member is the only one that its stage runs, and has not been counted as ended. */
bool stage_progress_is_single(const json_t *member);
/* Returns a new string of at most width columns. Long names often differ only at their ends, so the middle is cut. */
char *stage_progress_shorten(const char *name, int width);
/* Draws the table, if there is one, below an array of unfinished lines of output. */
void stage_progress_draw(const json_t *unfinished);
/* Removes the table. Call this before printing anything else. It is async-signal-safe. */
void stage_progress_erase(void);
/* Prints the table for good, with all stages, and forgets the pipeline. */
void stage_progress_end(void);
