/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cli.h: what all zkq commands share: the command description, common options, error reporting and the libzkq handle.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "base/options.h"
#include "base/table.h"
#include "base/terminal.h"
#include "base/wrap.h"
#include "cli/common/print.h"
#include "zkq.h"

struct command {
	const char *name;                      /* "submit", "queue pause" */
	const char *program;                   /* the prefix of messages; NULL = "zkq " and the first word of name */
	const char *about;                     /* a phrase for the list of commands */
	const char *usage;                     /* see struct options */
	const char *notes;                     /* see struct options */
	const char *examples;                  /* see struct options */
	const char *everyday;                  /* see struct options */
	const char *manual;                    /* NULL = the page named after the first word, such as "zkq-submit(1)" */
	const struct option_row *options;      /* the command's own options; may be NULL */
	const struct option_row *task_options; /* options that describe a task; may be NULL */
	const struct option_row *task_starts;  /* options for the start time and dependencies; may be NULL */
	const struct option_row *job_options;  /* options that describe a job; may be NULL */
	const struct option_hint *hints;       /* see struct options */
	const struct option_hint *more_hints;  /* see struct options */
	bool runs;    /* The operands are the user's command, so option parsing stops at the first one. */
	bool named;   /* The first operand is a name, such as that of a schedule, and options may follow it. */
	bool as_task; /* The command exits with the task's exit code, so its own errors become EXIT_ZKQ_ERROR. */
	/* Predicts as_task from the unparsed arguments, so that usage errors get the right exit code. May be NULL. */
	bool (*as_task_by)(char **argv);
	/* the kind of its single operand, such as "queue"; "" = none; NULL = run() checks the operands */
	const char *operand;
	bool reads; /* The command changes nothing, so after a timeout it is certain that it had no effect. */
	bool local; /* The command has no connection options. */
	bool separate_program; /* The command is a separate program, which zkq executes. */
	/* the columns that --output selects; NULL = the command prints no table */
	const struct table_column *columns;
	int column_count;
	const char *states; /* the states of the tasks that it changes, separated by commas; NULL = it changes none */
	int (*run)(int argc, char **argv); /* Receives the NULL-terminated operands, and returns the exit code. */
};

/* The values of the options that all commands have. */
struct settings {
	const char *zk, *root, *auth_file, *kerberos_service, *kerberos_keytab, *config;
	const char *url, *ca_file; /* while url is used, zk is the same URL without a link key, for messages */
	int64_t timeout_ms;        /* how long to wait for ZooKeeper */
	bool timeout_given;        /* --timeout was given, so it also limits waiting for tasks */
	int session_ms;            /* the session timeout to request, set by commands; 0 = the library's default */
	bool json, no_header, quiet, verbose, utc;
	bool trust_file;    /* see local_files.h */
	const char *fields; /* the argument of --output; NULL = the default columns */
	enum color_when color;
};
extern struct settings settings;
extern const struct option_row common_options[], connection_options[];

/* Makes this the command to which cli_options(), messages and the timeout refer. cli_run() does that itself. */
void cli_set_command(const struct command *command);
/* Parses the options in argv, ignoring argv[0], runs the command, and returns its exit code. */
int cli_run(const struct command *command, int argc, char **argv);
/* Returns the time at which this process began, by the real-time clock of this machine. */
struct timespec cli_get_start_time(void);
/* Returns the words after the name of the running command. */
const struct option_list *cli_command_line(void);
/* Returns the options of the running command. */
const struct options *cli_options(void);
/* Returns whether "--" precedes operands, the NULL-terminated last words of the command line. */
bool cli_has_separator(char *const *operands);
void cli_help(const struct command *command);
/* Writes the directory of the zkq program to directory. Returns false and sets errno on failure. */
bool cli_directory(char directory[PATH_MAX]);
/* Searches $PATH for an executable, and writes its path. Returns false if there is none. */
bool cli_in_path(const char *name, char path[PATH_MAX]);
/* Prints a JSON value on one line. Characters that could affect a terminal are escaped. */
void cli_print_json(const struct json_t *value);

/*
 * Formats the options that a daemon needs in order to use the same cluster as this command, such as "--zk zk1:2181",
 * with control characters escaped. text has room for CLI_DAEMON_OPTIONS bytes, and is returned.
 */
#define CLI_DAEMON_OPTIONS 1024
const char *cli_daemon_options(char *text);

/* ---- messages and errors ---- */

/* Returns the prefix of the running command's messages, such as "zkq run". This is async-signal-safe. */
const char *cli_program(void);
/*
 * Sets the place in a file, such as "p.yaml, line 3", with which messages begin from now on, and returns the previous
 * one. Usage errors then become errors in the data. location is borrowed; NULL stands for the command line.
 */
const char *cli_set_location(const char *location);
/*
 * Prints a line on standard error, with the program name as a prefix and control characters escaped. Here and below, an
 * argument that may propose a command needs print_advice().
 */
void cli_message(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Like cli_message(), unless this function has already printed the same text. */
void cli_message_once(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Asks a question on standard error and reads the answer from standard input. Returns true for "y" or "yes". */
bool cli_confirm(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints a usage error that refers to --help, and returns the exit code. */
int cli_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Like cli_usage(), for the argument of the option with this long name, unless that is NULL. */
int cli_vusage(const char *option, const char *format, va_list list) __attribute__((format(printf, 2, 0)));
/*
 * Prints an error message, and with --json also an error object whose member "code" is word, such as "NotFound". id is
 * the task concerned, or NULL. retry_safe reports whether the command can safely be run again. code is the exit code;
 * returns cli_error_exit_code(code).
 */
int cli_fail(int code, const char *word, const char *id, bool retry_safe, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
/* Records that tasks were accepted. Later errors then have retry_safe false, as a rerun would submit them twice. */
void cli_accepted(void);
bool cli_has_accepted(void);
/* Returns whether the running command changes nothing (its member "reads"). */
bool cli_only_reads(void);
/* Returns the member "states" of the running command. */
const char *cli_changed_states(void);
/* Returns a new reply with the schema zkq.error/1. id may be NULL. */
struct json_t *cli_error_reply(const char *code, const char *id, bool retry_safe, const char *message);
/* Like cli_fail() for a wait that has timed out. Returns EXIT_WAIT_TIMEOUT. */
int cli_fail_timeout(const char *id, const char *format, ...) __attribute__((format(printf, 2, 3)));
/*
 * Like cli_fail(), with the message "cannot WHAT NAME" and errno. code is EXIT_NO_INPUT if the file cannot be opened,
 * and EXIT_IO otherwise.
 */
int cli_fail_file(int code, const char *what, const char *name);
#define CLI_NO_TASK "no such task, or its result was removed by retention"
/* Returns the exit code for an error of zkq itself: code, or EXIT_ZKQ_ERROR if the command exits like its task. */
int cli_error_exit_code(int code);
/* Makes the command exit with the task's exit code from now on, as submit does with --wait. */
void cli_set_as_task(void);

/* Returns 0 if name is NULL or a valid queue name. Otherwise prints an error and returns the exit code. */
int cli_check_queue(const char *name);
/*
 * Makes the directory entry of path durable, so that a power failure cannot lose a file that was reported as written.
 * Returns 0, also if the directory is unreadable or its file system does not support this. Otherwise prints an error
 * and returns the exit code.
 */
int cli_sync_parent(const char *path);

/* ---- handle ---- */

/* After parsing the options, leaves settings.url set only if it is to be used. Returns the exit code. */
int cli_choose_transport(void);
/* Calls zkq_open() with the connection options, and returns its error. */
int cli_open_handle(struct zkq **handle);
/* Returns how many milliseconds of --timeout remain since the command started, but at least 1. */
int cli_left(void);
/* Installs a one-shot handler for SIGINT, SIGTERM and SIGHUP, so that a second signal kills the process. */
void cli_catch_signals(void (*on_signal)(int number));
int64_t cli_now(void);  /* monotonic milliseconds */
int64_t cli_wall(void); /* milliseconds since 1970 */
