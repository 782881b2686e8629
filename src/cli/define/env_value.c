/* SPDX-License-Identifier: Apache-2.0 */
/*
 * env_value.c: accepts a subset of the values of shells and dotenv, and expands nothing.
 */
#include "config.h"

#include "cli/define/env_value.h"

#include <ctype.h>
#include <string.h>

#define BLANK " \t"

static const char *
check_references(const char *text)
{
	for (const char *at = text; (at = strchr(at, '$')); at++)
		if (isalpha((unsigned char)at[1]) || at[1] == '_' || at[1] == '{')
			return "variables are not expanded; to keep the $, enclose the value in single quotes";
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

const char *
env_value_unquote(char *value)
{
	const char *opening = value + strspn(value, BLANK);
	const char quote = *opening;

	if (quote != '"' && quote != '\'')
		return trim_unquoted(value);

	const char *closing = strchr(opening + 1, quote);

	if (!closing)
		return "the closing quote is missing; write the whole value on one line in single quotes, or use --env";

	const size_t len = (size_t)(closing - opening) - 1;

	if (quote == '"' && memchr(opening + 1, '\\', len))
		return "escapes are not supported; to keep the backslash, enclose the value in single quotes";
	if (closing[1 + strspn(closing + 1, BLANK)])
		return "text follows the closing quote; move a comment to its own line, enclose the whole value in "
		       "single quotes, or use --env";

	memmove(value, opening + 1, len);
	value[len] = '\0';
	return quote == '"' ? check_references(value) : NULL;
}
