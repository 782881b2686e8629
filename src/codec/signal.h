/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signal.h: converts between signal names and numbers.
 */
#pragma once

#define SIGNAL_MAX 64

/* Parses a signal: "USR1" or "SIGUSR1" in any case, or a number from 1 to 64. Returns its number, or 0 if invalid. */
int signal_parse(const char *text);
/* Returns the static name of a signal, such as "USR1", or NULL if it has none (real-time signals). */
const char *signal_word(int number);
