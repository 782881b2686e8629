/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.h: makes the task or job of a request from the command line, or from the layers (layer.h) of a schedule in
 * YAML. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/define/job_input.h"
#include "cli/define/origin.h"

/* The fields in which options have their standard input. */
#define STDIN_FIELDS "stdin stdin_base64 inputs"

struct definition {
	/* Set by the caller: */
	struct origin stored; /* of an earlier definition, which the command line corrects; zeros = none */
	const char *queue;    /* receives large files; NULL = task_options_queue(), which a YAML file can choose */
	bool dry_run;         /* upload nothing */
	bool partial;         /* the options change an existing task or job, and need no command */
	bool is_schedule;     /* do not name the job after its file, and make no job of a single task */
	bool pass_stdin;      /* send a file or pipe on standard input, unless an option gives the input */

	struct layer *given; /* the command line, set by definition_begin() */

	/* The results. "task" and "options" are fields for zkq_merge(). */
	json_t *task, *job;     /* one of the two, without the options */
	json_t *options;        /* the stored options and those of the command line */
	json_t *changes;        /* those of the command line alone, without the contents of files */
	json_t *variables;      /* of --env-file, or NULL */
	json_t *merged;         /* the task with the options, or what all tasks of the job have in common */
	json_t *origin;         /* the members of struct origin, to make it again; NULL if a path is not UTF-8 */
	char *script;           /* the path of the script of a single task or array, or NULL */
	bool uses_stored_paths; /* "stored" has chosen local files */
	bool has_piped_stdin;   /* pass_stdin has taken effect */

	/* For definition_report(): */
	struct stack stack;   /* of the task or job */
	struct stack *stages; /* the stack of each stage of a pipeline, or NULL */
	size_t stage_count;
	json_t *file; /* owns the argument of --file, to which input refers; may be NULL */
	struct job_input input;
};

/*
 * Makes a definition from the options of the running command and its NULL-terminated operands. This checks only the
 * syntax; the methods validate the result. The "tasks" of a job are empty if its input is. May start the confinement of
 * local_files.h. The variables of --env-file become "override_env" in the options.
 */
void definition_build(struct definition *definition, char **operands);
/*
 * The two halves of definition_build(). A YAML file can choose the queue, so task_options_queue() is certain only after
 * the first. Between them, the caller can look up an earlier definition there, and set "stored" and "queue".
 */
void definition_begin(struct definition *definition, char **operands);
void definition_finish(struct definition *definition);
/*
 * Makes a definition from a stack whose files have been read (task_options_read_files()). Its last layer takes the
 * place of the options, and the first weak_count layers yield to the directives of a single task.
 */
void definition_from_stack(struct definition *definition, const struct stack *stack, size_t weak_count);
/* Returns a copy of "options" or "merged" without what comes from stored.fields, for a method that has those. */
json_t *definition_omit_stored(const struct definition *definition, json_t *fields);
/* Returns a new value for declared_add(), with what the command line and the local files have contributed. */
json_t *definition_list_own(const struct definition *definition);
/* Returns the new job with one object of "defaults", and with the stages as they will run, to inspect its fields. */
json_t *definition_view_job(const struct definition *definition);
/* Prints a method's error reply about the definition, with the option or line at fault. Returns the exit code. */
int definition_report(const struct definition *definition, json_t *reply);
void definition_free(struct definition *definition);
