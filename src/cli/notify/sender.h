/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.h: runs the programs that send a notification, which are sendmail and curl.
 */
#pragma once

#include <stdio.h>

#define SENDER_TIMEOUT_S 60 /* longer than the greeting delay of a mail server */

/*
 * Returns a file in memory that child processes inherit. Unlike a pipe, it can be written before they start. The caller
 * closes it.
 */
FILE *sender_open_file(void);
/*
 * Runs a program for at most SENDER_TIMEOUT_S, with all of input as its standard input. package names what to install
 * if the program is missing. Returns 0, or the exit code after printing an error.
 */
int sender_run(const char *const *argv, FILE *input, FILE *output, const char *package);
