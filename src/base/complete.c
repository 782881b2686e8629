/* SPDX-License-Identifier: Apache-2.0 */
/*
 * complete.c: finds out what the word at the cursor is, and prints its candidates.
 */
#include "config.h"

#include "base/complete.h"

#include <ctype.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/members.h"
#include "base/terminal.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"

#define TIMEOUT_MS 2000
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* The placeholders whose candidates the shell finds. */
static const struct {
	const char *placeholders, *action;
} shell_actions[] = {
	{ "FILE SOCKET ARG", "files" },
	{ "DIR DIRECTORY", "directories" },
	{ "COMMAND CMD", "commands" },
	{ "VARIABLE", "variables" },
};

static struct {
	const char *prefix;
	const char *suffix; /* appended to each candidate; NULL = none */
	json_t *offered;    /* a set */
} output;

/* ---- output ---- */

void
complete_begin(const char *action, const char *prefix)
{
	/* Write whole lines at once, so that those before the time limit are not lost. */
	setvbuf(stdout, NULL, _IOLBF, 0);
	output.prefix = prefix;
	output.offered = json_object();
	printf("%s\t%.*s\n", action, (int)strcspn(prefix, "\n"), prefix);
}

int
complete_offer(const char *candidate, const char *description)
{
	char *escaped = terminal_cut(candidate, 0);

	if (candidate && *candidate && strcmp(escaped, candidate) == 0 &&
	    strncmp(candidate, output.prefix, strlen(output.prefix)) == 0 &&
	    !json_object_get(output.offered, candidate)) {
		put_bool(output.offered, candidate, true);
		printf("%s%s\t", candidate, output.suffix ? output.suffix : "");
		terminal_print(description ? description : "");
		putchar('\n');
	}
	free(escaped);
	return (int)json_object_size(output.offered);
}

void
complete_offer_words(const char *words)
{
	char *copy = xstrdup(words);

	for (char *rest = copy; rest;)
		complete_offer(strsep(&rest, " "), NULL);
	free(copy);
}

void
complete_offer_option(const struct option_row *row)
{
	char *name = xasprintf("--%s%s", row->name, row->argument && !row->bare ? "=" : "");

	complete_offer(name, row->help);
	free(name);
	if (row->letter)
		complete_offer((char[]){ '-', row->letter, '\0' }, row->help);
}

/* ---- candidates ---- */

static void
offer_options(const struct options *options, const char *prefix)
{
	complete_begin("words", prefix);
	for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++)
		for (const struct option_row *row = options->tables[t]; row->name; row++)
			if (options_find(options, row->name) == row &&
			    !(options->refused && strcmp(row->name, options->refused) == 0))
				complete_offer_option(row);
}

/* Returns the fixed set of values of an option, separated by spaces, or NULL. */
static const char *
find_words(const struct option_row *row)
{
	switch (row->kind) {
	case OPTION_COLOR:
		return COLOR_KEYWORDS(KEYWORD_TEXT);
	case OPTION_LEVEL:
		return LOG_LEVEL_KEYWORDS(KEYWORD_TEXT);
	case OPTION_FORMAT:
		return LOG_FORMAT_KEYWORDS(KEYWORD_TEXT);
	default:
		return row->words;
	}
}

/* The daemons do not link libzkq, so zkq completes the names of queues for them. Returns only if it cannot be run. */
static void
exec_queue_completion(const struct completion *completion)
{
	struct option_list argv = { 0 };

	option_list_add(&argv, "zkq");
	option_list_add(&argv, COMPLETE_OPTION "0");
	option_list_add(&argv, "status");
	for (int i = 1; completion->context.items[i]; i++)
		option_list_add(&argv, completion->context.items[i]);
	option_list_add(&argv, "--queue");
	option_list_add(&argv, completion->prefix);
	option_list_add(&argv, NULL);
	execvp("zkq", (char **)argv.items);
	option_list_free(&argv);
}

/* Completes the argument of the option row, or an operand if row is NULL. */
static void
offer_values(struct completion *completion, const struct option_row *row, const char *placeholder, complete_fn *lookup)
{
	const int len = (int)strspn(placeholder, CAPITALS);
	const char *comma = strrchr(completion->prefix, ',');

	snprintf(completion->placeholder, sizeof completion->placeholder, "%.*s", len, placeholder);
	if (row && strchr(placeholder, ',') && comma)
		completion->prefix = comma + 1;
	if (placeholder[len] == ':')
		output.suffix = ":";
	for (size_t i = 0; i < sizeof shell_actions / sizeof *shell_actions; i++)
		if (has_word(shell_actions[i].placeholders, completion->placeholder)) {
			complete_begin(shell_actions[i].action, completion->prefix);
			return;
		}
	if (!lookup && strcmp(completion->placeholder, "QUEUE") == 0)
		exec_queue_completion(completion);
	complete_begin("words", completion->prefix);
	if (row && find_words(row)) {
		complete_offer_words(find_words(row));
	} else if (row && row->kind == OPTION_NUMBER && row->min >= 0 && row->max <= 9) {
		for (int64_t digit = row->min; digit <= row->max; digit++)
			complete_offer((char[]){ (char)('0' + digit), '\0' }, NULL);
	} else if (strcmp(completion->placeholder, "SIGNAL") == 0) {
		static const char *const names[NSIG] = { SIGNAL_KEYWORDS(KEYWORD_AT) };

		for (int number = 1; number < NSIG; number++)
			complete_offer(names[number], NULL);
	} else if (lookup) {
		lookup(completion);
	}
}

/* ---- the command line ---- */

/* Returns the placeholder of the operand with this index as a pointer into the first usage line, or NULL. */
static const char *
find_operand(const char *usage, int index)
{
	while (*usage && *usage != '\n') {
		const size_t len = strcspn(usage, " \n");
		const char *name = usage + (*usage == '[');

		if (isupper((unsigned char)*name) && strncmp(name, "OPTIONS", strlen("OPTIONS")) != 0 &&
		    (index-- == 0 || memchr(usage, '.', len)))
			return name;
		usage += len + (usage[len] == ' ');
	}
	return NULL;
}

/*
 * Returns the option that takes an argument in a word such as "--queue=a" or "-wQa", or NULL. If the word contains the
 * argument, *value is set to it.
 */
static const struct option_row *
find_option(const struct options *options, const char *word, const char **value)
{
	if (word[1] == '-') {
		const char *equals = strchrnul(word, '=');
		char *name = xasprintf("%.*s", (int)(equals - word) - 2, word + 2);
		const struct option_row *row = options_find(options, name);

		free(name);
		if (!row || !row->argument)
			return NULL;
		*value = *equals ? equals + 1 : NULL;
		return row;
	}
	for (const char *letter = word + 1; *letter; letter++)
		for (int t = 0; t < OPTION_TABLES_MAX && options->tables[t]; t++)
			for (const struct option_row *row = options->tables[t]; row->name; row++)
				if (row->letter == *letter && row->argument) {
					*value = letter[1] ? letter + 1 : NULL;
					return row;
				}
	return NULL;
}

static bool
is_context(const struct option_row *row)
{
	return row->kind == OPTION_CONFIG || has_word("ca-file queue url", row->name) ||
	    (row->section && strcmp(row->section, "zookeeper") == 0);
}

/* The meaning of the word at the cursor. */
struct position {
	const struct option_row *row; /* the option whose argument it is, or NULL */
	const char *placeholder;      /* NULL = the word can only be an option */
};

/*
 * Splits the words as options_parse() does, but tolerates errors and an incomplete line. Sets the prefix and the
 * context of completion.
 */
static struct position
scan_words(struct completion *completion, int argc, char **argv, int cursor)
{
	const struct options *options = completion->options;
	struct position position = { 0 };
	bool options_ended = false;
	int operands = 0;

	for (int i = 1; i < argc; i++) {
		const bool option = !options_ended && argv[i][0] == '-' && (argv[i][1] || i == cursor);
		const char *value = NULL;
		const struct option_row *row = option ? find_option(options, argv[i], &value) : NULL;

		if (row && !value && !row->bare && i != cursor && i + 1 < argc)
			value = argv[++i];
		if (i == cursor) {
			completion->prefix = value ? value : argv[i];
			if (value)
				position = (struct position){ row, row->argument };
			else if (!option)
				position.placeholder = find_operand(options->usage, operands);
		} else if (value) {
			if (is_context(row))
				option_list_add(&completion->context, xasprintf("--%s=%s", row->name, value));
		} else if (option) {
			options_ended = strcmp(argv[i], "--") == 0;
		} else {
			completion->operand = argv[i];
			operands++;
			options_ended |= !options->anywhere && operands > options->named;
		}
	}
	return position;
}

static void
on_timeout(int number)
{
	(void)number;
	_exit(EXIT_OK);
}

/* One limit covers everything that can block: name resolution, Kerberos, ZooKeeper, and files on a dead mount. */
static void
limit_time(void)
{
	const char *text = getenv("ZKQ_COMPLETE_TIMEOUT");
	int64_t ms;

	if (!text || duration_parse(text, &ms) || ms <= 0)
		ms = TIMEOUT_MS;
	signal(SIGALRM, on_timeout);
	alarm((unsigned)((ms + 999) / 1000));
}

bool
complete_requested(const char *word)
{
	return word && strncmp(word, COMPLETE_OPTION, strlen(COMPLETE_OPTION)) == 0;
}

int
complete_cursor(int argc, char **argv)
{
	const long following = strtol(argv[0] + strlen(COMPLETE_OPTION), NULL, 10);

	return following >= 0 && following < argc ? argc - 1 - (int)following : 0;
}

void
complete_arguments(const struct options *options, int argc, char **argv, complete_fn *lookup)
{
	/* The variables of options point into the context, so it lasts as long as the process. */
	static struct completion completion;
	const int cursor = complete_cursor(argc, argv);

	/* An error message, as for an invalid configuration file, would overwrite the line that the user is typing. */
	if (cursor == 0 || !freopen("/dev/null", "w", stderr))
		return;
	limit_time();
	completion.options = options;
	option_list_add(&completion.context, options->program);
	const struct position position = scan_words(&completion, argc, argv, cursor);

	option_list_add(&completion.context, NULL);
	if (position.placeholder)
		offer_values(&completion, position.row, position.placeholder, lookup);
	else
		offer_options(options, completion.prefix);
}
