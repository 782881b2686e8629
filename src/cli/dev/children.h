/* SPDX-License-Identifier: Apache-2.0 */
/*
 * children.h: the child processes of zkq dev. Each daemon gets its own session, /dev/null as standard input and a log
 * file, and is killed if zkq dev dies. zkq dev is a subreaper, so it adopts the processes that they leave behind and
 * kills them at the end.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define CHILDREN_MAX 128 /* more than the largest cluster that the options of zkq dev allow */

struct child_process {
	char name[16]; /* "zookeeper", "d1", "w2", "console"; the first letter is the role, or '-' to ignore it */
	pid_t pid;     /* 0 = has exited */
	int status;    /* status from waitpid(), once it has exited */
	char log[256]; /* path of the log file */
};

/* Blocks SIGCHLD, SIGINT, SIGTERM and SIGHUP, so that children_wait() receives them. Call it first. */
void children_begin(void);
/* Starts a daemon that logs to DIRECTORY/NAME.log. Prints an error and returns NULL on failure. */
struct child_process *children_start(const char *name, const char *directory, char *const *argv);
/* Starts the user's command with the standard streams and process group of zkq dev. Returns its pid, or -1. */
pid_t children_run(char *const *argv);
/*
 * Waits up to timeout_ms (negative = no limit) for a signal, and returns whether one arrived. SIGCHLD reaps the
 * children that have exited; if the user's command is among them, *command_ended and *ended_status are set. Any other
 * signal is stored in *signal_number. The pointers may be NULL.
 */
bool children_wait(int timeout_ms, int *signal_number, bool *command_ended, int *ended_status);
/* The daemons in the order of their start, including those that have exited. */
int children_count(void);
struct child_process *children_at(int i);
/* Prints the exit code of a daemon, or the signal that killed it, on standard error. */
void children_print_exit(const struct child_process *child);
/* Prints the end of a daemon's log on standard error. */
void children_show_log(const struct child_process *child);
/* Writes a line "NAME PID" for each running daemon to a new file. Prints an error and returns false on failure. */
bool children_write(const char *file);
/*
 * Stops the user's command, then the daemons of each role letter in order, and finally the adopted processes. A daemon
 * that outlasts SIGTERM gets SIGKILL.
 */
void children_stop(const char *order);
