/* SPDX-License-Identifier: Apache-2.0 */
/*
 * env_file.c: accepts a subset of the values of shells and dotenv, and expands nothing.
 */
#include "config.h"

#include "base/env_file.h"

#include <ctype.h>
#include <string.h>

#include "core/util/utf8.h"

#define BLANK " \t"
#define DIGITS "0123456789"

static const char *
check_references(const char *text)
{
	for (const char *at = text; (at = strchr(at, '$')); at++)
		if (isalpha((unsigned char)at[1]) || at[1] == '_' || at[1] == '{')
			return "variables are not expanded; write their values, or use single quotes for a literal $";
	return NULL;
}

static const char *
trim_unquoted(char *value)
{
	size_t len = strlen(value);

	if (strstr(value, " #") || strstr(value, "\t#"))
		return "a comment needs its own line; to keep the #, enclose the value in single quotes";
	/* Editors do not show these blanks, and a shell and dotenv drop them. */
	while (len > 0 && strchr(BLANK, value[len - 1]))
		value[--len] = '\0';
	return check_references(value);
}

/*
 * Removes the quotes around a value, or else its trailing blanks, in place. Returns NULL, or a static message if a
 * shell would give the value another meaning.
 */
static const char *
unquote(char *value)
{
	const char *opening = value + strspn(value, BLANK);
	const char quote = *opening;

	if (quote != '"' && quote != '\'')
		return trim_unquoted(value);

	const char *closing = strchr(opening + 1, quote);

	if (!closing)
		return "the closing quote is missing; write the whole value on one line in single quotes";

	const size_t len = (size_t)(closing - opening) - 1;

	if (quote == '"' && memchr(opening + 1, '\\', len))
		return "escapes are not supported; to keep the backslash, enclose the value in single quotes";
	if (closing[1 + strspn(closing + 1, BLANK)])
		return "text follows the closing quote; move a comment to its own line, or enclose the whole value in "
		       "single quotes";

	memmove(value, opening + 1, len);
	value[len] = '\0';
	return quote == '"' ? check_references(value) : NULL;
}

bool
env_is_variable(const char *text)
{
	const size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_" DIGITS);

	return len > 0 && len == strcspn(text, "=") && !strchr(DIGITS, text[0]);
}

static int
parse_line(struct line_input *input)
{
	char *equals = strchr(input->text, '=');

	if (!env_is_variable(input->text) || !equals)
		return line_input_reject(input, "not of the form NAME=VALUE%s",
		    strncmp(input->text, "export ", strlen("export ")) == 0 ? "; remove the word export" : "");

	const char *problem = utf8_ok(input->text, input->len) ? unquote(equals + 1) : "not UTF-8";
	if (problem)
		return line_input_reject(input, "%.*s: %s", (int)(equals - input->text), input->text, problem);
	return 1;
}

int
env_file_next(struct line_input *input)
{
	int result;

	while ((result = line_input_next(input)) > 0) {
		const char *begin = input->text + strspn(input->text, BLANK);

		if (*begin != '\0' && *begin != '#')
			return parse_line(input);
	}
	return result;
}
