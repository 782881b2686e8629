/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_options.h: the options that describe a task, shared by submit, run and cron. Functions that return an int return
 * 0, or the exit code after printing an error.
 */
#pragma once

#include "cli/common/call.h"

extern const struct option_row task_options[];
extern const struct option_row task_starts[]; /* the options that control when a single task starts */
/* Former names, and the options of other tools. Commands without task_starts skip the first TASK_START_HINTS. */
extern const struct option_hint task_hints[];
#define TASK_START_HINTS 3

/* How a task from a YAML file differs from one on the command line. */
struct task_source {
	const json_t *labels; /* for a stage, the array of the labels in its pipeline; otherwise NULL */
	bool ignore_directives, needs_no_command;
	struct script *script; /* Set to the loaded script, or NULL. The caller sends it and the other files. */
};

/* Forgets the previous task. The next one comes from a YAML file, unless the borrowed source is NULL. */
void task_options_set_source(struct task_source *source);
/* Returns the first option that sets a member of a task's JSON, or NULL. */
const struct option_row *task_options_find_field(const char *key);
/* Returns the member of a task's JSON that an option sets, or NULL. */
const char *task_options_field_of(const char *option);
/* Selects the queue that a file names, unless name is NULL or --queue was given. name must stay valid. */
int task_options_default_queue(const char *name);
/*
 * Loads the local script that --script or the first of the NULL-terminated operands names, and applies its "#ZKQ"
 * lines. Call this before using any option.
 */
int task_options_load_script(char **operands);
/* Adds the local scripts that the tasks of --file run to the files of the job's defaults. */
int task_options_send_line_scripts(json_t *defaults, json_t *tasks);
/* Returns whether the loaded script has "#ZKQ" lines. */
bool task_options_script_has_options(void);
/* Returns the path of the script that is sent with the task, or NULL. */
const char *task_options_sent_script(void);
/* Returns the queue from --queue, $ZKQ_QUEUE, the configuration or the only access key, or else "default". */
const char *task_options_queue(void);
/* Returns the name of an option that reads standard input, or NULL. */
const char *task_options_reads_stdin(void);
/* Returns the name of the first given option that describes a task, other than --queue, or NULL. */
const char *task_options_used(void);
/*
 * Adds the options and the command to task, a JSON object as in zkq-task(5). operands is NULL-terminated. This checks
 * only the syntax of the options; the methods validate the task.
 */
int task_options_make(char **operands, json_t *task);
/* Declares that the command line changes an existing task or job, and so needs no command. */
void task_options_allow_no_command(void);
/* Like task_options_make() without operands, for the changes to an existing task, which need no command. */
int task_options_make_changes(json_t *task);
/*
 * With --here, adds PATH and the other variables that locate installed software to those tasks that have no image. Call
 * this after reading the lines of --file into the array tasks; otherwise task_options_make() does it.
 */
void task_options_add_software(json_t *defaults, json_t *tasks);
/* Resolves the relative output files of a line of --file or --stream like those of --stdout. defaults may be NULL. */
int task_resolve_line_output(json_t *task, const json_t *defaults);
/* Adds arguments of --env to the member "env". */
int task_add_variables(json_t *task, const struct option_list *variables);
/* Sets the command of a task. argv is NULL-terminated, and may hold any bytes. */
void task_set_command(json_t *task, const char *const *argv);
void task_set_input(json_t *task, const char *data, size_t len);
/* Makes a file or pipe on standard input the input of the task, unless --stdin was given. */
int task_options_pass_stdin(json_t *task);
/* Unless --stdin was given, warns about an unread file on standard input and, if pipes is set, about a pipe. */
void task_options_warn_unsent_input(bool pipes);
/* Validates a task without connecting. */
int task_options_check(json_t *task);
/*
 * Prints the error reply of a method that was given a task, and returns the exit code. If the member "field" of the
 * error was set by an option, this is a usage error that names the option.
 */
int task_options_report(json_t *reply);
