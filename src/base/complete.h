/* SPDX-License-Identifier: Apache-2.0 */
/*
 * complete.h: computes shell completions from the option tables. The scripts in etc/completion run
 *
 *     PROGRAM --complete=N WORD...
 *
 * with the unquoted words of the command line. The word to complete is the one that N more words follow.
 *
 * The first line of the output is "ACTION<tab>PREFIX". PREFIX is the end of that word, without a leading "--option=" or
 * earlier items of a list. For the actions "files", "directories", "commands" and "variables", the shell finds the
 * candidates. For "words", each further line is "CANDIDATE<tab>DESCRIPTION", and the candidate begins with PREFIX.
 *
 * The placeholder of an option, or of an operand in the first usage line, determines the candidates: FILE, DIR,
 * COMMAND, SIGNAL and others here, and QUEUE, ID and others in cli/complete.c. If the placeholder contains a
 * comma, the argument is a list.
 *
 * The functions write to standard output, and are for the main thread only.
 */
#pragma once

#include "base/options.h"

#define COMPLETE_OPTION "--complete="

struct completion {
	const struct options *options;
	char placeholder[32]; /* only its leading capitals, such as "ID" for "ID,..." */
	const char *prefix;
	const char *operand; /* the last operand on the command line, other than the word to complete; or NULL */
	/* A NULL-terminated argv with those options of the command line that select the cluster and the queue. */
	struct option_list context;
};

/* Offers the candidates for a placeholder that this module does not know, if there are any. */
typedef void complete_fn(const struct completion *completion);

/* Returns whether a word, which may be NULL, is the option that requests completion. */
bool complete_requested(const char *word);
/* Returns the index of the word to complete, or 0 if there is no such word. argv[0] is the option --complete. */
int complete_cursor(int argc, char **argv);
/*
 * Prints the completions of a program's arguments; argv is as for complete_cursor(). If lookup is NULL, the process may
 * be replaced with zkq, which looks up the queues. The process exits with status 0 if the time limit of two seconds, or
 * $ZKQ_COMPLETE_TIMEOUT, expires. The caller should exit afterwards.
 */
void complete_arguments(const struct options *options, int argc, char **argv, complete_fn *lookup);

/* Prints the first line of the output. prefix is borrowed for the rest of the process. */
void complete_begin(const char *action, const char *prefix);
/*
 * Prints a candidate, unless it is NULL, does not begin with the prefix, contains unprintable characters, or was
 * already printed. description may be NULL. Returns the number of candidates printed so far.
 */
int complete_offer(const char *candidate, const char *description);
/* Offers each word of a list that is separated by spaces. */
void complete_offer_words(const char *words);
/* Offers the long and the short form of an option. */
void complete_offer_option(const struct option_row *row);
