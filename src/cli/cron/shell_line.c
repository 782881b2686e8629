/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shell_line.c: a simplified shell scanner for the commands in a crontab.
 */
#include "config.h"

#include "cli/cron/shell_line.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/options.h"
#include "base/words.h"

#define BLANK " \t"
#define SEPARATORS BLANK "();&|!<>'\"`"
#define WORD_SIZE 32

/* Commands that prepare or guard the real one. */
#define PREPARATIONS "cd test [ [[ sleep umask ulimit export source . set command type which hash for case exit :"
#define KEYWORDS "if then else elif fi while until do done exec eval time"
/* Programs that run the command or script in their arguments. */
#define LAUNCHERS \
	"nice ionice chrt env sudo runuser nohup setsid timeout flock chronic systemd-cat run-one bundle " \
	"sh bash dash ksh zsh python perl ruby php node java"

struct word {
	const char *start, *base; /* base: after the last slash */
	size_t len, base_len;
	char program[WORD_SIZE]; /* base without a version number: "python" for /usr/bin/python3.11 */
};

/* Reads the next word and advances *at past it. Skips the files of redirections. False at the end of the line. */
static bool
next_word(const char **at, struct word *word)
{
	bool redirected;

	do {
		const size_t gap = strspn(*at, SEPARATORS);

		redirected = memchr(*at, '>', gap) || memchr(*at, '<', gap);
		word->base = word->start = *at + gap;
		word->len = strcspn(word->start, SEPARATORS);
		*at = word->start + word->len;
	} while (redirected && word->len);
	for (const char *p = word->start; p < *at; p++)
		if (*p == '/')
			word->base = p + 1;
	word->base_len = (size_t)(*at - word->base);

	size_t len = word->base_len;
	while (len > 1 && strchr("0123456789.", word->base[len - 1]))
		len--;
	snprintf(word->program, sizeof word->program, "%.*s", (int)len, word->base);
	return word->len > 0 && *word->start != '#';
}

static bool
uses_program(const char *command, const char *programs)
{
	struct word word;

	while (next_word(&command, &word))
		if (has_word(programs, word.program))
			return true;
	return false;
}

/* False for options, assignments, variables, numbers and durations. */
static bool
may_be_program(const struct word *word)
{
	if (*word->start == '-' || memchr(word->start, '=', word->len) || !isalnum((unsigned char)*word->base))
		return false;
	return !isdigit((unsigned char)*word->base) || strspn(word->base, "0123456789.smhd") < word->base_len;
}

const char *
shell_line_subject(const char *command, size_t *len)
{
	struct word word;
	struct word fallback = { .base = command };
	bool skip_operand = false;

	while (next_word(&command, &word)) {
		const bool is_cat = strcmp(word.program, "cat") == 0;

		if (has_word(PREPARATIONS, word.program) || is_cat) {
			if (is_cat)
				fallback = word;
			command += strcspn(command, ";&|");
		} else if (has_word(LAUNCHERS, word.program)) {
			fallback = word;
			skip_operand = strcmp(word.program, "flock") == 0; /* the lock file */
		} else if (word.len == 2 && has_prefix(word.start, "-u")) {
			skip_operand = fallback.len && has_word("sudo runuser", fallback.program);
		} else if (may_be_program(&word) && !has_word(KEYWORDS, word.program)) {
			if (!skip_operand) {
				fallback = word;
				break;
			}
			skip_operand = false;
		}
	}

	*len = fallback.base_len;
	return fallback.base;
}

bool
shell_line_is_builtin(const char *word)
{
	return has_word(PREPARATIONS " " KEYWORDS, word);
}

/* Whether the quoted text from start to an "&" is the beginning of a URL or of form data, as in 'page?a=1&b=2'. */
static bool
is_query_string(const char *start, const char *ampersand)
{
	const size_t len = (size_t)(ampersand - start);

	return isalnum((unsigned char)ampersand[1]) && strcspn(start, BLANK) > len && strcspn(start, "?=") < len;
}

/*
 * Finds the first "&", "<(" or ">(" that may start a background process, outside a comment. last_only: finds only an
 * "&" that ends the command. NULL if there is none.
 */
static const char *
find_background_operator(const char *command, bool last_only)
{
	const char *quoted = command;
	char quote = '\0';

	for (const char *p = command; *p; p++) {
		const char before = p > command ? p[-1] : ' ';

		if (*p == '\\' && p[1] && quote != '\'') {
			p++;
		} else if (*p == quote) {
			quote = '\0';
		} else if (!quote && (*p == '\'' || *p == '"')) {
			quote = *p;
			quoted = p + 1;
		} else if (*p == '#' && !quote && strchr(BLANK, before)) {
			break;
		} else if (*p == '(' && strchr("<>", before) && !last_only) {
			return p - 1;
		} else if (*p == '&' && p[1] != '&' && !strchr("&<>|", before)) {
			const char next = p[1 + strspn(p + 1, BLANK)];
			const bool is_last = !quote && (!next || next == '#');
			/* Quoted text may be a script for sh -c, unless it looks like a URL. In sh, "&>" counts too. */
			const bool may_be_operator = !quote || !is_query_string(quoted, p);

			if (last_only ? is_last : may_be_operator)
				return p;
		}
	}
	return NULL;
}

bool
shell_line_drop_final_ampersand(char *command)
{
	const char *ampersand = find_background_operator(command, true);

	if (!ampersand || ampersand == command)
		return false;

	size_t len = (size_t)(ampersand - command);
	while (len > 1 && strchr(BLANK, command[len - 1]) && command[len - 2] != '\\')
		len--;
	command[len] = '\0';
	return true;
}

bool
shell_line_has_background(const char *command)
{
	return find_background_operator(command, false) || uses_program(command, "setsid coproc");
}

bool
shell_line_starts_daemon(const char *command)
{
	return uses_program(command, "screen tmux daemon daemonize start-stop-daemon");
}

bool
shell_line_calls_date(const char *command)
{
	/* The words that next_word() finds do not include those within quotes. */
	for (const char *word = command; (word = strstr(word, "date")); word++)
		if ((word == command || strchr(" \t(`;|&/", word[-1])) && strchr(" \t)`;|&>", word[strlen("date")]))
			return true;
	return false;
}
