/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h: parses command lines and configuration files. One table row defines an option's syntax, default,
 * environment variable, range, help text and configuration key.
 *
 * Options end at the first operand or after "--", as in POSIX. Programs that do not run a user's command may also
 * accept options after operands. Long options cannot be abbreviated. The sources of a value, in order of precedence,
 * are the command line, the environment, the user's file, the system's file and the default. Files are read only by
 * programs that have an OPTION_CONFIG row.
 *
 * The module keeps the result of the last options_parse() in static storage, so it is not thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum option_kind {
	OPTION_FLAG,     /* bool: set to true */
	OPTION_TEXT,     /* const char *: borrowed from argv or the environment */
	OPTION_LIST,     /* struct option_list: each use appends to the value from the configuration file */
	OPTION_NUMBER,   /* int, min to max */
	OPTION_TIME,     /* int64_t milliseconds, min to max when max > 0 */
	OPTION_SIZE,     /* uint64_t bytes, min to max when max > 0 */
	OPTION_COLOR,    /* enum color_when: auto, always, never */
	OPTION_LEVEL,    /* enum log_level: error, warning, info, debug */
	OPTION_FORMAT,   /* enum log_format: text, json */
	OPTION_CONFIG,   /* const char *: the only configuration file to read; NULL = the user's and the system's */
	OPTION_HELP,     /* prints the short help */
	OPTION_HELP_ALL, /* prints the complete help */
	OPTION_VERSION,  /* prints the version */
};

/* Whether a directive ("#ZKQ" line) of a script, which is not trusted, may give an option. */
enum option_directive {
	DIRECTIVE_REFUSED, /* the default: the option must be on the command line */
	DIRECTIVE_ALLOWED, /* the option only describes the task */
	DIRECTIVE_READS,   /* the argument is a local path, which must be confined to the current directory */
	DIRECTIVE_WRITES,  /* the argument is a pattern of local files to write, which must not be hidden */
	DIRECTIVE_ASSIGNS, /* the argument must have the form NAME=VALUE */
};

struct option_list {
	const char **items; /* The array belongs to the list; the strings are borrowed. */
	int count;
};

struct option_row {
	char letter;      /* the short option; 0 = none */
	const char *name; /* the long option; NULL ends a table */
	/* The placeholder in the help, such as "TIME", which also selects the completions; NULL = no argument. */
	const char *argument;
	const char *words; /* the valid arguments for completion, separated by spaces; NULL = no fixed set */
	/*
	 * If not NULL, the argument is optional, and this is its value when it is omitted. For OPTION_TIME, the next
	 * word is used as the argument if it is a valid duration, such as "5" or "1h30m".
	 */
	const char *bare;
	enum option_kind kind;
	/* The variable to set, of the type listed for the kind. If it is NULL, the option is only in options_uses(). */
	void *into;
	const char *preset; /* the default, written like an argument; NULL = *into is left unchanged */
	const char *env;    /* environment variable, or NULL */
	/* If this environment variable is set, the value in configuration files is ignored. May be NULL. */
	const char *env_instead;
	const char *secret; /* messages omit the value from the first of these characters on; may be NULL */
	int64_t min, max;
	const char *help; /* The description for the help, which wraps it and appends the default. */
	/*
	 * The option is a plain setting, such as a size, which a later occurrence may override. Leave it unset if a
	 * user who gives two values could mean both; see options_check_repeat().
	 */
	bool last_wins;
	const char *section; /* the section of zkq.conf in which name is a key; NULL = command line only */
	/*
	 * A change in the configuration file takes effect in options_reload(), without a restart. Not for lists. The
	 * value of a text option is then valid only until the next reload.
	 */
	bool live;
	/*
	 * If not NULL, a kind of section, such as "queue": the key may then also appear in sections such as [queue
	 * NAME]. See options_each_named().
	 */
	const char *each;
	/* Validates a text, list item or time. Returns NULL, or a static description of the error. May be NULL. */
	const char *(*check)(const char *text);
	enum option_directive directive;
};

/* One occurrence of an option on the command line. */
struct option_use {
	const struct option_row *row;
	const char *argument; /* NULL for a flag */
};

/* Returns NULL, or why a script must not give the option. argument is NULL for a flag. */
typedef const char *option_screen_fn(void *context, const struct option_row *row, const char *argument);

/* A hint for users who type an option of another tool. */
struct option_hint {
	/*
	 * The other tool's options, separated by spaces: long names, letters, and groups of letters with their dash, as
	 * in "partition p -it". NULL ends a list of hints. If this program also has an option with that letter, the
	 * hint is shown when its argument is invalid. For a text option, a number is then invalid after the letter.
	 */
	const char *names;
	const char *text; /* the equivalent in zkq, such as "use --queue" */
};

#define OPTION_TABLES_MAX 6

struct options {
	const char *program;  /* the prefix of every message: "zkq queue" */
	const char *call;     /* the command as the user types it: "zkq queue pause" */
	const char *usage;    /* the forms of the command line, one per line; complete.h uses the first */
	const char *about;    /* what the program does, as a phrase without a capital or a period */
	const char *notes;    /* a paragraph after the options in --help-all; may be NULL */
	const char *manual;   /* "zkq-submit(1)" */
	const char *examples; /* command lines, separated by newlines; may be NULL */
	/*
	 * The options that --help shows, as lines of a heading and long names: "Task: name queue\nJob: array".
	 * NULL selects the whole first table.
	 */
	const char *everyday;
	const char *version;
	bool anywhere; /* options may follow operands */
	bool named;    /* Options may follow the first operand, which is a name. */
	/* The program's own table comes first, and NULL ends the array. If names repeat, the first row wins. */
	const struct option_row *tables[OPTION_TABLES_MAX];
	const char *titles[OPTION_TABLES_MAX]; /* heading of each table in the help; may be NULL */
	/* An option that is hidden from the help and accepted only to give a better error. May be NULL. */
	const char *refused;
	const struct option_hint *hints;              /* may be NULL */
	const struct option_hint *more_hints;         /* a second list; may be NULL */
	void (*on_usage_error)(const char *message);  /* Called after a usage error was printed. May be NULL. */
	void (*on_config_error)(const char *message); /* Called after a configuration error was printed. May be NULL. */
	bool without_files;                           /* read no configuration */
	bool silent; /* options_reload() logs only errors, because another process logs the changes. */
	/* When run as root, ignore files in root's home directory, and refuse files that other users can write. */
	bool service;
	/* Set if the words come from a script. It receives each valid option; no variable or other result changes. */
	option_screen_fn *screen;
	void *screen_context;
};

enum {
	OPTIONS_DONE = -1,         /* help or version was printed: exit 0 */
	OPTIONS_USAGE_ERROR = -2,  /* a usage error was printed: exit with EXIT_USAGE */
	OPTIONS_CONFIG_ERROR = -3, /* a configuration error was printed: exit with EXIT_CONFIG */
};

/*
 * Sets the variables of all rows from defaults, files, the environment and the command line. argv[0] is ignored, and
 * argv is reordered if options may follow operands. Returns the index of the first operand, or one of the negative
 * values above. Strings from files are valid until the next call. The functions below refer to the last call.
 */
int options_parse(const struct options *options, int argc, char **argv);
/*
 * For a program that sets options.named: returns whether the first operand is certainly the name, because it was the
 * first word or "--" followed it. Otherwise the user may have forgotten the name.
 */
bool options_name_is_certain(void);
/* Returns whether the option with this long name was on the command line. */
bool options_given(const char *name);
/* Returns the options of the command line whose rows have no variable, in their order, and sets *count. */
const struct option_use *options_uses(int *count);
/*
 * Returns the directories that were searched for configuration files, the user's first. The array ends with NULL, is
 * empty if the program reads no files, and is valid until the next options_parse().
 */
const char *const *options_directories(void);
/*
 * Rereads the configuration files and logs the changes. Rows marked live get their new values; for other changed rows,
 * a warning asks for a restart. If a file is invalid, nothing changes and the result is false.
 */
bool options_reload(const struct options *options);
/*
 * Receives the effective value of a setting. from is "default", "option", the name of an environment variable, or
 * "file:line". If the setting has no value, text is NULL, and from is NULL or the variable that overrides the file.
 */
typedef void option_value_fn(void *context, const struct option_row *row, const char *text, const char *from);
/* Calls visit for each row that has a section, in table order. */
void options_each(const struct options *options, option_value_fn *visit, void *context);
/* Returns the file to write settings to: the one given with --config, or else the system's. */
const char *options_file(void);
/*
 * Calls visit for each section [KIND NAME] that contains the key, in file order, so the last call for a name has the
 * effective value. The text is valid until the next options_reload().
 */
void options_each_named(const char *kind, const char *key,
    void (*visit)(void *context, const char *name, const char *text), void *context);
/* Calls visit once for each section [KIND NAME], even an empty one. name is valid until the next options_reload(). */
void options_each_section(const char *kind, void (*visit)(const char *name));
/* Prints the effective settings in the format of a configuration file, each with its source. */
void options_print_effective(const struct options *options, FILE *out);
/*
 * Returns a copy of argv with the settings from files inserted as options, for starting another process of this
 * program. Sets *count to its length. Free it with options_free_arguments().
 */
char **options_arguments(const struct options *options, int argc, char **argv, int *count);
void options_free_arguments(char **list);
/* Returns NULL, or why text is not a valid argument of the option. Does not change its variable. */
const char *options_validate(const struct option_row *row, const char *text);

enum option_repeat {
	REPEAT_APPLIES,   /* the first occurrence, or one of a flag, a list or a row with last_wins */
	REPEAT_IS_EQUAL,  /* it has no further effect */
	REPEAT_CONFLICTS, /* it would replace a value that the user may still want, which is an error */
};

/* Classifies an occurrence of an option. earlier is its last argument in the same command line or script, or NULL. */
enum option_repeat options_check_repeat(const struct option_row *row, const char *earlier, const char *argument);
/* Returns the valid argument of a flag, number, time or size in the unit of its variable. */
int64_t options_convert(const struct option_row *row, const char *text);
/* Returns the first row with this long name, or NULL. */
const struct option_row *options_find(const struct options *options, const char *name);
/* Returns the hint for the option of another tool with this long name or letter, or NULL. */
const char *options_find_hint(const struct options *options, const char *name);
/* Prints a usage error that refers to --help, and returns OPTIONS_USAGE_ERROR. */
int options_error(const struct options *options, const char *format, ...) __attribute__((format(printf, 2, 3)));

void option_list_add(struct option_list *list, const char *item);
void option_list_free(struct option_list *list);
