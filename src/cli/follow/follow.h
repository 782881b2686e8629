/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow.h: waits for tasks, shows their output, and reports how they ended.
 */
#pragma once

#include "cli/common/task_view.h"

struct follow_options {
	bool output;     /* show the output, and download the returned files, as in zkq run and with --follow */
	bool owner;      /* SIGINT, SIGTERM and a broken pipe cancel the task; otherwise they end only this process */
	bool tag;        /* start each line of a job's output with the member's item */
	bool keep_order; /* show the members of a job in the order of their numbers */
	/* If this process has not made the definition: an object with it as "task" or "job", and its queue. */
	const json_t *stored;
	const char *queue;
	const char *retry_of; /* the id of the task or job that it continues, or NULL */
	bool is_foreign;      /* as in struct write_back */
	bool existed;         /* an idempotency key has led to an earlier task or job, whose result may have expired */
};

/* The option --follow of the commands that create tasks. FLAG is a bool. */
#define FOLLOW_ROW(FLAG) \
	{ \
		.letter = 'f', .name = "follow", .kind = OPTION_FLAG, .into = &(FLAG), \
		.help = "like zkq run: wait, show the output, and download the returned files; Ctrl-C cancels nothing" \
	}

/* Prints the id of a new task or job: on standard error if its output will be shown, otherwise on standard output. */
void follow_print_id(const char *id, bool output);
/*
 * Waits for the task, and returns its exit code, 124 after --timeout, or 125 if zkq fails or the output is incomplete.
 * task is the definition that this process has submitted, or NULL.
 *
 * If a cancel takes longer than the task's kill grace plus the timeout for replies, the process exits.
 */
int follow_task(const char *id, const json_t *task, const struct follow_options *options);
/* Returns whether following has failed, timed out or been interrupted. No further task can be followed then. */
bool follow_has_stopped(void);
/*
 * Prints why these tasks or jobs wait or cannot start, if the command still waits after a few seconds, and again for
 * each new reason. With --quiet or has_progress_line, prints only reasons that do not end by themselves, such as
 * NoMatch. ids is an array of a few complete ids; the function keeps a reference.
 */
void follow_waiting(json_t *ids, bool has_progress_line);
/*
 * Call with the "progress" of each item of task.wait. If no member of that job is running, the check of
 * follow_waiting() starts again, so that a job also reports why it does not continue.
 */
void follow_job_progress(const json_t *progress);

/*
 * Call before submitting a "task" or "job" that Ctrl-C is to cancel. SIGINT and SIGTERM then wait for follow_begin(),
 * which knows the id. The process exits on a second signal, or if the submission takes more than a moment.
 */
void follow_defer_signals(const char *noun);

/* The following functions are the steps of follow_task(), exported for jobs. */

/* Installs the signal handlers. noun is "task" or "job", and must stay valid. */
void follow_begin(const char *id, const char *noun, const struct follow_options *options, const json_t *task);
/*
 * If the definition, which may be NULL, or the stored one returns files, prints the problems of the file store until
 * follow_end(). A task that cannot upload its files counts as running, so its state does not show why it takes so long.
 */
void follow_watch_store(const json_t *definition);
/* For work after the end of the job: the first signal then only sets follow_interrupted(). */
void follow_record_signals(void);
/* If standard output has lost its reader, cancels the task or job as its owner, and otherwise exits. */
void follow_check_reader(void);
/* Returns the signal that caused the task or job to be cancelled, or 0. */
int follow_interrupted(void);
/* Evaluates the error and the reply of the method that waited. Returns 0, or the exit code after printing the error. */
int follow_end(int error, json_t *reply);

/* The following functions print messages about an ended task on standard error. */

/* Prints the task's id, name, state, outcome and last line of output. */
void follow_report_failure(const json_t *task);
/*
 * Prints why the task has no exit code of its own or was stopped; with --verbose, prints any outcome. With --quiet,
 * prints only failures that the user could not explain otherwise.
 */
void follow_report_end(const json_t *task);
/* Prints how to get the files of a task that has not succeeded, unless --quiet is given. */
void follow_report_unwritten(const json_t *task);
/* Warns, even with --quiet, if processes of the task, or of members of the job, were killed as orphans. */
void follow_warn_of_orphans(const json_t *task);
/* reply is that of task.output. */
void follow_warn_of_missed_attempts(const char *id, const json_t *reply);
