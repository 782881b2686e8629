/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selector.h: tasks chosen by queue, name and state, for commands that take many.
 */
#pragma once

#include "cli/common/call.h"

#define SELECTOR_TEXT 256
#define SELECTOR_STATES 16

/* What the options say; NULL = any. */
extern struct choice {
	const char *queue, *name, *states;
	const char *worker, *since, *until;
	const char *user; /* the submitter, "anna" or "anna@desk3" */
	/* Set by a command for which it is a success that no task is in the chosen queue or states. */
	bool may_be_empty;
	bool skip_retried; /* without ids: leave out ended tasks that a retry has replaced */
} choice;

/* The options that select tasks, as rows of the table of a command. */
/* clang-format off */
#define SELECTOR_ROW(LETTER, NAME, ARGUMENT, MEMBER, HELP) \
	{ .letter = LETTER, .name = NAME, .argument = ARGUMENT, .kind = OPTION_TEXT, .into = &choice.MEMBER, \
	    .once = true, .help = HELP }
#define SELECTOR_ROWS \
	SELECTOR_ROW('Q', "queue", "NAME", queue, "tasks of this queue"), \
	SELECTOR_ROW(0, "name", "PATTERN", name, "tasks with this name: 'sim-*'"), \
	SELECTOR_ROW('s', "state", "STATE[,...]", states, "tasks in these states: waiting, running, done, ..."), \
	SELECTOR_ROW('W', "worker", "NAME", worker, "tasks that this worker has or had"), \
	SELECTOR_ROW('u', "user", "NAME", user, "tasks that this user submitted"), \
	SELECTOR_ROW(0, "since", "TIME", since, "tasks since this time: 1h, yesterday, 08:30"), \
	SELECTOR_ROW(0, "until", "TIME", until, "tasks before this time")
/* clang-format on */

/*
 * Adds the selector to a request: the options, and the operands as "ids". operands is NULL-terminated, or NULL. "last"
 * stands for the task that was submitted last, and "-" for the ids on standard input. Returns 0, or the exit code after
 * printing an error.
 */
int selector_request(char **operands, json_t *request);
/* Returns whether one of the options was given. */
bool selector_has_filter(void);
/* Prints the usage error for a command line that selects nothing, and returns the exit code. */
int selector_missing(void);
/* Prints the message for an item that has the member "error", and returns its exit code. */
int selector_report_item(const json_t *item);

/* all live states; those of tasks that no worker has; NULL ends them */
extern const char *const choice_live[], *const choice_waiting[];

/* Validates the options and resolves aliases of states. Returns 0, or the exit code after printing an error. */
int selector_check(void);
/* Whether the options name one of these states. */
bool selector_names(const char *const *states);
/* Puts the options into what zkq_list() is asked for; text and words hold what it points to. */
void selector_fill(struct zkq_list_options *options, char text[SELECTOR_TEXT], const char *words[SELECTOR_STATES + 1]);
/* Whether the options choose this one. */
bool selector_matches(const struct zkq_info *info);
/*
 * Opens a handle and takes the tasks that operands name, as far as the options choose them. Without operands all that
 * the options choose; usual says what else they are like when no states are given; operands NULL: also without options.
 * Returns 0, or the exit code after having said what is wrong. It is an error if no task matches, unless operands is
 * NULL or choice.may_be_empty is set; a name that matches nothing is always an error, because it may be mistyped.
 */
int selector_open(char **operands, const struct zkq_list_options *usual, struct zkq **handle, struct ids *ids);
/* How many of the tasks that selector_open() has chosen without ids are on a worker. */
int selector_running(void);
/* As cli_fail_error(); ZKQ_ENOQUEUE is about the queue that was chosen. */
int selector_fail(struct zkq *handle, int error);
