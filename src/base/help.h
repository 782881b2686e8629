/* SPDX-License-Identifier: Apache-2.0 */
/*
 * help.h: prints the help of a program from its option tables, wrapped at 80 columns.
 */
#pragma once

#include <stdio.h>

#include "base/options.h"

/* Prints the text of --help, which fits on one screen: the first line of the usage, everyday options and examples. */
void help_print(const struct options *options, FILE *out);
/* Prints the text of --help-all: every form of the usage, all options, the notes and the examples. */
void help_print_all(const struct options *options, FILE *out);
