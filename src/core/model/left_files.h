/* SPDX-License-Identifier: Apache-2.0 */
/*
 * left_files.h: what is recorded about the files that a successful task has left in its scratch directory, although it
 * has named no files, or that calls of the Python executor have left. See "Left files" in PROTOCOL.md.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/node.h"
#include "core/util/arena.h"

#define LEFT_NAMES_MAX 5
#define LEFT_NAME_SIZE 128  /* a longer name is truncated */
#define LEFT_UNSEARCHED "." /* the only name if the scratch directory could not be searched */
/* The directory in the scratch directory in which the Python executor collects the files that its calls have left. */
#define LEFT_BY_CALLS ".zkq-left"
#define VALUES_OF_CALLS "zkq-values" /* its mtime is the start of the last search by the executor */

/* A part of a result. The strings are borrowed UTF-8. */
struct left_files {
	int64_t count;                     /* 0 = unknown, which happens only for a job */
	const char *names[LEFT_NAMES_MAX]; /* the first in alphabetical order; the unused ones are NULL */
	const char *directory;             /* where the worker keeps the files; NULL = it has not kept them */
	int64_t keep_ms;                   /* with directory: for how long at most */
	/* These select the remedies: */
	const char *stage; /* the label of the task, "" for a stage without one, or NULL if it is no stage */
	bool is_script, is_call, has_cwd;
	/* In the result of a job, all the above is about the first of the members that have left files. */
	int members;
	const char *member, *worker; /* its id and its worker; each may be NULL */
};

/* The latest task of a queue, or run of a schedule, that has left files. */
struct left_note {
	struct task_id id;
	int64_t at_ms; /* when it ended; 0 = there is none */
};

/* Returns a deep copy in arena, or NULL if left is NULL. */
struct left_files *left_files_copy(struct arena *arena, const struct left_files *left);
/* Returns the total length of the strings. */
size_t left_files_text_bytes(const struct left_files *left);
