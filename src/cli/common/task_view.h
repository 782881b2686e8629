/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_view.h: presents a task object, as the methods task.get, task.list and task.wait return it.
 */
#pragma once

#include "cli/common/call.h"

/* The buffer size for texts about a task. It is large because the reason of a task can contain paths. */
#define TASK_TEXT_SIZE 768
#define TASK_ID_SIZE (ZKQ_ID_SIZE + 144) /* has room for the longest name of a stage, and an index */
#define TASK_COLUMNS 32
#define SCHEDULED_COLUMN 4
#define AGE_COLUMN 6
#define ENDED_COLUMN 7
/* The totals of a larger job take more than a few seconds. */
#define TOTALS_MAX 50000

/* The ANSI color codes (SGR numbers) of states. */
enum {
	SGR_NONE = 0,
	SGR_RED = 31,
	SGR_GREEN = 32,
	SGR_YELLOW = 33,
	SGR_CYAN = 36,
};

extern const struct table_column task_columns[TASK_COLUMNS];

/* Returns the id to display for a task or an item about one: "JOB[17]" for a member whose job is known. */
const char *task_label_id(const json_t *task, char buffer[TASK_ID_SIZE]);
/* task_label_id() with a buffer that is valid until the end of the enclosing block. */
#define TASK_ID(task) task_label_id(task, (char[TASK_ID_SIZE]){ 0 })
bool task_has_ended(const json_t *task);
/* Returns whether the task ended in a way that no user asked for: not done, cancelled or skipped. */
bool task_has_failed(const json_t *task);
/* Describes how the task ended or why it waits: "exit 2", "signal 9 (Killed)", "exit 143, time limit". */
const char *task_outcome(const json_t *task, char buffer[TASK_TEXT_SIZE]);
/* Returns why the task waits or how it ended, as task_format_reason() does; NULL if it has no reason. */
const char *task_reason(const json_t *task, char buffer[TASK_TEXT_SIZE]);
/* Returns the sentence, which may be NULL. With --verbose, returns buffer, in which the code follows the sentence. */
const char *task_format_reason(const char *sentence, const char *code, char buffer[TASK_TEXT_SIZE]);
/* Describes the members of a job: "310 of 2000 done, 8 running, 2 failed, 1680 waiting". "" for any other task. */
const char *task_member_counts(const json_t *task, char buffer[TASK_TEXT_SIZE]);
/* Returns the state in upper case. */
const char *task_state_title(const json_t *task, char buffer[32]);
/* Returns the ANSI color code (SGR number) for the task's state, or 0 for no color. */
int task_color(const json_t *task);
/* Returns the last line of the output, escaped for a terminal, or "". The caller frees it. */
char *task_last_line(const json_t *task);
/* Prints a warning, even with --quiet, if the task is a member that was given up, or a job that has such members. */
void task_warn_of_given_up(const json_t *task);
/* Prints a summary on one line of standard output. */
void task_print_line(const json_t *task);
/* Returns the time from the submission to the start of the first attempt, or -1 if either is unknown. */
int64_t task_wait_ms(const json_t *task);
/* cells has a text or NULL for each of task_columns, and is valid only during the call. */
typedef void task_cells_fn(void *context, const char *const *cells);
/* Formats the cells of a task, and passes them to use. */
void task_format_cells(const json_t *task, task_cells_fn *use, void *context);
/* Adds a row to a table of task_columns. */
void task_add_row(struct table *table, const json_t *task);

/* Format a time in milliseconds since 1970: as "2026-11-20 08:31:02" (see --utc), or as its age, "5m". */
const char *cli_format_time(int64_t wall_ms, char buffer[32]);
const char *cli_format_age(int64_t wall_ms, char buffer[32]);
/* Returns whether the exit code says that the command was not found or is not executable. */
bool task_was_not_executed(const json_t *task);
/*
 * Returns whether the failure must be reported even with --quiet, because the task could not start, or because zkq and
 * not the command has decided that it failed. A cancellation or time limit does not count: the user has asked for it.
 */
bool task_must_explain(const json_t *task);
/* Returns the stored date of a task or event with its time of day, such as "2026-12-24 02:30", or NULL. */
const char *task_format_date(const json_t *task, char buffer[32]);
/* Returns a new text such as "load for 2026-12-24 02:30". unnamed replaces a missing name; NULL gives NULL. */
char *task_name_with_date(const json_t *task, const char *unnamed);
