/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cli.h: what the commands of zkq share: their descriptions, the common options, the handle, errors and ids.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/options.h"
#include "base/terminal.h"
#include "zkq.h"

struct command {
	const char *name;                 /* "submit", "queue pause" */
	const char *program;              /* begins every message; NULL: "zkq-submit", of the first word of the name */
	const char *about;                /* one line of the list of commands */
	const char *usage;                /* see struct options */
	const char *notes;                /* end of the help: an example; may be NULL */
	const char *manual;               /* NULL: "zkq-submit(1)" */
	const struct option_row *options; /* its own; may be NULL */
	const struct option_row *task_options; /* that describe a task; may be NULL */
	const struct option_row *task_starts;  /* that say when it starts; may be NULL */
	const struct option_row *job_options;  /* that describe a job; may be NULL */
	const struct option_hint *hints;       /* see struct options */
	const struct option_hint *more_hints;  /* see struct options */
	bool runs;                             /* its operands are a command, whose options are not ours */
	bool named;                            /* a name stands before or between its options */
	bool as_task;                          /* exits as a task did, so its own failures are EXIT_OURS */
	/* whether these words ask for that, for when they are wrong otherwise; or NULL */
	bool (*as_task_by)(char **argv);
	const char *operand; /* "queue": it takes the name of one; "": it takes none; NULL: it sees to that itself */
	bool reads;          /* changes nothing: without an answer nothing can have happened */
	bool lists;          /* prints a table, whose columns --output chooses */
	bool local;          /* has no use for the options of the connection */
	bool apart;          /* is a program of its own, which knows its options: this one becomes it */
	int (*run)(int argc, char **argv); /* argv: operands, NULL-terminated; returns the exit code */
};

/* The common options. */
struct settings {
	const char *zk, *root, *auth_file, *config;
	int64_t timeout_ms; /* for an answer */
	bool timeout_given; /* on the command line: then wait, run and submit -w wait no longer for the task */
	int session_ms;     /* session time-out to ask for; 0 = the library's; no option: commands set it */
	bool json, no_header, quiet, verbose, utc;
	const char *fields; /* columns of lists; NULL = as they are */
	enum color_when color;
};
extern struct settings settings;
extern const struct option_row common_options[], connection_options[];

/* Parses argv (argv[0] is not looked at) for command and runs it; returns the exit code. */
int cli_run(const struct command *command, int argc, char **argv);
/*
 * Checks that count words are options that describe a task; where starts the error message. This invalidates the values
 * of all options until cli_prepend_options() is called. Returns 0, or the exit code after printing an error.
 */
int cli_check_task_options(const char *where, const char **words, int count);
/* Parses the command line again, with such words before it. They must stay valid. Returns as above. */
int cli_prepend_options(const struct option_list *words);
void cli_help(const struct command *command);
/* Where zkq lies, and what belongs to it. False when that cannot be found out (errno). */
bool cli_directory(char folder[PATH_MAX]);
/* Finds a program in the variable PATH. */
bool cli_in_path(const char *name, char path[PATH_MAX]);
/* Validates and prints the configuration and the names of the access keys. Returns the exit code. */
int cli_check_configuration(void);
/* "name --option" or "name -o --option", one a line; rows may be NULL. */
void cli_print_options(const char *name, const struct option_row *rows);

/* What a daemon is to be given on its command line to serve the tree that this command looks at: "--zk zk1:2181", and
 * --root when it is not the default. Made harmless; text is CLI_DAEMON_OPTIONS bytes; returns it. */
#define CLI_DAEMON_OPTIONS 1024
const char *cli_daemon_options(char *text);

/* ---- talk and errors, all in the name of the running command ---- */

/* "zkq-submit: ..." on stderr, made harmless. */
void cli_message(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Asks a question on standard error and reads the answer from standard input. Returns true for "y" or "yes". */
bool cli_confirm(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Wrong usage: message and where to find help. */
int cli_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Says the message, prints the error object with --json, returns the code to exit with: code, or EXIT_OURS for a
 * command that exits as a task does. id may be NULL. */
int cli_fail(int code, const char *word, const char *id, bool retry_safe, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
/* From now on no error says that the command may be repeated: tasks were accepted, and would be once more. */
void cli_accepted(void);
bool cli_has_accepted(void);
/* Returns the member "reads" of the running command. */
bool cli_only_reads(void);
/* Returns a new reply with the schema zkq.error/1. id may be NULL. */
struct json_t *cli_error_reply(const char *code, const char *id, bool retry_safe, const char *message);
/* The same for a wait whose time is over: EXIT_WAITED. */
int cli_fail_timeout(const char *id, const char *format, ...) __attribute__((format(printf, 2, 3)));
/*
 * cli_fail() for a file, for what errno says: "cannot open x: ...". code: EXIT_NO_INPUT when it cannot be opened, else
 * EXIT_IO.
 */
int cli_fail_file(int code, const char *what, const char *name);
#define CLI_NO_TASK "no such task, or its result was removed by retention"
/* Advice to append to an error about an unknown id, if the text may be a task name; else "". Static. */
const char *cli_name_hint(const char *text);
/* How a code of our own leaves the process: EXIT_OURS for commands that exit as a task does. */
int cli_own(int code);
/* From here on the command exits as a task does (submit --wait). */
void cli_set_as_task(void);

/* Returns 0, or the exit code after having said that name can be no queue's. NULL is fine. */
int cli_check_queue(const char *name);

/* ---- handle ---- */

/* Calls zkq_open() with the connection options, and returns its error. */
int cli_open_handle(struct zkq **handle);
/* Milliseconds of settings.timeout_ms left since the command began; at least 1. */
int cli_left(void);
/* The first SIGINT, SIGTERM or SIGHUP lets the command finish what it says and does; the next one ends it at once. */
void cli_catch_signals(void (*on_signal)(int number));
int64_t cli_now(void);  /* monotonic milliseconds */
int64_t cli_wall(void); /* milliseconds since 1970 */
