/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exit_codes.h: the exit codes shared by all programs. Codes 64 to 78 follow sysexits.h, and 124 to 127 follow
 * timeout(1) and the shell. Each manual page lists the codes of its command.
 */
#pragma once

enum {
	EXIT_OK = 0,
	EXIT_NO = 1,           /* negative result: nothing found, already ended, or failed for some ids */
	EXIT_USAGE = 64,       /* invalid command line */
	EXIT_DATA = 65,        /* a task, an id or a file is invalid */
	EXIT_NO_INPUT = 66,    /* a file cannot be opened */
	EXIT_UNAVAILABLE = 69, /* ZooKeeper or another service is unreachable; nothing was sent */
	EXIT_SOFTWARE = 70,    /* internal error (a bug in zkq) */
	EXIT_SYSTEM = 71,      /* out of a system resource: memory, processes, sockets */
	EXIT_IO = 74,          /* cannot write stdout or read a file */
	EXIT_TEMPORARY = 75,   /* the outcome is unknown, or the request was rejected temporarily */
	EXIT_NOT_ALLOWED = 77,
	EXIT_CONFIG = 78, /* invalid configuration or installation, or no tree at this root */

	/* For the commands that pass on a task's exit code: wait, run, submit --wait. */
	EXIT_WAIT_TIMEOUT = 124, /* waiting timed out; the task continues */
	EXIT_ZKQ_ERROR = 125,    /* zkq itself failed, or the task ended without an exit code */
	EXIT_NOT_EXECUTABLE = 126,
	EXIT_NOT_FOUND = 127,
	EXIT_SIGNAL = 128, /* plus the signal number */
};
