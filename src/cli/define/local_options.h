/* SPDX-License-Identifier: Apache-2.0 */
/*
 * local_options.h: the table of the options that the client interprets itself, because they read local files or make
 * the command and the members. An origin (origin.h) stores their arguments as they were written.
 */
#pragma once

#include <stdbool.h>

/* The options in each group are alternatives. The strongest layer that has one of them decides. */
#define LAYER_COMMANDS "command argv shell script"
#define LAYER_MEMBERS "array each items commands all-workers"
#define LAYER_TIMES "at every"

/* These options exist only in an origin. */
#define PIPED_VARIABLES "piped-variables" /* each NAME=VALUE of an --env-file that was a pipe */
#define STDIN_OF_RETRY "stdin-of-retry"   /* a retry has given --stdin, which therefore overrides the stages */

/* What the argument of an option names. The values are bits, so that they can form a set. */
enum local_input {
	READS_NOTHING = 1 << 0,
	READS_SELECTION = 1 << 1, /* no file, but the option decides which members or files there are */
	READS_FIELD = 1 << 2,     /* a file whose contents become a field */
	READS_ITEMS = 1 << 3,
	READS_COMMANDS = 1 << 4, /* a script, a pipeline or a list of commands */
	READS_TREE = 1 << 5,     /* a file or directory that is sent */
};

#define READS_STREAM (READS_FIELD | READS_ITEMS | READS_COMMANDS) /* these may be pipes */
#define READS_PATH (READS_STREAM | READS_TREE)
#define READS_INPUT (READS_PATH | READS_SELECTION)

struct local_option {
	const char *name;
	enum local_input reads;
	bool accumulates;        /* a later command line adds its arguments, instead of replacing the stored ones */
	bool is_of_command;      /* a schedule loses the option when it gets a new command */
	const char *replaced_by; /* the options outside its group that also replace it, or NULL */
	const char *contents;    /* for messages: what is kept if the file was a pipe; NULL = that cannot be kept */
};

extern const struct local_option local_options[];

#define EACH_LOCAL_OPTION(option) for (const struct local_option *option = local_options; option->name; option++)

/* Returns the group that contains an option, or else its name. */
const char *local_option_group(const char *name);
/* Returns the name of an option on the command line that reads one of a set of enum local_input, or NULL. */
const char *local_option_find_given(int inputs);
